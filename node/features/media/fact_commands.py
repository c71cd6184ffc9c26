"""The facts of a photo as its owner corrects them. They replace those from the file, which is read only
once."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.edit_commands import own_medium
from node.social import changes, legal_copies
from node.social import media as media_rows
from node.social.keys import PostKey
from node.social.legal_rows import CHANGED
from node.social.media import NO_MORE, READY, replace
from node.social.publication import update_ready
from node.social.records import POSTS, Media, PhotoFacts
from node.social.visibility import require_active_user, story_of


class SetFacts(msgspec.Struct, array_like=True, frozen=True, tag=2550):
    """Sets or clears the facts with these names. The proposer has checked the values (`typed_facts.py`).
    Refused `not_found`, and as by `editable_facts`."""

    owner: int
    media: int
    names: tuple[str, ...]
    facts: PhotoFacts


def editable_facts(medium: Media) -> PhotoFacts:
    """Raises Refused `conflict` unless this is a ready photo of its owner."""
    if not media_rows.is_photo(medium) or media_rows.is_apart(medium):
        raise Refused("conflict", "videos, and photos of guests or messages have no details to edit")
    if medium.state != READY:
        raise Refused("conflict", f"the medium is {medium.state}; wait until it is ready")
    return (medium.more or NO_MORE).facts or PhotoFacts()


def set_facts(apply: Apply, command: SetFacts) -> None:
    owner = command.owner
    require_active_user(apply, owner)
    medium = own_medium(apply, owner, command.media)
    values = {
        name: value for name, value in msgspec.structs.asdict(command.facts).items() if name in command.names
    }
    editable_facts(medium)
    write_facts(apply, owner, command.media, medium, values)


def write_facts(apply: Apply, owner: int, media_id: int, medium: Media, values: dict[str, Any]) -> None:
    """Change facts of a ready medium, and the posts that show them."""
    values["typed"] = tuple(sorted({*values, *media_rows.typed_facts_of(medium)}))
    if "taken" in values:
        values["exact_time"] = None
    facts = (medium.more or NO_MORE).facts or PhotoFacts()
    after = media_rows.with_more(medium, facts=replace(facts, **values))
    posts_before = {post_id: POSTS.get(apply, PostKey(post_id)) for post_id in medium.posts}
    update_ready(apply, owner, media_id, medium, after)
    for post_id, before in posts_before.items():
        post = POSTS.get(apply, PostKey(post_id))
        if post is None or before is None or post == before:
            continue
        legal_copies.keep_facts(apply, post_id, before, CHANGED)
        if post.published and story_of(post) is None:
            POSTS.put(apply, PostKey(post_id), replace(post, edited_ms=apply.now))
            changes.announce(apply, changes.Edited(owner, post_id))  # apps and other servers have copies


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {SetFacts: set_facts}
