"""Deletes the caller's own account."""

from node.features.deletion.commands import DeleteAccount
from node.features.sign_in.session_actions import Sessions
from node.runtime.caller import Caller


async def delete_own_account(caller: Caller, password: str) -> None:
    """End the account at once; its content is deleted afterwards. Raises Problem wrong_credentials,
    rate_limited."""
    caller.require_session()
    await caller.node.get(Sessions).confirm_password(caller, password)
    # Nothing needs to be remembered: a retry finds that the session has ended.
    await caller.do(caller.home, DeleteAccount(caller.user), retry=None, grows=False)
