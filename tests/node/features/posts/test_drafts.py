"""Drafts, scheduled posts, own dates, changes of albums, and what posts show of their photos."""

import msgspec
import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.deletion import commands as account_deletion
from node.features.moderation.removal_commands import RemovePost
from node.features.posts import commands as posts
from node.features.posts import draft_commands as drafts
from node.features.posts import preference_commands as preferences
from node.features.posts import reads as post_pages
from node.features.posts.choices import Choices
from node.features.posts.draft_commands import PublishScheduled
from node.features.posts.preference_commands import Preferences, SetPreferences
from node.social import grids
from node.social import records as tables
from node.social.changes import Published
from node.social.records import MediaMore, PhotoFacts
from node.social.validation import date_ms, id_ms
from storage.ids import partition_of
from tests.node.features.posts.test_commands import stream
from tests.node.features.posts.test_reads import grid, walk
from tests.node.social.social_fixture import refused

HOUR_MS = 3_600_000
FACTS = PhotoFacts(
    camera="Nikon F3", lens="50 mm", aperture="1.8", shutter_speed="1/250", iso=400, taken="1984-05-01"
)


def create(network, author, *media_ids, caption="", **choices):
    command = posts.CreatePost(author, caption, "", (), media_ids, Choices(**choices))
    return network.run(author, command, posts.Created).post


def edit(network, author, post, *, media=None, caption=None, **choices):
    chosen = Choices(**choices) if choices else None
    network.run(post, posts.EditPost(author, post, caption, (), None, (), media, chosen))


def publish_scheduled(network, author):
    return network.run(author, PublishScheduled(), int)


def shown(network, post):
    return [entry.media for entry in network.row(post).media]


# --- drafts --------------------------------------------------------------------------------------------
def test_a_draft_is_published_by_its_author(network, ann, bob):
    draft = create(network, ann, network.ready_medium(ann), draft=True)
    later = network.post(ann)
    assert grid(network, ann, ann) == grid(network, ann, bob) == [later]
    assert post_pages.post_page(network.rows, draft, ann).id == draft
    refused("not_found", post_pages.post_page, network.rows, draft, bob)
    assert [one.id for one in post_pages.drafts_page(network.rows, ann, None, 10).posts] == [draft]
    network.settle()
    network.check()
    edit(network, ann, draft, draft=False)
    assert stream(network)[-1] == Published(ann, draft, network.row(draft).published)
    assert grid(network, ann, bob) == [draft, later]
    assert post_pages.drafts_page(network.rows, ann, None, 10).posts == ()
    refused("conflict", edit, network, ann, draft, draft=True)
    network.settle()
    network.check()


def test_a_released_draft_waits_for_its_photos(network, ann, bob):
    medium = network.promise(ann).media
    draft = create(network, ann, medium, draft=True)
    edit(network, ann, draft, draft=False)
    assert network.row(draft).status == "pending"
    network.store(ann, medium)
    network.make_ready(medium)
    assert grid(network, ann, bob) == [draft]
    network.settle()
    network.check()


def test_a_photo_that_becomes_ready_does_not_publish_a_draft(network, ann):
    medium = network.promise(ann).media
    draft = create(network, ann, medium, draft=True)
    network.store(ann, medium)
    network.make_ready(medium)
    post = network.row(draft)
    assert (post.status, post.published) == ("complete", 0)
    assert not network.medium(ann, medium).shown
    network.settle()
    network.check()


def test_a_scheduled_post_is_published_once_at_its_time(network, ann, bob):
    at = network.now + HOUR_MS
    early = create(network, ann, network.ready_medium(ann), publish_at_ms=at)
    late = create(network, ann, network.ready_medium(ann), publish_at_ms=at + HOUR_MS)
    assert drafts.next_scheduled_ms(network.rows, partition_of(ann)) == at
    assert publish_scheduled(network, ann) == 0
    network.now = at
    assert publish_scheduled(network, ann) == 1
    assert publish_scheduled(network, ann) == 0
    assert grid(network, ann, bob) == [early]
    edit(network, ann, late, publish_at_ms=0)
    network.now = at + 2 * HOUR_MS
    assert publish_scheduled(network, ann) == 0
    edit(network, ann, late, publish_at_ms=network.now + HOUR_MS)
    refused("invalid_field", edit, network, ann, late, publish_at_ms=network.now - HOUR_MS)
    network.settle()
    network.check()
    network.now += 2 * HOUR_MS
    assert publish_scheduled(network, ann) == 1
    assert grid(network, ann, bob) == [late, early]


