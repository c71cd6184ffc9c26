"""Accounts: names, profiles, privacy, roles, suspension, and their entries in the directory."""

import pytest

from node.features.accounts.commands import (
    AVATAR_NONE,
    SetRole,
    SignedUp,
    SignUp,
    Suspend,
    SweepNames,
    SweptNames,
    Unsuspend,
    UpdateProfile,
)
from node.features.deletion.commands import NAME_RESTS_MS, DeleteAccount
from node.social.changes import Restricted, decode
from node.social.keys import CountsKey, DirectoryKey, MediaKey, NameKey, UserKey
from node.social.people import user_named, user_view
from node.social.records import COUNTS, DIRECTORY, MEDIA, NAMES, RESTING_NAMES, USERS, Media, VariantPair
from storage.ids import partition_of
from tests.node.social.social_fixture import SocialNetwork, avatar_url, refused


@pytest.fixture
def network():
    return SocialNetwork()


def sign_up(network, username, partition=3, display_name=""):
    return network.run_in(partition, SignUp(username, display_name, "$argon2id$", b"", 0), SignedUp)


def account(network, user):
    return USERS.get(network.rows, UserKey(user))


def listed(network, user):
    return DIRECTORY.has(network.rows, DirectoryKey(partition_of(user), user))


def restricted(network, user):
    return [decode(change.body) for change in network.changes].count(Restricted(user))


# --- sign-up -------------------------------------------------------------------------------------------
@pytest.mark.parametrize("username", ["anna.", ".", "a.."])
def test_new_names_cannot_end_with_a_dot_but_old_ones_stay_valid(network, username):
    network.level = 1
    old = sign_up(network, username).user
    network.level = 2
    assert user_named(network.rows, 3, username) == old
    assert refused("invalid_field", sign_up, network, f"b{username}") == "username: want no '.' at the end"


def test_a_new_user_is_stored_in_the_partition_of_the_name(network):
    signed_up = sign_up(network, "Anna.Smith_7", 5, "Anna ❤")
    user = signed_up.user
    assert partition_of(user) == 5
    assert signed_up.session == 0
    found = account(network, user)
    assert (found.username, found.display_name, found.role, found.state) == (
        "Anna.Smith_7",
        "Anna ❤",
        "user",
        "active",
    )
    assert user_named(network.rows, 5, "ANNA.smith_7") == user
    assert user_named(network.rows, 5, "anna") is None
    assert listed(network, user)


def test_names_that_differ_only_in_case_are_the_same(network):
    user = sign_up(network, "Anna").user
    refused("username_taken", sign_up, network, "aNNa")
    assert user_named(network.rows, 3, "anna") == user
    assert len(list(DIRECTORY.scan(network.rows, 3))) == 1


@pytest.mark.parametrize("username", ["a", "a" * 30, "_", "a.b", "0", "Z9"])
def test_valid_usernames_are_accepted(network, username):
    sign_up(network, username)
    assert user_named(network.rows, 3, username)


@pytest.mark.parametrize(
    "username", ["", "a" * 31, "a b", "ä", "a-b", "a\n", "\n", "a\0", "a/b", "\u017f", "\u212a", "１", "@a"]
)
def test_invalid_usernames_are_refused(network, username):
    detail = refused("invalid_field", sign_up, network, username)
    assert detail.startswith("username:")
    assert not list(DIRECTORY.scan(network.rows, 3))


@pytest.mark.parametrize("display_name", ["a" * 61, "a\nb", "\0", "\x85"])
def test_invalid_display_names_are_refused(network, display_name):
    refused("invalid_field", sign_up, network, "anna", 3, display_name)
    assert user_named(network.rows, 3, "anna") is None
    sign_up(network, "anna", 3, "ש" * 60)


def test_the_name_of_a_deleted_account_is_reserved_for_a_while(network):
    first = sign_up(network, "Anna").user
    network.run(first, DeleteAccount(first))
    network.settle()
    deleted = network.now
    assert user_named(network.rows, 3, "anna") is None
    refused("username_taken", sign_up, network, "anna")
    network.now = deleted + NAME_RESTS_MS - 2  # each command advances the clock by a millisecond
    refused("username_taken", sign_up, network, "anna")
    second = sign_up(network, "anna").user
    assert user_named(network.rows, 3, "anna") == second
    assert not list(RESTING_NAMES.scan(network.rows, 3))
    assert network.run_in(3, SweepNames(), SweptNames).count == 0
    assert user_named(network.rows, 3, "anna") == second


def test_reserved_names_are_deleted_when_the_reservation_expires(network):
    for name in ("anna", "ben"):
        user = sign_up(network, name).user
        network.run(user, DeleteAccount(user))
        network.now += 1000
    keeps = sign_up(network, "carl").user
    network.settle()
    network.now += NAME_RESTS_MS - 1500
    assert network.run_in(3, SweepNames(), SweptNames).count == 1
    assert not NAMES.has(network.rows, NameKey(3, "anna"))
    assert NAMES.has(network.rows, NameKey(3, "ben"))
    network.now += 1500
    assert network.run_in(3, SweepNames(), SweptNames).count == 1
    assert [key.name for key, _ in NAMES.scan(network.rows, 3)] == ["carl"]
    assert user_named(network.rows, 3, "carl") == keeps


