"""Hand-overs on the state machine: who may, what stays, who sees it afterwards, and what deletions leave."""

import random

import pytest
from msgspec.structs import replace

from node.features.accounts.commands import SetRole, UpdateProfile
from node.features.accounts.pause_commands import RetireAccount
from node.features.album_access.reads import find_shown, open_comment
from node.features.album_access.rows import (
    ALBUMS,
    EVENT_ALBUMS,
    USER_ALBUMS,
    AlbumPhotoMore,
    album_links,
    count_waiting,
    find_album_link,
    may_see,
    stored_order,
)
from node.features.albums.commands import (
    AgreeToReach,
    AlbumChoices,
    ChangeAlbum,
    CreateAlbum,
    CreateAlbumPost,
    DeleteAlbum,
    MakeFullAlbumLink,
    RemoveAlbumPhoto,
    SetContributor,
)
from node.features.albums.consent_request_commands import NoteOwnerPrivacy
from node.features.albums.custody_commands import RenewAlbumLink, RevokeAlbumLink
from node.features.albums.reads import event_album
from node.features.albums.upload_commands import AddAlbumUpload, AddGuestUpload, DecideGuestUploads
from node.features.blocks.commands import BlockUser
from node.features.booking.booking_commands import ReleaseBooking
from node.features.booking.event_commands import ChangeEvent, ChooseEventAudience, EndEvent
from node.features.booking.rows import BOOKING_EVENTS, EventKey, find_cancelled, may_book
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.hand_over.commands import AcceptOffer, EndOffer, OfferShared, TakeOver
from node.features.hand_over.reads import find_shared, hand_over_to, without_owner_page
from node.features.member_groups.commands import AddToMemberGroup, RemoveFromMemberGroup
from node.features.member_groups.sharing_commands import SendRoll, SendRollTo
from node.features.moderation.decision_commands import Decide
from node.features.moderation.decision_messages import Decision, Item
from node.features.notifications.reads import Notification, is_shown
from node.features.posts.choices import Choices
from node.features.posts.commands import DeleteHeldPost, EditHeldPost, EditPost
from node.features.posts.comment_commands import AddComment, DeleteTakenAlbumComment
from node.operations.maintenance import check_rows
from node.social import blob_references
from node.social.album_uses import AlbumKey
from node.social.audiences import ME, InAlbum, group_audience
from node.social.audit import AuditEntry
from node.social.custody import CUSTODIANS, FORMER_MAX, MOVED, OFFERS, OWN_EVENTS, MovedKey, OfferKey
from node.social.feature_levels import Level
from node.social.grids import TOP, upload_places
from node.social.keys import PostKey, UserKey
from node.social.media import blob_visibility
from node.social.media import get as get_medium
from node.social.people import counts
from node.social.records import POSTS, USERS
from node.social.stored_notifications import STORED_NOTIFICATIONS
from node.social.visibility import GUESTS, NOBODY, is_blockable
from storage.ids import compose, partition_of
from tests.node.features.booking.booking_fixture import Box
from tests.node.features.member_groups.test_commands import make
from tests.node.social.social_fixture import refused, rows_with

JPEG = "image/jpeg"


