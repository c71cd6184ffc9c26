"""Checks the sessions and API keys of requests. Most requests belong to one that was checked a moment ago, so
its rows are not decoded again as long as they are unchanged."""

from typing import Final

import msgspec

from cluster.clock import now_ms
from node.runtime.tokens import Claims
from node.social.api_keys import ApiKeyKey
from node.social.people import Signed, check_api_key, read_session, session_keys
from storage.rows import Reader

SESSIONS_KEPT_MAX: Final = 20_000  # about 20 MB
NEVER_MS: Final = 1 << 62  # when API keys expire


class _Known(msgspec.Struct, frozen=True):
    keys: tuple[bytes, bytes]  # of the rows of the session and its user
    values: dict[bytes, bytes]
    expires_ms: int
    signed: Signed


class KnownSessions:
    def __init__(self) -> None:
        self._known: dict[tuple[int, int], _Known] = {}

    def find(self, rows: Reader, claims: Claims) -> Signed | None:
        """Return the session of verified claims; None if it has ended or its account is not active."""
        session, now = (claims.user_id, claims.session_id), now_ms()
        known = self._known.get(session)
        if known is not None:
            if known.expires_ms > now and rows.get_many(known.keys) == known.values:
                return known.signed
            del self._known[session]
        keys = session_keys(*session)
        values = {key: value for key in keys if (value := rows.get(key)) is not None}
        if len(values) == len(keys):
            signed, expires_ms = read_session(values, keys, *session, now)
        else:
            signed, expires_ms = check_api_key(rows, *session), NEVER_MS
            keys = ApiKeyKey(*session).encode(), keys[1]
            values = rows.get_many(keys) if signed is not None else {}
        if signed is not None:
            if len(self._known) >= SESSIONS_KEPT_MAX:
                del self._known[next(iter(self._known))]
            self._known[session] = _Known(keys, values, expires_ms, signed)
        return signed
