"""Ends the uses of media in posts and avatars, and decides what becomes of a medium that loses its last one.

Invariant: an original is deleted only by a step that says so. After any other step, the trash has it as a
private upload.
"""

from collections.abc import Sequence
from typing import Final, Literal

from msgspec.structs import replace

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import checked_media, grids, publication, trash_rows
from node.social import media as media_rows
from node.social.album_uses import UPLOAD_GUESTS, UploadGuestKey, guest_of
from node.social.audiences import ME, audience_of
from node.social.entry_photos import require_unlocked_medium
from node.social.feature_levels import Level
from node.social.former_places import FORMER_PLACES, FormerPlace, FormerPlaceKey, full_order
from node.social.former_readers import digest, note_readers
from node.social.keys import ImportKey, PostKey, UserKey
from node.social.media import FAILED, READY, STORED
from node.social.post_kinds import is_upload
from node.social.post_states import is_draft, is_gone
from node.social.publication import NO_POST_MORE
from node.social.records import IMPORTS, POSTS, USERS, Avatar, Media, Post, PostMore, PostOf
from node.social.trash_rows import TrashEntry
from node.social.upload_marks import MARK_BYTES, upload_mark
from node.social.visibility import story_of
from storage.rows import Reader

AVATAR: Final = 0  # in place of a post

# A step deletes its media for good, moves them into the trash, or only removes them from one use.
Step = Literal["deletes", "trashes", "removes"]


def end_uses(apply: Apply, owner: int, use: int, media_ids: Sequence[int], step: Step) -> None:
    """Take media out of the post `use`, or out of the AVATAR. Call this before the post's row changes, and
    before writes that fill the apply with messages for files."""
    for media_id in media_ids if step != "deletes" and apply.level >= Level.VERSION_1_4 else ():
        medium = media_rows.get(apply, owner, media_id)
        if medium and (step == "trashes" or needs_trash(apply, media_id, medium, use)):
            _put_into_trash(apply, owner, media_id, medium, use)
    for media_id in media_ids:
        if (medium := media_rows.get(apply, owner, media_id)) is None:
            continue
        if use == AVATAR:
            after = replace(medium, avatar=False, avatar_public=False)
        else:
            after = replace(medium, posts=tuple(other for other in medium.posts if other != use))
            after = replace(after, shown=after.shown and media_rows.is_in_public_post(apply, after))
        if after.posts or after.avatar:
            media_rows.put(apply, owner, media_id, medium, after)
        else:
            media_rows.delete_medium(apply, owner, media_id, medium)


def needs_trash(rows: Reader, media_id: int, medium: Media, use: int) -> bool:
    """Return whether no other use keeps the original: stories end, and so do posts in the trash. A picture
    on a list of forbidden ones is not kept, because its new upload would escape the moderators."""
    others = POSTS.get_many(rows, [PostKey(post_id) for post_id in medium.posts if post_id != use])
    is_kept = any(not (is_gone(post) or story_of(post)) for post in others.values())
    if is_kept or (medium.avatar and use != AVATAR) or checked_media.listed_category(rows, media_id):
        return False
    return bool(medium.original) and medium.state in (STORED, READY)


def _put_into_trash(apply: Apply, owner: int, media_id: int, medium: Media, use: int) -> None:
    """Give the medium an upload in the trash, with what it needs to return to its post."""
    post = POSTS.get(apply, PostKey(use)) if use != AVATAR else None
    grids.start(apply)
    more, upload_id = (post and post.more) or NO_POST_MORE, apply.mint()
    own = PostMore(
        audience=ME, imported=upload_mark(apply.random(MARK_BYTES)), license=more.license,
        sensitive=more.sensitive, keywords=tuple(entry for entry in more.keywords if entry[0] == media_id),
        taken_from=use, trashed=trash_rows.add(apply, owner, TrashEntry(upload_id)),
    )  # fmt: skip
    alt = next((entry.alt for entry in post.media if entry.media == media_id), "") if post else medium.alt
    upload = replace(
        publication.pending_post(author=owner, caption="", created_ms=apply.now, more=own),
        media=(media_rows.embedded(media_id, medium, alt),),
        status=publication.status_of([medium.state]),
    )
    POSTS.put(apply, PostKey(upload_id), upload)
    IMPORTS.put(apply, ImportKey(owner, own.imported), PostOf(upload_id))
    media_rows.put(apply, owner, media_id, medium, replace(medium, posts=(*medium.posts, upload_id)))
    if post is None:
        return
    if alt:
        note_readers(apply, upload_id, upload)
    if (guest := guest_of(apply, use)) is not None:
        UPLOAD_GUESTS.put(apply, UploadGuestKey(upload_id), guest)
    order = list(dict.fromkeys(full_order(apply, use, post)))
    place = FormerPlace(upload_id, tuple(order[: order.index(media_id)]), reach_of_post(post), texts_of(post))
    FORMER_PLACES.put(apply, FormerPlaceKey(use, media_id), place)


def reach_of_post(post: Post) -> str:
    return ME if is_draft(post) else audience_of(post)


def texts_of(post: Post) -> bytes:
    """Return a digest of the texts that albums show with each photo of an upload."""
    return digest(post.caption, post.location) if is_upload(post) else b""


def set_avatar(apply: Apply, owner: int, media_id: int, step: Step = "removes") -> Avatar | None:
    """Make the medium the owner's avatar (0: none) and return the value for the account's row, which the
    caller writes. `step` is for the previous avatar.

    Raises Refused `invalid_field` if the medium is absent or not the owner's, `conflict` if it is not ready
    yet, `invalid_media` if it failed.
    """
    user = USERS.get(apply, UserKey(owner))
    before = user.avatar.media if user and user.avatar else 0
    avatar: Avatar | None = None
    if media_id:
        media = media_rows.get(apply, owner, media_id)
        if media is None or media_rows.is_apart(media):
            raise Refused("invalid_field", f"avatar_media_id: you have no medium {media_id}")
        require_unlocked_medium(apply, media)
        if apply.level >= Level.VERSION_1_3 and media_id != before:
            media_rows.require_not_withheld(apply, media)
        if media.state == FAILED:
            raise Refused("invalid_media", f"medium {media_id} failed: {media.failure}")
        if media.state != READY:
            raise Refused("conflict", f"medium {media_id} is {media.state}; an avatar must be ready")
        if checked_media.listed_category(apply, media_id):
            raise Refused("in_review", f"medium {media_id}: a moderator must see it first")
        shown = replace(media, avatar=True, avatar_public=media_rows.has_public_avatar(user))
        media_rows.put(apply, owner, media_id, media, shown)
        avatar = Avatar(media_id, media.variants[0].webp, media.variants[0].jpeg)
    if before and before != media_id:
        end_uses(apply, owner, AVATAR, [before], step)
    return avatar