class School:
    """A teacher's album for a class, with photos of hers, of a pupil and of a guest."""

    def __init__(self, network, heir_partition=2, audience=None):
        self.network = network
        self.teacher, self.heir = network.sign_up("teacher", 1), network.sign_up("heir", heir_partition)
        self.pupil, self.stranger = network.sign_up("pupil", 3), network.sign_up("stranger", 4)
        self.group = make(network, self.heir, self.teacher, self.pupil)
        self.run(0, SendRoll(self.teacher, self.group))
        for follower in (self.heir, self.pupil):
            self.run(self.teacher, Follow(self.teacher, follower))
        self.audience = group_audience(self.group) if audience is None else audience
        choices = AlbumChoices(title="Trip", text="By me", audience=self.audience, is_open=True)
        self.id = self.run(self.teacher, CreateAlbum(self.teacher, choices))
        self.link = self.run(self.id, MakeFullAlbumLink(self.teacher, self.id, 0, "", True, False))
        self.own, self.pupils = self.upload(self.teacher), self.upload(self.pupil)
        self.guests = self.send(self.teacher)
        self.run(self.id, DecideGuestUploads(self.teacher, self.id, (self.guests[1],), True))

    def run(self, home, command):
        result = self.network.run(home, command)
        self.network.settle()
        return result

    @property
    def row(self):
        return ALBUMS.get(self.network.rows, AlbumKey(self.id))

    def upload(self, user):
        blob = self.network.picture()
        self.network.store_blob(blob, 77, user)
        post, media = self.run(user, CreateAlbumPost(user, blob, JPEG, 1000, 77, ""))
        self.network.make_ready(media)
        self.run(self.id, AddAlbumUpload(user, self.id, post, media, AlbumPhotoMore(is_listed=True)))
        return post, media

    def send(self, holder, *, is_ready=True):
        blob = self.network.picture()
        self.network.store_blob(blob, 77, holder)
        more = AlbumPhotoMore(guest="Eve", batch="b", is_listed=True)
        post, media = self.run(holder, AddGuestUpload(holder, blob, JPEG, 1000, 77, "", self.link, more))
        if is_ready:
            self.network.make_ready(media)
        return post, media

    def acceptance(self, to, kind="album", shared_id=None):
        shared = find_shared(self.network.rows, kind, shared_id or self.id)
        self.run(shared.id, OfferShared(shared.owner, kind, shared.id, to))
        return AcceptOffer(kind, shared.id, shared.owner, hand_over_to(self.network.rows, shared, to))

    def hand_over(self, to, kind="album", shared_id=None):
        self.run(shared_id or self.id, self.acceptance(to, kind, shared_id))

    def take_over(self, user, kind="album", shared_id=None):
        shared = find_shared(self.network.rows, kind, shared_id or self.id)
        change, logged = (
            hand_over_to(self.network.rows, shared, user),
            AuditEntry("taken", 0, user, "", "", "", 1),
        )
        self.run(shared.id, TakeOver(kind, shared.id, shared.owner, change, logged, self.group))

    def seen(self, viewer, link=0):
        rows = self.network.rows
        if not (
            find_album_link(rows, self.id, self.row, link, 0) if link else may_see(rows, self.row, viewer)
        ):
            return None
        photos = (
            find_shown(rows, (self.id, self.row), media, viewer, link)
            for media in stored_order(rows, self.id)
        )
        return [(shown.post_id, shown.medium.media) for shown in photos if shown]

    def check(self):
        rows = self.network.rows
        assert self.network.dead_letters() == 0
        for user in (self.teacher, self.heir, self.pupil, self.id):
            assert not list(check_rows.check_counts(rows, user))


@pytest.fixture(params=[1, 2], ids=["same partition", "another partition"])
def school(request, network):
    return School(network, request.param)


def news(network, user):
    return [row.kind for _, row in STORED_NOTIFICATIONS.scan(network.rows, user)]


def remains_of(network, id_):
    """Return the rows with an id, apart from other people's notifications, which expire."""
    return [key for key, value in rows_with(network.rows, id_) if b"album_accepted".hex() not in value]


def test_only_the_member_to_whom_the_owner_offers_it_can_accept(network, school):
    teacher, heir, album = school.teacher, school.heir, school.id
    refused("forbidden", network.run, album, OfferShared(heir, "album", album, school.pupil))
    refused("not_found", network.run, album, OfferShared(school.stranger, "album", album, heir))
    refused("invalid_field", network.run, album, OfferShared(teacher, "album", album, school.stranger))
    stale = school.acceptance(heir)
    assert "album_offered" in news(network, heir)
    school.run(album, EndOffer(school.pupil, "album", album))
    assert OFFERS.has(network.rows, OfferKey(album))
    school.run(album, EndOffer(heir, "album", album))
    refused("not_found", network.run, album, stale)
    school.acceptance(school.pupil)
    refused("not_found", network.run, album, stale)
    assert school.row.owner == teacher and "album_offered" not in news(network, heir)


