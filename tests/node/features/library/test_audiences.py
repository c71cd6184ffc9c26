"""Using a photo again shows nothing that fewer people have seen, and evades no moderator."""

import pytest

from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.contests.entrants import club, credited, moderate
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.library.test_api import change, found, photo, post_of, preview, upload
from tests.node.features.posts.test_file_texts import described

pytestmark = pytest.mark.slow


def id_of(path):
    return path.rpartition("/")[2]


async def add(user, media, album):
    assert await change(user, media, "add_to_album", album_id=id_of(album)) == {}


async def posts_in(user, album):
    photos = (await user.call("GET", f"{album}/photos"))["photos"]
    return [await user.call("GET", f"/v1/posts/{each['post_id']}") for each in photos]


async def test_an_album_gets_neither_texts_nor_defaults_that_a_post_withholds(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    usual = {"show_facts": ["camera"], "license": "CC0-1.0", "original_download": True}
    await ada.call("PATCH", "/v1/users/me/preferences", json=usual)
    files = {"photo": ("a.jpg", photo(1, camera="Secret"))}
    media = [(await ada.call("POST", "/v1/library", files=files, data={"alt": "Secret"}))["id"]]
    await post_of(ada, media, audience="close_friends", license="all-rights-reserved", show_facts=[])
    await change(ada, media, "caption", caption="Secret")
    await change(ada, media, "keywords", keywords=["Secret"])
    await change(ada, media, "file_texts", file_texts=True)
    await add(ada, media, album := await new_album(ada))
    [seen] = await posts_in(ben, album)
    assert "Secret" not in str(seen) and not seen["license"] and not seen["original_download"]
    assert (await ada.call("GET", f"/v1/media/{media[0]}"))["alt"] == "Secret"


async def test_a_private_album_can_be_shared_later(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    sent = await send(ada, await new_album(ada, audience="followers"), 1, caption="Secret")
    post = await ada.post_photo(audience="followers", caption="Secret")
    await add(ada, [sent["id"], post["media"][0]["id"]], album := await new_album(ada, audience="me"))
    await ada.call("PATCH", album, json={"audience": "everyone"})
    assert [each["caption"] for each in await posts_in(ben, album)] == ["", ""]


async def test_decisions_of_moderators_follow_a_photo(node):
    host, ada, _ = await club(node)
    removed, covered = (await upload(ada, 1))["id"], (await upload(ada, 2))["id"]
    await moderate(node, "remove", id_of(await post_of(ada, [removed])))
    await moderate(node, "sensitive", id_of(await post_of(ada, [covered], audience="followers")))
    album, refused = await new_album(ada), {"IMG_0001.jpg": "moderation"}
    assert await change(ada, [removed], "audience", audience="everyone") == refused
    assert await change(ada, [removed, covered], "add_to_album", album_id=id_of(album)) == refused
    private = (await ada.call("GET", f"/v1/library/{removed}"))["post_id"]
    for method, path, body in (
        ("POST", "/v1/posts", {"media_ids": [removed]}),
        ("POST", "/v1/stories", {"media_id": removed}),
        ("POST", f"{album}/photos", {"post_ids": [private]}),
        ("PATCH", f"/v1/posts/{private}", {"audience": "everyone"}),
        ("PATCH", "/v1/users/me", {"avatar_media_id": removed}),
    ):
        assert (await ada.ask(method, path, json=body)).status_code == 409, path
    again = await host.call("GET", await post_of(ada, [covered]))
    assert [each["sensitive"] for each in (again, *await posts_in(host, album))] == [True, True]


async def test_the_preview_warns_of_published_keywords_and_of_copies(node):
    _, ada, _ = await club(node)
    media = [(await ada.post_photo(described(), file_texts="true"))["media"][0]["id"]]
    for mode, widened in {"add": 1, "remove": 0}.items():
        assert (await preview(ada, media, "keywords", keywords=["x"], keyword_mode=mode))[
            "widened"
        ] == widened
    copy = (await ada.call("POST", f"/v1/library/{media[0]}/copies"))["id"]
    await ada.call("POST", "/v1/stories", json={"media_id": copy})
    assert await found(ada) == media
    assert (await preview(ada, media, "audience", audience="me"))["still_shared"] == 1
    assert (await preview(ada, media, "trash"))["still_shared"] == 1
    await change(ada, media, "trash")
    assert await found(ada) == [copy]


async def test_files_get_no_credits_or_texts_that_were_left_out(node):
    ada = await node.sign_up("ada")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"keep_credits": True})

    async def has_credits(media_id):
        return (await ada.call("GET", f"/v1/media/{media_id}"))["edit"]["keep_credits"]

    own = (await ada.post_photo(credited()))["media"][0]["id"]
    assert await has_credits((await ada.call("POST", f"/v1/library/{own}/copies"))["id"])
    await ada.call("PUT", f"/v1/media/{own}/edit", json={"keep_credits": False})
    await ada.call("PUT", f"/v1/media/{own}/file", files={"photo": ("new.jpg", credited("red"))})
    album = await new_album(ada)
    await offer(node, await link_to(ada, album, may_add=True), described())
    sent = await waiting(ada, album)
    assert (await ada.ask("POST", "/v1/posts", json={"media_ids": [sent[0]["id"]]})).status_code == 409
    await decide(ada, album, "accept", sent)
    for media_id in (own, sent[0]["id"]):
        assert not await has_credits((await ada.call("POST", f"/v1/library/{media_id}/copies"))["id"])
    assert (await ada.call("GET", await post_of(ada, [sent[0]["id"]], file_texts=True)))["caption"] == ""
