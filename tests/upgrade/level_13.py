"""The stored site's trash, tree of albums, library, imported folder, hand-over and retired account.

Each `use_…` function makes some of them in `make_data.py`. The `check_…` functions cover what a comparison of
recorded answers cannot.
"""

import httpx
from blake3 import blake3

from tests.node.features.oidc.sites import path_of
from tests.node.web.visitors import HTML
from tests.upgrade.level_12 import as_admin, photo_file
from tests.upgrade.other_servers import eventually

TRASH = "/v1/trash"
TREE = ("Travels", "Norway", "Bergen")  # from the top down
LEAVER = {"username": "greta", "password": "the last day of term"}
FOLDER = {"path": ["Scans", "1998"]}
KEYWORD = "lighthouse"


def new_album(owner, title, **fields):
    return owner.do("POST", "/v1/albums", json={"title": title, **fields})["id"]


def photos_of(person, album_id):
    return person.do("GET", f"/v1/albums/{album_id}/photos")["photos"]


def as_visitor(node, method, path, **request):
    return httpx.request(method, node.url + path, trust_env=False, timeout=60, **request)


def original_hash(person, post_id):
    (medium,) = person.do("GET", f"/v1/posts/{post_id}")["media"]
    original = person.client.get(path_of(medium["urls"]["original"]))
    return blake3(original.raise_for_status().content).hexdigest()


def use_tree_and_trash(node, people, post_id):
    """Put a post of bruno's into the lowest of three albums. Then trash another post, an upload to that
    album, and a branch of the tree. Returns the paths that show them, and what the checks need."""
    ada, bruno, _ = people
    tree = []
    for title in TREE:
        tree.append(new_album(bruno, title, **({"parent_id": tree[-1]} if tree else {})))
    album_id = new_album(bruno, "Rejects", parent_id=tree[0])
    child_id = new_album(bruno, "Blurred", parent_id=album_id)
    for target in (tree[-1], album_id):
        bruno.do("POST", f"/v1/albums/{target}/photos", json={"post_ids": [post_id]})
    upload_id = bruno.do("POST", f"/v1/albums/{tree[-1]}/uploads", files=photo_file(30))["post_id"]
    trashed_id = bruno.post(31, "Second thoughts")
    node.settle()
    ada.do("POST", f"/v1/posts/{trashed_id}/like")
    ada.do("POST", f"/v1/posts/{trashed_id}/comments", json={"text": "Keep it!"})
    originals = {one: original_hash(bruno, one) for one in (trashed_id, upload_id)}
    assert not bruno.do("POST", TRASH, json={"post_ids": list(originals), "album_ids": [album_id]})["failed"]
    node.settle()
    paths = [
        *(TRASH, f"/v1/posts/{trashed_id}", f"/v1/posts/{upload_id}", f"/v1/albums/{album_id}"),
        *(f"/v1/albums/{tree[0]}/albums", f"/v1/albums/{tree[-1]}", f"/v1/albums/{tree[-1]}/photos"),
    ]
    albums = {"tree": tree, "album_id": album_id, "child_id": child_id}
    return paths, {**albums, "post_id": trashed_id, "originals": originals}


def check_tree(bruno):
    """Return the ids of the tree's albums, from the top down. It may be an imported one."""
    albums, tree = bruno.do("GET", f"/v1/users/{bruno.id}/albums", params={"tops": "true"})["albums"], []
    for title in TREE:
        (album,) = (album for album in albums if album["title"] == title)
        assert album["parent_id"] == (tree[-1] if tree else None)
        tree.append(album["id"])
        albums = bruno.do("GET", f"/v1/albums/{album['id']}/albums")["albums"]
    assert albums == [] and len(photos_of(bruno, tree[-1])) == 1
    return tree


def restore_trash(node, bruno, issued):
    """Ask for each trashed item, and return the number of those that stay away."""
    items = {"post_ids": list(issued["originals"]), "album_ids": [issued["album_id"]]}
    failed = bruno.do("POST", f"{TRASH}/restore", json=items)["failed"]
    node.settle()
    return failed


