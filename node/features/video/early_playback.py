"""What players get of a new video before its files exist: the playlists name all segments at once.

Of a video whose H.264 is being copied (`early_copies.py`), each segment is made when it is requested. Of one
that is being encoded, the segments are its first pieces.
"""

from typing import Final

from cluster.clock import now_ms
from node.features.video.early_copies import (
    EarlyCopies,
    Fragments,
    NotPossible,
    NotReady,
    Plan,
    Segment,
    Track,
)
from node.features.video.files import scan_piece
from node.features.video.fragments import index_of
from node.features.video.playlists import HLS_TYPE, Segments, Source, early_playlist
from node.features.video.recipes import first_pieces, segment_ms
from node.features.video.tasks import Medium
from node.http.request import Response
from node.http.sendfile import FilePart
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import encodings
from node.social import media as media_rows
from node.social.encodings import FIRST, STREAMS
from node.social.keys import PostKey
from node.social.records import POSTS, VIDEO_PIECES, Video
from storage.ids import time_of

# Names of playlists, and of what they name: `copy-head.mp4`, `copy-0.mp4`, `copy-1.mp4`, …
VIDEO: Final = "copy"
SOUND: Final = "copied-sound"
PLAYLIST: Final = "m3u8"
HEAD: Final = "head"
TYPES: Final = {"mp4": "video/mp4", "m4a": "audio/mp4"}
FOLDER: Final = "early/"  # next to the master playlist
COPIES_MS_MAX: Final = 24 * 3600 * 1000  # since the upload; finished files cost less


def is_copy(name: str) -> bool:
    """Return whether `copied_file` serves this name."""
    return name.startswith((f"{VIDEO}.", f"{VIDEO}-", f"{SOUND}.", f"{SOUND}-"))


async def copied_sources(
    node: Node, medium: Medium, duration_ms: int, folder: str, query: str
) -> tuple[Source, Source | None]:
    """Return the pictures and the sound, for playlists whose URLs of segments begin with `folder`. Raises
    Problem unavailable, not_found."""
    plan = await _plan(node, medium, duration_ms)
    sound = _source(plan.sound, SOUND, "m4a", folder, query) if plan.sound else None
    return _source(plan.video, VIDEO, "mp4", folder, query), sound


def _source(track: Track, name: str, extension: str, folder: str, query: str) -> Source:
    seconds = [fragment.duration / track.head.timescale for fragment in track.head.fragments]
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
    """Return a playlist, the head of a track or a segment. Raises Problem unavailable, not_found."""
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
        planned = plan.sound if track == SOUND else plan.video
        if planned is None:
            raise Problem("not_found")
        return Response(200, planned.start, headers)
    if not (part.isascii() and part.isdecimal() and len(part) < 6):
        raise Problem("not_found")
    segment = await _segment(node, medium, duration_ms, int(part))
    return _answer(segment.sound if track == SOUND else segment.video, headers)


def _answer(fragments: Fragments | None, headers: list[tuple[str, str]]) -> Response:
    if fragments is None:  # the sound is shorter than the pictures
        return Response(200, b"", headers)
    headers.append(("Content-Length", str(fragments.length)))
    return Response(200, FilePart(fragments.file, fragments.start, fragments.length), headers)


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


NAME: Final = f"{FOLDER}video.m3u8"


async def early_sources(
    node: Node, video: Video, post_id: int, media_id: int, query: str, sound: Source | None
) -> tuple[Source, Source | None]:
    """Return what the playlists of a video say about the size that is being made, and about its sound, of
    which the finished file is `sound`. Raises Problem unavailable, not_found."""
    with node.database.read() as rows:
        encoding = encodings.encoding(rows, media_id)
    if encoding is not None and encoding.steps[encoding.step].kind == STREAMS:
        medium = copied_medium(node, video, post_id, media_id)
        return await copied_sources(node, medium, video.duration_ms, FOLDER, query)
    first = finished_piece(node, media_id, 0)
    if not first:  # the size has become complete, or is encoded again
        raise Problem("unavailable", "this video changes just now", {"Retry-After": "1"})
    segments = Segments(segment_lengths(video), f"{FOLDER}{HEAD}.mp4{query}", FOLDER, f".mp4{query}")
    return Source(index_of(await scan_piece(node, first)), "", NAME + query, segments), sound


def copied_medium(node: Node, video: Video, post_id: int, media_id: int) -> Medium:
    """Return the original of a video that is being copied, or was until lately: players go on with the same
    URLs. Raises Problem not_found."""
    with node.database.read() as rows:
        post = POSTS.get(rows, PostKey(post_id))
        medium = media_rows.get(rows, post.author, media_id) if post else None
    if post is None or medium is None:
        raise Problem("not_found")
    if video.early is None and now_ms() - time_of(media_id) > COPIES_MS_MAX:
        raise Problem("not_found")
    return Medium(media_id, post.author, medium.original, medium.type)


def finished_piece(node: Node, media_id: int, number: int) -> bytes | None:
    """Return the blob of a finished piece, empty if the video ends before it; None if there is none (any
    more)."""
    with node.database.read() as rows:
        encoding = encodings.encoding(rows, media_id)
        if encoding is None or encoding.steps[encoding.step].kind != FIRST:
            return None
        piece = VIDEO_PIECES.get(rows, encodings.piece_key(media_id, encoding.step, number))
    return piece.blobs[0] if piece else None


def segment_lengths(video: Video) -> list[float]:
    """Return how long each segment is shown, in seconds."""
    count = first_pieces(video.duration_ms)
    ends = [*(segment_ms(number) for number in range(1, count)), video.duration_ms]
    return [(end - segment_ms(number)) / 1000 for number, end in enumerate(ends)]
