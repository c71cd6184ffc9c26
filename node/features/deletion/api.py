"""The routes that delete one's account, and say what a deletion would do."""

from msgspec.structs import replace

from node.features.deletion.actions import delete_own_account
from node.features.deletion.views import DeletionPreview, preview_deletion
from node.http.admin_routes import AdminRoutes
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.people import usernames
from node.social.visibility import user_not_found
from storage.ids import partition_of

routes = Routes("accounts")
admin_routes = AdminRoutes("admin_accounts")


class Goodbye(Body, frozen=True):
    # A recent sign-in suffices if the account has no password, or is linked to the identity provider.
    password: str | None = None


@routes.add(
    "POST", "/v1/users/me/delete", "Delete the account with its posts, likes and comments", body=Goodbye,
    answers={202: None}, limit="sign_in", problems=("wrong_credentials", "session_too_old"),
    idempotent_by_key=True, needs_session=True,
)  # fmt: skip
async def delete_account(caller: Caller, body: Goodbye) -> Response:
    await delete_own_account(caller, body.password)
    return empty(202)


@routes.add(
    "GET", "/v1/users/me/deletion", "What deleting your account would delete, and what would stay",
    answers={200: DeletionPreview}, needs_session=True,
)  # fmt: skip
async def preview_own_deletion(node: Node, viewer: int) -> Response:
    return render(await preview_deletion(node, viewer))


@admin_routes.add(
    "GET", "/v1/admin/accounts/<id:user_id>/deletion", "What a deletion would delete, and what would stay",
    answers={200: DeletionPreview}, problems=("not_found",),
)  # fmt: skip
async def preview_account_deletion(node: Node, user_id: int) -> Response:
    """It names no albums or events, because admins may not see them."""
    with node.database.read() as rows:
        exists = partition_of(user_id) < node.partitions and user_id in usernames(rows, {user_id})
    if not exists:
        raise user_not_found(user_id)
    return render(replace(await preview_deletion(node, user_id), can_hand_over=()))
