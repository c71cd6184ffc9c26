"""Makes the small data directory of a release, which `test_stored_data.py` opens in every later version.

    python -m tests.upgrade.make_data 0eb86d6 tests/fixtures/format-1
    python -m tests.upgrade.make_data 310c4d2 tests/fixtures/format-1-level-8
    python -m tests.upgrade.make_data 31237fda tests/fixtures/format-1-level-9
    python -m tests.upgrade.make_data 56f4824c tests/fixtures/format-1-level-10
    python -m tests.upgrade.make_data 37b35c35 tests/fixtures/format-1-level-11
    python -m tests.upgrade.make_data 4092cb2d tests/fixtures/format-1-level-12
    python -m tests.upgrade.make_data 2152089d tests/fixtures/format-1-level-13

Runs that commit, lets a few people use it, and kills it. Videos need the PyAV of that commit's lock file.

| file            | contents                                                             | from    |
|-----------------|----------------------------------------------------------------------|---------|
| `data.tar.xz`   | the data directory                                                   | level 1 |
| `backup.tar.xz` | a backup before the last writes; from level 9 with its `seen.json`   | level 1 |
| `seen.json`     | what each person was shown                                           | level 1 |
| `issued.json`   | secrets, ids and hashes that must stay valid                         | level 8 |
| `bucket.tar.xz` | the bucket's objects, which are the only copies of the earlier blobs | level 9 |
| `archive.zip`   | the archive of one person                                            | level 9 |
"""

import json
import os
import re
import signal
import sys
import tarfile
import tempfile
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random
from urllib.parse import urlsplit

import httpx
from blake3 import blake3

from cluster.partition.commands import FEATURE_LEVEL
from tests.chaos.processes import heliograph
from tests.crash.load_clients import photograph
from tests.crash.node_process import NodeProcess
from tests.node.features.federation.peers import ACTIVITY
from tests.node.features.oauth.apps import CALLBACK, answer_in, fields_of
from tests.node.features.picture_search.progress import ALL_MATCH
from tests.node.node_fixture import NO_LIMITS_FOR_NEW_ACCOUNTS
from tests.node.web.visitors import HTML, csrf_of
from tests.upgrade import level_12, level_13
from tests.upgrade.other_servers import SITE_URL, eventually, other_servers
from tests.upgrade.releases import LEVELS, NEED_INSTALLATION, install, require_tree, unpacked
from tests.upgrade.surroundings import environment

PASSWORDS = {
    "ada": "correct horse battery",
    "bruno": "cafe\u0301 au lait matin",  # decomposed, as some keyboards send it
    "clara": "Tr\u00fcbe Tage im Mai",
}
PASSPHRASE = "a passphrase of the first release"
FLAGS = ("storage.segment_bytes=1048576", "storage.map_bytes=268435456")
YEARS_AHEAD = 4  # of an event, which is thus still open in the tests of later years
LEFT_OUT = {"reserve", "lock", "picture-search"}  # a file of zeros, the process that ran, and the model


class Person:
    """One user's session at a running node."""

    def __init__(self, url, name, *, sign_up=False, password=None):
        self.name = name
        self.client = httpx.Client(base_url=url, trust_env=False, timeout=60)
        form = {"username": name, "password": password or PASSWORDS[name]}
        signed_in = self.do("POST", "/v1/users" if sign_up else "/v1/sessions", json=form)
        self.client.headers["Authorization"] = f"Bearer {signed_in['access_token']}"
        self.id = signed_in["user"]["id"]

    def do(self, method, path, **request):
        answer = self.client.request(method, path, **request)
        assert answer.is_success, f"{method} {path}: {answer.status_code} {answer.text}"
        return answer.json() if answer.content else None

    def upload(self, picture):
        """The id of a medium that no post uses yet."""
        promised = self.do(
            "POST", "/v1/media/upload", json={"content_type": "image/jpeg", "size": len(picture)}
        )
        path = promised["upload_url"].removeprefix(SITE_URL)
        self.do("PUT", path, content=picture, headers={"Content-Type": "image/jpeg"})
        return promised["media_id"]

    def post(self, seed, caption):
        files = {"photo": ("a.jpg", picture(seed), "image/jpeg")}
        return self.do("POST", "/v1/photos", files=files, data={"caption": caption})["photo_id"]


