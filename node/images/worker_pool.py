"""The pool of worker processes: the node's end of image processing.

The node never decodes an image. It passes paths to a worker process (`worker.py`) and waits as long as that
makes progress; whatever a hostile image does to the worker, the node gets an answer or a WorkerDied. If the
machine stops the worker (it is killed or frozen, gets no file or no processor time), that is a
WorkerHindered, and proves nothing about the image. Workers are started on demand, so an idle node has none,
and replaced when they die.

Workers are started from the thread that runs the event loop: the kernel ends them when the *thread* that
started them ends, and trio's own process support starts them from a short-lived one.
"""

import contextlib
import os
import signal
import stat
import subprocess
import sys
from collections import deque
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any, Final

import msgspec
import trio

from node.images.jobs import MakeVariants, R, WorkerJob
from node.images.variant_specs import CENTRE, ImageRefused, Point, Processed
from node.images.worker_frames import (
    EXIT_HINDERED,
    EXIT_MEMORY,
    FRAME_BYTES_MAX,
    LENGTH_BYTES,
    Answer,
    Done,
    Limits,
    Ready,
    Said,
    frame,
    said_in,
)
from node.runtime.cores import cores
from node.runtime.memory_file import memory_file
from node.social.records import PhotoEdit
from storage.blobs import BlobMismatch

PACKAGES = Path(__file__).resolve().parents[2]  # so that the worker imports the same packages as this node
STDERR_TAIL_BYTES = 2_000
GRACE_S = 2.0  # for a worker to exit once its input is closed; idle ones exit at once
EXIT_POLL_S = 0.005
DIGEST_BYTES = 32
# A worker stands still if it used no processor time in this many checks in a row. More than one, because a
# freeze of the whole machine stops the worker and the checks, and both continue afterwards.
STILL_LOOKS = 4
# On top of `cpu_s`, before the node kills a worker: for its start, and for whole seconds. A worker that keeps
# its own limit never gets here; one taken over by an image can lift that.
CPU_MARGIN_S = 5
CPU_TICKS_PER_S = os.sysconf("SC_CLK_TCK")
# Signals that a process causes itself. Any other signal came from outside: from an operator, or from the
# kernel because memory ran out or a page could not be read (SIGBUS).
OWN_SIGNALS = frozenset(
    {
        signal.SIGSEGV,
        signal.SIGABRT,
        signal.SIGILL,
        signal.SIGFPE,
        signal.SIGTRAP,
        signal.SIGSYS,
        signal.SIGXFSZ,
        signal.SIGXCPU,
    }
)
SYSTEM_LANGUAGE = "C.UTF-8"


class PoolSettings(msgspec.Struct, frozen=True):
    """Limits of image processing. The defaults admit every image within the published limits."""

    workers: int = max(1, cores() - 1)
    queue_max: int = 64  # callers that wait for a worker; further ones are rejected
    still_s: float = 60.0  # without any processor time
    wall_s: float = 3600.0  # per job, by the clock: a job that is slower makes room for others
    cpu_s: int = 20  # per job; 100 megapixels of lossless WebP take 6 s, a progressive JPEG of 200 4 s
    # Address space. WebP of 100 megapixels needs most, 1.9 GB; a progressive JPEG of 200 needs 1.2.
    memory_bytes: int = 2560 * 1024**2
    file_bytes: int = 16 * 1024**2  # per variant
    open_files: int = 32
    nice: int = 10
    policy: int = os.SCHED_OTHER  # sched(7)
    idle_s: float = 15.0  # an idle worker is stopped after this
    jobs_per_worker: int = 200  # then it is replaced, which bounds memory leaks of codecs


class PoolStatistics(msgspec.Struct, frozen=True):
    """The pool's present state (`busy`, `idle`, `waiting`, `worker_pids`) and its counters since it was
    opened.

    `cpu_s` counts answered jobs only; `passed_over` counts processed originals of which something was
    unreadable.
    """

    busy: int
    idle: int
    waiting: int
    worker_pids: tuple[int, ...]
    started: int
    processed: int
    refused: int
    died: int
    cancelled: int
    passed_over: int
    cpu_s: float


