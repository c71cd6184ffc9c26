"""Changes many photos or posts at once, and decides about each one by itself.

A command passes as many items as one apply can, and returns a `Step` for each. Refusing one rolls nothing
back, so each step checks before it writes.
"""

from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from itertools import islice, takewhile
from typing import Any, ClassVar, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.album_access.rows import ALBUM_PHOTOS, AlbumPhoto, AlbumPhotoKey, require_open_album
from node.features.albums.upload_commands import add_many
from node.features.library.caption_rows import replace_caption
from node.features.library.reads import (
    Photo,
    check_reusable,
    common_license,
    guest_name,
    not_found,
    photos_among,
    time_taken,
)
from node.features.media.fact_commands import write_facts
from node.features.posts.choices import Choices, changed_more
from node.features.posts.commands import CAPTION_MAX, EditPost, edit_post
from node.features.posts.copy_rows import copy_choices
from node.social import grids, medium_uses, mentions, newcomers, publication
from node.social import media as media_rows
from node.social.album_uses import ALBUM_USES, UPLOAD_GUESTS, AlbumUseKey, UploadGuestKey, is_unused
from node.social.audiences import ME
from node.social.checked_media import listed_category
from node.social.custody import acting_author
from node.social.entry_photos import require_unlocked, require_unlocked_medium
from node.social.feature_levels import Level
from node.social.former_places import FORMER_PLACES, FormerPlaceKey
from node.social.former_readers import digest, note_readers
from node.social.keys import ImportKey
from node.social.media import (
    ALT_MAX,
    POSTS_PER_MEDIUM_MAX,
    READY,
    check_text,
)
from node.social.post_kinds import is_album_only, is_upload
from node.social.publication import published_keywords
from node.social.published_texts import PublishedProse
from node.social.records import FIRST_YEAR, IMPORTS, Post, PostMore, PostOf
from node.social.upload_claims import PROFILE, claim_upload, end_claim, is_claimed
from node.social.upload_marks import MARK_BYTES, further_mark, upload_mark
from node.social.visibility import require_active_user, require_own_post
from storage.ids import partition_of
from storage.rows import Reader

ITEMS_MAX: Final = 100  # of one command
ITEM_CHANGES: Final = 1000  # for which an item needs room: a photo that 100 posts show with its time
DAY_S: Final = 86_400
IS_HELD: Final = "a guest's photo that came with an album can only get a caption, or be trashed"


class Step(msgspec.Struct, array_like=True, frozen=True):
    code: str = ""  # of the problem, if the item was refused
    detail: str = ""
    post: int = 0  # a new upload


class EditPosts(msgspec.Struct, array_like=True, frozen=True, tag=3101):
    """Like `EditPost` for each item. Returns their `Step`s, like the next three. It has no review, so a
    caption that a moderator must read is refused."""

    user: int
    items: tuple[int, ...]
    caption: PublishedProse | None = None
    hashtags: tuple[str, ...] = ()
    license: str | None = None
    audience: str | None = None


class TakeOutPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3102):
    """Removes media from posts that keep at least one. Only logs below level 14 have it."""

    user: int
    items: tuple[tuple[int, tuple[int, ...]], ...]


class TrashPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3201):
    """Moves media from posts that keep at least one into the trash. Each step has the upload there."""

    user: int
    items: tuple[tuple[int, int], ...]  # post and medium


class SetTimesTaken(msgspec.Struct, array_like=True, frozen=True, tag=3103):
    """Gives media a time that the proposer has checked, or else shifts theirs."""

    user: int
    items: tuple[int, ...]
    taken: str | None
    shift_s: int


class MakeUploads(msgspec.Struct, array_like=True, frozen=True, omit_defaults=True, tag=3104):
    """Gives each medium a further post: a private upload with its licence, cover and guest's name."""

    user: int
    items: tuple[int, ...]
    is_shared: bool = False  # It is for an album, so it gets no alt text, which fewer people may have seen.
    # Or PROFILE. If another request has just made an upload for it, the step has that. Only from level 14 on.
    album: int | None = None


class CopyUploads(msgspec.Struct, array_like=True, frozen=True, tag=3263):
    """Like `MakeUploads`, with the texts, details and switches of one of each medium's uploads."""

    user: int
    items: tuple[tuple[int, int], ...]  # medium and post
    album: int | None = None


