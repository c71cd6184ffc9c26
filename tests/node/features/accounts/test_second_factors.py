"""Signing in with an authenticator app, recovery codes and passkeys: each proof works once."""

import pytest

from node.features.accounts import second_factor_commands as second_factors
from node.features.accounts.commands import Suspend
from node.features.accounts.second_factor_commands import (
    CHALLENGES_MAX,
    PASSKEYS_MAX,
    Added,
    AddPasskey,
    AskForPasskey,
    RemoveApp,
    RemovePasskey,
    SetRecoveryCodes,
)
from node.features.accounts.session_commands import (
    SESSIONS_PER_USER_MAX,
    Client,
    DescribeSession,
    EndOtherSessions,
    EndSession,
    Opened,
    OpenSession,
    ResetPassword,
)
from node.features.sign_in.second_step_commands import (
    WRONG_CODE_MS,
    WRONG_CODES_MAX,
    Entered,
    OpenWithApp,
    ReopenSession,
)
from node.social import session_details
from node.social.keys import KnownAddressesKey
from node.social.people import check_session
from node.social.records import KNOWN_ADDRESSES
from tests.node.social.sign_in_fixture import (
    CODES,
    MONTH_MS,
    add_app,
    add_passkey,
    challenge,
    password,
    with_app,
    with_code,
    with_passkey,
)
from tests.node.social.social_fixture import SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


@pytest.fixture
def user(network):
    return network.sign_up("anna")


def with_password(network, user):
    command = OpenSession(user, password(network, user), b"h" * 32, network.now + MONTH_MS)
    return network.run(user, command, Opened).session


def is_strong(network, user, session):
    assert check_session(network.rows, user, session, network.now)
    return session_details.read(network.rows, user, session).second_factor


def test_with_an_app_the_password_does_not_suffice(network, user):
    first = with_password(network, user)
    assert not is_strong(network, user, first)
    add_app(network, user, first)
    assert is_strong(network, user, first)
    refused("second_factor_needed", with_password, network, user)
    assert is_strong(network, user, with_app(network, user, 101))
    network.run(user, RemoveApp(user))
    assert not is_strong(network, user, with_password(network, user))
    refused("unauthenticated", with_app, network, user, 102)


def test_a_code_works_once_and_older_ones_do_not(network, user):
    add_app(network, user, step=100)
    for step, works in (
        (100, False),
        (101, True),
        (101, False),
        (100, False),
        (103, True),
        (102, False),
        (0, False),
    ):
        assert bool(with_app(network, user, step)) == works, step


def test_wrong_codes_are_limited_and_the_right_one_does_not_pass_the_limit(network, user):
    add_app(network, user)
    for _ in range(WRONG_CODES_MAX):
        assert not with_app(network, user, 0)
    refused("rate_limited", with_app, network, user, 0)
    refused("rate_limited", with_app, network, user, 500)
    assert with_code(network, user, CODES[0])  # whoever guesses does not lock out the owner
    network.now += WRONG_CODE_MS
    assert with_app(network, user, 500)
    assert not with_app(network, user, 0)
    refused("rate_limited", with_app, network, user, 501)


def test_wrong_codes_of_suspended_accounts_are_limited(network, user):
    add_app(network, user)
    passkey = add_passkey(network, user)
    network.run(user, Suspend(user))

    def enter(step):
        command = OpenWithApp(user, password(network, user), step, b"h" * 32, network.now + MONTH_MS)
        return network.run(user, command, Entered)

    assert [enter(step) for step in (101, 101)] == [Entered(0, is_suspended=True), Entered(0)]
    used = challenge(network, 1)
    assert not with_passkey(network, user, passkey, used)
    refused("unauthenticated", with_passkey, network, user, passkey, used)
    for _ in range(WRONG_CODES_MAX - 1):
        assert not enter(0).is_suspended
    refused("rate_limited", enter, 500)


def test_a_session_begins_with_its_device_and_address(network, user):
    client = Client("Firefox on Linux" + "x" * 99, b"d" * 9)
    command = OpenSession(user, password(network, user), b"h" * 32, network.now + MONTH_MS, client)
    session = network.run(user, command, Opened).session
    assert session_details.read(network.rows, user, session).device == client.device[:60]
    assert KNOWN_ADDRESSES.get(network.rows, KnownAddressesKey(user)).digests == (client.address,)


def test_a_code_counts_only_with_the_current_password(network, user):
    add_app(network, user)
    before = password(network, user)
    network.run(user, ResetPassword(user, "$new"))
    refused("unauthenticated", with_app, network, user, 200, before)
    assert with_app(network, user, 200)


