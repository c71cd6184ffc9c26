"""The trash on the state machine: what returns, what happens meanwhile, and what its end leaves behind."""

import random

import pytest

from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    FULL_ORDERS,
    TRASHED_PHOTOS,
    AlbumPhotoMore,
    count_waiting,
    stored_album,
    stored_order,
)
from node.features.albums import commands as albums
from node.features.albums.card_rows import SITE_CARDS
from node.features.albums.commands import (
    AddAlbumPhotos,
    AgreeToReach,
    AlbumChoices,
    ChangeAlbum,
    CreateAlbum,
    CreateAlbumPost,
    DeleteAlbum,
    MoveAlbumPhoto,
    RemoveAlbumPhoto,
    SetContributor,
)
from node.features.albums.custody_commands import RenewAlbumLink
from node.features.albums.reads import event_album
from node.features.albums.upload_commands import AddAlbumUpload
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.member_groups.commands import RemoveFromMemberGroup
from node.features.member_groups.rows import GROUP_ALBUMS
from node.features.moderation.decision_commands import UndoDecision
from node.features.notifications.reads import Notification, is_shown
from node.features.pins.commands import PinPost, pinned
from node.features.posts.choices import Choices
from node.features.posts.commands import Created, CreatePost, DeletePost
from node.features.posts.draft_commands import PublishScheduled
from node.features.trash import post_commands
from node.features.trash.commands import (
    DeleteTrashed,
    ExpireTrash,
    Item,
    Passed,
    RestoreItems,
    Span,
    TrashItems,
)
from node.features.trash.reads import trashed_items
from node.social.audiences import ME
from node.social.feature_levels import Level
from node.social.guest_links import MakeGuestLink, find_link
from node.social.post_states import is_for_readers, why_hidden
from node.social.trash_rows import whole_total
from node.social.visibility import GUESTS, NOBODY
from storage.ids import partition_of
from tests.node.features.hand_over.test_commands import JPEG, School, news
from tests.node.social.media_fixture import all_rows
from tests.node.social.moderation_fixture import decide
from tests.node.social.social_fixture import DAY_MS, refused, rows_with


def send(network, kind, user, ids, *more, settles=True):
    """Return the codes of the refused items. An id is that of an album if there is one."""
    items = tuple(Item(id, bool(stored_album(network.rows, id))) for id in ids)
    outcomes = []
    while rest := items[len(outcomes) :]:
        outcomes += network.run(ids[0], kind(user, rest, *more), Passed).outcomes
    if settles:
        network.settle()
    return [outcome.code for outcome in outcomes if outcome.code]


def trash(network, user, *ids, **options):
    return send(network, TrashItems, user, ids, **options)


def restore(network, user, *ids, with_links=False, **options):
    return send(network, RestoreItems, user, ids, with_links, **options)


def empty(network, user, *ids, **options):
    return send(network, DeleteTrashed, user, ids, **options)


def listed(network, user):
    return [item.id for item in trashed_items(network.rows, user)]


@pytest.fixture
def school(network):
    return School(network)


# --- posts ---------------------------------------------------------------------------------------------
def test_restoring_notifies_nobody_and_revives_links_only_on_request(network, ann, bob):
    choices = Choices(audience="followers", mentions=(bob,))
    media = (network.ready_medium(ann),)
    post = network.run(ann, CreatePost(ann, "@bob", "", (), media, choices), Created).post
    link, before = network.run(ann, MakeGuestLink(ann, post, 0, "", False, False, False)), network.row(post)
    trash(network, ann, post)
    assert not find_link(network.rows, ann, link, 0)
    network.run(ann, Follow(ann, bob))
    restore(network, ann, post, with_links=True)
    assert network.row(post) == before and find_link(network.rows, ann, link, 0) and not news(network, bob)
    trash(network, ann, post)
    restore(network, ann, post)
    assert not find_link(network.rows, ann, link, 0)
    network.check()