class TakeUploads(msgspec.Struct, array_like=True, frozen=True, tag=3264):
    """Claims unused uploads for an album or the profile. If another request was faster, the step has a copy
    of the upload; or none, if its texts have changed since."""

    user: int
    items: tuple[tuple[int, int, bytes], ...]  # medium, upload and `texts_digest`
    album: int


class MakeDescribedUpload(msgspec.Struct, array_like=True, frozen=True, tag=3202):
    """Like `MakeUploads` for one medium whose file was sent again with texts. Returns the upload."""

    user: int
    media: int
    alt: PublishedProse
    caption: PublishedProse
    hashtags: tuple[str, ...]
    mentions: tuple[int, ...]
    album: int | None = None

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class AddLibraryPhotos(msgspec.Struct, array_like=True, frozen=True, tag=3105):
    """Like `AddAlbumUpload` for up to ITEMS_MAX media, and for the album's partition."""

    user: int
    album: int
    photos: tuple[tuple[int, AlbumPhoto], ...]

    FOR_GUESTS: ClassVar[bool] = False


class AddLibraryPhotosForGuests(AddLibraryPhotos, frozen=True, tag=3173):
    """Also acknowledges that the album is shared with guests."""

    FOR_GUESTS: ClassVar[bool] = True


def _pass[T](apply: Apply, user: int, items: Iterable[T], step: Callable[[T], int | None]) -> list[Step]:
    if partition_of(user) == apply.partition:  # Otherwise it has only the photos of custodians.
        require_active_user(apply, user)
    steps = []
    for item in takewhile(lambda _: apply.has_room(ITEM_CHANGES), islice(items, ITEMS_MAX)):
        try:
            steps.append(Step(post=step(item) or 0))
        except Refused as refusal:
            steps.append(Step(refusal.code, refusal.detail))
    return steps


def _require_here(apply: Apply, post_id: int) -> None:
    if partition_of(post_id) != apply.partition:
        raise Refused("not_found", f"there is no post {post_id}")


def _require_photo(apply: Apply, user: int, media_id: int, *, may_be_unfinished: bool = False) -> Photo:
    is_here = partition_of(user) == apply.partition
    if not is_here or (photo := photos_among(apply, user, [media_id]).get(media_id)) is None:
        raise not_found(media_id)
    require_unlocked_medium(apply, photo.medium)
    if photo.medium.state != READY and not (may_be_unfinished and media_rows.has_room_for_post(photo.medium)):
        raise Refused("conflict", "this photo is still being processed")
    return photo


def edit_posts(apply: Apply, command: EditPosts) -> list[Step]:
    check_text("caption", command.caption or "", CAPTION_MAX)
    choices = Choices(license=command.license, audience=command.audience)
    changed_more(PostMore(), choices, apply.level)
    edit_each = EditPost(0, 0, command.caption, command.hashtags, None, (), choices=choices)

    def edit(post_id: int) -> None:
        _require_here(apply, post_id)
        author = acting_author(apply, post_id, command.user)
        if author != command.user and (command.license, command.audience) != (None, None):
            raise Refused("forbidden", IS_HELD)
        post = require_own_post(apply, post_id, author)
        require_unlocked(apply, post_id)
        if command.caption is None:
            edit_post(apply, replace(edit_each, actor=author, post=post_id))
        else:
            replace_caption(apply, post, replace(edit_each, actor=author, post=post_id))
        if command.audience is not None:
            end_claim(apply, post_id)

    return _pass(apply, command.user, command.items, edit)


def take_out_photos(apply: Apply, command: TakeOutPhotos) -> list[Step]:
    return _pass(apply, command.user, command.items, lambda item: _take_out(apply, command.user, *item))


def _take_out(
    apply: Apply, user: int, post_id: int, media_ids: tuple[int, ...], step: medium_uses.Step = "removes"
) -> None:
    _require_here(apply, post_id)
    post = require_own_post(apply, post_id, user)
    if not (rest := tuple(entry.media for entry in post.media if entry.media not in media_ids)):
        raise Refused("conflict", "its post has changed meanwhile; try again")
    edit_post(apply, EditPost(user, post_id, None, (), None, (), rest), step)