def test_an_album_keeps_its_photos_and_those_of_guests_pass_on(network, school):
    teacher, heir, album, rows = school.teacher, school.heir, school.id, network.rows
    waiting, before = school.send(teacher, is_ready=False), school.seen(school.pupil)
    school.hand_over(heir)
    network.make_ready(waiting[1])
    assert school.seen(school.pupil) == school.seen(heir) == before and len(before) == 3
    assert (counts(rows, teacher).uploads, counts(rows, heir).uploads) == (1000, 2000)
    assert {post for _, post in upload_places(rows, heir, TOP)} == {school.guests[0], waiting[0]}
    assert [any(USER_ALBUMS.scan(rows, user)) for user in (teacher, heir)] == [False, True]
    refused("forbidden", network.run, album, ChangeAlbum(teacher, album, AlbumChoices(title="Mine")))
    refused("not_found", network.run, album, DeleteHeldPost(teacher, waiting[0]))
    school.run(teacher, DeleteAccount(teacher))
    school.run(album, DecideGuestUploads(heir, album, (waiting[1],), True))
    assert school.seen(school.pupil) == [school.pupils, school.guests, waiting]
    school.run(album, DeleteHeldPost(heir, waiting[0]))
    assert counts(rows, heir).uploads == 1000 and not MOVED.has(rows, MovedKey(waiting[1]))
    school.check()


def test_links_stop_until_the_new_owner_renews_them(network, school):
    heir, album, link = school.heir, school.id, school.link
    before = school.seen(GUESTS, link)
    school.hand_over(heir)
    assert school.seen(GUESTS, link) is None
    refused("link_ended", school.send, album)
    refused("forbidden", network.run, album, RenewAlbumLink(school.teacher, album, link))
    school.run(album, RenewAlbumLink(heir, album, link))
    assert school.seen(GUESTS, link) == before
    school.send(album)
    assert (count_waiting(network.rows, album), counts(network.rows, heir).uploads) == (1, 2000)
    later = school.run(album, MakeFullAlbumLink(heir, album, 0, "", False, False))
    assert school.seen(GUESTS, later) == [school.guests]  # The authors have yet to agree.
    school.run(heir, RetireAccount(heir, True))
    assert school.seen(GUESTS, link) is None
    school.run(album, RevokeAlbumLink(heir, album, link))
    assert [link_id for link_id, _ in album_links(network.rows, album, school.row)] == [later]


@pytest.mark.parametrize("heir_partition", [1, 2])
def test_an_audience_of_followers_narrows_and_then_needs_consent(network, heir_partition):
    school = School(network, heir_partition, "followers")
    heir, album, fan = school.heir, school.id, school.stranger
    school.run(heir, Follow(heir, fan))
    everything = school.seen(school.pupil)
    school.hand_over(heir)
    assert school.row.audience == ME
    assert [school.seen(user) for user in (fan, school.pupil)] == [None, None]
    assert school.seen(heir) == school.seen(school.teacher) == everything
    school.run(album, ChangeAlbum(heir, album, AlbumChoices(audience="followers")))
    assert school.seen(fan) == [school.guests] and "album_consent" in news(network, school.teacher)
    school.run(album, AgreeToReach(school.teacher, album, ""))
    assert school.seen(fan) == [school.own, school.guests]


def test_a_private_or_members_only_owner_does_not_pass_on_everyone(network):
    school = School(network, audience="")
    school.run(school.teacher, UpdateProfile(school.teacher, private=True))
    school.hand_over(school.heir)
    assert school.row.audience == ME and school.seen(NOBODY) is None


def test_a_public_album_stays_public_and_the_former_owners_blocks_go_on(network):
    school = School(network, audience="")
    heir, album, everything = school.heir, school.id, school.seen(NOBODY)
    school.run(school.teacher, BlockUser(school.teacher, school.pupil))
    school.hand_over(heir)
    assert school.seen(NOBODY) == [school.own, school.guests] and school.seen(school.pupil) is None
    school.run(album, ChangeAlbum(heir, album, AlbumChoices(audience="")))
    assert school.seen(NOBODY) == everything


