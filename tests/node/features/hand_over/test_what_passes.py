"""A hand-over passes what its offer named, and nothing else; and it destroys nothing."""

import pytest

from node.features.albums.commands import AlbumChoices, ChangeAlbum, CreateAlbum, RemoveAlbumPhoto
from node.features.albums.custody_commands import RenewAlbumLink
from node.features.albums.upload_commands import DecideGuestUploads
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.deletion.reads import photos_step
from node.features.hand_over.commands import EndOffer
from node.features.hand_over.reads import find_shared
from node.features.member_groups.commands import RemoveFromMemberGroup
from node.social.audiences import ME
from node.social.custody import acting_author, holder_of
from node.social.feature_levels import Level
from node.social.grids import TOP, upload_places
from node.social.people import counts
from tests.node.features.albums.test_pages import news as news_on
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.hand_over.test_api import elsewhere, hand_over
from tests.node.features.hand_over.test_commands import School, news, school
from tests.node.features.member_groups.groups import new_event, new_group, page_of
from tests.node.features.trash.test_commands import listed, restore, trash
from tests.node.social.social_fixture import rows_with

__all__ = ["school"]


def child(school, title, **choices):
    return school.run(school.id, CreateAlbum(school.teacher, AlbumChoices(title=title, **choices)))


def owners(network, *albums):
    return [find_shared(network.rows, "album", album).owner for album in albums]


def uploads(network, user):
    return {post for _, post in upload_places(network.rows, user, TOP)}


def test_only_the_albums_that_the_offer_named_pass(network, school):
    teacher, heir = school.teacher, school.heir
    older, named = child(school, "Older", audience=ME), child(school, "Named", audience=ME, parent=school.id)
    moved = child(school, "Moved", parent=school.id)
    network.now += 1000
    acceptance = school.acceptance(heir)
    school.run(older, ChangeAlbum(teacher, older, AlbumChoices(parent=school.id)))
    school.run(moved, ChangeAlbum(teacher, moved, AlbumChoices(parent=older)))
    school.run(school.id, acceptance)
    assert owners(network, school.id, named, older, moved) == [heir, heir, teacher, teacher]


def test_a_large_tree_passes_in_steps(network, school, monkeypatch):
    monkeypatch.setattr("node.features.albums.tree_commands.PASSED_AT_ONCE", 1)
    named = [child(school, "Named", audience=ME, parent=school.id) for _ in range(3)]
    school.hand_over(school.heir)
    assert owners(network, *named) == [school.heir] * 3


def test_offering_again_names_the_present_albums(network, school):
    school.acceptance(school.heir)
    network.now += 1000
    later = child(school, "Later", audience=ME, parent=school.id)
    school.hand_over(school.heir)
    assert owners(network, later) == [school.heir]


def test_an_offer_of_version_1_3_passes_no_private_album(network, school):
    private, seen = child(school, "Private", audience=ME), child(school, "Seen", parent=school.id)
    network.level = Level.VERSION_1_3
    acceptance = school.acceptance(school.heir)
    network.level = Level.VERSION_1_4
    school.run(private, ChangeAlbum(school.teacher, private, AlbumChoices(parent=school.id)))
    school.run(school.id, acceptance)
    assert owners(network, private, seen) == [school.teacher, school.heir]


def test_the_owner_is_notified_when_the_recipient_declines(network, school):
    for user, count in ((school.teacher, 0), (school.heir, 1)):
        school.acceptance(school.heir)
        school.run(school.id, EndOffer(user, "album", school.id))
        assert news(network, school.teacher).count("album_declined") == count


@pytest.mark.parametrize("is_trashed", [False, True])
def test_a_guests_photo_stays_with_the_owner_who_removed_it(network, school, is_trashed):
    ben, cat, (post, medium) = school.heir, school.pupil, school.guests
    school.hand_over(ben)
    school.run(school.id, RemoveAlbumPhoto(ben, school.id, medium))
    if is_trashed:
        trash(network, ben, post)
    school.hand_over(cat)
    assert [counts(network.rows, user).uploads for user in (ben, cat)] == [1000, 1000]
    assert acting_author(network.rows, post, cat) == cat and not listed(network, cat)
    if is_trashed:
        assert listed(network, ben) == [post]
        restore(network, ben, post)
    assert (uploads(network, ben), uploads(network, cat)) == ({post}, {school.pupils[0]})
    network.check()
    keeper = network.row(post).author
    school.run(ben, DeleteAccount(ben))
    assert not rows_with(network.rows, post) and not rows_with(network.rows, keeper)


def test_many_removed_photos_stay_in_steps(network):
    school = School(network)
    school.hand_over(school.heir)
    school.run(school.id, RenewAlbumLink(school.heir, school.id, school.link))
    for _ in range(90):
        _, medium = school.send(school.id)
        school.run(school.id, DecideGuestUploads(school.heir, school.id, (medium,), True))
        school.run(school.id, RemoveAlbumPhoto(school.heir, school.id, medium))
    school.hand_over(school.pupil)
    assert len(uploads(network, school.heir)) == 90
    school.check()