def test_each_recovery_code_works_once(network, user):
    add_app(network, user)
    for code in CODES:
        assert is_strong(network, user, with_code(network, user, code))
        assert not with_code(network, user, code)
    assert second_factors.read(network.rows, user).codes == ()
    network.run(user, SetRecoveryCodes(user, CODES[:2]))
    assert not with_code(network, user, CODES[2]) and with_code(network, user, CODES[1])
    refused("invalid_field", network.run, user, SetRecoveryCodes(user, (*CODES, b"x")))


def test_a_passkey_replaces_the_password_and_its_response_works_once(network, user):
    passkey = add_passkey(network, user)
    used = challenge(network, 1)
    assert is_strong(network, user, with_passkey(network, user, passkey, used))
    refused("unauthenticated", with_passkey, network, user, passkey, used)
    network.now = used.until_ms
    refused("unauthenticated", with_passkey, network, user, passkey, used)
    assert with_passkey(network, user, passkey, challenge(network, 1))
    network.run(user, RemovePasskey(user, passkey))
    refused("unauthenticated", with_passkey, network, user, passkey, challenge(network, 2))


def test_a_copied_authenticator_is_noticed(network, user):
    passkey = add_passkey(network, user)
    numbers = iter(range(1, 10))
    for count, works in ((0, True), (5, True), (5, False), (4, False), (0, False), (6, True)):
        used = challenge(network, next(numbers))
        assert bool(with_passkey(network, user, passkey, used, count=count)) == works, count


def test_used_challenges_are_limited_until_they_expire(network, user):
    passkey = add_passkey(network, user)
    for number in range(CHALLENGES_MAX - 1):  # adding the passkey used one
        assert with_passkey(network, user, passkey, challenge(network, number))
    refused("rate_limited", with_passkey, network, user, passkey, challenge(network, 99))
    network.now += 300_000
    assert with_passkey(network, user, passkey, challenge(network, 99))
    assert len(second_factors.read(network.rows, user).challenges) == 1


def test_a_passkey_can_be_the_second_factor(network, user):
    refused("conflict", network.run, user, AskForPasskey(user, True))
    first, second = add_passkey(network, user, 1), add_passkey(network, user, 2)
    assert with_password(network, user)
    network.run(user, AskForPasskey(user, True))
    refused("second_factor_needed", with_password, network, user)
    assert with_passkey(network, user, first, challenge(network, 1), changed_ms=password(network, user))
    refused("unauthenticated", with_passkey, network, user, first, challenge(network, 2), changed_ms=1)
    network.run(user, RemovePasskey(user, first))
    refused("second_factor_needed", with_password, network, user)
    network.run(user, RemovePasskey(user, second))  # without a passkey, nobody could sign in any more
    assert with_password(network, user)


def test_the_number_and_size_of_passkeys_are_limited(network, user):
    added = [add_passkey(network, user, number) for number in range(PASSKEYS_MAX)]
    assert add_passkey(network, user, 3) == added[3]  # a repeated request
    refused("conflict", add_passkey, network, user, 99)
    large = AddPasskey(user, 1, bytes(5000), 0, "", False, challenge(network, 1))
    refused("invalid_field", network.run, user, large, Added)


def test_a_session_keeps_its_device_and_strength_when_it_is_replaced(network, user):
    add_app(network, user)
    session = with_app(network, user, 200)
    network.run(user, DescribeSession(user, session, "Firefox on Linux" + "x" * 99, b"d" * 9))
    changed_ms = password(network, user)
    command = ReopenSession(user, session, changed_ms, b"n" * 32, network.now + MONTH_MS)
    new = network.run(user, command, Opened).session
    details = session_details.read(network.rows, user, new)
    assert (
        details.second_factor and details.device.startswith("Firefox on Linux") and len(details.device) == 60
    )
    network.run(user, EndSession(user, session))
    refused("unauthenticated", network.run, user, command)


def test_ended_sessions_leave_no_details(network, user):
    for number in range(SESSIONS_PER_USER_MAX + 5):
        session = with_password(network, user)
        network.run(user, DescribeSession(user, session, str(number), b"d" * 9))
    rows = list(session_details.SESSION_DETAILS.scan(network.rows, user))
    assert len(rows) == SESSIONS_PER_USER_MAX
    network.run(user, EndOtherSessions(user, session))
    assert [key.session for key, _ in session_details.SESSION_DETAILS.scan(network.rows, user)] == [session]
    network.run(user, EndSession(user, session))
    network.run(user, DescribeSession(user, session, "late", b"d" * 9))
    assert not list(session_details.SESSION_DETAILS.scan(network.rows, user))
