"""Lists of forbidden pictures and words, for admins."""

from typing import Annotated, Final, Literal

import msgspec
from msgspec import Meta

from node.features.checks import actions, forbidden_word_commands, hash_list_commands
from node.features.checks.forbidden_word_commands import NewWord
from node.features.checks.hash_files import LineProblem
from node.features.checks.hash_list_commands import HashListInfo
from node.features.checks.picture_lists import FILE_BYTES_MAX
from node.features.checks.site_checks import SiteChecks
from node.http.admin_routes import AdminRoutes
from node.http.bodies import stream
from node.http.problems import Body
from node.http.request import Request, Response, empty, render
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.social.people import rfc3339
from storage.rows import Reader

HASHES: Final = "/v1/admin/hash-lists"
WORDS: Final = "/v1/admin/forbidden-words"

routes = AdminRoutes("admin_checks")


class HashListView(msgspec.Struct, frozen=True):
    id: str
    name: str
    category: str  # of its findings
    hashes: dict[str, int]  # the number of each kind
    created_at: str
    complete: bool  # False while it is being imported


class HashLists(msgspec.Struct, frozen=True):
    lists: tuple[HashListView, ...]  # the newest first


class HashListQuery(Body, frozen=True):
    name: Annotated[str, Meta(min_length=1, max_length=hash_list_commands.NAME_MAX)]
    category: str = "illegal"
    type: Literal["", "pdq", "sha256", "blake3"] = ""  # of hashes with 64 digits, if the list does not say


class ImportedList(msgspec.Struct, frozen=True):
    list: HashListView | None  # None if there was no usable hash
    problems: tuple[LineProblem, ...]  # the first 100 lines that could not be used
    wrong: int  # the number of all such lines
    withdrawn: int  # entries that the list itself marks as withdrawn


class WordView(msgspec.Struct, frozen=True):
    entry: str
    action: Literal["hold", "reject"]
    message: str  # for the author of a rejected text


class Words(msgspec.Struct, frozen=True):
    words: tuple[WordView, ...]


class GivenWord(Body, frozen=True):
    """`*` stands for any letters, `?` for one."""

    entry: Annotated[str, Meta(min_length=1, max_length=forbidden_word_commands.ENTRY_MAX)]
    action: Literal["hold", "reject"] = "hold"
    message: Annotated[str, Meta(max_length=forbidden_word_commands.MESSAGE_MAX)] = ""


class GivenWords(Body, frozen=True):
    words: Annotated[tuple[GivenWord, ...], Meta(min_length=1, max_length=500)]


class GivenEntries(Body, frozen=True):
    entries: Annotated[tuple[str, ...], Meta(min_length=1, max_length=500)]


class Removed(msgspec.Struct, frozen=True):
    removed: int


# --- forbidden pictures --------------------------------------------------------------------------------
@routes.add("GET", HASHES, "Lists of hashes of forbidden pictures", answers={200: HashLists})
def list_hashes(node: Node) -> Response:
    return render(HashLists(tuple(_view(*entry) for entry in node.get(SiteChecks).lists.all())))


@routes.add(
    "POST", HASHES, "Import a list of hashes: one per line, CSV, JSON or XML",
    upload="application/octet-stream", query=HashListQuery, answers={200: ImportedList},
    problems=("invalid_field", "conflict", "too_large", "unsupported_media"),
)  # fmt: skip
async def import_hashes(caller: Caller, request: Request, query: HashListQuery) -> Response:
    body = stream(request, FILE_BYTES_MAX)
    imported = await actions.import_hashes(caller, body, query.name, query.category, query.type)
    info = dict(caller.node.get(SiteChecks).lists.all()).get(imported.list)
    view = None if info is None else _view(imported.list, info)
    read = imported.read
    return render(ImportedList(view, read.problems, read.wrong, read.withdrawn))


@routes.add(
    "POST", f"{HASHES}/<id:list_id>/remove", "Remove a list of hashes", answers={204: None},
    problems=("not_found", "conflict"),
)  # fmt: skip
async def remove_hashes(caller: Caller, list_id: int) -> Response:
    await actions.remove_hashes(caller, list_id)
    return empty()


def _view(list_id: int, info: HashListInfo) -> HashListView:
    counts = {kind: count for kind, count in info.counts if count}
    return HashListView(str(list_id), info.name, info.category, counts, rfc3339(info.made_ms), info.complete)


# --- forbidden words -----------------------------------------------------------------------------------
@routes.add("GET", WORDS, "Forbidden words", answers={200: Words})
def list_words(node: Node, rows: Reader) -> Response:
    words = tuple(
        WordView(entry, "reject" if word.rejects else "hold", word.message)
        for entry, word in forbidden_word_commands.all_words(rows)
    )
    return render(Words(words))


@routes.add(
    "POST", WORDS, "Add forbidden words, or change them", body=GivenWords, answers={204: None},
    problems=("invalid_field", "conflict"),
)  # fmt: skip
async def put_words(caller: Caller, body: GivenWords) -> Response:
    words = tuple(NewWord(word.entry.strip(), word.action == "reject", word.message) for word in body.words)
    await actions.put_words(caller, words)
    return empty()


@routes.add(
    "POST", f"{WORDS}/remove", "Remove forbidden words", body=GivenEntries, answers={200: Removed},
    problems=("invalid_field", "conflict"),
)  # fmt: skip
async def remove_words(caller: Caller, body: GivenEntries) -> Response:
    return render(Removed(await actions.remove_words(caller, body.entries)))
