"""The JSON of imported posts whose photos the node fetches."""

from typing import Final, Literal, NamedTuple

import msgspec

from node.features.imports import linked_post_commands
from node.features.imports.linked_post_commands import FAILED, IMPORTED, WAITING, LinkedPost
from storage.rows import Reader

PAGE_LIMIT: Final = 100
NAMES: Final[dict[int, Literal["fetching", "imported", "failed"]]] = {
    WAITING: "fetching", IMPORTED: "imported", FAILED: "failed",
}  # fmt: skip
SHOWN_FIRST: Final = (FAILED, WAITING, IMPORTED)


class LinkedItem(msgspec.Struct, frozen=True):
    key: str  # as in the plan
    name: str
    state: Literal["fetching", "imported", "failed"]
    post_id: str | None
    detail: str | None  # why it failed, or which photos are missing


class Position(NamedTuple):
    state: int
    mark: bytes


def linked_page(
    rows: Reader, owner: int, after: Position | None, limit: int
) -> tuple[tuple[LinkedItem, ...], Position | None]:
    """Return the items after a position, and the position of the last one if there may be more."""
    entries: list[tuple[int, bytes, LinkedPost]] = []
    for state in SHOWN_FIRST[SHOWN_FIRST.index(after.state) if after else 0 :]:
        beyond = after.mark if after and after.state == state else None
        some = linked_post_commands.linked_posts(rows, owner, state, beyond, limit - len(entries))
        entries += [(state, mark, post) for mark, post in some]
        if len(entries) == limit:
            break
    items = tuple(
        LinkedItem(
            mark.hex(), post.name, NAMES[state], str(post.post) if post.post else None, post.reason or None
        )
        for state, mark, post in entries
    )
    return items, Position(*entries[-1][:2]) if len(entries) == limit else None