def test_nothing_publishes_a_trashed_post(network, ann):
    choices = Choices(publish_at_ms=network.now + DAY_MS)
    draft = network.run(ann, CreatePost(ann, "", "", (), (network.ready_medium(ann),), choices), Created).post
    unfinished = network.photo(ann)
    trash(network, ann, draft, unfinished.post)
    network.make_ready(unfinished.media[0])
    network.now += 2 * DAY_MS
    assert network.run(ann, PublishScheduled()) == 0 and not is_for_readers(network.row(unfinished.post))
    restore(network, ann, draft, unfinished.post)
    assert network.run(ann, PublishScheduled()) == 0 and network.row(draft).more.draft
    assert is_for_readers(network.row(unfinished.post))
    network.check()


@pytest.mark.parametrize("level", [Level.VERSION_1_3, Level.VERSION_1_4])
def test_a_scheduled_post_returns_with_a_time_that_is_still_to_come(network, ann, level):
    network.level = level
    new = CreatePost(
        ann, "", "", (), (network.ready_medium(ann),), Choices(publish_at_ms=network.now + DAY_MS)
    )
    restored, deleted = (network.run(ann, new, Created).post for _ in range(2))
    trash(network, ann, restored, deleted)
    network.check()
    restore(network, ann, restored)
    empty(network, ann, deleted)
    network.check()
    assert network.run(ann, PublishScheduled()) == 0
    network.now += DAY_MS
    network.run(ann, PublishScheduled())
    network.settle()
    assert is_for_readers(network.row(restored)) == (level == Level.VERSION_1_4)
    network.check()


def test_the_trash_and_moderation_do_not_undo_each_other(network, ann):
    post = network.post(ann)
    before = network.row(post)
    trash(network, ann, post)
    decision = decide(network, ann, "hide", ("post", post))
    network.settle()
    restore(network, ann, post)
    assert why_hidden(network.row(post)) and not is_for_readers(network.row(post))
    trash(network, ann, post)
    network.run(ann, UndoDecision(ann, decision, 0, True))
    network.settle()
    assert listed(network, ann) == [post] and not is_for_readers(network.row(post))
    restore(network, ann, post)
    assert network.row(post) == before
    network.check()


def test_only_what_is_old_enough_expires(network, ann):
    old, restored, young = (network.post(ann) for _ in range(3))
    album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
    trash(network, ann, old, restored, album)
    network.now += 20 * DAY_MS
    trash(network, ann, young, old)
    restore(network, ann, restored)
    network.now += 10 * DAY_MS
    assert network.run(ann, ExpireTrash(30 * DAY_MS)) == 2
    network.settle()
    assert listed(network, ann) == [young] and is_for_readers(network.row(restored))
    assert not rows_with(network.rows, old) and not rows_with(network.rows, album)
    network.check()


def test_a_span_has_only_the_users_items_of_its_time(network, ann, bob):
    earlier, meant, later = (network.post(ann) for _ in range(3))
    trash(network, ann, earlier)
    passed = network.run(ann, TrashItems(ann, (Item(meant, False),)), Passed)
    trash(network, ann, later)
    for user, account in ((bob, ann), (ann, bob)):
        assert not network.run(ann, DeleteTrashed(user, Span(account)), Passed).outcomes
    network.run(ann, RestoreItems(ann, Span(ann, passed.first_stamp, passed.last_stamp), False))
    assert listed(network, ann) == [later, earlier]


def test_a_shared_medium_takes_space_once_and_outlasts_the_trash(network, ann):
    media = network.ready_medium(ann)
    first, second = (network.album(ann, media).post for _ in range(2))
    trash(network, ann, first)
    assert whole_total(network.rows, ann).size == 0 and network.medium(ann, media).shown
    trash(network, ann, second)
    assert whole_total(network.rows, ann).size == 1000 and not network.medium(ann, media).shown
    empty(network, ann, first)
    assert whole_total(network.rows, ann).size == 1000
    third = network.album(ann, media).post
    assert whole_total(network.rows, ann).size == 0
    network.delete(ann, third)
    assert whole_total(network.rows, ann).size == 1000
    restore(network, ann, second)
    assert network.medium(ann, media).shown
    network.check()


