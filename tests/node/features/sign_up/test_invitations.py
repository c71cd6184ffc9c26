"""Invitations admit exactly as many accounts as they allow, also with concurrent, repeated and lost
requests."""

import pytest

from node.features.accounts.commands import SignedUp, SignUp
from node.features.sign_up.invitation_commands import (
    GRACE_MS,
    HOLD_MS,
    INVITATION_USES,
    INVITATIONS_MAX,
    USES_MAX,
    Held,
    HoldInvitation,
    InvitationUsed,
    Made,
    MakeInvitation,
    ReleaseInvitation,
    RevokeInvitation,
    SignUpInvited,
    find,
    list_all,
)
from node.social.keys import SITE_PARTITION
from node.social.records import USERS
from tests.node.social.social_fixture import DAY_MS, SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


def invite(network, uses=1, days=7, **more):
    ends = network.now + days * DAY_MS if days else 0
    return network.run_in(SITE_PARTITION, MakeInvitation(0, uses, ends, **more), Made).invitation


def hold(network, invitation, attempt):
    return network.run(invitation, HoldInvitation(invitation, attempt.ljust(16, b"\0")), Held)


def sign_up(network, invitation, name, held, partition=3):
    attempt = name.encode().ljust(16, b"\0")
    command = SignUpInvited(SignUp(name, "", "$", b"", 0), invitation, attempt, held)
    return network.run_in(partition, command, SignedUp).user


def test_an_invitation_for_one_use_creates_one_account(network):
    invitation = invite(network)
    held = hold(network, invitation, b"ada")
    refused("invitation_used", hold, network, invitation, b"ben")
    ada = sign_up(network, invitation, "ada", held)
    network.settle()
    row = find(network.rows, invitation)
    assert (row.taken, row.used) == (1, 1)
    assert [use.user for _, use in INVITATION_USES.scan(network.rows, invitation)] == [ada]
    refused("invitation_used", hold, network, invitation, b"ben")
    assert hold(network, invitation, b"ada") is not None  # a repeated request gets the same answer
    assert find(network.rows, invitation).taken == 1


def test_a_failed_sign_up_does_not_use_up_the_invitation(network):
    invitation = invite(network)
    hold(network, invitation, b"ada")
    network.run(invitation, ReleaseInvitation(invitation, b"ada".ljust(16, b"\0")))
    network.run(invitation, ReleaseInvitation(invitation, b"ada".ljust(16, b"\0")))
    held = hold(network, invitation, b"ben")
    network.now += HOLD_MS + GRACE_MS + 1  # the node that handled ben's request has died
    refused("invitation_expired", sign_up, network, invitation, "ben", held)
    sign_up(network, invitation, "cleo", hold(network, invitation, b"cleo"))
    network.settle()
    assert (find(network.rows, invitation).taken, find(network.rows, invitation).used) == (1, 1)


def test_a_late_message_counts_once(network):
    invitation = invite(network, uses=2)
    held = hold(network, invitation, b"ada")
    sign_up(network, invitation, "ada", held)
    network.run(invitation, ReleaseInvitation(invitation, b"ada".ljust(16, b"\0")))
    network.settle()
    assert (find(network.rows, invitation).taken, find(network.rows, invitation).used) == (1, 1)
    assert InvitationUsed.__struct_config__.tag == 210


def test_expired_and_revoked_invitations_admit_nobody(network):
    short, gone, for_ever = invite(network, days=1), invite(network), invite(network, days=0, role="admin")
    network.run(gone, RevokeInvitation(gone))
    network.now += DAY_MS
    refused("invitation_expired", hold, network, short, b"ada")
    refused("invitation_unknown", hold, network, gone, b"ada")
    refused("invitation_unknown", hold, network, gone + 1, b"ada")
    refused("not_found", network.run, gone, RevokeInvitation(gone + 1))
    ada = sign_up(network, for_ever, "ada", hold(network, for_ever, b"ada"))
    assert USERS.get(network.rows, USERS.key(ada)).role == "admin"


@pytest.mark.slow
def test_invalid_and_too_many_invitations_are_refused(network):
    for uses, days in ((0, 1), (USES_MAX + 1, 1), (1, 400), (1, -1)):
        refused("invalid_field", invite, network, uses, days)
    refused("invalid_field", invite, network, note="x" * 101)
    refused("invalid_field", invite, network, role="king")
    first = invite(network)
    for _ in range(INVITATIONS_MAX - 1):
        invite(network)
    refused("conflict", invite, network)
    hold(network, first, b"ada")
    network.run(first, RevokeInvitation(first))
    newest = invite(network)
    found = list_all(network.rows)
    assert len(found) == INVITATIONS_MAX and found[0][0] == newest and find(network.rows, first) is None
    assert not list(INVITATION_USES.scan(network.rows, first))