def test_uploads_for_a_private_new_owner_do_not_open_with_the_account(network):
    school = School(network, audience="")
    heir, album = school.heir, school.id
    school.hand_over(heir)
    school.run(heir, UpdateProfile(heir, private=True))
    school.run(album, NoteOwnerPrivacy(album, heir, True))
    later = school.upload(school.pupil)
    school.run(heir, UpdateProfile(heir, private=False))
    assert later not in school.seen(NOBODY) and "album_consent" in news(network, school.pupil)


def test_the_new_owners_photos_keep_their_consent_until_the_new_owner_chooses(network):
    school = School(network, audience="followers")
    heir, album = school.heir, school.id
    heirs = school.upload(heir)
    school.run(album, ChangeAlbum(school.teacher, album, AlbumChoices(audience="")))
    school.hand_over(heir)
    assert school.seen(NOBODY) == [school.own, school.guests]
    school.run(0, SendRollTo(heir, school.group, partition_of(album)))
    school.run(album, ChangeAlbum(heir, album, AlbumChoices(audience="")))
    assert school.seen(NOBODY) == [school.own, school.guests, heirs]


def test_many_hand_overs_keep_the_row_small(network, school):
    for turn in range(FORMER_MAX + 3):
        school.hand_over((school.heir, school.pupil)[turn % 2])
    assert len(school.row.custody.former) == FORMER_MAX and len(school.seen(school.teacher)) == 3
    assert [counts(network.rows, user).uploads for user in (school.heir, school.pupil)] == [1000, 1000]


def test_removal_from_the_group_stops_links_but_not_the_group(network, school):
    teacher, heir, album, link = school.teacher, school.heir, school.id, school.link
    refused("forbidden", school.take_over, heir)
    school.run(0, RemoveFromMemberGroup(heir, school.group, teacher))
    assert school.seen(GUESTS, link) is None
    later = school.upload(school.pupil)
    assert later in school.seen(heir) and later not in school.seen(teacher)
    for command in (
        RenewAlbumLink(teacher, album, link),
        MakeFullAlbumLink(teacher, album, 0, "", False, False),
        SetContributor(teacher, album, school.stranger, True),
    ):
        refused("forbidden", network.run, album, command)
    school.run(0, AddToMemberGroup(heir, school.group, (teacher,), None))
    assert school.seen(GUESTS, link) is None
    school.run(0, RemoveFromMemberGroup(heir, school.group, teacher))
    refused("not_found", school.take_over, school.stranger)
    school.take_over(heir)
    school.run(album, RenewAlbumLink(heir, album, link))
    assert later in school.seen(GUESTS, link) and school.seen(teacher) is None


def test_a_removed_owner_cannot_show_the_groups_photos_by_taking_the_album_along(network):
    network.level = Level.VERSION_1_2  # which allows that
    school = School(network)
    teacher, album = school.teacher, school.id
    school.run(0, RemoveFromMemberGroup(school.heir, school.group, teacher))
    school.run(album, ChangeAlbum(teacher, album, AlbumChoices(audience=ME)))
    assert school.seen(GUESTS, school.link) == [school.own, school.guests]


@pytest.mark.parametrize("was_handed_over", [False, True])
def test_a_groups_album_outlasts_its_owner(network, school, was_handed_over):
    owner, album, rows = school.teacher, school.id, network.rows
    if was_handed_over:
        owner = network.sign_up("deputy", 5)
        school.run(0, AddToMemberGroup(school.heir, school.group, (owner,), None))
        school.hand_over(owner)
    school.run(owner, DeleteAccount(owner))
    staying = [school.own] * was_handed_over + [school.pupils, school.guests]
    assert school.seen(school.pupil) == staying and school.seen(school.stranger) is None
    assert (school.row.title, school.row.text) == ("Trip", "") and school.seen(GUESTS, school.link) is None
    assert not remains_of(network, owner)
    staying.append(school.upload(school.pupil))
    assert [shared.id for shared in without_owner_page(rows, school.group, None, 9)[0]] == [album]
    school.run(album, DeleteAccount(album))
    school.take_over(school.heir)
    school.run(album, RenewAlbumLink(school.heir, album, school.link))
    assert school.seen(GUESTS, school.link) == school.seen(school.heir) == staying
    assert (
        counts(rows, school.heir).uploads == 1000 and not without_owner_page(rows, school.group, None, 9)[0]
    )
    school.check()


