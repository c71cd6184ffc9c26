"""Copies a guest's photo for a custodian, if its former account uses it elsewhere too.

A copy refers to the same blobs, so it takes no further space on disk. Only from level 14 on.
"""

from msgspec.structs import replace

from cluster.partition.apply import Apply
from node.features.posts.copy_rows import copy_choices
from node.social import checked_media, grids, media, publication
from node.social.album_uses import UPLOAD_GUESTS, UploadGuestKey, guest_of
from node.social.audiences import ME
from node.social.checked_media import TO_CLASSIFY, ToClassifyKey
from node.social.encodings import encoding
from node.social.keys import EncodingKey, ImportKey, PostKey
from node.social.media import NO_MORE, STORED
from node.social.media_jobs import make_job
from node.social.medium_uses import end_uses
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey
from node.social.records import ENCODINGS, IMPORTS, POSTS, Media, Post, PostOf
from node.social.visibility import require_active_user


def separate_upload(apply: Apply, post_id: int, former: int, medium: Media) -> int:
    """Give an upload that has just passed to a custodian a copy of its medium, and return that."""
    post = POSTS.get(apply, PostKey(post_id))
    assert post is not None
    [entry] = post.media
    copy_id, _ = _copy_medium(apply, entry.media, replace(medium, posts=(post_id,)), post.author)
    POSTS.put(apply, PostKey(post_id), replace(post, media=(replace(entry, media=copy_id),)))
    if people := PEOPLE_TAGS.get(apply, PeopleTagsKey(post_id)):
        tags = tuple(replace(tag, media=copy_id) for tag in people.tags)
        PEOPLE_TAGS.put(apply, PeopleTagsKey(post_id), replace(people, tags=tags))
    end_uses(apply, former, post_id, [entry.media], "deletes")
    return copy_id


def copy_upload(apply: Apply, model_id: int, model: Post, medium: Media, custodian: int) -> tuple[int, int]:
    """Return a new upload like one that is shown elsewhere too, and its medium."""
    assert model.more is not None
    [entry] = model.media
    media_id, copy = _copy_medium(apply, entry.media, replace(medium, posts=()), custodian)
    grids.start(apply)
    post_id, more = apply.mint(), replace(model.more, audience=ME)
    IMPORTS.put(apply, ImportKey(custodian, more.imported), PostOf(post_id))
    UPLOAD_GUESTS.put(apply, UploadGuestKey(post_id), guest_of(apply, model_id) or "")
    new = publication.pending_post(
        author=custodian, caption=model.caption, location=model.location, hashtags=model.hashtags,
        created_ms=model.created_ms, more=more,
    )  # fmt: skip
    album: publication.Album = {media_id: (copy, replace(copy, alt=entry.alt))}
    publication.add_post(apply, require_active_user(apply, custodian), post_id, new, album)
    media.put(apply, custodian, media_id, copy, replace(album[media_id][1], alt=""))
    copy_choices(apply, model_id, post_id, medium.posts, with_texts=bool(model.caption))
    return post_id, media_id


def _copy_medium(apply: Apply, media_id: int, medium: Media, custodian: int) -> tuple[int, Media]:
    copy_id, video = apply.mint(), (medium.more or NO_MORE).video
    copy = media.with_more(
        replace(medium, avatar=False, avatar_public=False, shown=False),
        source=0, copies=(), retracted=None, video=video and replace(video, early=None),
    )  # fmt: skip
    media.put(apply, custodian, copy_id, None, copy)
    media.add_bytes(apply, custodian, copy.size)
    if copy.state == STORED:
        make_job(apply, custodian, copy_id)
    if unfinished := encoding(apply, media_id):  # Its current step begins again.
        again = replace(unfinished, owner=custodian, recorded=0, failures=())
        ENCODINGS.put(apply, EncodingKey(apply.partition, copy_id), again)
    if TO_CLASSIFY.has(apply, ToClassifyKey(apply.partition, media_id)):
        checked_media.request(apply, copy_id, custodian)
    return copy_id, copy
