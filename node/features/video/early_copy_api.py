"""Plays a new video whose H.264 is still being copied (`early_copies.py`): its playlists name all
segments, and each is made when it is requested."""

from typing import Final

from node.features.video.early_copies import (
    EarlyCopies,
    Fragments,
    NotPossible,
    NotReady,
    Plan,
    Segment,
    Track,
)
from node.features.video.playlists import HLS_TYPE, Segments, Source, early_playlist
from node.features.video.tasks import Medium
from node.http.request import Response
from node.http.sendfile import FilePart
from node.runtime.node import Node
from node.runtime.problems import Problem

# Names of playlists, and of what they name: `copy-head.mp4`, `copy-0.mp4`, `copy-1.mp4`, …
VIDEO: Final = "copy"
SOUND: Final = "copied-sound"
PLAYLIST: Final = "m3u8"
HEAD: Final = "head"
TYPES: Final = {"mp4": "video/mp4", "m4a": "audio/mp4"}


def is_copy(name: str) -> bool:
    """Whether `copied_file` serves this name."""
    return name.startswith((f"{VIDEO}.", f"{VIDEO}-", f"{SOUND}.", f"{SOUND}-"))


async def copied_sources(
    node: Node, medium: Medium, duration_ms: int, folder: str, query: str
) -> tuple[Source, Source | None]:
    """The pictures and the sound, for playlists whose URLs of segments begin with `folder`. Raises Problem
    unavailable, not_found."""
    plan = await _plan(node, medium, duration_ms)
    sound = _source(plan.sound, SOUND, "m4a", folder, query) if plan.sound else None
    return _source(plan.video, VIDEO, "mp4", folder, query), sound


def _source(track: Track, name: str, extension: str, folder: str, query: str) -> Source:
    seconds = [one.duration / track.head.timescale for one in track.head.fragments]
    start = f"{folder}{name}-"
    end = f".{extension}{query}"
    segments = Segments(seconds, f"{start}{HEAD}{end}", start, end)
    return Source(track.head, "", f"{folder}{name}.{PLAYLIST}{query}", segments)


async def copied_file(
    node: Node,
    medium: Medium,
    duration_ms: int,
    name: str,
    query: str,
    headers: list[tuple[str, str]],
) -> Response:
    """A playlist, the head of a track or a segment. Raises Problem unavailable, not_found."""
    stem, _, extension = name.partition(".")
    track, _, part = (stem, "", "") if stem in (VIDEO, SOUND) else stem.rpartition("-")
    if extension == PLAYLIST and not part:
        video, sound = await copied_sources(node, medium, duration_ms, "", query)
        source = sound if track == SOUND else video
        if source is None or source.segments is None:
            raise Problem("not_found")
        return Response(200, early_playlist(source.segments).encode(), [("Content-Type", HLS_TYPE), *headers])
    if (track, extension) not in ((VIDEO, "mp4"), (SOUND, "m4a")):
        raise Problem("not_found")
    headers = [("Content-Type", TYPES[extension]), *headers]
    if part == HEAD:
        plan = await _plan(node, medium, duration_ms)
        found = plan.sound if track == SOUND else plan.video
        if found is None:
            raise Problem("not_found")
        return Response(200, found.start, headers)
    if not (part.isascii() and part.isdecimal() and len(part) < 6):
        raise Problem("not_found")
    segment = await _segment(node, medium, duration_ms, int(part))
    return _answer(segment.sound if track == SOUND else segment.video, headers)


def _answer(found: Fragments | None, headers: list[tuple[str, str]]) -> Response:
    if found is None:  # the sound is shorter than the pictures
        return Response(200, b"", headers)
    headers.append(("Content-Length", str(found.length)))
    return Response(200, FilePart(found.file, found.start, found.length), headers)


async def _plan(node: Node, medium: Medium, duration_ms: int) -> Plan:
    try:
        return await node.get(EarlyCopies).plan(medium, duration_ms)
    except NotReady:
        raise _not_ready() from None
    except NotPossible:
        raise Problem("not_found") from None


async def _segment(node: Node, medium: Medium, duration_ms: int, number: int) -> Segment:
    try:
        return await node.get(EarlyCopies).segment(medium, duration_ms, number)
    except NotReady:
        raise _not_ready() from None
    except NotPossible:
        raise Problem("not_found") from None


def _not_ready() -> Problem:
    return Problem("unavailable", "this part is still being prepared", {"Retry-After": "1"})
