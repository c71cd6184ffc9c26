"""A caption or an alt text reaches only the people for whom it was written, whenever that was."""

from functools import partial

import pytest
import trio

from tests.node.features.albums.test_uploads import held_workers, new_album, send
from tests.node.features.archives.test_albums_and_entries import archive_of
from tests.node.features.contests.clubs import enter
from tests.node.features.contests.entrants import club
from tests.node.features.imports.test_moves import at_terminal, soon, typed
from tests.node.features.library.test_api import change, found, photo, post_of, upload
from tests.node.features.library.test_audiences import id_of, posts_in
from tests.node.features.promises.test_audiences import WAYS, by_library, by_post
from tests.node.node_fixture import POLL_S, SETTLED_TIMEOUT_S
from tests.node.web.visitors import Visitor, csrf_of

__all__ = ["held_workers", "soon"]

pytestmark = pytest.mark.slow


def texts(post):
    return post["caption"], post["media"][0]["alt"]


async def texts_in(user, album):
    await user.node.settled()
    return [texts(post) for post in await posts_in(user, album)]


async def write(user, album, text):
    [post] = await posts_in(user, album)
    body = {"caption": text, "alts": {post["media"][0]["id"]: text}}
    await user.call("PATCH", f"/v1/posts/{post['id']}", json=body)


async def remove(user, album, sent):
    await user.call("DELETE", f"{album}/photos/{sent['id']}")
    await user.node.settled()


@pytest.mark.parametrize("is_closed_later", [False, True])
async def test_a_later_text_stays_in_its_album(node, is_closed_later):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    for number, way in enumerate(WAYS):
        public = await new_album(ada)
        other = await new_album(ada, audience="everyone" if is_closed_later else "me")
        sent = await send(ada, public, photo(number), caption="Lake", alt="Water")
        await way(ada, other, photo(number), sent)
        assert await texts_in(ada, other) == [("Lake", "Water")], way
        await ada.call("PATCH", other, json={"audience": "me"})
        await write(ada, other, "Secret")
        assert await texts_in(ben, public) == [("Lake", "Water")], way


