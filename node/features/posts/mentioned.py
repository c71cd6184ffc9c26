"""Finds the accounts that a text mentions."""

from typing import Final

import msgspec

from node.features.posts.choices import NONE, Choices
from node.runtime.node import Node
from node.social import mentions
from node.social.feature_levels import Level
from node.social.text_links import Mention, find_links

SIGNS: Final = "@＠"


def mentioned(node: Node, text: str) -> tuple[int, ...]:
    """Up to MENTIONS_MAX accounts; none while some nodes of the cluster are older."""
    if node.engine.level < Level.CONVERSATIONS or not any(sign in text for sign in SIGNS):
        return ()
    found: dict[int, None] = {}
    with node.database.read() as rows:
        for link in find_links(text):
            if isinstance(link, Mention) and (user := node.find_user(rows, link.name)):
                found[user] = None
            if len(found) == mentions.MENTIONS_MAX:
                break
    return tuple(found)


def with_mentions(node: Node, choices: Choices | None, caption: str | None) -> Choices | None:
    """The choices for a post with whom its new caption mentions; None leaves the caption unchanged."""
    if caption is None or node.engine.level < Level.CONVERSATIONS:
        return choices
    people = mentioned(node, caption)
    if choices is None and not people:
        return None
    return msgspec.structs.replace(choices or NONE, mentions=people)
