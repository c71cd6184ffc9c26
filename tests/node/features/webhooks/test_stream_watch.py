"""Which webhooks an event of the network wakes, and that none misses anything when records were skipped."""

from cluster.partition.change_stream import StreamRecord
from node.features.webhooks.stream_watch import StreamWatch
from node.social import changes

ADA, BOB, EVE = 1, 2, 3


class Reader:
    def __init__(self, owner):
        self.owner, self.noted, self.is_lost = owner, [], False

    def note(self, partition, offset, kind):
        self.noted.append((partition, offset, kind))

    def read_again(self):
        self.is_lost = True


def record(partition, offset, change):
    return StreamRecord(partition, offset, changes.encode(change))


def joined(watch):
    readers = [Reader(owner) for owner in (ADA, BOB, EVE)]
    for reader in readers:
        watch.join(reader)
    return readers


def test_an_event_wakes_only_those_whom_it_may_concern():
    watch = StreamWatch(4)
    watch.installed(1, 5)
    ada, bob, eve = joined(watch)
    watch.changed([record(1, 5, changes.Liked(ADA, 9, BOB, 1)), record(1, 6, changes.Restricted(ADA))])
    watch.changed([record(2, 1, changes.Published(EVE, 9, 7)), record(1, 7, changes.Unliked(ADA, 9, BOB))])
    everybody = [(2, 1, "published")]
    assert ada.noted == bob.noted == [(1, 5, "liked"), *everybody] and eve.noted == everybody
    assert watch.ends == [1, 8, 2, 1]
    watch.leave(ada)
    watch.changed([record(2, 2, changes.Published(EVE, 9, 8))])
    assert len(ada.noted) == 2 and len(bob.noted) == 3


def test_readers_compare_their_positions_again_after_a_gap():
    watch = StreamWatch(4)
    ada, *_ = joined(watch)
    watch.changed([record(1, 1, changes.Restricted(ADA))])
    assert not ada.is_lost
    watch.changed([record(1, 9, changes.Restricted(ADA))])
    assert ada.is_lost and not ada.noted
    ada, *_ = joined(watch)
    watch.installed(1, 20)
    assert ada.is_lost and watch.ends[1] == 20