async def test_a_later_caption_in_a_private_album_does_not_reach_a_public_one(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    private, public = await new_album(ada, audience="me"), await new_album(ada)
    for album in (private, public):
        await send(ada, album, 1)
    await write(ada, private, "Secret")
    assert await texts_in(ben, public) == [("", "")]


async def test_two_requests_at_once_give_each_album_its_own_upload(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    for number, way in enumerate(WAYS):
        own = await upload(ada, number) if way in (by_library, by_post) else None
        private, public = await new_album(ada, audience="me"), await new_album(ada)
        async with trio.open_nursery() as nursery:
            for album in (private, public):
                nursery.start_soon(way, ada, album, photo(number), own)
        await write(ada, private, "Secret")
        assert await texts_in(ben, public) == [("", "")], way


async def test_two_requests_at_once_both_bring_the_photos_own_caption(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own, album = await upload(ada, 1), await new_album(ada)
    await change(ada, [own["id"]], "caption", caption="Lake")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(by_library, ada, album, None, own)
        nursery.start_soon(partial(change, ada, [own["id"]], "audience", audience="everyone"))
    await node.settled()
    [post] = (await ben.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "Shore"})
    assert post["caption"] == "Lake" and await texts_in(ben, album) == [("Lake", "")]


@pytest.mark.parametrize("caption", ["", "Lake"])
async def test_equal_requests_at_once_make_one_upload(node, caption):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent, album = await send(ada, await new_album(ada), 1, caption=caption), await new_album(ada)
    captioned = await new_album(ada)
    async with trio.open_nursery() as nursery:
        for _ in range(3):
            nursery.start_soon(by_library, ada, album, None, sent)
            nursery.start_soon(partial(send, ada, captioned, 1, caption="Shore"))
            nursery.start_soon(partial(change, ada, [sent["id"]], "audience", audience="everyone"))
    await node.settled()
    assert len((await ben.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]) == 1
    assert len((await ada.call("GET", "/v1/album-uploads"))["posts"]) == 3


async def test_a_later_caption_on_the_profile_does_not_reach_an_album(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own = await upload(ada, 1)
    await change(ada, [own["id"]], "audience", audience="followers")
    await by_library(ada, album := await new_album(ada), None, own)
    await ada.call("PATCH", f"/v1/posts/{own['post_id']}", json={"caption": "Secret"})
    assert await texts_in(ben, album) == [("", "")]


async def test_a_further_album_gets_the_details_and_notifies_nobody_again(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await send(ada, first := await new_album(ada), photo(1, camera="Box"), caption="#Lake with @ben")
    chosen = {"location": "Shore", "license": "CC0-1.0", "show_facts": ["camera"], "date": "2020-05"}
    await ada.call("PATCH", f"/v1/posts/{sent['post_id']}", json=chosen)
    await ada.call("PATCH", f"/v1/posts/{sent['post_id']}/switches", json={"comments_off": True})
    await node.settled()
    notifications = await ben.call("GET", "/v1/notifications")
    await by_library(ada, second := await new_album(ada), None, sent)
    await node.settled()
    [model], [copy] = await posts_in(ben, first), await posts_in(ben, second)
    assert model["id"] != copy["id"] and model["media"][0]["facts"] == copy["media"][0]["facts"]
    own = {"id", "media", "albums", "created_at", "published_at", "edited_at"}
    assert {name for name in model if model[name] != copy[name]} <= own
    assert await ben.call("GET", "/v1/notifications") == notifications


async def test_very_many_albums_share_an_upload_only_with_the_same_viewers(node, monkeypatch):
    monkeypatch.setattr("node.features.library.plans.SEPARATE_UPLOADS_MAX", 2)
    ada = await node.sign_up("ada")
    albums = ("me", "Secret"), ("everyone", ""), ("me", ""), ("me", ""), ("everyone", "")
    posts = [
        (await send(ada, await new_album(ada, audience=audience), 1, caption=caption))["post_id"]
        for audience, caption in albums
    ]
    assert [posts.index(post) for post in posts] == [0, 1, 2, 2, 1]


async def test_a_file_joins_a_second_album_while_it_is_processed(node, held_workers, monkeypatch):
    monkeypatch.setattr("node.features.albums.upload_actions.WAIT_S_MAX", 0)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    albums = await new_album(ada, audience="me"), await new_album(ada)
    for album in albums:
        assert (await send(ada, album, 1, caption=id_of(album)))["state"] == "processing"
    held_workers.set()
    assert await texts_in(ben, albums[1]) == [(id_of(albums[1]), "")]


@pytest.mark.parametrize("deletes_album", [False, True])
@pytest.mark.parametrize(
    ("former", "later", "comes_along"),
    [("me", "everyone", False), ("followers", "everyone", False), ("me", "me", True),
     ("everyone", "everyone", True), ("everyone", "followers", True)],
)  # fmt: skip
async def test_texts_leave_an_album_only_for_its_viewers(node, former, later, comes_along, deletes_album):
    ada = await node.sign_up("ada")
    for number, way in enumerate(WAYS):
        sent = await send(ada, first := await new_album(ada), photo(number))
        await ada.call("PATCH", first, json={"audience": former})
        await write(ada, first, "Text")
        await ada.call("DELETE", first if deletes_album else f"{first}/photos/{sent['id']}")
        await node.settled()
        await way(ada, album := await new_album(ada, audience=later), photo(number), sent)
        assert await texts_in(ada, album) == [("Text", "Text") if comes_along else ("", "")], way


async def test_a_removed_photo_returns_with_its_texts_unless_the_album_has_grown(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    await ada.call("POST", "/v1/guest-links", json={"album_id": id_of(album)})
    sent = await send(ben, album, 1, caption="Secret")
    await ada.call("POST", f"/v1/posts/{sent['post_id']}/like")
    await remove(ben, album, sent)
    await by_library(ben, album, None, sent)
    assert [(post["caption"], post["like_count"]) for post in await posts_in(ada, album)] == [("Secret", 1)]
    await ada.call("PATCH", album, json={"audience": "everyone"})  # Ben does not agree to this.
    await remove(ben, album, sent)
    await by_library(ben, album, None, sent)
    assert await texts_in(ada, album) == [("", "")]


async def test_a_caption_from_the_library_comes_along_without_the_former_alt_text(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    for number, way in enumerate((by_library, by_post)):
        private = await new_album(ada, audience="me")
        await remove(ada, private, sent := await send(ada, private, number, caption="Secret", alt="Secret"))
        await change(ada, [sent["id"]], "caption", caption="Lake")
        await way(ada, album := await new_album(ada), None, sent)
        assert await texts_in(ben, album) == [("Lake", "")]


async def test_a_caption_for_a_private_post_does_not_become_the_photos_own(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    unused, removed = await upload(ada, 1), await send(ada, first := await new_album(ada), 2)
    await remove(ada, first, removed)
    for own in (unused, removed):
        post = await post_of(ada, [own["id"]], audience="me")
        await change(ada, [own["id"]], "caption", caption="Secret")
        await ada.call("POST", "/v1/trash", json={"post_ids": [id_of(post)]})
    narrowed = await upload(ada, 3)
    await change(ada, [narrowed["id"]], "audience", audience="followers")
    await change(ada, [narrowed["id"]], "caption", caption="Secret")
    await change(ada, [narrowed["id"]], "audience", audience="me")
    for own in (unused, removed, narrowed):
        await by_library(ada, album := await new_album(ada), None, own)
        assert await texts_in(ben, album) == [("", "")]


async def test_the_title_of_an_entry_does_not_follow_its_photo(node):
    host, ada, contest = await club(node)
    await enter(ada, contest, "Secret")
    await host.call("DELETE", contest)
    await node.settled()
    [media_id] = await found(ada, q="Secret")
    await by_library(ada, album := await new_album(ada), None, {"id": media_id})
    assert await texts_in(host, album) == [("", "")]


async def test_the_profile_gets_no_caption_of_a_private_album(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    private, public = await new_album(ada, audience="me"), await new_album(ada)
    kept, removed = [await send(ada, private, number, caption="Secret") for number in (1, 2)]
    await remove(ada, private, removed)
    seen, own = await send(ada, public, 3, caption="Lake"), await upload(ada, 4)
    await change(ada, [own["id"]], "caption", caption="Shore")
    media = [each["id"] for each in (kept, removed, seen, own)]
    for _ in range(2):
        assert await change(ada, media, "audience", audience="everyone") == {}
    await node.settled()
    posts = (await ben.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
    assert sorted(post["caption"] for post in posts) == ["", "", "Lake", "Shore"]


async def test_a_profile_and_an_album_keep_their_texts_apart(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await send(ada, album := await new_album(ada), 1, caption="Lake")
    await change(ada, [sent["id"]], "audience", audience="everyone")
    [post] = (await ben.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
    await ben.call("POST", f"/v1/posts/{post['id']}/like")
    await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"caption": "Shore"})
    for audience in ("me", "everyone"):
        await change(ada, [sent["id"]], "audience", audience=audience)
    [again] = (await ben.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
    assert (post["caption"], again["caption"]) == ("Lake", "Shore")
    assert (again["id"], again["like_count"]) == (post["id"], 1)
    assert await texts_in(ben, album) == [("Lake", "")]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert f'href="/library/{sent["id"]}"' in (await browser.get(f"/p/{sent['post_id']}/edit")).text


async def test_a_corrected_caption_does_not_return(node):
    ada = await node.sign_up("ada")
    first, second, third, fourth = [await new_album(ada) for _ in range(4)]
    sent = await send(ada, first, 1, caption="Home address")
    await by_library(ada, second, None, sent)
    await remove(ada, first, sent)
    await write(ada, second, "Fixed")
    await by_library(ada, third, None, sent)
    assert await texts_in(ada, third) == [("Fixed", "Fixed")]
    for album in (second, third):
        await remove(ada, album, sent)
    await by_library(ada, fourth, None, sent)
    assert await texts_in(ada, fourth) == [("Fixed", "Fixed")]


@pytest.mark.parametrize("action", ["hide", "remove", "sensitive", "delete"])
async def test_a_decision_reaches_all_albums_of_a_photo(node, action):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    albums = [await new_album(ada) for _ in range(2)]
    first, _ = [await send(ada, album, 1) for album in albums]

    async def covers():
        await node.settled()
        return [post["sensitive"] for album in albums for post in await posts_in(ben, album)]

    body = {"actions": [action], "reason": "Rule 1", "kind": "post", "id": first["post_id"]}
    decision = (await node.admin.post("/v1/admin/decisions", json=body)).raise_for_status().json()
    assert await covers() == ([True, True] if action == "sensitive" else [])
    await node.admin.post(f"/v1/admin/decisions/{decision['id']}/undo")
    assert await covers() == ([] if action == "delete" else [False, False])


async def test_an_alt_text_goes_only_into_posts_for_its_readers(node):
    ada = await node.sign_up("ada")

    async def alt_of(media_id, **fields):
        return (await ada.call("GET", await post_of(ada, [media_id], **fields)))["media"][0]["alt"]

    public = (await send(ada, await new_album(ada), 1, alt="Water"))["id"]
    files = {"photo": ("a.jpg", photo(1))}
    unused = (await ada.call("POST", "/v1/library", files=files, data={"alt": "Water"}))["id"]
    assert [await alt_of(media_id) for media_id in (public, unused)] == ["Water", "Water"]
    for narrow in (
        (await send(ada, await new_album(ada, audience="close_friends"), 2, alt="Secret"))["id"],
        (await ada.post_photo(alt="Secret", audience="close_friends"))["media"][0]["id"],
    ):
        assert [await alt_of(narrow, audience="close_friends"), await alt_of(narrow)] == ["Secret", ""]
        story = await ada.call("POST", "/v1/stories", json={"media_id": narrow})
        edited = await ada.call("PATCH", await post_of(ada, [public]), json={"media_ids": [narrow]})
        assert "Secret" not in f"{story} {edited}"
        assert (await ada.call("GET", f"/v1/media/{narrow}"))["alt_restricted"]
        await ada.call("PATCH", f"/v1/media/{narrow}", json={"alt": "Secret"})
        assert await alt_of(narrow) == "Secret"


async def test_the_form_publishes_the_alt_text_that_it_shows(node):
    ada = await node.sign_up("ada")
    media_id = (await send(ada, await new_album(ada, audience="me"), 1, alt="Water"))["id"]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = (await browser.get(f"/new?media={media_id}")).text
        fields = {"csrf": csrf_of(page, "/new"), "media_0": media_id, f"alt_{media_id}": "Water"}
        answer = await browser.http.post("/new", data=fields | {"audience": "everyone"})
    assert texts(await ada.call("GET", f"/v1/posts/{id_of(answer.headers['location'])}")) == ("", "Water")


async def test_a_photo_that_has_left_a_private_post_leaves_its_alt_text_there(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    media = [await ada.upload(photo(number)) for number in (1, 2)]
    post = await post_of(ada, media, audience="me")
    await ada.call("PATCH", post, json={"alts": {media[1]: "Secret"}})
    await ada.call("PATCH", post, json={"media_ids": media[:1]})
    await ada.call("DELETE", post)
    await ada.call("POST", "/v1/trash/restore", json={"all": True})
    await by_library(ada, album := await new_album(ada), None, {"id": media[1]})
    assert await texts_in(ben, album) == [("", "")]


async def test_a_restored_photo_does_not_show_the_later_caption_of_its_upload(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent, other = await send(ada, album := await new_album(ada), 1), await upload(ada, 2)
    path = f"/v1/posts/{sent['post_id']}"
    await ada.call("PATCH", path, json={"media_ids": [sent["id"], other["id"]]})
    await change(ada, [sent["id"]], "trash")
    await ada.call("PATCH", path, json={"caption": "Secret"})
    await ada.call("POST", "/v1/trash/restore", json={"all": True})
    assert await texts_in(ben, album) == [] and sent["id"] in await found(ada)


async def test_an_imported_photo_of_several_albums_is_stored_once(node, tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.imports.restore_actions.MINTED_WITHIN_MS", 0)  # The archive is new.
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    for title in (titles := "ABCDEFG"):  # more than an unprocessed photo can be in
        await send(ada, await new_album(ada, title=title), 1, caption=title, alt=title)
    await archive_of(ada, tmp_path / "ada")
    await typed(await at_terminal(ben, tmp_path / "ben"), "import", tmp_path / "ada" / "archive.zip")
    albums = (await ben.call("GET", f"/v1/users/{ben.id}/albums"))["albums"]
    assert len(albums) == len(titles)
    for album in albums:
        assert await texts_in(ben, f"/v1/albums/{album['id']}") == [(album["title"], album["title"])]
    assert len(await found(ben)) == 1
    spaces = [await user.call("GET", "/v1/users/me/storage") for user in (ada, ben)]
    assert spaces[0] == spaces[1]


async def test_an_import_does_not_free_the_texts_of_private_albums(node, tmp_path):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own, foreign = await new_album(ada, audience="me"), await new_album(ben, audience="me")
    await ben.call("PUT", f"{foreign}/contributors/{ada.id}")
    await remove(ada, own, await send(ada, own, 1, caption="Secret", alt="Secret"))
    await send(ada, foreign, 2, caption="Secret", alt="Secret")
    await change(ada, [(await upload(ada, 3))["id"]], "caption", caption="Lake")
    await archive_of(ada, tmp_path / "ada")
    await typed(await at_terminal(ben, tmp_path / "ben"), "import", tmp_path / "ada" / "archive.zip")
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while any(each["state"] != "ready" for each in (await ben.call("GET", "/v1/library"))["photos"]):
            await trio.sleep(POLL_S)
    media, album = await found(ben), await new_album(ben)
    assert await change(ben, media, "add_to_album", album_id=id_of(album)) == {}
    assert sorted(await texts_in(ada, album)) == [("", ""), ("", ""), ("Lake", "")]
    assert "Secret" not in str(await ada.call("GET", await post_of(ben, media)))