def picture(seed):
    return photograph(Random(seed), 96, 64)


def use(node, *, has_bucket=False):
    """Fill a new node; the people and their posts."""
    ada, bruno, clara = people = [Person(node.url, name, sign_up=True) for name in PASSWORDS]
    clara.do("PATCH", "/v1/users/me", json={"private": True, "display_name": "Clara", "bio": "For friends"})
    avatar = ada.upload(picture(9))
    node.settle()
    ada.do("PATCH", "/v1/users/me", json={"avatar_media_id": avatar})
    posts = [ada.post(1, "Blue hour #dusk with @bruno"), clara.post(2, "Only for friends #dusk")]
    album = {"media_ids": [bruno.upload(picture(seed)) for seed in (3, 4, 5)], "caption": "Three #album"}
    posts.append(bruno.do("POST", "/v1/posts", json=album)["id"])
    deleted = ada.post(6, "Soon deleted")
    node.settle()
    for reader, author in ((bruno, ada), (ada, bruno), (ada, clara), (bruno, clara)):
        reader.do("POST", "/v1/follows", json={"followed_id": author.id})
    clara.do("POST", f"/v1/follow-requests/{ada.id}/accept")  # bruno's request stays open
    for person in (bruno, clara):
        person.do("POST", f"/v1/posts/{posts[0]}/like")
        person.do(
            "POST", f"/v1/posts/{posts[0]}/comments", json={"text": f"What a light, says {person.name}."}
        )
    if has_bucket:  # the files of a deleted post no longer move
        eventually(lambda: not blob_files(node.data))
    ada.do("DELETE", f"/v1/posts/{deleted}")
    ada.upload(picture(7))  # never posted
    node.settle()
    return people, posts


def use_later_features(people):
    """Fill tables that the first release lacks, and return the secrets that were issued."""
    ada, bruno, _ = people
    conversation = ada.do("POST", "/v1/conversations", json={"user_ids": [bruno.id]})["id"]
    ada.do("POST", f"/v1/conversations/{conversation}/messages", json={"text": "Shall we meet at the pier?"})
    ada.do("POST", "/v1/topics", json={"name": "tides"})
    app = ada.do("GET", "/v1/users/me/security/authenticator-app")
    return {
        "conversation": conversation,
        "api_key": ada.do("POST", "/v1/api-keys", json={"name": "bot", "scope": "all"})["key"],
        "guest_link": urlsplit(ada.do("POST", "/v1/guest-links", json={})["url"]).path,
        "app": {"setup": app["setup"], "secret": app["secret"]},
    }


def use_albums_and_tags(node, people, posts):
    """Make a shared album, reposts and tags. Returns the paths that show them."""
    ada, bruno, clara = people
    album = "/v1/albums/" + ada.do("POST", "/v1/albums", json={"title": "Harbour", "text": "All year"})["id"]
    ada.do("PUT", f"{album}/contributors/{bruno.id}")
    ada.do("POST", f"{album}/photos", json={"post_ids": [posts[0]]})
    files = {"photo": ("a.jpg", picture(11), "image/jpeg")}
    bruno.do("POST", f"{album}/uploads", files=files, data={"alt": "A crane"})
    ada.do("PUT", f"/v1/posts/{posts[2]}/repost")
    clara.do("PUT", "/v1/users/me/tag-settings", json={"approve_first": True})
    medium = ada.do("GET", f"/v1/posts/{posts[0]}")["media"][0]["id"]
    tags = [{"user_id": one.id, "media_id": medium, "x": x, "y": 40} for one, x in ((bruno, 20), (clara, 70))]
    ada.do("PUT", f"/v1/posts/{posts[0]}/people", json={"people": tags})  # clara's tag keeps waiting
    bruno.do("POST", "/v1/tags/dusk/follow")
    node.settle()
    return [
        *("/v1/albums", album, f"{album}/photos", f"/v1/users/{ada.id}/albums"),
        *(f"/v1/posts/{post}/repost" for post in posts),
        *(f"/v1/posts/{posts[0]}/people", f"/v1/users/{bruno.id}/tagged"),
        *("/v1/users/me/tag-requests", "/v1/users/me/tag-settings", "/v1/tags", "/v1/tags/dusk/posts"),
    ]


