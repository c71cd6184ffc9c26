"""Entries and their photos."""

from typing import Annotated, Any, Final

import msgspec
from blake3 import blake3
from msgspec import Meta

from cluster.partition.commands import Refused
from node.blobs.opening import open_blob
from node.features.albums.upload_actions import admitted
from node.features.albums.upload_form import NO_FILE, WRONG_FILE
from node.features.checks.publishing import CHECKED
from node.features.contests import entry_actions
from node.features.contests.access import (
    require_contest,
    unchecked_contest,
)
from node.features.contests.entry_forms import EntryChanges, changes_in_form, entry_form
from node.features.contests.entry_views import (
    NamedEntry,
    NamedEntryList,
    entries_page,
    view_entry,
    view_own_entries,
)
from node.features.contests.fields import ContestTitle
from node.features.contests.photo_files import anonymous_outages, contest_blob, requested_entry
from node.features.contests.report_actions import report_entry
from node.features.contests.requests import CONTEST_API, ENTRY_API, FOR_JUDGES, JudgeQuery, access_of
from node.features.contests.rows import (
    NAME_MAX,
    NOTE_MAX,
    TITLE_MAX,
)
from node.features.moderation.views import Category
from node.features.posts.photo_form import PHOTO_FORM
from node.http.callers import caller_of
from node.http.files import answer_file
from node.http.idempotency import IdempotencyKeys
from node.http.media_files import FILE_POLICY
from node.http.pagination import Page, PageQuery
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.findings import TEXT_MAX
from storage.rows import Reader

TEXTS_MAX: Final = {
    "title": TITLE_MAX,
    "description": NOTE_MAX,
    "class_name": NAME_MAX,
    "public": 5,
    "priority": 2,
}
ENTERING: Final = ("not_found", "forbidden", "conflict", *WRONG_FILE, *CHECKED)  # problems
UPLOAD_ROUTE: Final[dict[str, Any]] = {
    "upload": "multipart/form-data",
    "form": {
        "photo": PHOTO_FORM["photo"],
        **{name: {"type": "string", "maxLength": length} for name, length in TEXTS_MAX.items()},
        "public": {"type": "string", "enum": ["true", "false"]},
    },
    "limit": "album_uploads",
    "problems": ENTERING,
    "idempotent_by_key": True,
    "publishes": True,
}
FILE_ROUTE: Final[dict[str, Any]] = {
    "query": JudgeQuery,
    "answers": {200: "image/jpeg", 206: "image/jpeg", 304: None},
    "limit": "none",
    "problems": ("not_found", "link_ended", "unavailable", "range_not_satisfiable"),
    **FOR_JUDGES,
}
FILE_HEADERS: Final = {
    "Content-Type": "image/jpeg",
    "Cache-Control": "private, no-cache",  # each use checks the access, and whether the photo was replaced
    "Content-Security-Policy": FILE_POLICY,
    "X-Robots-Tag": "noindex",
}

routes = Routes("contests")


class NewEntry(EntryChanges, frozen=True, kw_only=True):
    title: ContestTitle


class EntriesQuery(PageQuery, frozen=True):
    all: Annotated[bool, Meta(description="For organisers: those of all members")] = False


class NewEntryReport(Body, frozen=True):
    category: Category
    text: Annotated[str, Meta(max_length=TEXT_MAX)] = ""  # for the moderators


def _render_own(node: Node, user: int, contest_id: int, entry_id: int, status: int = 200) -> Response:
    """The author may have left the contest's group, and can still revoke their consent."""
    with node.database.read() as rows:
        access = unchecked_contest(rows, contest_id, user)
        if access is None:
            raise Refused("not_found", f"there is no contest {contest_id}")
        return render(view_entry(node, rows, access, entry_id), status)


async def _upload(
    node: Node, request: Request, keys: IdempotencyKeys, contest_id: int, entry_id: int | None
) -> int:
    async with keys.once(request) as retry:
        await entry_actions.admit_entry(caller_of(node, request, retry), contest_id, entry_id)
    fields: dict[str, str] = {}
    with admitted(caller_of(node, request)):
        async with entry_form(node, request, TEXTS_MAX, fields) as upload:
            if upload is None:
                raise Problem("invalid_field", NO_FILE)
            changes = changes_in_form(fields)
            async with keys.once(request, upload.file.hash + msgspec.json.encode(changes)) as retry:
                caller = caller_of(node, request, retry)
                return await entry_actions.save_entry(caller, contest_id, entry_id, changes.fields(), upload)


@routes.add(
    "POST", f"{CONTEST_API}/uploads", "Enter a photo; it is fitted into the contest's size, in sRGB",
    form_required=("photo", "title"), answers={201: NamedEntry}, **UPLOAD_ROUTE,
)  # fmt: skip
async def upload_contest_entry(
    node: Node, request: Request, keys: IdempotencyKeys, contest_id: int
) -> Response:
    entry_id = await _upload(node, request, keys, contest_id, None)
    return _render_own(node, request.viewer, contest_id, entry_id, 201)


