"""The list of a user's sessions: on which device, and when it was last used."""

from collections.abc import Iterator

import msgspec

from cluster.clock import now_ms
from node.social import session_details
from node.social.people import Signed, rfc3339
from node.social.records import SESSIONS
from storage.rows import Reader


class SessionView(msgspec.Struct, frozen=True):
    id: str
    device: str  # such as "Firefox · Linux"; empty if unknown
    signed_in_at: str
    # Accurate to the life of an access token, `accounts.access_token_s`: later requests write nothing.
    used_at: str
    second_factor: bool  # opened with more than the password
    current: bool


class SessionList(msgspec.Struct, frozen=True):
    sessions: tuple[SessionView, ...]


def list_sessions(rows: Reader, signed: Signed) -> Iterator[SessionView]:
    now = now_ms()
    found = [(key, row) for key, row in SESSIONS.scan(rows, signed.user) if row.expires_ms > now]
    for key, row in sorted(found, key=lambda one: one[1].rotated_ms, reverse=True):
        details = session_details.read(rows, signed.user, key.session)
        yield SessionView(
            str(key.session), details.device, rfc3339(row.opened_ms), rfc3339(row.rotated_ms),
            details.second_factor, key.session == signed.session,
        )  # fmt: skip