# --- profile -------------------------------------------------------------------------------------------
def test_an_update_of_a_profile_changes_only_the_given_fields(network):
    user = network.sign_up("anna")
    network.run(user, UpdateProfile(user, bio="one\ntwo"))
    network.run(user, UpdateProfile(user, display_name="Anna A."))
    network.run(user, UpdateProfile(user))
    found = account(network, user)
    assert (found.display_name, found.bio, found.private) == ("Anna A.", "one\ntwo", False)
    network.run(user, UpdateProfile(user, display_name="", bio="b" * 300))
    assert (account(network, user).display_name, account(network, user).bio) == ("", "b" * 300)


@pytest.mark.parametrize(
    "wrong", [{"bio": "b" * 301}, {"bio": "\0"}, {"bio": "a\rb"}, {"display_name": "d" * 61}]
)
def test_an_invalid_update_of_a_profile_changes_nothing(network, wrong):
    user = network.sign_up("anna")
    before = account(network, user)
    refused("invalid_field", network.run, user, UpdateProfile(user, **({"display_name": "new"} | wrong)))
    refused("invalid_field", network.run, user, UpdateProfile(user, private=True, **wrong))
    assert account(network, user) == before
    assert restricted(network, user) == 0


def medium(network, owner, state="ready"):
    media = owner + 1
    pairs = tuple(VariantPair(bytes([i]) * 32, bytes([i + 4]) * 32, 8, 8) for i in range(4))
    row = Media(
        state=state,
        type="image/png",
        size=10,
        alt="",
        created_ms=0,
        expires_ms=0,
        original=b"o" * 32,
        width=8,
        height=8,
        placeholder="",
        variants=pairs if state == "ready" else (),
        posts=(),
        avatar=False,
        shown=False,
        avatar_public=False,
        failure="",
    )
    encoded = MediaKey(owner, media).encode()
    network.rows.write({encoded: MEDIA.codec.encode(encoded, row)})
    return media


def test_only_the_owners_media_can_become_the_avatar(network):
    user, other = network.sign_up("anna"), network.sign_up("ben")
    media = medium(network, user)
    refused("invalid_field", network.run, other, UpdateProfile(other, avatar_media=media))
    network.run(user, UpdateProfile(user, avatar_media=media))
    found = account(network, user).avatar
    assert (found.media, found.webp, found.jpeg) == (media, bytes([0]) * 32, bytes([4]) * 32)
    assert user_view(network.rows, user, 0, avatar_url).avatar_url == avatar_url(account(network, user))
    network.run(user, UpdateProfile(user, bio="kept"))
    assert account(network, user).avatar == found
    network.run(user, UpdateProfile(user, avatar_media=AVATAR_NONE))
    assert account(network, user).avatar is None
    assert user_view(network.rows, user, 0, avatar_url).avatar_url is None


def test_an_avatar_must_be_ready(network):
    user = network.sign_up("anna")
    for state, code in (("stored", "conflict"), ("failed", "invalid_media")):
        refused(code, network.run, user, UpdateProfile(user, avatar_media=medium(network, user, state)))
    assert account(network, user).avatar is None


def test_only_public_accounts_are_in_the_directory(network):
    user = network.sign_up("anna")
    network.run(user, UpdateProfile(user, private=True))
    assert account(network, user).private
    assert not listed(network, user)
    assert restricted(network, user) == 1
    network.run(user, UpdateProfile(user, private=True))
    assert restricted(network, user) == 1
    network.run(user, UpdateProfile(user, private=False))
    assert listed(network, user)
    assert restricted(network, user) == 2
    network.settle()
    assert network.dead_letters() == 0


# --- administration ------------------------------------------------------------------------------------
def test_a_suspended_account_is_hidden_until_it_is_restored(network):
    user = network.sign_up("anna")
    for _ in range(2):
        network.run(user, Suspend(user))
        assert not listed(network, user)
        refused("not_found", user_view, network.rows, user, 0, avatar_url)
        refused("unauthenticated", network.run, user, UpdateProfile(user, bio="still here"))
    for _ in range(2):
        network.run(user, Unsuspend(user))
        assert listed(network, user)
        user_view(network.rows, user, 0, avatar_url)
    assert restricted(network, user) == 2


def test_a_private_account_stays_out_of_the_directory_after_a_suspension(network):
    user = network.sign_up("anna", private=True)
    network.run(user, Suspend(user))
    network.run(user, Unsuspend(user))
    assert account(network, user).private
    assert not listed(network, user)


def test_an_account_has_one_of_the_known_roles(network):
    user = network.sign_up("anna")
    network.run(user, SetRole(user, "admin"))
    assert user_view(network.rows, user, 0, avatar_url).role == "admin"
    refused("invalid_field", network.run, user, SetRole(user, "owner"))
    network.run(user, SetRole(user, "user"))
    assert account(network, user).role == "user"


@pytest.mark.parametrize("command", [Suspend, Unsuspend, lambda user: SetRole(user, "admin")])
def test_deleted_and_unknown_accounts_cannot_be_administered(network, command):
    user = network.sign_up("anna")
    refused("not_found", network.run, user, command(user + 1))
    network.run(user, DeleteAccount(user))
    refused("not_found", network.run, user, command(user))
    network.settle()
    refused("not_found", network.run, user, command(user))
    assert not COUNTS.has(network.rows, CountsKey(user))
