"""API keys of the signed-in user, for the API and the web app."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.mail.mailer import Mailer
from node.features.sign_in.security_actions import AccountSecurity
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.api_key_format import key_text
from node.runtime.database import Retry
from node.runtime.node import Node
from node.social import api_keys
from node.social.api_keys import ApiKey, DeleteApiKey, Made, MakeApiKey
from node.social.keys import SITE_PARTITION
from node.social.people import rfc3339
from storage.ids import partition_of
from storage.rows import Reader

PATH: Final = "/v1/api-keys"

routes = Routes("security")


class NewApiKey(Body, frozen=True):
    name: Annotated[str, Meta(min_length=1, max_length=api_keys.NAME_MAX)]
    scope: Literal["topics", "all"] = "topics"


class ApiKeyView(msgspec.Struct, frozen=True):
    id: str
    name: str
    scope: str
    created_at: str


class MadeApiKey(msgspec.Struct, frozen=True):
    id: str
    name: str
    scope: str
    created_at: str
    key: str  # shown only once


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
    node: Node,
    request: Request,
    security: AccountSecurity,
    idempotency: IdempotencyKeys,
    body: NewApiKey,
) -> Response:
    security.check(request)
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        made = await make_key(node, request, body.name, body.scope, retry)
    return render(made, 201).add("Cache-Control", "no-store")


@routes.add(
    "DELETE", f"{PATH}/<id:key_id>", "Delete an API key, which ends it at once", answers={204: None},
    problems=("not_found",),
)  # fmt: skip
async def delete_api_key(node: Node, request: Request, key_id: int) -> Response:
    await delete_key(node, request, key_id)
    return empty()


# --- shared with the web app ---------------------------------------------------------------------------
def list_keys(rows: Reader, user: int) -> tuple[ApiKeyView, ...]:
    return tuple(_view(id, key) for id, key in api_keys.keys_of(rows, user).items())


def _view(id: int, key: ApiKey) -> ApiKeyView:
    return ApiKeyView(str(id), key.name, key.scope, rfc3339(key.made_ms))


async def make_key(
    node: Node, request: Request, name: str, scope: str, retry: Retry | None = None
) -> MadeApiKey:
    """The caller has checked that the user signed in recently. Raises Refused."""
    user = request.viewer
    command = MakeApiKey(user, name, scope)
    await node.database.require_current(SITE_PARTITION)  # a key from an outdated generation is invalid
    done = await node.database.do(partition_of(user), command, Made, by=user, retry=retry)
    add_token(request, done)
    await node.get(Mailer).notify(user, "api_key_made", key=name)
    made = done.result
    return MadeApiKey(str(made.key), name, scope, rfc3339(made.at_ms), key_text(node.signer, user, made.key))


async def delete_key(node: Node, request: Request, key: int) -> None:
    """Raises Refused not_found."""
    command = DeleteApiKey(request.viewer, key)
    add_token(request, await node.database.do(partition_of(request.viewer), command, grows=False))
    await node.database.visible(partition_of(request.viewer))  # open streams read the rows
