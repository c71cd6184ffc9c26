"""The choice of the survivor that continues a group, and the takeover by its Raft core."""

import pytest

from cluster.members.survivors import Takeover, takeover
from cluster.partition.commands import SkipMessages
from cluster.partition.keys import INBOX_CURSORS, InboxCursorKey
from cluster.raft.ready import ChangeRefused, LogSummary
from tests.cluster.bank_machine import encode
from tests.cluster.cluster_fixture import PARTITIONS, add, formed

A, B, C, D, E = (bytes([letter]) * 16 for letter in b"abcde")


def log(commit, last, terms=((0, 1),), term=4, voters=(A, B, C)):
    return LogSummary(7, term, commit, last, terms, voters)


def test_a_group_with_a_majority_is_left_alone():
    assert takeover({A: log(5, 9), B: log(5, 5), D: log(3, 3)}) is None


def test_the_newest_log_continues_even_if_it_is_that_of_a_learner():
    assert takeover({A: log(5, 6, term=9), D: log(8, 8), E: log(7, 7)}) == Takeover(D, 10)
    assert takeover({A: log(5, 9), D: log(8, 8)}).node == A


def test_of_equal_logs_a_voter_is_preferred_and_an_edge_node_is_last():
    assert takeover({A: log(5, 5), D: log(5, 5)}).node == A
    assert takeover({D: log(5, 5), E: log(5, 5)}, edges={E}).node == D


def test_a_log_that_lacks_a_committed_entry_is_not_chosen_for_its_later_term():
    assert takeover({A: log(1, 2, ((1, 1), (2, 3))), D: log(2, 2, ((2, 2),))}).node == D


def test_the_members_in_the_newest_log_decide_whether_there_is_a_majority():
    assert takeover({A: log(5, 6, voters=(A, B, C, D)), B: log(5, 5)}).node == A


@pytest.mark.slow
async def test_the_newest_survivor_takes_over_and_the_others_follow(tmp_path):
    async with formed(tmp_path, 4, voters=3) as cluster:
        first, second, voter, learner = cluster.nodes
        await first.router.execute(0, add(10))
        await cluster.level()
        with pytest.raises(ChangeRefused, match="has a majority"):
            await learner.engine.take_over({0: 99}, [node.me for node in cluster.nodes])
        for other in (first, second, learner):
            await cluster.network.cut(voter, other)
        await first.router.execute(0, add(5))
        await cluster.until(lambda: learner.balance(0) == 15)
        await cluster.stop(first)
        await cluster.stop(second)
        cluster.network.join(voter, learner)

        logs = {node.me: await node.engine.log_summaries() for node in cluster.living}
        for partition in range(PARTITIONS):
            chosen = takeover({node: summaries[partition] for node, summaries in logs.items()})
            node = next(node for node in cluster.living if node.me == chosen.node)
            assert partition != 0 or node is learner
            await node.engine.take_over({partition: chosen.term}, list(logs))
        await cluster.agreed()
        await voter.router.execute(0, encode(["give", 1, 3]))
        await cluster.until(lambda: [node.balances()[:2] for node in cluster.living] == [[12, 3]] * 2)
        assert voter.engine.head(0).incarnation == 2

        for sequence in (7, 5):
            await voter.router.execute_repeatable(2, SkipMessages(((0, sequence),)))
        await voter.router.visible(2)
        with voter.router.read() as rows:
            assert INBOX_CURSORS.get(rows, InboxCursorKey(2, 0)).sequence == 7