@routes.add(
    "POST", f"{ENTRY_API}/uploads", "Replace the photo of your entry, until the deadline",
    form_required=("photo",), answers={200: NamedEntry}, **UPLOAD_ROUTE,
)  # fmt: skip
async def replace_entry_photo(
    node: Node, request: Request, keys: IdempotencyKeys, contest_id: int, entry_id: int
) -> Response:
    await _upload(node, request, keys, contest_id, entry_id)
    return _render_own(node, request.viewer, contest_id, entry_id)


@routes.add(
    "POST", f"{CONTEST_API}/entries",
    "Enter a private copy of one of your photos. Whoever has seen the photo can recognise it",
    body=NewEntry, answers={201: NamedEntry}, problems=ENTERING, idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def enter_post_in_contest(caller: Caller, body: NewEntry, contest_id: int) -> Response:
    if (photo := body.source()) is None:
        raise Problem("invalid_field", "want media_id, post_id or both")
    entry_id = await entry_actions.save_entry(caller, contest_id, None, body.fields(), photo)
    return _render_own(caller.node, caller.user, contest_id, entry_id, 201)


@routes.add(
    "GET", f"{CONTEST_API}/entries", "Your entries, by priority", query=EntriesQuery,
    answers={200: NamedEntryList}, problems=("not_found", "forbidden", "invalid_cursor"),
)  # fmt: skip
def list_contest_entries(
    node: Node, rows: Reader, viewer: int, query: EntriesQuery, page: Page, contest_id: int
) -> Response:
    access = require_contest(rows, contest_id, viewer, organised=query.all)
    start = page.open(f"entries/{contest_id}/{query.all}", int) or 0
    if query.all:
        entries, end = entries_page(node, rows, access, start, page.limit)
    else:
        rest = view_own_entries(node, rows, access)[start:]
        entries, end = rest[: page.limit], start + page.limit if rest[page.limit :] else None
    return render(NamedEntryList(tuple(entries), page.seal(end)))


@routes.add(
    "GET", ENTRY_API, "An entry with its author: your own, one that you organise, or one in the results",
    answers={200: NamedEntry}, sign_in="optional", problems=("not_found",),
)  # fmt: skip
def show_contest_entry(
    node: Node, rows: Reader, request: Request, contest_id: int, entry_id: int
) -> Response:
    return render(view_entry(node, rows, access_of(node, rows, request, contest_id), entry_id))


@routes.add(
    "PATCH", ENTRY_API, "Change your entry until the deadline; `public` alone can be changed at any time",
    body=EntryChanges, answers={200: NamedEntry}, problems=ENTERING,
)  # fmt: skip
async def change_contest_entry(
    caller: Caller, body: EntryChanges, contest_id: int, entry_id: int
) -> Response:
    if body.public is not None and body == EntryChanges(public=body.public):
        await entry_actions.set_consent(caller, contest_id, entry_id, is_public=body.public)
    else:
        await entry_actions.save_entry(caller, contest_id, entry_id, body.fields(), body.source())
    return _render_own(caller.node, caller.user, contest_id, entry_id)


@routes.add(
    "DELETE", ENTRY_API, "Withdraw your entry; this deletes its photo for good, its result and league points",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def withdraw_contest_entry(caller: Caller, contest_id: int, entry_id: int) -> Response:
    await entry_actions.withdraw(caller, contest_id, entry_id)
    return empty()


@routes.add(
    "POST", f"{ENTRY_API}/reports", "Report an entry. You get no answer, because it could reveal the author",
    body=NewEntryReport, query=JudgeQuery, answers={204: None}, idempotent_by_key=True,
    problems=("unauthenticated", "not_found", "forbidden", "link_ended", "invalid_field"), **FOR_JUDGES,
)  # fmt: skip
async def report_contest_entry(
    caller: Caller, request: Request, body: NewEntryReport, contest_id: int, entry_id: int
) -> Response:
    access, entry = await requested_entry(caller.node, request, contest_id, entry_id)
    await report_entry(caller, access, entry_id, entry, body.category, body.text)
    return empty()


# --- files ---------------------------------------------------------------------------------------------
@routes.add("GET", f"{ENTRY_API}/photo.jpeg", "An entry's photo, in the contest's size", **FILE_ROUTE)
async def entry_photo(node: Node, request: Request, contest_id: int, entry_id: int) -> Response:
    return await _answer_photo(node, request, contest_id, entry_id, thumbnail=False)


@routes.add("GET", f"{ENTRY_API}/thumbnail.jpeg", "An entry's photo, small and uncropped", **FILE_ROUTE)
async def entry_thumbnail(node: Node, request: Request, contest_id: int, entry_id: int) -> Response:
    return await _answer_photo(node, request, contest_id, entry_id, thumbnail=True)


async def _answer_photo(
    node: Node, request: Request, contest_id: int, entry_id: int, *, thumbnail: bool
) -> Response:
    access, entry = await requested_entry(node, request, contest_id, entry_id)
    digest = await contest_blob(node, access.contest.terms, entry, thumbnail=thumbnail)
    with anonymous_outages():
        file = await open_blob(node, digest)
    etag = blake3(entry_id.to_bytes(8, "big"), key=digest).hexdigest(16)
    return answer_file(request, file, etag=etag, headers=FILE_HEADERS)
