"""Checks in the rows that hashtags from the index are still in use, because the index lags behind them.

The index names the newest public posts of each hashtag. A hashtag is shown only while one of these examples
still has it and is still public."""

import sqlite3
from collections.abc import Mapping, Sequence
from functools import partial
from heapq import nlargest
from itertools import chain
from typing import Final

import msgspec

from cluster.row_cache.exactness import exactness
from node.features.discovery.scope import ALL, Scope, public
from node.features.discovery.search import EXAMPLES_MAX
from node.features.discovery.site_index import SiteIndex, index_query
from node.social.feature_levels import Level
from node.social.visibility import ANY_MEMBER, NOBODY, find_posts
from storage.rows import Reader

Examples = Mapping[str, tuple[int, ...]]  # posts by hashtag; empty while other nodes cannot be asked
_Answer = list[list[tuple[int, int]]]  # for each name: when the posts were published, and their ids
RELATED_POSTS: Final = 300  # the newest ones of a hashtag, whose other hashtags are related


async def find_examples(
    index: SiteIndex, names: Sequence[str], *, for_visitors: bool, beside: str = ""
) -> Examples:
    """`beside`: a further hashtag that the examples must have. Raises NotReady, NoHolder."""
    if not names or not index.answers_from(Level.VERSION_1_3):
        return {}
    query = partial(_examples, names=list(names), beside=beside, for_visitors=for_visitors)
    answers = await index.gather(query)
    return {
        name: tuple(post for _, post in nlargest(EXAMPLES_MAX, chain(*parts)))
        for name, *parts in zip(names, *answers, strict=True)
    }


@index_query("tag_examples")
def _examples(
    tables: sqlite3.Connection,
    names: list[str],
    beside: str = "",
    scope: Scope = ALL,
    *,
    for_visitors: bool = False,
) -> _Answer:
    candidates = f"""
        SELECT t.published, t.post FROM search_tagged AS t CROSS JOIN search_posts AS p ON p.id = t.post
        WHERE t.tag = (SELECT id FROM search_tags WHERE name = :among)
        AND {scope.has("t.post")} AND {public("p", for_visitors=for_visitors)}
        ORDER BY t.published DESC LIMIT {RELATED_POSTS if beside else EXAMPLES_MAX}
    """
    query = f"""
        SELECT json_group_array(json_array(published, post)) FROM (
            SELECT * FROM ({candidates}) AS c WHERE EXISTS (
                SELECT 1 FROM search_tagged WHERE tag = (SELECT id FROM search_tags WHERE name = :name)
                AND published = c.published AND post = c.post
            ) LIMIT {EXAMPLES_MAX}
        )
    """
    found = [tables.execute(query, {"among": beside or name, "name": name}).fetchone()[0] for name in names]
    return msgspec.json.decode(f"[{','.join(found)}]", type=_Answer)


def unused_tags(rows: Reader, examples: Examples, *, for_visitors: bool, beside: str = "") -> frozenset[str]:
    """Return the hashtags that none of their examples confirms. The newest one usually does."""
    unused = set(examples)
    for part in (slice(1), slice(1, None)):
        if exactness.is_guess and part.start:  # missing rows pass for hidden posts
            break
        asked = {name: examples[name][part] for name in sorted(unused)}
        posts = find_posts(rows, chain(*asked.values()), NOBODY if for_visitors else ANY_MEMBER)
        unused -= {
            name
            for name, post_ids in asked.items()
            for post_id in post_ids
            if (post := posts.get(post_id)) and {name, beside or name} <= {*post.hashtags}
        }
    return frozenset(unused)
