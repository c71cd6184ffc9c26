"""Changes a selection of the caller's photos, and answers for each one. The actions raise Refused and Problem
for what concerns all of them, and return when their results can be read."""

from collections import defaultdict
from functools import partial
from typing import NamedTuple

from cluster.partition.commands import Refused
from node.features.albums.upload_actions import Upload, store_upload
from node.features.checks.edit_locks import require_unlocked
from node.features.library import plans
from node.features.library.album_actions import (
    add_chosen,
    choose_posts,
    complete_texts,
    own_uploads,
    plan_adding,
    texts_of,
)
from node.features.library.changes import LibraryChange, LibraryUndo
from node.features.library.commands import (
    EditPosts,
    SetTimesTaken,
    Step,
    TrashPhotos,
)
from node.features.library.reads import Photo
from node.features.library.step_actions import Failures, Planned, Planner, fail, plan_photos, send_items
from node.features.posts.choices import checked_license
from node.features.posts.text_actions import publish_file_texts, set_keywords
from node.features.trash import actions as trash
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.audiences import BY_NAME
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import MediaKey, PostKey
from node.social.post_states import is_trashed
from node.social.records import MEDIA, POSTS
from node.social.upload_claims import PROFILE
from storage.ids import partition_of
from storage.rows import Reader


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
    if change.action == "add_to_album":
        return await plan_adding(caller, change.album(), media)
    planned = await plan_photos(caller, media, await _planner(caller, change, set(media)))
    if change.post_ids is not None and change.action in ("caption", "license"):
        named = set(change.post_ids)
        for media_id, plan in planned.plans.items():
            posts = {post_id: post for post_id, post in plan.posts.items() if str(post_id) in named}
            planned.plans[media_id] = plan._replace(posts=posts)
    if change.action == "trash" and planned.failures.keys() & planned.photos.keys():
        # The posts of photos that cannot be trashed must stay.
        again = await plan_photos(caller, list(planned.plans), partial(plans.for_trash, set(planned.plans)))
        return planned._replace(plans=again.plans, failures=planned.failures | again.failures)
    return planned


async def _planner(caller: Caller, change: LibraryChange, selected: set[int]) -> Planner:
    """Check the change's value, too."""
    match change.action:
        case "trash":
            return partial(plans.for_trash, selected)
        case "audience":
            audience, level = BY_NAME[_given("audience", change.audience)], caller.node.database.level
            return partial(plans.for_audience, audience, can_copy=level >= Level.VERSION_1_4)
        case "shift":
            return partial(plans.for_shift, _given("shift_s", change.shift_s))
        case "file_texts":
            return partial(plans.for_file_texts, _given("file_texts", change.file_texts))
        case "license":
            checked_license(_given("license", change.license))
            return plans.for_license
        case "taken":
            _given("taken", change.taken)
            change.stored_time()
            return plans.for_medium
        case "keywords":
            adds = _given("keywords", change.keywords) and change.keyword_mode != "remove"
            return plans.for_keywords if adds else plans.for_medium
        case _:
            return partial(plans.for_caption, _given("caption", change.caption))


async def change_photos(caller: Caller, change: LibraryChange) -> Changed:
    if change.action != "trash":
        caller.require_accepted_texts()
    planned, trashed = await plan_change(caller, change), None
    ids, failures = list(planned.plans), planned.failures
    match change.action:
        case "add_to_album":
            photos = await choose_posts(caller, change.album(), planned)
            failures |= await add_chosen(caller, change.album(), photos, for_guests=change.for_guests)
        case "trash":
            trashed = await _trash(caller, planned)
        case "keywords":
            failures |= await set_keywords(caller, ids, change.keywords or (), change.keyword_mode)
        case "file_texts":
            failures |= await publish_file_texts(caller, ids, bool(change.file_texts))
        case "taken" | "shift":
            taken = change.stored_time() if change.action == "taken" else None
            await _set_times(caller, planned, SetTimesTaken(caller.user, (), taken, change.shift_s or 0))
        case "caption":
            caption = change.caption or ""
            # The form opens with the present caption, and below level 14 that would drop its mentions.
            if any(
                post.caption != caption for plan in planned.plans.values() for post in plan.posts.values()
            ):
                await _edit_posts(caller, planned, EditPosts(caller.user, (), caption, hashtags(caption)))
        case "license":
            await _edit_posts(caller, planned, EditPosts(caller.user, (), license=change.license))
        case "audience":
            audience = BY_NAME[_given("audience", change.audience)]
            await _edit_posts(caller, planned, EditPosts(caller.user, (), audience=audience))
    await caller.node.database.visible(*{partition_of(photo.owner) for photo in planned.photos.values()})
    return Changed(planned.media, planned.photos, failures, trashed)


