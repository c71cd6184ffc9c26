"""Sign-ups from feature level 6 on: accounts that record who invited them and which texts of the site they
accepted, and accounts that wait for a moderator's approval.

For a sign-up without any of this, the rows are the same as those of `accounts.SignUp`.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.features.accounts import waiting_account_commands
from node.features.accounts.commands import SignedUp, SignUp
from node.features.accounts.members_only_commands import SetMembersOnly, set_members_only
from node.features.sign_up.invitation_commands import InvitationUsed
from node.social import moderator_news, site_texts
from node.social.records import UserMore, Waiting
from node.social.state_machine import encode
from storage.ids import partition_of


class Invited(msgspec.Struct, array_like=True, frozen=True):
    """The use of an invitation that was reserved for this sign-up (`invitation_commands.py`)."""

    invitation: int
    attempt: bytes
    held_until_ms: int
    role: str
    by: int  # the user who made the invitation; 0: the operator


class Application(msgspec.Struct, array_like=True, frozen=True):
    answer: str
    email: str = ""  # to which the decision is sent
    language: str = ""  # of that mail


class CreateAccount(msgspec.Struct, array_like=True, frozen=True, tag=370):
    """Sent to the partition of the name's keyed hash. Returns `SignedUp`, without a session for an applicant.
    Refused like `SignUp`, with `invitation_expired` if the reservation has ended, and with `unavailable` if
    too many people wait for a decision."""

    sign_up: SignUp
    accepted_texts: int  # the number up to which the user accepted the site's texts
    invited: Invited | None
    application: Application | None  # if moderators must approve the account


class CreateMembersOnlyAccount(msgspec.Struct, array_like=True, frozen=True, tag=2881):
    """Works like `CreateAccount`. It is one command, so that the account is never public."""

    account: CreateAccount


def create_account(apply: Apply, command: CreateAccount) -> SignedUp:
    invited, application = command.invited, command.application
    more = UserMore(accepted_terms=command.accepted_texts)
    if invited is not None:
        if apply.now > invited.held_until_ms:
            raise Refused("invitation_expired", "this took too long: try again")
        more = msgspec.structs.replace(more, invited_by=invited.by, invitation=invited.invitation)
    sign_up, state = command.sign_up, "active"
    if application is not None:
        waiting_account_commands.check_application(apply, application.answer, application.email)
        sign_up, state = msgspec.structs.replace(sign_up, refresh_hash=b""), "waiting"
    signed_up = accounts.sign_up(apply, sign_up, more if more != UserMore() else None, state)
    site_texts.note_acceptance(apply, signed_up.user, command.accepted_texts)
    if application is not None:
        moderator_news.send_application(apply, signed_up.user)
        until_ms = apply.now + waiting_account_commands.APPLIED_MS
        waiting = Waiting(
            waiting_account_commands.APPLIED, apply.now, until_ms, application.answer, application.email,
            language=application.language,
        )  # fmt: skip
        waiting_account_commands.begin(apply, signed_up.user, waiting)
    if invited is not None:
        if invited.role != "user":
            accounts.set_role(apply, accounts.SetRole(signed_up.user, invited.role))
        used = InvitationUsed(invited.invitation, invited.attempt, signed_up.user)
        apply.send(partition_of(invited.invitation), encode(used))
    return signed_up


def create_members_only_account(apply: Apply, command: CreateMembersOnlyAccount) -> SignedUp:
    signed_up = create_account(apply, command.account)
    set_members_only(apply, SetMembersOnly(signed_up.user))
    return signed_up


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    CreateAccount: create_account,
    CreateMembersOnlyAccount: create_members_only_account,
}