def test_a_removed_photo_goes_with_its_owners_account_although_the_album_stays(network, school):
    school.hand_over(school.heir)
    school.run(school.id, RemoveAlbumPhoto(school.heir, school.id, school.guests[1]))
    school.run(school.heir, DeleteAccount(school.heir))
    assert school.row.owner == school.id and network.row(school.guests[0]) is None
    school.check()


@pytest.mark.parametrize("fate", ["shown", "waiting", "removed", "trashed"])
def test_the_preview_of_a_deletion_counts_the_guests_photos_that_stay(network, school, fate):
    ben, posts = school.heir, [school.guests[0]]
    if fate == "waiting":
        posts.append(school.send(school.teacher)[0])
    school.hand_over(ben)
    if fate == "removed":
        school.run(school.id, RemoveAlbumPhoto(ben, school.id, school.guests[1]))
    if fate == "trashed":
        trash(network, ben, posts[0])
    [counted], _ = photos_step(network.rows, school.id, None, {school.id})
    school.run(ben, DeleteAccount(ben))
    staying = sum(network.row(post) is not None for post in posts)
    assert (counted.staying, counted.of_guests) == (staying, len(posts) - staying)


def test_the_trashed_photos_of_guests_pass_on(network, school):
    post = school.guests[0]
    school.hand_over(school.heir)
    trash(network, school.heir, post)
    school.hand_over(school.pupil)
    assert (listed(network, school.heir), listed(network, school.pupil)) == ([], [post])
    restore(network, school.pupil, post)
    assert school.guests in school.seen(school.pupil) and holder_of(network.rows, school.id) == school.pupil


def test_a_former_owners_block_does_not_count_against_later_owners(network, school):
    teacher, heir, pupil = school.teacher, school.heir, school.pupil
    school.run(teacher, BlockUser(teacher, heir))
    school.run(0, RemoveFromMemberGroup(heir, school.group, teacher))
    school.take_over(heir)
    photo = school.upload(heir)
    assert photo in school.seen(heir) and photo in school.seen(pupil)
    school.hand_over(pupil)
    assert photo in school.seen(heir) and photo in school.seen(pupil)
    assert school.own not in school.seen(heir)


# --- on a node -------------------------------------------------------------------------------------------
def id_of(path):
    return path.rpartition("/")[2]


async def event_with_album(owner, **fields):
    event = await new_event(owner, **fields)
    return event, await new_album(owner, title="Photos", event_id=id_of(event), **fields)


async def offered_to(user, path):
    return ((await user.call("GET", f"{path}/hand-over"))["offered_to"] or {}).get("id")


@pytest.mark.slow
async def test_an_event_is_offered_declined_and_accepted_with_its_album(node):
    ada = await node.sign_up("ada")
    ben = await elsewhere(node, ada, "ben")
    event, album = await event_with_album(ada)
    await new_album(ada, title="Diary", audience="me", parent_id=id_of(album))
    page = f"/events/{id_of(event)}/hand-over"
    assert "Diary" in (await page_of(ada, page)).text and "Diary" not in (await page_of(ben, page)).text
    await ada.call("PUT", f"{event}/hand-over", json={"user_id": ben.id})
    included = (await ben.call("GET", f"{event}/hand-over"))["included_albums"]
    assert [(each["title"], each["private"]) for each in included] == [("Photos", False), ("Diary", True)]
    assert await offered_to(ben, album) == ben.id
    await ben.call("DELETE", f"{event}/hand-over")
    await node.settled()
    assert await offered_to(ada, album) is None and "event_declined" in await news_on(ada)
    assert "has declined" in (await page_of(ada, "/notifications")).text
    for owner, heir in ((ada, ben), (ben, ada)):
        await hand_over(owner, heir, event)
        assert (await heir.call("GET", album))["owner"]["id"] == heir.id
        assert (await heir.call("GET", event))["album_id"] == id_of(album)


@pytest.mark.slow
async def test_an_events_private_album_stays_and_the_page_says_so(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    event, album = await event_with_album(ada)
    await ada.call("PATCH", album, json={"audience": "me"})
    state = await ada.call("PUT", f"{event}/hand-over", json={"user_id": ben.id})
    assert state["staying_album"]["id"] == id_of(album)
    page = f"/events/{id_of(event)}/hand-over"
    assert "stays yours" in (await page_of(ada, page)).text
    assert "Photos" not in (await page_of(ben, page)).text
    await ben.call("POST", f"{event}/hand-over/accept")
    assert (await ada.call("GET", album))["owner"]["id"] == ada.id


@pytest.mark.slow
async def test_a_leader_takes_over_an_event_with_its_album(node):
    ada, leader = await node.sign_up("ada"), await node.sign_up("leader")
    group = await new_group(node, leader, ada)
    event, album = await event_with_album(ada, group_id=group.id)
    await leader.call("DELETE", f"{group.path}/members/{ada.id}")
    await leader.call("POST", f"{event}/take-over")
    assert (await leader.call("GET", album))["owner"]["id"] == leader.id
