"""The username of the signed-in user."""

from typing import Annotated

import msgspec

from node.features.accounts.username_actions import change_username
from node.http.problems import Body
from node.http.request import Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.social.people import UserView, user_view
from node.social.validation import USERNAME_MAX

routes = Routes("accounts")


class NewUsername(Body, frozen=True):
    username: Annotated[str, msgspec.Meta(max_length=USERNAME_MAX)]


@routes.add(
    "PUT", "/v1/users/me/username", "Change your username; former ones still lead to you", body=NewUsername,
    answers={200: UserView}, publishes=True,
    problems=("invalid_field", "username_taken", "text_not_allowed", "conflict", "forbidden"),
)  # fmt: skip
async def rename(caller: Caller, body: NewUsername) -> Response:
    await change_username(caller, body.username)
    with caller.node.database.read() as rows:
        return render(user_view(rows, caller.user, caller.user, caller.node.avatar_url))
