"""The posts that an author has pinned to their profile."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS, PostKey
from node.social.post_states import is_draft, is_trashed, why_hidden
from node.social.publication import is_imported
from node.social.records import POSTS
from node.social.visibility import find_post, require_own_post, require_published_post
from storage.keys import Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

PINS_MAX: Final = 3  # one row of the grid


class PinsKey(Key, kind=0x93, family=USER_ROWS):
    user: Id


class Pins(msgspec.Struct, array_like=True, frozen=True):
    posts: tuple[int, ...]  # the one that was pinned last first


PINS: Final = Table(PinsKey, Codec(Pins))


class PinPost(msgspec.Struct, array_like=True, frozen=True, tag=1320):
    """Sent to the post's partition. Refused `not_found`, `forbidden`, and `conflict` for a post that is not
    published or one too many."""

    actor: int
    post: int
    is_pinned: bool


def pinned(rows: Reader, author: int, viewer: int) -> list[int]:
    """Return the author's pinned posts that the viewer may see."""
    pins = PINS.get(rows, PinsKey(author))
    return [post for post in pins.posts if find_post(rows, post, viewer)][:PINS_MAX] if pins else []


def pin_post(apply: Apply, command: PinPost) -> None:
    author = command.actor
    own = require_own_post(apply, command.post, author)
    # Imported posts wait for their variants, long after their import has ended.
    is_coming = apply.level >= Level.CONSENT and is_imported(own) and not (is_draft(own) or why_hidden(own))
    posts = [post for post in pinned(apply, author, author) if post != command.post]
    earlier = PINS.get(apply, PinsKey(author)) or Pins(())
    trashed = [id for id in earlier.posts if (post := POSTS.get(apply, PostKey(id))) and is_trashed(post)]
    if command.is_pinned:
        if not is_coming:
            require_published_post(apply, command.post, author)
        if len(posts) >= PINS_MAX:
            raise Refused("conflict", f"you can pin at most {PINS_MAX} posts; unpin one first")
        posts.insert(0, command.post)
    posts += trashed[:PINS_MAX]  # They are pinned again if they return while there is room.
    if posts:
        PINS.put(apply, PinsKey(author), Pins(tuple(posts)))
    else:
        clear(apply, author)


def clear(apply: Apply, user: int) -> None:
    if PINS.has(apply, PinsKey(user)):
        PINS.delete(apply, PinsKey(user))


COMMANDS: Final[dict[type, Callable[..., Any]]] = {PinPost: pin_post}
