"""Imports of archives, of this and of other networks.

The client opens the archive. It sends the items of its documents (`formats/`), gets posts with
the paths of their files, uploads these, and creates the posts:

    GET  /v1/imports/documents     which documents have posts
    POST /v1/imports/plan          items of a document → posts, and whether they were imported before
    POST /v1/imports/settings      choices for the whole account, such as that it is private
    POST /v1/imports/files         a photo or video → a token for it
    POST /v1/imports/photos        several small photos → a token for each; costs much less
    POST /v1/imports/posts         posts with the tokens of their files → the result for each
    POST /v1/imports/collections   an album, a highlight, or the pinned posts
    POST /v1/imports/profile       name, text and picture of the profile, if it has none

Archives of some networks only have the addresses of photos. A post with addresses instead of tokens waits
until the node has fetched them (`linked_api.py`).

So the node never unpacks an archive, and what a person does not import stays on their device. Everything can
be repeated, on any node: posts that exist are recognised by their keys.
"""

from typing import Annotated, Any, Final, Literal

import msgspec
import trio
from msgspec import Meta

from cluster.partition.commands import Refused
from node.features.imports import actions
from node.features.imports.actions import ImportedPost
from node.features.imports.api_parts import ALBUM_BODY
from node.features.imports.formats.documents import ALBUM_DOCUMENT, DOCUMENTS, OTHER_SERVICES, Document
from node.features.imports.planning import ImportPlan, Visibility, plan_import
from node.http.callers import caller_of
from node.http.problems import Body, refusal
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem

ITEMS_MAX: Final = 200  # of a document, in one request: planning them takes 10 ms, and at worst a second
PLANNERS: Final = trio.CapacityLimiter(1)  # threads that plan; more would only take turns in Python
POSTS_MAX: Final = 50  # created in one request

Items = Annotated[list[Any], Meta(max_length=ITEMS_MAX)]

routes = Routes("imports")


# --- planning ------------------------------------------------------------------------------------------
class ImportDocuments(msgspec.Struct, frozen=True):
    documents: tuple[Document, ...]
    fetches: bool  # whether the node fetches files that an archive only links to
    other_services: dict[str, str]  # whose archives cannot be imported, with patterns for their paths
    restores: bool = True  # the node knows that field of a request to plan
    comment_audiences: bool = True  # likewise


class ImportedItems(Body, frozen=True):
    """Items of one list of a document. `visibility`: "me" makes drafts of all posts; "everybody" only of
    those that others could not see. Send it only if the person chose it: without it, posts whose audience is
    unknown become drafts, too. `restores`: the client sends settings, choices and edits back; otherwise posts
    that need them become drafts. `comment_audiences`: the client sends each comment's `audience` back;
    otherwise comments that need it are left out."""

    path: Annotated[str, Meta(max_length=1000)]
    list: Annotated[str, Meta(max_length=100)]
    items: Items
    visibility: Visibility | None = None
    restores: bool = False
    comment_audiences: bool = False


@routes.add(
    "GET", "/v1/imports/documents", "Which documents of archives can be imported",
    answers={200: ImportDocuments}, sign_in="ignored",
)  # fmt: skip
def documents(node: Node) -> Response:
    fetches = node.settings.outgoing.fetch_photos
    return render(ImportDocuments(DOCUMENTS, fetches, OTHER_SERVICES))


@routes.add(
    "POST", "/v1/imports/plan", "Which posts the items of a document are", body=ImportedItems,
    answers={200: ImportPlan}, problems=("not_found", "invalid_field"), limit="reads",
    idempotent_by_key=True, publishes=True,
    works_without_majority=True, large_body=ALBUM_BODY,
)  # fmt: skip
async def plan(node: Node, viewer: int, body: ImportedItems) -> Response:
    bytes_max = node.settings.http.json_bytes_max  # Other documents take far longer to plan than albums.
    if not ALBUM_DOCUMENT.fits(body.path) and len(msgspec.json.encode(body.items)) > bytes_max:
        raise Problem("too_large", f"the items have more than {bytes_max} bytes; send fewer")
    return render(
        await trio.to_thread.run_sync(
            plan_import,
            node,
            viewer,
            body.path,
            body.list,
            body.items,
            body.visibility,
            body.restores,
            body.comment_audiences,
            limiter=PLANNERS,
        )
    )


# --- posts ---------------------------------------------------------------------------------------------


class ImportedPosts(Body, frozen=True):
    posts: Annotated[list[ImportedPost], Meta(max_length=POSTS_MAX)]


class ImportResult(msgspec.Struct, frozen=True):
    key: str
    # "fetching": the node fetches the photos now; `GET /v1/imports/linked` has the result.
    state: Literal["imported", "exists", "failed", "fetching"]
    post_id: str | None
    code: str | None = None  # of a problem, as in error responses
    detail: str | None = None


class ImportResults(msgspec.Struct, frozen=True):
    results: tuple[ImportResult, ...]  # in the order of the posts


@routes.add(
    "POST", "/v1/imports/posts", "Create imported posts: in no feed, and ordered by their own dates",
    body=ImportedPosts, answers={200: ImportResults}, limit="imports", idempotent_by_key=True,
    publishes=True,
)  # fmt: skip
async def import_posts(node: Node, request: Request, body: ImportedPosts) -> Response:
    caller = caller_of(node, request)  # without a retry key: each post has its own
    results: dict[int, ImportResult] = {}

    async def create(index: int, post: ImportedPost) -> None:
        results[index] = await _import_post(caller, post)

    async with trio.open_nursery() as nursery:  # so that one sync of the disk is enough for all
        for index, post in enumerate(body.posts):
            nursery.start_soon(create, index, post)
    return render(ImportResults(tuple(results[index] for index in range(len(body.posts)))))


async def _import_post(caller: Caller, post: ImportedPost) -> ImportResult:
    try:
        if any(file.url for file in post.files):
            known = await actions.queue_post(caller, post)
            return ImportResult(post.key, "exists" if known else "fetching", str(known) if known else None)
        imported = await actions.create_post(caller, post)
    except (Problem, Refused) as error:
        problem = refusal(error.code, error.detail) if isinstance(error, Refused) else error
        return ImportResult(post.key, "failed", None, problem.code, problem.detail)
    return ImportResult(post.key, "imported" if imported.is_new else "exists", str(imported.post))