@pytest.mark.parametrize("was_handed_over", [False, True])
def test_other_albums_go_with_their_guests_photos_and_authors_are_told(network, was_handed_over):
    school = School(network, audience="")
    if was_handed_over:
        school.hand_over(school.heir)
    owner = school.row.owner
    school.run(owner, DeleteAccount(owner))
    assert school.row is None and not remains_of(network, school.id)
    assert [POSTS.has(network.rows, PostKey(post)) for post, _ in (school.pupils, school.guests)] == [
        True,
        False,
    ]
    assert "album_deleted" in news(network, school.pupil)
    school.check()


def test_the_photos_of_guests_outlast_an_album_that_was_taken_over(network, school):
    school.hand_over(school.heir)
    school.run(school.id, DeleteAlbum(school.heir, school.id))
    assert [post for _, post in upload_places(network.rows, school.heir, TOP)] == [school.guests[0]]
    assert not any(USER_ALBUMS.scan(network.rows, school.heir))
    school.run(school.heir, DeleteAccount(school.heir))
    assert not USERS.has(network.rows, UserKey(school.id)) and not any(
        CUSTODIANS.scan(network.rows, school.heir)
    )


@pytest.mark.parametrize("seed", range(8))
def test_deletions_during_a_hand_over_lose_nothing_in_any_order(network, seed):
    school, chance = School(network), random.Random(seed)
    network.run(school.id, school.acceptance(school.heir))
    deletions = [school.teacher, school.heir]
    while deletions or network.pending_pairs() or network.working_partitions():
        steps = [(network.deliver, pair) for pair in network.pending_pairs()]
        steps += [(network.continue_work, partition) for partition in network.working_partitions()]
        steps += [(None, user) for user in deletions]
        step, argument = chance.choice(steps)
        if step is None:
            deletions.remove(argument)
            network.run(argument, DeleteAccount(argument))
        else:
            step(argument)
    assert school.seen(school.pupil) == [school.pupils, school.guests] and school.row.owner == school.id
    school.check()


@pytest.mark.slow
def test_many_photos_of_guests_pass_on_in_steps(network):
    school = School(network)
    for _ in range(150):
        school.send(school.teacher)
    school.run(school.teacher, DeleteAccount(school.teacher))
    school.take_over(school.heir)
    assert (count_waiting(network.rows, school.id), counts(network.rows, school.heir).uploads) == (
        150,
        151_000,
    )


# --- events ----------------------------------------------------------------------------------------------
def event_row(network, box):
    return BOOKING_EVENTS.get(network.rows, EventKey(box.id))


def test_an_event_keeps_its_bookings_its_waiting_list_and_its_album(network):
    school = School(network, audience="")
    teacher, heir, rows = school.teacher, school.heir, network.rows
    box = Box(network, teacher, seats=1, audience="followers", hold_ms=0)
    school.run(school.id, ChangeAlbum(teacher, school.id, AlbumChoices(event=box.id)))
    booking = box.reserve(teacher).booking
    box.reserve(school.pupil, waits=True)
    school.hand_over(heir, "event", box.id)
    assert not may_book(rows, event_row(network, box), school.pupil)
    assert [any(OWN_EVENTS.scan(rows, user)) for user in (teacher, heir)] == [False, True]
    assert event_album(rows, heir, box.id, heir)[0] == school.id
    refused("not_found", box.run, EndEvent(teacher, box.id))
    school.run(box.id, ReleaseBooking(teacher, box.id, booking))
    assert box.attendee(school.pupil).seats == 1 and "seats_returned" in news(network, heir)
    school.run(box.id, EndEvent(heir, box.id))
    assert find_cancelled(rows, box.id, heir) and not any(OWN_EVENTS.scan(rows, heir))
    assert "event_cancelled" in news(network, school.pupil)