def trash_photos(apply: Apply, command: TrashPhotos) -> list[Step]:
    def trash(item: tuple[int, int]) -> int:
        post_id, media_id = item
        _require_fit_for_upload(apply, _require_photo(apply, command.user, media_id))
        _take_out(apply, command.user, post_id, (media_id,), "trashes")
        place = FORMER_PLACES.get(apply, FormerPlaceKey(post_id, media_id))
        return place.upload if place else 0

    return _pass(apply, command.user, command.items, trash)


def set_times_taken(apply: Apply, command: SetTimesTaken) -> list[Step]:
    def set_time(media_id: int) -> None:
        photo = _require_photo(apply, command.user, media_id)
        taken = shifted(time_taken(photo), command.shift_s) if command.taken is None else command.taken
        write_facts(apply, command.user, media_id, photo.medium, {"taken": taken})

    return _pass(apply, command.user, command.items, set_time)


def shifted(taken: str, shift_s: int) -> str:
    """Raises Refused `conflict`."""
    is_day = len(taken) == len("1998-07-12")
    if len(taken) < len("1998-07-12") or (is_day and shift_s % DAY_S):
        raise Refused("conflict", "this photo has no time of day that could be shifted; set one first")
    with suppress(OverflowError, ValueError):
        if (time := datetime.fromisoformat(taken) + timedelta(seconds=shift_s)).year >= FIRST_YEAR:
            return time.date().isoformat() if is_day else time.isoformat()
    raise Refused("conflict", f"the time would not be between the years {FIRST_YEAR} and 9999")


def make_uploads(apply: Apply, command: MakeUploads) -> list[Step]:
    make = partial(
        _make_upload, apply, command.user, album_id=command.album, alt="" if command.is_shared else None
    )
    return _pass(apply, command.user, command.items, make)


def copy_uploads(apply: Apply, command: CopyUploads) -> list[Step]:
    copy = partial(_copy_upload, apply, command.user, command.album)
    return _pass(apply, command.user, command.items, lambda item: copy(*item))


def take_uploads(apply: Apply, command: TakeUploads) -> list[Step]:
    def take(item: tuple[int, int, bytes]) -> int:
        media_id, post_id, texts = item
        _require_here(apply, post_id)
        upload, album_id = require_own_post(apply, post_id, command.user), command.album
        is_free = is_unused(apply, post_id, upload) and claim_upload(apply, post_id, album_id)
        if is_free or _is_in(apply, album_id, media_id, post_id, upload):
            return post_id
        is_unchanged = texts_digest(upload) == texts
        return _copy_upload(apply, command.user, album_id, media_id, post_id) if is_unchanged else 0

    return _pass(apply, command.user, command.items, take)


def _is_in(rows: Reader, album_id: int, media_id: int, post_id: int, post: Post) -> bool:
    if album_id == PROFILE:
        return is_upload(post) and not is_album_only(post)
    return ALBUM_USES.has(rows, AlbumUseKey(post_id, album_id, media_id))


def _upload_for(apply: Apply, photo: Photo, album_id: int, new: Post) -> int:
    """Return the upload that another request has got for the same album, or 0. One that has not arrived there
    must equal the new one, because its request may have failed."""
    for post_id, post in photo.posts.items() if apply.level >= Level.VERSION_1_4 else ():
        is_same = is_claimed(apply, post_id, album_id) and _choices_of(post) == _choices_of(new)
        if is_same or _is_in(apply, album_id, photo.id, post_id, post):
            return post_id
    return 0


def _choices_of(upload: Post) -> tuple[bytes, PostMore]:
    return texts_digest(upload), replace(upload.more or PostMore(), imported=b"", media=())


def texts_digest(upload: Post) -> bytes:
    keywords = (word for words in published_keywords(upload).values() for word in words)
    return digest(upload.caption, upload.location, upload.media[0].alt, *keywords)


def _copy_upload(apply: Apply, user: int, album_id: int | None, media_id: int, model_id: int) -> int:
    photo = _require_photo(apply, user, media_id, may_be_unfinished=True)
    if (model := photo.posts.get(model_id)) is None:
        raise Refused("conflict", "its post has changed meanwhile; try again")
    alt = next(entry.alt for entry in model.media if entry.media == media_id)
    post_id = _make_upload(apply, user, media_id, album_id, alt, model.caption, model.hashtags, model)
    if post_id not in photo.posts:
        copy_choices(apply, model_id, post_id, photo.posts)
    return post_id


