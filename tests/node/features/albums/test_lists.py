"""Lists of albums have all that the viewer may see, by ids or by dates, however many others are hidden."""

import random
import re
from functools import partial

import pytest

from node.features.album_access.rows import ALBUMS, album_date, may_see
from node.features.album_cards import reads as card_reads
from node.features.albums import list_reads
from node.features.albums.commands import AlbumChoices, ChangeAlbum, CreateAlbum, DeleteAlbum, SetContributor
from node.features.albums.list_reads import group_albums, site_albums, user_albums, year_start
from node.features.albums.shelf_commands import (
    ALBUM_LABELS,
    SHELVES,
    FillShelves,
    OpenShelves,
    are_shelves_filled,
)
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.follows.mute_commands import MuteUser
from node.features.member_groups.sharing_commands import SendRoll
from node.social import index_fills
from node.social.album_uses import AlbumKey
from node.social.audiences import AUDIENCES, group_audience
from node.social.feature_levels import Level
from node.social.visibility import NOBODY, muted
from storage.ids import partition_of
from tests.node.features.album_cards.test_feeds import pictures
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.features.member_groups.groups import code_of, new_group, page_of
from tests.node.features.member_groups.test_commands import make
from tests.node.web.visitors import Visitor


def all_pages(read, after):
    albums, after = read(after, 3)
    while after:
        page, after = read(after, 3)
        albums += page
    return [album_id for album_id, _ in albums]


def check_lists(rows, album_ids, users, group, members):
    """Hold all lists against `may_see`."""
    albums = {key.album: album for key, album in ALBUMS.get_many(rows, map(AlbumKey, album_ids)).items()}
    dated = sorted(((album_date(*listed), listed[0]) for listed in albums.items()), reverse=True)
    orders = {None: sorted(albums, reverse=True)}
    orders |= {year: [id for date, id in dated if int(date[:4]) <= year] for year in (2019, 9999)}
    for viewer in (NOBODY, *users):
        for year, order in orders.items():
            seen = {id: albums[id] for id in order if may_see(rows, albums[id], viewer)}
            pages = partial(all_pages, after=year_start(year))
            unmuted = [id for id, album in seen.items() if not muted(rows, viewer, [album.owner])]
            assert pages(partial(site_albums, rows, {*map(partition_of, users)}, viewer)) == unmuted
            of_group = [id for id, album in seen.items() if album.audience == group_audience(group)]
            assert pages(partial(group_albums, rows, group, viewer)) == of_group * (viewer in members)
            for user in users:
                assert pages(partial(user_albums, rows, user, viewer)) == [
                    id
                    for id, album in seen.items()
                    if user == album.owner or viewer == user in album.contributors
                ]


@pytest.mark.parametrize("level", [Level.VERSION_1_2, Level.VERSION_1_3])
@pytest.mark.parametrize("merged_max", [0, 100])
def test_lists_agree_with_the_rule(network, ann, bob, cat, monkeypatch, level, merged_max):
    monkeypatch.setattr(list_reads, "MERGED_MAX", merged_max)
    monkeypatch.setattr(list_reads, "READ_MAX", 4)
    monkeypatch.setattr(index_fills, "STEP_ROWS", 2)
    network.level, chance = level, random.Random(level)
    users = [ann, bob, cat, dan := network.sign_up("dan", private=True)]
    group, owners = make(network, ann, dan), {}
    network.run_in(0, SendRoll(dan, group))
    network.run(ann, Follow(ann, bob))
    network.run(bob, MuteUser(bob, cat))
    network.settle()

    def audience(owner):
        return chance.choice([*AUDIENCES, *[group_audience(group)] * 2 * (owner in (ann, dan))])

    def check():
        network.settle()
        check_lists(network.rows, owners, users, group, (ann, dan))

    for owner in users * 7:
        album_id = network.run(owner, CreateAlbum(owner, AlbumChoices("Walk", audience=audience(owner))))
        network.run(owner, SetContributor(owner, album_id, chance.choice(users), True))
        owners[album_id] = owner
    check()
    network.level = Level.VERSION_1_3
    for user in users:
        network.run(user, FillShelves())
    for album_id, owner in chance.sample(list(owners.items()), 14):  # while the fill is under way
        date = chance.choice(["1954-07-12", "2019-12-31", "2020-01-01"])
        network.run(owner, ChangeAlbum(owner, album_id, AlbumChoices(audience=audience(owner), date=date)))
        network.run(owner, SetContributor(owner, album_id, chance.choice(users), False))
    network.run(owner, DeleteAlbum(owner, album_id))
    network.run(cat, BlockUser(cat, ann))
    check()
    network.run_in(0, OpenShelves())
    check()
    for user in users:
        network.run(user, DeleteAccount(user))
        network.settle()
        assert not any(SHELVES.scan(network.rows, 0, user))
    assert not any(SHELVES.scan(network.rows, 0)) and not any(ALBUM_LABELS.scan(network.rows, 0))


