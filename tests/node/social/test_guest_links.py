"""Links for guests, and the photos that they add: who may do what, and when it ends."""

import pytest

from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.deletion.commands import DeleteAccount
from node.features.guests.commands import AddGuestPhoto
from node.features.imports.commands import ImportedFile, ImportPost
from node.features.moderation.decision_commands import notices
from node.features.posts.commands import CreatePost
from node.social import findings as checks
from node.social.blob_references import PROVISIONAL
from node.social.findings import PictureChecks
from node.social.guest_links import LINKS_MAX, MakeGuestLink, RevokeGuestLink, find_link, links_of
from node.social.guest_photos import (
    HELD,
    SHOWN,
    WAITING,
    AcceptGuestPhoto,
    RemoveGuestPhoto,
    photos_of,
)
from node.social.hiding import hide_post, limited, show_post
from node.social.post_states import MODERATION
from node.social.visibility import GUESTS, find_post
from tests.node.features.checks.test_commands import findings
from tests.node.social.media_fixture import JPEG, MediaNetwork
from tests.node.social.moderation_fixture import decide, within
from tests.node.social.social_fixture import refused


def make_link(network, user, post=0, *, expires_ms=0, adds=True, reviews=False):
    command = MakeGuestLink(user, post, expires_ms, "", adds and post > 0, True, reviews)
    return network.run(user, command, int)


def add_photo(network, user, link, blob=None, name="Aunt Eve"):
    """Add a photo as a guest. Returns its medium."""
    blob = blob or network.picture()
    provisional = PROVISIONAL | int.from_bytes(blob[:6], "big")
    network.store_blob(blob, provisional, user)
    return network.run(user, AddGuestPhoto(user, link, name, blob, JPEG, 1000, provisional), int)


def states(network, post):
    return [photo.state for _, photo in photos_of(network.rows, post)]


def test_a_link_shows_a_private_post_until_it_ends(network, ann, bob):
    post = network.post(ann)
    network.run(ann, UpdateProfile(ann, private=True))
    network.settle()
    assert find_post(network.rows, post, bob) is None and find_post(network.rows, post, GUESTS)
    until = network.now + 1000
    link, profile = make_link(network, ann, post, expires_ms=until), make_link(network, ann)

    def works(at=0):
        return [find_link(network.rows, ann, one, at or network.now) is not None for one in (link, profile)]

    assert works() == [True, True] and works(until) == [False, True]
    within(network, post, hide_post, post, network.row(post), MODERATION)
    assert works() == [False, True]
    within(network, post, show_post, post, network.row(post))
    assert works() == [True, True]
    network.run(ann, Suspend(ann))
    assert works() == [False, False]


def test_a_limited_account_has_no_working_links(network, ann):
    from node.features.accounts import commands as accounts
    from node.social.keys import UserKey
    from node.social.records import USERS

    link = make_link(network, ann, network.post(ann))
    user = USERS.get(network.rows, UserKey(ann))
    within(network, ann, accounts.put, ann, user, limited(user, True))
    assert find_link(network.rows, ann, link, network.now) is None


def test_links_are_refused_and_revoked(network, ann, bob):
    post = network.post(ann)
    refused("not_found", make_link, network, bob, post)
    refused("conflict", make_link, network, ann, network.photo(ann).post)
    refused("invalid_field", make_link, network, ann, post, expires_ms=network.now)
    refused("invalid_field", network.run, ann, MakeGuestLink(ann, 0, 0, "", True, False, False))
    for _ in range(LINKS_MAX):
        link = make_link(network, ann, post, expires_ms=network.now + 10**6)
    refused("conflict", make_link, network, ann, post)
    for _ in range(2):
        network.run(ann, RevokeGuestLink(ann, link))
    assert len(list(links_of(network.rows, ann))) == LINKS_MAX - 1
    network.now += 10**6  # expired links make room
    make_link(network, ann)
    assert len(list(links_of(network.rows, ann))) == 1


