"""`Idempotency-Key`: a client may send a request again after a lost response, and it takes effect once.

The commands of the request get ids that follow from the key. The state machine remembers their results under
these ids (`cluster/partition/dedup.py`), on whichever node the retry arrives.

Forms that create something have their key in a field. A page that got no response repeats its request as a
probe, which gets the first response if there was one, and otherwise makes sure that there will be none.
If its entries have changed since and cannot be edited, it withdraws what it has created, and sends them anew.
"""

import re
from collections.abc import Mapping
from typing import Final

import msgspec
from blake3 import blake3

from node.http.request import Request
from node.runtime.database import Retry
from node.runtime.problems import Problem

KEY_CHARACTERS_MAX: Final = 255
FINGERPRINT_BYTES: Final = 16
VALID_KEY: Final = re.compile(f"[!-~]{{1,{KEY_CHARACTERS_MAX}}}")  # visible ASCII characters
KEY_FIELD: Final = "attempt"  # of forms
PROBE_HEADER: Final = "heliograph-probe"
# Names the form that withdraws what a form has created: its path, with its fields as the query. It may be
# sent twice.
WITHDRAWAL_HEADER: Final = "Heliograph-Withdrawal"


def checked_key(request: Request) -> str | None:
    """Return the request's key, or None. Raises Problem malformed_request."""
    key = request.header("idempotency-key")
    if key is not None and not VALID_KEY.fullmatch(key):
        raise Problem(
            "malformed_request", f"Idempotency-Key: 1 to {KEY_CHARACTERS_MAX} visible ASCII characters"
        )
    return key


def _retry(secret: bytes, request: Request, sender: str, key: str, body: bytes, *, is_form: bool) -> Retry:
    base = blake3("\0".join((request.method, request.path, sender, key)).encode(), key=secret).digest()
    fingerprint = blake3(body, key=base).digest(length=FINGERPRINT_BYTES)
    return Retry(base, fingerprint, is_probe=request.header(PROBE_HEADER) is not None, is_form=is_form)


def form_retry(secret: bytes, request: Request, fields: Mapping[str, str], file: bytes = b"") -> Retry | None:
    """Return what makes a form take effect once, or None if it has no key. `file` is the hash of its file."""
    if not (key := fields.get(KEY_FIELD)):
        return None
    # Scripts keep no password for their probes, and notice themselves if it has changed.
    ignored = ("csrf", "password") if request.is_form_of_script else ("csrf",)
    body = msgspec.msgpack.encode([file, sorted(item for item in fields.items() if item[0] not in ignored)])
    return _retry(secret, request, str(request.viewer), key, body, is_form=True)


class IdempotencyKeys:
    """The keys of requests that are running on this listener."""

    def __init__(self, secret: bytes) -> None:
        self._secret = secret
        self._running: set[bytes] = set()

    def once(self, request: Request, body: bytes = b"", scope: str | None = None) -> _Once:
        """Surrounds the writes of a request. Yields what its commands need; None without a key.

        A key belongs to its sender (`scope`, or the signed-in user), method and path. `body` is what makes
        two requests the same one. Raises Problem malformed_request, and request_in_progress while the first
        request with this key is running.
        """
        key = checked_key(request)
        if key is None:
            return _Once(self._running, None)
        sender = str(request.viewer) if scope is None else scope
        return _Once(self._running, _retry(self._secret, request, sender, key, body, is_form=False))


class _Once:
    """A request with a key runs within this context, or raises request_in_progress."""

    __slots__ = ("_retry", "_running")

    def __init__(self, running: set[bytes], retry: Retry | None) -> None:
        self._running = running
        self._retry = retry

    async def __aenter__(self) -> Retry | None:
        if self._retry is not None:
            if self._retry.base in self._running:
                raise Problem("request_in_progress", "wait for the response to the first request, then retry")
            self._running.add(self._retry.base)
        return self._retry

    async def __aexit__(self, *_: object) -> None:
        if self._retry is not None:
            self._running.discard(self._retry.base)
