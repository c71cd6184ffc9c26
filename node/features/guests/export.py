"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.album_access.rows import WAITING_PHOTOS, stored_album
from node.social import guest_links
from node.social.album_uses import UPLOAD_GUESTS, guest_of
from node.social.grids import TOP, upload_places
from node.social.guest_links import all_own_links
from node.social.guest_photos import GUEST_PHOTOS
from node.social.people import rfc3339
from node.social.sections import exclude, link, section
from storage.ids import time_of
from storage.rows import Reader


@section("guest_links", guest_links.GUEST_LINKS, own=True)
def links_for_guests(rows: Reader, user: int) -> Iterator[Any]:
    for link_id, guest_link in all_own_links(rows, user):
        of_album = stored_album(rows, guest_link.post) is not None
        yield {
            "post": link(guest_link.post) if guest_link.post and not of_album else None,
            **({"album": f"/albums/{guest_link.post}"} if of_album else {}),
            "password": bool(guest_link.password_hash),
            "may_add": guest_link.may_add,
            "may_download": guest_link.may_download,
            "made_at": rfc3339(guest_link.made_ms or time_of(link_id)),
            "expires_at": rfc3339(guest_link.expires_ms) if guest_link.expires_ms else None,
        }


@section("guest_uploads", UPLOAD_GUESTS, own=True)
def uploads_of_guests(rows: Reader, user: int) -> Iterator[Any]:
    """The guests who sent uploads, also those that wait or are in no album."""
    for _, post_id in upload_places(rows, user, TOP):
        if (guest := guest_of(rows, post_id)) is not None:
            yield {"post": link(post_id), "guest": guest}


exclude("in the documents of the posts", GUEST_PHOTOS)
exclude("which uploads of guests wait for an album; their files are with the posts", WAITING_PHOTOS)


exclude("an index of guest links", guest_links.LINKS_TO, guest_links.LINK_COUNTS)
