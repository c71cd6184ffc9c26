"""How an account came about: who invited its owner, which texts the owner accepted, and whom they invited."""

import msgspec

from node.features.sign_up import imported_account_commands as imported_accounts
from node.features.sign_up import invitation_commands as invitations
from node.http.admin_routes import AdminRoutes
from node.http.request import Response, render
from node.social import site_texts
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.records import USERS
from node.social.visibility import user_not_found
from storage.rows import Reader

routes = AdminRoutes("account_origins", moderators=True)


class AcceptedVersion(msgspec.Struct, frozen=True):
    version: int  # all texts up to this version were accepted
    at: str


class InvitedPerson(msgspec.Struct, frozen=True):
    id: str
    username: str
    state: str
    created_at: str
    invited: int  # people whom this person invited


class AccountOrigin(msgspec.Struct, frozen=True):
    id: str
    username: str
    created_at: str
    invited_by: str  # a username; empty for the operator, and without an invitation
    invitation: str  # its id; empty without one
    note: str  # on the invitation
    group: str  # in the list that an admin imported
    accepted: tuple[AcceptedVersion, ...]  # the newest first
    invited: tuple[InvitedPerson, ...]


@routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>/origin", "Who invited a user, and whom the user invited",
    answers={200: AccountOrigin}, problems=("not_found",),
)  # fmt: skip
def account_origin(rows: Reader, user_id: int) -> Response:
    return render(read_origin(rows, user_id))


def read_origin(rows: Reader, user: int) -> AccountOrigin:
    """Raises Refused not_found."""
    account = USERS.get(rows, UserKey(user))
    if account is None:
        raise user_not_found(user)
    more, imported = account.more, imported_accounts.find(rows, user)
    invitation = invitations.find(rows, more.invitation) if more and more.invitation else None
    people = invitations.people_invited_by(rows, user)
    accounts = USERS.get_many(rows, [UserKey(one) for one in people])
    return AccountOrigin(
        id=str(user),
        username=account.username,
        created_at=rfc3339(account.created_ms),
        invited_by=inviter_of(rows, user),
        invitation=str(more.invitation) if more and more.invitation else "",
        note=invitation.note if invitation else "",
        group=imported.group if imported else "",
        accepted=tuple(
            AcceptedVersion(number, rfc3339(at_ms)) for number, at_ms in site_texts.acceptances(rows, user)
        ),
        invited=tuple(
            InvitedPerson(
                str(key.user), one.username, one.state, rfc3339(one.created_ms),
                len(invitations.people_invited_by(rows, key.user)),
            )
            for key, one in accounts.items()
        ),
    )  # fmt: skip


def inviter_of(rows: Reader, user: int) -> str:
    """The username of the person who invited the user; empty if there is none."""
    account = USERS.get(rows, UserKey(user))
    by = account.more.invited_by if account and account.more else 0
    inviter = USERS.get(rows, UserKey(by)) if by else None
    return inviter.username if inviter else ""
