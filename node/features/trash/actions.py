"""Trashes, restores and deletes for a caller. Each action answers for every item, and returns when its result
can be read. Raises Refused `conflict` until all nodes are upgraded."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final, Literal, NamedTuple

import msgspec

from cluster.replication.waiters import Postponed
from node.features.trash.commands import (
    ITEMS_MAX,
    DeleteTrashed,
    Item,
    Outcome,
    Passed,
    RestoreItems,
    Span,
    TrashItems,
    not_found,
)
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.social.custody import with_held
from node.social.feature_levels import Level
from node.social.trash_rows import TRASH
from storage.ids import ID_MAX, partition_of

NO_ANSWER: Final = "the site could not confirm this one; send it again"

Done = Literal["trashed", "restored", "deleted"]
_Command = Callable[[int, tuple[Item, ...] | Span], TrashItems]


class Stamps(NamedTuple):
    """Selects what was trashed in a time, both ends included. By default, that is the whole trash."""

    first: int = 0
    last: int = ID_MAX


class Result(NamedTuple):
    done: Done  # what has become of the items without a problem
    outcomes: list[Outcome]
    stamps: Stamps  # restoring these undoes `trash`


def items_of(post_ids: Iterable[int] = (), album_ids: Iterable[int] = ()) -> list[Item]:
    return [*(Item(id, is_album=False) for id in post_ids), *(Item(id, is_album=True) for id in album_ids)]


def has_trash(node: Node) -> bool:
    """Return whether `trash` keeps anything. Otherwise, pages must ask before they delete."""
    return node.database.level >= Level.VERSION_1_3 and node.site.view().trash_days > 0


async def trash(caller: Caller, items: Sequence[Item]) -> Result:
    """On a site without a trash, this deletes the items for good."""
    is_kept = (await caller.node.site.current_view()).trash_days > 0
    trashed = await _send(caller, "trashed", TrashItems, items)
    if is_kept:
        return trashed
    # The expiry may have been faster, and deletes whatever this leaves.
    await _send(caller, "deleted", DeleteTrashed, [each.item for each in trashed.outcomes if not each.code])
    return trashed._replace(done="deleted")


async def delete_tree(caller: Caller, album: Item) -> list[Outcome]:
    """Delete an album for good, with the albums in it."""
    trashed = await trash(caller, [album])
    if trashed.done == "trashed" and not trashed.outcomes[0].code:
        await empty(caller, [album])
    return trashed.outcomes


async def restore(caller: Caller, items: Sequence[Item] | Stamps, *, with_links: bool) -> Result:
    """Without `with_links`, the guest links of an album wait to be renewed, and those of a post end."""
    return await _send(caller, "restored", partial(RestoreItems, with_links=with_links), items)


async def empty(caller: Caller, items: Sequence[Item] | Stamps) -> Result:
    return await _send(caller, "deleted", DeleteTrashed, items)


async def _send(caller: Caller, done: Done, command: _Command, chosen: Sequence[Item] | Stamps) -> Result:
    database, passed = caller.node.database, list[Passed]()
    database.require_level(Level.VERSION_1_3)

    async def do(partition: int, items: tuple[Item, ...] | Span) -> Passed:
        # A step is named after its beginning, because a repeated request may get further than the first.
        step = f"{done} {msgspec.structs.astuple(items if isinstance(items, Span) else items[0])}"
        passed.append(
            await caller.do(
                partition, command(caller.user, items), Passed, grows=False, step=step,
                delivered_to=ALL_DESTINATIONS,
            )
        )  # fmt: skip
        return passed[-1]

    failed: list[Outcome] = []
    if isinstance(chosen, Stamps):
        await database.require_current(caller.home)
        with database.read() as rows:
            accounts = with_held(rows, caller.user)
        # Each album of a tree that was taken over has a custodian, and most of their trashes are empty.
        await database.require_current(*{partition_of(account) for account in accounts})
        with database.read() as rows:
            accounts = [each for each in accounts if each == caller.user or any(TRASH.scan(rows, each))]
        for account in accounts:
            span: Span | None = Span(account, *chosen)
            while span:
                span = (await do(partition_of(account), span)).rest
    else:
        for partition, items in _by_partition(chosen).items():
            if partition >= caller.node.partitions:
                failed += [Outcome(item, "not_found", not_found(item).detail) for item in items]
                continue
            try:
                while items:
                    items = items[len((await do(partition, items[:ITEMS_MAX])).outcomes) :]
            except Postponed:
                if not passed:
                    raise
                failed += [Outcome(item, "outcome_unknown", NO_ANSWER) for item in items]
    outcomes = [outcome for step in passed for outcome in step.outcomes]
    await database.visible(*{partition_of(outcome.item.id) for outcome in outcomes})
    if not isinstance(chosen, Stamps):
        by_item = {outcome.item: outcome for outcome in (*outcomes, *failed)}
        outcomes = [by_item[item] for item in chosen]
    stamps = [stamp for step in passed for stamp in (step.first_stamp, step.last_stamp)]
    return Result(done, outcomes, Stamps(min(stamps, default=0), max(stamps, default=0)))


def _by_partition(items: Iterable[Item]) -> dict[int, tuple[Item, ...]]:
    groups = defaultdict[int, list[Item]](list)
    for item in dict.fromkeys(items):
        groups[partition_of(item.id)].append(item)
    return {partition: tuple(group) for partition, group in groups.items()}
