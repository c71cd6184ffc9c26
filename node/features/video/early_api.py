"""Plays a new video of which only the first pieces exist (`first` in `recipes.py`), or which is
being copied (`early_playback.py`).

The playlist names all segments at once, so players show the whole length and can seek. A request for a
segment that is still being encoded waits for it. Once the size is complete, the same URLs lead into its file,
so a player can go on.
"""

from typing import Final

import trio

from node.features.video.early_playback import (
    FOLDER,
    HEAD,
    NAME,
    copied_file,
    copied_medium,
    finished_piece,
    is_copy,
    segment_lengths,
)
from node.features.video.files import CHANGING, find_video, read_file_index, scan_piece, span_body
from node.features.video.fragments import Fragment, without_user_data
from node.features.video.playlists import HLS_TYPE, Segments, early_playlist, target_s
from node.features.video.recipes import first_pieces, segment_ms
from node.http.media_files import ViewQuery
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.records import Video

SEGMENT_TIMEOUT_S: Final = 8.0  # players give up after 10 s or more without a byte
SEGMENT_INTERVAL_S: Final = 0.1  # between two checks whether a piece is there
FILE_TYPE: Final = "video/mp4"

routes = Routes("early_videos")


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
        medium = copied_medium(node, video, post_id, media_id)
        caching = [("Cache-Control", CHANGING)]
        return await copied_file(node, medium, video.duration_ms, name, same_query, caching)
    part, _, extension = name.partition(".")
    if FOLDER + name == NAME:
        segments = Segments(segment_lengths(video), f"{HEAD}.mp4{same_query}", "", f".mp4{same_query}")
        sounds = [await read_file_index(node, video.sound)] if video.sound else []
        text = early_playlist(segments, target_s(sounds))
        return Response(200, text.encode(), [("Content-Type", HLS_TYPE), ("Cache-Control", CHANGING)])
    numbers = map(str, range(first_pieces(video.duration_ms)))
    if extension != "mp4" or part not in (HEAD, *numbers):
        raise Problem("not_found")
    headers = [("Content-Type", FILE_TYPE), ("Cache-Control", CHANGING)]
    deadline = trio.current_time() + SEGMENT_TIMEOUT_S
    while (piece := finished_piece(node, media_id, 0 if part == HEAD else int(part))) is None:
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


async def _finished(node: Node, video: Video, part: str, headers: list[tuple[str, str]]) -> Response:
    """Return the same part from the finished file of the smallest size."""
    blob = min(video.renditions, key=lambda size: size.width * size.height).blob
    index = await read_file_index(node, blob)
    if part == HEAD:
        return Response(200, await span_body(node, blob, 0, index.head_size), headers)
    number = int(part)
    start = segment_ms(number) * index.timescale // 1000
    end = segment_ms(number + 1) * index.timescale // 1000
    is_last = number + 1 >= len(segment_lengths(video))
    fragments = tuple(
        fragment
        for fragment in index.fragments
        if start <= fragment.start and (is_last or fragment.start < end)
    )
    body = await span_body(node, blob, *_span(fragments)) if fragments else b""
    return Response(200, body, headers)


def _span(fragments: tuple[Fragment, ...]) -> tuple[int, int]:
    """Start and length of consecutive fragments in their file."""
    start = fragments[0].offset
    return start, fragments[-1].offset + fragments[-1].size - start