def check_restoring(node, people, issued):
    """Each item returns with its file, its reactions and its place."""
    ada, bruno, _ = people
    assert restore_trash(node, bruno, issued) == 0
    assert {one: original_hash(bruno, one) for one in issued["originals"]} == issued["originals"]
    post = ada.do("GET", f"/v1/posts/{issued['post_id']}")
    assert (post["like_count"], post["comment_count"]) == (1, 1)
    parents = [ada.do("GET", f"/v1/albums/{issued[name]}")["parent_id"] for name in ("album_id", "child_id")]
    assert parents == [issued["tree"][0], issued["album_id"]]
    assert [len(photos_of(ada, album)) for album in (issued["album_id"], issued["tree"][-1])] == [1, 2]
    assert bruno.do("GET", TRASH)["count"] == 0


def check_expiry(node, people, issued):
    """Wait until every trash is empty. Its items cannot return."""
    eventually(lambda: not any(person.do("GET", TRASH)["count"] for person in people))
    assert restore_trash(node, people[1], issued) == 3


def use_library(node, ada):
    """Import a folder, and give another photo a keyword and a new file. Returns the paths that show them, and
    what `check_library` needs."""
    album_id = ada.do("POST", "/v1/folders", json=FOLDER)["album_id"]
    form = {"stamp": "first scan", "caption": "From a sidecar"}
    blob = ada.do("POST", f"/v1/albums/{album_id}/imports", files=photo_file(34), data=form)["blob"]
    media_id = ada.do("POST", "/v1/library", files=photo_file(32))["id"]
    node.settle()
    change = {"media_ids": [media_id], "action": "keywords", "keywords": [KEYWORD]}
    assert not ada.do("POST", "/v1/library/change", json=change)["failed"]
    assert ada.do("PUT", f"/v1/media/{media_id}/file", files=photo_file(33))["trashed_post_id"]
    node.settle()
    paths = [f"/v1/library/{media_id}", "/v1/library/values?of=keyword", f"/v1/albums/{album_id}/imports"]
    return paths, {"album_id": album_id, "blob": blob, "media_id": media_id}


def check_library(ada, issued):
    """The keyword finds its photo, and a repeated import adds nothing."""
    assert ada.do("GET", "/v1/library/ids", params={"keyword": KEYWORD})["media_ids"] == [issued["media_id"]]
    assert ada.do("POST", "/v1/folders", json=FOLDER)["album_id"] == issued["album_id"]
    form = {"blob": (None, issued["blob"])}
    assert ada.do("POST", f"/v1/albums/{issued['album_id']}/imports", files=form)["status"] == "present"
    assert len(photos_of(ada, issued["album_id"])) == 1


def use_showing_outside(node, people, posts):
    """Let ada name a website and feature an album that she shares with guests, and let bruno refuse
    embedding. Returns the paths that show it and the awards of level 12's contest, and what
    `check_showing_outside` needs."""
    ada, bruno, _ = people
    album_id = new_album(ada, "Open day", audience="followers", shared_with_guests=True)
    album = f"/v1/albums/{album_id}"
    ada.do("PUT", f"{album}/contributors/{bruno.id}")
    bruno.do("POST", f"{album}/uploads", files=photo_file(35), data={"for_guests": "true"})
    ada.do("PATCH", "/v1/users/me", json={"website": "https://ada.example/", "featured_album_id": album_id})
    bruno.do("PATCH", "/v1/users/me/preferences", json={"embedding": False})
    node.settle()
    awards = f"/v1/users/{bruno.id}/awards"
    assert ada.do("GET", awards)["awards"]
    issued = {"album_id": album_id, "embeddable": posts[0], "refused": posts[2]}
    return [album, "/v1/users/me/preferences", awards], issued


def guest_sees(node, link, photo):
    """Return whether the page of the guest link shows the photo of its album."""
    page = as_visitor(node, "GET", path_of(link["url"]), headers=HTML)
    return page.is_success and photo["id"] in page.text


def check_showing_outside(node, ada, issued):
    """Only bruno's post has no frame, and a new guest link shows his photo without another consent."""
    frames = (as_visitor(node, "GET", f"/p/{issued[name]}/embed") for name in ("embeddable", "refused"))
    assert [frame.status_code for frame in frames] == [200, 404]
    (photo,) = photos_of(ada, issued["album_id"])
    assert guest_sees(node, ada.do("POST", "/v1/guest-links", json={"album_id": issued["album_id"]}), photo)