def test_guests_add_photos_that_belong_to_the_author(network, ann, bob):
    post = network.post(ann)
    link, reviewed = make_link(network, ann, post), make_link(network, ann, post, reviews=True)
    blob = network.picture()
    first = add_photo(network, ann, link, blob)
    assert add_photo(network, ann, link, blob) == first  # a retry, or the same photo again
    second = add_photo(network, ann, reviewed)
    network.make_ready(first)
    network.settle()
    network.check()
    assert states(network, post) == [SHOWN, WAITING]
    medium = network.medium(ann, first)
    assert (medium.state, medium.shown, medium.posts, medium.more.album) == ("ready", False, (), post)
    refused("invalid_field", network.run, ann, CreatePost(ann, "", "", (), (first,)))
    refused("invalid_field", network.run, ann, UpdateProfile(ann, avatar_media=first))
    for command in (AcceptGuestPhoto, RemoveGuestPhoto):
        refused("forbidden", network.run, post, command(bob, post, second))
    network.run(post, AcceptGuestPhoto(ann, post, second))
    assert states(network, post) == [SHOWN, SHOWN]
    for _ in range(2):
        network.run(post, RemoveGuestPhoto(ann, post, first))
    refused("not_found", network.run, post, AcceptGuestPhoto(ann, post, first))
    network.settle()
    network.check()
    assert network.medium(ann, first) is None
    view_only = make_link(network, ann, post, adds=False)
    refused("link_ended", add_photo, network, ann, view_only)
    network.run(ann, RevokeGuestLink(ann, link))
    refused("link_ended", add_photo, network, ann, link)


def test_a_forbidden_photo_is_shown_to_nobody_and_does_not_hide_the_post(network, ann):
    post = network.post(ann)
    added = add_photo(network, ann, make_link(network, ann, post))
    network.advance_to_due(added)
    network.claim(added)
    network.finish(added, found=PictureChecks("child_safety", "the list has it", classify=True))
    network.settle()
    network.check()
    assert states(network, post) == [HELD] and network.row(post).published
    refused("in_review", network.run, post, AcceptGuestPhoto(ann, post, added))
    network.run(added, checks.Classified(added, (checks.Review("classifier", "nudity", "0.9"),)))
    network.settle()
    found = [("guest_photo", added, "child_safety"), ("guest_photo", added, "nudity")]
    assert sorted(findings(network, ann)) == found


@pytest.mark.parametrize("reviews", [True, False])
def test_moderators_release_or_delete_a_held_photo_and_blame_nobody(network, ann, reviews):
    post = network.post(ann)
    link = make_link(network, ann, post, reviews=reviews)
    held = [add_photo(network, ann, link) for _ in range(3)]
    for added in held:
        network.advance_to_due(added)
        network.claim(added)
        network.finish(added, found=PictureChecks("child_safety", "the list has it"))
    network.settle()
    decide(network, ann, "dismiss", ("guest_photo", held[0]))
    decide(network, ann, "remove", ("guest_photo", held[1]))
    network.settle()
    network.check()
    assert states(network, post) == [WAITING if reviews else SHOWN, HELD] and network.row(post).published
    assert not list(notices(network.rows, ann)) and findings(network, ann)
    decide(network, ann, "warn", ("guest_photo", held[2]))
    network.settle()
    network.check()
    assert len(states(network, post)) == 1
    assert [(notice.actions, notice.items) for _, notice in notices(network.rows, ann)] == [(("warn",), ())]


@pytest.mark.parametrize("what", ["post", "account"])
def test_links_and_photos_end_with_the_post_and_the_account(network, ann, what):
    post = network.post(ann)
    link, profile = make_link(network, ann, post), make_link(network, ann)
    for number in range(120):  # more than one piece of work deletes
        added = add_photo(network, ann, link)
        if number % 40 == 0:
            network.make_ready(added)
    if what == "post":
        network.delete(ann, post)
        assert [one for one, _ in links_of(network.rows, ann)] == [profile]
    else:
        network.run(ann, DeleteAccount(ann))
        assert not any(find_link(network.rows, ann, one, network.now) for one in (link, profile))
    network.settle()
    network.check()
    assert not states(network, post)
    if what == "account":
        network.collect_all()
        assert network.leftovers() == set()


def test_a_replay_gives_the_same_rows():
    network, again = MediaNetwork(), MediaNetwork()
    ann = network.sign_up("ann", partition=3)
    post = network.post(ann)
    link = make_link(network, ann, post, reviews=True)
    added = [add_photo(network, ann, link) for _ in range(3)]
    network.make_ready(added[0])
    network.run(post, AcceptGuestPhoto(ann, post, added[1]))
    network.run(post, RemoveGuestPhoto(ann, post, added[2]))
    network.settle()
    for partition, command in network.log:
        again.replay(partition, command)
    assert network.everything() == again.everything()


def test_a_photo_of_a_guest_cannot_be_imported_into_another_post(network, ann):
    medium = add_photo(network, ann, make_link(network, ann, network.post(ann)))
    network.make_ready(medium)
    file = ImportedFile("", media=medium)
    refused("invalid_field", network.run, ann, ImportPost(ann, b"m" * 16, 5, "", "", (), (file,), False))
