"""The trash through the API: what others see, what returns, and what each item is answered."""

import re

import pytest
import trio

from node.features.discovery.index import DiscoveryIndex
from tests.node.features.albums.test_uploads import ids, new_album, send

pytestmark = pytest.mark.slow


async def act(user, action="", **body):
    answer = await user.call("POST", f"/v1/trash{action}", json=body)
    return [item["status"] if not item["problem"] else item["problem"]["code"] for item in answers(answer)]


def answers(answer):
    return [*answer["posts"], *answer["albums"]]


async def status(user, path):
    return (await user.ask("GET", path)).status_code


async def in_trash(user):
    return [item["id"] for item in (await user.call("GET", "/v1/trash"))["items"]]


async def test_a_post_returns_as_it_was(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ben.follow(ada)
    first, post, last = [(await ada.post_photo())["id"] for _ in range(3)]
    path = f"/v1/posts/{post}"
    await ben.call("POST", f"{path}/like")
    await ben.call("POST", f"{path}/comments", json={"text": "Fine"})
    await node.settled()
    before, news = await ben.call("GET", path), await ben.call("GET", "/v1/notifications")

    assert await act(ada, post_ids=[post]) == ["trashed"]
    await node.settled()
    assert [await status(user, path) for user in (ada, ben)] == [404, 404]
    assert [each["id"] for each in (await ben.call("GET", "/v1/feed"))["posts"]] == [last, first]
    trash = await ada.call("GET", "/v1/trash")
    (item,) = trash["items"]
    assert (item["id"], item["kind"], item["days_left"], trash["count"]) == (post, "post", 30, 1)
    assert trash["bytes"] == item["bytes"] > 0
    assert await status(ada, item["files"][0]["webp"]) == 200

    assert await act(ada, "/restore", post_ids=[post]) == ["restored"]
    await node.settled()
    assert await ben.call("GET", path) == before
    assert [each["id"] for each in (await ben.call("GET", "/v1/feed"))["posts"]] == [last, post, first]
    assert await ben.call("GET", "/v1/notifications") == news
    assert await in_trash(ada) == []


async def test_photos_return_to_their_places_in_any_order(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada)
    photos = [await send(ada, album, number) for number in range(5)]
    order, posts = await ids(ada, album), [photo["post_id"] for photo in photos]
    await ada.call("PATCH", album, json={"cover_id": order[2]})
    for number in (2, 0, 3, 1):
        await act(ada, post_ids=[posts[number]])
    shown = await ada.call("GET", album)
    assert (shown["photo_count"], shown["cover"]["id"], await ids(ada, album)) == (1, order[4], order[4:])
    added = (await send(ada, album, 9))["id"]
    for number in (3, 0, 2, 1):
        await act(ada, "/restore", post_ids=[posts[number]])
    assert await ids(ada, album) == [*order, added]
    assert (await ada.call("GET", album))["cover"]["id"] == order[2]


async def test_each_item_is_answered_by_itself(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    own, live, other = [(await user.post_photo())["id"] for user in (ada, ada, ben)]
    album = (await new_album(ada)).rpartition("/")[2]
    unknown = [str(int(own) + (1 << 40)), str((1 << 62) - 1)]
    assert await act(ada, post_ids=[other, own, *unknown, album, own], album_ids=[own, album]) == [
        "forbidden", "trashed", "not_found", "not_found", "not_found", "trashed", "not_found", "trashed",
    ]  # fmt: skip
    for action in ("/restore", "/empty"):
        assert await act(ben, action, post_ids=[own], album_ids=[album]) == ["not_found"] * 2
        assert await act(ada, action, post_ids=[live]) == ["not_found"]
        for body in ({}, {"all": False}, {"all": True, "post_ids": [own]}, {"post_ids": ["x"]}):
            assert (await ada.ask("POST", f"/v1/trash{action}", json=body)).status_code == 422
    assert await in_trash(ada) == [album, own]
    assert await act(ada, "/empty", all=True) == ["deleted"] * 2
    assert await act(ada, "/restore", post_ids=[own]) == ["not_found"]
    assert await status(ada, f"/v1/posts/{live}") == 200


async def test_a_file_that_is_sent_again_revives_nothing(node):
    ada = await node.sign_up("ada")
    old, new = await new_album(ada), await new_album(ada)
    photo = await send(ada, old, 1)
    await act(ada, post_ids=[photo["post_id"]])
    again = await send(ada, new, 1)
    assert (again["state"], await ids(ada, new), await ids(ada, old)) == ("shown", [again["id"]], [])
    await act(ada, "/empty", all=True)
    await node.settled()
    assert (await send(ada, new, 1))["id"] == again["id"]
    assert await status(ada, again["files"][0]["webp"]) == 200


async def test_a_site_without_days_has_no_trash(node):
    ada = await node.sign_up("ada")
    earlier, later = [(await ada.post_photo())["id"] for _ in range(2)]
    await act(ada, post_ids=[earlier])
    assert (await node.admin.post("/v1/admin/site", json={"trash_days": 366})).status_code == 422
    await node.admin.post("/v1/admin/site", json={"trash_days": 0})
    assert await act(ada, post_ids=[later]) == ["deleted"]
    with trio.fail_after(60):
        while await in_trash(ada):
            await trio.sleep(0.05)
    assert (await ada.call("GET", "/v1/users/me/storage"))["used_bytes"] == 0


async def test_counts_and_lists_show_the_trash_as_they_show_a_deletion(started_nodes, node):
    """The general test of hidden things looks for marks, but not at numbers."""
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ben.follow(ada)
    album, other = await new_album(ada, open=True), await new_album(ada, title="Lake")
    await ada.post_photo(caption="#lake")
    post = (await ada.post_photo(caption="#lake with @ben"))["id"]
    await send(ada, album, 1)
    upload = (await send(ben, album, 2, caption="#lake"))["post_id"]
    await ada.call("POST", f"{album}/photos", json={"post_ids": [post]})
    await ben.call("POST", f"/v1/posts/{post}/like")
    await ben.call("POST", f"/v1/posts/{post}/comments", json={"text": "Fine lake"})
    await ben.call("PUT", f"/v1/posts/{post}/save", json={})
    paths = [
        f"/v1/users/{ada.id}", f"/v1/users/{ben.id}", f"/v1/users/{ada.id}/albums", "/v1/albums", "/v1/feed",
        album, f"{album}/photos", "/v1/search?q=lake", "/v1/search?q=%23lake", "/v1/notifications",
        "/v1/notifications/unread", "/v1/saved", "/v1/saved/collections",
    ]  # fmt: skip

    async def seen():
        await node.settled()
        index = started_nodes[0].get(DiscoveryIndex)
        with trio.fail_after(60):
            while (state := index.statistics()).behind_s or state.building or index.version is None:
                await trio.sleep(0.02)
        answers = {(user.name, path): await user.call("GET", path) for user in (ada, ben) for path in paths}
        return {
            asked: re.sub(r"\?[^']*|'next_cursor': '.*?'", "", str(text)) for asked, text in answers.items()
        }

    async def change(action):
        await act(ada, action, post_ids=[post], album_ids=[other.rpartition("/")[2]])
        await act(ben, action, post_ids=[upload])
        return await seen()

    before, trashed = await seen(), await change("")
    restored = await change("/restore")
    assert {asked for asked in before if before[asked] != restored[asked]} <= {
        ("ada", "/v1/notifications"), ("ada", "/v1/notifications/unread"),  # of the added photo
    }  # fmt: skip
    for user, path in ((ada, f"/v1/posts/{post}"), (ada, other), (ben, f"/v1/posts/{upload}")):
        await user.call("DELETE", path)
    assert await seen() == trashed != before


async def test_the_author_can_comment_on_an_upload_whose_album_is_trashed(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, open=True)
    post = (await send(ben, album, 1))["post_id"]
    await act(ada, album_ids=[album.rpartition("/")[2]])
    await ben.call("POST", f"/v1/posts/{post}/comments", json={"text": "Still mine"})
    unused = await ben.call("GET", "/v1/album-uploads?unused=true")
    assert [each["id"] for each in unused["posts"]] == [post]
    await act(ada, "/restore", all=True)
    assert (await ada.call("GET", f"/v1/posts/{post}/comments"))["comments"] == []
