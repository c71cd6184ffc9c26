"""Adds the built-in topics to the topics of the node."""

from node.features.installation import App
from node.features.network_topics.service import network_topics
from node.features.topics.service import Topics


def install(app: App) -> None:
    node = app.node
    node.get(Topics).built_in |= network_topics(node.database.read, lambda: node.urls.own, node.partitions)
