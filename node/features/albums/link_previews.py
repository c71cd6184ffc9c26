"""The picture that other sites show for a link to a public album, or to one of its photos.

The files of uploads have signed addresses, which expire. So this picture has an address of its own, and each
request for it checks that visitors still see the photo in the album.
"""

from collections.abc import Container

import msgspec

from node.features.album_access.reads import Listed, Shown, find_shown, in_albums
from node.features.album_access.rows import ALBUMS as STORED_ALBUMS
from node.features.album_access.rows import may_see
from node.features.albums.page_parts import ALBUMS
from node.features.albums.tree_reads import tree_cover
from node.features.albums.views import is_sensitive
from node.runtime.node import ReadNode
from node.runtime.site_settings import MEMBERS
from node.social.album_uses import AlbumKey
from node.social.visibility import NOBODY
from node.web.rendering import OpenGraph, shortened
from storage.rows import Reader


def preview_path(album_id: int, media_id: int) -> str:
    return f"{ALBUMS}/{album_id}/{media_id}/preview.jpg"


def _is_public(node: ReadNode, rows: Reader, listed: Listed) -> bool:
    return node.site.view().readers != MEMBERS and may_see(rows, listed[1], NOBODY)


def previewed(node: ReadNode, rows: Reader, album_id: int, media_id: int) -> Shown | None:
    """Other sites cannot cover a sensitive photo, so it has no preview."""
    album = STORED_ALBUMS.get(rows, AlbumKey(album_id))
    if album is None or not _is_public(node, rows, (album_id, album)):
        return None
    shown = find_shown(rows, (album_id, album), media_id, NOBODY)
    return shown if shown and shown.medium.variants and not is_sensitive(rows, shown.post) else None


def public_place(
    node: ReadNode, rows: Reader, post_id: int, media_ids: Container[int]
) -> tuple[int, int] | None:
    """Return an album in which visitors see one of these photos of a post, and that photo."""
    photos = in_albums(rows, post_id, NOBODY) if node.site.view().readers != MEMBERS else ()
    places = ((album_id, shown.medium.media) for (album_id, _), shown in photos)
    return next((place for place in places if place[1] in media_ids), None)


def with_preview(
    node: ReadNode, rows: Reader, base: str, graph: OpenGraph, album_id: int, media_id: int
) -> OpenGraph:
    """Add the picture, if the photo has one."""
    if (shown := previewed(node, rows, album_id, media_id)) is None:
        return graph
    size, url = shown.medium.variants[-1], base + preview_path(album_id, media_id)
    return msgspec.structs.replace(
        graph, image=url, width=size.width, height=size.height, alt=shown.medium.alt
    )


def graph_of_album(node: ReadNode, rows: Reader, base: str, listed: Listed, viewer: int) -> OpenGraph | None:
    """Return None unless the album is public. The cover is the viewer's, who may be blocked from another."""
    if not _is_public(node, rows, listed):
        return None
    album_id, album = listed
    graph = OpenGraph("article", album.title, shortened(album.text), f"{base}{ALBUMS}/{album_id}")
    cover = tree_cover(rows, listed, viewer)
    return with_preview(node, rows, base, graph, cover[0], cover[1].media) if cover else graph
