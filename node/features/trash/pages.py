"""The page of the trash, and the forms with which all other pages delete posts and albums.

A form names its items with fields `post_ID` and `album_ID`. It leads to its `next`, which shows a `Notice`.
*Undo* and *Cancel* lead to its `back`. Nothing is deleted for good without a question.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, Final

from cluster.partition.commands import Refused
from node.features.albums.actions import delete_album
from node.features.posts.actions import delete_post
from node.features.trash import actions
from node.features.trash.actions import Result, Stamps
from node.features.trash.commands import Item, Outcome
from node.features.trash.notices import TRASH, path_in, report, with_parameter
from node.features.trash.reads import trashed_items
from node.features.trash.views import LIST_NAME, own_entries, trash_page
from node.http.problems import checked_id
from node.http.request import Request, Response
from node.http.request_checks import WEB
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node, ReadNode
from node.social.feature_levels import Level
from node.social.trash_rows import whole_total
from node.web.lists import list_of
from node.web.shell import Web
from storage.ids import partition_of
from storage.rows import Reader

SHOWN: Final = 100  # items on a page; one form can name them all
FOR_GOOD: Final = "for_good"  # the value of an item's field once the user has answered the question

routes = Routes(WEB)


@routes.add("GET", TRASH, "Your trash")
def show_trash(node: ReadNode, web: Web, request: Request, rows: Reader, viewer: int) -> Response:
    cursors, after = list_of(node, request, LIST_NAME, int)
    trash, last = trash_page(node, rows, viewer, after, SHOWN)
    return web.page(
        request, "trash.html", rows=rows, trash=trash, cursor=cursors.next(last),
        start=request.query["cursor"] if after else "", selects_all="all" in request.query,
        lacks_choice="none" in request.query,
    )  # fmt: skip


@routes.add(
    "POST", TRASH, "Move posts and albums into the trash, or ask before deleting those that have none"
)
async def trash_chosen(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, TRASH, "trash")
    if not (chosen := _chosen(fields)):
        return _ask_to_choose(web, fields)
    await node.site.current_view()  # An admin may just have switched the trash off.
    entries = await node.database.with_rows(lambda rows: own_entries(node, rows, caller.user, list(chosen)))
    final = entries if actions.has_trash(node) else list(chosen)
    if any(chosen[item] != FOR_GOOD for item in final):
        return _ask(web, request, fields, final, has_entries=bool(entries), kept=len(chosen) - len(final))
    deleted = await _delete(caller, [item for item in chosen if chosen[item] == FOR_GOOD])
    if not (kept := [item for item in chosen if chosen[item] != FOR_GOOD]):
        return await report(caller, web, request, fields, deleted)
    trashed = await actions.trash(caller, kept)
    failures = [outcome for outcome in deleted.outcomes if outcome.code]
    return await report(caller, web, request, fields, trashed._replace(outcomes=trashed.outcomes + failures))


@routes.add("POST", f"{TRASH}/restore", "Restore items from the trash, or undo a deletion")
async def restore_chosen(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, TRASH, "trash")
    if not (chosen := _stamps(fields) or list(_chosen(fields))):
        return _ask_to_choose(web, fields)
    restored = await actions.restore(caller, chosen, with_links="guest_links" in fields)
    return await report(caller, web, request, fields, restored)


@routes.add("POST", f"{TRASH}/delete", "Delete items of the trash for good, after a question")
async def delete_chosen(caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, TRASH, "trash")
    if not (chosen := _chosen(fields)):
        return _ask_to_choose(web, fields)
    if any(value != FOR_GOOD for value in chosen.values()):
        return _ask(web, request, fields, list(chosen))
    return await report(caller, web, request, fields, await actions.empty(caller, list(chosen)))


@routes.add("POST", f"{TRASH}/empty", "Empty the trash, after a question")
async def empty_whole_trash(node: Node, caller: Caller, web: Web, request: Request) -> Response:
    fields = await web.session_form(request, TRASH, "trash")
    if stamps := _stamps(fields):
        return await report(caller, web, request, fields, await actions.empty(caller, stamps))
    return await node.database.whole(partial(_ask_to_empty, node, web, request))


# --- forms ---------------------------------------------------------------------------------------------
def _field_name(item: Item) -> str:
    return f"{'album' if item.is_album else 'post'}_{item.id}"


def _chosen(fields: Mapping[str, str]) -> dict[Item, str]:
    """Return the items that a form names, with the values of their fields."""
    return {
        Item(checked_id(kind, name.removeprefix(f"{kind}_")), is_album=kind == "album"): value
        for name, value in fields.items()
        for kind in ("post", "album")
        if name.startswith(f"{kind}_")
    }


def _stamps(fields: Mapping[str, str]) -> Stamps | None:
    if "last" not in fields:
        return None
    return Stamps(checked_id("first", fields.get("first", "0")), checked_id("last", fields["last"]))


async def _delete(caller: Caller, items: Sequence[Item]) -> Result:
    """Delete items for good, without the trash. This works at every level of the cluster."""
    outcomes: list[Outcome] = []
    for item in items:
        if item.is_album and caller.node.database.level >= Level.VERSION_1_3:
            outcomes += await actions.delete_tree(caller, item)
            continue
        try:
            await (delete_album if item.is_album else delete_post)(caller, item.id)
            outcomes.append(Outcome(item))
        except Refused as refusal:
            outcomes.append(Outcome(item, refusal.code, refusal.detail))
    await caller.node.database.visible(*{partition_of(each.item.id) for each in outcomes if not each.code})
    return Result("deleted", outcomes, Stamps(0, 0))


# --- responses -----------------------------------------------------------------------------------------
def _ask_to_choose(web: Web, fields: Mapping[str, str]) -> Response:
    return web.redirect(with_parameter(path_in(fields, "back"), "none", "1"))


def _ask(
    web: Web, request: Request, fields: Mapping[str, str], final: Sequence[Item], **values: Any
) -> Response:
    """Return the question whether to delete the `final` items for good. It sends the same form again."""
    answer = {_field_name(item): FOR_GOOD if item in final else "on" for item in _chosen(fields)}
    answer |= {name: path_in(fields, name) for name in ("back", "next")}
    return web.page(
        request, "trash_question.html", answer=answer, count=len(final),
        albums=sum(item.is_album for item in final), **values,
    )  # fmt: skip


def _ask_to_empty(node: Node, web: Web, request: Request) -> Response:
    """The answer spares what is trashed after the question, for example in another tab."""
    with node.database.read() as rows:
        newest, total = next(trashed_items(rows, request.viewer), None), whole_total(rows, request.viewer)
        if newest is None:
            return web.redirect(TRASH)
        return web.page(
            request, "trash_question.html", rows=rows, answer={"last": newest.stamp, "back": TRASH},
            count=total.posts + total.albums, albums=total.albums,
        )  # fmt: skip
