"""Read-your-writes: which writes a read has to show, and whether this node can show them.

A write sends `Heliograph-Token`, which names it. A read that carries the token waits until this node shows
the write. If no leader confirms that a read is current, the response says so with `Heliograph-Stale`.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from node.database import CommandResult, join_tokens
from node.http.conditions import SAFE
from node.http.problems import Problem
from node.http.request import STALE_HEADER, Request
from node.logs import get_logger
from node.services import ReadServices
from storage.ids import partition_of

TOKEN_HEADER: Final = "Heliograph-Token"
TOKEN_COOKIE: Final = "heliograph-marks"  # the token of the last write of a page's scripts, for the next page

log = get_logger("http")


def add_token(request: Request, done: CommandResult[Any]) -> None:
    """Send the token of a write. It also names the writes of the request's own token, so that clients need to
    keep only the newest."""
    token, before = done.token, request.header("heliograph-token")
    if before is not None:
        with suppress(ValueError):  # routes without sign-in did not check it
            token = join_tokens(token, before)
    request.answer_headers[TOKEN_HEADER] = token


def mark_stale(request: Request) -> None:
    """Say that the response may be older than responses of other nodes."""
    request.is_behind = True
    if request.method in SAFE:
        request.answer_headers[STALE_HEADER] = "true"


async def catch_up(services: ReadServices, request: Request, own: Sequence[int]) -> bool:
    """Wait for the writes that the request's token names, and for all writes in the partitions `own`.

    Returns whether a leader confirmed that this node is current. Raises Problem invalid_token.
    """
    token = request.header("heliograph-token")
    if token is None and not own:
        return True
    try:
        is_current = await services.database.catch_up(token, own)
    except ValueError as error:
        raise Problem("invalid_token", str(error)) from None
    if not is_current:
        mark_stale(request)
    return is_current


async def catch_up_with_scripts(services: ReadServices, request: Request) -> None:
    """Wait for the last write of this browser's scripts, so that the page shows it."""
    if token := request.cookies.get(TOKEN_COOKIE):
        try:
            if not await services.database.catch_up(token):
                mark_stale(request)
        except ValueError:
            log.debug("invalid_token_cookie")


def mark_if_behind(services: ReadServices, request: Request) -> None:
    """Mark the response as stale if changes of its data may not reach this node now."""
    if request.method not in SAFE:
        return
    if not (services.database.is_single_node or services.database.is_current(_partitions(services, request))):
        mark_stale(request)


def _partitions(services: ReadServices, request: Request) -> list[int] | None:
    """The partitions of the users and posts in the path; None (all) if it names none, as for a feed."""
    named = request.parameters
    partitions = [partition_of(value) for value in named.values() if isinstance(value, int)]
    if "username" in named:
        partitions.append(services.partition_of_name(named["username"]))
    return partitions or None
