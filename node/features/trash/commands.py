"""Trashes, restores and deletes many items at once, and decides about each one by itself.

A command passes as many items as one apply can, and returns an `Outcome` for each. Refusing one rolls nothing
back, so each step checks before it writes.
"""

from collections.abc import Callable, Iterable
from functools import partial
from itertools import islice, takewhile
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import (
    TRASHED_ALBUMS,
    Album,
    TrashedAlbumKey,
    outlasts_owner,
    require_own_album,
    stored_album,
)
from node.features.albums.tree_commands import ALBUM_CHANGES
from node.features.member_groups.custody_reads import require_in_charge
from node.features.posts.commands import begin_deletion
from node.features.trash.photo_commands import restore_photo
from node.features.trash.post_commands import (
    USES_AT_ONCE,
    TellAlbums,
    restore_post,
    tell_albums,
    trash_post,
)
from node.features.trash.tree_commands import end_tree, restore_tree, trash_tree
from node.social import absences, trash_rows
from node.social.custody import acting_author, holder_of
from node.social.keys import PostKey
from node.social.post_kinds import kind_of
from node.social.post_states import REMOVED, is_trashed, trash_stamp
from node.social.records import POSTS, Post
from node.social.state_machine import encode
from node.social.trash_rows import TRASH, TrashKey
from node.social.visibility import account_access, require_own_post
from storage.ids import ID_MAX, partition_of, time_of
from storage.rows import Reader

ITEMS_MAX: Final = 200  # of one command
# The changes for which a post needs room, with 100 guest links. It may make more, but leaves the messages for
# its files to work when room gets short.
POST_CHANGES: Final = 800
REPEATED_MS: Final = 10_000  # within which trashing an item again counts as the same request
IS_ENTRY: Final = "this photo was uploaded for a contest, which has no trash; withdraw its entry or delete it"


class Item(msgspec.Struct, array_like=True, frozen=True):
    id: int
    is_album: bool


class Span(msgspec.Struct, frozen=True):
    """The items of a user or a custodian with stamps in this range, both ends included."""

    account: int
    first: int = 0
    last: int = ID_MAX


class Outcome(msgspec.Struct, array_like=True, frozen=True):
    item: Item
    code: str = ""  # of the problem, if it was refused
    detail: str = ""


class Passed(msgspec.Struct, array_like=True, frozen=True):
    outcomes: tuple[Outcome, ...]
    first_stamp: int  # The stamps that the command has minted are between these two.
    last_stamp: int
    rest: Span | None = None


class TrashItems(msgspec.Struct, array_like=True, frozen=True, tag=3093):
    """Returns `Passed`, like the next two. An item that is in the trash stays as it is."""

    user: int
    items: tuple[Item, ...] | Span


class RestoreItems(TrashItems, frozen=True, tag=3094):
    with_links: bool


class DeleteTrashed(TrashItems, frozen=True, tag=3095):
    """Never deletes anything that is outside of the trash."""


class ExpireTrash(msgspec.Struct, array_like=True, frozen=True, tag=3096):
    """Proposed by the leader. Returns the number of deleted items."""

    kept_ms: int


Step = Callable[[Apply, int, Item], None]  # gets the user, and raises Refused


def trash_items(apply: Apply, command: TrashItems) -> Passed:
    passed = _pass(apply, command, _trash)
    # A refused item may be in another partition, whose rows this function must not read.
    rows = (find_trashed(apply, command.user, each.item) for each in passed.outcomes if not each.code)
    stamps = (row.trashed if isinstance(row, Album) else trash_stamp(row) for row in rows if row)
    recent = (stamp for stamp in stamps if time_of(stamp) > apply.now - REPEATED_MS)
    return msgspec.structs.replace(passed, first_stamp=min((passed.first_stamp, *recent)))


def restore_items(apply: Apply, command: RestoreItems) -> Passed:
    return _pass(apply, command, partial(_restore, with_links=command.with_links))


def delete_trashed(apply: Apply, command: DeleteTrashed) -> Passed:
    return _pass(apply, command, _delete_own)


def _pass(apply: Apply, command: TrashItems, step: Step) -> Passed:
    span = command.items if isinstance(command.items, Span) else None
    stamps = _stamps(apply, command.user, span) if span else {}
    items = tuple(stamps) if isinstance(command.items, Span) else command.items
    first_stamp, outcomes = apply.mint(), list[Outcome]()
    for item in _with_room(apply, items):
        try:
            if partition_of(item.id) != apply.partition:
                raise not_found(item)
            step(apply, command.user, item)
            outcomes.append(Outcome(item))
        except Refused as refusal:
            outcomes.append(Outcome(item, refusal.code, refusal.detail))
    posts = tuple(outcome.item.id for outcome in outcomes if not (outcome.code or outcome.item.is_album))
    told = TellAlbums(posts)
    if untold := tell_albums(apply, told) if apply.has_room(2 * USES_AT_ONCE + 2) else told:
        apply.add_work(encode(untold))
    rest = (
        Span(span.account, span.first, stamps[items[len(outcomes)]])
        if span and items[len(outcomes) :]
        else None
    )
    return Passed(tuple(outcomes), first_stamp, apply.mint(), rest)


