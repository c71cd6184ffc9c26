"""What the routes for the cluster and its layout share: an empty body, node ids, and their errors."""

from collections.abc import Iterator
from contextlib import contextmanager

from node.http.problems import Body
from node.membership.member import NotAllowed, UnknownNode
from node.runtime.problems import Problem
from storage.directory import NODE_ID_BYTES


@contextmanager
def member_errors() -> Iterator[None]:
    """Raises Problem conflict or not_found for an operation that is not possible."""
    try:
        yield
    except NotAllowed as error:
        raise Problem("conflict", str(error)) from None
    except UnknownNode as error:
        raise Problem("not_found", str(error)) from None


class Ordered(Body, frozen=True):
    """An empty JSON object."""


def node_id_of(text: str) -> bytes:
    """Raises UnknownNode."""
    try:
        node = bytes.fromhex(text)
    except ValueError:
        node = b""
    if len(node) != NODE_ID_BYTES:
        raise UnknownNode(f"{text[:64]!r} is not a node id")
    return node
