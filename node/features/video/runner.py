"""Encodes the videos whose partitions this node leads, step by step.

The rows (`node/social/encodings.py`) say what is left to do. The runner starts as many tasks as there are
idle workers, records each finished piece, and joins the pieces of a step when all are there. Pieces
also go to other nodes that have an idle worker (`RunTask`). Which node works on which piece is known only to
the leader: a new leader begins the pieces again that were not recorded.

`schedule.py` decides in which order. What fails for other reasons than the video is tried again later; a node
that cannot encode rests meanwhile, and others get its pieces.
"""

import math
import os
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.blob_replication.fetching import Fetching
from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import OVERLOADED, RunTask, TaskDone
from cluster.raft.ready import LeaderStatus
from node.blobs.receiver import TooLarge
from node.blobs.worker_files import HINDERED
from node.features.video import commands as videos
from node.features.video import support as video_support
from node.features.video.fragments import InvalidFragments
from node.features.video.idleness import Idleness, machine
from node.features.video.recipes import PLAIN_S_MAX, WORKER_PROCESSORS_MAX, kbit_s_max, span_ms
from node.features.video.schedule import HERE, Delays, Slot, Task, candidates, next_tasks, slot_of
from node.features.video.tasks import (
    AWAITED_PARALLEL_MAX,
    PIECES_PARALLEL_MAX,
    STEPS_PARALLEL_MAX,
    VIDEO_FILE,
    Medium,
    PieceTask,
    VideoTasks,
)
from node.images.variant_specs import ImageRefused
from node.images.worker_pool import FAILED_TRIES, WorkerHindered
from node.membership.blob_owners import BlobOwners
from node.runtime import supervision
from node.runtime.database import Database
from node.runtime.logs import get_logger
from node.social import encodings
from node.social import media as media_rows
from node.social.encodings import ENCODED, PLAIN, PREVIEW
from node.social.keys import EncodingKey
from node.social.media_jobs import STALE
from node.social.records import Encoding, Media, Rendition, VideoStep
from storage.ids import partition_of
from storage.rows import Reader
from storage.shard import DAMAGE

log = get_logger("video")

# Videos that a check compares, in all partitions together; 5 µs each. A partition has its share, but at least
# LOOKED_AT_MIN.
LOOKED_AT_MAX: Final = 2000
LOOKED_AT_MIN: Final = 32
RETRY_DELAY_MS: Final = 1000  # after something else than the video was at fault; doubles with each time
RETRY_DELAY_MS_MAX: Final = 64 * RETRY_DELAY_MS
BUSY_RETRY_MS: Final = 3000  # before a node without an idle worker is asked again
# After a node could not encode. Its workers may be broken, and then each try costs the time of a piece.
REST_MS: Final = 3000
REST_MS_MAX: Final = 200 * REST_MS
DAMAGE_DELAY_S: Final = 30.0  # before rows are read again that were damaged
IDLE_RETRY_MS: Final = 30_000  # … that was not idle enough
IDLE_INTERVAL_MS: Final = 10_000  # between two checks whether this node is idle
# Whether several workers encode faster than one. Otherwise nodes on the same machine do not help each other.
HAS_MANY_PROCESSORS: Final = len(os.sched_getaffinity(0)) > WORKER_PROCESSORS_MAX
PARALLEL_MAX: Final = {Slot.AWAITED: AWAITED_PARALLEL_MAX, Slot.PIECES: PIECES_PARALLEL_MAX}
# Pieces that this node encoded and that are being stored, while it encodes the next ones. On a busy machine,
# a cluster needs as long for storing as for encoding.
STORING_MAX: Final = 2
REMOTE_TIMEOUT_S: Final = 1800.0  # for a piece on another node: it may be slow, or busy with requests
FAILED: Final = "failed"  # code of a refusal: the video is at fault
HINDERED_THERE: Final = "hindered"  # … the other node is
_ENCODING: Final = EncodingKey.KIND  # the third byte of such a key


