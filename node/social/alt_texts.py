"""Decides whether a new post gets the alt text of its medium.

The first post or album that shows the text sets its audience (`MediaMore.alt_for`). A post for more people
gets none, until the owner describes the medium again. Only from level 14 on.
"""

from typing import Final

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social.audiences import EVERYONE, audience_of, is_wider
from node.social.feature_levels import Level
from node.social.media import NO_MORE, with_more
from node.social.post_kinds import is_upload
from node.social.post_states import is_draft
from node.social.records import Media, Post

FILL_NUMBER: Final = 22  # of `node/features/albums/alt_text_commands.py`


def described(medium: Media, alt: str) -> Media:
    """Return the medium with a text that its owner has chosen for the next post."""
    return with_more(replace(medium, alt=alt), alt_for=None)


def is_restricted(medium: Media) -> bool:
    return (medium.more or NO_MORE).alt_for not in (None, EVERYONE)


def alt_in(post: Post, medium: Media) -> str:
    """Return the text with which the medium joins a post. Anybody may see an upload in its album."""
    alt_for, audience = (medium.more or NO_MORE).alt_for, EVERYONE if is_upload(post) else audience_of(post)
    return medium.alt if alt_for is None or not is_wider(audience, alt_for) else ""


def shown_in(apply: Apply, post: Post, medium: Media, alt: str) -> Media:
    """Return the medium after a post has got it with this text. A draft for everyone may still get a narrower
    audience, so it counts only when it is published."""
    audience = audience_of(post)
    return medium if is_draft(post) and audience == EVERYONE else shown_to(apply, audience, medium, alt)


def shown_to(apply: Apply, audience: str, medium: Media, alt: str) -> Media:
    alt_for = (medium.more or NO_MORE).alt_for
    is_new = alt and alt == medium.alt and (alt_for is None or is_wider(audience, alt_for))
    return with_more(medium, alt_for=audience) if is_new and apply.level >= Level.VERSION_1_4 else medium
