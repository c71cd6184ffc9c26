"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.feeds.repost_commands import REPOSTERS, REPOSTS, reposts_of
from node.features.feeds.tag_rule_commands import TAG_RULES
from node.social.people import rfc3339
from node.social.sections import exclude, link, section
from storage.ids import time_of
from storage.rows import Reader

exclude("belongs to the site or a partition, not to a person", TAG_RULES)
exclude("an index of accounts", REPOSTERS)


@section("reposts", REPOSTS, own=True)
def reposts(rows: Reader, user: int) -> Iterator[Any]:
    return ({"post": link(post), "at": rfc3339(time_of(minted))} for minted, post in reposts_of(rows, user))
