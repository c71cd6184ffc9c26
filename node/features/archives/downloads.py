"""Which files a reader gets who downloads a post or a profile; pure.

Authors get their originals. Others get the originals without private data, if the post offers them, and
otherwise the large JPEG; from an album, the largest one.
"""

from collections.abc import Iterable, Iterator
from datetime import datetime
from itertools import islice, takewhile
from typing import Final, NamedTuple

from node.features.archives.bundle import BundledFile
from node.features.archives.documents import EXTENSIONS
from node.features.media.derived_queue import Photo
from node.features.media.described_files import DescribedFile, description_for
from node.features.media.rights_commands import require_download
from node.features.posts.guest_consent_rows import is_given_for
from node.social import blob_references, grids
from node.social import media as media_rows
from node.social.audiences import audience_of
from node.social.guest_photos import HELD, SHOWN, photos_of
from node.social.held_uploads import is_held_upload
from node.social.keys import MediaKey, PostKey, UserKey
from node.social.media import ORIGINAL, is_photo
from node.social.people import rfc3339
from node.social.photo_sizes import LARGER, exact_size
from node.social.post_states import is_gone
from node.social.records import MEDIA, POSTS, USERS, Media, Post
from node.social.validation import DAY_MS
from node.social.visibility import audiences, is_addressed, offers_originals, require_access
from storage.part_list import Part
from storage.rows import Reader

LARGE: Final = -1  # the index of the largest variant
ZIP: Final = "application/zip"
ANY_FILE: Final = "*/*"  # a photo or video is sent with its own media type
IDS_CHARACTERS_MAX: Final = 7000  # 350 ids; proxies usually limit a URL to 8 KB
POSTS_MAX: Final = 1000  # in one file: up to 20,000 files, each with 300 bytes of memory


class DownloadItem(NamedTuple):
    """A photo or video that belongs into the download."""

    name: str  # without extension
    photo: Photo
    medium: Media
    offers_original: bool
    is_full_size: bool = False
    joined: BundledFile | None = None  # a video that has no ordinary file
    description: bytes = b""  # the XMP that a JPEG file gets, unless it is its owner's original


