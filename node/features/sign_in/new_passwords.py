"""The rules for new passwords: their length, that they are hard to guess, and on no printed card."""

from typing import Final

import trio

from node.features.sign_in.passwords import PASSWORD_MAX, PASSWORD_MIN
from node.features.sign_in.waiting_accounts import is_on_a_card
from node.features.sign_in.weak_passwords import weakness
from node.runtime.node import Node
from node.runtime.opaque_strings import normalised
from node.runtime.problems import Problem

ON_CARD: Final = "this is the one-time password of a printed card; choose one that only you know"


def check_length(password: str) -> None:
    """Raises Problem invalid_password."""
    # Normalising joins at most four code points into one, and takes time.
    if len(password) > 4 * PASSWORD_MAX or not PASSWORD_MIN <= len(normalised(password)) <= PASSWORD_MAX:
        raise Problem("invalid_password", f"a password has {PASSWORD_MIN} to {PASSWORD_MAX} characters")


async def check_password(node: Node, user: int, password: str, *names: str) -> None:
    """Reject a password that is too short, easy to guess for an account with these names, or printed on the
    user's card. `user` is 0 for a new account. Raises Problem invalid_password."""
    check_length(password)
    with node.database.read() as rows:
        if user and is_on_a_card(node.signer, rows, user, password):
            raise Problem("invalid_password", ON_CARD)
    if why := await trio.to_thread.run_sync(weakness, normalised(password), names):
        raise Problem("invalid_password", f"this password is easy to guess: {why}; choose another")
