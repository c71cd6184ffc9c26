"""What admins do with accounts.

Accounts that admins create do not count against sign-up limits, and have no session yet.
"""

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.accounts.commands import SetRole, SignedUp, SignUp
from node.features.accounts.members_only_commands import AdminStep, SetMembersOnly
from node.features.accounts.session_commands import ResetPassword
from node.features.deletion.commands import DeleteAccount
from node.features.mail.mailer import Mailer
from node.features.media.actions import limit_downloads
from node.features.quotas.commands import SetQuota
from node.features.sign_in.new_passwords import check_password
from node.features.sign_in.passwords import Passwords
from node.features.sign_up.actions import with_default
from node.features.sign_up.imported_account_commands import ReplaceCard
from node.features.sign_up.invitations import SiteInvitations
from node.features.sign_up.list_actions import DAYS
from node.features.sign_up.new_account_commands import CreateAccount
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.runtime.site_settings import DAY_MS
from node.social import people, validation
from node.social.keys import UserKey
from node.social.records import USERS, User
from node.social.visibility import is_custodian, user_not_found
from storage.ids import partition_of


async def create_account(
    caller: Caller, username: str, display_name: str, password: str | None, role: str
) -> int:
    """Create an account and return its id. Raises Problem invalid_username, invalid_password, invalid_field,
    and Refused username_taken."""
    caller.require_admin()
    node = caller.node
    try:
        validation.check_new_username(username, node.engine.level)
    except Refused as refusal:  # before the password is hashed, which is expensive
        raise Problem("invalid_username", refusal.detail) from None
    site, password_hash = await node.site.current_view(), ""
    if password is not None:
        await check_password(node, 0, password, username, display_name, site.name)
        password_hash = await node.get(Passwords).hash(password)
    elif not node.settings.oidc.issuer:
        raise Problem("invalid_field", "password: required, because this site has no identity provider")
    sign_up = SignUp(username, display_name, password_hash, b"", 0)
    home = node.partition_of_name(username)
    command = with_default(node, CreateAccount(sign_up, 0, None, None))
    # Admins may give out the names that they forbid to others, such as "support".
    user = (await caller.do(home, command, SignedUp, checked=command, step=SignUp.__name__)).user
    await limit_downloads(node, user)
    if role != "user":
        await _set_role(caller, user, role)
    await caller.audit("make_account", username)
    return user


async def delete_account(caller: Caller, user: int) -> None:
    """End an account at once; its content is deleted afterwards. Raises Refused not_found, like the
    actions below."""
    caller.require_admin()
    account = await _require_account(caller, user)
    await _change(caller, user, DeleteAccount(user))
    await caller.audit("delete", account.username or str(user))


async def reset_password(caller: Caller, user: int, password: str) -> None:
    """Set a new password and end all sessions. Raises Problem invalid_password."""
    caller.require_admin()
    node, account = caller.node, await _require_account(caller, user)
    await check_password(node, user, password, account.username, account.display_name, node.site.view().name)
    await _change(caller, user, ResetPassword(user, await node.get(Passwords).hash(password)))
    await node.get(Mailer).notify(user, "password_changed")
    await caller.audit("give_password", _subject(caller, user))


async def replace_card(caller: Caller, user: int) -> None:
    """End the card of an imported account, which then has a new one. Raises Refused conflict without one."""
    caller.require_admin()
    await _require_account(caller, user)
    await _change(caller, user, ReplaceCard(user, now_ms() + DAYS * DAY_MS))
    await caller.node.database.require_visible(partition_of(user))
    await caller.audit("replace_card", _subject(caller, user))


async def change_role(caller: Caller, user: int, role: str) -> None:
    caller.require_admin()
    await _set_role(caller, user, role)
    await caller.audit("give_role", _subject(caller, user), role)


async def set_quota(caller: Caller, user: int, bytes_max: int) -> None:
    """Give an account a quota of its own, or with 0 that of the settings."""
    caller.require_admin()
    await _change(caller, user, SetQuota(user, bytes_max))
    await caller.audit("give_quota", _subject(caller, user), str(bytes_max))


async def restrict_to_members(caller: Caller, user: int, step: AdminStep) -> None:
    """Make an account for members only, also lock that, or unlock it. No step makes it public."""
    caller.require_admin()
    command = SetMembersOnly(user, step)
    await caller.do(partition_of(user), command, grows=False, delivered_to=ALL_DESTINATIONS)
    await caller.audit("give_members_only", _subject(caller, user), step)


async def _set_role(caller: Caller, user: int, role: str) -> None:
    await _change(caller, user, SetRole(user, role, notifies=True))
    if role == "admin":
        await caller.node.get(
            SiteInvitations
        ).end_setup()  # the link for the first admin must not work any more


async def _change(caller: Caller, user: int, command: msgspec.Struct) -> None:
    with caller.node.database.read() as rows:
        if partition_of(user) < caller.node.partitions and is_custodian(USERS.get(rows, UserKey(user))):
            raise user_not_found(user)
    # Allowed on a full disk, because admins must be able to act then. These commands add almost no data.
    await caller.do(partition_of(user), command, grows=False)


async def _require_account(caller: Caller, user: int) -> User:
    await caller.node.database.require_visible(partition_of(user))
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(user))
    if account is None or is_custodian(account):
        raise user_not_found(user)
    return account


def _subject(caller: Caller, user: int) -> str:
    """Return the username for the audit log, where an id would mean nothing once the account is deleted."""
    with caller.node.database.read() as rows:
        return people.usernames(rows, {user}).get(user, str(user))