async def undo_changes(caller: Caller, undo: LibraryUndo) -> Changed:
    photos, failures, media = dict[int, Photo](), Failures(), dict[int, None]()
    retry = caller.retry
    for number, change in enumerate(undo.changes):
        # Two changes may begin with the same photo, so each has a key of its own.
        caller.retry = retry and retry.of_part(number)
        changed = await change_photos(caller, change)
        photos |= changed.photos
        failures |= changed.failures
        media |= dict.fromkeys(changed.media)
    return Changed([*media], photos, failures)


async def _edit_posts(caller: Caller, planned: Planned, command: EditPosts) -> None:
    uploads = await own_uploads(caller, PROFILE, planned)
    posts = {media_id: [*plan.posts] for media_id, plan in planned.plans.items()}
    posts |= {media_id: [id] if id else [] for media_id, id in uploads.items()}
    steps = await send_items(caller, command, {id: id for own in posts.values() for id in own})
    for media_id, own in posts.items():
        fail(planned, media_id, (steps[post_id] for post_id in own))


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
    # Missing photos are sent too, so that a repeated request has the same parts after a deletion.
    items = {
        media_id: media_id
        for media_id in planned.media
        if media_id not in planned.failures
        or (media_id not in planned.photos and partition_of(media_id) == caller.home)
    }
    for media_id, step in (await send_items(caller, command, items)).items():
        fail(planned, media_id, [step])


async def _trash(caller: Caller, planned: Planned) -> trash.Result:
    """A photo that leaves a post of several gets an upload in the trash, which remembers the place."""
    places = [(post_id, media_id) for media_id, plan in planned.plans.items() for post_id in plan.parts]
    uploads = defaultdict[int, list[int]](list)
    while places:  # Each command has a photo once, because its answers are listed by photo.
        items = {media_id: (post_id, media_id) for post_id, media_id in places}
        command, name = TrashPhotos(caller.user, ()), str(len(places))
        for media_id, step in (await send_items(caller, command, items, grows=False, name=name)).items():
            fail(planned, media_id, [step])
            uploads[media_id] += [step.post] if step.post else []
        places = [place for place in places if place != items[place[1]]]
    failed = planned.failures.keys()
    posts = {id: [*uploads[id], *(() if id in failed else plan.posts)] for id, plan in planned.plans.items()}
    earlier = await caller.node.database.with_rows(partial(_trashed_before, caller.user, planned))
    posts |= earlier
    for media_id in earlier:
        planned.failures.pop(media_id, None)
    result = await trash.trash(caller, trash.items_of(id for own in posts.values() for id in own))
    steps = {outcome.item.id: Step(outcome.code, outcome.detail) for outcome in result.outcomes}
    for media_id, own in posts.items():
        fail(planned, media_id, (steps[post_id] for post_id in own))
    # An upload's id is older than its stamp.
    first = min((result.stamps.first, *(id for own in uploads.values() for id in own)))
    return result._replace(stamps=result.stamps._replace(first=first))


def _trashed_before(user: int, planned: Planned, rows: Reader) -> dict[int, list[int]]:
    """Return the posts of those photos that are in the trash already, so that a repeated request succeeds."""
    media = MEDIA.get_many(rows, [MediaKey(user, id) for id in planned.media if id not in planned.photos])
    posts = POSTS.get_many(rows, [PostKey(id) for medium in media.values() for id in medium.posts])
    trashed = {key.post for key, post in posts.items() if is_trashed(post)}
    return {key.media: own for key, medium in media.items() if (own := [*trashed.intersection(medium.posts)])}


async def upload_photo(caller: Caller, upload: Upload) -> int:
    """Store a file that only the caller sees, within `admitted`, and return its medium."""
    stored = await store_upload(caller, upload)
    if not stored.is_new:
        await complete_texts(caller, stored.media, texts_of(caller, stored, upload), post_id=stored.post)
    return stored.media
