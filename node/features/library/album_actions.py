"""Puts photos into an album. Files, folders, the library, the API and archives all come here, so that one
rule (`plans.for_album`) chooses the post through which the album shows a photo.

The actions raise Refused and Problem.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import batched

from msgspec.structs import replace

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    AlbumPhoto,
    AlbumPhotoKey,
    album_not_found,
    require_open_album,
)
from node.features.albums.actions import add_photos, allowed_details, check_with_owner, takes_type
from node.features.albums.commands import ADDED_MAX, PHOTOS_MAX
from node.features.albums.upload_actions import Upload, UploadPost, details_of, store_and_use
from node.features.albums.upload_types import VIDEO_REFUSALS
from node.features.library import plans
from node.features.library.commands import (
    ITEMS_MAX,
    AddLibraryPhotos,
    AddLibraryPhotosForGuests,
    CopyUploads,
    MakeDescribedUpload,
    MakeUploads,
    TakeUploads,
    texts_digest,
)
from node.features.library.plans import Source, Texts
from node.features.library.step_actions import NO_ANSWER, Planned, fail, plan_photos, send_items
from node.features.posts.actions import delete_post, edit_post, mentioned
from node.features.posts.text_actions import publish_with_upload, wants_file_texts
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.runtime.remote_lookup import resolve_mentions
from node.social import media as media_rows
from node.social.album_uses import ALBUM_USES
from node.social.entry_photos import require_unlocked
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.media import NO_MORE
from node.social.post_kinds import is_album_only, is_upload
from node.social.records import Post
from node.social.visibility import find_post, require_own_post
from storage.ids import partition_of
from storage.rows import Reader


async def plan_adding(
    caller: Caller, album_id: int, media: list[int], sources: Mapping[int, Source] = {}
) -> Planned:
    """Tell what adding these photos of the caller's library would do now."""
    if (home := partition_of(album_id)) >= caller.node.partitions:
        raise album_not_found(album_id)
    await check_with_owner(caller, album_id, must_see=True)
    await caller.node.database.require_current(home)
    with caller.node.database.read() as rows:
        album = require_open_album(rows, album_id, caller.user)
    can_copy = caller.node.database.level >= Level.VERSION_1_4
    planner = partial(plans.for_album, album_id, album, sources, can_copy=can_copy)
    planned = await plan_photos(caller, media, planner)
    new = [media_id for media_id, plan in planned.plans.items() if plan.posts or plan.needs_upload]
    for media_id in new[max(0, PHOTOS_MAX - album.photos) :]:
        planned.failures[media_id] = Refused("conflict", f"an album has at most {PHOTOS_MAX} photos")
        del planned.plans[media_id]
    return planned


async def own_uploads(caller: Caller, album_id: int, planned: Planned) -> dict[int, int]:
    """Take the unused uploads of the plans and make the new ones, for an album or the PROFILE. Returns them
    by their media; 0 for a failure."""
    can_claim = caller.node.database.level >= Level.VERSION_1_4
    unused = {
        id: (id, post_id, texts_digest(post))
        for id, plan in planned.plans.items()
        if plan.takes_upload and can_claim
        for post_id, post in plan.posts.items()
    }
    steps = await send_items(caller, TakeUploads(caller.user, (), album_id), unused)
    edited = {id for id, step in steps.items() if not (step.post or step.code)}
    lacking = {id: plan for id, plan in planned.plans.items() if plan.needs_upload or id in edited}
    copies = {id: (id, plan.model) for id, plan in lacking.items() if plan.model}
    typed = {id: plan.texts for id, plan in lacking.items() if plan.texts and plan.texts.is_typed}
    uploads = {
        id: await _describe(caller, album_id, id, texts) for id, texts in typed.items() if id not in copies
    }
    bare = {id: id for id in lacking if id not in uploads and id not in copies}
    steps = {id: step for id, step in steps.items() if id not in edited}
    steps |= await send_items(caller, CopyUploads(caller.user, (), album_id), copies)
    steps |= await send_items(
        caller, MakeUploads(caller.user, (), True, album_id if can_claim else None), bare
    )
    for media_id, step in steps.items():
        fail(planned, media_id, [step])
        uploads[media_id] = step.post
    return uploads


