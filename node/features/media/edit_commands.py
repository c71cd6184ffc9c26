"""Edits of photos, and the end of uploads that were not posted.

An edit and the variants that show it are written together, and all older files are released with that. So
there is no moment at which a cropped photo has a file that shows more.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.derived_commands import write_variants
from node.social import changes, findings
from node.social import media as media_rows
from node.social.alt_texts import described
from node.social.entry_photos import require_unlocked_medium
from node.social.findings import PictureChecks
from node.social.held_uploads import is_held_medium
from node.social.keys import PostKey, UploadExpiryKey
from node.social.media import NO_MORE, READY, replace
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey, PersonTag
from node.social.post_states import is_for_readers
from node.social.published_texts import Published
from node.social.records import POSTS, UPLOAD_EXPIRIES, WHOLE, Media, PhotoEdit, UploadPromise, VariantPair
from node.social.visibility import require_active_user, story_of
from storage.rows import Reader

ANGLE_MAX: Final = 450  # tenths of a degree
CROP_MIN: Final = WHOLE // 100
UNUSED_MS: Final = 24 * 3600 * 1000  # for which a temporary medium is kept


class EditPhoto(msgspec.Struct, array_like=True, frozen=True, tag=1260):
    """Replaces all files of a photo by variants that are stored and referenced. Refused as by
    `check_edit`."""

    owner: int
    media: int
    edit: PhotoEdit
    focus: tuple[int, int] | None
    width: int
    height: int
    placeholder: str
    variants: tuple[VariantPair, ...]
    checks: PictureChecks | None  # of the new variants


class DiscardMedium(msgspec.Struct, array_like=True, frozen=True, tag=1261):
    """Deletes a medium that nothing shows. Refused `not_found`, `conflict`."""

    owner: int
    media: int


class MakeTemporary(msgspec.Struct, array_like=True, frozen=True, tag=1262):
    """Has an uploaded medium deleted after UNUSED_MS, if nothing shows it then. Refused `not_found`."""

    owner: int
    media: int


class SetAlt(msgspec.Struct, array_like=True, frozen=True, tag=1264):
    """Describes a medium for the posts that get it from now on. Refused `not_found`, `invalid_field`."""

    owner: int
    media: int
    alt: Published


def own_medium(rows: Reader, owner: int, media_id: int) -> Media:
    """Raises Refused `not_found`."""
    medium = media_rows.get(rows, owner, media_id)
    if medium is None or is_held_medium(rows, media_id, medium):
        raise Refused("not_found", f"there is no medium {media_id}")
    return medium


def check_edit(medium: Media, edit: PhotoEdit) -> None:
    """Raises Refused `conflict` unless this is a ready, still photo of its owner, and `invalid_field`."""
    if not media_rows.is_photo(medium) or (medium.more or NO_MORE).animated or media_rows.is_apart(medium):
        raise Refused("conflict", "videos, animations, and photos of guests or messages cannot be edited")
    if medium.state != READY:
        raise Refused("conflict", f"the medium is {medium.state}; wait until it is ready")
    check_bounds(edit)


def check_bounds(edit: PhotoEdit) -> None:
    """Raises Refused `invalid_field`."""
    x, y, width, height = edit.crop
    if min(x, y) < 0 or min(width, height) < CROP_MIN or max(x + width, y + height) > WHOLE:
        raise Refused("invalid_field", "crop: want a part of the photo, at least 1 % of each edge")
    if not 0 <= edit.turns <= 3 or abs(edit.angle) > ANGLE_MAX:
        raise Refused("invalid_field", "rotate: want quarter turns, and up to 45 degrees to straighten")


def edit_photo(apply: Apply, command: EditPhoto) -> None:
    owner, edit = command.owner, command.edit
    require_active_user(apply, owner)
    medium = own_medium(apply, owner, command.media)
    check_edit(medium, edit)
    require_unlocked_medium(apply, medium)
    if command.checks is not None and command.checks.category and medium.avatar:
        raise Refused("conflict", "this part of the photo cannot be an avatar")
    after = replace(
        medium, width=command.width, height=command.height, placeholder=command.placeholder,
        variants=command.variants,
    )  # fmt: skip
    after = media_rows.with_more(
        after, edit=None if edit == PhotoEdit() else edit, focus=command.focus, derived=(),
        edition=(medium.more or NO_MORE).edition + 1,
    )  # fmt: skip
    write_variants(apply, owner, command.media, medium, after)
    findings.processed(apply, owner, command.media, after, command.checks)
    before = media_rows.edit_of(medium) or PhotoEdit()
    for post_id in after.posts:
        if people := PEOPLE_TAGS.get(apply, PeopleTagsKey(post_id)):
            tags = (_moved(tag, before, edit) if tag.media == command.media else tag for tag in people.tags)
            PEOPLE_TAGS.put(apply, PeopleTagsKey(post_id), replace(people, tags=tuple(tags)))
        post = POSTS.get(apply, PostKey(post_id))
        if is_for_readers(post) and story_of(post) is None:
            changes.announce(apply, changes.Edited(owner, post_id))  # apps and other servers have copies


def _moved(tag: PersonTag, before: PhotoEdit, after: PhotoEdit) -> PersonTag:
    """Return the tag on the same spot of the photo, or at the nearest edge. Straightening is left out,
    because sines may differ between machines."""
    left, top, width, height = before.crop
    x, y = left + tag.x * width // 100, top + tag.y * height // 100
    for _ in range((after.turns - before.turns) % 4):
        x, y = WHOLE - y, x
    left, top, width, height = after.crop
    x, y = (200 * (x - left) + width) // (2 * width), (200 * (y - top) + height) // (2 * height)
    return replace(tag, x=min(max(x, 0), 100), y=min(max(y, 0), 100))


def discard_medium(apply: Apply, command: DiscardMedium) -> None:
    medium = own_medium(apply, command.owner, command.media)
    if media_rows.is_used(medium):
        raise Refused("conflict", f"medium {command.media} is in use; delete what shows it")
    media_rows.delete_medium(apply, command.owner, command.media, medium)


def make_temporary(apply: Apply, command: MakeTemporary) -> None:
    medium = own_medium(apply, command.owner, command.media)
    if medium.expires_ms or media_rows.is_used(medium):
        return
    put_temporary(apply, command.owner, command.media, medium, medium)


def put_temporary(apply: Apply, owner: int, media_id: int, before: Media, after: Media) -> None:
    """Write an uploaded medium that is deleted UNUSED_MS from now, if nothing shows it then."""
    if before.expires_ms:
        UPLOAD_EXPIRIES.delete(apply, UploadExpiryKey(apply.partition, before.expires_ms, media_id))
    after = replace(after, expires_ms=apply.now + UNUSED_MS)
    key = UploadExpiryKey(apply.partition, after.expires_ms, media_id)
    UPLOAD_EXPIRIES.put(apply, key, UploadPromise(owner))
    media_rows.put(apply, owner, media_id, before, after)


def set_alt(apply: Apply, command: SetAlt) -> None:
    require_active_user(apply, command.owner)
    medium = own_medium(apply, command.owner, command.media)
    if media_rows.is_apart(medium):
        raise Refused("conflict", f"medium {command.media} belongs to a guest or a message")
    media_rows.check_text("alt", command.alt, media_rows.ALT_MAX)
    media_rows.put(apply, command.owner, command.media, medium, described(medium, command.alt))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    EditPhoto: edit_photo,
    DiscardMedium: discard_medium,
    MakeTemporary: make_temporary,
    SetAlt: set_alt,
}