def use_consents_and_mentions(node, people):
    """Show others' photos to more people than they were added for, and mention a name before it is taken.
    Returns the paths whose answers depend on the rows of level 10."""
    ada, bruno, clara = people
    paths = []
    for seed, title in ((15, "Agreed"), (16, "Not agreed")):
        album = "/v1/albums/" + ada.do("POST", "/v1/albums", json={"title": title, "audience": "me"})["id"]
        ada.do("PUT", f"{album}/contributors/{bruno.id}")
        bruno.do("POST", f"{album}/uploads", files={"photo": ("a.jpg", picture(seed), "image/jpeg")})
        node.settle()
        ada.do("PATCH", album, json={"audience": "everyone"})
        paths += [album, f"{album}/photos"]
    bruno.do("PUT", f"{paths[0]}/consent", json={})
    post_id = bruno.post(17, "With guests and @dora")
    post = f"/v1/posts/{post_id}"
    node.settle()
    bruno.do("PATCH", "/v1/users/me", json={"private": True})
    link = urlsplit(bruno.do("POST", "/v1/guest-links", json={"post_id": post_id, "may_add": True})["url"])
    files = {"name": (None, "Gus"), "photo": ("a.jpg", picture(18), "image/jpeg")}
    httpx.post(f"{node.url}{link.path}/photos", files=files, trust_env=False, timeout=60)
    node.settle()
    bruno.do("PATCH", "/v1/users/me", json={"private": False})
    for name in ("dora", "emil"):  # only the second is taken before it is mentioned
        ada.do("POST", "/v1/users", json={"username": name, "password": PASSPHRASE})
    bruno.do("PATCH", post, json={"caption": "With guests, @dora and @emil"})
    node.settle()
    paths.append(f"{post}/guest-photos")
    counts = [
        [len(one.do("GET", path)["photos"]) for one in (ada, clara)] for path in paths if "photos" in path
    ]
    assert counts == [[1, 1], [1, 0], [1, 0]], counts
    return [*paths, post]


def use_restricted_comments(node, people):
    """Comment on a post for followers, and then open it to everyone. Returns the path of its comments."""
    ada, bruno, clara = people
    post = "/v1/posts/" + ada.post(19, "First for followers")
    node.settle()
    ada.do("PATCH", post, json={"audience": "followers"})
    bruno.do("POST", f"{post}/comments", json={"text": "Between us"})
    ada.do("PATCH", post, json={"audience": "everyone"})
    clara.do("POST", f"{post}/comments", json={"text": "For all"})
    node.settle()
    assert [len(one.do("GET", f"{post}/comments")["comments"]) for one in people] == [2, 2, 1]
    return [post, f"{post}/comments"]


def use_album_reactions_and_guests(node, people):
    """Like and comment on an upload, and let guests send two photos, of which one keeps waiting."""
    ada, bruno, _ = people
    album_id = ada.do("POST", "/v1/albums", json={"title": "Regatta", "audience": "followers"})["id"]
    album = f"/v1/albums/{album_id}"
    files = {"photo": ("Start.jpg", picture(20), "image/jpeg")}
    post = "/v1/posts/" + ada.do("POST", f"{album}/uploads", files=files, data={"caption": "Go"})["post_id"]
    bruno.do("POST", f"{post}/like")
    bruno.do("POST", f"{post}/comments", json={"text": "In the album", "album_id": album_id})
    rights = {"album_id": album_id, "may_add": True, "may_download": True}
    link = urlsplit(ada.do("POST", "/v1/guest-links", json=rights)["url"])
    for seed, name in ((21, "Gina"), (22, "Gus")):
        files = {"guest_name": (None, name), "photo": (f"{name}.jpg", picture(seed), "image/jpeg")}
        sent = httpx.post(f"{node.url}{link.path}/uploads", files=files, trust_env=False, timeout=60)
        assert sent.status_code == 201, sent.text
    node.settle()
    accepted, _ = ada.do("GET", f"{album}/waiting")["photos"]
    ada.do("POST", f"{album}/accept", json={"photo_ids": [accepted["id"]]})
    assert len(bruno.do("GET", f"{album}/photos")["photos"]) == 2
    return [album, f"{album}/photos", f"{album}/waiting", post, f"{post}/likes", f"{post}/comments"]


