"""How long reads wait for commits, and the tokens of writes, in a real node without listeners."""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.clock import now_s
from cluster.partition.commands import Refused
from cluster.replication.apply_thread import Pause
from node.app import open_node
from node.runtime.database import CATCH_UP_TIMEOUT_S, join_tokens, parse_token
from node.runtime.settings_sources import load
from node.social.feature_levels import level_of
from storage.directory import DataDirectory
from tests.node.node_fixture import SMALL
from tests.storage.declared import UNIONS, record_example


@asynccontextmanager
async def node(path):
    settings = load(flags=list(SMALL), environment={})
    with DataDirectory.open(path / "node", now=now_s(), shard_count=1) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            yield services


@asynccontextmanager
async def delayed_commits(services):
    """Prevent the shard's thread from committing within the block."""
    (writer,) = services.engine._apply_threads
    reached = trio.Event()
    token = trio.lowlevel.current_trio_token()
    pause = Pause(lambda: token.run_sync_soon(reached.set))
    writer.pause(pause)
    try:
        await reached.wait()
        yield
    finally:
        pause.abandoned = True
        pause.resume.set()


@pytest.mark.slow
async def test_a_read_waits_for_a_delayed_commit_until_a_timeout(tmp_path):
    async with node(tmp_path) as services:
        unread = services.engine.commits.uncommitted
        for wait in (services.database.visible(3), services.database.catch_up(None, (3,))):
            async with delayed_commits(services):
                unread[0] = 1  # as if a batch was answered whose commit finds no disk space
                began = trio.current_time()
                with trio.fail_after(10 * CATCH_UP_TIMEOUT_S):
                    await wait
                assert trio.current_time() - began >= CATCH_UP_TIMEOUT_S / 2
            with trio.fail_after(10):
                await services.database.catch_up(None, (3,))
            assert unread[0] == 0


async def test_a_single_node_is_current_and_ignores_positions_that_it_never_had(tmp_path, monkeypatch):
    monkeypatch.setattr("node.runtime.database.CATCH_UP_TIMEOUT_S", 3600.0)  # a read that waits hangs
    async with node(tmp_path) as services:
        applied = services.engine.committed_index(3)
        # no command has this index: the token is invented, or refers to lost data
        never = f"3:{applied + 10}"
        for token in (f"3:{applied}", "4000:7", f"3:{applied}, 4:1", "3>4:17", never):
            with trio.fail_after(30):
                assert await services.database.catch_up(token, (3,))
        assert services.database.ready


async def test_no_command_is_proposed_that_an_older_member_could_not_decode(tmp_path):
    async with node(tmp_path) as services:
        newest = max(level_of("command", type_) for type_ in UNIONS["command"])
        services.engine.level = newest - 1
        new = [type_ for type_ in UNIONS["command"] if level_of("command", type_) == newest]
        applied = services.engine.committed_index(3)
        for type_ in new:
            with pytest.raises(Refused, match="all nodes must be upgraded first") as refusal:
                await services.database.do(3, record_example(type_), object)
            assert refusal.value.code == "conflict"
        assert new and services.engine.committed_index(3) == applied


def test_a_token_is_parsed_into_positions():
    assert parse_token("3:17") == [(3, 17)]
    assert parse_token("3:17, 3>4:5,8191:0") == [(3, 17), (3, 4, 5), (8191, 0)]
    for wrong in ("", "3", "3:", ":3", "8192:1", "3>8192:1", "3>4", "3:1,", "a:1", ",".join(["1:1"] * 9)):
        with pytest.raises(ValueError, match=r"want 1 to|below"):
            parse_token(wrong)


def test_tokens_of_several_writes_are_joined():
    assert join_tokens("3:17,3>4:5", "5:1") == "3:17,3>4:5,5:1"
    assert join_tokens("3:17", "3>4:2, 3:16, 3>4:9") == "3:17,3>4:9"
    assert join_tokens("3:17", "3:18") == "3:18"  # a retry returns the position of the first attempt
    eight = ",".join(f"{number}:2" for number in range(8))
    assert join_tokens("9:1", eight) == "9:1,0:2,1:2,2:2,3:2,4:2,5:2,6:2"
    with pytest.raises(ValueError, match="want 1 to"):
        join_tokens("3:17", "x")
