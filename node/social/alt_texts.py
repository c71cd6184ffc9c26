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

NEXT_POST: Final = "next"  # in place of an audience: the posts that show the text already do not count


def described(apply: Apply, medium: Media, alt: str) -> Media:
    """Return the medium with a text that its owner has chosen for the next post."""
    is_renewed = apply.level >= Level.VERSION_1_4 and alt and medium.posts
    return with_more(replace(medium, alt=alt), alt_for=NEXT_POST if is_renewed else None)


def is_described_again(medium: Media) -> bool:
    return (medium.more or NO_MORE).alt_for == NEXT_POST


def _audience(medium: Media) -> str | None:
    return None if is_described_again(medium) else (medium.more or NO_MORE).alt_for


def is_restricted(medium: Media) -> bool:
    return _audience(medium) not in (None, EVERYONE)


def alt_in(post: Post, medium: Media) -> str:
    """Return the text with which the medium joins a post. Anybody may see an upload in its album."""
    alt_for, audience = _audience(medium), EVERYONE if is_upload(post) else audience_of(post)
    return medium.alt if alt_for is None or not is_wider(audience, alt_for) else ""


def shown_in(apply: Apply, post: Post, medium: Media, alt: str) -> Media:
    """Return the medium after a post has got it with this text. A draft for everyone may still get a narrower
    audience, so it counts only when it is published."""
    audience = audience_of(post)
    return medium if is_draft(post) and audience == EVERYONE else shown_to(apply, audience, medium, alt)


def shown_to(apply: Apply, audience: str, medium: Media, alt: str) -> Media:
    alt_for = _audience(medium)
    is_new = alt and alt == medium.alt and (alt_for is None or is_wider(audience, alt_for))
    return with_more(medium, alt_for=audience) if is_new and apply.level >= Level.VERSION_1_4 else medium
