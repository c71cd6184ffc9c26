"""Walks down the scores of the held vectors, and returns the best photos that a viewer may find.

No limit applies before the check of access, so hidden photos crowd out nothing. With distributed rows each
holder walks its own photos, because it has their rows.
"""

from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import Final

import msgspec
import trio

from cluster.replication.waiters import Postponed
from node.features.discovery.picture_results import PictureFilter
from node.features.discovery.scope import Scope
from node.features.discovery.site_index import index_query
from node.features.picture_search.access import VisibleHit, find_visible
from node.features.picture_search.indexer import PictureIndexer
from node.features.picture_search.jobs import Hit, Scan
from node.features.picture_search.masks import Mask
from node.features.picture_search.vector_files import HITS_MAX, VectorFiles
from node.images.worker_pool import WorkerDied, WorkerHindered
from node.runtime.node import Node
from node.social.picture_vectors import PictureVector
from storage.rows import Reader

SEARCH_TIMEOUT_S: Final = 20.0  # with the loading of the model
CHECKED_AT_ONCE: Final = 50  # hits; requests wait meanwhile
REST_S: Final = 0.001  # after each such step
TICK_S: Final = 0.02  # suffices for checking about a hundred hits


class NotSearched(Postponed):
    """A worker failed, or the search took too long."""


class PictureQuery(msgspec.Struct, frozen=True):
    """This is part of the peer protocol."""

    vector: PictureVector
    viewer: int
    within: PictureFilter
    score_min: float
    gap_max: float  # to the best visible score
    limit: int
    after: Hit | None = None
    example: int = 0  # the medium whose vector this is


@contextmanager
def searching() -> Iterator[None]:
    """Raise NotSearched if a worker of the block fails, or the block takes too long."""
    try:
        with trio.fail_after(SEARCH_TIMEOUT_S):
            yield
    except trio.TooSlowError:
        raise NotSearched(f"no result within {SEARCH_TIMEOUT_S:g} s") from None
    except (WorkerDied, WorkerHindered, OSError) as error:
        raise NotSearched(f"{type(error).__name__}: {error}") from error


@index_query("picture_matches")
async def picture_matches(node: Node, query: PictureQuery, scope: Scope) -> list[VisibleHit]:
    """Return up to one more than the limit, the best first. Raises Postponed."""
    partitions = set(range(node.partitions) if scope.partitions is None else scope.partitions)
    mask = Mask(node.database, node.get(PictureIndexer).census, query.viewer)
    with searching():
        return await _walk(node, query, await mask.select(partitions, query.within))


@asynccontextmanager
async def in_whole_ticks() -> AsyncIterator[None]:
    """Round the block's time up, which would reveal a match among photos that pass a mask but are omitted."""
    began = trio.current_time()
    yield
    await trio.sleep((began - trio.current_time()) % TICK_S)


async def _walk(node: Node, query: PictureQuery, mask: dict[int, bytes]) -> list[VisibleHit]:
    scan = Scan(query.vector.values, query.score_min, query.after)
    matches: list[VisibleHit] = []
    while True:
        hits = await node.get(VectorFiles).scan(mask, query.vector.model, scan)
        async with in_whole_ticks():
            for start in range(0, len(hits), CHECKED_AT_ONCE):
                step = hits[start : start + CHECKED_AT_ONCE]
                matches += await node.database.with_rows(partial(_visible, query, step))
                if len(matches) > query.limit or step[-1].score < least_score(query, matches):
                    return matches[: query.limit + 1]
                await trio.sleep(REST_S)
        if len(hits) < HITS_MAX:
            return matches
        scan = scan._replace(after=hits[-1])


def _visible(query: PictureQuery, hits: Iterable[Hit], rows: Reader) -> list[VisibleHit]:
    others = (hit for hit in hits if hit.media != query.example)
    return [visible for hit in others if (visible := find_visible(rows, hit, query.within, query.viewer))]


def least_score(query: PictureQuery, matches: list[VisibleHit]) -> float:
    """Return the threshold that the best of the sorted matches sets."""
    return max(query.score_min, matches[0].hit.score - query.gap_max) if matches else query.score_min
