"""Retries, positions and chores of deliveries, with a fake clock."""

from itertools import pairwise

import pytest

from cluster.partition.keys import STREAMS
from node.features.deletion.commands import DeleteAccount
from node.features.federation import delivery_commands as deliveries
from node.features.federation.actor_commands import StoreKey
from node.features.federation.delivery.schedule import QUEUED_MAX, SUSPECT_MS, Entry, Schedule, outcome_of
from node.features.federation.delivery_commands import NO_STATUS, Position, ServerStatus
from node.features.federation.rows import DELETIONS, LocalActor, local_actor
from node.features.follows.commands import Follow, Followed, Unfollow
from node.runtime.guarded_client import retry_after_s
from node.social import changes
from node.social.validation import DAY_MS
from storage.ids import partition_of

HOST, INBOX, START = "a.example", "https://a.example/inbox", 1000


def scheduled(*offsets):
    schedule = Schedule()
    for offset in offsets:
        schedule.add(HOST, NO_STATUS, 0, Entry(offset, START), is_read=True)
    return schedule, schedule.servers[HOST], schedule.servers[HOST].next_lane()


def test_a_lane_that_needs_an_unreachable_partition_lets_the_others_pass():
    schedule, server, oldest = scheduled(1)
    schedule.add(HOST, NO_STATUS, 7, Entry(1, START + 1), is_read=True)
    assert (server.next_lane(), server.next_lane({oldest}).partition) == (oldest, 7)


@pytest.mark.parametrize("status", [200, 202, 301, 400, 401, 403, 404, 408, 410, 429, 500, 501, 502, 503])
def test_only_temporary_errors_are_repeated(status):
    schedule, _, lane = scheduled(1)
    is_done = schedule.answered(HOST, lane, INBOX, outcome_of(status), START)
    assert is_done is (status not in (401, 408, 429, 500, 502, 503))


def test_a_server_is_given_up_after_a_week_until_it_sends_something():
    (schedule, server, lane), times = scheduled(1), [START]
    while server.lanes:
        schedule.answered(HOST, lane, INBOX, outcome_of(503), times[-1])
        times.append(server.retry_ms)
    assert times[1] == START + 2000 and round(times[16] / DAY_MS) == 2
    assert 7 * DAY_MS <= times[-2] - START < 7.3 * DAY_MS
    schedule.remove(HOST)
    schedule.add(HOST, server.status, 0, Entry(2, times[-1]), is_read=True)
    assert schedule.servers == {}
    back = server.status.merged(ServerStatus(received_ms=times[-1]))
    schedule.add(HOST, back, 0, Entry(3, times[-1]), is_read=True)
    assert schedule.servers[HOST].next_lane().first.offset == 3


@pytest.mark.parametrize(("asked_ms", "pause_ms"), [(0, 10_000), (900_000, 900_000)])
def test_a_sign_of_life_ends_a_pause_but_not_a_retry_after(asked_ms, pause_ms):
    schedule, server, lane = scheduled(1)
    for _ in range(8):
        schedule.answered(HOST, lane, INBOX, outcome_of(429, asked_ms), START)
    schedule.learn(HOST, ServerStatus(received_ms=START + 1))
    assert server.retry_ms == START + pause_ms


def test_retry_after_is_seconds_or_a_date():
    texts = "120", "Thu, 01 Jan 1970 00:01:00 GMT", "soon", "", "-5"
    assert [retry_after_s({"retry-after": text}, 1) for text in texts] == [120, 59, 0, 0, 0]


@pytest.mark.parametrize(("offsets", "is_dropped"), [((1,), False), ((1, 2), True)])
def test_an_activity_that_breaks_a_server_holds_up_others_for_an_hour(offsets, is_dropped):
    schedule, _, lane = scheduled(*offsets)
    assert not schedule.answered(HOST, lane, INBOX, outcome_of(500), START)
    assert schedule.answered(HOST, lane, INBOX, outcome_of(500), START + SUSPECT_MS) is is_dropped


def test_only_a_lagging_server_has_a_position_and_its_queue_is_bounded():
    schedule, _, lane = scheduled(*range(5, 1000))
    assert (len(lane.queue), lane.unread.offset) == (QUEUED_MAX, 5 + QUEUED_MAX)
    assert schedule.positions(0, 1000, START) == (5, {})
    schedule.answered(HOST, lane, INBOX, outcome_of(503), START)
    schedule.add("b.example", NO_STATUS, 0, Entry(900, START), is_read=True)
    assert schedule.positions(0, 1000, START) == (900, {HOST: Position(5, START)})


def test_an_earlier_leader_cannot_save(network):
    saves = [deliveries.SavePositions(0, offset, ()) for offset in (5, 9)]
    assert [network.run_in(0, save, bool) for save in saves] == [True, False]


def test_a_follow_is_repeated_with_growing_pauses_and_all_rows_end(network, ann):
    author = network.sign_up("sam", private=True)
    home = partition_of(author)
    network.run(author, Follow(author, ann), Followed)
    network.run(author, deliveries.NoteSent(author, ann, 1))

    def do_next_chore():
        network.now = deliveries.next_chore_ms(network.rows, home)
        network.run_in(home, deliveries.DoChores(), int)

    for _ in range(8):
        do_next_chore()
    records = ((row.at_ms, changes.decode(row.body)) for _, row in STREAMS.scan(network.rows, home))
    times = [at_ms for at_ms, change in records if change == changes.ForServers("follow", ann, author)]
    assert [round((later - at) / 3_600_000) for at, later in pairwise(times)] == [1, 6, 36, 216]

    network.run(author, Unfollow(author, ann))
    network.run(author, deliveries.NoteDeletion(author + 1, 7))
    network.run(author, StoreKey(author, "public", b"secret"))
    network.run(author, DeleteAccount(author))
    network.run(author, deliveries.ForgetLater(author))
    for _ in range(3):
        do_next_chore()
    assert [
        row
        for table in (deliveries.SENT, deliveries.CHORES, DELETIONS)
        for row in table.scan(network.rows, home)
    ] == []
    assert local_actor(network.rows, author) == LocalActor("public")
