"""Checks the sessions and API keys of requests. Most requests belong to one that was checked a moment ago, so
its rows are not read again as long as they are unchanged."""

from functools import partial
from typing import Final

from cluster.clock import now_ms
from node.runtime.hot_rows import HotRows
from node.runtime.tokens import Claims
from node.social.people import Signed, check_api_key, read_session, session_keys
from storage.rows import Reader

NEVER_MS: Final = 1 << 62  # when API keys expire


def find_known(hot: HotRows, rows: Reader, claims: Claims) -> Signed | None:
    """Return the session of verified claims; None if it has ended or its account is not active."""
    name = ("session", claims.user_id, claims.session_id)
    signed, expires_ms = hot.values_for(rows).get(rows, name, partial(_read, claims))
    return signed if expires_ms > now_ms() else None


def _read(claims: Claims, rows: Reader) -> tuple[Signed | None, int]:
    user, session = claims.user_id, claims.session_id
    keys = session_keys(user, session)
    values = rows.get_many(keys)
    if len(values) == len(keys):
        return read_session(values, keys, user, session, 0)
    return check_api_key(rows, user, session), NEVER_MS