class WorkerDied(Exception):
    """The worker gave no valid answer, because of the image: a failed try. `reason` says what happened to
    it."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class WorkerHindered(Exception):
    """The machine or another process kept the worker from answering, which proves nothing about the image."""


class PoolFull(Exception):
    """`queue_max` callers are waiting already. Nothing was tried; retry later."""


class Worker:
    """One worker process and the pipes to it. Used by one task at a time."""

    def __init__(self, settings: PoolSettings) -> None:
        limits = Limits(
            parent_pid=os.getpid(),
            memory_bytes=settings.memory_bytes,
            cpu_s=settings.cpu_s,
            open_files=settings.open_files,
            file_bytes=settings.file_bytes,
            nice=settings.nice,
            policy=settings.policy,
        )
        self.settings = settings
        self.jobs = 0
        self.is_ready = False
        self._heard = bytearray()
        self._cpu_ticks = self._cpu_ticks_before = self._looks = 0
        self.idle_since = 0.0
        self.errors = memory_file("media-worker-errors")  # bounded by the worker's own limit on file size
        try:
            self.process = _start(limits, self.errors)
        except OSError:
            os.close(self.errors)
            raise
        if self.process.stdin is None or self.process.stdout is None:
            raise RuntimeError("a worker was started without pipes")
        self.jobs_out = trio.lowlevel.FdStream(os.dup(self.process.stdin.fileno()))
        self.answers_in = trio.lowlevel.FdStream(os.dup(self.process.stdout.fileno()))
        self.process.stdin.close()
        self.process.stdout.close()

    async def ask(self, job: WorkerJob[Any]) -> Answer:
        """Return the worker's answer. Raises WorkerDied when it exits, sends an invalid answer or uses too
        much processor time, WorkerHindered when it stands still, is too slow or is killed from outside."""
        self.jobs += 1
        self._looks = 0
        self._cpu_ticks_before = _cpu_ticks(self.process.pid)
        with trio.move_on_after(self.settings.wall_s):
            return await self._answer(job)
        raise WorkerHindered(f"gave no answer within {self.settings.wall_s:g} s")

    async def _answer(self, job: WorkerJob[Any]) -> Answer:
        try:
            await self.jobs_out.send_all(frame(job))
            if not self.is_ready:
                if not isinstance(await self._said(job), Ready):
                    raise WorkerDied("answered before it was ready")
                self.is_ready = True
            answer = await self._said(job)
        except (trio.BrokenResourceError, EOFError):
            with trio.move_on_after(GRACE_S):
                await self._exited()
            raise self._cause_of_death() from None
        except msgspec.DecodeError as error:
            raise WorkerDied(f"answered with what is no answer: {error}") from error
        if isinstance(answer, Ready):
            raise WorkerDied("answered that it is ready, again")
        return answer

    async def _said(self, job: WorkerJob[Any]) -> Said:
        size = int.from_bytes(await self._receive(LENGTH_BYTES), "big")
        if not 0 < size <= FRAME_BYTES_MAX:
            raise WorkerDied(f"answered with a frame of {size} bytes, not 1 to {FRAME_BYTES_MAX}")
        return said_in(await self._receive(size), job.RESULT)

    async def _receive(self, size: int) -> bytes:
        while len(self._heard) < size:
            with trio.move_on_after(self.settings.still_s / STILL_LOOKS) as patience:
                part = await self.answers_in.receive_some(FRAME_BYTES_MAX)
                if not part:
                    raise EOFError
                self._heard += part
            self._look(is_silent=patience.cancelled_caught)
        received = bytes(self._heard[:size])
        del self._heard[:size]
        return received

    def _look(self, *, is_silent: bool) -> None:
        """Check that the worker makes progress. On a slow machine it may wait for processor time without
        losing its work. Its total is limited by `cpu_s`, which the node enforces, since a worker taken over
        by an image may not."""
        ticks = _cpu_ticks(self.process.pid)
        used_s = (ticks - self._cpu_ticks_before) / CPU_TICKS_PER_S
        if used_s > self.settings.cpu_s + CPU_MARGIN_S:
            reason = f"used more than {self.settings.cpu_s} s of CPU, and did not end by itself"
            raise WorkerDied(reason) if self.is_ready else WorkerHindered(f"did not start: {reason}")
        self._looks = self._looks + 1 if is_silent and ticks == self._cpu_ticks else 0
        self._cpu_ticks = ticks
        if self._looks >= STILL_LOOKS:
            raise WorkerHindered(f"stood still for {self.settings.still_s:g} s")

    def _cause_of_death(self) -> WorkerDied | WorkerHindered:
        status = self.process.poll()
        if status is None:  # it may be exiting: a machine under load needs time
            return WorkerHindered("closed its output without an answer")
        start = max(0, os.fstat(self.errors).st_size - STDERR_TAIL_BYTES)
        lines = os.pread(self.errors, STDERR_TAIL_BYTES, start).decode(errors="replace").strip().splitlines()
        last = lines[-1] if lines else "said nothing"
        if status == EXIT_HINDERED:
            return WorkerHindered(last)
        if status == -signal.SIGXCPU:
            reason = f"used more than {self.settings.cpu_s} s of CPU"
        elif status == EXIT_MEMORY:
            reason = f"needed more than {self.settings.memory_bytes // 2**20} MiB of memory"
        elif status < 0:
            reason = f"killed by signal {-status} ({signal.strsignal(-status)})"
        else:
            reason = f"exited with status {status}: {last}"
        if not self.is_ready:
            return WorkerHindered(f"did not start: {reason}")
        if status < 0 and -status not in OWN_SIGNALS:
            return WorkerHindered(reason)
        return WorkerDied(reason)

    async def _exited(self) -> None:
        """Wait for the end of the process. It is about to end, and not every Python has `pidfd_open`."""
        while self.alive():
            await trio.sleep(EXIT_POLL_S)

    def alive(self) -> bool:
        return self.process.poll() is None

    def pause(self) -> None:
        """Stop the process until `resume` is called."""
        self._signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._signal(signal.SIGCONT)

    def _signal(self, number: signal.Signals) -> None:
        if self.alive():
            self.process.send_signal(number)

    async def stop(self) -> None:
        """Let the idle worker exit; kill it if it does not within GRACE_S."""
        try:
            await self.jobs_out.aclose()
            with trio.move_on_after(GRACE_S):
                await self._exited()
        finally:
            await self.kill()

    async def kill(self) -> None:
        """Kill the process, if it still runs, and reap it. Cannot be cancelled, because its files are deleted
        after its end."""
        with trio.CancelScope(shield=True):
            if self.alive():
                self.process.kill()
                await self._exited()
            self.process.wait()
            await self.jobs_out.aclose()
            await self.answers_in.aclose()
        os.close(self.errors)


class Pool:
    """The pool, made by `open_pool`. Any number of tasks of the same event loop may call `run`."""

    def __init__(self, settings: PoolSettings, nursery: trio.Nursery) -> None:
        self._settings = settings
        self._nursery = nursery
        self._slots = trio.Semaphore(settings.workers)
        self._idle: deque[Worker] = deque()  # longest idle first
        self._busy: set[Worker] = set()
        self._rested = trio.Event()
        self._open = True
        self._waiting = self._started = self._processed = self._refused = 0
        self._died = self._cancelled = self._passed_over = 0
        self._cpu_s = 0.0

    @property
    def settings(self) -> PoolSettings:
        return self._settings

    async def process(
        self,
        source: Path,
        into: Path,
        *,
        alone: bool = False,
        lists: tuple[Path, ...] = (),
        focus: Point = CENTRE,
        edit: PhotoEdit | None = None,
    ) -> Processed:
        """Make all variants of the original at `source` in the directory `into`; see `run`. `lists`: of
        forbidden pictures. `focus`: what the thumbnail shows."""
        job = MakeVariants(source.absolute(), into.absolute(), focus, lists, edit)
        return await self.run(job, alone=alone)

    async def run(
        self, job: WorkerJob[R], *, alone: bool = False, started: Callable[[Worker], None] | None = None
    ) -> R:
        """Have a worker carry out a job, with absolute paths; with `alone`, a worker that has no other job
        before or after. `started` is called with the worker, which may then be paused until this call ends.
        The directory `job.into` is created if it is missing.

        The job's files belong to this call: after any failure, including cancellation, none of them is left,
        and the directory is removed if it was created here. Raises ImageRefused (the bytes are at fault),
        WorkerDied (a failed try); WorkerHindered, OSError (no worker could be started), PoolFull, which prove
        nothing about the image.
        """
        async with self._slot():
            worker = self._take(alone)
            if started is not None:
                started(worker)
            is_new_directory = False
            answer: Answer | None = None
            try:
                is_new_directory = _make_directory(job.into)
                answer = await worker.ask(job)
                if isinstance(answer, Done):
                    result: R = _checked(job, answer.result)
                    self._count_done(answer)
                    return result
                self._refused += 1
                self._cpu_s += answer.cpu_s
                raise ImageRefused(answer.reason)
            except (WorkerDied, WorkerHindered):
                self._died += 1
                answer = None  # an invalid answer counts as none
                raise
            except trio.Cancelled:
                self._cancelled += 1
                raise
            finally:
                await self._put_back(worker, answer is not None and not alone)
                if not isinstance(answer, Done):
                    _clear(job, is_new_directory)

    def statistics(self) -> PoolStatistics:
        """Return a snapshot of the pool."""
        return PoolStatistics(
            busy=len(self._busy),
            idle=len(self._idle),
            waiting=self._waiting,
            worker_pids=tuple(worker.process.pid for worker in (*self._busy, *self._idle)),
            started=self._started,
            processed=self._processed,
            refused=self._refused,
            died=self._died,
            cancelled=self._cancelled,
            passed_over=self._passed_over,
            cpu_s=self._cpu_s,
        )

    @contextlib.asynccontextmanager
    async def _slot(self) -> AsyncIterator[None]:
        """Reserve one worker; waits in a bounded queue."""
        try:
            self._slots.acquire_nowait()
        except trio.WouldBlock:
            if self._waiting >= self._settings.queue_max:
                raise PoolFull(f"{self._waiting} images wait for a worker already") from None
            self._waiting += 1
            try:
                await self._slots.acquire()
            finally:
                self._waiting -= 1
        try:
            yield
        finally:
            self._slots.release()

    def _take(self, alone: bool) -> Worker:
        """Return the most recently used idle worker, or a new one."""
        if not self._open:
            raise RuntimeError("the pool is closed")
        if alone and self._idle:  # otherwise there would be one worker too many
            self._nursery.start_soon(self._idle.popleft().stop)
        while self._idle and not alone:
            worker = self._idle.pop()
            if worker.alive():
                break
            self._nursery.start_soon(worker.kill)
        else:
            worker = Worker(self._settings)
            self._started += 1
        self._busy.add(worker)
        return worker

    async def _put_back(self, worker: Worker, usable: bool) -> None:
        self._busy.discard(worker)
        if not usable or not self._open:
            await worker.kill()
        elif worker.jobs >= self._settings.jobs_per_worker:
            self._nursery.start_soon(worker.stop)
        else:
            worker.idle_since = trio.current_time()
            self._idle.append(worker)
            self._rested.set()

    def _count_done(self, answer: Done[Any]) -> None:
        self._processed += 1
        self._cpu_s += answer.cpu_s
        self._passed_over += isinstance(answer.result, Processed) and bool(answer.result.passed_over)

    async def _retire_idle(self) -> None:
        """Stop each worker `idle_s` after its last job. Sleeps while none is idle."""
        while True:
            await self._rested.wait()
            self._rested = trio.Event()
            while self._idle:
                await trio.sleep_until(self._idle[0].idle_since + self._settings.idle_s)
                while self._idle and self._idle[0].idle_since + self._settings.idle_s <= trio.current_time():
                    await self._idle.popleft().stop()

    async def _close(self) -> None:
        self._open = False
        for worker in self._busy:  # their callers get a WorkerHindered and clean up
            worker.process.kill()
        while self._idle:
            await self._idle.popleft().kill()


@contextlib.asynccontextmanager
async def open_pools() -> AsyncIterator[Callable[[PoolSettings], Pool]]:
    """Yield a function that opens a pool. Workers are started on demand, and end with the block.

    Like any nursery, it wraps exceptions that leave the block in an exception group.
    """
    pools: list[Pool] = []

    def open_pool(settings: PoolSettings) -> Pool:
        pools.append(Pool(settings, nursery))
        nursery.start_soon(pools[-1]._retire_idle)
        return pools[-1]

    async with trio.open_nursery() as nursery:
        try:
            yield open_pool
        finally:
            for pool in pools:
                await pool._close()
            nursery.cancel_scope.cancel()


@contextlib.asynccontextmanager
async def open_pool(settings: PoolSettings) -> AsyncIterator[Pool]:
    """Open one pool for the duration of the block."""
    async with open_pools() as open_one:
        yield open_one(settings)


def _start(limits: Limits, errors: int) -> subprocess.Popen[bytes]:
    return subprocess.Popen(
        [sys.executable, "-s", "-P", "-m", "node.worker", msgspec.json.encode(limits).decode()],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=errors,
        bufsize=0,
        cwd="/",
        env=_environment(),
        close_fds=True,
        # An interrupt from the terminal must reach the node only, which then drains. But the session stays
        # the same: Linux may group processes by session, and then priorities count only within each
        # (sched(7)).
        process_group=0,
    )


def _environment() -> dict[str, str]:
    """Return the worker's environment. It contains nothing of the node's own, which may hold settings and
    secrets."""
    return {
        "PYTHONPATH": str(PACKAGES),
        "PYTHONDONTWRITEBYTECODE": "1",
        "LANG": SYSTEM_LANGUAGE,
        "MALLOC_ARENA_MAX": "1",  # one thread; further arenas only reserve address space
        # Memory is used again within a job, and by the next one; `worker.py` gives it back.
        "MALLOC_MMAP_THRESHOLD_": str(32 << 20),
        "MALLOC_TRIM_THRESHOLD_": str(64 << 20),
        "OPENBLAS_NUM_THREADS": "1",  # NumPy would start a thread, with its buffers, for each core
    }


def _cpu_ticks(pid: int) -> int:
    """Processor time that a process has used, in clock ticks; its parent must not have reaped it yet."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return int(fields[11]) + int(fields[12])  # proc(5): utime, stime


