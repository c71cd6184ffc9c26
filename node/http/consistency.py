"""Read-your-writes: which writes a read has to show, and whether this node can show them.

A write sends `Heliograph-Token`, which names it. A read that carries the token waits until this node shows
the write. If no leader confirms that a read is current, the response says so with `Heliograph-Stale`. So does
a response for which any partition was read whose changes may not reach this node now.

A signed-in read also asks the leader of the user's partition for the writes of their other clients. An edge
node leaves that round trip out for browsers, and for clients that send `Heliograph-Consistency: session`.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from cluster.partition.keys import META_PARTITION
from node.http.conditions import SAFE
from node.http.request import STALE_HEADER, Request
from node.runtime.database import Database, Reads, join_tokens
from node.runtime.logs import get_logger
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from storage.ids import partition_of

TOKEN_HEADER: Final = "Heliograph-Token"
TOKEN_COOKIE: Final = "heliograph-marks"  # the token of the last write of a page's scripts, for the next page
CONSISTENCY_HEADER: Final = "heliograph-consistency"
SESSION: Final = "session"
WRITES_COOKIE: Final = "heliograph-writes"  # the token of all recent writes of a browser, set by the nodes
WRITES_COOKIE_S: Final = 60  # much longer than an edge node lags while it is in step

log = get_logger("http")


def send_token(request: Request, token: str) -> None:
    """Send the token of a write. It also names the writes of the request's own token, so that clients need to
    keep only the newest."""
    before = request.header("heliograph-token")
    if before is not None:
        with suppress(ValueError):  # routes without sign-in did not check it
            token = join_tokens(token, before)
    request.answer_headers[TOKEN_HEADER] = token


def mark_stale(request: Request) -> None:
    """Say that the response may be older than responses of other nodes."""
    request.is_behind = True
    if request.method in SAFE:
        request.answer_headers[STALE_HEADER] = "true"


async def catch_up(node: ReadNode, request: Request, own: Sequence[int]) -> bool:
    """Wait for the writes that the request's token names, and for all writes in the partitions `own`.

    Returns whether a leader confirmed that this node is current. Raises Problem invalid_token.
    """
    token = request.header("heliograph-token")
    if token is None and not own:
        return True
    try:
        is_current = await node.database.catch_up(token, own)
    except ValueError as error:
        raise Problem("invalid_token", str(error)) from None
    if not is_current:
        mark_stale(request)
    return is_current


async def shows_own_writes(node: ReadNode, request: Request) -> bool:
    """Return whether an edge node can answer this read without asking a leader, after waiting for the
    client's own writes."""
    if not node.database.is_in_step or request.method not in SAFE:
        return False
    tokens = [request.header("heliograph-token")]
    if request.by_cookie:
        tokens += [request.cookies.get(WRITES_COOKIE), request.cookies.get(TOKEN_COOKIE)]
    elif request.header(CONSISTENCY_HEADER) != SESSION:
        return False
    try:
        return all([await node.database.catch_up(token) for token in tokens if token is not None])
    except ValueError:
        return False  # `catch_up` reports an invalid header, and ignores cookies


def remember_write(node: ReadNode, request: Request) -> None:
    """Make sure that the response to a write names it, if the next read may go to an edge node. Browsers get
    a cookie, because forms cannot keep a token, and scripts lose theirs with the page."""
    if request.signed is None or not isinstance(node, Node) or node.database.is_single_node:
        return
    if node.database.has_edges():
        request.last_headers = partial(_name_write, node.database, request.signed.user)


def _name_write(database: Database, user: int, request: Request) -> list[tuple[str, str]]:
    """Complete the token of a finished write, or return a browser's cookie with it. It also covers the user's
    partition as it is now, because a request may write more than its handler's token names."""
    named = request.answer_headers.get(TOKEN_HEADER)
    token = f"{partition_of(user)}:{database.router.newest_index(partition_of(user))}"
    if named is not None and not request.by_cookie:
        request.answer_headers[TOKEN_HEADER] = join_tokens(named, token)
        return []
    for older in (named, request.header("heliograph-token"), request.cookies.get(WRITES_COOKIE)):
        with suppress(ValueError):  # the last two are the client's
            token = join_tokens(token, older) if older else token
    if not request.by_cookie:
        return [(TOKEN_HEADER, token)]
    scope = f"Path={request.http.path}/; Max-Age={WRITES_COOKIE_S}"
    return [("Set-Cookie", f"{WRITES_COOKIE}={token}; {scope}; HttpOnly; SameSite=Lax")]


async def catch_up_with_scripts(node: ReadNode, request: Request) -> None:
    """Wait for the last write of this browser's scripts, so that the page shows it."""
    if token := request.cookies.get(TOKEN_COOKIE):
        try:
            if not await node.database.catch_up(token):
                mark_stale(request)
        except ValueError:
            log.debug("invalid_token_cookie")


def watch_reads(node: ReadNode, request: Request, *, has_viewer: bool) -> None:
    """Have the response to a read marked as stale if changes of its data may not reach this node now.

    While all partitions are current, it does not matter which ones are read. Otherwise they are noted, unless
    the path decides already, which it can for routes that depend on the viewer (`has_viewer`)."""
    database = node.database
    if not database.is_current():
        if request.is_behind or (has_viewer and not database.is_current(_partitions(node, request))):
            return mark_stale(request)
        request.footprint.watch()
    request.last_headers = partial(_mark_by_reads, database)


def _mark_by_reads(database: Reads, request: Request) -> list[tuple[str, str]]:
    """Check again when the handler has finished, because it may have waited for long."""
    partitions = request.footprint.partitions
    if partitions != set() and not database.is_current(None if partitions is None else tuple(partitions)):
        mark_stale(request)
    return []


def _partitions(node: ReadNode, request: Request) -> list[int] | None:
    """Return the partitions of the site's settings and of the users and posts in the path; None (all) if it
    names none, as for a feed."""
    named = request.parameters
    partitions = [partition_of(value) for value in named.values() if isinstance(value, int)]
    if "username" in named:
        partitions.append(node.partition_of_name(named["username"]))
    return [META_PARTITION, *partitions] if partitions else None