def use_photo_details_and_events(node, people):
    """Show typed details of a photo, and book an event that has an end."""
    ada, bruno, _ = people
    post = "/v1/posts/" + bruno.post(23, "On film")
    node.settle()
    medium = "/v1/media/" + bruno.do("GET", post)["media"][0]["id"]
    bruno.do("PATCH", medium, json={"facts": {"film": "Tri-X", "focal_length": "35"}})
    bruno.do("PATCH", post, json={"show_facts": ["film", "focal_length"]})
    assert "Tri-X" in json.dumps(ada.do("GET", post))
    start = datetime.now(UTC) + timedelta(days=YEARS_AHEAD * 365)
    times = {"starts_at": start.isoformat(), "ends_at": (start + timedelta(hours=2)).isoformat()}
    created = ada.do("POST", "/v1/booking/events", json={"title": "Walk", "seats": 5, "hold_s": 0, **times})
    event = f"/v1/booking/events/{created['id']}"
    bruno.do("POST", f"{event}/reservations", json={"count": 1})
    node.settle()
    return [post, medium, event]


def authorize_app(node, name):
    """Register an app, let the person consent in a browser, and return the app's credentials and token."""
    scope = "read write"
    with httpx.Client(base_url=node.url, trust_env=False, timeout=60) as browser:
        form = {"client_name": "Darkroom", "redirect_uris": CALLBACK, "scopes": scope}
        registered = browser.post("/api/v1/apps", data=form).json()
        app = {field: registered[field] for field in ("client_id", "client_secret")}
        csrf = csrf_of(browser.get("/sign-in", headers=HTML).text, "/sign-in")
        browser.post("/sign-in", data={"csrf": csrf, "username": name, "password": PASSWORDS[name]})
        query = {"client_id": app["client_id"], "response_type": "code", "redirect_uri": CALLBACK}
        consent = browser.get("/oauth/authorize", params={**query, "scope": scope}, headers=HTML)
        code = answer_in(browser.post("/oauth/authorize", data=fields_of(consent)))["code"]
        browser.cookies.clear()
        grant = {"grant_type": "authorization_code", "redirect_uri": CALLBACK, "code": code}
        return {**app, "token": browser.post("/oauth/token", data=app | grant).json()["access_token"]}


def use_federation(node, peer, ada, post):
    """Let ada and a remote account follow each other, and react to each other's posts. Returns the paths that
    show it, and the hashes of the remote photos."""
    sam, actor = peer.actor("sam", summary="<p>Bridges, mostly</p>"), f"{SITE_URL}/ap/users/{ada.id}"

    def send(kind, subject):
        body = json.dumps(sam.activity(kind, subject)).encode()
        headers = {**sam.headers(f"{SITE_URL}/ap/inbox", body), **ACTIVITY}
        inbox = f"{node.url}/ap/inbox"
        answer = httpx.post(inbox, content=body, headers=headers, trust_env=False, timeout=60)
        assert answer.status_code == 202, answer.text
        node.settle()

    ada.do("PATCH", "/v1/users/me/federation", json={"federates": True})
    send("Follow", actor)
    eventually(lambda: peer.activities("Accept"))
    remote = ada.do("GET", f"/v1/users/by-name/{sam.handle}")["id"]
    ada.do("POST", "/v1/follows", json={"followed_id": remote})
    send("Accept", eventually(lambda: peer.activities("Follow"))[0])
    send("Create", sam.note("<p>A bridge, far away</p>", attachment=[peer.photo(picture(12))]))
    send("Like", f"{SITE_URL}/ap/posts/{post}")
    (note,) = ada.do("GET", f"/v1/users/{remote}/photos")["photos"]
    ada.do("POST", f"/v1/posts/{note['id']}/like")
    eventually(lambda: peer.activities("Like"))
    paths = [
        *(f"/v1/users/{remote}{part}" for part in ("", "/photos", "/followers")),
        *(f"/v1/users/by-name/{sam.handle}", f"/v1/users/{ada.id}/following", f"/v1/posts/{note['id']}"),
        *("/v1/users/me/federation", f"/ap/users/{ada.id}", f"/ap/posts/{post}"),
    ]
    return paths, {address: hash_of(ada, address) for address in sorted(photos_in(json.dumps(note)))}


