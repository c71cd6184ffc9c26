"""Searches photos by words or by an example. A failure becomes an outcome that pages can name."""

import math
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

import trio
from blake3 import blake3

from cluster.clock import now_s
from cluster.replication.waiters import Postponed
from cluster.routing.footprint import note_read_of_all
from node.features.discovery.picture_results import (
    PictureFilter,
    PictureFinder,
    PictureOutcome,
    PictureResults,
    PictureView,
)
from node.features.discovery.site_index import SiteIndex
from node.features.picture_search.access import VisibleHit, example_vector, find_in_post, require_filter
from node.features.picture_search.installations import Installations
from node.features.picture_search.jobs import EncodeText, Hit
from node.features.picture_search.matches import (
    SEARCH_TIMEOUT_S,
    NotSearched,
    PictureQuery,
    least_score,
    picture_matches,
    searching,
)
from node.features.picture_search.model.files import installed_model
from node.features.picture_search.views import view_pictures
from node.images.worker_pool import Pool, PoolSettings
from node.runtime.byte_cache import ByteCache
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social.feature_levels import Level
from node.social.picture_vectors import PictureVector
from storage.rows import Reader

log = get_logger("picture_search")

# Queries and scans each have such a pool, so that similar photos do not keep the model in memory.
SEARCH_POOL: Final = PoolSettings(
    workers=1, nice=5, still_s=4.0, wall_s=SEARCH_TIMEOUT_S, idle_s=120.0, jobs_per_worker=100_000
)
SEARCHES_MAX: Final = 32  # of one kind at once; they take about three seconds together
SEARCHES_PER_CLIENT_MAX: Final = 16  # so that one client leaves room for others
QUERY_VECTORS_BYTES_MAX: Final = 1 << 20


class Position(NamedTuple):
    after: Hit | None
    score_min: float  # The first page sets it for the later ones.


class _List(NamedTuple):
    """The results of one search, over all of its pages."""

    kind: str  # Each has its own limits, so that browsing does not use up those of searching.
    subject: str
    model: str | None  # its revision; None: this search is off
    vector: Callable[[str], Awaitable[PictureVector | None]]  # takes that revision
    score_min: float
    gap_max: float = math.inf
    within: PictureFilter = PictureFilter()
    example: int = 0


