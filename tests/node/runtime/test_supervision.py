"""An error in a background task is reported, and stops neither the node nor the work for other users."""

from functools import partial
from types import SimpleNamespace

import pytest
import trio

from cluster.row_cache.fetcher import NoHolder
from node.features.archives import builder
from node.features.booking.window import RequestWindow
from node.runtime import supervision
from tests.node.node_fixture import SETTLED_TIMEOUT_S, running


async def test_a_task_that_fails_is_started_again_less_and_less_often(autojump_clock):
    starts = []

    async def fails():
        starts.append(trio.current_time())
        if len(starts) < 4:
            raise KeyError("a row")

    await supervision.supervised(fails)
    assert starts == [0, 1, 3, 7] and supervision.failures.total() == 3
    supervision.failures.clear()


async def test_a_backlog_repeats_jobs_when_their_partitions_are_back(autojump_clock, nursery):
    reachable, attempts = set(), []
    backlog = supervision.Backlog(SimpleNamespace(is_reachable=reachable.__contains__), "test", life_s=100)
    nursery.start_soon(backlog.run)

    async def job(partition, skipped):
        attempts.append(partition)
        with skipped.if_unavailable(0):
            if partition not in reachable:
                raise NoHolder(partition)

    for partition in (1, 2, 2, 3):
        assert not await backlog.attempt(partition, partial(job, partition))
    await trio.sleep(50)
    assert attempts == [1, 2, 3]
    reachable.add(2)
    await trio.sleep(60)
    reachable.add(3)  # too late
    await trio.sleep(60)
    assert attempts == [1, 2, 3, 2]


async def test_requests_for_seats_are_served_again_after_an_error(autojump_clock):
    window, served = RequestWindow(None, ()), []

    async def fails(event):
        served.append(event)
        raise KeyError("a row")

    window._serve = fails
    async with trio.open_nursery() as nursery:
        nursery.start_soon(supervision.supervised, window.run)
        for _ in range(3):  # the second request arrives before the restart
            await trio.sleep(0.6 * supervision.RESTART_S)
            window._add(7, 1)
        await trio.sleep(0.1)
        nursery.cancel_scope.cancel()
    assert served == [7, 7]
    supervision.failures.clear()


async def archive_of(user):
    """Request an archive, and return it when it is no longer waiting."""
    await user.call("POST", "/v1/archives", json={})
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while True:
            archive = (await user.call("GET", "/v1/archives"))["archives"][0]
            if archive["state"] != "waiting":
                return archive
            await trio.sleep(0.02)


@pytest.mark.slow
async def test_an_archive_with_an_unreadable_file_fails_alone(tmp_path, monkeypatch):
    def unreadable(*_):
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(builder, "file_crc32", unreadable)
    async with running(tmp_path / "node") as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await ada.post_photo()
        assert (await archive_of(ada))["state"] == "failed"
        assert (await archive_of(bob))["state"] == "ready"
        assert "heliograph_task_failures_total 1.0" in (await node.admin.get("/metrics")).text
    supervision.failures.clear()
