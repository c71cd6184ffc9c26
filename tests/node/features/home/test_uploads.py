"""Uploads to albums are not on their author's profile, but in a list of their own."""

import pytest

from cluster.members import meta_rows
from cluster.partition.commands import FEATURE_LEVEL
from node.features.album_access.rows import stored_order
from node.features.albums.commands import AddAlbumPhotos, AlbumChoices, CreateAlbum, CreateAlbumPost
from node.features.albums.upload_commands import DeleteFailedUploads
from node.features.deletion.commands import DeleteAccount
from node.features.home.upload_commands import DeleteUploads, SetUploadsApart, next_move_ms
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.reads import grid_page
from node.operations.maintenance.check_rows import check_counts
from node.social import grids, people
from node.social.media_jobs import FAILED_UPLOAD_MS
from storage.ids import partition_of
from tests.node.features.albums.test_pages import upload
from tests.node.features.discovery.test_search import until
from tests.node.features.library.test_api import change
from tests.node.features.library.test_pages import tiles
from tests.node.node_fixture import running
from tests.node.social.media_fixture import JPEG
from tests.node.social.social_fixture import avatar_url, rows_with
from tests.node.web.visitors import Visitor


def stored(network, user, *, is_ready=True):
    blob = network.picture()
    network.store_blob(blob, 77, user)
    post, media = network.run(user, CreateAlbumPost(user, blob, JPEG, 1000, 77, ""))
    if is_ready:
        network.make_ready(media)
    return post


def failed_upload(network, user):
    post = stored(network, user, is_ready=False)
    media = network.row(post).media[0].media
    network.advance_to_due(media)
    network.claim(media)
    network.fail(media, permanent=True)
    return post, media


def choose(network, user, post, **choices):
    network.run(user, EditPost(user, post, None, (), None, (), choices=Choices(**choices)))


def profile(network, user, viewer):
    assert not list(check_counts(network.rows, user))
    [view] = people.user_views(network.rows, [user], viewer, avatar_url)
    return view.post_count, [seen.id for seen in grid_page(network.rows, user, viewer, None, 24).posts]


def test_an_upload_is_on_the_profile_only_with_an_audience(network, ann, bob):
    post, unfinished = stored(network, ann), stored(network, ann, is_ready=False)
    assert next_move_ms(network.rows, partition_of(ann)) is None
    choose(network, ann, post, date="2020-01-01")
    assert profile(network, ann, ann) == profile(network, ann, bob) == (0, [])
    assert [id for _, id in grids.places(network.rows, ann, grids.TOP, own=True)] == [unfinished, post]
    choose(network, ann, post, audience="")
    network.run(ann, DeleteUploads(ann, (post, unfinished, stored(network, bob))))
    assert profile(network, ann, ann) == profile(network, ann, bob) == (1, [post])
    choose(network, ann, post, audience="me")
    assert profile(network, ann, ann) == (0, [])
    assert [id for _, id in grids.upload_places(network.rows, ann, grids.TOP)] == [post]
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, post)


@pytest.mark.parametrize(
    "count",
    [
        2,
        pytest.param(501, marks=pytest.mark.slow),
        pytest.param(5000, marks=[pytest.mark.proof, pytest.mark.release]),
    ],
)
def test_earlier_uploads_leave_the_profile(network, ann, bob, count):
    network.level = 10
    post = stored(network, ann)
    choose(network, ann, post, audience="")
    uploads = [stored(network, ann) for _ in range(count)]
    assert profile(network, ann, ann)[0] == count + 1
    network.level = FEATURE_LEVEL
    choose(network, ann, uploads[0], date="2020-01-01")
    assert next_move_ms(network.rows, partition_of(ann)) == 0
    for _ in range(2):
        network.run(ann, SetUploadsApart())
    network.settle()
    assert profile(network, ann, ann) == profile(network, ann, bob) == (1, [post])
    assert len(list(grids.profile_places(network.rows, ann, grids.TOP, own=True))) == 1
    passed = network.run(ann, DeleteUploads(ann, tuple(uploads[:200])))
    assert len(list(grids.upload_places(network.rows, ann, grids.TOP))) == count - passed < count
    assert profile(network, ann, ann) == (1, [post])


def test_earlier_uploads_that_failed_leave_their_albums(network, ann):
    network.level = 10
    album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
    network.run(ann, AddAlbumPhotos(ann, album, (failed_upload(network, ann),)))
    network.level = FEATURE_LEVEL
    network.run(ann, SetUploadsApart())
    network.now += FAILED_UPLOAD_MS
    assert network.run(ann, DeleteFailedUploads()) == 1
    network.settle()
    assert stored_order(network.rows, album) == []


async def listed(user, **query):
    return [post["id"] for post in (await user.call("GET", "/v1/album-uploads", params=query))["posts"]]


@pytest.mark.slow
async def test_the_author_finds_reuses_and_deletes_uploads(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album_id = (await ada.call("POST", "/v1/albums", json={"title": "Walk"}))["id"]
    album = f"/v1/albums/{album_id}"
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        photos = [await upload(ada, album, colour) for colour in (0, 100, 200)]
        first, second, third = (photo["post_id"] for photo in photos)
        await ada.post_photo(caption="Dusk")

        async def is_indexed():
            return (await ada.call("GET", "/v1/search?q=dusk"))["posts"]

        await until(is_indexed)
        assert (await node.admin.get("/v1/admin/overview")).json()["posts"] == 1
        assert (await ada.call("GET", "/api/v1/accounts/verify_credentials"))["statuses_count"] == 1
        assert len(await ada.call("GET", f"/api/v1/accounts/{ada.id}/statuses")) == 1
        assert first not in (await visitor.get("/@ada")).text
        assert '"/library"' not in (await node.http.get("/@ada")).text
        await ada.call("DELETE", f"{album}/photos/{photos[0]['id']}")
        await ben.call("POST", "/v1/album-uploads/delete", json={"post_ids": [first]})
        await node.settled()
        cursor = (await ada.call("GET", "/v1/album-uploads?limit=1"))["next_cursor"]
        assert await listed(ada, cursor=cursor) == [second, first] and await listed(ben) == []
        assert await listed(ada, unused="true") == [first]
        assert tiles(await visitor.get("/library?in_no_album=true"))[1:] == [photos[0]["id"]]
    assert not await change(ada, [photos[0]["id"]], "add_to_album", album_id=album_id)
    await ada.call("POST", "/v1/album-uploads/delete", json={"post_ids": [second, third]})
    await node.settled()
    assert await listed(ada) == [first] and (await ada.call("GET", album))["photo_count"] == 1


@pytest.mark.slow
async def test_uploads_stay_on_the_own_profile_below_level_11(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        album = await ada.call("POST", "/v1/albums", json={"title": "Walk"})
        await upload(ada, f"/v1/albums/{album['id']}", 0)
        assert (await ada.call("GET", "/v1/users/me"))["post_count"] == 1 and await listed(ada) == []
