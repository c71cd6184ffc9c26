"""Sessions: refresh tokens, the maximum number of sessions, and their end when a password changes."""

import pytest

from node.features.accounts.commands import SetRole, SignedUp, SignUp, Suspend, Unsuspend
from node.features.accounts.session_commands import (
    KNOWN_ADDRESSES_MAX,
    REPEAT_MS,
    SESSIONS_PER_USER_MAX,
    ChangePassword,
    EndSession,
    Opened,
    OpenSession,
    Refreshed,
    RefreshSession,
    RememberAddress,
    RenewHash,
    ResetPassword,
)
from node.features.deletion.commands import DeleteAccount
from node.social.keys import KnownAddressesKey, SessionKey
from node.social.people import check_session, credential
from node.social.records import KNOWN_ADDRESSES, SESSIONS
from tests.node.social.social_fixture import DAY_MS, SocialNetwork, refused

MONTH_MS = 30 * DAY_MS


@pytest.fixture
def network():
    return SocialNetwork()


@pytest.fixture
def user(network):
    return network.sign_up("anna")


def token(number):
    return number.to_bytes(32, "big")


def open_session(network, user, first=1, lives_ms=MONTH_MS):
    changed_ms = credential(network.rows, user).changed_ms
    command = OpenSession(user, changed_ms, token(first), network.now + lives_ms)
    return network.run(user, command, Opened).session


def refresh(network, user, session, old, new):
    """Return whether the session continues."""
    command = RefreshSession(user, session, token(old), token(new), network.now + MONTH_MS)
    return not network.run(user, command, Refreshed).revoked


def valid(network, user, session):
    return check_session(network.rows, user, session, network.now) is not None


def test_a_session_returns_its_user_and_role(network, user):
    session = open_session(network, user)
    network.run(user, SetRole(user, "admin"))
    signed = check_session(network.rows, user, session, network.now)
    assert (signed.user, signed.session, signed.role) == (user, session, "admin")
    assert signed.opened_ms < network.now
    assert not valid(network, user, session + 1)
    assert not valid(network, user + 1, session)


def test_sign_up_opens_a_session(network):
    signed_up = network.run_in(3, SignUp("ben", "", "$", token(1), network.now + MONTH_MS), SignedUp)
    assert valid(network, signed_up.user, signed_up.session)
    assert refresh(network, signed_up.user, signed_up.session, 1, 2)


def test_an_expired_session_is_invalid(network, user):
    session = open_session(network, user, lives_ms=1000)
    assert valid(network, user, session)
    network.now += 1000
    assert not valid(network, user, session)
    refused("unauthenticated", refresh, network, user, session, 1, 2)


def test_a_refresh_extends_the_session_but_keeps_its_time_of_sign_in(network, user):
    session = open_session(network, user, lives_ms=1000)
    opened_ms = check_session(network.rows, user, session, network.now).opened_ms
    assert refresh(network, user, session, 1, 2)
    network.now += DAY_MS
    assert check_session(network.rows, user, session, network.now).opened_ms == opened_ms


# Refresh tokens in the order in which they are used, each with the wait before it. Each accepted token is
# replaced by the next number. The result is "ok", "revoked" (this token ends the session) or "ended" (the
# session had ended).
CHAINS = {
    "in turn": [(1, 0, "ok"), (2, 0, "ok"), (3, 0, "ok")],
    "old once more": [(1, 0, "ok"), (1, REPEAT_MS - 10, "ok"), (3, 0, "ok")],
    "old a third time": [(1, 0, "ok"), (1, 0, "ok"), (1, 0, "revoked"), (3, 0, "ended")],
    "old too late": [(1, 0, "ok"), (1, REPEAT_MS + 10, "revoked"), (2, 0, "ended")],
    "two holders of the old": [(1, 0, "ok"), (1, 0, "ok"), (2, 0, "ok"), (3, 0, "ok")],
    "lost answer's token too late": [(1, 0, "ok"), (1, 0, "ok"), (2, REPEAT_MS + 10, "revoked")],
    "older than old": [(1, 0, "ok"), (2, 0, "ok"), (1, 0, "revoked"), (3, 0, "ended")],
    "never given": [(9, 0, "revoked"), (1, 0, "ended")],
    "empty": [(0, 0, "revoked")],
}


@pytest.mark.parametrize("chain", CHAINS.values(), ids=CHAINS)
def test_a_refresh_token_can_be_repeated_once_for_a_short_time(network, user, chain):
    session = open_session(network, user, 1)
    other = open_session(network, user, 50)
    given = 1
    for presented, waited_ms, wanted in chain:
        network.now += waited_ms
        if wanted == "ended":
            refused("unauthenticated", refresh, network, user, session, presented, 99)
            continue
        works = refresh(network, user, session, presented, given + 1)
        assert works == (wanted == "ok"), (presented, wanted)
        given += works
        assert valid(network, user, session) == works
    assert valid(network, user, other)


