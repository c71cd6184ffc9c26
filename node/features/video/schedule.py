"""Decides which tasks for videos begin next, and on which nodes; pure.

| slot | what it is for |
|---|---|
| `AWAITED` | pieces of short videos of which nothing can be played yet: people wait for them |
| `PIECES` | all other pieces |
| `IDLE` | the same workers, for pieces that wait until their node is idle |
| `STEPS` | whole steps, such as joining pieces; only on the leader, which records them |

So a film of six hours delays no clip. Within a slot, the largest size of a video goes last, and short videos
go before longer ones. It waits for idle nodes for IDLE_MS_MAX at most, because some servers are always busy.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from enum import Enum
from itertools import islice
from typing import Final, NamedTuple

from node.features.video.recipes import PIECE_S, PLAIN_S_MAX, SIZES
from node.social.encodings import ENCODED, FIRST, IDLE, WHOLE_STEP
from node.social.records import Encoding
from storage.ids import time_of

HERE: Final = b""  # this node, in place of the id of another one
AWAITED_PIECES_MAX: Final = PLAIN_S_MAX // PIECE_S  # of a short video
FORGET_MS: Final = 3600 * 1000  # after a delay: its video may have been deleted
IDLE_MS_MAX: Final = 24 * 3600 * 1000  # since the upload


class Slot(Enum):
    AWAITED = "awaited"
    PIECES = "pieces"
    IDLE = "idle"
    STEPS = "steps"


class Task(NamedTuple):
    """A piece of the current step of an encoding, or the whole step."""

    media: int
    step: int
    piece: int


class _Delay(NamedTuple):
    times: int
    until_ms: int


class Delays[K]:
    """What is tried again later: after `first_ms`, then after twice as long each time, up to `longest_ms`."""

    def __init__(self, first_ms: int, longest_ms: int) -> None:
        self._first_ms = first_ms
        self._longest_ms = longest_ms
        self._delays: dict[K, _Delay] = {}

    def add(self, key: K, now_ms: int) -> None:
        recent = {
            delayed: delay for delayed, delay in self._delays.items() if delay.until_ms + FORGET_MS > now_ms
        }
        times = recent[key].times if key in recent else 0
        delay_ms = min(self._longest_ms, self._first_ms << min(times, 20))
        self._delays = recent | {key: _Delay(times + 1, now_ms + delay_ms)}

    def clear(self, key: K) -> None:
        """Begin with `first_ms` again, because a try succeeded."""
        self._delays.pop(key, None)

    def has(self, key: K, now_ms: int) -> bool:
        delay = self._delays.get(key)
        return delay is not None and delay.until_ms > now_ms

    def ends(self) -> list[int]:
        return [delay.until_ms for delay in self._delays.values()]


def slot_of(media: int, encoding: Encoding, now_ms: int) -> Slot:
    """Return the slot for the next task of an encoding."""
    step = encoding.steps[encoding.step]
    if step.kind not in ENCODED or encoding.recorded >= step.pieces:
        return Slot.STEPS
    if step.kind == IDLE:
        return Slot.IDLE if now_ms - time_of(media) < IDLE_MS_MAX else Slot.PIECES
    can_play = any(earlier.sizes and earlier.work for earlier in encoding.steps[: encoding.step])
    is_short = step.kind == FIRST or step.pieces <= AWAITED_PIECES_MAX
    return Slot.AWAITED if is_short and not can_play else Slot.PIECES


def is_late(encoding: Encoding) -> bool:
    """Return whether only the largest size is missing, or the video is made again."""
    step = encoding.steps[encoding.step]
    return step.kind in ENCODED and (step.kind == IDLE or any(min(size) >= max(SIZES) for size in step.sizes))


def candidates(
    oldest_first: Iterable[tuple[int, Encoding]],
    newest_first: Iterable[tuple[int, Encoding]],
    is_delayed: Callable[[int], bool],
    limit: int,
) -> Iterator[tuple[int, Encoding]]:
    """Yield the encodings, by medium, that can continue: the oldest ones, up to `limit`, and as many that
    only lack the largest size. Those may wait for a day, so if there are more of them, the newest `limit`
    encodings of any kind follow: otherwise new videos would wait, too."""
    seen: set[int] = set()
    late = 0
    for media, encoding in oldest_first:
        if is_delayed(media):
            continue
        yield media, encoding
        seen.add(media)
        late += is_late(encoding)
        if late == limit:
            break
        if len(seen) - late == limit:
            return
    else:
        return
    for media, encoding in islice(newest_first, limit):
        if media in seen:
            return
        if not is_delayed(media):
            yield media, encoding


def next_tasks(
    waiting: Iterable[tuple[int, Encoding]],
    running: Container[Task],
    recorded: Callable[[int, int], Container[int]],
    free: Mapping[Slot, Sequence[bytes]],
    now_ms: int,
) -> list[tuple[Task, Slot, bytes]]:
    """Return the tasks to start now, with their slots and nodes. `recorded` returns the finished pieces of a
    medium and step. `free` has the nodes with free slots, the preferred ones first."""
    left = {slot: list(nodes) for slot, nodes in free.items()}
    chosen: list[tuple[Task, Slot, bytes]] = []
    for media, encoding in sorted(waiting, key=_order):
        slot = slot_of(media, encoding, now_ms)
        worker = Slot.PIECES if slot is Slot.IDLE else slot
        if left[worker]:
            tasks = (task for task in _tasks(media, encoding, slot, recorded) if task not in running)
            nodes = [node for node in left[worker] if node == HERE or not encoding.is_on_one_node]
            if slot is Slot.IDLE:
                nodes = [node for node in nodes if node in left[slot]]
            for node, task in zip(nodes, tasks, strict=False):
                left[worker].remove(node)
                chosen.append((task, slot, node))
        elif not any(left.values()):
            break
    return chosen


def _order(waiting: tuple[int, Encoding]) -> tuple[bool, int, int]:
    """Videos of a similar length are encoded in the order of their upload."""
    media, encoding = waiting
    pieces = max(step.pieces for step in encoding.steps)
    return is_late(encoding), pieces.bit_length(), media


def _tasks(
    media: int, encoding: Encoding, slot: Slot, recorded: Callable[[int, int], Container[int]]
) -> Iterator[Task]:
    if slot is Slot.STEPS:
        yield Task(media, encoding.step, WHOLE_STEP)
        return
    done = recorded(media, encoding.step)
    for piece in range(encoding.steps[encoding.step].pieces):
        if piece not in done:
            yield Task(media, encoding.step, piece)
