"""The results of the picture search, and its progress for admins and operators."""

from functools import partial
from typing import Final, Literal

import msgspec

from cluster.clock import now_ms
from node.features.discovery.picture_results import PictureView
from node.features.discovery.scope import Scope
from node.features.discovery.search_views import covered_by_id
from node.features.discovery.site_index import SiteIndex, index_query
from node.features.feeds.reader import Feeds
from node.features.feeds.tag_rule_commands import all_rules
from node.features.picture_search.access import VisibleHit
from node.features.picture_search.indexer import PictureIndexer
from node.features.picture_search.installations import Installations, NodeWithoutModel
from node.features.posts.views import decode_post
from node.runtime.node import Node
from node.social.feature_levels import Level
from storage.rows import Reader

SCORE_DIGITS: Final = 3  # 8-bit vectors are no more exact

State = Literal["off", "upgrading", "failing", "paused", "indexing", "complete"]


class PictureSearchStatus(msgspec.Struct, frozen=True):
    """The numbers and nodes are those of the whole site; all else is about the node that answers."""

    state: State  # upgrading: the cluster has older nodes; paused: uploads come first
    model: str | None
    revision: str | None
    photos: int  # that get a vector
    indexed: int
    waiting: int
    error: str | None  # of the latest attempt that has yet to succeed
    nodes_without_model: tuple[NodeWithoutModel, ...]  # in a cluster; the photos of their partitions wait


def view_pictures(
    node: Node, rows: Reader, viewer: int, matches: list[VisibleHit]
) -> tuple[PictureView, ...]:
    """The caller has checked the viewer's access in the same rows."""
    rendered = node.get(Feeds).render(rows, viewer, list({match.post_id for match in matches}), now_ms())
    posts = {post_id: decode_post(raw) for post_id, raw in covered_by_id(all_rules(rows), rendered).items()}
    return tuple(
        PictureView(medium, post, str(album_id) if album_id else None, round(hit.score, SCORE_DIGITS))
        for hit, post_id, album_id in matches
        if (post := posts.get(post_id))
        for medium in post.media
        if medium.id == str(hit.media)
    )


@index_query("picture_counts")
async def picture_counts(node: Node, scope: Scope) -> tuple[int, int]:
    """Return the numbers of photos with and without a vector."""
    census = node.get(PictureIndexer).census
    partitions = range(node.partitions) if scope.partitions is None else scope.partitions
    tallies = [tally for partition in partitions for tally in await census.tallies(partition)]
    return sum(tally.indexed for tally in tallies), sum(tally.waiting for tally in tallies)


async def view_picture_search(node: Node) -> PictureSearchStatus:
    """Raises NoHolder if a partition of distributed rows is unreachable."""
    indexer, is_upgrading = node.get(PictureIndexer), node.database.level < Level.VERSION_1_2
    manifest = indexer.check_model()
    counts = [] if is_upgrading else await node.get(SiteIndex).gather_slowly(partial(picture_counts))
    indexed, waiting = sum(count for count, _ in counts), sum(count for _, count in counts)
    error = indexer.error if manifest and waiting else ""
    states: dict[State, bool] = {
        "off": manifest is None,
        "upgrading": is_upgrading,
        "complete": not waiting,
        "failing": bool(error),
        "paused": indexer.has_uploads(),
    }
    return PictureSearchStatus(
        state=next((state for state, applies in states.items() if applies), "indexing"),
        model=manifest.repository if manifest else None,
        revision=manifest.revision if manifest else None,
        photos=indexed + waiting,
        indexed=indexed,
        waiting=waiting,
        error=error or None,
        nodes_without_model=node.get(Installations).lacking(),
    )