def use_level_13(node, people, posts, issued):
    """Add to `issued` what the checks of `level_13.py` need, and return the paths that show the new rows."""
    library_paths, issued["library"] = level_13.use_library(node, people[0])
    outside_paths, issued["outside"] = level_13.use_showing_outside(node, people, posts)
    issued["invitation"] = level_13.use_invitation(node)
    level_13.join(node, issued["invitation"], level_13.LEAVER)
    greta = Person(node.url, level_13.LEAVER["username"], password=level_13.LEAVER["password"])
    leaving_paths, issued["leaving"] = level_13.use_hand_over_and_retiring(node, people, greta)
    return [*library_paths, *outside_paths, *leaving_paths]


def download_archive(person):
    path = "/v1/archives/" + person.do("POST", "/v1/archives", json={})["id"]
    eventually(lambda: person.do("GET", path)["state"] == "ready")
    return person.client.get(f"{path}/file").raise_for_status().content


def addresses(people, posts):
    """What each person looks at."""
    users = (f"/v1/users/{one.id}{part}" for one in people for part in ("", "/photos", "/followers"))
    parts = (f"/v1/posts/{post}{part}" for post in posts for part in ("", "/likes", "/comments"))
    return ("/v1/users/me", "/v1/feed", "/v1/notifications", "/v1/follow-requests", *users, *parts)


def view(person, path):
    return person.client.get(path, headers={"Accept": ACTIVITY["Content-Type"]} if "/ap/" in path else {})


def lasting(answer):
    """The answer without what expires: `[status, body]`."""
    return [answer.status_code, json.loads(re.sub(r"\?(viewer|expires)=[^\"]*", "", answer.text))]


def photos_in(text):
    """The addresses of the stored files in an answer, without those that are made on request."""
    return set(re.findall(r'(/media/[0-9a-f]{64}[^"]+)"', text))


def hash_of(person, address):
    return blake3(person.client.get(address).raise_for_status().content).hexdigest()


def seen_by(people, paths):
    return {one.name: {path: lasting(view(one, path)) for path in paths} for one in people}


def blob_files(data):
    return list((data / "blobs").glob("*/*/*"))


def back_up(node, root, folder):
    (folder / "passphrase").write_text(PASSPHRASE)
    words = ("--passphrase-file", folder / "passphrase", "--data", node.data)
    heliograph("backup", "create", folder / "backup", *words, root=root)


def read_shards(node):
    """Return the files of the shards, as a kill at this moment would leave them."""
    node.process.send_signal(signal.SIGSTOP)
    eventually(lambda: ") T " in Path(f"/proc/{node.process.pid}/stat").read_text())
    shards = {path: path.read_bytes() for path in node.data.glob("shards/*/data.mdb")}
    node.process.send_signal(signal.SIGCONT)
    return shards


def make_early_site(root, level, folder, out):
    with NodeProcess(folder / "data", *FLAGS, root=root) as node:
        people, posts = use(node)
        require_tree(node, root)
        if level >= 8:
            write_json(out / "issued.json", use_later_features(people))
        back_up(node, root, folder)
        people[1].do("POST", f"/v1/posts/{posts[0]}/comments", json={"text": "After the backup."})
        write_json(out / "seen.json", seen_by(people, addresses(people, posts)))


