"""Observes the vectors of running nodes."""

import trio

from bench.content.tiny_model import write_tiny_model
from node.features.picture_search.indexer import PictureIndexer
from node.features.picture_search.model.installer import install
from node.social.picture_vectors import PICTURE_VECTORS, PictureVectorKey
from tests.node.node_fixture import POLL_S, SETTLED_TIMEOUT_S

STATUS = "/v1/admin/picture-search"
CHOICE = "/v1/users/me/picture-search"
ALL_MATCH = ("picture_search.score_min=-1", "picture_search.gap_max=2", "picture_search.similar_score_min=-1")


async def status_with(node, **expected):
    """Return the status once it has these values."""
    status = {}
    with trio.move_on_after(SETTLED_TIMEOUT_S):
        while not expected.items() <= (status := (await node.admin.get(STATUS)).json()).items():
            await trio.sleep(POLL_S)
    assert expected.items() <= status.items(), status
    return status


async def index_with_tiny_model(node, folder):
    install(node.data, write_tiny_model(folder), folder, lambda *_: lambda _: None, reserve_bytes=0)
    await status_with(node, state="complete")


def vector_of(services, post):
    """Return the stored vector of a post's first photo, or None."""
    with services.database.read() as rows:
        return PICTURE_VECTORS.get(
            rows, PictureVectorKey(int(post["user"]["id"]), int(post["media"][0]["id"]))
        )


def encoded_by(*started):
    return sum(services.get(PictureIndexer).pool.statistics().processed for services in started)
