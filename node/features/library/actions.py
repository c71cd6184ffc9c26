"""Changes a selection of the caller's photos, and answers for each one. The actions raise Refused and Problem
for what concerns all of them, and return when their results can be read."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.album_access.rows import AlbumPhoto, album_not_found, require_open_album
from node.features.albums.actions import allowed_details, check_with_owner
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.upload_actions import Upload, store_upload
from node.features.checks.edit_locks import require_unlocked
from node.features.library import plans
from node.features.library.changes import LibraryChange
from node.features.library.commands import (
    ITEMS_MAX,
    AddLibraryPhotos,
    AddLibraryPhotosForGuests,
    EditPosts,
    MakeUploads,
    SetTimesTaken,
    Step,
    TakeOutPhotos,
)
from node.features.library.plans import Plan
from node.features.library.reads import Photo, not_found, photos_among
from node.features.library.viewers import Uses
from node.features.media.typed_facts import TypedFacts, stored_values
from node.features.posts.choices import checked_license
from node.features.posts.text_actions import publish_file_texts, set_keywords
from node.features.trash import actions as trash
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME
from node.social.custody import with_held
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import MediaKey, PostKey
from node.social.post_states import is_trashed
from node.social.records import MEDIA, POSTS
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


class Changed(NamedTuple):
    media: list[int]
    photos: dict[int, Photo]  # as they were before
    failures: Failures
    trashed: trash.Result | None = None


def _given[T](name: str, value: T | None) -> T:
    if value is None:
        raise Problem("invalid_field", f"{name}: this action needs it")
    return value


async def plan_change(caller: Caller, change: LibraryChange) -> Planned:
    """Tell what a change would do now."""
    caller.node.database.require_level(Level.VERSION_1_3)
    media = change.media()
    planned = await _plan(caller, media, await _planner(caller, change, set(media)))
    if change.action == "trash" and planned.failures.keys() & planned.photos.keys():
        # The posts of photos that cannot be trashed must stay.
        again = await _plan(caller, list(planned.plans), partial(plans.for_trash, set(planned.plans)))
        return planned._replace(plans=again.plans, failures=planned.failures | again.failures)
    return planned


async def _plan(caller: Caller, media: list[int], planner: Planner) -> Planned:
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


async def _planner(caller: Caller, change: LibraryChange, selected: set[int]) -> Planner:
    """Check the change's value, too."""
    match change.action:
        case "add_to_album":
            if (home := partition_of(album_id := change.album())) >= caller.node.partitions:
                raise album_not_found(album_id)
            await check_with_owner(caller, album_id, must_see=True)
            await caller.node.database.require_current(home)
            with caller.node.database.read() as rows:
                return partial(plans.for_album, album_id, require_open_album(rows, album_id, caller.user))
        case "trash":
            return partial(plans.for_trash, selected)
        case "audience":
            return partial(plans.for_audience, BY_NAME[_given("audience", change.audience)])
        case "shift":
            return partial(plans.for_shift, _given("shift_s", change.shift_s))
        case "file_texts":
            return partial(plans.for_file_texts, _given("file_texts", change.file_texts))
        case "license":
            checked_license(_given("license", change.license))
            return plans.for_license
        case "taken":
            _taken(change)
            return plans.for_medium
        case "keywords":
            adds = _given("keywords", change.keywords) and change.keyword_mode != "remove"
            return plans.for_keywords if adds else plans.for_medium
        case "caption":
            _given("caption", change.caption)
            return plans.for_texts


def _taken(change: LibraryChange) -> str:
    return str(stored_values(TypedFacts(taken=_given("taken", change.taken)))["taken"])


async def change_photos(caller: Caller, change: LibraryChange) -> Changed:
    if change.action != "trash":
        caller.require_accepted_texts()
    planned, trashed = await plan_change(caller, change), None
    ids, failures = list(planned.plans), planned.failures
    match change.action:
        case "add_to_album":
            await _add_to_album(caller, planned, change.album(), for_guests=change.for_guests)
        case "trash":
            trashed = await _trash(caller, planned)
        case "keywords":
            failures |= await set_keywords(caller, ids, change.keywords or (), change.keyword_mode)
        case "file_texts":
            failures |= await publish_file_texts(caller, ids, bool(change.file_texts))
        case "taken" | "shift":
            taken = _taken(change) if change.action == "taken" else None
            await _set_times(caller, planned, SetTimesTaken(caller.user, (), taken, change.shift_s or 0))
        case "caption":
            caption = change.caption or ""
            await _edit_posts(caller, planned, EditPosts(caller.user, (), caption, hashtags(caption)))
        case "license":
            await _edit_posts(caller, planned, EditPosts(caller.user, (), license=change.license))
        case "audience":
            audience = BY_NAME[_given("audience", change.audience)]
            await _edit_posts(caller, planned, EditPosts(caller.user, (), audience=audience))
    await caller.node.database.visible(*{partition_of(photo.owner) for photo in planned.photos.values()})
    return Changed(planned.media, planned.photos, failures, trashed)


async def _send(
    caller: Caller, command: msgspec.Struct, items: Mapping[int, object], *, grows: bool = True
) -> dict[int, Step]:
    """Send a command with these items in parts, each to the partition of the id by which it is listed."""
    checked = await caller.check(command) if items and grows else command
    groups, steps = defaultdict[int, list[int]](list), dict[int, Step]()
    for item_id in items:
        groups[partition_of(item_id)].append(item_id)
    for partition, rest in groups.items():
        try:
            while rest:
                part = msgspec.structs.replace(checked, items=tuple(items[id] for id in rest[:ITEMS_MAX]))
                passed = await caller.do(
                    partition, part, list[Step], checked=part, step=f"{type(part).__name__} {rest[0]}",
                    grows=grows, delivered_to=ALL_DESTINATIONS,
                )  # fmt: skip
                steps |= zip(rest, passed, strict=False)
                rest = rest[len(passed) :]
        except Postponed:
            if not steps:
                raise
            steps |= dict.fromkeys(rest, NO_ANSWER)
    return steps