def make_described_upload(apply: Apply, command: MakeDescribedUpload) -> int:
    check_text("caption", command.caption, CAPTION_MAX)
    check_text("alt", command.alt, ALT_MAX)
    texts = command.alt, command.caption, command.hashtags
    known = _require_photo(apply, command.user, command.media, may_be_unfinished=True).posts
    if (post_id := _make_upload(apply, command.user, command.media, command.album, *texts)) not in known:
        mentions.set_mentions(apply, post_id, command.mentions)
    return post_id


def _require_fit_for_upload(apply: Apply, photo: Photo) -> None:
    check_reusable(apply, photo)
    if listed_category(apply, photo.id):
        raise Refused("in_review", "a moderator must see this photo first")


def _make_upload(
    apply: Apply,
    user: int,
    media_id: int,
    album_id: int | None,
    alt: str | None,
    caption: str = "",
    hashtags: tuple[str, ...] = (),
    model: Post | None = None,
) -> int:
    """Without `alt`, the upload gets the longest one of the other posts. It gets the details of a `model`."""
    photo = _require_photo(apply, user, media_id, may_be_unfinished=apply.level >= Level.VERSION_1_4)
    _require_fit_for_upload(apply, photo)
    if len(photo.medium.posts) >= POSTS_PER_MEDIUM_MAX:
        raise Refused("conflict", f"this photo is in {POSTS_PER_MEDIUM_MAX} posts already")
    posts = photo.posts.values()
    if apply.level >= Level.VERSION_1_4:
        mark = further_mark(apply, user, photo.medium.original)
    else:
        mark = upload_mark(apply.random(MARK_BYTES))
    is_covered = any(post.more and post.more.sensitive for post in posts)
    more = PostMore(license=common_license(photo), audience=ME, imported=mark, sensitive=is_covered)
    if model and (chosen := model.more):
        more = replace(
            more, date=chosen.date, license=chosen.license, shows=chosen.shows,
            offers_original=chosen.offers_original,
            keywords=tuple(entry for entry in chosen.keywords if entry[0] == media_id),
        )  # fmt: skip
    alts = (entry.alt for post in posts for entry in post.media if entry.media == media_id)
    described = replace(photo.medium, alt=max(alts, key=len) if alt is None else alt)
    new = publication.pending_post(
        author=user, caption=caption, hashtags=hashtags, created_ms=apply.now, more=more,
        location=model.location if model else "",
    )  # fmt: skip
    shown = replace(new, media=(media_rows.embedded(media_id, described, described.alt),))
    if album_id is not None and (post_id := _upload_for(apply, photo, album_id, shown)):
        return post_id
    media: publication.Album = {media_id: (photo.medium, described)}
    grids.start(apply)
    post_id = apply.mint()
    IMPORTS.put(apply, ImportKey(user, mark), PostOf(post_id))
    if (guest := guest_name(apply, photo)) is not None:
        UPLOAD_GUESTS.put(apply, UploadGuestKey(post_id), guest)
    publication.add_post(apply, require_active_user(apply, user), post_id, new, media)
    claim_upload(apply, post_id, album_id)
    if caption or alt or model:  # If it stays unused, its texts must not pass for the photo's own.
        note_readers(apply, post_id, new)
    media_rows.put(apply, user, media_id, photo.medium, replace(media[media_id][1], alt=photo.medium.alt))
    return post_id


def add_library_photos(apply: Apply, command: AddLibraryPhotos) -> None:
    album_id, user = command.album, command.user
    album = require_open_album(apply, album_id, user)
    if len(command.photos) > ITEMS_MAX or any(photo.by != user for _, photo in command.photos):
        raise Refused("invalid_field", f"media_ids: want at most {ITEMS_MAX} photos of your own")
    new = {
        media: photo
        for media, photo in command.photos
        if not ALBUM_PHOTOS.has(apply, AlbumPhotoKey(album_id, media))
    }
    if new:
        add_many(apply, album_id, album, user, new, for_guests=command.FOR_GUESTS)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    EditPosts: edit_posts,
    TakeOutPhotos: take_out_photos,
    TrashPhotos: trash_photos,
    MakeDescribedUpload: make_described_upload,
    SetTimesTaken: set_times_taken,
    MakeUploads: make_uploads,
    CopyUploads: copy_uploads,
    TakeUploads: take_uploads,
    AddLibraryPhotos: add_library_photos,
    AddLibraryPhotosForGuests: add_library_photos,
}
