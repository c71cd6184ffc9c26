"""The JSON of guest links and of the photos that guests have added."""

from typing import Literal

import msgspec

from cluster.clock import now_ms
from node.features.posts.views import Renderer
from node.http.media_files import MODERATORS
from node.runtime.node import ReadNode
from node.social import media as media_rows
from node.social.guest_photos import HELD, SHOWN, GuestPhoto, photos_of
from node.social.keys import MediaKey
from node.social.people import rfc3339
from node.social.records import MEDIA, Media
from node.social.visibility import GUESTS
from storage.rows import Reader

State = Literal["shown", "waiting", "held", "processing", "failed"]


class GuestPhotoView(msgspec.Struct, frozen=True):
    id: str
    name: str  # as the guest typed it; may be empty
    added_at: str
    # "waiting": for the author of the post, who may accept it; "held": it is on a list of forbidden pictures.
    state: State  # others only get photos that are "shown"
    width: int
    height: int
    small_url: str | None
    large_url: str | None


def view_guest_photos(
    node: ReadNode, rows: Reader, post_id: int, author: int, viewer: int
) -> tuple[GuestPhotoView, ...]:
    """The photos that the viewer may see. The caller has checked access to the post. Their files are never
    public, so all URLs are signed."""
    found = photos_of(rows, post_id)
    if not found:
        return ()
    known = MEDIA.get_many(rows, [MediaKey(author, media_id) for media_id, _ in found])
    sees_all, now = viewer in (author, MODERATORS), now_ms()
    # Guests look for what they have just added.
    sees_new = viewer == GUESTS
    views = []
    for media_id, photo in found:
        medium = known.get(MediaKey(author, media_id))
        state = _state(photo, medium)
        is_new = state == "processing" and photo.state == SHOWN
        if medium is None or not (sees_all or state == SHOWN or (sees_new and is_new)):
            continue
        small = large = None
        if medium.variants and (state != HELD or viewer == MODERATORS):
            small, large = (
                node.get(Renderer).file_url(medium.variants[number].jpeg, "jpeg", viewer, True, now)
                for number in (1, 3)
            )
        views.append(
            GuestPhotoView(
                str(media_id), photo.name, rfc3339(photo.added_ms), state, medium.width, medium.height,
                small, large,
            )
        )  # fmt: skip
    return tuple(views)


def _state(photo: GuestPhoto, medium: Media | None) -> State:
    if medium is None or medium.state == media_rows.FAILED:
        return "failed"
    if photo.state == HELD:
        return "held"
    if medium.state != media_rows.READY:
        return "processing"
    return "shown" if photo.state == SHOWN else "waiting"
