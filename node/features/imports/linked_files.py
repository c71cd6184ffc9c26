"""Creates an imported post whose files are at other servers: fetches them, and continues like the request of
a client with uploaded files."""

from typing import Final

import msgspec

from cluster.partition.commands import Refused
from node.blobs.receiver import TooLarge
from node.features.imports.actions import ImportedPost, create_post, require_fetching, store_file
from node.features.imports.files import NewFile
from node.features.imports.linked_photos import Created, TryAgain
from node.features.media.part_receiver import PartReceiver
from node.http.problems import refusal
from node.runtime.caller import Caller
from node.runtime.guarded_client import RequestFailed, UrlNotAllowed
from node.runtime.node import Node
from node.runtime.problems import Problem

FETCH_TIMEOUT_S: Final = 600.0  # of a file: a video of 500 MB over a slow connection
BUSY: Final = frozenset({408, 425, 429, 500, 502, 503, 504})


async def create_linked_post(node: Node, owner: int, request: bytes) -> Created:
    """Raises TryAgain, and the errors of the cluster."""
    try:
        require_fetching(node)
        post = msgspec.json.decode(request, type=ImportedPost)
    except (Problem, msgspec.DecodeError) as error:
        return Created(0, str(error))
    caller = Caller.on_behalf_of(node, owner)  # the terms were checked when the post was queued
    files: list[NewFile] = []
    missing: list[str] = []
    for file in post.files:
        try:
            files.append(await _fetch(caller, file) if file.url else file)
        except (UrlNotAllowed, TooLarge, Problem, Refused) as error:
            problem = refusal(error.code, error.detail) if isinstance(error, Refused) else error
            missing.append(f"{file.url}: {problem.detail if isinstance(problem, Problem) else problem}")
    if not files:
        return Created(0, "; ".join(missing))
    try:
        imported = await create_post(caller, msgspec.structs.replace(post, files=files))
    except (Problem, Refused) as error:
        failure = refusal(error.code, error.detail) if isinstance(error, Refused) else error
        return Created(0, failure.detail or failure.code)
    return Created(imported.post, "; ".join(missing))


async def _fetch(caller: Caller, file: NewFile) -> NewFile:
    """Return the file with a token instead of its address. Raises TryAgain, UrlNotAllowed, TooLarge, Problem,
    Refused."""
    node, url = caller.node, file.url or ""
    bytes_max = node.get(PartReceiver).types.bytes_max
    try:
        async with node.guarded_client.download(url, bytes_max=bytes_max, timeout_s=FETCH_TIMEOUT_S) as reply:
            if reply.status in BUSY:
                raise TryAgain(url, f"status {reply.status}")
            if reply.status != 200:
                raise UrlNotAllowed(f"the server answered with status {reply.status}")
            stored = await store_file(caller, reply.chunks)
    except RequestFailed as error:
        raise TryAgain(url, str(error)) from None
    return msgspec.structs.replace(file, url=None, file=stored.file)