def _fail(planned: Planned, media_id: int, steps: Iterable[Step]) -> None:
    if step := next((step for step in steps if step.code), None):
        planned.failures.setdefault(media_id, Refused(step.code, step.detail))


async def _edit_posts(caller: Caller, planned: Planned, command: EditPosts) -> None:
    steps = await _send(caller, command, {id: id for plan in planned.plans.values() for id in plan.posts})
    for media_id, plan in planned.plans.items():
        _fail(planned, media_id, (steps[post_id] for post_id in plan.posts))


async def _set_times(caller: Caller, planned: Planned, command: SetTimesTaken) -> None:
    posts = {media_id: planned.photos[media_id].medium.posts for media_id in planned.plans}
    try:
        await require_unlocked(caller, [post_id for own in posts.values() for post_id in own])
    except Problem:
        for media_id, own in posts.items():
            try:
                await require_unlocked(caller, own)
            except Problem as problem:
                planned.failures[media_id] = Refused(problem.code, problem.detail)
    unlocked = {media_id: media_id for media_id in posts if media_id not in planned.failures}
    for media_id, step in (await _send(caller, command, unlocked)).items():
        _fail(planned, media_id, [step])


async def _make_uploads(caller: Caller, planned: Planned, *, is_shared: bool) -> dict[int, int]:
    """Return the new uploads by their media."""
    lacking = {id: id for id, plan in planned.plans.items() if plan.needs_upload}
    steps = await _send(caller, MakeUploads(caller.user, (), is_shared), lacking, grows=is_shared)
    for media_id, step in steps.items():
        _fail(planned, media_id, [step])
    return {media_id: step.post for media_id, step in steps.items() if step.post}


async def _add_to_album(caller: Caller, planned: Planned, album_id: int, *, for_guests: bool) -> None:
    new = [media_id for media_id, plan in planned.plans.items() if plan.posts or plan.needs_upload]
    with caller.node.database.read() as rows:
        room = max(0, PHOTOS_MAX - require_open_album(rows, album_id, caller.user).photos)
    is_full = Refused("conflict", f"an album has at most {PHOTOS_MAX} photos")
    for media_id in new[room:]:
        planned.failures[media_id] = is_full
        del planned.plans[media_id]
    uploads, photos = await _make_uploads(caller, planned, is_shared=True), list[tuple[int, AlbumPhoto]]()
    for media_id in (media_id for media_id in new if media_id not in planned.failures):
        plan = planned.plans[media_id]
        details = plan.details and allowed_details(caller, plan.details)
        photos.append((media_id, AlbumPhoto(uploads.get(media_id) or min(plan.posts), caller.user, details)))
    add = AddLibraryPhotosForGuests if for_guests else AddLibraryPhotos
    for start in range(0, len(photos), ITEMS_MAX):
        command = add(caller.user, album_id, tuple(photos[start : start + ITEMS_MAX]))
        try:
            step = f"album {photos[start][0]}"
            await caller.do(partition_of(album_id), command, step=step, delivered_to=caller.home)
        except (Refused, Postponed) as error:
            refusal = error if isinstance(error, Refused) else Refused(NO_ANSWER.code, NO_ANSWER.detail)
            planned.failures.update({media_id: refusal for media_id, _ in photos[start:]})
            break
    await caller.node.database.visible(partition_of(album_id))


async def _trash(caller: Caller, planned: Planned) -> trash.Result:
    """A photo leaves a post of several only when another post keeps its medium."""
    uploads = await _make_uploads(caller, planned, is_shared=False)
    leaving = defaultdict[int, list[int]](list)
    for media_id, plan in planned.plans.items():
        for post_id in plan.parts if media_id not in planned.failures else ():
            leaving[post_id].append(media_id)
    items = {post_id: (post_id, tuple(media)) for post_id, media in leaving.items()}
    for post_id, step in (await _send(caller, TakeOutPhotos(caller.user, ()), items, grows=False)).items():
        for media_id in leaving[post_id]:
            _fail(planned, media_id, [step])
    failed = planned.failures.keys()
    posts = {id: [*plan.posts] or [uploads[id]] for id, plan in planned.plans.items() if id not in failed}
    posts |= await caller.node.database.with_rows(partial(_trashed_before, caller.user, planned))
    for media_id in posts:
        planned.failures.pop(media_id, None)
    result = await trash.trash(caller, trash.items_of(id for own in posts.values() for id in own))
    steps = {outcome.item.id: Step(outcome.code, outcome.detail) for outcome in result.outcomes}
    for media_id, own in posts.items():
        _fail(planned, media_id, (steps[post_id] for post_id in own))
    return result


def _trashed_before(user: int, planned: Planned, rows: Reader) -> dict[int, list[int]]:
    """Return the posts of those photos that are in the trash already, so that a repeated request succeeds."""
    media = MEDIA.get_many(rows, [MediaKey(user, id) for id in planned.media if id not in planned.photos])
    posts = POSTS.get_many(rows, [PostKey(id) for medium in media.values() for id in medium.posts])
    trashed = {key.post for key, post in posts.items() if is_trashed(post)}
    return {key.media: own for key, medium in media.items() if (own := [*trashed.intersection(medium.posts)])}


async def upload_photo(caller: Caller, upload: Upload) -> int:
    """Store a file that only the caller sees, within `admitted`, and return its medium."""
    return (await store_upload(caller, upload)).media