class PictureSearcher(PictureFinder):
    """`pool` encodes queries."""

    def __init__(self, node: Node, pool: Pool) -> None:
        self.pool = pool
        self.outcomes = Counter[PictureOutcome]()  # since the start
        self._node = node
        self._settings = node.settings.picture_search
        self._clients = defaultdict[str, list[str]](list)  # by kind: one entry for each search in progress
        self._encoding = trio.Lock()
        self._vectors = ByteCache[PictureVector](QUERY_VECTORS_BYTES_MAX)

    async def described(
        self,
        caller: Caller,
        text: str,
        within: PictureFilter,
        *,
        is_loose: bool,
        cursor: str | None,
        limit: int,
    ) -> PictureResults:
        await self._node.database.with_rows(partial(require_filter, within=within, viewer=caller.user))
        settings, text = self._settings, text.strip()
        results = _List(
            kind="described",
            subject=f"{within.album_id}/{within.user_id}/{is_loose}/{text}",
            model=self._installed_revision(),
            vector=partial(self._encode, _client(caller), text),
            score_min=min(settings.score_min, settings.loose_score_min) if is_loose else settings.score_min,
            gap_max=math.inf if is_loose else settings.gap_max,
            within=within,
        )
        return await self._search(caller, results, cursor, limit)

    async def similar(
        self, caller: Caller, post_id: int, media_id: int | None, *, cursor: str | None, limit: int
    ) -> PictureResults:
        """Return photos that resemble one of a post, by default its first. Raises what `described` does."""
        read = partial(example_vector, post_id=post_id, media_id=media_id, viewer=caller.user)
        example, stored = await self._node.database.with_rows(read)

        async def vector(model: str) -> PictureVector | None:
            return stored if stored and stored.model == model else None

        model = self._installed_revision()
        if model is None and self._node.get(Installations).check_peers():  # Comparing needs no model.
            model = stored.model if stored else ""
        results = _List(
            "similar", str(example), model, vector, self._settings.similar_score_min, example=example
        )
        return await self._search(caller, results, cursor, limit)

    def _installed_revision(self) -> str | None:
        manifest = installed_model(self._node.data)
        return manifest.revision if manifest else None

    async def _search(self, caller: Caller, results: _List, cursor: str | None, limit: int) -> PictureResults:
        node, client, clients = self._node, _client(caller), self._clients[results.kind]
        if results.model is None:
            return self._counted(PictureResults("off"))
        caller.on_limit(node.limits.take("picture_searches", [f"{results.kind}:{client}"], now_s()))
        clients.append(client)
        try:
            if node.database.level < Level.VERSION_1_2:
                raise NotSearched("all nodes must be upgraded first")
            if len(clients) > SEARCHES_MAX or clients.count(client) > SEARCHES_PER_CLIENT_MAX:
                raise NotSearched("too many searches are in progress")
            with searching():
                return self._counted(await self._page(caller.user, results, results.model, cursor, limit))
        except Postponed as error:
            log.warning("pictures_not_searched", reason=str(error))
            return self._counted(PictureResults("unavailable"))
        finally:
            clients.remove(client)

    def _counted(self, page: PictureResults) -> PictureResults:
        self.outcomes[page.picture_search] += 1
        return page

    async def _page(
        self, viewer: int, results: _List, model: str, cursor: str | None, limit: int
    ) -> PictureResults:
        node, name = self._node, f"pictures/{model}/{results.kind}/{results.subject}"
        after, score_min = None, results.score_min
        if cursor is not None:
            after, score_min = node.cursors.open(cursor, Position, reader=viewer, name=name, now=now_s())
        if (vector := await results.vector(model)) is None:
            return PictureResults("searched")
        query = PictureQuery(
            vector, viewer, results.within, score_min, results.gap_max, limit, after, results.example
        )
        note_read_of_all()
        answers = await node.get(SiteIndex).gather_slowly(partial(picture_matches, query=query))
        best = sorted(chain(*answers), reverse=True)[: limit + 1]
        pictures, position = await node.database.with_rows(partial(self._view, query, best))
        next_cursor = node.cursors.seal(position, reader=viewer, name=name, now=now_s()) if position else None
        return PictureResults("searched", pictures, next_cursor)

    def _view(
        self, query: PictureQuery, best: list[VisibleHit], rows: Reader
    ) -> tuple[tuple[PictureView, ...], Position | None]:
        """Access is checked again, in the rows from which the posts are rendered."""
        page, following = best[: query.limit], best[query.limit :]
        checked = (find_in_post(rows, hit, post_id, query.within, query.viewer) for hit, post_id, _ in page)
        visible = list(filter(None, checked))
        score_min = least_score(query, visible)
        shown = [match for match in visible if match.hit.score >= score_min]
        has_more = following and following[0].hit.score >= score_min
        pictures = view_pictures(self._node, rows, query.viewer, shown)
        return pictures, Position(page[-1].hit, score_min) if has_more else None

    async def _encode(self, client: str, text: str, model: str) -> PictureVector | None:
        """Clients share no entry of the cache, because a quick answer would reveal the searches of others."""
        key = blake3(f"{client}/{model}/{text}".encode()).digest()
        if text and self._vectors.find(key) is None:
            job = EncodeText(self._node.data.absolute(), self._node.directory.work.absolute(), text)
            async with self._encoding:
                with trio.CancelScope(shield=True):  # A cancellation would kill the worker, with its model.
                    encoded = await self.pool.run(job)
                self._vectors.keep(key, PictureVector(encoded.model, encoded.values), len(encoded.values))
        return self._vectors.find(key)


def _client(caller: Caller) -> str:
    return f"user:{caller.user}" if caller.user else caller.address_key
