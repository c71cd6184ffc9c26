"""Which tasks for videos begin first."""

from msgspec.structs import replace

from node.features.video.recipes import VideoFacts, steps, steps_again
from node.features.video.schedule import (
    HERE,
    IDLE_MS_MAX,
    WHOLE_STEP,
    Delays,
    Slot,
    Task,
    candidates,
    next_tasks,
)
from node.social.records import Encoding
from storage.ids import time_of

FREE = {Slot.AWAITED: [HERE], Slot.PIECES: [HERE], Slot.IDLE: [HERE], Slot.STEPS: [HERE, HERE]}
UPLOADED_MS = time_of(1)
LARGEST, LARGEST_OF_LONG = 4, 2  # the last steps


def encoding(seconds, step=None, recorded=0, make=steps):
    """An HEVC video without sound. Short ones have the steps 360p, preview, 720p, MP4 and 1080p, long ones
    preview, 360p with 720p, and 1080p."""
    found = make(VideoFacts(1920, 1080, seconds * 1000, False, False, 9000))
    if step is None:
        step = 0 if seconds <= 60 else 1
    return Encoding(1, found, step, recorded, (), "")


def chosen(waiting, running=(), recorded=(), free=FREE, now_ms=UPLOADED_MS):
    return next_tasks(waiting.items(), running, lambda media, step: recorded, free, now_ms)


def test_a_film_delays_no_clip():
    found = chosen({1: encoding(6 * 3600), 2: encoding(10), 3: encoding(10)})
    assert found == [(Task(2, 0, 0), Slot.AWAITED, HERE), (Task(1, 1, 0), Slot.PIECES, HERE)]


def test_shorter_videos_go_first_and_the_largest_size_last():
    waiting = {1: encoding(10, LARGEST), 2: encoding(3600), 3: encoding(300), 4: encoding(310)}
    waiting[0] = encoding(10, make=steps_again)
    order = []
    while waiting:
        task, _, _ = chosen(waiting, free={**FREE, Slot.AWAITED: [], Slot.STEPS: []})[0]
        order.append(task.media)
        del waiting[task.media]
    assert order == [3, 4, 2, 0, 1]


def test_the_largest_size_waits_until_a_node_is_idle_but_not_forever():
    late = {1: encoding(200, LARGEST_OF_LONG)}
    task = Task(1, LARGEST_OF_LONG, 0)
    busy = {**FREE, Slot.IDLE: []}
    assert chosen(late) == [(task, Slot.IDLE, HERE)]
    assert chosen(late, free=busy) == []
    assert chosen(late, free={**busy, Slot.IDLE: [b"c"], Slot.PIECES: [HERE, b"b", b"c"]}) == [
        (task, Slot.IDLE, b"c")
    ]
    assert chosen(late, free={**FREE, Slot.PIECES: []}) == [], "both kinds share the workers"
    assert chosen(late, free=busy, now_ms=UPLOADED_MS + IDLE_MS_MAX) == [(task, Slot.PIECES, HERE)]
    both = late | {2: encoding(200)}
    assert chosen(both) == [(Task(2, 1, 0), Slot.PIECES, HERE)]


def test_pieces_go_to_all_free_nodes_and_steps_stay_here():
    free = {Slot.AWAITED: [], Slot.PIECES: [HERE, b"b", b"c"], Slot.STEPS: [HERE]}
    waiting = {1: encoding(200), 2: encoding(10, recorded=4)}
    found = chosen(waiting, running={Task(1, 1, 2)}, recorded={0, 1, 4}, free=free)
    pieces = [(Task(1, 1, piece), Slot.PIECES, node) for piece, node in ((3, HERE), (5, b"b"), (6, b"c"))]
    assert found == [(Task(2, 0, WHOLE_STEP), Slot.STEPS, HERE), *pieces]


def test_pieces_that_did_not_fit_together_stay_here():
    free = {Slot.AWAITED: [], Slot.PIECES: [b"b", HERE, b"c"], Slot.STEPS: []}
    again = replace(encoding(200), is_on_one_node=True)
    assert chosen({1: again}, free=free) == [(Task(1, 1, 0), Slot.PIECES, HERE)]


def test_videos_that_wait_or_only_lack_the_largest_size_hide_no_others():
    delayed = {media: encoding(10) for media in range(100)}
    late = {media: encoding(10, LARGEST) for media in range(100, 200)}
    others = {media: encoding(10) for media in range(200, 300)}

    def found(waiting, most):
        oldest, newest = iter(waiting.items()), reversed(waiting.items())
        chosen = [media for media, _ in candidates(oldest, newest, delayed.__contains__, most)]
        return chosen, next(oldest, (None,))[0]

    few = dict(list(late.items())[:8])
    assert found(delayed | few | others, 9) == ([*few, *range(200, 209)], 209)
    many = [*range(100, 109), *range(299, 290, -1)]
    assert found(delayed | late | others, 9) == (many, 109), "no more rows are read"
    assert found(delayed | late, 100) == ([*late], None)
    assert found(late, 60) == ([*range(100, 160), *range(199, 159, -1)], 160)


def test_delays_double_until_a_try_succeeds():
    delays = Delays[int](1000, 5000)
    now = 0
    for expected in (1000, 2000, 4000, 5000, 5000):
        delays.add(7, now)
        assert delays.ends() == [now + expected]
        assert delays.has(7, now + expected - 1) and not delays.has(7, now + expected)
        now += expected
    delays.clear(7)
    delays.add(7, now)
    assert delays.ends() == [now + 1000]
