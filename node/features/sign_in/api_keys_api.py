"""API keys of the signed-in user."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.sign_in.security_actions import AccountSecurity
from node.features.sign_in.views import ApiKeyView, MadeApiKey, list_keys, new_key_view
from node.http.problems import Body
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social import api_keys
from storage.rows import Reader

PATH: Final = "/v1/api-keys"

routes = Routes("security")


class NewApiKey(Body, frozen=True):
    name: Annotated[str, Meta(min_length=1, max_length=api_keys.NAME_MAX)]
    scope: Literal["topics", "all"] = "topics"


class ApiKeys(msgspec.Struct, frozen=True):
    api_keys: tuple[ApiKeyView, ...]  # the oldest first


@routes.add("GET", PATH, "Your API keys", answers={200: ApiKeys})
def show_api_keys(viewer: int, rows: Reader) -> Response:
    return render(ApiKeys(list_keys(rows, viewer)))


@routes.add(
    "POST", PATH, "Make an API key for a program", body=NewApiKey, answers={201: MadeApiKey},
    problems=("session_too_old", "conflict", "invalid_field"), idempotent_by_key=True,
)  # fmt: skip
async def make_api_key(
    node: Node, caller: Caller, viewer: int, security: AccountSecurity, body: NewApiKey
) -> Response:
    key = await security.make_api_key(caller, body.name, body.scope)
    view = new_key_view(node.signer, viewer, body.name, body.scope, key)
    return render(view, 201).add("Cache-Control", "no-store")


@routes.add(
    "DELETE", f"{PATH}/<id:key_id>", "Delete an API key, which ends it at once", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def delete_api_key(caller: Caller, security: AccountSecurity, key_id: int) -> Response:
    await security.delete_api_key(caller, key_id)
    return empty()
