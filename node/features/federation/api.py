"""The routes for other servers. They do not exist while federation is off."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated, Any, Final

import msgspec

from cluster.late_imports import LateModule
from node.features.federation.activation import Activation
from node.http.app_paths import SERVER_TAG
from node.http.bodies import read_whole
from node.http.negotiation import wants_activity
from node.http.request import Request, Response, empty
from node.http.routes import Routes
from node.runtime.node import Node
from node.runtime.problems import Problem
from storage.rows import Reader

if TYPE_CHECKING:
    from node.features.federation import documents as rendering
    from node.features.federation import signatures
    from node.features.federation.serving import Serving
else:
    rendering = LateModule("node.features.federation.documents")
    signatures = LateModule("node.features.federation.signatures")

ACTIVITY_BYTES_MAX: Final = 512 << 10  # twenty long alt texts fit
ANYBODY: Final[dict[str, Any]] = {"sign_in": "ignored"}
INBOX: Final[dict[str, Any]] = {"sign_in": "ignored", "limit": "none"}  # the limits are per server

routes = Routes(SERVER_TAG)


class FingerQuery(msgspec.Struct, frozen=True):
    resource: Annotated[str, msgspec.Meta(max_length=500)] = ""


class PageQuery(msgspec.Struct, frozen=True):
    page: Annotated[str, msgspec.Meta(max_length=64, pattern="^[0-9a-z-]*$")] | None = None
    after: Annotated[int, msgspec.Meta(ge=0, lt=(1 << 63) - 1)] | None = None


def _signed(node: Node, request: Request, body: bytes = b"") -> signatures.SignedRequest:
    query = f"?{request.query_string.decode('latin-1')}" if request.query_string else ""
    names = {name.decode("latin-1") for name, _ in request.headers}
    headers = {name: request.header(name) or "" for name in names if name.isascii()}
    return signatures.SignedRequest(
        request.method, node.site.view().federation_url + request.path + query, headers, body
    )


def _answer(document: dict[str, Any]) -> Response:
    """No cache may keep it, because the answer can depend on the signer."""
    headers = [
        ("Content-Type", "application/activity+json"),
        ("Cache-Control", "private, no-store"),
        ("Vary", "Accept"),
    ]
    return Response(200, rendering.encoded(document), headers)


def _to_page(node: Node, request: Request, path: str) -> Response | None:
    """Send browsers to the web page."""
    accept = request.header("accept") or ""
    if "text/html" not in accept or wants_activity(accept):
        return None
    return Response(302, b"", [("Location", node.settings.http.path + path), ("Vary", "Accept")])


@routes.add("GET", "/.well-known/webfinger", "The actor of a handle", query=FingerQuery, **ANYBODY)
async def webfinger(node: Node, activation: Activation, query: FingerQuery) -> Response:
    federation = await activation.require_on()
    if not query.resource:
        raise Problem("malformed_request", "resource: want acct:name@host")
    document = await federation.serving.webfinger(query.resource)
    return Response(200, msgspec.json.encode(document), [("Content-Type", "application/jrd+json")])


@routes.add("POST", "/ap/inbox", "The shared inbox", **INBOX)
@routes.add("POST", "/ap/actor/inbox", "The inbox of the site's actor", **INBOX)
async def inbox(node: Node, activation: Activation, request: Request) -> Response:
    federation = await activation.require_on()
    body = await read_whole(request, ACTIVITY_BYTES_MAX)
    await federation.inbox.receive(_signed(node, request, body), request.address)
    return empty(202)


@routes.add(
    "POST", "/ap/users/<id:user>/inbox", "The inbox of an account; the same as the shared one", **INBOX
)
async def personal_inbox(node: Node, activation: Activation, request: Request, user: int) -> Response:
    return await inbox(node, activation, request)


@routes.add("GET", "/ap/actor", "The site's actor", **ANYBODY)
async def site_actor(activation: Activation) -> Response:
    return _answer(await (await activation.require_on()).serving.site_actor())


@routes.add("GET", "/ap/users/<id:user>", "The actor of an account", **ANYBODY)
async def actor(node: Node, activation: Activation, request: Request, user: int) -> Response:
    federation = await activation.require_on()
    document = await federation.serving.actor(_signed(node, request), request.address, user)
    return _to_page(node, request, f"/@{document['preferredUsername']}") or _answer(document)


async def _collection(
    node: Node, activation: Activation, request: Request, read: Callable[[Serving, Reader], dict[str, Any]]
) -> Response:
    served = (await activation.require_on()).serving
    await served.admit(_signed(node, request), request.address)
    return _answer(await node.database.with_rows(lambda rows: read(served, rows)))


@routes.add("GET", "/ap/actor/outbox", "The site's outbox, which is empty", **ANYBODY)
async def site_outbox(node: Node, activation: Activation, request: Request) -> Response:
    return await _collection(node, activation, request, lambda served, rows: served.outbox(rows, 0, None))


@routes.add("GET", "/ap/users/<id:user>/outbox", "The public posts of an account", query=PageQuery, **ANYBODY)
async def outbox(
    node: Node, activation: Activation, request: Request, query: PageQuery, user: int
) -> Response:
    if query.page is not None:
        await (await activation.require_on()).serving.note_outbox(
            _signed(node, request), request.address, user
        )
    return await _collection(
        node, activation, request, lambda served, rows: served.outbox(rows, user, query.page)
    )


@routes.add("GET", "/ap/users/<id:user>/followers", "The number of followers", **ANYBODY)
@routes.add("GET", "/ap/users/<id:user>/following", "The number of followed accounts", **ANYBODY)
async def follow_count(node: Node, activation: Activation, request: Request, user: int) -> Response:
    name = request.path.rpartition("/")[2]
    return await _collection(node, activation, request, lambda served, rows: served.counted(rows, user, name))


@routes.add(
    "GET", "/ap/users/<id:user>/followers_synchronization", "The followers on the signer's server", **ANYBODY
)
async def followers_on_server(node: Node, activation: Activation, request: Request, user: int) -> Response:
    served = (await activation.require_on()).serving
    return _answer(await served.followers_on_server(_signed(node, request), request.address, user))


@routes.add("GET", "/ap/posts/<id:post_id>/replies", "The comments on a post", query=PageQuery, **ANYBODY)
async def replies(
    node: Node, activation: Activation, request: Request, query: PageQuery, post_id: int
) -> Response:
    return await _collection(
        node, activation, request, lambda served, rows: served.replies(rows, post_id, query.after)
    )


@routes.add("GET", "/ap/posts/<id:item>/<id:generation>", "A post that is shown again", **ANYBODY)
@routes.add("GET", "/ap/comments/<id:item>/<id:generation>", "A comment that is shown again", **ANYBODY)
async def later_note(
    node: Node, activation: Activation, request: Request, item: int, generation: int
) -> Response:
    served, is_post = (await activation.require_on()).serving, request.path.startswith("/ap/posts/")
    if page := _to_page(node, request, served.page_of(item, is_post=is_post)):
        return page
    render = (
        (lambda documents: documents.post(item)) if is_post else (lambda documents: documents.comment(item))
    )
    return _answer(await served.note(_signed(node, request), request.address, item, generation, render))


@routes.add("GET", "/ap/posts/<id:item>", "A post as a note", **ANYBODY)
@routes.add("GET", "/ap/comments/<id:item>", "A comment as a note", **ANYBODY)
async def note(node: Node, activation: Activation, request: Request, item: int) -> Response:
    return await later_note(node, activation, request, item, 0)


@routes.add(
    "GET", "/ap/messages/<id:conversation>/<id:message>", "A message, for its recipient's server", **ANYBODY
)
async def message_note(
    node: Node, activation: Activation, request: Request, conversation: int, message: int
) -> Response:
    served = (await activation.require_on()).serving
    signed = _signed(node, request)
    return _answer(
        await served.note(
            signed,
            request.address,
            conversation,
            0,
            lambda documents: documents.message(conversation, message),
        )
    )
