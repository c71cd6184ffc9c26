"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social import guest_links
from node.social.guest_photos import GUEST_PHOTOS
from node.social.people import rfc3339
from node.social.sections import exclude, link, section
from storage.rows import Reader


@section("guest_links", guest_links.GUEST_LINKS, own=True)
def links_for_guests(rows: Reader, user: int) -> Iterator[Any]:
    for _, one in guest_links.links_of(rows, user):
        yield {
            "post": link(one.post) if one.post else None,
            "password": bool(one.password_hash),
            "may_add": one.may_add,
            "may_download": one.may_download,
            "made_at": rfc3339(one.made_ms),
            "expires_at": rfc3339(one.expires_ms) if one.expires_ms else None,
        }


exclude("in the documents of the posts", GUEST_PHOTOS)
