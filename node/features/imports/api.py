"""Imports of archives, of this and of other networks.

The client opens the archive. It sends the items of its documents (`node/archives/formats/`), gets posts with
the paths of their files, uploads these, and creates the posts:

    GET  /v1/imports/documents     which documents have posts
    POST /v1/imports/plan          items of a document → posts, and whether they were imported before
    POST /v1/imports/files         a photo or video → a token for it
    POST /v1/imports/photos        several small photos → a token for each; costs much less
    POST /v1/imports/posts         posts with the tokens of their files → the result for each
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

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.blobs.receiver import UploadReceiver
from node.features.checks.publishing import count_use, screen_text
from node.features.imports import commands as imports
from node.features.imports.commands import (
    COMMENTS_MAX,
    GUEST_PHOTOS_AT_ONCE_MAX,
    NO_DETAILS,
    AddImportedPhotos,
    ImportedComment,
    ImportedPhoto,
    ImportPost,
)
from node.features.imports.files_api import (
    NewFile,
    Token,
    caption_sizes,
    check_level,
    file_details,
    imported_file,
)
from node.features.imports.formats import DOCUMENTS, OTHER_SERVICES, READERS, Document
from node.features.imports.formats.planned import (
    DRAFT,
    FollowedPerson,
    PlannedPost,
    PlannedProfile,
    SkippedItem,
    iso_ms,
)
from node.features.imports.linked_post_commands import AddLinkedPost
from node.features.posts.choices import Choices
from node.features.posts.commands import ALBUM_MAX
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.fields import Caption, Date, Facts, License, Location, audience_given
from node.http.consistency import add_token
from node.http.problems import Body, refusal
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.database import CommandResult
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import people, visibility
from node.social.audiences import AudienceName
from node.social.feature_levels import Level
from node.social.guest_photos import NAME_MAX, PHOTOS_MAX
from node.social.hashtags import hashtags
from node.social.keys import UserKey
from node.social.newcomers import POSTS
from node.social.people import ShortUser
from node.social.records import USERS
from node.social.validation import IMPORT_MARK_BYTES
from storage.ids import IdError, parse_id, partition_of
from storage.rows import Reader

ITEMS_MAX: Final = 200  # of a document, in one request: planning them takes 10 ms, and at worst a second
# Lists and objects within them. Real items need more than 20 bytes for each, so a megabyte of them fits.
PARTS_MAX: Final = 50_000
PLANNERS: Final = trio.CapacityLimiter(1)  # threads that plan; more would only take turns in Python
POSTS_MAX: Final = 50  # created in one request
HEX_KEY: Final = f"^[0-9a-f]{{{2 * IMPORT_MARK_BYTES}}}$"

Visibility = Literal["everybody", "me"]
Items = Annotated[list[Any], Meta(max_length=ITEMS_MAX)]

routes = Routes("imports")


# --- planning ------------------------------------------------------------------------------------------
class ImportDocuments(msgspec.Struct, frozen=True):
    documents: tuple[Document, ...]
    fetches: bool  # whether the node fetches files that an archive only links to
    other_services: dict[str, str]  # whose archives cannot be imported, with patterns for their paths


class ImportedItems(Body, frozen=True):
    """Items of one list of a document. `visibility`: "me" makes drafts of all posts; "everybody" only of
    those that others could not see."""

    path: Annotated[str, Meta(max_length=1000)]
    list: Annotated[str, Meta(max_length=100)]
    items: Items
    visibility: Visibility = "everybody"


class PersonHere(msgspec.Struct, frozen=True):
    """Somebody whom the person followed elsewhere, and who may be the user with the same name here."""

    name: str
    user: ShortUser | None


class ImportPlan(msgspec.Struct, frozen=True):
    posts: tuple[PlannedPost, ...]
    skipped: tuple[SkippedItem, ...]
    people: tuple[PersonHere, ...]
    profile: PlannedProfile | None


@routes.add(
    "GET", "/v1/imports/documents", "Which documents of archives can be imported",
    answers={200: ImportDocuments}, sign_in="ignored",
)  # fmt: skip
def documents(node: Node) -> Response:
    fetches = node.settings.outgoing.fetch_photos and node.engine.level >= Level.CONVERSATIONS
    return render(ImportDocuments(DOCUMENTS, fetches, OTHER_SERVICES))


@routes.add(
    "POST", "/v1/imports/plan", "Which posts the items of a document are", body=ImportedItems,
    answers={200: ImportPlan}, problems=("not_found", "invalid_field"), limit="reads",
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def plan(node: Node, viewer: int, body: ImportedItems) -> Response:
    check_level(node)
    return render(await trio.to_thread.run_sync(_plan, node, viewer, body, limiter=PLANNERS))


def _plan(node: Node, viewer: int, body: ImportedItems) -> ImportPlan:
    """Raises Problem not_found, invalid_field."""
    _check_parts(body.items)
    document = next((one for one in DOCUMENTS if one.list == body.list and one.fits(body.path)), None)
    if document is None:
        raise Problem("not_found", "no format has this document with this list")
    found = list(READERS[document](body.path, body.items))
    with node.database.read() as rows:
        user = USERS.get(rows, UserKey(viewer))
        is_closed = user is not None and visibility.is_closed(user)
        planned = [one for one in found if isinstance(one, PlannedPost)]
        if node.engine.level < Level.CONVERSATIONS:
            planned = [_plain(post) for post in planned]
        has_audiences = node.engine.level >= Level.CONVERSATIONS
        posts = _known(
            rows, viewer, planned, body.visibility, is_closed=is_closed, has_audiences=has_audiences
        )
        names = [one.name for one in found if isinstance(one, FollowedPerson)]
        here = tuple(_person(node, rows, viewer, name) for name in names)
    skipped = tuple(one for one in found if isinstance(one, SkippedItem))
    profiles = [one for one in found if isinstance(one, PlannedProfile)]
    profile = max(profiles, key=lambda one: bool(one.display_name or one.bio), default=None)
    return ImportPlan(posts, skipped, here, profile)


def _check_parts(items: list[Any]) -> None:
    """Raises Problem invalid_field."""
    parts: list[Any] = [items]
    for part in parts:
        values = part.values() if isinstance(part, dict) else part
        parts += [value for value in values if isinstance(value, (dict, list))]
        if len(parts) > PARTS_MAX:
            raise Problem("invalid_field", f"items: more than {PARTS_MAX} lists and objects; send fewer")


def _known(
    rows: Reader,
    viewer: int,
    posts: list[PlannedPost],
    chosen: Visibility,
    *,
    is_closed: bool,
    has_audiences: bool,
) -> tuple[PlannedPost, ...]:
    """The posts with the visibility that they will have, and with the ids of those that exist."""
    keys = [key for post in posts for key in (post.key, post.other_key) if key]
    known = imports.find_imported(rows, viewer, [bytes.fromhex(key) for key in keys])
    found = []
    for post in posts:
        post_id = known.get(bytes.fromhex(post.key)) or known.get(bytes.fromhex(post.other_key or ""), 0)
        if not post_id and post.post_id is not None:
            # It was not imported, but may come from this account.
            post_id = _own_post(rows, viewer, post.post_id)
        if post.for_followers and has_audiences:
            post = msgspec.structs.replace(post, audience="followers")
        has_audience = has_audiences and post.audience not in (None, "everyone")
        is_draft = post.draft or chosen == "me" or (post.for_followers and not is_closed and not has_audience)
        notes = (*post.notes, DRAFT) if is_draft and not post.unpublished else post.notes
        # Older clients do not send the audience, and must not show such a post to everybody.
        is_guarded = has_audience and not is_draft
        found.append(
            msgspec.structs.replace(
                post, draft=is_draft or is_guarded, draft_without_audience=is_guarded, notes=notes,
                post_id=str(post_id) if post_id else None,
            )
        )  # fmt: skip
    return tuple(found)


def _plain(post: PlannedPost) -> PlannedPost:
    """The post without what older nodes do not know."""
    files = tuple(msgspec.structs.replace(file, focus=None, captions=()) for file in post.files)
    return msgspec.structs.replace(
        post, files=files, comments=(), guest_photos=(), unpublished=False, publish_at=None
    )


def _own_post(rows: Reader, viewer: int, text: str) -> int:
    """The id in a document, if it is that of a post of the viewer; otherwise 0."""
    try:
        post_id = parse_id(text)
    except IdError:
        return 0
    return post_id if imports.own_post(rows, viewer, post_id) else 0


def _person(node: Node, rows: Reader, viewer: int, name: str) -> PersonHere:
    user = node.find_user(rows, name.partition("@")[0])
    if user is None or user == viewer or not visibility.account_access(rows, user, viewer).account:
        return PersonHere(name, None)
    return PersonHere(name, people.short_users(rows, [user], node.avatar_url).get(user))


# --- posts ---------------------------------------------------------------------------------------------
class CommentOfImport(Body, frozen=True):
    """A comment by the person who imports the post. It may quote others."""

    text: Annotated[str, Meta(min_length=1, max_length=COMMENT_MAX)]
    created_at: Annotated[str, Meta(max_length=40)]


class NewGuestPhoto(Body, frozen=True):
    file: Token
    name: Annotated[str, Meta(max_length=NAME_MAX)] = ""  # of the guest who added it


class ImportedPost(Body, frozen=True):
    """A post of the plan with the tokens of its files."""

    key: Annotated[str, Meta(pattern=HEX_KEY)]
    created_at: Annotated[str, Meta(max_length=40)]
    files: Annotated[list[NewFile], Meta(min_length=1, max_length=ALBUM_MAX)]
    caption: Caption = ""
    location: Location = ""
    date: Date | None = None
    license: License | None = None
    show_facts: Facts | None = None
    original_download: bool | None = None
    draft: bool = False
    sensitive: bool = False
    audience: AudienceName | None = None
    publish_at: Annotated[str, Meta(max_length=40)] | None = (
        None  # of a draft; a time that is over is ignored
    )
    unpublished: bool = False  # the draft was never published, so it will be a new post
    comments: Annotated[list[CommentOfImport], Meta(max_length=COMMENTS_MAX)] = []  # the oldest first
    guest_photos: Annotated[list[NewGuestPhoto], Meta(max_length=PHOTOS_MAX)] = []
    name: Annotated[str, Meta(max_length=200)] = ""  # for the results, if the node fetches files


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
async def import_posts(node: Node, request: Request, viewer: int, body: ImportedPosts) -> Response:
    check_level(node)
    results: dict[int, ImportResult] = {}

    async def create(place: int, post: ImportedPost) -> None:
        if any(file.url for file in post.files):
            results[place] = await queue(node, viewer, post)
            return
        results[place], done = await create_post(node, viewer, post)
        if done is not None:
            add_token(request, done)

    async with trio.open_nursery() as nursery:  # so that one sync of the disk is enough for all
        for place, post in enumerate(body.posts):
            nursery.start_soon(create, place, post)
    return render(ImportResults(tuple(results[place] for place in range(len(body.posts)))))


async def create_post(
    node: Node, viewer: int, post: ImportedPost
) -> tuple[ImportResult, CommandResult[Any] | None]:
    """Create an imported post whose files are stored, unless it exists."""
    try:
        command = _command(node, viewer, post)
        photos = [
            ImportedPhoto(one.name, imported_file(node, viewer, NewFile(file=one.file)))
            for one in post.guest_photos
        ]
        with node.database.read() as rows:
            is_known = bool(imports.find_imported(rows, viewer, [command.mark]))
        if not is_known:  # a repeated import does not count again
            await count_use(node, viewer, None, POSTS, (post.caption,))
        home, quota = partition_of(viewer), node.get(UploadReceiver).quota
        done: CommandResult[Any] = await node.database.do(
            home, quota.limited(viewer, command), imports.Imported
        )
        for start in range(0, len(photos), GUEST_PHOTOS_AT_ONCE_MAX):
            some = tuple(photos[start : start + GUEST_PHOTOS_AT_ONCE_MAX])
            added = AddImportedPhotos(viewer, done.result.post, some)
            await node.database.do(home, quota.limited(viewer, added))
    except (Problem, Refused) as error:
        return failed(post.key, error), None
    state: Literal["imported", "exists"] = "imported" if done.result.is_new else "exists"
    return ImportResult(post.key, state, str(done.result.post)), done


async def queue(node: Node, viewer: int, post: ImportedPost) -> ImportResult:
    """Have the files of a post fetched, and the post created afterwards."""
    mark = bytes.fromhex(post.key)
    try:
        require_fetching(node)
        _command(node, viewer, without_files(post))  # what is wrong with the texts is known now
        with node.database.read() as rows:
            known = imports.find_imported(rows, viewer, [mark])
        if known:
            return ImportResult(post.key, "exists", str(known[mark]))
        command = AddLinkedPost(viewer, mark, post.name, msgspec.json.encode(post))
        await node.database.do(partition_of(viewer), command)
    except (Problem, Refused) as error:
        return failed(post.key, error)
    return ImportResult(post.key, "fetching", None)


def without_files(post: ImportedPost) -> ImportedPost:
    return msgspec.structs.replace(post, files=[])


def failed(key: str, error: Problem | Refused) -> ImportResult:
    problem = refusal(error.code, error.detail) if isinstance(error, Refused) else error
    return ImportResult(key, "failed", None, problem.code, problem.detail)


def require_fetching(node: Node) -> None:
    """Raises Problem unavailable, forbidden."""
    check_level(node, Level.CONVERSATIONS)
    if not node.settings.outgoing.fetch_photos:
        raise Problem("forbidden", "this site does not fetch photos from other servers")


def _command(node: Node, viewer: int, post: ImportedPost) -> ImportPost:
    """Raises Problem."""
    at_ms, now = iso_ms(post.created_at), now_ms()
    if not 0 < at_ms <= now:
        raise Problem("invalid_field", "created_at: expected a time between 1970 and now")
    publish_at_ms = iso_ms(post.publish_at) if post.draft and post.publish_at else 0
    choices = Choices(
        date=post.date,
        license=post.license,
        shows=None if post.show_facts is None else tuple(post.show_facts),
        offers_original=post.original_download,
        draft=post.draft,
        audience=audience_given(post.audience),
        publish_at_ms=publish_at_ms if publish_at_ms > now else None,
    )
    files = tuple(imported_file(node, viewer, file) for file in post.files)
    details = tuple(file_details(node, viewer, file) for file in post.files)
    if all(one == NO_DETAILS for one in details):
        details = ()
    comments = tuple(
        ImportedComment(one.text, min(iso_ms(one.created_at) or at_ms, now)) for one in post.comments
    )
    if details or post.comments or post.guest_photos or post.unpublished:
        check_level(node, Level.CONVERSATIONS)
    texts = (post.caption, post.location, *(file.alt for file in post.files), *(one.text for one in comments))
    return ImportPost(
        viewer, bytes.fromhex(post.key), at_ms, post.caption, post.location, hashtags(post.caption), files,
        post.sensitive, choices, screen_text(node, *texts), details, comments,
        post.unpublished, caption_sizes(node, viewer, post.files),
    )  # fmt: skip
