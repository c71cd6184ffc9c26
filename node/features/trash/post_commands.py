"""Moves posts into the trash and back, and tells their albums. `commands.py` decides who may do so."""

from collections import defaultdict
from collections.abc import Callable
from itertools import islice
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.social import grids, guest_links, guest_photos, media, publication, trash_rows
from node.social.album_uses import ALBUM_USES, AlbumPhotosTrashed, AlbumUseKey, is_in_trash
from node.social.feature_levels import Level
from node.social.keys import DraftKey, PostKey, UnfinishedKey, UserKey
from node.social.library_rows import mark_post
from node.social.post_states import is_deleted, is_draft, is_trashed, trash_stamp, why_hidden
from node.social.publication import COMPLETE, NO_POST_MORE, with_post_more
from node.social.records import DRAFTS, POSTS, UNFINISHED, USERS, Post
from node.social.space_sums import outdate_sums
from node.social.state_machine import encode
from node.social.trash_rows import TrashEntry
from storage.ids import partition_of
from storage.rows import PRESENT

USES_AT_ONCE: Final = 200  # places in albums; at most a message, which is two changes, for each
PHOTOS_PER_MESSAGE: Final = 50  # up to fourteen changes each


class TellAlbums(msgspec.Struct, array_like=True, frozen=True, tag=3093):
    """Work: tell the albums of these posts whether each is in the trash by then."""

    posts: tuple[int, ...]
    after: tuple[int, int] = (0, 0)  # the album and medium up to which those of the first post know it


def trash_post(apply: Apply, post_id: int, post: Post) -> None:
    """Take a post out of all lists. It remembers its place, or the time at which it is to be published."""
    added = (
        media.get(apply, post.author, media_id) for media_id, _ in guest_photos.photos_of(apply, post_id)
    )
    of_guests = sum(map(media.stored_bytes, added))
    stamp = trash_rows.add(apply, post.author, TrashEntry(post_id, size=of_guests, of_guests=of_guests))
    publication.unlist(apply, post_id, post)
    more = post.more or NO_POST_MORE
    more = replace(more, trashed=stamp, place=more.place or post.published)
    if apply.level < Level.VERSION_1_4:
        more = replace(more, publish_at_ms=0)
    trashed = replace(post, published=0, more=more)
    POSTS.put(apply, PostKey(post_id), trashed)
    _recount(apply, trashed)
    media.update_shown(apply, trashed)


def _recount(apply: Apply, post: Post) -> None:
    media_ids = [entry.media for entry in post.media]
    outdate_sums(apply, post.author, media_ids)
    mark_post(apply, post)
    own = (media.get(apply, post.author, media_id) for media_id in media_ids)
    media.recount_trash(apply, {medium.posts[0] for medium in own if medium and medium.posts})


def restore_post(apply: Apply, post_id: int, post: Post, *, with_links: bool) -> None:
    """Put a post back into its lists. One that moderators hide stays hidden, and one that has missed its time
    becomes a plain draft."""
    more = replace(post.more or NO_POST_MORE, trashed=0)
    if more.publish_at_ms <= apply.now:
        more = replace(more, publish_at_ms=0)
    trash_rows.remove(apply, post.author, trash_stamp(post))
    if not with_links:
        guest_links.forget_post(apply, post.author, post_id)
    post = with_post_more(post, more if why_hidden(post) else replace(more, place=0))
    POSTS.put(apply, PostKey(post_id), post)
    _recount(apply, post)
    if is_draft(post):
        DRAFTS.put(apply, DraftKey(post.author, post_id), PRESENT)
        publication.schedule(apply, post_id, NO_POST_MORE, more)
    elif why_hidden(post) or post.status != COMPLETE:
        UNFINISHED.put(apply, UnfinishedKey(post.author, post_id), PRESENT)
        grids.add_withdrawn(apply, post_id, post)
    else:
        user = USERS.get(apply, UserKey(post.author))
        publication.show_again(apply, user, post_id, post, more.place, notifies=False)


def tell_albums(apply: Apply, work: TellAlbums) -> TellAlbums | None:
    """The photos of one album share messages, because each message rewrites its order."""
    photos, room, rest = defaultdict[tuple[int, bool], list[tuple[int, int]]](list), USES_AT_ONCE, None
    for number, post_id in enumerate(work.posts):
        post = POSTS.get(apply, PostKey(post_id))
        if post is None or is_deleted(post):
            continue
        beyond = AlbumUseKey(post_id, *(work.after if number == 0 else (0, 0)))
        uses = [use for use, _ in islice(ALBUM_USES.scan(apply, post_id, beyond=beyond), room)]
        for use in uses:
            is_aside = is_in_trash(post, use.media) if apply.level >= Level.VERSION_1_4 else is_trashed(post)
            photos[use.album, is_aside].append((post_id, use.media))
        if not (room := room - len(uses)):
            rest = TellAlbums(work.posts[number:], (uses[-1].album, uses[-1].media))
            break
    for (album_id, is_aside), changed in photos.items():
        for at in range(0, len(changed), PHOTOS_PER_MESSAGE):
            message = AlbumPhotosTrashed(album_id, tuple(changed[at : at + PHOTOS_PER_MESSAGE]), is_aside)
            apply.send(partition_of(album_id), encode(message))
    return rest


WORK: Final[dict[type, Callable[..., Any]]] = {TellAlbums: tell_albums}
