"""Work on videos gives way to requests and photos, but never for long if somebody waits for it."""

import os
from itertools import cycle, islice
from pathlib import Path

import pytest
import trio

from node.features.video.brake import AWAITED, BACKGROUND, Brake, PauseBudget, Urgency
from node.features.video.control_video import CONTROL_MIME, CONTROL_MS, CONTROL_SIZE, good_video
from node.features.video.idleness import BUSY_MAX, OLD_S, WINDOW_S, Idleness, ProcessorTime, read_times
from node.features.video.jobs import EncodePiece
from node.features.video.parts_file import part_path
from node.features.video.tasks import ENCODING_POOL
from node.images import worker_pool as pool_module
from node.images.worker_frames import Limits
from node.images.worker_pool import PoolSettings, open_pool
from tests.node.features.video.sample_videos import video


@pytest.mark.parametrize("urgency", [AWAITED, BACKGROUND])
def test_pauses_leave_a_share_of_the_time(urgency):
    budget, slices = PauseBudget(urgency), cycle((0.05, 0.2, 0.5))
    ran = paused = 0.0
    for length in islice(slices, 3000):
        budget.ran(length)
        ran += length
        paused += budget.left_s  # the longest pause that is possible
        budget.paused(budget.left_s)
        assert paused <= urgency.pause_s + urgency.share * (ran + paused) + 1e-6
    assert paused / (ran + paused) == pytest.approx(urgency.share, abs=0.01)


def state_of(pid):
    """R: running, T: stopped, …"""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


@pytest.mark.slow
@pytest.mark.parametrize("has_photos", [True, False])
async def test_a_worker_is_paused_for_photos_and_still_ends(tmp_path, has_photos):
    source = part_path(tmp_path, 0)
    video(tmp_path / "clip.mp4", (640, 360), 2, 15, codec="mpeg4", sound=None).rename(source)
    job = EncodePiece(
        tmp_path, tmp_path / "made", (source.stat().st_size,), "video/mp4", 0, 4000, ((640, 360),)
    )
    states = []
    async with open_pool(PoolSettings(workers=1)) as pool, trio.open_nursery() as nursery:
        brake = Brake(pool, lambda: has_photos, Urgency(0.3, 0.5))

        async def watch():
            while True:
                states.extend(map(state_of, pool.statistics().worker_pids))
                await trio.sleep(0.01)

        nursery.start_soon(watch)
        with trio.fail_after(30):
            assert (await brake.run(job)).sizes[0].size
        assert ("T" in states) == has_photos
        (pid,) = pool.statistics().worker_pids
        assert state_of(pid) != "T", "the next job finds a running worker"
        nursery.cancel_scope.cancel()


async def test_requests_have_priority_over_workers(tmp_path, monkeypatch):
    monkeypatch.setattr(pool_module, "Limits", Limits)  # other tests run workers with a normal priority
    part_path(tmp_path, 0).write_bytes(good_video())
    size = len(good_video())
    job = EncodePiece(tmp_path, tmp_path / "made", (size,), CONTROL_MIME, 0, CONTROL_MS, (CONTROL_SIZE,))
    async with open_pool(ENCODING_POOL) as pool:
        await pool.run(job)
        (pid,) = pool.statistics().worker_pids
        assert os.sched_getscheduler(pid) == os.SCHED_BATCH
        assert os.getpriority(os.PRIO_PROCESS, pid) == ENCODING_POOL.nice > PoolSettings().nice
        assert os.getsid(pid) == os.getsid(0), "priorities may count only within a session"
        assert os.getpgid(pid) != os.getpgid(0), "an interrupt from the terminal is for the node"


def test_a_machine_is_idle_if_only_encoders_use_it():
    idleness, ticks = Idleness(), 1000.0

    def after(elapsed_s, urgent):
        """The result after so many seconds, of which `urgent` were used by other programs."""
        nonlocal now, used
        now += elapsed_s
        used += urgent
        return idleness.observe(ProcessorTime(int(ticks * used), int(ticks * now)), now)

    now = used = 100.0
    assert not after(0, 0), "nothing is known yet"
    assert not after(1, 0)
    assert after(WINDOW_S, 0.9 * BUSY_MAX * WINDOW_S)
    assert after(1, 1), "one busy second means little"
    assert not after(WINDOW_S, 1.5 * BUSY_MAX * WINDOW_S)
    assert not after(OLD_S + 1, 0), "that says little about now"
    assert after(WINDOW_S, 0)


def test_the_time_of_processes_with_a_low_priority_does_not_count():
    assert read_times("cpu  100 5000 30 900 40 5 6 7 0 0\ncpu0 1 2 3") == ProcessorTime(148, 6088)
