"""Segments that are copied on request show and play the same as the finished file, at the same times."""

from itertools import pairwise

import pytest
import trio
import trio.testing

from node.features.video.early_copies import EarlyCopies
from node.features.video.fragments import read_index
from node.features.video.jobs import CopySegment, PlanSegments
from node.features.video.segments import copy_segment, plan_segments
from node.features.video.tasks import SEGMENTS_PARALLEL_MAX
from tests.node.features.video.sample_videos import video
from tests.node.features.video.worker_fixture import Workshop, presented, scanned

LENGTH_S = 11


def early(workshop):
    """What a player gets: the file of each track, and the lengths that the playlist promises."""
    plan = plan_segments(PlanSegments(*workshop.original, LENGTH_S * 1000))
    heads = [file.path.read_bytes() for file in (plan.video, plan.sound)]
    fragments = read_index(heads[0]).fragments
    tracks = [head[: read_index(head).head_size] for head in heads]
    for one, after in [*pairwise(fragments), (fragments[-1], None)]:
        made = copy_segment(CopySegment(*workshop.original, one.start, after and after.start))
        for number, file in enumerate((made.video, made.sound)):
            data = file.path.read_bytes()
            tracks[number] += data[scanned(data).fragments[0].offset :]
            file.path.unlink()
    return tracks, [one.duration / 1e6 for one in fragments]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "more"),
    [
        ("clip.mp4", {}),
        ("clip.mkv", {}),
        ("clip.mov", {"sound": "pcm_s16le"}),  # cameras; it must be encoded
    ],
)
def test_segments_equal_the_finished_file(tmp_path, name, more):
    clip = video(tmp_path / name, (160, 90), LENGTH_S, 30, key_every_s=1.5, **more)
    workshop = Workshop(tmp_path, clip)
    tracks, lengths = early(workshop)
    assert sum(lengths) == pytest.approx(LENGTH_S, abs=0.1) and len(lengths) == 3
    made = workshop.copy()
    for track, finished in zip(tracks, (made.video, made.sound), strict=True):
        shown, expected = presented(track), presented(finished.path.read_bytes())
        expected = [at for at in expected if at > -0.001]  # the decoder's start is left out
        assert len(shown) == len(expected)
        assert max(abs(one - other) for one, other in zip(shown, expected, strict=True)) < 0.002


async def test_segments_leave_workers_to_new_videos(autojump_clock, nursery):
    copies, running, most = EarlyCopies(None), 0, 0
    nursery.start_soon(copies.run)
    await trio.testing.wait_all_tasks_blocked()

    async def make():
        nonlocal running, most
        running += 1
        most = max(most, running)
        await trio.sleep(1)
        running -= 1

    async with trio.open_nursery() as players:
        for number in range(3 * SEGMENTS_PARALLEL_MAX):
            players.start_soon(copies._make, (b"original", number), make)
    assert most == SEGMENTS_PARALLEL_MAX
