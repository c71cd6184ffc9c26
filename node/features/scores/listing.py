"""Chooses the topics that the live page offers."""

from typing import Final

from cluster.partition.commands import Refused
from node.features.topics.service import Topics
from node.features.topics.state.rows import TOPIC_NAMES, TOPICS, TopicKey, own_topic_names
from node.runtime.node import Node
from node.social.keys import UserKey
from node.social.records import USERS
from storage.rows import Reader

TOPICS_MAX: Final = 50  # that the page lists
NAMES_MAX: Final = 2000  # of topics that are searched for those to list
STAFF: Final = ("moderator", "admin")


def topic_names(node: Node, rows: Reader, viewer: int) -> list[str]:
    """Return the topics that the page offers: the viewer's, and those of admins and moderators. Everybody can
    create topics, so names by others do not appear on a page for all; their links work."""
    names = set(own_topic_names(rows, viewer))
    searched = 0
    for partition in range(node.partitions):
        for key, named in TOPIC_NAMES.scan(rows, partition):
            searched += 1
            if searched > NAMES_MAX:
                return sorted(names)[:TOPICS_MAX]
            topic = TOPICS.get(rows, TopicKey(named.topic))
            owner = USERS.get(rows, UserKey(topic.owner)) if topic else None
            if owner is None or owner.role not in STAFF:
                continue
            try:
                names.add(node.get(Topics).find(rows, key.name, viewer).name)
            except Refused:
                continue
    return sorted(names)[:TOPICS_MAX]
