"""Recovery codes: ten texts that people print and use once each, for example after they lost their phone.

Only keyed digests are stored. Without the cluster's secret, nobody can try codes against them.
"""

import secrets
from typing import Final

from node.runtime.tokens import Signer

CODES: Final = 10
# Without characters that look alike on paper. 31^12 codes are 59 bits.
ALPHABET: Final = "23456789abcdefghjkmnpqrstuvwxyz"
GROUPS: Final = 3
GROUP: Final = 4
DIGEST_BYTES: Final = 16
_PURPOSE: Final = "recovery code"


def make_codes() -> tuple[str, ...]:
    """New codes, such as `k4tn-8wqe-c7mp`."""
    return tuple(
        "-".join("".join(secrets.choice(ALPHABET) for _ in range(GROUP)) for _ in range(GROUPS))
        for _ in range(CODES)
    )


def digest(signer: Signer, user: int, code: str) -> bytes:
    """Return what is stored of a code. Case, spaces and hyphens do not matter."""
    return signer.secret(_PURPOSE, str(user), plain(code))[:DIGEST_BYTES]


def plain(code: str) -> str:
    return "".join(letter for letter in code.lower() if letter.isalnum())


def is_recovery_code(text: str) -> bool:
    """Return whether a typed text is meant as a recovery code, and not as a code of an app."""
    return len(plain(text)) == GROUPS * GROUP