async def titles(user, path, **query):
    return [album["title"] for album in (await user.call("GET", path, params=query))["albums"]]


@pytest.mark.slow
async def test_albums_of_other_groups_take_no_place(started_nodes, node, monkeypatch):
    monkeypatch.setattr(card_reads, "CHUNK_CARDS", 4)
    teacher, pupil = await node.sign_up("teacher"), await node.sign_up("pupil")
    own, other = await new_group(node, teacher, pupil), await new_group(node, teacher, name="Koalas")
    await pupil.follow(teacher)
    photo = await send(teacher, await new_album(teacher, title="Our trip", group_id=own.id), 1)
    for _ in range(22):
        await send(teacher, await new_album(teacher, group_id=other.id), 2)
    await until(lambda: started_nodes[0].database.with_rows(are_shelves_filled))
    assert await pictures(pupil) == await pictures(pupil, "/v1/community") == [[photo["id"]]]
    for path in ("/@teacher", "/@teacher/albums"):
        assert "Our trip" in (await page_of(pupil, path)).text
    monkeypatch.setattr(list_reads, "READ_MAX", 2)
    assert await titles(pupil, "/v1/albums") == ["Our trip"]


@pytest.mark.slow
async def test_albums_are_found_by_their_dates(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    for date in ("2019-12-31", "2020-01-01", "1998-05-01"):
        album = await new_album(ada, title=f"In {date[:4]}", date=date, group_id=group.id)
    for path in ("/v1/albums", f"/v1/users/{ada.id}/albums", f"{group.path}/albums"):
        assert await titles(ada, path) == ["In 1998", "In 2020", "In 2019"]
        assert await titles(ada, path, year=2019) == ["In 2019", "In 1998"]
        cursor = (await ada.call("GET", path, params={"year": 2020, "limit": 1}))["next_cursor"]
        assert await titles(ada, path, year=2020, cursor=cursor) == ["In 2019", "In 1998"]
    for path in ("/albums", "/@ada/albums", f"/groups/{group.id}/albums"):
        assert re.findall(r">In (\d+)<", (await page_of(ada, f"{path}?year=2019")).text) == ["2019", "1998"]
    for date in ("2019-02-30", "20190712", "12.07.2019", "0000-01-01"):
        assert await code_of(ada, "PATCH", album, date=date) == "invalid_field"
    view = await ada.call("PATCH", album, json={"date": ""})
    assert view["date"] == view["created_at"][:10]
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        await browser.send(f"{album[3:]}/edit", f"{album[3:]}/edit", title="Old", date="1954-07-12")
        assert 'datetime="1954-07-12"' in (await browser.get(album[3:])).text


@pytest.mark.slow
async def test_a_post_is_in_a_limited_number_of_albums(node, monkeypatch):
    monkeypatch.setattr("node.features.albums.reads.POST_ALBUMS_MAX", 1)
    ada = await node.sign_up("ada")
    first, second, post = await new_album(ada), await new_album(ada), await ada.post_photo()
    answers = [
        await ada.ask("POST", f"{album}/photos", json={"post_ids": [post["id"]]})
        for album in (first, first, second)
    ]
    assert [answer.is_success for answer in answers] == [True, True, False]
    assert "can be in 1 albums" in answers[2].json()["detail"]