def test_a_repeated_request_is_undone_like_the_first(network, ann):
    command = TrashItems(ann, (Item(network.post(ann), False),))
    _, again = (network.run(ann, command, Passed) for _ in range(2))
    network.run(ann, RestoreItems(ann, Span(ann, again.first_stamp, again.last_stamp), False))
    assert not listed(network, ann)


def test_a_pin_returns(network, ann):
    first, second = network.post(ann), network.post(ann)
    network.run(ann, PinPost(ann, first, True))
    trash(network, ann, first)
    network.run(ann, PinPost(ann, second, True))
    restore(network, ann, first)
    assert pinned(network.rows, ann, NOBODY) == [second, first]


def test_a_post_from_before_grids_returns_once(network, ann):
    level, network.level = network.level, Level.LAYOUTS
    post = network.post(ann)
    network.level = level
    trash(network, ann, post)
    restore(network, ann, post)
    network.check()


# --- photos in albums ----------------------------------------------------------------------------------
def test_a_contribution_keeps_its_consent_and_its_card(network):
    school = School(network, audience="followers")
    cards = list(all_rows(network.rows, SITE_CARDS))
    trash(network, school.pupil, school.pupils[0])
    trash(network, school.teacher, school.own[0], school.guests[0])
    school.run(school.id, ChangeAlbum(school.teacher, school.id, AlbumChoices(audience="")))
    assert school.row.photos == 0
    told = news(network, school.teacher)
    restore(network, school.teacher, school.guests[0], school.own[0])
    restore(network, school.pupil, school.pupils[0])
    assert school.seen(school.heir) == [school.own, school.pupils, school.guests]
    assert school.seen(NOBODY) == [school.own, school.guests]
    assert list(all_rows(network.rows, SITE_CARDS)) == cards and news(network, school.teacher) == told


@pytest.mark.parametrize("removed", ["photo", "contributor", "member", "album"])
def test_restoring_undoes_no_removal(network, removed):
    school = School(network, audience=None if removed == "member" else "")
    teacher, pupil, (post, media) = school.teacher, school.pupil, school.pupils
    if removed == "contributor":
        school.run(school.id, SetContributor(teacher, school.id, pupil, True))
    trash(network, pupil, post)
    if removed == "member":
        school.run(0, RemoveFromMemberGroup(school.heir, school.group, pupil))
    else:
        removal = {
            "photo": RemoveAlbumPhoto(teacher, school.id, media),
            "contributor": SetContributor(teacher, school.id, pupil, False),
            "album": DeleteAlbum(teacher, school.id),
        }
        school.run(school.id, removal[removed])
    assert not restore(network, pupil, post)
    assert media not in stored_order(network.rows, school.id) and is_for_readers(network.row(post))
    assert not [key for key, _ in rows_with(network.rows, school.id) if f"{media:016x}" in key]
    network.check()


def test_an_agreement_leaves_out_the_photos_in_the_trash(network):
    school = School(network, audience="followers")
    other = school.upload(school.pupil)
    trash(network, school.pupil, school.pupils[0])
    school.run(school.id, ChangeAlbum(school.teacher, school.id, AlbumChoices(audience="")))
    school.run(school.id, AgreeToReach(school.pupil, school.id, ""))
    restore(network, school.pupil, school.pupils[0])
    assert school.seen(NOBODY) == [school.own, school.guests, other]
    school.run(school.id, AgreeToReach(school.pupil, school.id, ""))
    assert school.pupils in school.seen(NOBODY)


def test_another_audience_is_no_removal(network, school):
    trash(network, school.pupil, school.pupils[0])
    school.run(school.id, ChangeAlbum(school.teacher, school.id, AlbumChoices(audience="followers")))
    restore(network, school.pupil, school.pupils[0])
    assert school.pupils in school.seen(school.heir)


