"""Readers ask few nodes, and wait only once for one that is frozen."""

import pytest
import trio

from cluster.peers.errors import PeerSilent
from cluster.peers.messages import FoundRows, Notices
from cluster.peers.row_messages import Found, Notice, Wanted
from cluster.replication.holdings import Holdings
from cluster.row_cache.fetcher import FIRST_TIMEOUT_S, Fetcher

TEAM = (b"x", b"y", b"z")
PARTITIONS = range(1, 7)


class Team:
    """The links to three nodes that hold the same partitions, and lead them in turn."""

    def __init__(self, frozen):
        self.frozen, self.calls = frozen, []
        holdings = Holdings()
        holdings.update(PARTITIONS, dict.fromkeys(PARTITIONS, TEAM))
        self.fetcher = Fetcher(b"me", holdings, 1 << 20)
        self.fetcher.links = self
        for partition in PARTITIONS:
            self.fetcher.receive(
                TEAM[partition % 3], Notices([(partition, 1, 5)], [Notice(partition, 5, 5, 1)])
            )

    def reachable(self, _node):
        return True

    async def call(self, node, request, *, deadline_s):
        self.calls.append(node)
        if node == self.frozen:
            await trio.sleep(deadline_s)
            raise PeerSilent
        return FoundRows([Found(5) for _ in request.wanted])


@pytest.mark.parametrize(("contacted", "calls"), [(None, 3), ([], 1)])
async def test_a_reader_that_accepts_later_moments_asks_one_node_of_a_team(contacted, calls):
    team = Team(None)
    answers = await team.fetcher.fetch(
        [Wanted(partition, 5) for partition in PARTITIONS], contacted=contacted
    )
    assert (len(answers), len(team.calls)) == (len(PARTITIONS), calls)


async def test_a_frozen_node_delays_only_one_round(autojump_clock):
    team, contacted = Team(b"x"), [b"x"]
    for partition in (1, 2, 4, 5):
        await team.fetcher.fetch([Wanted(partition, 5)], contacted=contacted)
    assert (team.calls.count(b"x"), trio.current_time()) == (1, FIRST_TIMEOUT_S)
