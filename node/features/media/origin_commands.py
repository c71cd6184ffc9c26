"""Where a medium came from: the name of its file, or the medium of which it is a copy. Only its owner's
library shows that."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.features.media.edit_commands import own_medium
from node.social import media as media_rows
from node.social.library_rows import mark_media
from node.social.media import NO_MORE, with_more

NAME_MAX: Final = 120  # characters of a file's name that are kept
COPIES_MAX: Final = 20  # that a medium lists; the library shows earlier ones by themselves


class NameMedium(msgspec.Struct, array_like=True, frozen=True, tag=3097):
    """A command and a message. A medium keeps its first name, and one that is absent is ignored."""

    owner: int
    media: int
    name: str


class LinkCopy(msgspec.Struct, array_like=True, frozen=True, tag=3098):
    """Notes that a story's or an entry's medium has the original of another one. Refused `not_found`."""

    owner: int
    source: int
    copy: int


def name_medium(apply: Apply, command: NameMedium) -> None:
    medium = media_rows.get(apply, command.owner, command.media)
    if medium is not None and command.name and not (medium.more or NO_MORE).name:
        named = with_more(medium, name=command.name[:NAME_MAX])
        media_rows.put(apply, command.owner, command.media, medium, named)


def medium_named(apply: Apply, _: int, message: NameMedium) -> None:
    name_medium(apply, message)


def link_copy(apply: Apply, command: LinkCopy) -> None:
    owner = command.owner
    source, copy = own_medium(apply, owner, command.source), own_medium(apply, owner, command.copy)
    more = source.more or NO_MORE
    if command.source < command.copy and not (copy.more or NO_MORE).source:
        left = [other for other in more.copies if media_rows.get(apply, owner, other)]
        copies = (*left, command.copy)[-COPIES_MAX:]
        mark_media(apply, owner, set(left) - set(copies))
        media_rows.put(apply, owner, command.source, source, with_more(source, copies=copies))
        media_rows.put(apply, owner, command.copy, copy, with_more(copy, source=command.source))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {NameMedium: name_medium, LinkCopy: link_copy}
MESSAGES: Final[dict[type, Callable[..., Any]]] = {NameMedium: medium_named}