def test_an_owner_who_has_left_the_group_cannot_put_a_photo_back(network, school):
    trash(network, school.teacher, school.own[0])
    school.run(0, RemoveFromMemberGroup(school.heir, school.group, school.teacher))
    restore(network, school.teacher, school.own[0])
    assert school.own[1] not in stored_order(network.rows, school.id)


def test_a_guests_photo_catches_up_with_a_hand_over(network, school):
    trash(network, school.teacher, school.guests[0])
    school.hand_over(school.heir)
    restore(network, school.teacher, school.guests[0])
    school.run(school.teacher, DeleteAccount(school.teacher))
    assert school.seen(school.pupil) == [school.pupils, school.guests]


def test_a_groups_album_outlasts_its_owner_for_a_photo_in_the_trash(network, school):
    school.run(school.teacher, DeletePost(school.teacher, school.guests[0]))
    trash(network, school.pupil, school.pupils[0])
    school.run(school.teacher, DeleteAccount(school.teacher))
    restore(network, school.pupil, school.pupils[0])
    assert school.seen(school.heir) == [school.pupils]


def test_a_waiting_photo_waits_again(network, school):
    post, media = school.send(school.teacher)
    trash(network, school.teacher, post)
    assert count_waiting(network.rows, school.id) == 0
    restore(network, school.teacher, post)
    assert count_waiting(network.rows, school.id) == 1 and media not in stored_order(network.rows, school.id)


def test_trashed_photos_keep_their_places_in_a_full_album(network, school, monkeypatch):
    monkeypatch.setattr(albums, "PHOTOS_MAX", 3)
    trash(network, school.pupil, school.pupils[0])
    refused("conflict", school.upload, school.teacher)
    empty(network, school.pupil, school.pupils[0])
    school.upload(school.teacher)
    assert not list(all_rows(network.rows, FULL_ORDERS))


def test_a_trashed_file_becomes_a_new_upload_and_the_account_leaves_neither(network, ann):
    blob = network.picture()

    def upload():
        network.store_blob(blob, 77, ann)
        post, _ = network.run(ann, CreateAlbumPost(ann, blob, JPEG, 1000, 77, ""))
        network.settle()
        return post

    old = upload()
    trash(network, ann, old)
    new = upload()
    restore(network, ann, old)
    assert old != new == upload()
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not rows_with(network.rows, old) and not rows_with(network.rows, new)