def _with_room(apply: Apply, items: Iterable[Item]) -> Iterable[Item]:
    def fits(item: Item) -> bool:
        return apply.has_room(ALBUM_CHANGES if item.is_album else POST_CHANGES)

    return takewhile(fits, islice(items, ITEMS_MAX))


def _stamps(apply: Apply, user: int, span: Span) -> dict[Item, int]:
    """Return the first items of a span, and one more than a command takes."""
    is_here = partition_of(span.account) == apply.partition
    if not is_here or user != (holder_of(apply, span.account) or span.account):
        return {}
    beyond = TrashKey(span.account, span.last + 1) if span.last < ID_MAX else None
    listed = takewhile(lambda row: row[0].stamp >= span.first, TRASH.scan(apply, span.account, beyond=beyond))
    shown = ((Item(entry.id, entry.is_album), key.stamp) for key, entry in listed if not entry.is_withheld)
    return dict(islice(shown, ITEMS_MAX + 1))


def not_found(item: Item) -> Refused:
    return Refused("not_found", f"there is no {'album' if item.is_album else 'post'} {item.id}")


def find_trashed(rows: Reader, user: int, item: Item) -> Post | Album | None:
    """Return an item that the user has in the trash."""
    if item.is_album:
        album = TRASHED_ALBUMS.get(rows, TrashedAlbumKey(item.id))
        is_own = album and album.owner == user and (album.custody or account_access(rows, user, user).account)
        return album if album and is_own and album.hidden != REMOVED else None
    post = POSTS.get(rows, PostKey(item.id))
    if post is None or not is_trashed(post) or trash_rows.is_withheld(rows, item.id, post):
        return None
    author = acting_author(rows, item.id, user)
    return post if post.author == author and account_access(rows, author, author).account else None


def _require_trashed(apply: Apply, user: int, item: Item) -> Post | Album:
    if (row := find_trashed(apply, user, item)) is None:
        raise Refused("not_found", f"your trash has no {'album' if item.is_album else 'post'} {item.id}")
    return row


def _trash(apply: Apply, user: int, item: Item) -> None:
    if find_trashed(apply, user, item):
        return
    if item.is_album:
        album = require_own_album(apply, item.id, user)
        if outlasts_owner(apply, item.id, album):
            require_in_charge(apply, album.audience, album.owner)
        return trash_tree(apply, item.id, album)
    post = require_own_post(apply, item.id, acting_author(apply, item.id, user))
    if kind_of(apply, item.id, post) == "entry":
        raise Refused("conflict", IS_ENTRY)
    trash_post(apply, item.id, post)


def _restore(apply: Apply, user: int, item: Item, *, with_links: bool) -> None:
    row = _require_trashed(apply, user, item)
    if isinstance(row, Album):
        restore_tree(apply, item.id, row, with_links=with_links)
    elif row.more and row.more.taken_from:
        restore_photo(apply, item.id, row)
    else:
        restore_post(apply, item.id, row, with_links=with_links)


def _delete_own(apply: Apply, user: int, item: Item) -> None:
    row = _require_trashed(apply, user, item)
    if isinstance(row, Album):
        end_tree(apply, item.id, row)
    else:
        begin_deletion(apply, item.id, row)


# --- expiry --------------------------------------------------------------------------------------------
def next_expiry_ms(kept_ms: int, rows: Reader, partition: int) -> int | None:
    return next((since_ms + kept_ms for since_ms, _ in trash_rows.by_age(rows, partition)), None)


def expire_trash(apply: Apply, command: ExpireTrash) -> int:
    ages, items, deleted = islice(trash_rows.by_age(apply, apply.partition), ITEMS_MAX), list[Item](), 0
    for key in [key for since_ms, key in ages if since_ms + command.kept_ms <= apply.now]:
        entry, clock = TRASH.get(apply, key), absences.clock_of(apply, key.account)
        if entry and clock is None:
            items.append(Item(entry.id, entry.is_album))
        elif entry and clock and not clock.resumed_ms:
            trash_rows.set_expiring(apply, key, entry, expires=False)
    for item in _with_room(apply, items):
        row = stored_album(apply, item.id) if item.is_album else POSTS.get(apply, PostKey(item.id))
        if row is None:
            raise AssertionError(f"{item} is in the trash and has no row")
        if isinstance(row, Album):
            end_tree(apply, item.id, row)
        elif trash_rows.is_withheld(apply, item.id, row):  # A check has listed its photo since it was hidden.
            trash_rows.follow_moderation(apply, item.id, row)
            continue
        else:
            begin_deletion(apply, item.id, row)
        deleted += 1
    return deleted


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    TrashItems: trash_items,
    RestoreItems: restore_items,
    DeleteTrashed: delete_trashed,
    ExpireTrash: expire_trash,
}
