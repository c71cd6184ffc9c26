"""The CPU time of an upload in two versions, with their workers and background work."""

import statistics
import time
from collections.abc import Iterator
from functools import partial
from typing import Final

from bench.content.api_content import call, wait_until
from bench.content.pictures import TINY_CAMERA, multipart, numbered, photograph_of
from bench.measure import CpuMeter
from bench.registry import OTHER
from bench.results import Row, at_most
from bench.versions.checkouts import Versions

GOAL: Final = at_most(1.05)
PHOTO_SIZE: Final = (1600, 1200)  # small, so that the node's own work has a large share
PHOTO_BYTES: Final = 600_000
ROUND_UPLOADS: Final = 9  # once in so many, the library's index follows
TAIL_S: Final = 0.3  # for commits and indexes


def uploads(versions: Versions) -> Iterator[Row]:
    photo = photograph_of(PHOTO_BYTES, TINY_CAMERA if versions.run.tiny else PHOTO_SIZE)
    token, rounds = versions.content.tokens[0], versions.run.size(12, quick=6, tiny=1)
    with versions.nodes(None) as nodes:
        albums = [call(node.port, "POST", "/v1/albums", token, b'{"title": "Walk"}')["id"] for node in nodes]

        def round_s(side: int, kind: str, number: int) -> float:
            port, meter = nodes[side].port, CpuMeter([nodes[side].pid])
            path = "/v1/photos" if kind == "as a post" else f"/v1/albums/{albums[side]}/uploads"
            for each in range(number * ROUND_UPLOADS, (number + 1) * ROUND_UPLOADS):
                sent = call(port, "POST", path, token, multipart(numbered(photo, each), kind), form=True)
                post = f"/v1/posts/{sent.get('photo_id') or sent['post_id']}"
                wait_until(partial(call, port, "GET", post, token), _is_complete)
            time.sleep(TAIL_S)
            return meter.lap() / ROUND_UPLOADS

        for kind in ("as a post", "to an album"):
            turns = [[round_s(side, kind, number) for side in (0, 1)] for number in range(1 + rounds)][1:]
            other_ms, this_ms = (1000 * statistics.median(times) for times in zip(*turns, strict=True))
            ratio = statistics.median(this_s / other_s for other_s, this_s in turns)
            details = f"{this_ms:.1f} ms; {OTHER}: {other_ms:.1f} ms"
            yield Row(
                versions.run.benchmark, f"an upload {kind}: relative CPU time", "×", ratio, GOAL, details
            )


def _is_complete(post: dict[str, object]) -> bool:
    return post["upload_status"] == "complete"