# Tokens of a browser: each is always replaced by the next number.
BROWSERS = {
    "the old at will": [(1, 0, "ok"), (1, 0, "ok"), (1, 60_000, "ok"), (1, DAY_MS // 2, "ok"), (2, 0, "ok")],
    "the old beside the new": [(1, 0, "ok"), (2, 0, "ok"), (2, 0, "ok"), (2, 0, "ok"), (3, 0, "ok")],
    "the old too late": [(1, 0, "ok"), (1, DAY_MS - 1000, "ok"), (1, 2000, "revoked"), (2, 0, "ended")],
    "older than old": [(1, 0, "ok"), (1, 0, "ok"), (2, 0, "ok"), (1, 0, "revoked"), (3, 0, "ended")],
    "never given": [(1, 0, "ok"), (3, 0, "revoked"), (2, 0, "ended")],
}


@pytest.mark.parametrize("chain", BROWSERS.values(), ids=BROWSERS)
def test_a_repeated_token_of_a_browser_gets_the_same_replacement(network, user, chain):
    session = open_session(network, user, 1)
    newest = 1
    for presented, waited_ms, wanted in chain:
        network.now += waited_ms
        row = SESSIONS.get(network.rows, SessionKey(user, session))
        command = RefreshSession(
            user, session, token(presented), token(presented + 1), network.now + MONTH_MS, DAY_MS
        )
        if wanted == "ended":
            refused("unauthenticated", network.run, user, command)
            continue
        assert network.run(user, command, Refreshed).revoked == (wanted == "revoked"), (presented, wanted)
        if presented < newest and wanted == "ok":
            assert SESSIONS.get(network.rows, SessionKey(user, session)) == row
        newest = max(newest, presented + 1)
    assert newest > 1


def test_an_empty_token_ends_a_session_that_was_never_refreshed(network, user):
    session = open_session(network, user)
    command = RefreshSession(user, session, b"", token(2), network.now + MONTH_MS)
    assert network.run(user, command, Refreshed).revoked


def test_a_session_can_be_ended_repeatedly(network, user):
    session = open_session(network, user)
    other = open_session(network, user)
    for _ in range(2):
        network.run(user, EndSession(user, session))
        assert not valid(network, user, session)
    assert valid(network, user, other)


def test_a_new_session_replaces_an_expired_one_or_the_oldest(network, user):
    opened = [open_session(network, user, lives_ms=1000 if i == 5 else MONTH_MS) for i in range(50)]
    network.now += 1000
    newest = open_session(network, user)
    assert not valid(network, user, opened[5])
    assert valid(network, user, opened[0])
    another = open_session(network, user)
    assert not valid(network, user, opened[0])
    assert all(valid(network, user, session) for session in (opened[1], newest, another))
    assert len(list(SESSIONS.scan(network.rows, user))) == SESSIONS_PER_USER_MAX


def test_a_changed_password_ends_the_other_sessions(network, user):
    mine, other = open_session(network, user), open_session(network, user)
    before = credential(network.rows, user)
    network.run(user, ChangePassword(user, mine, before.changed_ms, "$new"))
    assert valid(network, user, mine)
    assert not valid(network, user, other)
    after = credential(network.rows, user)
    assert after.password_hash == "$new"
    assert after.changed_ms > before.changed_ms
    # A password that was checked before the change does not count any more.
    refused("unauthenticated", network.run, user, ChangePassword(user, mine, before.changed_ms, "$again"))
    refused("unauthenticated", network.run, user, OpenSession(user, before.changed_ms, token(1), 0))
    assert credential(network.rows, user) == after


def test_two_password_changes_in_one_millisecond_are_distinguished(network, user):
    network.run(user, ResetPassword(user, "$1"))
    first = credential(network.rows, user).changed_ms
    network.now -= 10
    network.run(user, ResetPassword(user, "$2"))
    assert credential(network.rows, user).changed_ms > first


def test_a_reset_password_ends_all_sessions(network, user):
    session = open_session(network, user)
    network.run(user, ResetPassword(user, "$new"))
    assert not valid(network, user, session)
    refused("not_found", network.run, user + 1, ResetPassword(user + 1, "$new"))


def test_a_suspended_account_has_no_sessions(network, user):
    session = open_session(network, user)
    network.run(user, Suspend(user))
    refused("forbidden", open_session, network, user)
    refused("unauthenticated", refresh, network, user, session, 1, 2)
    network.run(user, Unsuspend(user))
    assert not valid(network, user, session)
    assert valid(network, user, open_session(network, user))


def test_a_deleted_account_has_no_sessions(network, user):
    session = open_session(network, user)
    changed_ms = credential(network.rows, user).changed_ms
    network.run(user, DeleteAccount(user))
    for _ in range(2):
        assert not valid(network, user, session)
        refused("unauthenticated", network.run, user, OpenSession(user, changed_ms, token(1), 0))
        refused("unauthenticated", refresh, network, user, session, 1, 2)
        refused("unauthenticated", network.run, user, ChangePassword(user, session, changed_ms, "$"))
        network.settle()


def test_a_renewed_hash_of_the_same_password_ends_no_session(network, user):
    session = open_session(network, user)
    before = credential(network.rows, user)
    network.run(user, RenewHash(user, before.changed_ms, "$argon2id$renewed"))
    after = credential(network.rows, user)
    assert (after.password_hash, after.changed_ms) == ("$argon2id$renewed", before.changed_ms)
    assert valid(network, user, session)
    network.run(user, RenewHash(user, before.changed_ms - 1, "$argon2id$late"))
    assert credential(network.rows, user) == after


def test_the_latest_addresses_of_a_user_are_stored(network, user):
    digests = [number.to_bytes(9, "big") for number in range(KNOWN_ADDRESSES_MAX + 2)]
    for digest in [*digests, digests[-3]]:
        network.run(user, RememberAddress(user, digest))
    known = KNOWN_ADDRESSES.get(network.rows, KnownAddressesKey(user)).digests
    assert known == (digests[-3], digests[-1], digests[-2], *digests[-4:1:-1])
    network.run(user, DeleteAccount(user))
    assert KNOWN_ADDRESSES.get(network.rows, KnownAddressesKey(user)) is None
