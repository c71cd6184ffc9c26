"""Translates errors of the layers below into problems. Only this module knows both."""

from typing import Final

from cluster.blob_replication.fetching import BlobUnavailable
from cluster.blob_replication.placement import NotEnoughCopies
from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded, Stopped
from cluster.replication.holdings import NotHeld
from cluster.routing.router import SpaceBeingFreed, StorageFull, Unavailable, WaitsForSpace
from cluster.row_cache.fetcher import NoHolder
from node.http.problems import refusal
from node.runtime.database import Behind
from node.runtime.problems import CodedError, Problem
from storage.shard import DAMAGE, MustReopen

MAJORITY_RETRY_AFTER_S: Final = "2"  # an election takes that long
DAMAGE_RETRY_AFTER_S: Final = "5"  # a check starts at once, and a small repair takes seconds
UNCHANGED: Final = "; nothing was changed, so try again"
MAY_HAVE_CHANGED: Final = (
    "this write may have taken effect, or may still do so: check before you retry, or retry with the same "
    "Idempotency-Key"
)
PROMISE_NO_CHANGE: Final = ("unavailable", "storage_full")  # codes after which clients simply try again
# Details of the state machine are stored rows, which must stay the same on all nodes. Where their wording is
# hard to understand, clients get these instead: by code, or by the detail itself.
DETAILS: Final = {
    "unauthenticated": "the session has ended or the password was changed; sign in again",
    "upload_expired": "the upload URL has expired; request a new one",
    "upload_mismatch": "this upload already has different content; request a new upload URL",
    "idempotency_key_reused": "this Idempotency-Key was used with a different body; use a new key",
}
REWORDED: Final = {
    "followed_id: one cannot follow oneself": "followed_id: you cannot follow yourself",
    "one cannot block oneself": "you cannot block yourself",
}


def problem_of(error: BaseException) -> Problem | None:
    """Return the problem for an error, or None for an unexpected one: a bug."""
    match error:
        case Problem():
            return error
        case Refused():
            return refusal(error.code, DETAILS.get(error.code) or REWORDED.get(error.detail, error.detail))
        case SpaceBeingFreed():
            return Problem("unavailable", str(error))
        case StorageFull():
            return Problem("storage_full", str(error))
        case CodedError():
            return Problem(error.code, str(error))
        case Overloaded() | NotEnoughCopies() | BlobUnavailable() | Behind():
            return Problem("unavailable", str(error))
        case NoHolder() | NotHeld():  # the partition's number could identify the author of an anonymous entry
            return Problem("unavailable", "no node that holds this data answers; try again later")
        case Stopped():
            return Problem("unavailable", "this node is stopping")
        case WaitsForSpace():
            return after_write(Problem("storage_full", str(error)))
        case Unavailable():
            return _without_majority(error)
        case BaseExceptionGroup():  # of tasks that a handler started
            return next(filter(None, map(problem_of, error.exceptions)), None)
    if isinstance(error, MustReopen):
        return Problem("unavailable", "this node is restarting, because its disk was full")
    if isinstance(error, DAMAGE):
        detail = "this node's copy of the data is damaged, and is being checked; ask another node"
        return Problem("unavailable", detail, {"Retry-After": DAMAGE_RETRY_AFTER_S})
    return None


def after_write(problem: Problem) -> Problem:
    """Return the problem for a request that has already changed something, or may have."""
    if problem.code not in PROMISE_NO_CHANGE:
        return problem
    cause = problem.detail.removesuffix(UNCHANGED)
    unknown = Problem("outcome_unknown", f"{MAY_HAVE_CHANGED}. Cause: {cause}", problem.headers)
    unknown.members = problem.members
    return unknown


def _without_majority(error: Unavailable) -> Problem:
    wait = {"Retry-After": MAJORITY_RETRY_AFTER_S}
    if error.settled:
        return Problem("unavailable", f"too few nodes are reachable for this write{UNCHANGED}", wait)
    return Problem("outcome_unknown", f"too few nodes responded in time, so {MAY_HAVE_CHANGED}", wait)
