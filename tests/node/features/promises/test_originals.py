"""Only a step that says so destroys an original, and restoring puts a photo back in its places."""

import pytest

from tests.node.features.albums.test_uploads import ids, new_album
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.guests.test_pages import shared
from tests.node.features.library.test_api import found, photo, post_of, posted, upload
from tests.node.features.library.test_audiences import id_of
from tests.node.features.member_groups.groups import page_of

pytestmark = pytest.mark.slow


async def trashed(user):
    return [item["id"] for item in (await user.call("GET", "/v1/trash"))["items"]]


async def restore(user, *post_ids):
    assert (await user.call("POST", "/v1/trash/restore", json={"post_ids": post_ids}))["failed"] == 0


async def media_of(user, post):
    return [medium["id"] for medium in (await user.call("GET", post))["media"]]


async def in_album(user, *numbers, **fields):
    post, media = await posted(user, *numbers, **fields)
    await user.call("POST", f"{(album := await new_album(user))}/photos", json={"post_ids": [id_of(post)]})
    return post, media, album


@pytest.mark.parametrize("order", [1, -1])
async def test_photos_that_an_edit_removes_return_from_the_trash_to_their_places(node, order):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    post, media, album = await in_album(ada, 1, 2, 3)
    await ada.call("PATCH", post, json={"alts": {media[0]: "Lake"}})
    for start in (1, 2):
        await ada.call("PATCH", post, json={"media_ids": media[start:]})
    assert await ids(ben, album) == await found(ada) == media[2:]
    items = await trashed(ada)

    # The photos stay out when their post passes through the trash.
    await ada.call("POST", "/v1/trash", json={"post_ids": [id_of(post)]})
    await restore(ada, id_of(post))
    assert (await ben.call("GET", album))["photo_count"] == 1

    for item in items[::order]:
        await restore(ada, item)
    assert await ids(ben, album) == await media_of(ben, post) == media
    assert (await ben.call("GET", post))["media"][0]["alt"] == "Lake"
    assert (await ada.ask("GET", f"/v1/library/{media[0]}/download")).content == photo(1)
    await ada.call("DELETE", post)
    assert await found(ada) == await trashed(ada) == []


async def test_a_photo_with_another_use_needs_no_trash_and_the_others_end_with_it(node):
    ada = await node.sign_up("ada")
    post, (kept, used, in_story, alone), album = await in_album(ada, 1, 2, 3, 4)
    await post_of(ada, [used])
    story = await ada.call("POST", "/v1/stories", json={"media_id": in_story})
    await ada.call("PATCH", post, json={"media_ids": [kept]})
    await ada.call("DELETE", f"/v1/stories/{story['id']}")
    trash = await ada.call("GET", "/v1/trash")
    assert (trash["count"], trash["bytes"]) == (2, len(photo(3)) + len(photo(4)))
    await ada.call("POST", "/v1/trash/empty", json={"all": True})
    await node.settled()
    assert (await ada.ask("GET", f"/v1/media/{alone}")).status_code == 404
    assert sorted(await found(ada)) == [kept, used] and await ids(ada, album) == [kept]


async def test_a_photo_does_not_return_to_a_post_that_more_people_see_by_now(node):
    ada = await node.sign_up("ada")
    cases = ({"audience": "me"}, {"audience": "everyone"}), ({"draft": True}, {"draft": False}), ({}, None)
    for number, (before, after) in enumerate(cases):
        post, (kept, removed) = await posted(ada, 2 * number, 2 * number + 1, **before)
        await ada.call("PATCH", post, json={"media_ids": [kept], **(after or {})})
        if after is None:
            await shared(ada, post_id=id_of(post))
        await restore(ada, *await trashed(ada))
        assert await media_of(ada, post) == [kept]
        assert (await ada.call("GET", f"/v1/library/{removed}"))["uses"] == []


async def test_a_photo_returns_to_all_its_posts_even_if_one_is_in_the_trash(node):
    ada = await node.sign_up("ada")
    post, media, album = await in_album(ada, 1, 2)
    other, single = await post_of(ada, media[::-1]), await post_of(ada, media[:1])
    answer = await ada.call("POST", "/v1/library/change", json={"media_ids": media[:1], "action": "trash"})
    assert await found(ada) == media[1:]
    await ada.call("POST", "/v1/trash", json={"post_ids": [id_of(post)]})
    await restore(ada, *answer["post_ids"], id_of(post))
    assert [await media_of(ada, each) for each in (post, other, single)] == [media, media[::-1], media[:1]]
    assert await ids(ada, album) == media


async def test_an_avatar_that_is_nowhere_else_goes_into_the_trash(node):
    ada = await node.sign_up("ada")
    own = await upload(ada, 1)
    await ada.call("PATCH", "/v1/users/me", json={"avatar_media_id": own["id"]})
    await ada.call("DELETE", f"/v1/posts/{own['post_id']}")
    await ada.call("PATCH", "/v1/users/me", json={"avatar_media_id": None})
    await restore(ada, *await trashed(ada))
    assert (await ada.ask("GET", f"/v1/library/{own['id']}/download")).content == photo(1)


async def test_the_replaced_photo_of_an_entry_goes_into_the_trash(node):
    ada = await node.sign_up("ada")
    contest = await new_contest(ada)
    entry = await enter(ada, contest, "Swan")
    await ada.call("POST", f"{contest}/entries/{entry['id']}/uploads", files={"photo": photo(1)})
    await node.settled()
    await restore(ada, *await trashed(ada))
    photos = (await ada.call("GET", "/v1/library"))["photos"]
    assert sorted(len(each["uses"]) for each in photos) == [0, 1]


async def test_the_trash_says_whether_restoring_shows_a_photo_in_its_post_again(node):
    ada = await node.sign_up("ada")
    post, (kept, _) = await posted(ada, 1, 2, audience="followers")
    await ada.call("PATCH", post, json={"media_ids": [kept]})
    for audience, post_id in (("followers", id_of(post)), ("everyone", None)):
        await ada.call("PATCH", post, json={"audience": audience})
        [item] = (await ada.call("GET", "/v1/trash"))["items"]
        assert item["returns_to_post_id"] == post_id
        assert ("Returns to its post" in (await page_of(ada, "/trash")).text) == bool(post_id)


async def test_a_covered_photo_does_not_return_to_a_post_that_has_lost_its_cover(node):
    ada = await node.sign_up("ada")
    post, (kept, removed) = await posted(ada, 1, 2)
    status = f"/api/v1/statuses/{id_of(post)}"
    await ada.call("PUT", status, json={"status": "Beach", "sensitive": True})
    await ada.call("PATCH", post, json={"media_ids": [kept]})
    await ada.call("PUT", status, json={"status": "Beach", "sensitive": False})
    await restore(ada, *await trashed(ada))
    assert await media_of(ada, post) == [kept] and removed in await found(ada)