def test_many_scheduled_posts_are_published_in_pieces(network, ann):
    photos = [network.ready_medium(ann) for _ in range(10)]
    at = network.now + HOUR_MS
    for _ in range(12):
        create(network, ann, *photos, publish_at_ms=at)
    network.now = at
    assert [publish_scheduled(network, ann) for _ in range(4)] == [5, 5, 2, 0]
    network.settle()
    network.check()


def test_a_suspended_author_keeps_scheduled_posts_as_drafts(network, ann):
    draft = create(network, ann, network.ready_medium(ann), publish_at_ms=network.now + HOUR_MS)
    network.run(ann, Suspend(ann))
    network.now += HOUR_MS
    assert publish_scheduled(network, ann) == 1
    assert network.row(draft).more.draft
    network.settle()
    network.check()


def test_removals_and_the_deletion_of_an_account_include_drafts(network, ann, bob):
    photos = [network.ready_medium(ann) for _ in range(4)]
    at = network.now + HOUR_MS
    removed = create(network, ann, photos[0], publish_at_ms=at)
    network.run(removed, RemovePost(bob, removed, "no"))
    deleted = create(network, ann, photos[1], draft=True)
    network.delete(ann, deleted)
    create(network, ann, photos[2], publish_at_ms=at)
    create(network, ann, photos[3], draft=True, date="1950")
    network.run(ann, SetPreferences(ann, Preferences(license="CC0-1.0")))
    network.settle()
    network.check()
    network.run(ann, account_deletion.DeleteAccount(ann))
    network.run(bob, account_deletion.DeleteAccount(bob))
    network.settle()
    network.collect_all()
    assert network.leftovers() == set()


# --- dates and grids -----------------------------------------------------------------------------------
def test_grids_are_ordered_by_the_dates_of_posts(network, ann, bob):
    photos = [network.ready_medium(ann) for _ in range(6)]
    dates = ["1954", "2090-01-01", "1954-07", "1826-06-01T12:30", "", "1954-07-02"]
    old = [create(network, ann, photo, date=date) for photo, date in zip(photos, dates, strict=True)]
    wanted = [old[1], old[4], old[5], old[2], old[0], old[3]]
    for limit in (1, 2, 5, 6, 100):
        assert walk(network, ann, bob, limit) == wanted
    assert [entry.post for _, entry in tables.TIMELINES.scan(network.rows, ann)] == old[::-1]
    edit(network, ann, old[1], date="1700")
    assert grid(network, ann, bob) == [*wanted[1:], old[1]]
    edit(network, ann, old[0], date="")
    assert grid(network, ann, bob)[:2] == [old[4], old[0]]
    network.settle()
    network.check()


@pytest.mark.parametrize(
    "date", ["54", "1954-13", "1954-02-30", "1954-7", "0000", "1954-07-12T25:00", "today", "१९५४"]
)
def test_impossible_dates_are_refused(network, ann, date):
    photo = network.ready_medium(ann)
    refused("invalid_field", create, network, ann, photo, date=date)


def test_dates_and_ids_have_one_order():
    assert date_ms("1970") - date_ms("1969-12-31") == 24 * HOUR_MS
    assert date_ms("2024-01-01") == id_ms(0)


