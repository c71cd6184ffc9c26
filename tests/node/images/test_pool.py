"""The pool with real worker processes. Images that break a worker count as failed attempts; other causes,
such as a killed worker, do not."""

import os
import signal
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path

import pytest
import trio
from PIL import Image

from node.images import worker_pool as pool_module
from node.images.canary_image import good_picture
from node.images.jobs import MakeDerived
from node.images.variant_specs import DERIVED, ImageRefused, variant_paths
from node.images.worker_frames import Limits, Ready, frame
from node.images.worker_pool import PoolFull, PoolSettings, WorkerDied, WorkerHindered, open_pool
from tests.hangs import killed_if_late
from tests.node.images.sample_images import (
    FORMATS,
    MIMES,
    encode,
    photo,
    png_bomb,
    progressive_with_scans,
    sample,
)

WAIT_S = 20  # for things that usually take milliseconds


async def until(condition):
    """Wait until `condition()` holds. Used only for changes made by other processes, which cause no event
    here."""
    with trio.fail_after(WAIT_S):
        while not condition():
            await trio.sleep(0.002)


def has_ended(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


@pytest.fixture
def original(tmp_path):
    """Return a function that writes the given bytes to a file and returns its path."""

    def write(data, name="original"):
        path = tmp_path / name
        path.write_bytes(data)
        return path

    return write


@pytest.fixture
def slow(original):
    """A valid image that takes about a second of CPU time."""
    return original(progressive_with_scans(Image.new("L", (5_000, 5_000), 128), 60), "slow")


@pytest.mark.slow
async def test_one_worker_processes_every_format(original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        for name in FORMATS:
            into = tmp_path / name
            processed = await pool.process(original(sample(name)), into)
            assert processed.type == MIMES[name]
            assert set(into.iterdir()) == set(variant_paths(into))
        figures = pool.statistics()
        assert (figures.started, figures.processed, figures.idle, figures.busy) == (1, 6, 1, 0)
        assert figures.cpu_s > 0
    await until(lambda: has_ended(figures.worker_pids[0]))


@pytest.mark.slow
async def test_derived_files_are_made_from_one_decoding(original, tmp_path):
    source, into = original(encode(photo(2_500, 1_500), "jpeg")), tmp_path / "out"
    async with open_pool(PoolSettings(workers=1)) as pool:
        result = await pool.run(MakeDerived(source, into, tuple(DERIVED)))
    assert {path.name for path in into.iterdir()} == set(DERIVED)
    for file in result.made:
        with Image.open(file.path) as made:
            assert made.get_format_mimetype() == file.type
            edge = DERIVED[file.name].recipe.edge
            assert max(made.size) == min(edge, 2_500)


@pytest.mark.slow
async def test_a_refused_image_leaves_no_files_and_keeps_the_worker(original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        for data in (b"<html></html>", b"", sample("png")[:500], png_bomb(12_000, 9_000)):
            with pytest.raises(ImageRefused):
                await pool.process(original(data, "photo.jpg"), tmp_path / "out")
            assert not (tmp_path / "out").exists()
        figures = pool.statistics()
        assert (figures.started, figures.refused, figures.died) == (1, 4, 0)
        await pool.process(original(sample("jpeg")), tmp_path / "out")


@pytest.mark.slow
async def test_workers_start_on_demand_and_end_when_idle(original, tmp_path):
    async with open_pool(PoolSettings(workers=1, idle_s=0.05)) as pool:
        assert pool.statistics().worker_pids == ()
        await pool.process(original(sample("jpeg")), tmp_path / "out")
        (pid,) = pool.statistics().worker_pids
        await until(lambda: has_ended(pid) and pool.statistics().worker_pids == ())
        await pool.process(original(sample("jpeg")), tmp_path / "out")
        assert pool.statistics().started == 2


async def busy_pid(pool):
    await until(lambda: pool.statistics().busy == 1)
    return pool.statistics().worker_pids[0]


@pytest.mark.slow
async def test_a_killed_worker_is_replaced_and_the_image_is_not_blamed(slow, original, tmp_path):
    into = tmp_path / "out"

    async with open_pool(PoolSettings(workers=1)) as pool, trio.open_nursery() as nursery:

        async def kill():
            pid = await busy_pid(pool)
            await until(lambda: "/slow" in "".join(open_files(pid)) or cpu_ticks(pid) > 15)
            os.kill(pid, signal.SIGKILL)

        nursery.start_soon(kill)
        with pytest.raises(WorkerHindered, match="killed by signal 9"):
            await pool.process(slow, into)
        assert not into.exists()
        await pool.process(original(sample("jpeg")), into)
        figures = pool.statistics()
        assert (figures.died, figures.processed, figures.started) == (1, 1, 2)


def open_files(pid):
    found = []
    for path in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):  # closed in the meantime
            found.append(os.readlink(path))
    return found


def cpu_ticks(pid):
    return sum(map(int, Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]))


@pytest.mark.slow
async def test_a_worker_that_died_while_idle_is_replaced(original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        await pool.process(original(sample("jpeg")), tmp_path / "out")
        (pid,) = pool.statistics().worker_pids
        os.kill(pid, signal.SIGKILL)
        await until(lambda: has_ended(pid))
        await pool.process(original(sample("jpeg")), tmp_path / "out")
        assert (pool.statistics().started, pool.statistics().died) == (2, 0)


@pytest.mark.proof
async def test_a_worker_that_exceeds_its_cpu_time_is_ended(original, tmp_path):
    costly = original(progressive_with_scans(Image.new("L", (7_000, 7_000), 128), 95), "costly")
    async with open_pool(PoolSettings(workers=1, cpu_s=1)) as pool:
        with pytest.raises(WorkerDied, match="used more than 1 s of CPU"):
            await pool.process(costly, tmp_path / "out")
        assert not (tmp_path / "out").exists()
        await pool.process(original(sample("jpeg")), tmp_path / "out")


@pytest.mark.proof
async def test_the_limit_on_cpu_is_per_job(original, tmp_path):
    """A worker may use much more CPU time in total, as long as each job stays within the limit."""
    picture = original(encode(photo(2_500, 2_000), "webp", method=0))
    async with open_pool(PoolSettings(workers=1, cpu_s=1)) as pool:
        while pool.statistics().cpu_s < 2.5:
            await pool.process(picture, tmp_path / "out")
        assert pool.statistics().started == 1


@pytest.mark.slow
async def test_a_worker_that_exceeds_its_memory_is_ended(original, tmp_path):
    large = original(png_bomb(10_000, 4_900), "large")  # 49 million bytes as a grey picture
    async with open_pool(PoolSettings(workers=1, memory_bytes=110 * 2**20)) as pool:
        with pytest.raises(WorkerDied, match="needed more than 110 MiB of memory"):
            await pool.process(large, tmp_path / "out")
        await pool.process(original(sample("jpeg")), tmp_path / "out")
    async with open_pool(PoolSettings(workers=1)) as pool:
        assert (await pool.process(large, tmp_path / "out")).width == 10_000


@pytest.mark.slow
async def test_a_variant_over_the_file_size_limit_is_a_failed_attempt(original, tmp_path):
    async with open_pool(PoolSettings(workers=1, file_bytes=4_000)) as pool:
        with pytest.raises(WorkerDied, match="File too large"):
            await pool.process(original(sample("jpeg", 1300, 900)), tmp_path / "out")
        assert not (tmp_path / "out").exists()


@pytest.mark.slow
async def test_a_stopped_worker_is_ended_and_the_image_is_not_blamed(slow, tmp_path):
    async with open_pool(PoolSettings(workers=1, still_s=0.3)) as pool, trio.open_nursery() as nursery:

        async def stop():
            os.kill(await busy_pid(pool), signal.SIGSTOP)

        nursery.start_soon(stop)
        with pytest.raises(WorkerHindered, match=r"stood still for 0\.3 s"):
            await pool.process(slow, tmp_path / "out")
        assert not (tmp_path / "out").exists()


@pytest.mark.proof  # takes a minute
@pytest.mark.release
async def test_a_slow_worker_may_finish_on_a_busy_machine(slow, tmp_path):
    """The worker is stopped repeatedly. In total this takes longer than it may be stopped at a time."""
    stood_s, still_s = 0.0, 4.0
    async with open_pool(PoolSettings(workers=1, still_s=still_s)) as pool, trio.open_nursery() as nursery:

        async def slow_down():
            nonlocal stood_s
            pid = await busy_pid(pool)
            while True:
                enough = cpu_ticks(pid) + 1
                await until(lambda enough=enough: cpu_ticks(pid) > enough)
                os.kill(pid, signal.SIGSTOP)
                await trio.sleep(0.15)
                stood_s += 0.15
                os.kill(pid, signal.SIGCONT)

        nursery.start_soon(slow_down)
        processed = await pool.process(slow, tmp_path / "out")
        nursery.cancel_scope.cancel()
    assert processed.width == 5_000
    assert stood_s > still_s, "the worker was not stopped for long enough to test the limit"


@pytest.mark.slow
async def test_a_result_that_arrived_while_the_node_was_frozen_is_accepted(original, tmp_path):
    picture = original(progressive_with_scans(Image.new("L", (2_500, 2_500), 128), 40))
    out = tmp_path / "out"
    still_s = 1.0
    async with open_pool(PoolSettings(workers=1, still_s=still_s)) as pool, trio.open_nursery() as nursery:

        async def freeze():
            pid = await busy_pid(pool)
            await until(lambda: cpu_ticks(pid) > 15)
            began = time.monotonic()
            while not all(path.exists() for path in variant_paths(out)) or time.monotonic() < began + still_s:
                assert time.monotonic() < began + WAIT_S
                time.sleep(0.01)  # blocks the event loop

        nursery.start_soon(freeze)
        assert (await pool.process(picture, out)).width == 2_500
        assert pool.statistics().died == 0


@pytest.mark.slow
async def test_a_cancelled_call_ends_its_worker_and_leaves_no_files(slow, tmp_path):
    into = tmp_path / "out"
    into.mkdir()
    (into / "not ours").write_bytes(b"stays")
    async with open_pool(PoolSettings(workers=1)) as pool:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(pool.process, slow, into)
            pid = await busy_pid(pool)
            await until(lambda: cpu_ticks(pid) > 15)
            nursery.cancel_scope.cancel()
        assert has_ended(pid)
        assert [path.name for path in into.iterdir()] == ["not ours"]
        assert (pool.statistics().cancelled, pool.statistics().busy) == (1, 0)


@pytest.mark.slow
async def test_a_cancelled_call_in_the_queue_has_no_effect(slow, original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool, trio.open_nursery() as nursery:
        nursery.start_soon(pool.process, slow, tmp_path / "first")
        await busy_pid(pool)
        with trio.move_on_after(0.01):
            await pool.process(original(sample("jpeg")), tmp_path / "second")
        assert not (tmp_path / "second").exists()
        assert (pool.statistics().waiting, pool.statistics().cancelled) == (0, 0)
        nursery.cancel_scope.cancel()


@pytest.mark.slow
async def test_the_queue_and_the_number_of_workers_are_limited(original, tmp_path):
    picture = original(sample("jpeg"))
    refused = []
    async with open_pool(PoolSettings(workers=2, queue_max=3)) as pool:

        async def call(index):
            try:
                await pool.process(picture, tmp_path / str(index))
            except PoolFull:
                refused.append(index)
            assert pool.statistics().busy + pool.statistics().idle <= 2
            assert pool.statistics().waiting <= 3

        async with trio.open_nursery() as nursery:
            for index in range(12):
                nursery.start_soon(call, index)
        figures = pool.statistics()
        assert len(refused) == 7
        assert (figures.processed, figures.started, figures.waiting) == (5, 2, 0)


@pytest.mark.slow
async def test_a_worker_is_replaced_after_a_number_of_jobs(original, tmp_path):
    async with open_pool(PoolSettings(workers=1, jobs_per_worker=2)) as pool:
        for _ in range(5):
            await pool.process(original(sample("jpeg")), tmp_path / "out")
        assert pool.statistics().started == 3


@pytest.mark.slow
async def test_a_missing_original_is_reported_and_the_image_is_not_blamed(tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        with pytest.raises(WorkerHindered, match=r"^FileNotFoundError.*nowhere"):
            await pool.process(tmp_path / "nowhere", tmp_path / "out")
        assert not (tmp_path / "out").exists()


READY = f"os.write(1, {frame(Ready())!r}); "
KILL = "os.kill(os.getpid(), signal.{}); time.sleep(60)"
NOT_CAUSED_BY_THE_IMAGE = {
    "closed its output": READY + "os.close(1); os.read(0, 1 << 20); time.sleep(60)",
    "signal 9": READY + KILL.format("SIGKILL"),
    "signal 15": READY + KILL.format("SIGTERM"),
    "signal 7": READY + KILL.format("SIGBUS"),
    "did not start: exited with status 7": "sys.exit(7)",
    "did not start: killed by signal 11": KILL.format("SIGSEGV"),
}
CAUSED_BY_THE_IMAGE = {
    "answered with a frame": "os.write(1, b'HTTP/1.1 200 OK')",
    "what is no answer": "os.write(1, (8).to_bytes(4, 'big') + b'\\x81\\xa4type\\xa1x')",
    "ready, again": 2 * READY,
    "status 7": READY + "sys.exit(7)",
    "signal 11": READY + KILL.format("SIGSEGV"),
    "signal 6": READY + "os.abort()",
}


@pytest.fixture
def replace_worker(tmp_path, monkeypatch):
    """Return a function that replaces the worker's program. It simulates workers that a malicious image
    controls, or that run on a faulty machine."""

    def put(program):
        packages = tmp_path / "packages"
        (packages / "node").mkdir(parents=True)
        (packages / "node" / "__init__.py").touch()
        worker = f"import os, signal, sys, time\n{program}\nos.read(0, 1 << 20)\n"
        (packages / "node" / "worker.py").write_text(worker)
        monkeypatch.setattr(pool_module, "PACKAGES", packages)

    return put


@pytest.mark.parametrize("reason", [*CAUSED_BY_THE_IMAGE, *NOT_CAUSED_BY_THE_IMAGE])
async def test_the_image_is_blamed_only_for_failures_that_it_can_cause(
    reason, original, tmp_path, replace_worker, monkeypatch
):
    replace_worker((CAUSED_BY_THE_IMAGE | NOT_CAUSED_BY_THE_IMAGE)[reason])
    monkeypatch.setattr(pool_module, "GRACE_S", 0.05)
    async with open_pool(PoolSettings(workers=1)) as pool:
        with pytest.raises(WorkerDied if reason in CAUSED_BY_THE_IMAGE else WorkerHindered, match=reason):
            await pool.process(original(sample("jpeg")), tmp_path / "out")
        assert pool.statistics().died == 1
        assert pool.statistics().worker_pids == ()


# This program is never idle for long and has no limits of its own, so only the node can end it.
BUSY_LOOP = """
while True:
    {before}
    enough = time.process_time() + 0.03
    while time.process_time() < enough:
        pass
    time.sleep(0.02)
"""
ENDLESS_RESPONSE = "os.write(1, (60_000).to_bytes(4, 'big'))\n" + BUSY_LOOP.format(before="os.write(1, b'x')")


@pytest.mark.parametrize(
    "program",
    [BUSY_LOOP.format(before="pass"), pytest.param(ENDLESS_RESPONSE, marks=pytest.mark.slow)],
    ids=["busy loop", "endless response"],
)
@pytest.mark.parametrize(
    "limits, blame, words",
    [
        ({"cpu_s": 1}, WorkerDied, "used more than 1 s of CPU, and did not end by itself"),
        ({"wall_s": 1.0}, WorkerHindered, "no answer within 1 s"),
    ],
    ids=["cpu", "clock"],
)
@pytest.mark.slow
async def test_the_node_ends_a_worker_that_ignores_its_limits(
    program, limits, blame, words, original, tmp_path, replace_worker, monkeypatch
):
    replace_worker(READY.rstrip("; ") + "\n" + program)
    monkeypatch.setattr(pool_module, "CPU_MARGIN_S", 0.1)
    async with open_pool(PoolSettings(workers=1, still_s=2.0, **limits)) as pool:
        with trio.fail_after(3 * WAIT_S), pytest.raises(blame, match=words):
            await pool.process(original(sample("jpeg")), tmp_path / "out")
        assert pool.statistics().worker_pids == ()


@pytest.mark.slow
async def test_the_image_is_not_blamed_for_a_worker_that_never_becomes_ready(
    original, tmp_path, replace_worker, monkeypatch
):
    replace_worker(BUSY_LOOP.format(before="pass"))
    monkeypatch.setattr(pool_module, "CPU_MARGIN_S", 0.1)
    async with open_pool(PoolSettings(workers=1, still_s=2.0, cpu_s=1)) as pool:
        with trio.fail_after(3 * WAIT_S), pytest.raises(WorkerHindered, match="did not start: used more"):
            await pool.process(original(sample("jpeg")), tmp_path / "out")


@pytest.mark.slow
async def test_no_image_is_refused_if_a_codec_cannot_be_loaded(original, tmp_path, monkeypatch):
    packages = tmp_path / "packages"
    packages.mkdir()
    (packages / "node").symlink_to(Path(pool_module.__file__).parents[1])
    lost = packages / "sitecustomize.py"
    lost.write_text("import sys\nsys.modules['PIL._avif'] = None\n")
    monkeypatch.setattr(pool_module, "PACKAGES", packages)
    async with open_pool(PoolSettings(workers=1)) as pool:
        with pytest.raises(WorkerHindered, match="_avif"):
            await pool.process(original(sample("avif")), tmp_path / "out")
        lost.write_text("")
        assert (await pool.process(original(sample("avif")), tmp_path / "out")).type == MIMES["avif"]
        # the module is needed for every image
        lost.write_text("import sys\nsys.modules['PIL._webp'] = None\n")
        with pytest.raises(WorkerHindered, match=r"did not start.*_webp"):
            await pool.process(original(sample("jpeg")), tmp_path / "out", alone=True)


@pytest.mark.slow
async def test_a_job_can_get_its_own_worker(original, tmp_path):
    picture = original(sample("jpeg"))
    async with open_pool(PoolSettings(workers=1)) as pool:
        await pool.process(picture, tmp_path / "out")
        (first,) = pool.statistics().worker_pids
        await pool.process(picture, tmp_path / "out", alone=True)
        assert pool.statistics().worker_pids == ()
        with trio.fail_after(10):
            while not has_ended(first):
                await trio.sleep(0.01)
        await pool.process(picture, tmp_path / "out")
        assert pool.statistics().started == 3


@pytest.mark.slow
async def test_the_canary_image_is_a_valid_picture(original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        processed = await pool.process(original(good_picture()), tmp_path / "out")
    assert (processed.width, processed.height, processed.type) == (16, 16, "image/png")
    with Image.open(tmp_path / "out" / "large.webp") as made:
        assert len(made.convert("RGB").getcolors()) > 16  # a real picture, not a plain area


@pytest.mark.slow
async def test_a_result_with_unexpected_file_names_is_rejected(original, tmp_path, monkeypatch):
    packages = tmp_path / "packages"
    packages.mkdir()
    (packages / "node").symlink_to(Path(pool_module.__file__).parents[1])
    (packages / "sitecustomize.py").write_text(
        "import node.images.variant_specs as r\nr.EXTENSIONS['jpeg'] = 'somewhere-else'\n"
    )
    monkeypatch.setattr(pool_module, "PACKAGES", packages)
    async with open_pool(PoolSettings(workers=1)) as pool:
        with pytest.raises(WorkerDied, match="other files"):
            await pool.process(original(sample("jpeg")), tmp_path / "out")


@pytest.mark.slow
async def test_a_worker_has_limits_and_no_access_to_the_nodes_files_and_environment(
    original, tmp_path, monkeypatch
):
    monkeypatch.setenv("HELIOGRAPH_SECRET", "not for workers")
    monkeypatch.setattr(
        "node.images.worker_pool.Limits", Limits
    )  # tests/quick.py lets workers compete with tests
    settings = PoolSettings(workers=1)
    with open(tmp_path / "held", "wb"):
        async with open_pool(settings) as pool:
            await pool.process(original(encode(photo(4_000, 3_000), "jpeg")), tmp_path / "out")
            (pid,) = pool.statistics().worker_pids
            process = Path(f"/proc/{pid}")
            assert b"SECRET" not in (process / "environ").read_bytes()
            assert not any("held" in name for name in open_files(pid))
            limits = {line[:25].strip(): line[25:].split()[:2] for line in (process / "limits").open()}
            assert limits["Max address space"] == [str(settings.memory_bytes)] * 2
            assert limits["Max core file size"] == ["0", "0"]
            assert limits["Max open files"] == [str(settings.open_files)] * 2
            assert limits["Max file size"] == [str(settings.file_bytes)] * 2
            assert 0 < int(limits["Max cpu time"][0]) <= settings.cpu_s + 2
            assert (process / "oom_score_adj").read_text().strip() == "1000"
            assert int((process / "stat").read_text().rsplit(")", 1)[1].split()[16]) >= settings.nice
            with trio.fail_after(30):
                while True:
                    status = dict(
                        line.split(":", 1) for line in (process / "status").read_text().splitlines()
                    )
                    if int(status["VmRSS"].split()[0]) < 60_000:  # kB, after decoding twelve megapixels
                        break
                    await trio.sleep(0.01)
            assert int(status["Threads"]) == 1
            assert int(status["NoNewPrivs"]) == 1


PARENT = """
import pathlib, sys, trio
from node.images.worker_pool import PoolSettings, open_pool

async def main():
    # With the usual priority, the worker would get little processor time next to other tests.
    async with open_pool(PoolSettings(workers=1, nice=0)) as pool, trio.open_nursery() as nursery:
        nursery.start_soon(pool.process, pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]))
        while not pool.statistics().worker_pids:
            await trio.sleep(0.001)
        print(pool.statistics().worker_pids[0], flush=True)
        await trio.sleep_forever()

trio.run(main)
"""


@pytest.mark.slow
@pytest.mark.parametrize("moment", ["in its job", "idle"])
async def test_a_worker_ends_with_its_node(moment, slow, original, tmp_path):
    source = slow if moment == "in its job" else original(sample("jpeg"))
    out = tmp_path / "out"
    command = [sys.executable, "-c", PARENT, str(source), str(out)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, cwd=pool_module.PACKAGES) as parent:
        try:
            with killed_if_late(parent):
                pid = int(parent.stdout.readline())
            if moment == "idle":
                await until(lambda: all(path.exists() for path in variant_paths(out)))
            else:
                await until(lambda: cpu_ticks(pid) > 15)
        finally:
            parent.kill()  # it never ends by itself
    await until(lambda: has_ended(pid))


@pytest.mark.slow
async def test_workers_outlive_the_thread_pool(original, tmp_path):
    """The kernel sends the parent-death signal when the thread that started the worker ends, so this must be
    the thread of the event loop."""
    async with open_pool(PoolSettings(workers=1)) as pool:
        await pool.process(original(sample("jpeg")), tmp_path / "out")
        (pid,) = pool.statistics().worker_pids
        assert str(os.getpid()) == Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[1]
        assert pid in {
            int(child) for child in Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
        }


async def test_a_closed_pool_rejects_jobs(original, tmp_path):
    async with open_pool(PoolSettings(workers=1)) as pool:
        pass
    with pytest.raises(RuntimeError, match="closed"):
        await pool.process(original(sample("jpeg")), tmp_path / "out")
