"""Retired accounts, and the time of the last sign-in, in the state machine."""

import pytest

from cluster.partition.commands import Refused
from node.features.accounts.commands import Suspend, Unsuspend
from node.features.accounts.last_sign_in_rows import LAST_SIGN_INS, LastSignInKey, last_sign_in_ms
from node.features.accounts.pause_commands import RetireAccount
from node.features.accounts.session_commands import EndSession, Opened, OpenSession, ResetPassword
from node.features.deletion.commands import DeleteAccount
from node.social.people import check_session, credential
from tests.node.features.posts.test_drafts import create, publish_scheduled

HOUR_MS = 3_600_000


def sign_in(network, user):
    command = OpenSession(user, credential(network.rows, user).changed_ms, bytes(32), network.now + HOUR_MS)
    return network.run(user, command, Opened).session


def test_only_reinstating_ends_a_retirement(network, ann):
    session = sign_in(network, ann)
    network.run(ann, RetireAccount(ann, is_retired=True))
    assert check_session(network.rows, ann, session, network.now) is None
    for command in (ResetPassword(ann, "another"), Suspend(ann), Unsuspend(ann)):
        network.run(ann, command)
    with pytest.raises(Refused, match="retired"):
        sign_in(network, ann)
    network.run(ann, RetireAccount(ann, is_retired=False))
    assert check_session(network.rows, ann, sign_in(network, ann), network.now)


def test_posts_that_were_due_meanwhile_stay_drafts(network, ann):
    early, late = (
        create(network, ann, network.ready_medium(ann), publish_at_ms=network.now + hours * HOUR_MS)
        for hours in (1, 3)
    )
    network.run(ann, RetireAccount(ann, is_retired=True))
    network.now += 2 * HOUR_MS
    publish_scheduled(network, ann)
    network.run(ann, RetireAccount(ann, is_retired=False))
    assert publish_scheduled(network, ann) == 0
    network.now += 2 * HOUR_MS
    publish_scheduled(network, ann)
    assert network.row(early).more.draft and network.row(late).published


def test_the_last_sign_in_outlasts_its_session_but_not_the_account(network, ann):
    network.now += HOUR_MS
    session = sign_in(network, ann)
    signed_in_ms = last_sign_in_ms(network.rows, ann)
    network.now += HOUR_MS
    network.run(ann, EndSession(ann, session))
    assert last_sign_in_ms(network.rows, ann) == signed_in_ms > network.now - 2 * HOUR_MS
    network.run(ann, DeleteAccount(ann))
    assert not LAST_SIGN_INS.has(network.rows, LastSignInKey(ann))