@pytest.mark.parametrize("is_booked", [False, True])
def test_a_groups_event_with_bookings_outlasts_its_organiser(network, school, is_booked):
    box = Box(network, school.teacher, audience=school.audience, text="Call me")
    box.reserve(school.pupil if is_booked else school.teacher)
    school.run(school.teacher, DeleteAccount(school.teacher))
    event = event_row(network, box)
    if not is_booked:
        assert event is None
        return
    assert event.terms.text == "" and may_book(network.rows, event, school.heir)
    assert box.reserve(school.heir).booking
    school.take_over(school.heir, "event", box.id)
    school.run(school.heir, DeleteAccount(school.heir))
    assert event_row(network, box).organiser == box.id and box.attendee(school.pupil).seats == 1
    box.check()
    school.take_over(school.pupil, "event", box.id)
    school.run(box.id, EndEvent(school.pupil, box.id))
    assert not USERS.has(network.rows, UserKey(box.id))


@pytest.mark.parametrize("accused", ["teacher", "heir", "pupil"])
def test_moderators_end_an_album_of_its_present_or_former_owner(network, accused):
    school = School(network)
    school.hand_over(school.heir)
    user, decision = (
        getattr(school, accused),
        Decision(("delete",), (Item("album", school.id),), "Spam", 0, 0, 0),
    )
    school.run(user, Decide(user, decision, True))
    assert (school.row is None) == (accused != "pupil")


def test_the_new_owner_deletes_comments_that_were_written_in_the_album(network):
    school = School(network)
    school.hand_over(school.heir)
    in_album = InAlbum(school.id, school.audience)
    for post, _ in (school.pupils, school.guests):
        comment = school.run(post, AddComment(school.pupil, post, "Rubbish", audience=ME, album=in_album))[0]
        if post == school.guests[0]:  # It is in the album's partition, which knows the owner.
            refused(
                "not_found", network.run, post, DeleteTakenAlbumComment(school.teacher, comment, school.id)
            )
        school.run(post, DeleteTakenAlbumComment(school.heir, comment, school.id))
        assert network.row(post).comments == 0


def test_an_album_may_name_an_event_in_a_partition_that_does_not_exist(network):
    school = School(network)
    school.run(
        school.id, ChangeAlbum(school.teacher, school.id, AlbumChoices(event=compose(network.now, 300, 1)))
    )
    school.hand_over(school.heir)
    assert not any(EVENT_ALBUMS.scan(network.rows, school.teacher))


def test_the_new_owner_sees_as_much_after_the_former_one_is_deleted(network):
    school = School(network, audience="followers")
    post, in_album = school.pupils[0], InAlbum(school.id, "followers")
    comment = school.run(post, AddComment(school.pupil, post, "Nice", audience=ME, album=in_album))[0]
    network.now += 10
    school.hand_over(school.heir)
    school.run(school.teacher, DeleteAccount(school.teacher))
    assert school.seen(school.heir) == [school.pupils, school.guests]
    assert open_comment(network.rows, post, comment, school.heir)


def test_a_former_owner_can_block_nobody_out_and_earlier_blocks_end_with_a_choice(network):
    school = School(network)
    teacher, heir, box = school.teacher, school.heir, Box(network, school.teacher, audience=school.audience)
    school.run(teacher, BlockUser(teacher, school.pupil))
    school.hand_over(heir)
    school.hand_over(heir, "event", box.id)
    later = network.sign_up("later", 5)
    school.run(0, AddToMemberGroup(heir, school.group, (later,), None))
    school.run(teacher, BlockUser(teacher, later))
    assert school.seen(later) == [school.guests] and may_book(network.rows, event_row(network, box), later)
    assert not may_book(network.rows, event_row(network, box), school.pupil)
    box.run(ChooseEventAudience(heir, box.id, event_row(network, box).terms, None))
    assert may_book(network.rows, event_row(network, box), school.pupil)


