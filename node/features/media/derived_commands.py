"""Files that are made from an original after its variants: larger sizes, other formats, and variants with new
settings.

Any node may make a file, even two nodes at the same time. It stores and references the blob, as for variants,
and then reports it to the partition of the medium's owner. The first report counts. A blob that loses is
referenced by no medium, so it is deleted after a day.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts import commands as accounts
from node.social import media as media_rows
from node.social.keys import UserKey
from node.social.media import NO_MORE, ORIGINAL, READY, replace
from node.social.media_jobs import found_out
from node.social.publication import update_ready
from node.social.records import USERS, VARIANTS, Avatar, DerivedBlob, Media, MediaMore, VariantPair

DERIVED_MAX: Final = 16  # of a medium; there are eleven names


class AddDerived(msgspec.Struct, array_like=True, frozen=True, tag=190):
    """Adds files to a ready medium. They are stored and referenced in the partitions of their hashes. Refused
    `not_found`, `conflict` if the medium was edited meanwhile."""

    owner: int
    media: int
    original: bytes  # from which the files were made: `media.source_of`
    files: tuple[DerivedBlob, ...]


class ReplaceVariants(msgspec.Struct, array_like=True, frozen=True, tag=191):
    """Replaces the variants of a ready medium, which were made again. Larger sizes and other formats are
    removed, and made again on request. Refused like `AddDerived`."""

    owner: int
    media: int
    original: bytes
    placeholder: str
    variants: tuple[VariantPair, ...]  # in the order of VARIANTS
    more: MediaMore  # what the worker found out
    raw_type: str = ""  # as in `CompleteJob`


def add_derived(apply: Apply, command: AddDerived) -> None:
    medium = _ready(apply, command.owner, command.media, command.original)
    held = (medium.more or NO_MORE).derived
    names = {file.name for file in held}
    new = tuple(file for file in command.files if file.name not in names)
    if len(held) + len(new) > DERIVED_MAX:
        raise Refused("invalid_field", f"files: a medium has at most {DERIVED_MAX}")
    if new:
        after = media_rows.with_more(medium, derived=held + new)
        update_ready(apply, command.owner, command.media, medium, after)


def replace_variants(apply: Apply, command: ReplaceVariants) -> None:
    owner, media_id = command.owner, command.media
    medium = _ready(apply, owner, media_id, command.original)
    if len(command.variants) != len(VARIANTS):
        raise Refused("invalid_field", f"variants: {len(command.variants)}, want {', '.join(VARIANTS)}")
    derived = tuple(file for file in (medium.more or NO_MORE).derived if file.name == ORIGINAL)
    mime = command.raw_type or medium.type
    after = replace(medium, variants=command.variants, placeholder=command.placeholder, type=mime)
    after = media_rows.with_more(after, **{**found_out(command.more), "derived": derived})
    write_variants(apply, owner, media_id, medium, after)


def write_variants(apply: Apply, owner: int, media_id: int, medium: Media, after: Media) -> None:
    """Write a medium with other variants, and the posts and the avatar that show it."""
    update_ready(apply, owner, media_id, medium, after)
    user = USERS.get(apply, UserKey(owner))
    if medium.avatar and user is not None:
        thumbnail = after.variants[0]
        avatar = Avatar(media_id, thumbnail.webp, thumbnail.jpeg)
        accounts.put(apply, owner, user, replace(user, avatar=avatar))


def _ready(apply: Apply, owner: int, media_id: int, original: bytes) -> Media:
    medium = media_rows.get(apply, owner, media_id)
    if medium is None:
        raise Refused("not_found", f"there is no medium {media_id}")
    if medium.state != READY or media_rows.source_of(medium) != original:
        raise Refused("conflict", f"medium {media_id} is {medium.state}, or has another original")
    return medium


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AddDerived: add_derived, ReplaceVariants: replace_variants}
