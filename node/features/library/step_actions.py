"""Plans a change for many photos, and sends its commands in parts, with an answer for each photo."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.library.commands import ITEMS_MAX, Step
from node.features.library.plans import Plan
from node.features.library.reads import Photo, not_found, photos_among
from node.features.library.viewers import Uses
from node.features.trash import actions as trash
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.social.custody import with_held
from storage.ids import partition_of
from storage.rows import Reader

READ_AT_ONCE: Final = 100  # photos; other requests run in between
NO_ANSWER: Final = Step("outcome_unknown", trash.NO_ANSWER)

Failures = dict[int, Refused]  # by medium
Planner = Callable[[Uses, Photo], Plan]


class Planned(NamedTuple):
    media: list[int]  # all that were named, once each
    photos: dict[int, Photo]
    plans: dict[int, Plan]  # of those that can be changed
    failures: Failures

    def other_media(self) -> list[int]:
        """Return the photos outside of the selection whose posts change."""
        posts = (post for plan in self.plans.values() for post in (plan.posts | plan.parts).values())
        return sorted({entry.media for post in posts for entry in post.media} - {*self.media})


async def plan_photos(caller: Caller, media: list[int], planner: Planner) -> Planned:
    database, user, planned = caller.node.database, caller.user, Planned(media, {}, {}, {})
    await database.require_current(caller.home)
    accounts = await database.with_rows(lambda rows: with_held(rows, user))
    await database.require_current(*{partition_of(account) for account in accounts})

    def read(ids: list[int], rows: Reader) -> list[tuple[Photo, Plan | Refused]]:
        uses, results = Uses(rows, user), list[tuple[Photo, Plan | Refused]]()
        for photo in (photo for account in accounts for photo in photos_among(rows, account, ids).values()):
            try:
                results.append((photo, planner(uses, photo)))
            except Refused as refusal:
                results.append((photo, refusal))
        return results

    for start in range(0, len(media), READ_AT_ONCE):
        for photo, plan in await database.with_rows(partial(read, media[start : start + READ_AT_ONCE])):
            planned.photos[photo.id] = photo
            if isinstance(plan, Refused):
                planned.failures[photo.id] = plan
            else:
                planned.plans[photo.id] = plan
        await trio.lowlevel.checkpoint()
    planned.failures.update({id: not_found(id) for id in media if id not in planned.photos})
    return planned._replace(plans={id: planned.plans[id] for id in media if id in planned.plans})


async def send_items(
    caller: Caller,
    command: msgspec.Struct,
    items: Mapping[int, object],
    *,
    grows: bool = True,
    name: str = "",
) -> dict[int, Step]:
    """Send a command with these items in parts, each to the partition of the id by which it is listed.
    `name` tells apart several calls of one request."""
    checked = await caller.check(command) if items and grows else command
    groups, steps = defaultdict[int, list[int]](list), dict[int, Step]()
    for item_id in items:
        groups[partition_of(item_id)].append(item_id)
    for partition, rest in groups.items():
        try:
            while rest:
                part = msgspec.structs.replace(checked, items=tuple(items[id] for id in rest[:ITEMS_MAX]))
                passed = await caller.do(
                    partition, part, list[Step], checked=part, grows=grows, delivered_to=ALL_DESTINATIONS,
                    step=f"{type(part).__name__}{name} {rest[0]}",
                )  # fmt: skip
                steps |= zip(rest, passed, strict=False)
                rest = rest[len(passed) :]
        except Postponed:
            if not steps:
                raise
            steps |= dict.fromkeys(rest, NO_ANSWER)
    return steps


def fail(planned: Planned, media_id: int, steps: Iterable[Step]) -> None:
    if step := next((step for step in steps if step.code), None):
        planned.failures.setdefault(media_id, Refused(step.code, step.detail))
