"""Serves the files of photos and videos. `node/http/media_files.py` decides who may read them."""

from functools import partial
from typing import Final

from node.blobs.opening import open_blob
from node.http.files import answer_file
from node.http.media_files import ViewQuery, check_signature, resolve_current, viewer_of
from node.http.part_files import answer_parts
from node.http.remote_files import answer_remote, remote_file_named
from node.http.request import Request, Response
from node.http.routes import Routes, parse_query
from node.runtime.logs import get_logger
from node.runtime.node import ForMainProcess, Node, ReadNode
from node.runtime.problems import Problem
from node.social.visibility import NOBODY

MEDIA_ROUTE: Final = "/media/<name>"

log = get_logger("media")
routes = Routes("media")


@routes.add(
    "GET", MEDIA_ROUTE, "The file of a photo in one of its sizes", query=ViewQuery,
    answers={200: "image/*", 206: "image/*", 304: None}, sign_in="ignored", limit="none",
    problems=("not_found", "range_not_satisfiable"),
)  # fmt: skip
async def blob(node: ReadNode, request: Request, name: str) -> Response:
    if (remote := remote_file_named(name)) is not None:
        return await answer_remote(node, request, remote, partial(_signed_reader, node, request, name))
    digest, etag, headers, parts = await resolve_current(node, request, name)

    def reader() -> int:
        """Public files are served without a check of the signature, so the URL's viewer may be forged."""
        assert isinstance(node, Node)
        try:
            return viewer_of(node, request, parse_query(ViewQuery, request.query), name)
        except Problem:
            return NOBODY

    if parts is not None:
        if not isinstance(node, Node):
            raise ForMainProcess
        return await answer_parts(
            request, parts, partial(open_blob, node, reader=reader), etag=etag, headers=headers
        )
    return answer_file(request, await open_blob(node, digest, reader), etag=etag, headers=headers)


def _signed_reader(node: ReadNode, request: Request, name: str) -> int:
    """Raises Problem not_found."""
    try:
        query = parse_query(ViewQuery, request.query)
    except Problem:
        raise Problem("not_found") from None
    check_signature(node.signer, name, query)
    return query.viewer or NOBODY
