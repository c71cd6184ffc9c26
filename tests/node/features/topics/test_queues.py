"""Work queues in the state machine: one holder per record, retries, dead letters."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.partition import commands
from cluster.partition.commands import Accepted, Declined, Refused
from cluster.partition.keys import DEAD_LETTERS
from node.features.topics.state import queues
from node.features.topics.state.offsets import CommitOffsets, ResetGroup
from node.features.topics.state.queues import (
    UNFINISHED_RECORDS,
    Available,
    FinishRecords,
    Held,
    OpenQueue,
    Taken,
    TakeRecords,
    read,
)
from storage.ids import partition_of
from tests.node.social.media_fixture import MediaNetwork
from tests.node.social.social_fixture import refused

TOPIC = 77
HOLD_MS = 60_000


class Workers:
    """A queue of `user` over two partitions with some records."""

    def __init__(self, network, user, records=(10, 10)):
        self.network, self.user, self.records = network, user, records
        self.queue = network.run(user, OpenQueue(user, TOPIC, "photos", "resize", ()), int)

    def take(self, count, attempts_max=3):
        available = tuple(Available(log, 0, after) for log, after in enumerate(self.records))
        command = TakeRecords(self.user, self.queue, count, HOLD_MS, attempts_max, available)
        return list(self.network.run(self.user, command, tuple[Taken, ...]))

    def finish(self, *taken, result="done", delay_ms=0, reason=""):
        held = tuple(Held(one.log, one.offset, one.at_ms) for one in taken)
        command = FinishRecords(self.user, self.queue, held, result, delay_ms, reason)
        return self.network.run(self.user, command, tuple[Held, ...])

    def letters(self):
        home = partition_of(self.user)
        return {key.number: letter for key, letter in DEAD_LETTERS.scan(self.network.rows, home)}

    def retry(self, letter):
        home, network = partition_of(self.user), self.network
        return network.apply(
            home, commands.RetryDeadLetter(network.now, network.level, bytes(16), letter)
        ).outcome


@pytest.fixture
def workers(network, ann):
    return Workers(network, ann)


def places(taken):
    return [(one.log, one.offset) for one in taken]


def test_records_are_confirmed_in_any_order(workers, network):
    taken = workers.take(12)
    assert places(taken) == [(0, offset) for offset in range(10)] + [(1, 0), (1, 1)]
    assert workers.finish(*reversed(taken[3:])) == ()
    assert read(network.rows, workers.queue).unfinished == 3
    assert places(workers.take(2)) == [(1, 2), (1, 3)]
    again = Held(*places(taken[3:4])[0], taken[3].at_ms)
    assert workers.finish(taken[3]) == (again,)


def test_what_nobody_confirms_in_time_comes_back_and_old_ids_are_void(workers, network):
    (late,) = workers.take(1)
    assert (0, 0) not in places(workers.take(5))
    network.now += HOLD_MS
    (again,) = workers.take(1)
    assert (again.offset, again.attempts) == (0, 2)
    assert len(workers.finish(late)) == 1
    assert workers.finish(again) == ()


def test_a_record_can_be_retried_later(workers, network):
    workers.records = (1, 0)
    (one,) = workers.take(1)
    workers.finish(one, result="retry", delay_ms=500)
    refused("unavailable", workers.take, 1)
    assert len(workers.finish(one)) == 1
    network.now += 500
    (again,) = workers.take(1)
    assert again.attempts == 2
    workers.finish(again, result="release")
    assert workers.take(1)[0].attempts == 2


@pytest.mark.parametrize("how", ["given up", "no attempts left"])
def test_a_failed_record_becomes_a_dead_letter_which_admins_retry(workers, network, how):
    workers.records = (2, 0)
    one, _ = workers.take(2, attempts_max=1)
    if how == "given up":
        workers.finish(one, result="give_up", reason="not a photo")
    else:
        network.now += HOLD_MS
        assert workers.take(2, attempts_max=1) == []
    network.settle()
    letters = workers.letters()
    assert "work queue resize of topic photos: record 0 of partition 0 was given up" in letters[1].detail
    assert isinstance(workers.retry(1), Accepted)
    assert 1 not in workers.letters()
    (again,) = workers.take(1)
    assert (again.offset, again.attempts) == (0, 1)
    workers.finish(again, result="give_up")
    network.settle()
    assert len(workers.letters()) == len(letters)
    assert isinstance(workers.retry(1), Declined)


def test_the_number_of_dead_letters_is_limited(workers, network, monkeypatch):
    monkeypatch.setattr(queues, "LETTERS_MAX", 2)
    workers.finish(*workers.take(5), result="give_up")
    network.settle()
    assert len(workers.letters()) == 2 and read(network.rows, workers.queue).unfinished == 3
    network.now += queues.LETTER_DELAY_MS
    assert len(workers.take(3)) == 3


def test_a_queue_with_many_unfinished_records_hands_out_no_new_ones(workers, monkeypatch):
    monkeypatch.setattr(queues, "UNFINISHED_MAX", 4)
    taken = workers.take(5)
    assert len(taken) == 4
    assert "finish some first" in refused("conflict", workers.take, 1)
    workers.finish(taken[0])
    assert len(workers.take(5)) == 1


def test_a_reset_queue_begins_anew(workers, network, ann, bob):
    (one,) = workers.take(1)
    refused("conflict", network.run, ann, CommitOffsets(ann, workers.queue, "", 0, ()))
    refused("not_found", network.run, bob, FinishRecords(bob, workers.queue, (), "done"))
    before, workers.queue = workers.queue, network.run(ann, ResetGroup(ann, workers.queue, ()), int)
    assert places(workers.take(1)) == [(0, 0)]
    network.settle()
    assert not list(UNFINISHED_RECORDS.scan(network.rows, before))
    assert len(workers.finish(one)) == 1


@pytest.mark.slow
@settings(max_examples=60, deadline=None)
@given(
    st.lists(
        st.tuples(
            st.sampled_from(["take", "done", "retry", "release", "give_up", "wait", "letters"]),
            st.integers(0, 5),
        ),
        max_size=50,
    )
)
def test_whatever_workers_do_each_record_has_one_holder_and_none_is_lost(steps):
    network = MediaNetwork()
    workers = Workers(network, network.sign_up("ann", 3), records=(6, 3))
    held, finished = {}, []
    for action, number in steps:
        if action == "take":
            try:
                taken = workers.take(number + 1)
            except Refused as refusal:
                assert refusal.code == "unavailable"
                continue
            for one in taken:
                before = held.get((one.log, one.offset))
                assert before is None or before.at_ms <= network.now
                held[one.log, one.offset] = one
        elif action == "wait":
            network.now += number * HOLD_MS // 4
        elif action == "letters":
            network.settle()
            for letter in workers.letters():
                workers.retry(letter)
        elif held:
            place = sorted(held)[number % len(held)]
            if not workers.finish(held[place], result=action):
                del held[place]
                finished += [place] if action == "done" else []
    assert len(finished) == len(set(finished))
    for _ in range(30):  # at the end, every record was confirmed exactly once
        network.settle()
        for letter in workers.letters():
            workers.retry(letter)
        network.now += HOLD_MS
        try:
            taken = workers.take(9)
        except Refused:
            break
        finished += places(taken)
        assert workers.finish(*taken) == ()
    assert sorted(finished) == [(0, offset) for offset in range(6)] + [(1, offset) for offset in range(3)]
    assert read(network.rows, workers.queue).unfinished == 0