def test_a_post_in_many_albums_tells_them_in_steps(network, ann, monkeypatch):
    monkeypatch.setattr(post_commands, "USES_AT_ONCE", 3)
    made = [network.album(ann, network.ready_medium(ann), network.ready_medium(ann)) for _ in range(2)]
    photos = tuple((post.post, media) for post in made for media in post.media)
    album_ids = [network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk"))) for _ in range(4)]
    for album in album_ids:
        network.run(ann, AddAlbumPhotos(ann, album, photos))
    network.settle()
    for change, order in ((trash, []), (restore, [media for _, media in photos])):
        change(network, ann, *(post.post for post in made))
        assert [stored_order(network.rows, album) for album in album_ids] == [order] * 4


# --- albums --------------------------------------------------------------------------------------------
@pytest.mark.parametrize("is_handed_over", [False, True])
def test_an_album_returns_whole_and_its_links_only_on_request(network, school, is_handed_over):
    owner = school.heir if is_handed_over else school.teacher
    if is_handed_over:
        school.hand_over(owner)
        school.run(school.id, RenewAlbumLink(owner, school.id, school.link))
    school.run(school.id, MoveAlbumPhoto(owner, school.id, school.guests[1], 1))
    before = school.row, school.seen(school.pupil), school.seen(GUESTS, school.link)
    assert trash(network, school.pupil, school.id) == ["forbidden"]
    trash(network, owner, school.id)
    assert school.row is None and not any(GROUP_ALBUMS.scan(network.rows, school.group))
    assert listed(network, owner) == [school.id] and is_for_readers(network.row(school.pupils[0]))
    assert restore(network, school.pupil, school.id) == ["not_found"]
    restore(network, owner, school.id, with_links=True)
    assert (school.row, school.seen(school.pupil), school.seen(GUESTS, school.link)) == before
    assert any(GROUP_ALBUMS.scan(network.rows, school.group))
    trash(network, owner, school.id)
    restore(network, owner, school.id)
    assert school.seen(GUESTS, school.link) is None
    network.check()


def test_the_holder_has_the_trash_of_a_custodian(network, school):
    school.hand_over(school.heir)
    post = school.guests[0]
    assert trash(network, school.teacher, post) == ["not_found"] and not trash(network, school.heir, post)
    assert listed(network, school.heir) == [post] and whole_total(network.rows, school.heir).size == 1000
    assert restore(network, school.teacher, post) == ["not_found"]
    network.run(school.id, RestoreItems(school.heir, Span(school.id), False))
    network.settle()
    assert school.guests in school.seen(school.pupil)


def test_the_trash_of_a_deleted_holder_does_not_stay_with_the_album(network, school):
    school.hand_over(school.heir)
    trash(network, school.heir, school.guests[0])
    school.run(school.heir, DeleteAccount(school.heir))
    assert school.row and network.row(school.guests[0]) is None


def test_the_notifications_about_an_album_return_with_it(network, school):
    school.send(school.teacher)
    about_photos = Notification(1, "album_guest_photos", 0, 0, "Trip", subject=school.id)
    before = news(network, school.teacher)
    trash(network, school.teacher, school.id)
    assert not is_shown(network.rows, school.teacher, about_photos)
    restore(network, school.teacher, school.id)
    assert is_shown(network.rows, school.teacher, about_photos)
    assert news(network, school.teacher) == before and about_photos.kind in before


def test_a_trashed_album_follows_what_happens_meanwhile(network):
    school = School(network, audience="")
    teacher = school.teacher
    for user in (school.pupil, school.heir):
        school.run(school.id, SetContributor(teacher, school.id, user, True))
    trash(network, teacher, school.id)
    assert news(network, school.heir)[0] == "album_deleted"
    school.run(school.pupil, DeleteAccount(school.pupil))
    school.run(teacher, DeletePost(teacher, school.guests[0]))
    trash(network, teacher, school.own[0])
    restore(network, teacher, school.id)
    assert (school.row.contributors, school.row.photos) == ((school.heir,), 0)
    assert not [kind for kind in news(network, school.heir) if kind.startswith("album")]
    restore(network, teacher, school.own[0])
    assert school.seen(NOBODY) == [school.own]


def test_an_album_does_not_return_to_a_group_that_its_owner_has_left(network, school):
    trash(network, school.teacher, school.id)
    school.run(0, RemoveFromMemberGroup(school.heir, school.group, school.teacher))
    restore(network, school.teacher, school.id, with_links=True)
    assert school.row.audience == ME and school.seen(school.teacher) == [school.own, school.guests]
    assert school.seen(school.heir) is None and school.seen(GUESTS, school.link) is None


@pytest.mark.parametrize("end", [restore, empty])
def test_an_event_keeps_the_album_that_it_got_meanwhile(network, ann, end):
    old = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Old", event=ann + 1)))
    trash(network, ann, old)
    new = network.run(ann, CreateAlbum(ann, AlbumChoices(title="New", event=ann + 1)))
    end(network, ann, old)
    assert event_album(network.rows, ann, ann + 1, ann)[0] == new


@pytest.mark.parametrize("is_handed_over", [False, True])
def test_deleting_the_accounts_empties_their_trash(network, school, is_handed_over):
    owner = school.heir if is_handed_over else school.teacher
    post = network.post(school.teacher)
    if is_handed_over:
        school.hand_over(owner)
    trash(network, school.teacher, post, school.own[0])
    trash(network, school.pupil, school.pupils[0])
    assert not trash(network, owner, school.guests[0], school.id)
    for user in (owner, school.teacher, school.heir, school.pupil, school.stranger):
        school.run(user, DeleteAccount(user))
    network.collect_all()
    assert not network.leftovers()


# --- all at once ---------------------------------------------------------------------------------------
@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 12))])
def test_the_order_of_messages_changes_no_album(network, seed):
    school, rng = School(network, audience=""), random.Random(seed)
    authors = dict.fromkeys((school.own, school.guests), school.teacher) | {school.pupils: school.pupil}
    authors |= {school.upload(user): user for user in (school.pupil, school.heir) * 3}
    order = stored_order(network.rows, school.id)
    for _ in range(150):
        (post, _), author = rng.choice(list(authors.items()))
        if rng.random() < 0.5:
            change = rng.choices((trash, restore, empty), (10, 10, 1))[0]
            change(network, author, post, settles=False)
        elif rng.random() < 0.1:
            rng.choice((trash, restore))(network, school.teacher, school.id, settles=False)
        elif pairs := network.pending_pairs():
            network.deliver(rng.choice(pairs))
        for partition in network.working_partitions() if rng.random() < 0.3 else ():
            network.continue_work(partition)
    network.settle()
    network.check()
    for item, author in (
        *((photo[0], author) for photo, author in authors.items()),
        (school.id, school.teacher),
    ):
        restore(network, author, item)
    kept = {media for post, media in authors if network.row(post)}
    assert stored_order(network.rows, school.id) == [media for media in order if media in kept]
    assert not [*all_rows(network.rows, TRASHED_PHOTOS), *all_rows(network.rows, FULL_ORDERS)]


