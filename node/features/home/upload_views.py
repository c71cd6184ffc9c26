"""A user's uploads that only albums show. They outlast their albums and use space, so they have a list."""

from typing import Final

from node.features.posts.reads import load_posts
from node.features.posts.viewing import view_posts
from node.features.posts.views import PostView
from node.runtime.node import ReadNode
from node.social.album_uses import ALBUM_USES, is_album
from node.social.entry_photos import entered_in
from node.social.grids import TOP, Place, upload_places
from storage.rows import Reader

PASSED_MAX: Final = 5000  # a full album for one page; then it ends short, with a cursor


def list_name(*, unused: bool) -> str:
    return "album-uploads/unused" if unused else "album-uploads"


def _is_in_album(rows: Reader, post_id: int) -> bool:
    """Uploads still name an album that is in the trash."""
    return any(is_album(rows, use.album) for use, _ in ALBUM_USES.scan(rows, post_id))


def uploads_page(
    node: ReadNode, rows: Reader, user: int, after: Place | None, limit: int, *, unused: bool
) -> tuple[tuple[PostView, ...], Place | None]:
    """Return the latest uploads, and where the next page begins. `unused`: only those in no album
    and no contest."""
    post_ids: list[int] = []
    last = None
    for passed, (place, post_id) in enumerate(upload_places(rows, user, after or TOP)):
        if len(post_ids) == limit or passed == PASSED_MAX:
            break
        last = place
        if not unused or not (_is_in_album(rows, post_id) or entered_in(rows, post_id)):
            post_ids.append(post_id)
    else:
        last = None
    return tuple(view_posts(node, rows, user, load_posts(rows, post_ids, user))), last
