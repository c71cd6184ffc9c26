"""What nodes propose to take from a queue."""

from node.features.topics.queue_taker import runs
from node.features.topics.state.queues import Available, Taken, TakeRecords
from tests.node.features.topics.test_queues import HOLD_MS, Workers


def test_gaps_between_records_are_passed_over(network, ann):
    """Compaction leaves gaps, and topics of the site have them for what a reader may not see."""
    assert runs([]) == ()
    found = runs([(0, 5), (0, 6), (0, 90), (1, 7), (0, 91)])
    assert found == (Available(0, 5, 7), Available(0, 90, 91), Available(1, 7, 8), Available(0, 91, 92))
    queue = Workers(network, ann).queue

    def take(count):
        taken = network.run(ann, TakeRecords(ann, queue, count, HOLD_MS, 5, found), tuple[Taken, ...])
        return [(one.log, one.offset) for one in taken]

    assert [take(1), take(2), take(9)] == [[(0, 5)], [(0, 6), (0, 90)], [(1, 7), (0, 91)]]