async def choose_posts(caller: Caller, album_id: int, planned: Planned) -> dict[int, AlbumPhoto]:
    """Get the uploads that the plans need. Returns the photos that the album lacks, by their media."""
    uploads = await own_uploads(caller, album_id, planned)
    photos, is_listed = dict[int, AlbumPhoto](), caller.node.database.level >= Level.VERSION_1_2
    for media_id, plan in planned.plans.items():
        if post_id := uploads.get(media_id, min(plan.posts, default=0)):
            details = plan.details and allowed_details(caller, replace(plan.details, is_listed=is_listed))
            photos[media_id] = AlbumPhoto(post_id, caller.user, details)
    return photos


async def _describe(caller: Caller, album_id: int, media_id: int, texts: Texts) -> int:
    """Return a new upload of the medium with the texts that came with its file."""
    command = MakeDescribedUpload(
        caller.user, media_id, texts.alt, texts.caption, hashtags(texts.caption), (), album_id
    )
    command = await caller.check(command)
    await resolve_mentions(caller, texts.caption)
    command = replace(command, mentions=mentioned(caller.node, texts.caption))
    return await caller.do(caller.home, command, int, checked=command)


async def add_chosen(
    caller: Caller, album_id: int, photos: Mapping[int, AlbumPhoto], *, for_guests: bool = False
) -> dict[int, Refused]:
    """Append the results of `choose_posts`. Returns the photos that were left when a command failed."""
    add, rest = AddLibraryPhotosForGuests if for_guests else AddLibraryPhotos, dict(photos)
    try:
        for part in batched(photos.items(), ITEMS_MAX, strict=False):
            command, step = add(caller.user, album_id, part), f"album {part[0][0]}"
            await caller.do(partition_of(album_id), command, step=step, delivered_to=caller.home)
            rest = dict([*rest.items()][len(part) :])
    except Refused as refusal:
        return dict.fromkeys(rest, refusal)
    except Postponed:
        return dict.fromkeys(rest, Refused(NO_ANSWER.code, NO_ANSWER.detail))
    finally:
        await caller.node.database.visible(partition_of(album_id))
    return {}


async def choose_all(caller: Caller, album_id: int, sources: Mapping[int, Source]) -> dict[int, AlbumPhoto]:
    """Like `choose_posts`, but raises the first failure."""
    planned = await plan_adding(caller, album_id, list(sources), sources)
    photos = {} if planned.failures else await choose_posts(caller, album_id, planned)
    for refusal in planned.failures.values():
        raise refusal
    return photos


async def add_posts(
    caller: Caller, album_id: int, post_ids: Sequence[int], *, for_guests: bool = False
) -> None:
    """Add all photos and videos of the caller's posts. Uploads are added as by the library; other posts keep
    their audience. Below level 12, videos are left out."""
    caller.require_accepted_texts()
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        posts = {post_id: require_own_post(rows, post_id, caller.user) for post_id in post_ids}
        named = dict[int, int]()
        for post_id, post in posts.items():
            require_unlocked(rows, post_id)
            for entry in post.media:
                if medium := media_rows.get(rows, caller.user, entry.media):
                    media_rows.require_not_withheld(rows, medium, besides=post_id)
                if takes_type(caller.node, entry.type):
                    named.setdefault(entry.media, post_id)
    if not named and any(post.media for post in posts.values()):
        raise Problem("invalid_field", f"post_ids: {VIDEO_REFUSALS['albums_video_upgrade']}")
    if not 1 <= len(named) <= ADDED_MAX:
        raise Problem("invalid_field", f"post_ids: want posts with 1 to {ADDED_MAX} photos in all")
    uploads = {media_id: Source(post_id) for media_id, post_id in named.items() if is_upload(posts[post_id])}
    chosen = await choose_all(caller, album_id, uploads)
    photos = (
        (id, chosen.get(id) if id in uploads else AlbumPhoto(post_id, caller.user))
        for id, post_id in named.items()
    )
    listed = [(photo.post, media_id, photo.more) for media_id, photo in photos if photo]
    await add_photos(caller, album_id, listed, for_guests=for_guests)


