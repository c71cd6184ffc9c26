"""Keeps posts from older archives from revealing facts that they did not show.

Those archives name the kinds of facts that a post showed, but no values, and their versions read less of a
file.
"""

from collections.abc import Collection

import msgspec

from node.images.variant_specs import Processed
from node.social.keys import PostKey
from node.social.records import LATER_FACTS, POSTS, Media, PhotoFacts
from storage.rows import Reader


def shown_by_imports(rows: Reader, medium: Media) -> set[str]:
    """Return the names of the facts that imported posts show of a medium."""
    posts = POSTS.get_many(rows, [PostKey(post) for post in medium.posts]).values()
    return {name for post in posts if post.more and post.more.imported for name in post.more.shows}


def facts_as_shown(processed: Processed, shown: Collection[str]) -> PhotoFacts:
    """Return the facts of a file, with the `shown` ones as those versions read them."""
    standard = msgspec.structs.asdict(processed.standard_facts)
    kept = {name: value for name, value in standard.items() if name in shown and name not in LATER_FACTS}
    return msgspec.structs.replace(processed.facts, **kept)
