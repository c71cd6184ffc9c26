"""Decides from the present rows which photos a viewer may find by their vectors."""

from typing import NamedTuple

from cluster.partition.commands import Refused
from node.features.album_access.reads import in_albums, is_listed, require_open_post
from node.features.album_access.rows import require_album
from node.features.discovery.picture_results import PictureFilter
from node.features.feeds.tag_rule_commands import BANNED, rule_of
from node.features.picture_search.jobs import Hit
from node.social import media as media_rows
from node.social.album_uses import guest_of
from node.social.keys import PostKey
from node.social.picture_vectors import (
    PICTURE_VECTORS,
    PictureVector,
    PictureVectorKey,
    allows_picture_search,
    gets_vectors,
)
from node.social.post_kinds import is_album_only, is_upload
from node.social.records import POSTS, Post
from node.social.visibility import account_access, find_post, muted, user_not_found
from storage.rows import Reader


class VisibleHit(NamedTuple):
    """This is part of the peer protocol."""

    hit: Hit
    post_id: int
    album_id: int  # 0: the post itself shows the photo


def require_filter(rows: Reader, within: PictureFilter, viewer: int) -> None:
    """Raise Refused `not_found` for a hidden album or account. Private accounts may have visible uploads."""
    if within.album_id is not None:
        require_album(rows, within.album_id, viewer)
    if within.user_id is not None and not account_access(rows, within.user_id, viewer).account:
        raise user_not_found(within.user_id)


def example_vector(
    rows: Reader, post_id: int, media_id: int | None, viewer: int
) -> tuple[int, PictureVector | None]:
    """Return a visible photo, by default the post's first, and its vector. Raises Refused `not_found`."""
    post = require_open_post(rows, post_id, viewer)
    media = next((entry.media for entry in post.media if media_id in (None, entry.media)), None)
    if media is None:
        raise Refused("not_found", f"post {post_id} has no such photo")
    vector = PICTURE_VECTORS.get(rows, PictureVectorKey(post.author, media))
    is_usable = allows_picture_search(rows, post.author) and gets_vectors(rows, post_id, post)
    return media, vector if is_usable else None


def find_visible(rows: Reader, hit: Hit, within: PictureFilter, viewer: int) -> VisibleHit | None:
    """Return the hit with the newest post in which the viewer may find it, or None."""
    medium = media_rows.get(rows, hit.owner, hit.media)
    for post_id in sorted(medium.posts, reverse=True) if medium else ():
        if visible := find_in_post(rows, hit, post_id, within, viewer):
            return visible
    return None


def find_in_post(
    rows: Reader, hit: Hit, post_id: int, within: PictureFilter, viewer: int
) -> VisibleHit | None:
    """Mutes and banned hashtags hide what comes unasked, so they do not apply in an album or among a person's
    photos. A guest's upload is a post of the album's owner, even before it is accepted."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or all(entry.media != hit.media for entry in post.media):
        return None
    album_id = _showing_album(rows, post_id, post, hit.media, within, viewer)
    if not album_id and (within.album_id is not None or find_post(rows, post_id, viewer) is None):
        return None
    is_site_wide, is_from_guest = within == PictureFilter(), guest_of(rows, post_id) is not None
    # All are read before the decision, so that one round fetches their rows.
    objections = (
        not gets_vectors(rows, post_id, post),
        not allows_picture_search(rows, post.author),
        is_site_wide and muted(rows, viewer, [post.author]),
        is_from_guest and (within.user_id is not None or (not album_id and is_album_only(post))),
        is_site_wide and BANNED in [rule_of(rows, tag) for tag in post.hashtags],
    )
    return None if any(objections) else VisibleHit(hit, post_id, album_id)


def _showing_album(
    rows: Reader, post_id: int, post: Post, media: int, within: PictureFilter, viewer: int
) -> int:
    """Return the album through which the viewer may find the photo, or 0."""
    only = () if within.album_id is None else (within.album_id,)
    for (album_id, _), shown in in_albums(rows, post_id, viewer, *only) if only or is_upload(post) else ():
        if shown.medium.media == media and (only or is_listed(rows, album_id, shown.photo)):
            return album_id
    return 0