async def upload_photo(caller: Caller, album_id: int, upload: Upload) -> int:
    """Add a file to an album, after `require_room` and within `admitted`, and return its medium."""
    unnamed = upload._replace(name="")  # Adding it to the album names the medium.
    return await store_and_use(caller, unnamed, partial(_add_or_delete, caller, album_id, upload))


async def _add_or_delete(caller: Caller, album_id: int, upload: Upload, stored: UploadPost) -> int:
    try:
        if photo := await choose_for_file(caller, album_id, stored, texts_of(caller, stored, upload)):
            added = photo.post, stored.media, replace(details_of(caller, upload), guest=photo.guest)
            await add_photos(caller, album_id, [added], for_guests=upload.for_guests)
    except Refused:  # the album was filled, closed or deleted meanwhile
        with caller.node.database.read() as rows:
            is_used = any(ALBUM_USES.scan(rows, stored.post))
        if stored.is_new and not is_used:
            await delete_post(caller, stored.post)
        raise
    return stored.media


def texts_of(caller: Caller, stored: UploadPost, upload: Upload) -> Texts:
    """A default publishes only the file's own texts, and none that the photo has been given since."""
    with caller.node.database.read() as rows:
        medium = media_rows.get(rows, caller.user, stored.media)
    more = (medium and medium.more) or NO_MORE
    is_as_in_file = more.keywords is None and not more.caption
    publishes = upload.file_texts or (is_as_in_file and wants_file_texts(caller, upload.file_texts))
    return Texts(upload.caption, upload.alt, publishes, is_default=upload.file_texts is None)


async def choose_for_file(
    caller: Caller, album_id: int, stored: UploadPost, texts: Texts
) -> AlbumPhoto | None:
    """Like `choose_all` for a file that was sent. Returns None if the album has the photo."""
    photo = (await choose_all(caller, album_id, {stored.media: Source(stored.post, texts)})).get(stored.media)
    if photo is None:
        await complete_texts(caller, stored.media, texts, album_id=album_id)
    elif texts.publishes_file and not (stored.is_new and photo.post == stored.post):
        await caller.node.database.require_visible(caller.home)
        with caller.node.database.read() as rows:
            is_unused = _only_for(rows, caller.user, photo.post, album_id) is not None
        if is_unused:  # Any other post has the texts already.
            await publish_with_upload(caller, photo.post, [stored.media], is_new=True)
    return photo


async def complete_texts(
    caller: Caller, media_id: int, texts: Texts, *, post_id: int = 0, album_id: int = 0
) -> None:
    """Give the album's photo, or else the post, those texts of a repeated file that it lacks. Nothing changes
    if the post is shown anywhere else."""
    with caller.node.database.read() as rows:
        if album_id and (photo := ALBUM_PHOTOS.get(rows, AlbumPhotoKey(album_id, media_id))):
            post_id = photo.post
        post = _only_for(rows, caller.user, post_id, album_id) if post_id else None
    if post is None:
        return
    caption = None if post.caption else texts.caption or None
    alts = {media_id: texts.alt} if texts.alt and not post.media[0].alt else {}
    if caption or alts:
        await edit_post(caller, post_id, caption=caption, alts=alts)
        await caller.node.database.require_visible(caller.home)
    if texts.publishes_file and not texts.is_default:
        await publish_with_upload(caller, post_id, [media_id], is_new=False)


def _only_for(rows: Reader, user: int, post_id: int, album_id: int) -> Post | None:
    """Return an upload of one photo, unless anything but this album shows it."""
    post, albums = find_post(rows, post_id, user), {use.album for use, _ in ALBUM_USES.scan(rows, post_id)}
    return post if post and is_album_only(post) and len(post.media) == 1 and albums <= {album_id} else None