def make_site(root, level, servers, folder, out):
    """The blobs of the node's first run move to the bucket, and those of its second run stay on the disk."""
    data = folder / "data"
    flags = (*FLAGS, *servers.flags, *NO_LIMITS_FOR_NEW_ACCOUNTS, "http.processes=1", "storage.cache_bytes=1")
    if level >= 12:
        flags += (*servers.provider_flags, *ALL_MATCH)
    options = {"root": root, "env": environment(servers.ports)}
    with NodeProcess(data, *flags, "storage.bucket_after_days=0", **options) as node:
        people, posts = use(node, has_bucket=True)
        require_tree(node, root)
        paths = use_albums_and_tags(node, people, posts)
        eventually(lambda: not blob_files(data))
        assert node.stop() == 0
    with NodeProcess(data, *flags, **options) as node:
        ada, bruno, clara = people = [Person(node.url, name) for name in PASSWORDS]
        issued = {**use_later_features(people), "oauth": authorize_app(node, "ada")}
        posts.append(bruno.post(13, "Still on the disk"))
        node.settle()
        heliograph("site", "set", "--federation", "open", "--data", data, root=root)
        remote_paths, issued["remote_photos"] = use_federation(node, servers.peer, ada, posts[0])
        if level >= 13:  # before the archive, which thus has both
            tree_paths, issued["trash"] = level_13.use_tree_and_trash(node, people, posts[3])
            paths += tree_paths
        (out / "archive.zip").write_bytes(download_archive(bruno))
        if level >= 10:
            paths += use_consents_and_mentions(node, people)
        if level >= 11:
            paths.append("/v1/album-uploads")
            paths += use_restricted_comments(node, people)
            paths += use_album_reactions_and_guests(node, people)
            paths += use_photo_details_and_events(node, people)
        if level >= 12:
            group_paths, issued["video"] = level_12.use_groups(node, people, folder)
            contest_paths, issued["contest"] = level_12.use_contests(node, people)
            issued["linked_user"] = level_12.use_provider(node, servers.provider)
            paths += [*group_paths, *contest_paths, f"/v1/users/{issued['linked_user']}"]
        if level >= 13:
            paths += use_level_13(node, people, posts, issued)
        if level >= 12:  # last, so that no photo is left without a vector
            issued["vectors"] = level_12.use_picture_search(node, people, posts[0], folder)
        everything = (*addresses(people, posts), *paths, *remote_paths)
        back_up(node, root, folder)
        write_json(folder / "backup" / "seen.json", seen_by(people, everything))
        shards = read_shards(node)
        bruno.do("POST", f"/v1/posts/{posts[0]}/comments", json={"text": "After the backup."})
        ada.do("PATCH", paths[1], json={"title": "Harbour lights"})
        bruno.do("PUT", f"/v1/posts/{posts[0]}/repost")
        clara.do("POST", f"/v1/posts/{posts[3]}/like")
        node.settle()
        write_json(out / "seen.json", seen_by(people, everything))
    # A kill seldom falls between the journal and the shards, so the shards are set back by the last writes.
    for path, content in shards.items():
        path.write_bytes(content)
    write_json(out / "issued.json", issued)
    for listed in servers.bucket.list():
        (path := folder / "bucket" / listed.name).parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(servers.bucket.get(listed.name, listed.size))
    pack(folder / "bucket", out)


def note_place(data):
    """Record the directory's place as the release would have, but for any machine. A node would otherwise
    take the unpacked directory for a copy, whereas an upgrade happens in place."""
    if (path := data / "origin.json").exists():
        origin = json.loads(path.read_text())
        inodes = [(data / name).stat().st_ino for name in ("node.json", "shards")]
        file_system = os.statvfs(data).f_fsid
        origin["place"].update(inodes=inodes, path="", file_system=file_system, machine="", cards=[])
        write_json(path, origin)


def write_json(path, value):
    path.write_text(json.dumps(value, indent=1, ensure_ascii=False) + "\n")


def pack(folder, out):
    """Write the files of `folder` to a small tar archive of its name in `out`."""

    def kept(member):
        return None if Path(member.name).name in LEFT_OUT else member

    with tarfile.open(out / f"{folder.name}.tar.xz", "w:xz", preset=9) as tar:
        tar.add(folder, folder.name, filter=kept)


def main(release, out):
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        root = unpacked(release, folder / "release")
        if release in NEED_INSTALLATION:
            install(root)
        level = LEVELS.get(release, FEATURE_LEVEL)  # also of a commit that is not released yet
        if level < 9:
            make_early_site(root, level, folder, out)
        else:
            with other_servers(folder / "servers") as servers:
                make_site(root, level, servers, folder, out)
        note_place(folder / "data")
        pack(folder / "data", out)
        pack(folder / "backup", out)


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
