"""Signing in to an account that waits: its owner learns what the account waits for."""

from node.features.accounts import waiting_account_commands
from node.features.sign_in.waiting_accounts import is_one_time_password, personal_token
from node.runtime.node import Node
from node.runtime.problems import Problem


class PasswordNeeded(Problem):
    """Somebody signed in with a one-time password. `token` is the last part of the link that leads on."""

    def __init__(self, token: str) -> None:
        super().__init__(
            "password_needed",
            f"this is a one-time password: choose your own with POST /v1/users and the `invitation` {token}",
        )
        self.token = token


def check_one_time_password(node: Node, user: int, password: str) -> None:
    """Raises PasswordNeeded if the password is the one of an account from an imported list."""
    with node.database.read() as rows:
        if is_one_time_password(node.signer, rows, user, password):
            raise PasswordNeeded(personal_token(node.signer, rows, user))


def check_not_waiting(node: Node, user: int) -> None:
    """Called after the password was checked, because others must not learn this. Raises Problem waiting,
    application_rejected, password_needed."""
    with node.database.read() as rows:
        waiting = waiting_account_commands.find(rows, user)
        if waiting is None:
            return
        if waiting.kind == waiting_account_commands.IMPORTED:
            raise PasswordNeeded(personal_token(node.signer, rows, user))
    if waiting.rejected_ms:
        raise Problem("application_rejected", waiting.reason)
    raise Problem("waiting", "a moderator has to approve this account; try again later")
