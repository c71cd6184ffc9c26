"""An index file that follows the social state machine in memory."""

from node.features.discovery.index_file import IndexFile
from node.features.discovery.index_parts import index_parts
from tests.node.social.media_fixture import MediaNetwork

PARTITIONS = range(256)


def heads(network):
    return [(number, network.head(number)) for number in PARTITIONS]


def open_index(network, path, features=None):
    index = IndexFile(path, 1, index_parts() if features is None else features)
    index.check(heads(network))
    index.add_partitions(heads(network))
    return index


def build(network, index):
    while not index.is_built:
        index.build(network.rows)


def follow(network, index):
    for partition in PARTITIONS:
        while index.follow(network.rows, partition):
            pass


def content(index):
    """Return everything in the index, without the numbers that depend on the order of insertion."""
    run = index.tables.execute
    found = {
        "people": "SELECT p.*, words FROM search_people p JOIN search_people_words w ON w.rowid = id",
        "posts": "SELECT p.id, author, likes, closed, public, dated, l.name, words FROM search_posts p JOIN "
        "search_posts_words w ON w.rowid = p.id LEFT JOIN search_places l ON l.id = place",
        "comments": "SELECT c.*, words FROM search_comments c JOIN search_comments_words w ON w.rowid = id",
        "tags": "SELECT name, posts, words FROM search_tags JOIN search_tags_words w ON w.rowid = id",
        "places": "SELECT name, posts, words FROM search_places JOIN search_places_words w ON w.rowid = id",
        "tagged": "SELECT name, published, post FROM search_tagged JOIN search_tags ON id = tag",
        "vocabulary": "SELECT * FROM search_vocabulary",
    }
    for kind in ("people", "posts", "comments", "tags", "places"):
        run(f"INSERT INTO search_{kind}_words(search_{kind}_words) VALUES ('integrity-check')")
    return {name: sorted(run(query).fetchall(), key=str) for name, query in found.items()}


__all__ = ["MediaNetwork"]
