"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.accounts import second_factor_commands
from node.features.sign_in.recovery_commands import RECOVERIES
from node.social import api_keys, records, session_details
from node.social.people import rfc3339
from node.social.sections import exclude, section
from storage.rows import Reader


@section("sign_in", second_factor_commands.FACTORS, second_factor_commands.PASSKEYS)
def sign_in(rows: Reader, user: int) -> Iterator[Any]:
    """Without secrets and keys."""
    factors = second_factor_commands.read(rows, user)
    yield {
        "authenticator_app": bool(factors.app),
        "recovery_codes": len(factors.codes),
        "passkeys": [
            {"name": passkey.name, "added_at": rfc3339(passkey.made_ms)}
            for passkey in second_factor_commands.passkeys(rows, user).values()
        ],
    }


@section("sessions", records.SESSIONS, records.KNOWN_ADDRESSES, session_details.SESSION_DETAILS)
def sessions(rows: Reader, user: int) -> Iterator[Any]:
    """Without tokens. Of the addresses from which somebody signed in, only keyed digests are stored."""
    for key, session in records.SESSIONS.scan(rows, user):
        yield {
            "id": str(key.session),
            "device": session_details.read(rows, user, key.session).device,
            "opened_at": rfc3339(session.opened_ms),
            "last_used_at": rfc3339(session.rotated_ms),
            "expires_at": rfc3339(session.expires_ms),
        }


@section("api_keys", api_keys.API_KEYS, own=True)
def keys_of_programs(rows: Reader, user: int) -> Iterator[Any]:
    for key in api_keys.keys_of(rows, user).values():
        yield {"name": key.name, "scope": key.scope, "created_at": rfc3339(key.made_ms)}


exclude("mails and links that end soon", RECOVERIES)
