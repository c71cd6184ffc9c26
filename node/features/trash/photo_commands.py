"""Returns a photo from the trash to the post that it has left (`node/social/former_places.py`)."""

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.posts.commands import ALBUM_MAX, begin_deletion
from node.features.trash.post_commands import restore_post
from node.social import album_uses, changes, guest_links, legal_copies, publication
from node.social import media as media_rows
from node.social.audiences import is_wider
from node.social.former_places import FORMER_PLACES, FormerPlace, FormerPlaceKey, with_photo
from node.social.keys import PostKey, UserKey
from node.social.legal_rows import CHANGED
from node.social.library_rows import mark_post
from node.social.media import POSTS_PER_MEDIUM_MAX, READY
from node.social.medium_uses import reach_of_post, texts_of
from node.social.post_states import is_deleted, is_draft, is_trashed, why_hidden
from node.social.publication import NO_POST_MORE, published_keywords, with_keywords, with_post_more
from node.social.records import POSTS, USERS, Post
from storage.rows import Reader


def restore_photo(apply: Apply, upload_id: int, upload: Post) -> None:
    """The upload ends, unless the photo returns only to the library, or to a post that is in the trash."""
    more = upload.more or NO_POST_MORE
    if found := find_return(apply, upload_id, upload):
        key, place, post = found
        _put_back(apply, key, place, post, upload)
        if not is_trashed(post):
            return begin_deletion(apply, upload_id, upload)
    album_uses.give_up_place(apply, upload_id, upload)
    private = with_post_more(upload, replace(more, taken_from=0, keywords=()))
    return restore_post(apply, upload_id, private, with_links=False)


def find_return(
    rows: Reader, upload_id: int, upload: Post
) -> tuple[FormerPlaceKey, FormerPlace, Post] | None:
    """Return where the photo of a trashed upload goes if it is restored now; None for the library."""
    if not (upload.more and upload.more.taken_from):
        return None
    key = FormerPlaceKey(upload.more.taken_from, upload.media[0].media)
    place, post = FORMER_PLACES.get(rows, key), POSTS.get(rows, PostKey(key.post))
    if place and post and place.upload == upload_id and _may_return(rows, key, place, post, upload):
        return key, place, post
    return None


def _may_return(rows: Reader, key: FormerPlaceKey, place: FormerPlace, post: Post, upload: Post) -> bool:
    """The photo stays out of a post that more people see by now, that has lost its cover, or that moderators
    withhold. It also stays out of an upload whose new texts its albums would show."""
    medium = media_rows.get(rows, upload.author, key.media)
    if medium is None or medium.state != READY or len(medium.posts) >= POSTS_PER_MEDIUM_MAX:
        return False
    others = POSTS.get_many(rows, [PostKey(post_id) for post_id in medium.posts]).values()
    if is_deleted(post) or any(map(why_hidden, (post, *others))):
        return False
    if (upload.more or NO_POST_MORE).sensitive and not (post.more or NO_POST_MORE).sensitive:
        return False
    uses = album_uses.ALBUM_USES.scan(rows, key.post)
    if texts_of(post) != place.texts and any(use.media == key.media for use, _ in uses):
        return False
    has_new_links = any(link > place.upload for link, _ in guest_links.links_to(rows, post.author, key.post))
    is_widened = has_new_links or is_wider(reach_of_post(post), place.audience)
    return post.author == upload.author and len(post.media) < ALBUM_MAX and not is_widened


def _put_back(apply: Apply, key: FormerPlaceKey, place: FormerPlace, post: Post, upload: Post) -> None:
    legal_copies.keep_post(apply, key.post, post, CHANGED)
    album: publication.Album = {}
    for media_id in with_photo([entry.media for entry in post.media], key.media, place):
        medium = media_rows.get(apply, post.author, media_id)
        assert medium is not None
        is_back = media_id == key.media
        album[media_id] = medium, replace(medium, posts=(*medium.posts, key.post)) if is_back else medium
    post = replace(post, media=(*post.media, *upload.media), edited_ms=0 if is_draft(post) else apply.now)
    post = with_keywords(post, published_keywords(post) | published_keywords(upload))
    post = publication.change_media(apply, USERS.get(apply, UserKey(post.author)), key.post, post, album)
    album_uses.follow_photos(apply, key.post, added=[key.media])
    mark_post(apply, post)
    if post.published:
        changes.announce(apply, changes.Edited(post.author, key.post))
