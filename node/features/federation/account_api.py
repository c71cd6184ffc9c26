"""A user's choices about federation. The routes do not exist while it is off."""

from typing import Annotated, Final

from msgspec import Meta

from node.features.federation.account_commands import ALIASES_MAX
from node.features.federation.account_views import OwnFederation, PostFederation, own_federation
from node.features.federation.activation import Activation
from node.features.federation.addresses import URL_MAX
from node.features.posts import actions as posts
from node.features.posts.recall_commands import may_have_left
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.visibility import require_own_post

PATH: Final = "/v1/users/me/federation"

routes = Routes("accounts")

Account = Annotated[str, Meta(min_length=1, max_length=URL_MAX)]  # `name@host`, or an address


class FederationChoices(Body, frozen=True):
    """Opting out ends all follows with other servers, and asks them to delete your newest posts."""

    federates: bool | None = None
    aliases: Annotated[tuple[Account, ...], Meta(max_length=ALIASES_MAX)] | None = None


class NewMove(Body, frozen=True):
    target: Account  # it must have this account among its aliases
    password: str | None = None  # not needed after a recent sign-in


@routes.add("GET", PATH, "How other servers know you", answers={200: OwnFederation}, problems=("not_found",))
async def show_federation(node: Node, activation: Activation, viewer: int) -> Response:
    await activation.require_on()
    return render(own_federation(node, viewer))


@routes.add(
    "PATCH", PATH, "Opt in or out, and name the accounts that may move to yours", body=FederationChoices,
    answers={200: OwnFederation}, problems=("not_found", "invalid_field", "conflict"), needs_session=True,
)  # fmt: skip
async def choose_federation(
    node: Node, activation: Activation, caller: Caller, body: FederationChoices
) -> Response:
    await (await activation.require_on()).accounts.choose(caller, body.federates, body.aliases)
    return render(own_federation(node, caller.user))


@routes.add(
    "POST", f"{PATH}/move", "Send your followers to another account", body=NewMove,
    answers={200: OwnFederation}, limit="sign_in", idempotent_by_key=True, needs_session=True,
    problems=("not_found", "invalid_field", "conflict", "wrong_credentials", "session_too_old"),
)  # fmt: skip
async def move_account(node: Node, activation: Activation, caller: Caller, body: NewMove) -> Response:
    await (await activation.require_on()).accounts.move(caller, body.target, body.password)
    return render(own_federation(node, caller.user))


@routes.add(
    "DELETE", f"{PATH}/move", "Accept followers again after a move", answers={200: OwnFederation},
    problems=("not_found",), needs_session=True,
)  # fmt: skip
async def cancel_move(node: Node, activation: Activation, caller: Caller) -> Response:
    await (await activation.require_on()).accounts.cancel_move(caller)
    return render(own_federation(node, caller.user))


@routes.add(
    "GET", "/v1/posts/<id:post_id>/federation", "Whether other servers may have one of your posts",
    answers={200: PostFederation}, problems=("not_found", "forbidden"),
)  # fmt: skip
async def show_post_federation(node: Node, activation: Activation, viewer: int, post_id: int) -> Response:
    await activation.require_on()
    with node.database.read() as rows:
        return render(PostFederation(may_have_left(rows, post_id, require_own_post(rows, post_id, viewer))))


@routes.add(
    "POST", "/v1/posts/<id:post_id>/resend", "Delete a post on other servers, and post it there again",
    answers={204: None}, limit="uploads", idempotent_by_key=True, problems=("not_found", "forbidden"),
)  # fmt: skip
async def resend_post(activation: Activation, caller: Caller, post_id: int) -> Response:
    await activation.require_on()
    await posts.resend_post(caller, post_id)
    return empty(204)
