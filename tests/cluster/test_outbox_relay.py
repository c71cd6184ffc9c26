"""The relay: order per pair, one batch per destination, and the handling of responses."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.partition.commands import MESSAGE_BYTES_MAX, MESSAGES_PER_DELIVER_MAX, Delivery, Message
from cluster.partition.outbox_relay import DELIVER_BYTES_MAX, QUEUED_MAX, TRIMS_PER_COMMAND_MAX, OutboxRelay


def message(source, destination, sequence, body=b""):
    return Message(destination, Delivery(source, sequence - 1, sequence, body))


def sequences(batch):
    destination, deliveries = batch
    return destination, [(delivery.source, delivery.sequence) for delivery in deliveries]


def trims(relay):
    return {source: list(cuts) for source, cuts in relay.trims()}


def test_an_empty_relay_has_no_batch():
    relay = OutboxRelay()
    assert relay.next_batch() is None
    assert relay.is_idle and not relay.is_full
    assert list(relay.trims()) == []


def test_one_batch_per_destination_is_in_progress():
    relay = OutboxRelay()
    relay.add([message(1, 5, 1), message(2, 6, 1), message(1, 5, 2)])
    assert sequences(relay.next_batch()) == (5, [(1, 1), (1, 2)])
    assert sequences(relay.next_batch()) == (6, [(2, 1)])
    relay.add([message(1, 5, 3)])
    assert relay.next_batch() is None
    relay.delivered(5, {1: 2})
    assert sequences(relay.next_batch()) == (5, [(1, 3)])
    assert relay.next_batch() is None
    assert trims(relay) == {1: [(5, 1), (5, 2)]}
    assert relay.queued == 2 and not relay.is_idle


def test_rejected_messages_are_repeated_before_later_ones():
    relay = OutboxRelay()
    relay.add([message(1, 5, n) for n in (1, 2, 3)] + [message(2, 5, 1)])
    relay.next_batch()
    relay.add([message(1, 5, 4)])
    relay.delivered(5, {1: 1})  # and no message of source 2
    assert relay.repeated == 3
    assert sequences(relay.next_batch()) == (5, [(1, 2), (1, 3), (2, 1), (1, 4)])
    relay.delivered(5, {1: 4, 2: 1})
    assert trims(relay) == {1: [(5, 1), (5, 2), (5, 3), (5, 4)], 2: [(5, 1)]}
    assert trims(relay) == {}
    assert relay.is_idle and relay.next_batch() is None


def test_a_batch_without_a_response_is_repeated():
    relay = OutboxRelay()
    relay.add([message(1, 5, n) for n in (1, 2)])
    first = relay.next_batch()
    relay.add([message(1, 5, 3)])
    relay.failed(5)
    again = relay.next_batch()
    assert again[1][:2] == first[1] and sequences(again) == (5, [(1, 1), (1, 2), (1, 3)])
    assert relay.next_batch() is None


def test_a_response_may_contain_other_cursors():
    relay = OutboxRelay()
    relay.add([message(1, 5, 1)])
    relay.next_batch()
    relay.delivered(5, {1: 9})  # accepted before a restart, with later ones
    assert trims(relay) == {1: [(5, 1)]}
    assert relay.is_idle


def test_batches_are_limited_in_number_and_bytes():
    relay = OutboxRelay()
    relay.add([message(1, 5, n) for n in range(1, 2 * MESSAGES_PER_DELIVER_MAX)])
    assert len(relay.next_batch()[1]) == MESSAGES_PER_DELIVER_MAX
    relay.add([message(1, 6, n, b"x" * MESSAGE_BYTES_MAX) for n in range(1, 30)])
    size = sum(len(delivery.body) for delivery in relay.next_batch()[1])
    assert DELIVER_BYTES_MAX <= size < DELIVER_BYTES_MAX + MESSAGE_BYTES_MAX


def test_returned_trims_are_repeated():
    relay = OutboxRelay()
    relay.add([message(1, 5, 1)])
    relay.next_batch()
    relay.delivered(5, {1: 1})
    ((source, cuts),) = relay.trims()
    assert relay.is_idle
    relay.return_trims(source, cuts)
    assert not relay.is_idle
    assert trims(relay) == {1: [(5, 1)]}


def test_trims_are_limited():
    relay = OutboxRelay()
    count = TRIMS_PER_COMMAND_MAX * 2 + 1
    relay.add([message(1, 5, n) for n in range(1, count + 1)])
    while (batch := relay.next_batch()) is not None:
        relay.delivered(5, {1: batch[1][-1].sequence})
    cuts = [len(cut) for source, cut in relay.trims() if source == 1]
    assert max(cuts) <= TRIMS_PER_COMMAND_MAX and sum(cuts) == count


@pytest.mark.slow
def test_the_relay_is_full_at_its_limit():
    relay = OutboxRelay()
    relay.add(message(1, 5, n) for n in range(1, QUEUED_MAX))
    assert not relay.is_full
    relay.add([message(1, 5, QUEUED_MAX)])
    assert relay.is_full
    relay.next_batch()
    relay.delivered(5, {1: 1})
    assert not relay.is_full


def test_waiters_are_woken_once_on_delivery():
    relay, woken = OutboxRelay(), []
    relay.add([message(1, 5, 1), message(1, 5, 2)])
    wakes = [lambda n=n: woken.append(n) for n in range(3)]
    assert relay.on_delivery((1, 5, 1), wakes[0])
    assert relay.on_delivery((1, 5, 1), wakes[1])
    assert relay.on_delivery((1, 5, 2), wakes[2])
    assert not relay.on_delivery((1, 5, 3), wakes[0])  # not queued
    relay.remove_waiter((1, 5, 1), wakes[1])
    relay.next_batch()
    relay.delivered(5, {1: 1})
    assert woken == [0]
    relay.remove_waiter((1, 5, 1), wakes[0])  # too late, which does no harm
    assert not relay.on_delivery((1, 5, 1), wakes[0])
    relay.remove_waiter((1, 5, 2), wakes[2])
    relay.next_batch()
    relay.delivered(5, {1: 2})
    assert woken == [0]


@pytest.mark.slow
@given(st.data())
def test_every_message_arrives_in_order_with_any_responses(data):
    relay = OutboxRelay()
    sent = {(source, destination): 0 for source in (1, 2) for destination in (5, 6)}
    taken = dict.fromkeys(sent, 0)
    under_way = {}
    for _ in range(data.draw(st.integers(1, 40))):
        event = data.draw(st.sampled_from(["send", "take batch", "answer", "fail"]))
        if event == "send":
            pair = data.draw(st.sampled_from(sorted(sent)))
            sent[pair] += 1
            relay.add([message(*pair, sent[pair])])
        elif event == "take batch":
            batch = relay.next_batch()
            if batch is not None:
                assert batch[0] not in under_way and batch[1]
                under_way[batch[0]] = batch[1]
        elif under_way:
            destination = data.draw(st.sampled_from(sorted(under_way)))
            batch = under_way.pop(destination)
            if event == "fail":
                relay.failed(destination)
                continue
            relay.delivered(destination, take_some(data, destination, batch, taken))
    while under_way or (batch := relay.next_batch()) is not None:
        if under_way:
            batch = under_way.popitem()
        relay.delivered(batch[0], take_some(None, *batch, taken))
    assert taken == sent
    assert sum(len(cuts) for _, cuts in relay.trims()) == sum(sent.values())
    assert relay.is_idle


def take_some(data, destination, batch, taken):
    """The destination accepts all messages, or the first few, only in order."""
    most = len(batch) if data is None else data.draw(st.integers(0, len(batch)))
    cursors = {}
    for delivery in batch[:most]:
        pair = (delivery.source, destination)
        assert delivery.sequence <= taken[pair] + 1, "a message overtook another of its pair"
        taken[pair] = max(taken[pair], delivery.sequence)
        cursors[delivery.source] = taken[pair]
    return cursors