def use_invitation(node):
    """Invite two people to a new group. Returns what `join` needs."""
    group_id = as_admin(node, "POST", "/v1/groups", {"name": "Staff", "joining": "managed"})["id"]
    invitation = as_admin(node, "POST", "/v1/admin/invitations", {"uses": 2, "group_id": group_id})
    return {"group_id": group_id, "token": invitation["url"].rpartition("/")[2]}


def join(node, invitation, account):
    """Sign up with the invitation. The new account is in its group."""
    answer = as_visitor(node, "POST", "/v1/users", json={**account, "invitation": invitation["token"]})
    user_id = answer.raise_for_status().json()["user"]["id"]
    node.settle()
    members = as_admin(node, "GET", f"/v1/groups/{invitation['group_id']}/members")["members"]
    assert user_id in [member["user"]["id"] for member in members]


def check_invitation(node, issued):
    join(node, issued, {"username": "henrik", "password": "the first day of term"})


def use_hand_over_and_retiring(node, people, greta):
    """Let greta hand an album with her own photo and a guest's over to ada, sign out, and be retired. Ada
    offers the album to bruno. Returns the paths that show it, and what the last two checks need."""
    ada, bruno, _ = people
    album_id = new_album(greta, "Sports day")
    album = f"/v1/albums/{album_id}"
    greta.do("POST", f"{album}/uploads", files=photo_file(36))
    link = greta.do("POST", "/v1/guest-links", json={"album_id": album_id, "may_add": True})
    files = {"guest_name": (None, "Gwen"), **photo_file(37)}
    as_visitor(node, "POST", f"{path_of(link['url'])}/uploads", files=files).raise_for_status()
    node.settle()
    (photo,) = greta.do("GET", f"{album}/waiting")["photos"]
    greta.do("POST", f"{album}/accept", json={"photo_ids": [photo["id"]]})
    greta.do("PUT", f"{album}/hand-over", json={"user_id": ada.id})
    ada.do("POST", f"{album}/hand-over/accept")
    ada.do("PUT", f"{album}/hand-over", json={"user_id": bruno.id})
    greta.do("DELETE", "/v1/sessions")
    node.settle()
    assert as_admin(node, "POST", f"/v1/admin/accounts/{greta.id}/retire")["retired"]
    assert len(photos_of(ada, album_id)) == 2
    paths = [album, f"{album}/photos", f"{album}/hand-over", f"/v1/users/{greta.id}"]
    link = {field: link[field] for field in ("id", "url")}
    return paths, {"album_id": album_id, "link": link, "guest_photo_id": photo["id"], "user_id": greta.id}


def check_hand_over(node, people, issued):
    """The new owner renames the album, renews its stopped link, and trashes the guest's photo. Then her offer
    is accepted."""
    ada, bruno, _ = people
    album_id, link = issued["album_id"], issued["link"]
    assert ada.do("PATCH", f"/v1/albums/{album_id}", json={"title": "Finals"})["owner"]["id"] == ada.id
    (photo,) = (photo for photo in photos_of(ada, album_id) if photo["id"] == issued["guest_photo_id"])
    assert not guest_sees(node, link, photo)
    ada.do("POST", f"/v1/guest-links/{link['id']}/renew")
    assert guest_sees(node, link, photo)
    assert not ada.do("POST", TRASH, json={"post_ids": [photo["post_id"]]})["failed"]
    node.settle()
    assert len(photos_of(ada, album_id)) == 1
    assert bruno.do("POST", f"/v1/albums/{album_id}/hand-over/accept")["is_yours"]


def check_reinstating(node, issued):
    assert as_visitor(node, "POST", "/v1/sessions", json=LEAVER).json()["code"] == "retired"
    assert not as_admin(node, "POST", f"/v1/admin/accounts/{issued['user_id']}/reinstate")["retired"]
    assert as_visitor(node, "POST", "/v1/sessions", json=LEAVER).json()["user"]["id"] == issued["user_id"]
