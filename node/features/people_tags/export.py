"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.album_access.reads import find_open_post
from node.features.people_tags.reads import approves_tags, people_in
from node.features.people_tags.rows import APPROVES_TAGS, MOVED_TAGS, TAG_PHOTOS, TAGGED, TagPhotosKey
from node.social import grids
from node.social.mentions import PEOPLE_TAGS
from node.social.sections import link, section
from storage.rows import Reader


@section("tagged", TAGGED, TAG_PHOTOS, own=True)
def tagged(rows: Reader, user: int) -> Iterator[Any]:
    for key, state in TAGGED.scan(rows, user):
        photos = TAG_PHOTOS.get(rows, TagPhotosKey(user, key.post))
        approved = {"approved_media_ids": list(map(str, photos.approved))} if photos else {}
        yield {"post": link(key.post), "state": state, **approved}


@section("tag_settings", APPROVES_TAGS, own=True)
def tag_settings(rows: Reader, user: int) -> Iterator[Any]:
    if approves_tags(rows, user):
        yield {"approve_first": True}


@section("people_in_posts", PEOPLE_TAGS, MOVED_TAGS, own=True)
def people_in_posts(rows: Reader, user: int) -> Iterator[Any]:
    for _, post_id in grids.places(rows, user, grids.TOP, own=True):
        post = find_open_post(rows, post_id, user)
        for tag in people_in(rows, post_id, post, user, lambda *_: "") if post else ():
            place = {"media_id": tag.media_id, "x": tag.x, "y": tag.y}
            yield {"post": link(post_id), "username": tag.user.username, "state": tag.state, **place}
