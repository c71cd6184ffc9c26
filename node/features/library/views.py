"""The photos of a library and the answers to changes, as the API shows them."""

from collections.abc import Callable
from itertools import islice
from typing import Final, Literal, NamedTuple

import msgspec

from cluster.clock import now_ms
from node.features.album_access.rows import Album, may_see
from node.features.album_access.tree_rows import seen_ancestors
from node.features.albums.views import AlbumPhotoFile, larger_files
from node.features.library import sheets
from node.features.library.finding import TOP, Catalogue, Filter, Place
from node.features.library.reads import Photo, guest_name, is_reusable, not_found, photos_among, time_taken
from node.features.library.viewers import Circle, Use, UseKind, Uses
from node.features.member_groups.audience_views import group_fields
from node.features.posts.choices import ALL_RIGHTS_RESERVED
from node.features.posts.video_views import VideoView
from node.features.posts.views import Renderer
from node.runtime.node import ReadNode
from node.social import media as media_rows
from node.social.audiences import NAMES, AudienceName, without_group
from node.social.custody import with_held
from node.social.media import NO_MORE, description_of
from node.social.people import rfc3339
from node.social.post_kinds import is_album_only
from node.social.post_states import why_hidden
from node.social.records import VARIANTS, PhotoFacts
from node.social.visibility import story_of
from storage.ids import time_of
from storage.rows import Reader

TILE: Final = slice(VARIANTS.index("medium"), VARIANTS.index("large"))

Facet = Literal["year", "upload_year", "camera", "lens", "keyword", "kind"]
TAGS: Final[dict[Facet, bytes]] = {
    "year": sheets.TAKEN_IN,
    "upload_year": sheets.UPLOADED_IN,
    "camera": sheets.CAMERA,
    "lens": sheets.LENS,
    "keyword": sheets.KEYWORD,
    "kind": sheets.KIND,
}


class EntryContests(NamedTuple):
    """Added by `contests`. Returns the id and the theme of the contest of a post and its author."""

    of_post: Callable[[Reader, int, int], tuple[int, str]]


class LibraryUse(msgspec.Struct, frozen=True):
    """A place that shows a photo, and who sees it there besides you."""

    kind: UseKind
    id: str  # of the post, story, album or contest
    title: str  # of an album that you may see, or of a contest
    audience: AudienceName  # of `of_owner`; "me" for a group, and for a contest, which has its own rules
    of_owner: bool = False  # the audience is that of the album's owner, who is somebody else
    members_only: bool = False  # "everyone" leaves out visitors
    group_id: str | None = None
    group_name: str | None = None
    contributors: int = 0
    guest_links: bool = False
    state: Literal["shown", "withheld", "trashed"] = "shown"  # withheld by moderators; a trashed album


class LibraryPhoto(msgspec.Struct, frozen=True):
    id: str  # of the medium
    post_id: str  # one of its posts or uploads
    kind: Literal["photo", "video"]
    state: Literal["ready", "processing"]
    width: int
    height: int
    files: tuple[AlbumPhotoFile, ...]  # from 320 pixels on; of a video: its poster
    video: VideoView | None
    name: str  # of the uploaded file
    caption: str  # of its first post that has one
    file_caption: str
    alt: str
    keywords: tuple[str, ...]  # published or not
    taken: str | None  # local time, or only its date, month or year
    uploaded_at: str
    camera: str
    lens: str
    license: str
    sensitive: bool
    guest: str | None  # the name, maybe empty, of the guest who sent it
    reusable: bool  # it can get into posts, albums, stories and contests
    uses: tuple[LibraryUse, ...]  # empty: only you see it


class LibraryPage(msgspec.Struct, frozen=True):
    photos: tuple[LibraryPhoto, ...]
    next_cursor: str | None


class LibraryIds(msgspec.Struct, frozen=True):
    media_ids: tuple[str, ...]
    next_cursor: str | None


class LibraryValueView(msgspec.Struct, frozen=True):
    value: str  # undated photos have the year "0000"
    count: int


class LibraryValues(msgspec.Struct, frozen=True):
    values: tuple[LibraryValueView, ...]
    next_cursor: str | None


def find_photos(
    catalogue: Catalogue, chosen: Filter, after: Place | None, limit: int
) -> tuple[list[Photo], Place | None]:
    """Return a page, and the place after which the next one begins."""
    found = list(islice(catalogue.find(chosen, after or TOP), limit + 1))
    return catalogue.load(found[:limit]), found[limit - 1].place if len(found) > limit else None


def require_photo(rows: Reader, user: int, media_id: int) -> Photo:
    """Raises Refused `not_found`."""
    for account in with_held(rows, user):
        if photo := photos_among(rows, account, [media_id]).get(media_id):
            return photo
    raise not_found(media_id)


