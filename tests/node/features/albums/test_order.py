"""Sorting albums, and moving and removing many photos."""

import io

import pytest
from PIL import ExifTags, Image

from cluster.members import meta_rows
from node.features.albums.commands import ADDED_MAX, PHOTOS_MAX, AlbumChoices, CreateAlbum
from node.features.albums.order_commands import (
    REMOVED_MAX,
    MoveAlbumPhotos,
    RemoveAlbumPhotos,
    SortAlbumPhotos,
)
from node.social.feature_levels import Level
from tests.node.features.albums.test_commands import add, order
from tests.node.features.albums.test_pages import news
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.node_fixture import picture, running
from tests.node.social.social_fixture import refused
from tests.node.web.visitors import Visitor


def taken_on(day, width=20):
    exif, file = Image.Exif(), io.BytesIO()
    exif[ExifTags.IFD.Exif] = {ExifTags.Base.DateTimeOriginal: f"2024:05:{day} 10:00:00"}
    Image.new("RGB", (width, 20)).save(file, "JPEG", exif=exif)
    return file.getvalue()


def test_photos_that_came_or_went_meanwhile_do_no_harm(network, ann, bob):
    album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk", is_open=True, newest_first=True)))
    add(network, ann, album, ann, 1, 2, 3)
    add(network, ann, album, bob, 4, 5)
    network.run(ann, SortAlbumPhotos(ann, album, (1, 9, 2, 2, 3)))
    assert order(network, ann, album) == [5, 4, 1, 2, 3]
    network.run(ann, MoveAlbumPhotos(ann, album, (3, 9, 5), 2))
    assert order(network, ann, album) == [4, 3, 5, 1, 2]
    for command in (
        SortAlbumPhotos(bob, album, (4,)),
        MoveAlbumPhotos(bob, album, (4,), 1),
        RemoveAlbumPhotos(bob, album, (4, 1)),
    ):
        refused("forbidden", network.run, ann, command)
    network.run(ann, RemoveAlbumPhotos(bob, album, (4, 4, 5, 9)))
    assert order(network, ann, album) == [3, 1, 2]


@pytest.mark.slow
def test_a_full_album_is_sorted_in_one_command(network, ann):
    album, media = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk"))), range(1, PHOTOS_MAX + 1)
    for start in range(0, PHOTOS_MAX, ADDED_MAX):
        add(network, ann, album, ann, *media[start : start + ADDED_MAX])
    network.run(ann, SortAlbumPhotos(ann, album, tuple(reversed(media))))
    network.run(ann, RemoveAlbumPhotos(ann, album, tuple(media[:REMOVED_MAX])))
    assert order(network, ann, album) == list(reversed(media[REMOVED_MAX:]))


