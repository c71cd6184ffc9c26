"""Decisions are bounded, and an approval is used once and in time."""

import pytest

from node.features.terminal_sign_in.commands import (
    DECISIONS_MAX,
    DecideTerminal,
    UseTerminalApproval,
)
from node.features.terminal_sign_in.rows import CLOSED, TerminalDecision
from tests.node.social.social_fixture import refused

DIGEST = bytes(16)


def test_the_first_decision_counts_and_is_used_once(network, ann, bob):
    until_ms = network.now + 600_000
    approve = DecideTerminal(until_ms, DIGEST, TerminalDecision(ann, 1))
    use = UseTerminalApproval(until_ms, DIGEST)
    refused("link_ended", network.run, ann, use)
    network.run(ann, approve)
    network.run(ann, approve)  # a double click
    refused("link_ended", network.run, ann, DecideTerminal(until_ms, DIGEST, TerminalDecision(bob, 1)))
    network.run(ann, use)
    refused("link_ended", network.run, ann, approve)
    refused("link_ended", network.run, ann, use)


@pytest.mark.slow
def test_decisions_are_bounded_and_expire(network, ann):
    until_ms = network.now + 600_000
    for number in range(DECISIONS_MAX):
        network.run(ann, DecideTerminal(until_ms, number.to_bytes(16), TerminalDecision(ann, 1)))
    later = DecideTerminal(until_ms + 600_000, DIGEST, CLOSED)
    refused("conflict", network.run, ann, later)
    network.now = until_ms
    refused("link_ended", network.run, ann, UseTerminalApproval(until_ms, DIGEST))
    network.run(ann, later)
    refused("link_ended", network.run, ann, DecideTerminal(until_ms, DIGEST, CLOSED))
