"""The rules for new passwords: their length, and that they are hard to guess."""

import trio

from node.features.sign_in.passwords import PASSWORD_MAX, PASSWORD_MIN
from node.features.sign_in.weak_passwords import weakness
from node.runtime.opaque_strings import normalised
from node.runtime.problems import Problem


def check_length(password: str) -> None:
    """Raises Problem invalid_password."""
    # Normalising joins at most four code points into one, and takes time.
    if len(password) > 4 * PASSWORD_MAX or not PASSWORD_MIN <= len(normalised(password)) <= PASSWORD_MAX:
        raise Problem("invalid_password", f"a password has {PASSWORD_MIN} to {PASSWORD_MAX} characters")


async def check_password(password: str, *names: str) -> None:
    """Reject a password that is too short, or easy to guess for an account with these names. Raises Problem
    invalid_password."""
    check_length(password)
    if why := await trio.to_thread.run_sync(weakness, normalised(password), names):
        raise Problem("invalid_password", f"this password is easy to guess: {why}; choose another")