@pytest.mark.slow
async def test_the_owner_sorts_moves_and_removes(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, open=True)
    files = (
        (ada, 0, "z.jpg"), (ben, taken_on(20), "IMG_10.jpg"), (ada, taken_on(20, 21), "img_2.jpg"),
        (ben, taken_on(10), "x.jpg"), (ada, 1, "Ähre.jpg"), (ada, 2, "7.jpg"),
    )  # fmt: skip
    photos = [await send(user, album, file, name) for user, file, name in files]
    sent = [photo["id"] for photo in photos]
    await ada.call("PATCH", f"/v1/posts/{photos[5]['post_id']}", json={"date": "2024-05-15"})

    async def after(action, **body):
        await ada.call("POST", f"{album}/{action}", json=body)
        return [sent.index(photo) for photo in await ids(ada, album)]

    assert await after("sort", by="taken") == [3, 5, 2, 1, 0, 4]
    assert await after("sort", by="taken", descending=True) == [1, 2, 5, 3, 0, 4]
    assert await after("sort", by="name") == [5, 4, 2, 1, 3, 0]
    assert await after("move", photo_ids=sent[4:] * (PHOTOS_MAX // 2), position=PHOTOS_MAX) == [
        2,
        1,
        3,
        0,
        4,
        5,
    ]
    assert (await ben.ask("POST", f"{album}/remove", json={"photo_ids": sent})).status_code == 403
    assert await after("remove", photo_ids=[sent[1]] * REMOVED_MAX + sent[:4]) == [4, 5]
    assert await news(ben) == ["album_photo_removed"]


@pytest.mark.slow
async def test_the_page_works_without_scripts_and_names_no_hidden_photo(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, open=True)
    page = f"{album.removeprefix('/v1')}/arrange"
    his, hers = (
        (await send(ben, album, 0, "a-secret.jpg"))["id"],
        (await send(ada, album, 1, "lake.jpg"))["id"],
    )
    async with Visitor(node) as owner, Visitor(node) as contributor:
        await owner.sign_in("ada")
        await contributor.sign_in("ben")
        html = (await contributor.get(page)).text
        assert "a-secret" in html and f"photo_{hers}" not in html
        await ben.call("POST", f"/v1/users/{ada.id}/block")
        await node.settled()
        html = (await owner.get(page)).text
        assert "lake.jpg" in html and "a-secret" not in html
        await owner.send(page, page, do="sort", by="name")
        assert await ids(ada, album) == [hers, his]
        selected = {f"photo_{his}": "on"}
        assert "Select at least one" in (await owner.send(page, page, do="start")).text
        assert "Enter the position" in (await owner.send(page, page, do="move", **selected)).text
        await owner.send(page, page, do="move", position="1", **selected)
        assert await ids(ada, album) == [his, hers]
        await owner.send(page, page, do="remove", **selected)
        assert await ids(ada, album) == [hers]


def taken_at(time, zone="", fraction=""):
    exif, file, tags = Image.Exif(), io.BytesIO(), ExifTags.Base
    exif[ExifTags.IFD.Exif] = {
        tags.DateTimeOriginal: f"2024:05:20 {time}:00", tags.OffsetTimeOriginal: zone,
        tags.SubsecTimeOriginal: fraction,
    }  # fmt: skip
    Image.new("RGB", (20, 20)).save(file, "JPEG", exif=exif)
    return file.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("level", "expected"), [(Level.VERSION_1_2, [0, 1, 2, 3, 4, 5]), (Level.VERSION_1_1, [0, 2, 5, 4, 1, 3])]
)
async def test_zones_and_fractions_count_but_are_not_shown(tmp_path, monkeypatch, level, expected):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.call("PATCH", "/v1/users/me/preferences", json={"show_facts": ["taken"]})
        album = await new_album(ada)
        times = (
            ("15:00", "-04:00"), ("19:05", "+00:00"), ("15:06",), ("19:07", "   :  "),
            ("15:10", "-04:00", "070"), ("15:10", "-04:00", "4"),
        )  # fmt: skip
        files = [taken_at(*time) for time in times]
        sent = [(await send(ada, album, file, f"{9 - at}.jpg"))["id"] for at, file in enumerate(files)]
        await node.settled()

        async def sorted_places():
            await ada.call("POST", f"{album}/sort", json={"by": "taken"})
            return [sent.index(photo) for photo in await ids(ada, album)]

        assert await sorted_places() == expected
        assert "zone" not in (await ada.ask("GET", f"{album}/photos")).text
        await ada.call("PATCH", f"/v1/media/{sent[1]}", json={"facts": {"taken": "2024-05-20 15:01"}})
        assert (await sorted_places())[:3] == [0, 1, 2], "a typed time has no zone"


async def test_a_former_contributor_does_not_learn_a_later_title(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    album = await new_album(ada, audience="me")
    await ada.call("PUT", f"{album}/contributors/{ben.id}")
    photo = await ben.call("POST", f"{album}/uploads", files={"photo": ("a.jpg", picture())})
    await ada.call("DELETE", f"{album}/contributors/{ben.id}")
    await ada.call("PATCH", album, json={"title": "Secret"})
    await ada.call("DELETE", f"{album}/photos/{photo['id']}")
    await node.settled()
    notice = (await ben.call("GET", "/v1/notifications"))["notifications"][0]
    assert (notice["type"], notice["text"], notice["page"]) == ("album_photo_removed", None, None)