def test_the_texts_of_guests_photos_go_with_a_deleted_owner_and_the_new_one_writes_others(network):
    school = School(network)
    post, texts = school.guests[0], ("Ring me", (), "My garden", ((school.guests[1], "Me"),))
    school.run(post, EditPost(school.teacher, post, *texts))
    school.run(school.teacher, DeleteAccount(school.teacher))
    assert (network.row(post).caption, network.row(post).location, network.row(post).media[0].alt) == (
        "",
    ) * 3
    school.take_over(school.heir)
    refused("not_found", network.run, post, EditHeldPost(school.pupil, post, *texts))
    school.run(post, EditHeldPost(school.heir, post, *texts, choices=Choices(audience="")))
    assert network.row(post).caption == "Ring me" and network.row(post).more.audience == ME


def test_a_custodian_is_nobody_to_follow_block_or_suspend(network):
    school = School(network)
    school.hand_over(school.heir)
    custodian, pupil = school.id, school.pupil
    refused("not_found", network.run, custodian, Follow(custodian, pupil))
    refused("not_found", network.run, custodian, SetRole(custodian, "admin"))
    suspension = Decision(("suspend",), (), "Spam", 0, 0, 0)
    refused("invalid_field", network.run, custodian, Decide(custodian, suspension, True))
    assert not is_blockable(network.rows, custodian, pupil)


def test_a_removed_owner_can_destroy_nothing_of_the_others(network, school):
    teacher, album, waiting = school.teacher, school.id, school.send(school.teacher)
    box, unbooked = (Box(network, teacher, audience=school.audience) for _ in range(2))
    booking, terms = box.reserve(school.pupil).booking, event_row(network, box).terms
    school.run(0, RemoveFromMemberGroup(school.heir, school.group, teacher))
    for command in (
        DeleteAlbum(teacher, album),
        ChangeAlbum(teacher, album, AlbumChoices(audience=ME)),
        RemoveAlbumPhoto(teacher, album, school.pupils[1]),
        DecideGuestUploads(teacher, album, (waiting[1],), False),
        EndEvent(teacher, box.id),
        ChangeEvent(teacher, box.id, replace(terms, audience=""), None),
        ReleaseBooking(teacher, box.id, booking),
    ):
        refused("forbidden", network.run, album, command)
    school.run(album, RemoveAlbumPhoto(teacher, album, school.own[1]))
    school.run(album, EndEvent(teacher, unbooked.id))
    assert (
        school.seen(school.pupil) == [school.pupils, school.guests] and event_row(network, unbooked) is None
    )


def test_somebody_whom_a_new_organiser_blocks_gets_no_news_of_the_event(network):
    school = School(network)
    box = Box(network, school.teacher, audience=school.audience)
    box.reserve(school.pupil)
    school.hand_over(school.heir, "event", box.id)
    moved = Notification(1, "event_moved", school.pupil, 0, "Secret", subject=box.id)
    assert is_shown(network.rows, school.pupil, moved)
    school.run(school.heir, BlockUser(school.heir, school.pupil))
    assert is_shown(network.rows, school.pupil, moved) is None


def test_the_files_of_guests_outlast_the_collection_of_garbage(network, school):
    blob = network.picture()
    network.store_blob(blob, 77, school.teacher)
    sent = AddGuestUpload(
        school.teacher, blob, "video/mp4", 1000, 77, "", school.link, AlbumPhotoMore(guest="")
    )
    video = school.run(school.id, sent)[1]
    school.hand_over(school.heir)
    network.make_video_ready(video)
    school.run(school.teacher, DeleteAccount(school.teacher))
    network.collect_all()
    network.check()
    for media_id in (school.guests[1], video):
        files = blob_visibility(get_medium(network.rows, school.id, media_id))
        assert len(files) > 1 and all(blob_references.served(network.rows, file) for file in files)
