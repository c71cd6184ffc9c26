"""Builds the preview of an account's deletion, which the dialog and the command show first."""

from collections.abc import Callable
from functools import partial
from typing import Final

import msgspec
import trio

from node.features.contests.leaving_reads import seasons_of_leaver
from node.features.deletion.reads import albums_step, events_step, photos_step
from node.features.hand_over.views import SharedView, view_shared
from node.runtime.node import Node
from node.social.custody import with_held
from node.social.feature_levels import Level
from storage.rows import Reader

NAMED_MAX: Final = 10


class DeletionCounts(msgspec.Struct, frozen=True):
    photos: int  # and videos, of the account's posts, stories and uploads
    guest_photos: int
    albums: int
    events: int
    seasons: int  # with single contests


class DeletionPreview(msgspec.Struct, frozen=True):
    deleted: DeletionCounts  # besides likes, comments and the profile
    kept: DeletionCounts  # without their descriptions, until somebody takes them over
    can_hand_over: tuple[SharedView, ...]  # the newest of the albums and events


async def preview_deletion(node: Node, user: int) -> DeletionPreview:
    return (await preview_with_staying(node, user))[0]


async def preview_with_staying(node: Node, user: int) -> tuple[DeletionPreview, list[SharedView]]:
    """Also return the albums and events that stay, whose titles only their owner may learn."""
    keeps = node.database.level >= Level.VERSION_1_3
    albums, events = await _all(node, albums_step, user), await _all(node, events_step, user)
    staying = {owned.shared.id for owned in albums if owned.stays and keeps}
    photos = [
        step
        for account in await node.database.with_rows(lambda rows: with_held(rows, user))
        for step in await _all(node, partial(photos_step, staying=staying), account)
    ]
    waiting, ending = await node.database.with_rows(lambda rows: seasons_of_leaver(rows, user))
    kept = DeletionCounts(
        0, sum(step.staying for step in photos), len(staying), sum(owned.stays and keeps for owned in events),
        len(waiting) * keeps,
    )  # fmt: skip
    deleted = DeletionCounts(
        sum(step.own for step in photos), sum(step.of_guests for step in photos), len(albums) - kept.albums,
        len(events) - kept.events, len(waiting) + len(ending) - kept.seasons,
    )  # fmt: skip
    newest = sorted((owned.shared for owned in (*albums, *events)), key=lambda shared: -shared.id)
    preview = DeletionPreview(deleted, kept, tuple(map(view_shared, newest[: NAMED_MAX * keeps])))
    return preview, [view_shared(owned.shared) for owned in (*albums, *events) if owned.stays and keeps]


async def _all[T](
    node: Node, step: Callable[[Reader, int, int | None], tuple[list[T], int | None]], account: int
) -> list[T]:
    """Return the results of all steps, and let other requests run between them."""
    results: list[T] = []
    after: int | None = None
    while True:
        part, after = await node.database.with_rows(partial(_run, step, account, after))
        results += part
        if after is None:
            return results
        await trio.lowlevel.checkpoint()


def _run[T](step: Callable[[Reader, int, int | None], T], account: int, after: int | None, rows: Reader) -> T:
    return step(rows, account, after)