class Run(NamedTuple):
    """Where a task is carried out. `node` is HERE or the id of another one."""

    slot: Slot
    node: bytes
    scope: trio.CancelScope


class PieceFailed(Exception):
    """Another node could not encode a piece, because of the video."""


# Errors for which the video is at fault, or its pieces. Nothing else may end an encoding.
FAULTS: Final = (InvalidFragments, TooLarge, ImageRefused, PieceFailed, *FAILED_TRIES)


def failure(task: Task, step: VideoStep, error: Exception) -> videos.FailStep:
    """Return the command that reports one of FAULTS."""
    if isinstance(error, TooLarge):  # the same again each time
        return videos.FailStep(task.media, task.step, str(error), tries_max=1, piece=task.piece)
    again = isinstance(error, InvalidFragments) and step.kind in ENCODED
    return videos.FailStep(task.media, task.step, str(error), again=again, piece=task.piece)


class VideoRunnerStatistics(msgspec.Struct, frozen=True):
    running: int  # tasks of the encodings that this node leads, on any node
    serving: int  # tasks for other nodes
    finished: int  # since the start
    served: int
    failed: int


class VideoRunner:
    """Start `run` in the node's nursery. `rows_changed` and `leader_changed` receive the engine's events."""

    row_kinds = (_ENCODING,)

    def __init__(
        self,
        database: Database,
        tasks: VideoTasks,
        fetching: Fetching,
        owners: BlobOwners,
    ) -> None:
        self._fetching = fetching
        self._owners = owners
        self._links: Links | None = None
        self._busy: dict[tuple[Slot, bytes], int] = {}  # slots of other nodes, until when in ms
        self._resting = Delays[bytes](REST_MS, REST_MS_MAX)  # nodes that could not encode
        self._serving = Counter[Slot]()  # tasks of other nodes
        self._database = database
        self._engine = database.router.engine
        self._tasks = tasks
        self._homes: frozenset[int] = frozenset()
        self._open: set[int] = set()  # led partitions that have encodings
        self._running: dict[Task, Run] = {}
        self._delayed = Delays[int](RETRY_DELAY_MS, RETRY_DELAY_MS_MAX)  # media
        self._storing: set[Task] = set()  # encoded here
        self._idleness = Idleness()
        self._machine = machine()
        self._waits_for_idleness = False  # whether there is work for idle nodes
        self._woken = trio.Event()
        self._finished = self._served = self._failed = 0

    def statistics(self) -> VideoRunnerStatistics:
        return VideoRunnerStatistics(
            len(self._running), self._serving.total(), self._finished, self._served, self._failed
        )

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(RunTask, self._serve)

    # --- events ----------------------------------------------------------------------------------------
    def leader_changed(self, partition: int, _: LeaderStatus) -> None:
        """React to a change of leadership."""
        if partition not in self._homes:
            return
        if self._engine.leads(partition):
            self._wake(partition)
            return
        self._open.discard(partition)
        for task, run in self._running.items():
            if partition_of(task.media) == partition:
                run.scope.cancel()

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Process the rows that a commit wrote or removed."""
        for key in keys:
            if key[2] == _ENCODING:
                partition = EncodingKey.decode(key).partition
                if self._engine.leads(partition):
                    self._wake(partition)

    def _wake(self, partition: int) -> None:
        self._open.add(partition)
        self._woken.set()

    # --- the loop --------------------------------------------------------------------------------------
    async def run(self, partitions: Iterable[int]) -> None:
        """Run until cancelled."""
        self._homes = frozenset(partitions)
        for partition in self._homes:
            self.leader_changed(partition, self._engine.leader_status(partition))
        async with trio.open_nursery() as nursery:
            while True:
                self._woken = trio.Event()
                try:
                    self._cancel_stale()
                    tasks = self._next_tasks()
                except DAMAGE as damage:  # `shard_watch` reports it, and has it repaired
                    log.info("encodings_unreadable", reason=str(damage))
                    await trio.sleep(DAMAGE_DELAY_S)
                    continue
                for task, slot, node in tasks:
                    run = self._running[task] = Run(slot, node, trio.CancelScope())
                    nursery.start_soon(self._carry_out, task, run)
                with trio.move_on_after(self._next_retry_s()):
                    await self._woken.wait()

    def _cancel_stale(self) -> None:
        """Cancel tasks that are no longer needed, because the video was deleted or its encoding ended."""
        if self._running:
            with self._database.read() as rows:
                for task, run in self._running.items():
                    if _current(rows, task) is None:
                        run.scope.cancel()

    def _next_retry_s(self) -> float:
        if not self._open:
            return math.inf
        now = now_ms()
        times = [*self._delayed.ends(), *self._resting.ends(), *self._busy.values()]
        if self._waits_for_idleness:
            times.append(now + IDLE_INTERVAL_MS)
        until = min((until for until in times if until > now), default=None)
        return math.inf if until is None else max(0.05, (until - now) / 1000)

    def _next_tasks(self) -> list[tuple[Task, Slot, bytes]]:
        self._waits_for_idleness = False
        free = self._free_slots() if self._open else {}
        if not any(free.values()):
            return []
        now = now_ms()
        with self._database.read() as rows:
            waiting = self._waiting(rows)
            if any(slot_of(media, encoding, now) is Slot.IDLE for media, encoding in waiting):
                self._waits_for_idleness = True
                free[Slot.IDLE] = self._idle_nodes(now)
            return next_tasks(
                waiting,
                self._running,
                lambda media, step: encodings.recorded_pieces(rows, media, step),
                free,
                now,
            )

    def _waiting(self, rows: Reader) -> list[tuple[int, Encoding]]:
        now, waiting = now_ms(), list[tuple[int, Encoding]]()
        limit = max(LOOKED_AT_MIN, LOOKED_AT_MAX // len(self._open))
        for partition in list(self._open):
            if not encodings.has_any(rows, partition):
                self._open.discard(partition)
            oldest = encodings.encodings(rows, partition)
            newest = encodings.encodings(rows, partition, reverse=True)
            waiting += candidates(oldest, newest, lambda media: self._delayed.has(media, now), limit)
        return waiting

    def _free_slots(self) -> dict[Slot, list[bytes]]:
        """Return the nodes with free slots: this one first, because it needs not to be asked."""
        now = now_ms()
        used = Counter(
            (_worker_of(run.slot), run.node)
            for task, run in self._running.items()
            if task not in self._storing or len(self._storing) >= STORING_MAX
        )
        can_encode = not video_support.missing() and not self._resting.has(HERE, now)
        others = self._other_nodes(now)
        free = {Slot.STEPS: [HERE] * (STEPS_PARALLEL_MAX - used[Slot.STEPS, HERE]), Slot.IDLE: []}
        for slot, parallel_max in PARALLEL_MAX.items():
            here = parallel_max - used[slot, HERE] - self._serving[slot] if can_encode else 0
            taken = {node for node in others if used[slot, node] or self._busy.get((slot, node), 0) > now}
            free[slot] = [HERE] * here + [node for node in others if node not in taken]
        return free

    def _idle_nodes(self, now: int) -> list[bytes]:
        """This node if it is idle, and others that may be: they answer for themselves."""
        others = [node for node in self._other_nodes(now) if self._busy.get((Slot.IDLE, node), 0) <= now]
        return [HERE, *others] if self._idleness.check() else others

    def _other_nodes(self, now: int) -> list[bytes]:
        """Reachable nodes that may encode. Edge nodes are spared: they are far away."""
        links = self._links
        if links is None:
            return []
        return [
            node
            for node in self._fetching.others(0)
            if links.reachable(node) and not self._resting.has(node, now) and not self._owners.is_edge(node)
        ]

    # --- one task --------------------------------------------------------------------------------------
    async def _carry_out(self, task: Task, run: Run) -> None:
        try:
            with run.scope:
                command = await self._outcome(task, run)
                if command is not None:
                    await self._database.do(partition_of(task.media), command, msgspec.Raw, grows=False)
                    self._finished += 1
                    # Otherwise the next check could start the same task again.
                    await self._database.visible(partition_of(task.media))
                self._delayed.clear(task.media)
                if run.slot is not Slot.STEPS:
                    self._resting.clear(run.node)
        except (PeerUnreachable, PeerSilent, PeerRefused, Refused, *HINDERED) as error:
            self._delay(task, run, error)
        except Exception as error:  # noqa: BLE001  # the other videos go on
            supervision.report("video task", error, media=str(task.media))
            self._delay(task, run, error)
        finally:
            del self._running[task]
            self._storing.discard(task)
            self._woken.set()

    def _encoded(self, task: Task) -> None:
        """Begin the next piece while this one is being stored."""
        self._storing.add(task)
        self._woken.set()

    def _delay(self, task: Task, run: Run, error: Exception) -> None:
        """Decide who tries again when, after an error that is no fault of the video."""
        now = now_ms()
        if isinstance(error, Refused) and error.code in STALE:  # deleted, or another leader was faster
            return
        if isinstance(error, PeerRefused) and error.code == OVERLOADED:
            self._busy[run.slot, run.node] = now + (IDLE_RETRY_MS if run.slot is Slot.IDLE else BUSY_RETRY_MS)
            return
        if run.node != HERE or (isinstance(error, WorkerHindered) and run.slot is not Slot.STEPS):
            self._resting.add(run.node, now)
        if not isinstance(error, (PeerUnreachable, PeerSilent)):  # the node may lack the original
            self._delayed.add(task.media, now)
        reason = f"{type(error).__name__}: {error}"
        log.warning("video_task_hindered", media=str(task.media), node=run.node.hex(), reason=reason)

    async def _outcome(self, task: Task, run: Run) -> msgspec.Struct | None:
        """Return the command that reports the task; None if it is no longer needed."""
        with self._database.read() as rows:
            current = _current(rows, task)
            is_step = run.slot is Slot.STEPS
            recorded = encodings.recorded_pieces(rows, task.media, task.step) if is_step else {}
        if current is None:
            return None
        encoding, row = current
        medium = Medium(task.media, encoding.owner, row.original, row.type)
        step = encoding.steps[task.step]
        try:
            if not is_step:
                piece = PieceTask(
                    medium,
                    *span_ms(step, task.piece),
                    step.sizes,
                    kbit_s_max(step.pieces),
                    is_awaited=run.slot is Slot.AWAITED,
                    when_idle=run.slot is Slot.IDLE,
                    machine=self._machine,
                )
                if run.node == HERE:
                    blobs = await self._tasks.encode_piece(piece, partial(self._encoded, task))
                else:
                    blobs = await self._ask(run.node, piece)
                return videos.RecordPiece(task.media, task.step, task.piece, blobs)
            return await self._finish(
                task, medium, row, step, [recorded[piece] for piece in sorted(recorded)]
            )
        except FAULTS as error:
            self._failed += 1
            log.warning("video_task_failed", media=str(task.media), step=task.step, reason=str(error))
            return failure(task, step, error)

    # --- other nodes -----------------------------------------------------------------------------------
    async def _ask(self, node: bytes, piece: PieceTask) -> tuple[bytes, ...]:
        """Have another node encode a piece. Raises PieceFailed if the video is at fault, and PeerUnreachable,
        PeerSilent, PeerRefused otherwise."""
        assert self._links is not None
        request = RunTask(msgspec.msgpack.encode(piece))
        try:
            done = await self._links.call(node, request, deadline_s=REMOTE_TIMEOUT_S)
        except PeerRefused as refused:
            if refused.code == FAILED:
                raise PieceFailed(refused.detail) from None
            raise
        assert isinstance(done, TaskDone)
        try:
            return msgspec.msgpack.decode(done.result, type=tuple[bytes, ...])
        except msgspec.DecodeError as error:
            raise PeerSilent(f"its result cannot be decoded: {error}") from None

    async def _serve(self, sender: bytes, request: RunTask) -> TaskDone:
        """Encode a piece for another node, if a worker is idle."""
        try:
            piece = msgspec.msgpack.decode(request.task, type=PieceTask)
        except msgspec.DecodeError as error:
            raise PeerRefused(HINDERED_THERE, f"the task cannot be decoded: {error}") from None
        slot = Slot.AWAITED if piece.is_awaited else Slot.PIECES
        is_shared = piece.machine == self._machine != "" and not HAS_MANY_PROCESSORS
        if is_shared or HERE not in self._free_slots()[slot]:
            raise PeerRefused(OVERLOADED, "no idle worker")
        if piece.when_idle and not self._idleness.check():
            raise PeerRefused(OVERLOADED, "this node has other work")
        self._serving[slot] += 1
        try:
            blobs = await self._tasks.encode_piece(piece)
        except (ImageRefused, *FAILED_TRIES) as error:
            raise PeerRefused(FAILED, str(error)) from None
        except (Refused, *HINDERED) as error:
            raise PeerRefused(HINDERED_THERE, f"{type(error).__name__}: {error}") from None
        finally:
            self._serving[slot] -= 1
            self._woken.set()
        self._served += 1
        return TaskDone(msgspec.msgpack.encode(blobs))

    # --- whole steps -----------------------------------------------------------------------------------
    async def _finish(
        self, task: Task, medium: Medium, row: Media, step: VideoStep, pieces: list[tuple[bytes, ...]]
    ) -> videos.FinishStep:
        shown = row.more.video if row.more else None
        assert shown is not None
        video = shown.remake or shown
        if step.kind in ENCODED:
            joined_sizes, duration_ms = await self._tasks.join_pieces(medium, step.sizes, pieces)
            return videos.FinishStep(task.media, task.step, joined_sizes, b"", b"", duration_ms)
        if step.kind == PLAIN:
            best = max(video.renditions, key=lambda rendition: rendition.height)
            files = [best.blob, *([video.sound] if video.sound else [])]
            plain = await self._tasks.make_plain(medium, files)
            return videos.FinishStep(task.media, task.step, (), b"", plain, 0)
        if step.kind == PREVIEW:
            source, mime = medium.original, medium.mime
            if video.renditions:  # the smallest one is decoded fastest
                source, mime = (
                    min(video.renditions, key=lambda rendition: rendition.height).blob,
                    VIDEO_FILE.mime,
                )
            preview, size = b"", (row.width, row.height)
            # A video that was cut off, or that stops a worker: its poster is shown instead.
            with suppress(ImageRefused, *FAILED_TRIES):
                preview = await self._tasks.make_preview(medium, source, mime, size, video.duration_ms)
            return videos.FinishStep(task.media, task.step, (), b"", b"", 0, preview)
        is_short = video.duration_ms <= PLAIN_S_MAX * 1000
        copy, sound, plain = await self._tasks.copy_streams(
            medium, copies_video=bool(step.sizes), is_short=is_short
        )
        renditions = (Rendition(copy.blob, *step.sizes[0]),) if copy else ()
        duration_ms = copy.duration_ms if copy else 0
        heard = sound.blob if sound else b""
        return videos.FinishStep(task.media, task.step, renditions, heard, plain, duration_ms)


def _worker_of(slot: Slot) -> Slot:
    """Return the slot whose workers do this work, too."""
    return Slot.PIECES if slot is Slot.IDLE else slot


def _current(rows: Reader, task: Task) -> tuple[Encoding, Media] | None:
    """Return the encoding and its medium, if the task belongs to the current step."""
    encoding = encodings.encoding(rows, task.media)
    if encoding is None or encoding.step != task.step:
        return None
    medium = media_rows.get(rows, encoding.owner, task.media)
    return (encoding, medium) if medium is not None else None