@pytest.mark.slow
def test_large_numbers_fit_into_their_steps(network, ann):
    """Each apply that changes too many rows fails the test."""
    album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
    posts = []
    for number in range(300):
        post = network.post(ann)
        more = AlbumPhotoMore(batch="b", rank=number, is_listed=True)
        network.run(ann, AddAlbumUpload(ann, album, post, network.row(post).media[0].media, more))
        posts.append(post)
    for number in range(100):
        network.run(ann, SetContributor(ann, album, network.sign_up(f"user{number}"), True))
        network.run(ann, albums.MakeAlbumLink(ann, album, 0, ""))
        for post in posts[:5]:
            network.run(ann, MakeGuestLink(ann, post, 0, "", False, False, False))
    network.settle()
    order = stored_order(network.rows, album)
    assert not trash(network, ann, *posts, album)
    span = Span(ann)
    while span:
        span = network.run(ann, RestoreItems(ann, span, False), Passed).rest
    network.settle()
    assert stored_order(network.rows, album) == order and not listed(network, ann)
    trash(network, ann, *posts, album)
    while network.run_in(partition_of(ann), ExpireTrash(0)):
        network.settle()
    assert not listed(network, ann) and not list(all_rows(network.rows, ALBUM_PHOTOS))
    network.check()


@pytest.mark.slow
def test_a_large_post_at_the_end_of_a_step_leaves_its_albums_to_work(network, ann):
    large = network.album(ann, *(network.ready_medium(ann) for _ in range(20)))
    for _ in range(post_commands.USES_AT_ONCE):
        album = network.run(ann, CreateAlbum(ann, AlbumChoices(title="Walk")))
        network.run(ann, AddAlbumPhotos(ann, album, ((large.post, large.media[0]),)))
    small = [network.post(ann) for _ in range(48)]
    for count in range(38, 49, 2):
        for _ in range(100):
            network.run(ann, MakeGuestLink(ann, large.post, 0, "", False, False, False))
        trash(network, ann, *small[:count], large.post)
        restore(network, ann, *small[:count], large.post)
        assert stored_order(network.rows, album) == [large.media[0]]
