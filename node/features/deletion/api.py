"""The route that deletes an account."""

import msgspec

from node.features.deletion import commands as account_deletion
from node.features.sign_in.session_actions import Sessions
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.runtime.node import Node
from storage.ids import partition_of

routes = Routes("accounts")


class Goodbye(Body, frozen=True):
    password: str


@routes.add(
    "POST", "/v1/users/me/delete", "Delete the account with its posts, likes and comments", body=Goodbye,
    answers={202: None}, limit="sign_in", problems=("wrong_credentials",), idempotent_by_key=True,
    needs_session=True,
)  # fmt: skip
async def delete_account(
    node: Node,
    request: Request,
    sessions: Sessions,
    idempotency: IdempotencyKeys,
    viewer: int,
    body: Goodbye,
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)):
        # Nothing needs to be remembered: a retry finds that the session has ended.
        await sessions.confirm_password(request, body.password)
        command = account_deletion.DeleteAccount(viewer)
        add_token(request, await node.database.do(partition_of(viewer), command, grows=False))
    return empty(202)
