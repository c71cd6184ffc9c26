"""The order of deliveries and the times of further attempts, with a clock of the test."""

from base64 import b64decode

from hypothesis import given
from hypothesis import strategies as st

from node.features.webhooks.commands import FAILING, UNDELIVERED_MAX
from node.features.webhooks.schedule import (
    DOWN_AFTER,
    GIVE_UP_MS,
    PARALLEL_MAX,
    PAUSE_MS,
    POSTPONE_MS,
    PROBE_MS_MAX,
    RETRY,
    RecordPosition,
    Schedule,
)
from node.features.webhooks.signing import signature
from node.social.webhook_rows import WebhookState

NOW = 10**12
HOUR_MS = 3_600_000


def empty(logs=1):
    return WebhookState(0, 0, (0,) * logs, 0, 0, 0, 0)


def with_records(*keys, state=None):
    """A schedule with one record per key, in order."""
    schedule = Schedule(state or empty(), ())
    for offset, key in enumerate(keys):
        schedule.add(RecordPosition(0, offset), key)
        schedule.next[0] = offset + 1
    return schedule


def started(schedule, now=NOW):
    found = []
    while (place := schedule.start(now)) is not None:
        found.append(place.offset)
    return found


def reloaded(schedule, state=None):
    """The schedule of the next leader, from what was saved."""
    saved = schedule.to_save()
    schedule.saved(saved)
    rows = [(place.log, place.offset, row) for place, row in schedule._rows.items()]
    state = WebhookState(1, 0, saved.positions, schedule.failures, schedule.failing_ms, 0, 0)
    return Schedule(state, rows)


def test_the_signature_is_that_of_the_specification():
    """The example with which the libraries for webhooks are tested."""
    secret = b64decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
    found = signature(secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1614265330, b'{"test": 2432232314}')
    assert found == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_records_with_the_same_key_are_sent_one_after_the_other():
    schedule = with_records(1, 2, 1, 1, 3)
    assert started(schedule) == [0, 1, 4]
    schedule.delivered(RecordPosition(0, 0))
    assert started(schedule) == [2]
    assert not schedule.failed(RecordPosition(0, 2), NOW, "status 500")
    assert started(schedule) == []
    assert schedule.next_ms() == NOW + RETRY.first_ms
    assert started(schedule, NOW + RETRY.first_ms) == [2]


def test_only_some_records_are_sent_at_the_same_time():
    schedule = with_records(*range(50))
    assert len(started(schedule)) == PARALLEL_MAX and schedule.next_ms() is None


def test_a_record_is_given_up_after_a_day_and_the_next_one_follows():
    schedule, now, attempts = with_records(1, 1), NOW, 0
    while started(schedule, now):
        attempts += 1
        if schedule.failed(RecordPosition(0, 0), now, "status 400"):
            break
        schedule.add(
            RecordPosition(0, 100 + attempts), 100 + attempts
        )  # others arrive, so the receiver is not down
        assert started(schedule, now) == [100 + attempts]
        schedule.delivered(RecordPosition(0, 100 + attempts))
        now = schedule.next_ms()
    assert GIVE_UP_MS <= now - NOW < GIVE_UP_MS + 4 * HOUR_MS and 8 <= attempts <= 16
    assert [one.reason for one in schedule.to_save().given_up] == ["status 400"]
    assert started(schedule, now) == [1]


def test_a_receiver_that_is_down_gets_few_attempts_and_is_paused_after_days():
    schedule, now, attempts = with_records(*range(100)), NOW, 0
    while not schedule.paused:
        for offset in started(schedule, now):
            attempts += 1
            schedule.failed(RecordPosition(0, offset), now, "ConnectError")
        now = schedule.next_ms() or now
        assert now - NOW <= PAUSE_MS + PROBE_MS_MAX
    assert schedule.paused == FAILING and now - NOW >= PAUSE_MS
    assert attempts < 400
    assert len(schedule.to_save().given_up) < 40


def test_a_record_that_this_node_cannot_read_counts_as_no_failure():
    schedule = with_records(1, 1, 2)
    assert started(schedule) == [0, 2]
    schedule.postpone(RecordPosition(0, 0), NOW)
    assert started(schedule) == [] and (schedule.failures, schedule.failing_ms) == (0, 0)
    assert schedule.to_save().positions == (0,)
    assert started(schedule, NOW + POSTPONE_MS) == [0]


def test_everything_is_sent_at_once_when_the_receiver_is_back():
    schedule = with_records(*range(PARALLEL_MAX))
    for offset in started(schedule):
        schedule.failed(RecordPosition(0, offset), NOW, "status 503")
    assert schedule.is_down and schedule.next_ms() == NOW + RETRY.first_ms
    (first,) = started(schedule, NOW + RETRY.first_ms)
    schedule.delivered(RecordPosition(0, first))
    assert len(started(schedule, NOW + RETRY.first_ms)) == PARALLEL_MAX - 1


def test_the_next_leader_continues_where_the_last_one_saved():
    schedule = with_records(1, 2, 1, 3, 4)
    assert started(schedule) == [0, 1, 3, 4]
    schedule.failed(RecordPosition(0, 0), NOW, "status 500")
    schedule.delivered(RecordPosition(0, 1))
    schedule.delivered(RecordPosition(0, 4))  # 3 is still under way
    after = reloaded(schedule)
    assert after.next == [3]  # 0 and 2 have rows, so they are not read again
    assert started(after, NOW) == []
    for offset, key in ((3, 3), (4, 4)):
        after.add(RecordPosition(0, offset), key)
    assert started(after, NOW + RETRY.first_ms) == [3, 4, 0]
    after.delivered(RecordPosition(0, 0))
    assert started(after, NOW + RETRY.first_ms) == [2]


def test_a_dead_letter_that_is_retried_does_not_move_the_position_back():
    schedule = with_records(1, state=WebhookState(0, 0, (0,), 0, 0, 0, 0))
    (first,) = started(schedule)
    schedule.failed(RecordPosition(0, first), NOW, "status 400")
    after = reloaded(schedule)
    after.next[0] = 500
    assert after.to_save().positions == (500,)


@given(st.lists(st.tuples(st.integers(0, 3), st.integers(0, 4), st.booleans()), max_size=60))
def test_whatever_fails_each_key_stays_in_order_and_nothing_is_lost(steps):
    """Records arrive, are delivered or fail, and leaders change, in any order."""
    schedule, now, sent, known = with_records(), NOW, {}, {}
    offset = 0
    for key, count, succeeds in steps:
        for _ in range(count):
            schedule.add(RecordPosition(0, offset), key)
            known[offset] = key
            offset += 1
            schedule.next[0] = offset
        assert schedule.room >= UNDELIVERED_MAX - offset
        for place in [RecordPosition(0, one) for one in started(schedule, now)]:
            if succeeds:
                sent.setdefault(known[place.offset], []).append(place.offset)
                schedule.delivered(place)
            else:
                schedule.failed(place, now, "")
        now += 1000
        if count == 4:
            schedule = reloaded(schedule)
            for again in range(schedule.next[0], offset):
                schedule.add(RecordPosition(0, again), known[again])
            schedule.next[0] = offset
    for _ in range(10 * offset + 10 * DOWN_AFTER):
        now += PROBE_MS_MAX
        for one in started(schedule, now):
            sent.setdefault(known[one], []).append(one)
            schedule.delivered(RecordPosition(0, one))
    assert sorted({one for places in sent.values() for one in places}) == list(range(offset))
    for places in sent.values():
        assert list(dict.fromkeys(places)) == sorted(set(places))