def view_values(
    catalogue: Catalogue, facet: Facet, limit: int, begins: str = "", after: bytes | None = None
) -> tuple[tuple[LibraryValueView, ...], bytes | None]:
    """Return a page of the values that occur, and the tag after which the next one begins."""
    values = list(islice(catalogue.values(TAGS[facet], begins, after or b""), limit + 1))
    views = tuple(LibraryValueView(value.name, value.photos) for _, value in values[:limit])
    return views, values[limit - 1][0] if len(values) > limit else None


def view_photo(node: ReadNode, uses: Uses, photo: Photo, *, is_tile: bool = False) -> LibraryPhoto:
    """A tile has only one file, as WebP, no `guest`, and is not `reusable`: these cost most."""
    medium, more, posts = photo.medium, photo.medium.more or NO_MORE, photo.posts
    post_id, post = min(posts.items(), key=lambda entry: (bool(story_of(entry[1])), is_album_only(entry[1])))
    entry = next(entry for entry in post.media if entry.media == photo.id)
    renderer, now, user, facts = node.get(Renderer), now_ms(), uses.user, more.facts or PhotoFacts()

    def url(blob: bytes, extension: str) -> str:
        return renderer.file_url(blob, extension, user, not medium.shown, now)

    files = tuple(
        AlbumPhotoFile(
            size.width, size.height, url(size.webp, "webp"), "" if is_tile else url(size.jpeg, "jpeg")
        )
        for size in medium.variants[TILE if is_tile else slice(VARIANTS.index("small"), None)]
    )
    video, account = None, uses.account(user)
    if account and entry.variants and not media_rows.is_photo(medium):
        private = msgspec.structs.replace(account, private=True)  # for signed URLs
        video = renderer.view(post_id, post, private, user, False, now).media[post.media.index(entry)].video
    elif entry.variants and not (is_tile or story_of(post)):
        files += larger_files(renderer, post_id, post, entry, user, True, now)
    return LibraryPhoto(
        id=str(photo.id),
        post_id=str(post_id),
        kind="photo" if media_rows.is_photo(medium) else "video",
        state="ready" if files else "processing",
        width=medium.width,
        height=medium.height,
        files=files,
        video=video,
        name=more.name,
        caption=post.caption or next((other.caption for other in posts.values() if other.caption), ""),
        file_caption=description_of(more).caption,
        alt=entry.alt,
        keywords=media_rows.keywords_of(medium),
        taken=time_taken(photo) or None,
        uploaded_at=rfc3339(time_of(photo.id)),
        camera=facts.camera,
        lens=facts.lens,
        license=(post.more and post.more.license) or ALL_RIGHTS_RESERVED,
        sensitive=any(other.more and other.more.sensitive for other in posts.values()),
        guest=None if is_tile else guest_name(uses.rows, photo),
        reusable=not is_tile and photo.owner == user and is_reusable(uses.rows, photo),
        uses=view_uses(node, uses, photo),
    )


def view_uses(node: ReadNode, uses: Uses, photo: Photo) -> tuple[LibraryUse, ...]:
    """The uses of its copies count as the photo's own."""
    copy_ids = media_rows.copies_of(photo.medium)
    copies = photos_among(uses.rows, photo.owner, copy_ids).values() if copy_ids else ()
    return tuple(_view_use(node, uses, use) for each in (photo, *copies) for use in uses.of(each))


def _view_use(node: ReadNode, uses: Uses, use: Use) -> LibraryUse:
    rows, circle, album, place_id, title = uses.rows, use.circle, use.album, use.id, ""
    if use.kind == "contest":
        place_id, title = node.get(EntryContests).of_post(rows, use.post_id, uses.user)
    elif album and (album.owner == uses.user or (not album.trashed and may_see(rows, album, uses.user))):
        title = album.title
    state = "trashed" if album and album.trashed else "withheld" if why_hidden(use.post) else "shown"
    return msgspec.structs.replace(_seen_by(uses, circle, use.kind, place_id, title), state=state)


def view_album_choice(uses: Uses, album_id: int, album: Album) -> LibraryUse:
    """Return the use that a photo would get in the album. The title begins with those of the albums above."""
    rows, circle = uses.rows, uses.of_album(album_id, album)
    titles = [album.title, *(above.title for _, above in seen_ancestors(rows, album, uses.user))]
    return _seen_by(uses, circle, "album", album_id, " \u203a ".join(reversed(titles)))


def _seen_by(uses: Uses, circle: Circle, kind: UseKind, place_id: int, title: str) -> LibraryUse:
    return LibraryUse(
        kind, str(place_id), title, NAMES[without_group(circle.audience)],
        of_owner=circle.owner != uses.user, members_only=circle.is_for_members,
        contributors=len(circle.people - {uses.user}), guest_links=circle.has_guests,
        **group_fields(uses.rows, circle.audience, uses.user),
    )  # fmt: skip