def _make_directory(into: Path) -> bool:
    """Create the directory if it is missing; return whether it was created. Raises OSError."""
    try:
        into.mkdir()
    except FileExistsError:
        return False
    return True


def _checked(job: WorkerJob[R], result: Any) -> R:
    """Return the result, if it is one of this job and names its files: a worker taken over by an image must
    not name others. Raises WorkerDied."""
    if type(result) is not job.RESULT:
        raise WorkerDied(f"answered with what is no result of {type(job).__name__}")
    checked: R = result
    files = checked.files()
    if tuple(file.path for file in files) != job.paths():
        raise WorkerDied("answered with other files than were asked for")
    for file in files:
        try:
            status = file.path.lstat()
        except OSError as error:
            raise WorkerDied(f"answered with a file that is not there: {error}") from error
        whole = stat.S_ISREG(status.st_mode) and status.st_size == file.size
        if not whole or len(file.digest) != DIGEST_BYTES:
            raise WorkerDied(f"{file.path.name}: {status.st_size} bytes, {file.size} answered")
    return checked


def _clear(job: WorkerJob[Any], is_new_directory: bool) -> None:
    for path in job.paths():
        path.unlink(missing_ok=True)
    if is_new_directory:
        with contextlib.suppress(OSError):  # not empty: the other files are not the pool's
            job.into.rmdir()


# Errors that cost a try and nothing more. A worker taken over by an image may name wrong hashes.
FAILED_TRIES: Final = (WorkerDied, BlobMismatch)