def test_posts_of_older_versions_stay_in_their_grids(network, ann, bob):
    network.level = 4
    old = [network.post(ann) for _ in range(3)]
    waiting = [network.photo(ann) for _ in range(2)]
    assert next(tables.GRIDS.scan(network.rows, ann), None) is None
    page = post_pages.grid_page(network.rows, ann, bob, None, 1)
    network.level = 5
    network.make_ready(waiting[1].media[0])
    new = network.post(ann)
    everything = [new, waiting[1].post, waiting[0].post, *old[::-1]]
    assert walk(network, ann, ann, 1) == grid(network, ann, ann) == everything
    assert grid(network, ann, bob) == [new, waiting[1].post, *old[::-1]]
    before = post_pages.GridCursor(page.after.anchor, page.after.place)  # as an older node writes it
    assert grid(network, ann, bob, after=before) == grid(network, ann, bob, after=page.after) == old[1::-1]
    edit(network, ann, old[2], date="1960")
    assert walk(network, ann, bob, 2) == [new, waiting[1].post, old[1], old[0], old[2]]
    network.settle()
    network.check()
    network.delete(ann, old[2])
    network.settle()
    network.check()


# --- albums --------------------------------------------------------------------------------------------
def test_pictures_of_a_post_are_sorted_added_and_removed(network, ann, bob):
    one, two, three = (network.ready_medium(ann) for _ in range(3))
    post = create(network, ann, one, two)
    published = network.row(post).published
    edit(network, ann, post, media=(three, one))
    assert shown(network, post) == [three, one]
    assert not network.medium(ann, two).shown
    assert network.medium(ann, three).shown
    assert network.row(post).published == published
    network.settle()
    network.check()
    refused("invalid_field", edit, network, ann, post, media=())
    refused("invalid_field", edit, network, ann, post, media=(one, one))
    refused("invalid_field", edit, network, ann, post, media=(one, network.ready_medium(bob)))
    refused("conflict", edit, network, ann, post, media=(one, network.promise(ann).media))
    refused("forbidden", edit, network, bob, post, media=(one,))


def test_a_post_is_published_without_the_photo_that_failed(network, ann, bob):
    good, bad = network.ready_medium(ann), network.promise(ann).media
    network.store(ann, bad)
    post = network.album(ann, good, bad).post
    network.fail_all_attempts(bad)
    edit(network, ann, post, media=(good,))
    assert grid(network, ann, bob) == [post]
    network.settle()
    network.check()


def test_new_pictures_of_a_private_account_are_private(network, ann):
    network.run(ann, UpdateProfile(ann, private=True))
    one, two = network.ready_medium(ann), network.ready_medium(ann)
    post = create(network, ann, one)
    edit(network, ann, post, media=(one, two))
    assert not network.medium(ann, two).shown
    network.settle()
    network.check()


# --- facts, licences, preferences ----------------------------------------------------------------------
def with_facts(network, author):
    medium = network.ready_medium(author)
    row = network.medium(author, medium)
    changed = msgspec.structs.replace(row, more=MediaMore(facts=FACTS))
    key = tables.MEDIA.key(author, medium).encode()
    network.rows.write({key: tables.MEDIA.codec.encode(key, changed)})
    return medium


def test_a_post_has_only_the_chosen_facts(network, ann):
    post = create(network, ann, with_facts(network, ann), shows=("iso", "camera"))
    assert network.row(post).more.shows == ("camera", "iso")
    assert network.row(post).more.media[0].facts == PhotoFacts(camera="Nikon F3", iso=400)
    edit(network, ann, post, shows=())
    assert network.row(post).more is None
    refused("invalid_field", edit, network, ann, post, shows=("place",))


def test_preferences_apply_to_new_posts(network, ann):
    photo = network.ready_medium(ann)
    wanted = Preferences(license="CC-BY-4.0", shows=("camera",), offers_original=True)
    network.run(ann, SetPreferences(ann, wanted))
    assert preferences.read(network.rows, ann) == wanted
    usual = network.row(network.album(ann, photo).post).more
    assert (usual.license, usual.shows, usual.offers_original) == ("CC-BY-4.0", ("camera",), True)
    other = create(network, ann, photo, license="all-rights-reserved", shows=(), offers_original=False)
    assert network.row(other).more is None
    refused("invalid_field", create, network, ann, photo, license="WTFPL")


def test_older_versions_write_the_same_rows(network, ann):
    network.level = 4
    post = network.post(ann)
    assert network.row(post).more is None
    assert [found for _, found in grids.places(network.rows, ann, grids.TOP, own=True)] == [post]
    assert next(tables.GRID_STARTS.scan(network.rows, partition_of(ann)), None) is None
