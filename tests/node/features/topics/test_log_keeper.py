"""The segments of a real node: its keeper makes them, and readers continue from them into rows."""

import random
import signal
import sys

import pytest
import trio

from node.app import open_node
from node.features.accounts.commands import SignedUp, SignUp
from node.features.topics import keeper
from node.features.topics.batches import Record, decode, encode
from node.features.topics.log_counts import LogCounts
from node.features.topics.service import Topics
from node.features.topics.state import upkeep
from node.features.topics.state.rows import LOGS, MEMBERS, LogKey, TopicSettings
from node.features.topics.state.topics import CreateTopic
from node.runtime.settings_sources import load
from node.social import people
from storage.directory import DataDirectory
from storage.ids import partition_of
from tests.node.node_fixture import PARTITIONS, SMALL, spread_blobs

SEGMENT_BYTES = 100_000
TIMEOUT_S = 30.0


def make_directory(folder):
    DataDirectory.open(folder / "node", now=0, partition_count=PARTITIONS, boot=False).close()
    return folder / "node"


async def make_topic(services, *, is_compacted=False):
    """Create a topic, and return its description."""
    home = services.partition_of_name("ada")
    owner = (await services.database.do(home, SignUp("ada", "", "$", b"", 0), SignedUp)).result.user
    settings = TopicSettings(MEMBERS, MEMBERS, (), (), 86_400_000, 1 << 30, is_compacted)
    topics = services.get(Topics)
    command = CreateTopic(owner, "matches", "", 1, settings, 10)
    await services.database.do(topics.home("matches"), command, int)
    with trio.fail_after(TIMEOUT_S):
        while True:
            await trio.sleep(0.01)
            with services.database.read() as rows:
                topic = topics.find(rows, "matches", owner)
                if LOGS.get(rows, LogKey(topic.log_id(0))) is not None:
                    return topic


def find_topic(services):
    with services.database.read() as rows:
        return services.get(Topics).find(
            rows, "matches", people.user_named(rows, services.partition_of_name("ada"), "ada")
        )


async def read_all(services, topic, offset=0):
    found = []
    while (page := await services.get(Topics).read(topic, 0, offset, topic.owner, 20_000)).batches:
        found += [one for batch in page.batches for one in decode(batch) if one[0] >= offset]
        assert page.next > offset
        offset = page.next
    return found


def log_of(services, topic):
    with services.database.read() as rows:
        return LOGS.get(rows, LogKey(topic.log_id(0)))


def counts_of(services, topic):
    log = log_of(services, topic)
    return LogCounts(1, log.batch_bytes, log.segments, log.segment_bytes)


@pytest.mark.slow
@pytest.mark.parametrize("is_compacted", [False, True])
async def test_readers_continue_from_segments_into_rows(tmp_path, monkeypatch, is_compacted):
    monkeypatch.setattr(upkeep, "SEGMENT_BYTES", SEGMENT_BYTES)
    spread_blobs(PARTITIONS)
    path = make_directory(tmp_path)
    with DataDirectory.open(path, now=0) as directory:
        async with open_node(directory, load(flags=SMALL, environment={}), trio.Event()) as services:
            topic = await make_topic(services, is_compacted=is_compacted)
            written, source = [], random.Random(1)
            for batch in range(60):
                records = [Record(b"match-%d" % (at % 8), source.randbytes(150)) for at in range(100)]
                appended = await services.get(Topics).append(
                    topic, 0, topic.owner, encode(records), len(records)
                )
                assert appended.first == len(written)
                written += records
                if batch % 10 == 9:
                    with trio.fail_after(TIMEOUT_S):
                        while log_of(services, topic).batch_bytes >= SEGMENT_BYTES:
                            await trio.sleep(0.01)
            written.append(Record(b"match-1", b"the last one"))
            await services.get(Topics).append(topic, 0, topic.owner, encode(written[-1:]), 1)
            await services.database.visible(partition_of(topic.log_id(0)))
            log = log_of(services, topic)
            assert 0 < log.sealed < len(written) == log.next
            with trio.fail_after(TIMEOUT_S):  # segments may be merged between the two
                while services.get(Topics).counter.count(range(PARTITIONS)) != counts_of(services, topic):
                    await trio.sleep(0.01)
            found = await read_all(services, topic)
            assert all(written[offset].value == record.value for offset, record in found)
            if is_compacted:
                newest = {record.key: offset for offset, record in enumerate(written)}
                assert set(newest.values()) <= {offset for offset, _ in found}
                assert len([offset for offset, _ in found if offset < log.compacted]) <= 8 * log.segments
            else:
                assert [offset for offset, _ in found] == list(range(len(written)))
            for offset in (1, log.sealed - 1, log.sealed, log.next - 1):
                assert (await read_all(services, topic, offset))[0][0] >= offset
            assert (await services.get(Topics).read(topic, 0, log.next, topic.owner)).batches == []


@pytest.mark.slow
async def test_an_unexpected_error_concerns_only_its_log(tmp_path, monkeypatch):
    monkeypatch.setattr(upkeep, "SEGMENT_BYTES", SEGMENT_BYTES)
    monkeypatch.setattr(keeper, "FAILED_DELAY_S", 0.05)
    build, failures = keeper.build_segment, [ValueError("a strange record")]

    def build_or_fail(*arguments):
        if failures:
            raise failures.pop()
        return build(*arguments)

    monkeypatch.setattr(keeper, "build_segment", build_or_fail)
    spread_blobs(PARTITIONS)
    path = make_directory(tmp_path)
    with DataDirectory.open(path, now=0) as directory:
        async with open_node(directory, load(flags=SMALL, environment={}), trio.Event()) as services:
            topic = await make_topic(services)
            record = Record(b"match", random.Random(1).randbytes(2 * SEGMENT_BYTES))
            await services.get(Topics).append(topic, 0, topic.owner, encode([record]), 1)
            with trio.fail_after(TIMEOUT_S):
                while not log_of(services, topic).segments:
                    await trio.sleep(0.01)
    assert not failures


@pytest.mark.proof
async def test_no_record_is_lost_if_the_leader_dies_while_it_seals(tmp_path):
    spread_blobs(PARTITIONS)
    path, settings = make_directory(tmp_path), load(flags=SMALL, environment={})
    with DataDirectory.open(path, now=0) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            await make_topic(services)
    acknowledged = 0
    for step in ("stored", "merged"):
        command = [sys.executable, "-m", "tests.node.features.topics.killed_node", path, step]
        killed = await trio.run_process(command, capture_stdout=True, check=False)
        assert killed.returncode == -signal.SIGKILL
        acknowledged = int(killed.stdout.split()[-1])
    with DataDirectory.open(path, now=0) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            topic = find_topic(services)
            found = await read_all(services, topic)
            assert log_of(services, topic).segments
    assert [offset for offset, _ in found] == list(range(len(found)))
    assert len(found) >= acknowledged
    assert all(record.value == random.Random(offset).randbytes(100) for offset, record in found)
