"""A text that is written in one album stays there, also if other places have the same upload."""

import re
from io import BytesIO

import pytest
from PIL import Image

from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.archives.test_api import made, opened
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.guests.test_pages import shared
from tests.node.features.hand_over.test_api import hand_over
from tests.node.features.library.test_api import change, photo
from tests.node.features.library.test_audiences import id_of, posts_in
from tests.node.features.member_groups.groups import new_group, page_of
from tests.node.features.promises.test_audiences import by_library
from tests.node.features.promises.test_texts import texts, texts_in
from tests.node.node_fixture import PASSWORD

pytestmark = pytest.mark.slow


@pytest.fixture
def sharing(monkeypatch):
    """Let albums share uploads, as they did in version 1.3."""
    monkeypatch.setattr("node.features.library.plans._shareable", lambda _uses, photo, _circle: photo.posts)


async def write_in(user, album, sent, **body):
    return (await user.call("PATCH", f"{album}/photos/{sent['id']}/texts", json=body))["post_id"]


async def notice(user, album, sent):
    await user.node.settled()
    page = (await page_of(user, f"/albums/{id_of(album)}/{sent['id']}")).text
    return "".join(re.findall('data-detail="([^"]*)', page))


@pytest.mark.usefixtures("sharing")
async def test_an_album_gets_its_own_upload_and_keeps_the_photos_place(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    first, second = [await new_album(ada, audience="close_friends") for _ in range(2)]
    await by_library(ada, second, None, sent := await send(ada, first, 1))
    await ada.call("PATCH", f"/v1/posts/{sent['post_id']}", json={"caption": "Lake"})
    last = await send(ada, second, 2)
    assert not await notice(ada, second, sent)
    separate = await write_in(ada, second, sent, caption="Secret")
    assert await write_in(ada, second, sent, alt="Secret") == separate != sent["post_id"]
    assert [post["id"] for post in await posts_in(ada, second)] == [separate, last["post_id"]]
    assert await texts_in(ada, second) == [("Secret", "Secret"), ("", "")]
    await ada.call("PATCH", first, json={"audience": "everyone"})
    assert await texts_in(ben, first) == [("Lake", "")]


@pytest.mark.usefixtures("sharing")
async def test_an_album_gives_up_its_likes_only_to_keep_a_text_from_others(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    public, private = await new_album(ada), await new_album(ada, audience="me")
    await by_library(ada, private, None, sent := await send(ada, public, 1, caption="Lake"))
    await ben.call("POST", f"/v1/posts/{sent['post_id']}/like")
    assert "changes there too" in await notice(ada, public, sent)
    assert "no longer shows" in await notice(ada, private, sent)
    unasked = await ada.ask("PATCH", f"{public}/photos/{sent['id']}/texts", json={"caption": "Shore"})
    assert unasked.status_code == 409 and await texts_in(ada, private) == [("Lake", "")]
    assert await write_in(ada, public, sent, caption="Shore", everywhere=True) == sent["post_id"]
    assert await write_in(ada, private, sent, caption="Shore") == sent["post_id"]
    assert await write_in(ada, private, sent, caption="Secret") != sent["post_id"]
    assert [(post["caption"], post["like_count"]) for post in await posts_in(ben, public)] == [("Shore", 1)]
    assert not await notice(ada, public, sent)


async def test_a_text_for_an_album_does_not_reach_the_profile(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await send(ada, album := await new_album(ada, audience="me"), 1, caption="Lake")
    await ada.call("PATCH", path := f"/v1/posts/{sent['post_id']}", json={"audience": "everyone"})
    await write_in(ada, album, sent, caption="Secret")
    assert await texts_in(ada, album) == [("Secret", "")]
    assert texts(await ben.call("GET", path)) == ("Lake", "")


async def test_a_text_does_not_hide_a_contributors_public_upload(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    sent = await send(ben, album, 1)
    for user, path in ((ben, f"/v1/posts/{sent['post_id']}"), (ada, album)):
        await user.call("PATCH", path, json={"audience": "everyone"})
    assert "changes there too" in await notice(ben, album, sent)
    await write_in(ben, album, sent, caption="Lake", everywhere=True)
    assert await texts_in(cem, album) == [("Lake", "")]


async def test_a_refused_text_changes_nothing(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    sent = await send(ben, album, 1)
    await ada.call("DELETE", f"{album}/contributors/{ben.id}")
    for user in (ada, ben):
        answer = await user.ask("PATCH", f"{album}/photos/{sent['id']}/texts", json={"caption": "Lake"})
        assert answer.status_code == 404
    assert await texts_in(ada, album) == [("", "")]


async def from_guest(user, album):
    await offer(user.node, await link_to(user, album, may_add=True), 1, guest_name="Eve")
    await decide(user, album, "accept", photos := await waiting(user, album))
    return photos[0]


async def test_a_new_owner_writes_the_caption_of_a_guests_photo(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await from_guest(ada, album := await new_album(ada))
    await hand_over(ada, ben, album)
    await write_in(ben, album, sent, caption="Lake")
    assert await texts_in(ben, album) == [("Lake", "")]


@pytest.mark.parametrize("handed_over", [(), (0,), (1,), (0, 1)])
async def test_a_guests_photo_outlasts_its_owner_in_each_album_with_that_albums_likes(node, handed_over):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    group = await new_group(node, ben, ada, cem)
    await node.settled()
    albums = [await new_album(ada, group_id=group.id) for _ in range(2)]
    sent = await from_guest(ada, albums[0])
    for album in (await new_album(ada, audience="me"), albums[1]):
        await by_library(ada, album, None, sent)
    [liked] = await posts_in(cem, albums[1])
    await cem.call("POST", f"/v1/posts/{liked['id']}/like")
    for number in handed_over:
        await hand_over(ada, ben, albums[number])
    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    assert [post["like_count"] for album in albums for post in await posts_in(cem, album)] == [0, 1]


@pytest.mark.parametrize("is_posted", [False, True])
async def test_a_new_owner_gets_nothing_that_was_typed_and_not_shown(node, is_posted):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await from_guest(ada, album := await new_album(ada))
    facts = {"camera": "Secret camera", "film": "Shown film", "taken": "1998-07-12"}
    await ada.call("PATCH", f"/v1/media/{sent['id']}", json={"facts": facts})
    await ada.call("PATCH", f"/v1/posts/{sent['post_id']}", json={"show_facts": ["film"]})
    await change(ada, [sent["id"]], "keywords", keywords=["Secret"])
    if is_posted:
        await ada.call("POST", "/v1/posts", json={"media_ids": [sent["id"]], "audience": "me"})
    await hand_over(ada, ben, album)
    archive = await opened(ben.ask, await made(ben.ask, "/v1/archives"))
    known = "".join(archive.read(name).decode() for name in archive.namelist() if name.endswith(".json"))
    known += (await ben.ask("GET", f"/v1/library/{(await ids(ben, album))[0]}")).raise_for_status().text
    assert "Shown film" in known and "Secret" not in known and "1998-07-12" not in known


async def test_a_hand_over_keeps_the_tags_of_an_upload_that_is_on_the_profile_too(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await from_guest(ada, album := await new_album(ada))
    await ada.call("PATCH", post := f"/v1/posts/{sent['post_id']}", json={"audience": "everyone"})
    tag = {"user_id": ada.id, "media_id": sent["id"], "x": 1, "y": 1}
    await ada.call("PUT", f"{post}/people", json={"people": [tag]})
    await hand_over(ada, ben, album)
    [shown] = await posts_in(ben, album)
    assert len((await ben.call("GET", f"/v1/posts/{shown['id']}/people"))["people"]) == 1


async def test_the_form_of_a_guests_upload_offers_no_files(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    for sent, is_own in ((await from_guest(ada, album), False), (await send(ada, album, 2), True)):
        form = (await page_of(ada, f"/p/{sent['post_id']}/edit")).text
        assert ("<photo-uploader" in form, "/replace" in form) == (is_own, is_own)
        assert ('hidden><input type="checkbox" name="file_texts"' in form) != is_own


async def test_a_new_owners_archive_has_no_comment_for_others_and_nothing_that_was_cropped_away(node):
    ada, ben, fan = [await node.sign_up(name) for name in ("ada", "ben", "fan")]
    group = await new_group(node, ben, ada)
    await fan.follow(ada)
    sent = await from_guest(ada, album := await new_album(ada, audience="followers"))
    comments, in_album = f"/v1/posts/{sent['post_id']}/comments", {"album_id": id_of(album)}
    await fan.call("POST", comments, json={"text": "Secret", **in_album})
    await ada.call("PATCH", album, json={"group_id": group.id})
    await node.settled()
    await ben.call("POST", comments, json={"text": "Lovely", **in_album})
    whole = (await posts_in(ada, album))[0]["media"][0]["width"]
    half = {"x": 0, "y": 0, "width": 0.5, "height": 1}
    await ada.call("PUT", f"/v1/media/{sent['id']}/edit", json={"crop": half})
    await hand_over(ada, ben, album)
    archive = await opened(ben.ask, await made(ben.ask, "/v1/archives"))
    files = {name: archive.read(name) for name in archive.namelist()}
    assert b"Lovely" in files["posts/0001.json"] and not any(b"Secret" in file for file in files.values())
    widths = {Image.open(BytesIO(file)).width for name, file in files.items() if name.startswith("media/")}
    assert widths == {whole // 2} and b'"crop"' not in files["posts/0001.json"]


async def test_a_post_with_a_guests_photo_publishes_the_texts_of_its_other_files(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    media = [(await from_guest(ada, album))["id"], (await send(ada, album, 2))["id"]]
    await change(ada, media, "keywords", keywords=["Lake"])
    post = await ada.call("POST", "/v1/posts", json={"media_ids": media})
    post = await ada.call("PATCH", f"/v1/posts/{post['id']}", json={"file_texts": True})
    assert [medium.get("keywords") for medium in post["media"]] == [None, ["Lake"]]


async def test_an_upload_to_which_guests_have_added_photos_keeps_its_likes_in_a_groups_album(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    group = await new_group(node, ben, ada)
    await node.settled()
    sent = await from_guest(ada, album := await new_album(ada, group_id=group.id))
    await ben.call("POST", f"/v1/posts/{sent['post_id']}/like")
    await ada.call("PATCH", f"/v1/posts/{sent['post_id']}", json={"audience": "everyone"})
    link = await shared(ada, post_id=sent["post_id"], may_add=True)
    files = [("name", (None, "Gus")), ("photo", ("lake.jpg", photo(5), "image/jpeg"))]
    assert not (await node.http.post(f"{link}/photos", files=files)).is_error
    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})
    await node.settled()
    assert [post["like_count"] for post in await posts_in(ben, album)] == [1]
