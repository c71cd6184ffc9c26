"""Plays a new video of which only the first pieces exist (`first` in `recipes.py`), or which is
being copied (`early_copy_api.py`).

The playlist names all segments at once, so players show the whole length and can seek. A request for a
segment that is still being encoded waits for it. Once the size is complete, the same URLs lead into its file,
so a player can go on.
"""

from typing import Final

import trio

from cluster.clock import now_ms
from node.features.video.early_copy_api import copied_file, copied_sources, is_copy
from node.features.video.files import CHANGING, find_video, read_file_index, scan_piece, span_body
from node.features.video.fragments import Fragment, index_of, without_user_data
from node.features.video.playlists import HLS_TYPE, Segments, Source, early_playlist, target_s
from node.features.video.recipes import first_pieces, segment_ms
from node.features.video.tasks import Medium
from node.http.media_files import ViewQuery
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import encodings
from node.social import media as media_rows
from node.social.encodings import FIRST, STREAMS
from node.social.keys import PostKey
from node.social.records import POSTS, VIDEO_PIECES, Video
from storage.ids import time_of

FOLDER: Final = "early/"  # next to the master playlist
NAME: Final = f"{FOLDER}video.m3u8"
HEAD: Final = "head"
SEGMENT_TIMEOUT_S: Final = 8.0  # players give up after 10 s or more without a byte
SEGMENT_INTERVAL_S: Final = 0.1  # between two checks whether a piece is there
COPIES_MS_MAX: Final = 24 * 3600 * 1000  # since the upload; finished files cost less
FILE_TYPE: Final = "video/mp4"

routes = Routes("early_videos")


async def early_sources(
    node: Node, video: Video, post_id: int, media_id: int, query: str, sound: Source | None
) -> tuple[Source, Source | None]:
    """What the playlists of a video say about the size that is being made, and about its sound, of which the
    finished file is `sound`. Raises Problem unavailable, not_found."""
    with node.database.read() as rows:
        encoding = encodings.encoding(rows, media_id)
    if encoding is not None and encoding.steps[encoding.step].kind == STREAMS:
        medium = _medium(node, video, post_id, media_id)
        return await copied_sources(node, medium, video.duration_ms, FOLDER, query)
    first = _piece(node, media_id, 0)
    if not first:  # the size has become complete, or is encoded again
        raise Problem("unavailable", "this video changes just now", {"Retry-After": "1"})
    segments = Segments(_lengths(video), f"{FOLDER}{HEAD}.mp4{query}", FOLDER, f".mp4{query}")
    return Source(index_of(await scan_piece(node, first)), "", NAME + query, segments), sound


def _medium(node: Node, video: Video, post_id: int, media_id: int) -> Medium:
    """The original of a video that is being copied, or was until lately: players go on with the same URLs.
    Raises Problem not_found."""
    with node.database.read() as rows:
        post = POSTS.get(rows, PostKey(post_id))
        found = media_rows.get(rows, post.author, media_id) if post else None
    if post is None or found is None:
        raise Problem("not_found")
    if video.early is None and now_ms() - time_of(media_id) > COPIES_MS_MAX:
        raise Problem("not_found")
    return Medium(media_id, post.author, found.original, found.type)


@routes.add(
    "GET", "/media/videos/<id:post_id>/<id:media_id>/early/<name>",
    "The HLS playlist of a video that is still being encoded, and its parts", query=ViewQuery,
    answers={200: HLS_TYPE}, sign_in="optional", limit="none", problems=("not_found", "unavailable"),
)  # fmt: skip
async def early(
    node: Node, request: Request, query: ViewQuery, post_id: int, media_id: int, name: str
) -> Response:
    video, _ = find_video(node, request, query, post_id, media_id)
    same_query = f"?{request.query_string.decode('latin-1')}" if request.query_string else ""
    if is_copy(name):
        medium = _medium(node, video, post_id, media_id)
        caching = [("Cache-Control", CHANGING)]
        return await copied_file(node, medium, video.duration_ms, name, same_query, caching)
    part, _, extension = name.partition(".")
    if FOLDER + name == NAME:
        segments = Segments(_lengths(video), f"{HEAD}.mp4{same_query}", "", f".mp4{same_query}")
        sounds = [await read_file_index(node, video.sound)] if video.sound else []
        text = early_playlist(segments, target_s(sounds))
        return Response(200, text.encode(), [("Content-Type", HLS_TYPE), ("Cache-Control", CHANGING)])
    numbers = map(str, range(first_pieces(video.duration_ms)))
    if extension != "mp4" or part not in (HEAD, *numbers):
        raise Problem("not_found")
    headers = [("Content-Type", FILE_TYPE), ("Cache-Control", CHANGING)]
    deadline = trio.current_time() + SEGMENT_TIMEOUT_S
    while (piece := _piece(node, media_id, 0 if part == HEAD else int(part))) is None:
        video, _ = find_video(node, request, query, post_id, media_id)
        if video.renditions:
            break
        if trio.current_time() > deadline:
            raise Problem("unavailable", "this part is still being encoded", {"Retry-After": "1"})
        await trio.sleep(SEGMENT_INTERVAL_S)
    if piece == b"":  # the video ends before it
        return Response(200, b"", headers)
    if piece is None:
        return await _finished(node, video, part, headers)
    file = await scan_piece(node, piece)
    if part == HEAD:
        return Response(200, without_user_data(file.head), headers)
    return Response(200, await span_body(node, piece, *_span(file.fragments)), headers)


def _piece(node: Node, media_id: int, number: int) -> bytes | None:
    """The blob of a finished piece, empty if the video ends before it; None if there is none (any more)."""
    with node.database.read() as rows:
        encoding = encodings.encoding(rows, media_id)
        if encoding is None or encoding.steps[encoding.step].kind != FIRST:
            return None
        found = VIDEO_PIECES.get(rows, encodings.piece_key(media_id, encoding.step, number))
    return found.blobs[0] if found else None


async def _finished(node: Node, video: Video, part: str, headers: list[tuple[str, str]]) -> Response:
    """The same part from the finished file of the smallest size."""
    blob = min(video.renditions, key=lambda one: one.width * one.height).blob
    index = await read_file_index(node, blob)
    if part == HEAD:
        return Response(200, await span_body(node, blob, 0, index.head_size), headers)
    number = int(part)
    start = segment_ms(number) * index.timescale // 1000
    end = segment_ms(number + 1) * index.timescale // 1000
    is_last = number + 1 >= len(_lengths(video))
    found = tuple(one for one in index.fragments if start <= one.start and (is_last or one.start < end))
    body = await span_body(node, blob, *_span(found)) if found else b""
    return Response(200, body, headers)


def _span(fragments: tuple[Fragment, ...]) -> tuple[int, int]:
    """Start and length of consecutive fragments in their file."""
    start = fragments[0].offset
    return start, fragments[-1].offset + fragments[-1].size - start


def _lengths(video: Video) -> list[float]:
    """How long each segment is shown, in seconds."""
    count = first_pieces(video.duration_ms)
    ends = [*(segment_ms(number) for number in range(1, count)), video.duration_ms]
    return [(end - segment_ms(number)) / 1000 for number, end in enumerate(ends)]