def profile_posts(rows: Reader, user: int, viewer: int, year: int | None = None) -> Iterator[tuple[int, int]]:
    """Yield the years and ids of a profile's posts for the viewer, the latest first. Raises Refused."""
    require_access(rows, user, viewer)
    require_download(rows, user, viewer)
    places = grids.places(rows, user, grids.year_end(year) if year else grids.TOP, own=False)
    dated = ((datetime.fromordinal(1 + place.at_ms // DAY_MS).year, post_id) for place, post_id in places)
    of_year, addressed = (
        takewhile(lambda entry: year in (None, entry[0]), dated),
        audiences(rows, user, viewer),
    )
    while batch := list(islice(of_year, POSTS_MAX)):
        posts = POSTS.get_many(rows, [PostKey(post_id) for _, post_id in batch]) if viewer != user else {}
        hidden = {key.post for key, post in posts.items() if audience_of(post) not in addressed}
        yield from (entry for entry in batch if entry[1] not in hidden)


def year_parts(posts: Iterable[tuple[int, int]]) -> dict[int, list[list[int]]]:
    """Split `profile_posts` into the files of each year. The first has the earliest posts, so that a new post
    changes only the last."""
    by_year: dict[int, list[int]] = {}
    for year, post_id in posts:
        by_year.setdefault(year, []).append(post_id)
    return {
        year: [ids[max(0, end - POSTS_MAX) : end] for end in range(len(ids), 0, -POSTS_MAX)]
        for year, ids in by_year.items()
    }


def download_items(
    rows: Reader, posts: Iterable[int], viewer: int, *, guests: bool
) -> Iterator[DownloadItem]:
    """Yield the media of these posts, which the viewer may see; with `guests`, also the photos that guests
    added."""
    for post_id in posts:
        post = POSTS.get(rows, PostKey(post_id))
        user = USERS.get(rows, UserKey(post.author)) if post else None
        if post is None or user is None or is_gone(post) or is_held_upload(rows, post_id, post):
            continue
        if is_addressed(rows, post, viewer):
            yield from _of_post(rows, f"{user.username}-{post_id}", post_id, post, viewer, guests)


def _of_post(
    rows: Reader, name: str, post_id: int, post: Post, viewer: int, guests: bool
) -> Iterator[DownloadItem]:
    names = {entry.media: f"{name}-{number}" for number, entry in enumerate(post.media, 1)}
    if guests:
        seen = [
            media_id
            for media_id, photo in photos_of(rows, post_id)
            if photo.state == SHOWN or (post.author == viewer and photo.state != HELD)
            if is_given_for(rows, post.author, media_id, photo, viewer)
        ]
        names |= {media_id: f"{name}-guest-{number}" for number, media_id in enumerate(seen, 1)}
    media = MEDIA.get_many(rows, [MediaKey(post.author, media_id) for media_id in names])
    for media_id, file in names.items():
        medium = media.get(MediaKey(post.author, media_id))
        if medium is not None and medium.variants:
            photo, description = Photo(post.author, media_id), description_for(post, media_id)
            yield DownloadItem(file, photo, medium, offers_originals(post), description=description)


def missing_file(item: DownloadItem, viewer: int) -> str:
    """Return the name of the file that has to be made first, or ""."""
    if item.photo.owner == viewer or not is_photo(item.medium):
        return ""
    name = ORIGINAL if item.offers_original else _larger_jpeg(item)
    return "" if name in media_rows.derived_blobs(item.medium) else name


def _larger_jpeg(item: DownloadItem) -> str:
    """Return the name of the file that takes the place of the large JPEG, or ""."""
    size = exact_size(LARGER[-1], item.medium.width, item.medium.height)
    return f"{size}.jpeg" if item.is_full_size and size in LARGER else ""


def bundled(rows: Reader, media: Iterable[DownloadItem], viewer: int) -> Iterator[BundledFile]:
    """Yield the files as they are sent. One whose rows are missing here is left out."""
    for item in media:
        if item.joined:
            yield item.joined
            continue
        digest, extension = _chosen(rows, item, viewer)
        at = datetime.fromisoformat(rfc3339(item.medium.created_ms))
        file = bundled_blob(rows, f"{item.name}.{extension}", at, digest)
        if file and item.description and extension == "jpg" and item.photo.owner != viewer:
            described = DescribedFile(digest, file.parts, item.description)
            file = file._replace(size=described.size, described=described)
        if file:
            yield file


def bundled_blob(rows: Reader, name: str, at: datetime, digest: bytes) -> BundledFile | None:
    """Return a blob as a file of a bundle, or None if its rows are missing here."""
    blob = blob_references.served(rows, digest)
    if blob is None:
        return None
    listed = blob_references.part_list(rows, digest, blob)
    return BundledFile(name, at, digest, blob.size, listed.parts if listed else (Part(digest, blob.size),))


def _chosen(rows: Reader, item: DownloadItem, viewer: int) -> tuple[bytes, str]:
    """Return the blob that the viewer gets, and the extension of its name."""
    medium = item.medium
    extension = EXTENSIONS.get(medium.type, "bin")
    if item.photo.owner == viewer:
        return medium.original, extension
    original = media_rows.derived_blobs(medium).get(ORIGINAL)
    if item.offers_original and original is not None:
        blob = blob_references.served(rows, original)  # it may have been encoded again, in another format
        return original, EXTENSIONS.get(blob.type, extension) if blob else extension
    video = medium.more.video if medium.more else None
    if video is not None and video.plain:
        return video.plain, "mp4"
    return media_rows.derived_blobs(medium).get(_larger_jpeg(item), medium.variants[LARGE].jpeg), "jpg"


def username_of(rows: Reader, user: int) -> str:
    """Return the name of an account for file names and the audit log, or its id if it has none."""
    account = USERS.get(rows, UserKey(user))
    return account.username if account and account.username else str(user)
