"""Albums and their photos as the API and the pages show them."""

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Literal

import msgspec

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.album_access.consent_rows import reach_of, version_of
from node.features.album_access.reads import Listed
from node.features.album_access.rows import (
    Album,
    album_date,
    album_links,
    count_waiting,
    may_add,
    may_see,
    require_album,
)
from node.features.album_access.tree_rows import seen_ancestors
from node.features.albums.consent_reads import count_held_back, count_reduced, count_unlisted
from node.features.albums.photographers import (
    awaited_authors,
    count_on_card,
    media_by,
    numbered_media,
    own_photos,
)
from node.features.albums.reads import (
    SeenPhoto,
    file_name,
    is_credited,
    is_downloadable,
    photo_with_neighbours,
)
from node.features.albums.tree_reads import tree_cover
from node.features.feeds.tag_rule_commands import SENSITIVE, rule_of
from node.features.member_groups.audience_views import (
    group_fields,
)
from node.features.posts.count_reads import seen_counts
from node.features.posts.video_views import VideoView
from node.features.posts.views import Renderer
from node.images.probe import VIDEO
from node.runtime.node import ReadNode
from node.social.audiences import (
    EVERYONE,
    FOLLOWERS,
    NAMES,
    AudienceName,
    group_of,
    without_group,
)
from node.social.guest_links import STOPPED
from node.social.keys import LikeGivenKey
from node.social.media import FAILED
from node.social.people import ShortUser, rfc3339, short_users
from node.social.photo_sizes import EDGES, LARGER, has_size
from node.social.records import LIKES_GIVEN, VARIANTS, Post, PostMedia
from node.social.visibility import GUESTS, NOBODY, account_access, find_post, is_public
from storage.ids import time_of
from storage.rows import Reader

Order = Literal["oldest_first", "newest_first"]


class AlbumPhotoFile(msgspec.Struct, frozen=True):
    width: int
    height: int
    webp: str
    jpeg: str


class AlbumPhotoView(msgspec.Struct, frozen=True):
    """A photo of an album. Only its author gets it while it is `processing`. The album's owner
    gets a photo that they may not see as `hidden`, to be able to remove it."""

    id: str  # of the medium
    position: int  # in the album, from 1
    state: Literal["shown", "processing", "failed", "hidden"]
    user: ShortUser | None = None  # guests do not get a contributor who is for members only
    post_id: str | None = None
    opens_post: bool = False  # you may see the post outside of the album, too
    caption: str = ""
    alt: str = ""
    sensitive: bool = False
    files: tuple[AlbumPhotoFile, ...] = ()  # 320, 640 and 1080 pixels; with `full_size` up to 4096
    full_size: bool = False
    may_download: bool = False  # as far as its author decides
    name: str = ""  # of the uploaded file; only for its author and the album's owner
    like_count: int = 0  # likes, comments and people are those of `post_id`; guests get none
    liked_by_me: bool = False
    comment_count: int = 0
    guest: str | None = None  # the name, maybe empty, of the guest who sent it; `user` is then the owner
    video: VideoView | None = None  # only with `full_size`; `files` then has its poster, up to 1080 pixels


class AlbumSlide(msgspec.Struct, frozen=True):
    """A photo, and the next ones in both directions that you may see."""

    photo: AlbumPhotoView
    previous_id: str | None
    next_id: str | None
    by: str = ""  # the photographer to whom the neighbours are limited


class ReachView(msgspec.Struct, frozen=True):
    """Who sees an album besides its contributors: those for whom you upload photos to it."""

    audience: AudienceName  # of the owner; for a private account, "everyone" becomes "followers"
    guest_links: bool
    version: str  # changes with these people
    held_back: int  # your uploads that some of them do not see until you agree
    reduced: int = 0  # your earlier uploads that have at most 1080 pixels and no download until you agree
    guest_downloads: bool = False  # a link lets guests download photos, as far as their authors allow
    unlisted: int = 0  # your earlier uploads that feeds, mails and the search leave out until you agree
    group: bool = False  # the present and later members of the album's group see it; `audience` is then "me"


class AwaitedAuthor(msgspec.Struct, frozen=True):
    user: ShortUser
    photo_count: int  # uploads that some who see the album do not see until the author agrees
    sees_album: bool  # otherwise the author cannot agree


class AlbumAbove(msgspec.Struct, frozen=True):
    id: str
    title: str


class AlbumView(msgspec.Struct, frozen=True):
    id: str
    owner: ShortUser  # without a `username` if the account was deleted
    title: str
    text: str
    audience: AudienceName | None  # only its owner knows; with "me", the owner and the contributors see it
    open: bool  # every member who sees it may add photos
    order: Order
    photo_count: int  # those that you see; of a large album, all
    cover: AlbumPhotoView | None
    event_id: str | None  # only for its owner
    may_add: bool
    created_at: str
    date: str  # like 2019-07-12: the day on which it was made, unless its owner has chosen another
    contributors: tuple[ShortUser, ...] | None = None  # not in lists
    reach: ReachView | None = None  # for those who may add photos or have added some; not in lists
    unlinked_mentions: tuple[str, ...] = ()  # names in the text that belong to somebody else by now
    waiting_count: int = 0  # uploads of guests; only for its owner, and not in lists
    group_id: str | None = None  # its members see the album and add photos; `audience` is then "me"
    group_name: str | None = None
    # Only for its owner, and not in lists: it was taken over, and its audience was not chosen since.
    inherited: bool = False
    stopped_links: int = 0  # guest links that wait to be renewed; likewise
    parent_id: str | None = None  # the album that contains it, if you may see that
    # The albums above it, the top first, as far up as you may see them; not in lists.
    path: tuple[AlbumAbove, ...] = ()
    cover_album_id: str | None = None  # the album below it that has `cover`, unless it has that itself
    # Its owner declares this. Tell those who add photos, and then send `for_guests`.
    shared_with_guests: bool = False
    hidden: bool = False  # by moderators, so only its owner sees it


class AlbumList(msgspec.Struct, frozen=True):
    albums: tuple[AlbumView, ...]
    next_cursor: str | None


def view_photo(node: ReadNode, rows: Reader, photo: SeenPhoto, viewer: int) -> AlbumPhotoView:
    if photo.shown is None:
        return AlbumPhotoView(str(photo.media), photo.position, "hidden")
    post_id, post, author, medium, is_full_size, _, _, credited = photo.shown
    renderer, now = node.get(Renderer), now_ms()
    # Guests need signatures for everything, because others may not be able to read the site.
    signed = viewer == GUESTS or not is_public(post, author)
    files = tuple(
        AlbumPhotoFile(
            size.width, size.height, renderer.file_url(size.webp, "webp", viewer, signed, now),
            renderer.file_url(size.jpeg, "jpeg", viewer, signed, now),
        )
        for size in medium.variants[VARIANTS.index("small") :]
    )  # fmt: skip
    video = None
    if files and is_full_size and medium.type.startswith(VIDEO):
        account = msgspec.structs.replace(author, private=True) if signed else author
        media = renderer.view(post_id, post, account, viewer, False, now).media
        video = media[post.media.index(medium)].video
    elif files and is_full_size:
        files += larger_files(renderer, post_id, post, medium, viewer, signed, now)
    is_member = viewer not in (NOBODY, GUESTS)
    return AlbumPhotoView(
        id=str(photo.media),
        position=photo.position,
        state="shown" if files else "failed" if post.status == FAILED else "processing",
        user=renderer.short_user(credited, author) if is_credited(photo.shown, viewer) else None,
        post_id=str(post_id),
        opens_post=viewer != GUESTS and find_post(rows, post_id, viewer) is not None,
        caption=post.caption,
        alt=medium.alt,
        sensitive=is_sensitive(rows, post),
        files=files,
        full_size=is_full_size,
        name=file_name(photo.shown, viewer),
        may_download=is_downloadable(rows, photo.shown, viewer),
        like_count=0 if viewer == GUESTS else post.likes,
        liked_by_me=is_member and LIKES_GIVEN.has(rows, LikeGivenKey(viewer, post_id)),
        comment_count=0 if viewer == GUESTS else post.comments,
        guest=photo.shown.photo.guest,
        video=video,
    )


def view_thumbnail(
    node: ReadNode, rows: Reader, photo: SeenPhoto, viewer: int, sizes: int = 3
) -> AlbumPhotoView:
    """Return what pages show of a cover or in a picker, with only WebP files of the smallest sizes. The rest,
    with its signatures, is most of the cost of `view_photo`."""
    shown = photo.shown
    if shown is None or not shown.medium.variants or shown.medium.type.startswith(VIDEO):
        return view_photo(node, rows, photo, viewer)
    renderer, now = node.get(Renderer), now_ms()
    signed = viewer == GUESTS or not is_public(shown.post, shown.author)
    files = tuple(
        AlbumPhotoFile(size.width, size.height, renderer.file_url(size.webp, "webp", viewer, signed, now), "")
        for size in shown.medium.variants[VARIANTS.index("small") :][:sizes]
    )
    return AlbumPhotoView(
        str(photo.media), photo.position, "shown",
        renderer.short_user(shown.credited, shown.author) if is_credited(shown, viewer) else None,
        alt=shown.medium.alt, sensitive=is_sensitive(rows, shown.post), files=files,
        name=file_name(shown, viewer),
    )  # fmt: skip


def is_sensitive(rows: Reader, post: Post) -> bool:
    is_marked = post.more is not None and post.more.sensitive
    return is_marked or any(rule_of(rows, tag) == SENSITIVE for tag in post.hashtags)


def larger_files(
    renderer: Renderer, post_id: int, post: Post, medium: PostMedia, viewer: int, signed: bool, now: int
) -> tuple[AlbumPhotoFile, ...]:
    """Return the sizes that are made on request."""
    url = renderer.template(str(post_id), str(medium.media), viewer, signed, now)
    if post.more and post.more.media and (edition := post.more.media[post.media.index(medium)].edition):
        url += f"{'&' if signed else '?'}edition={edition}"
    files = []
    for size in LARGER:
        if has_size(size, medium.width, medium.height):
            scale = min(1, EDGES[size] / max(medium.width, medium.height))
            width, height = (max(1, round(scale * edge)) for edge in (medium.width, medium.height))
            webp, jpeg = (url.format(size=size, format=form) for form in ("webp", "jpeg"))
            files.append(AlbumPhotoFile(width, height, webp, jpeg))
    return tuple(files)


def view_slide(
    node: ReadNode, rows: Reader, listed: Listed, media: int, viewer: int, link: int = 0, *, by: str = ""
) -> AlbumSlide:
    """`link` is that of a guest. Raises Refused `not_found`."""
    only = media_by(node, rows, listed, by, viewer, link)
    order = numbered_media(node, rows, listed, viewer, link)
    photo, *neighbours = photo_with_neighbours(rows, listed, media, viewer, link, only, order)
    before, after = (str(other) if other else None for other in neighbours)
    view = view_photo(node, rows, photo, viewer)
    if photo.shown and viewer != GUESTS:
        view = msgspec.structs.replace(
            view, **seen_counts(rows, photo.shown.post_id, photo.shown.post, viewer)
        )
    return AlbumSlide(view, before, after, by)


def view_albums(node: ReadNode, rows: Reader, albums: Iterable[Listed], viewer: int) -> tuple[AlbumView, ...]:
    """The caller has checked that the viewer may see the albums."""
    return tuple(_view(node, rows, listed, viewer) for listed in albums)


def view_covers(node: ReadNode, rows: Reader, albums: Iterable[Listed], viewer: int) -> tuple[AlbumView, ...]:
    """Like `view_albums`, for pages: the covers are thumbnails."""
    return tuple(_view(node, rows, listed, viewer, view_thumbnail) for listed in albums)


def people_on_cards(albums: Iterable[AlbumView]) -> Iterator[ShortUser | None]:
    """Yield the owners of the albums, and the authors of their covers."""
    for album in albums:
        yield album.owner
        yield album.cover.user if album.cover else None


def _view(
    node: ReadNode, rows: Reader, listed: Listed, viewer: int,
    view_cover: Callable[[ReadNode, Reader, SeenPhoto, int], AlbumPhotoView] = view_photo,
) -> AlbumView:  # fmt: skip
    album_id, album = listed
    cover_album, cover = tree_cover(rows, listed, viewer) or (album_id, None)
    is_own = album.owner == viewer
    return AlbumView(
        id=str(album_id),
        owner=short_users(rows, [album.owner], node.avatar_url)[album.owner],
        title=album.title,
        text=album.text,
        unlinked_mentions=mention_reads.in_description(rows, node.find_user, album_id, album.text),
        audience=NAMES[without_group(album.audience)] if is_own else None,
        open=album.is_open,
        order="newest_first" if album.newest_first else "oldest_first",
        photo_count=count_on_card(node, rows, listed, viewer),
        cover=view_cover(node, rows, cover, viewer) if cover else None,
        cover_album_id=None if cover_album == album_id else str(cover_album),
        event_id=str(album.event) if album.event and is_own else None,
        may_add=viewer != GUESTS and may_add(rows, album, viewer),
        created_at=rfc3339(time_of(album_id)),
        date=album_date(album_id, album),
        parent_id=str(album.parent) if any(seen_ancestors(rows, album, viewer)) else None,
        shared_with_guests=album.is_for_guests and viewer != NOBODY,
        hidden=bool(album.hidden),
        **group_fields(rows, album.audience, viewer),
    )


def view_album(node: ReadNode, rows: Reader, album_id: int, viewer: int) -> AlbumView:
    """Return an album with its contributors. Raises Refused `not_found`."""
    album = require_album(rows, album_id, viewer)
    invited = (user for user in album.contributors if user != album.owner)
    visible = [user for user in invited if account_access(rows, user, viewer).account]
    users = short_users(rows, visible, node.avatar_url)
    contributors = tuple(users[user] for user in visible)
    view = _view(node, rows, (album_id, album), viewer)
    takes_part = view.may_add or (viewer != NOBODY and bool(own_photos(node, rows, album_id, viewer)))
    reach = None
    if takes_part:
        read = partial(view_reach, node, listed=(album_id, album), viewer=viewer)
        reach = node.hot.values_for(rows).get(rows, ("album reach", album_id, viewer), read, stamp=album)
    path = view_path(rows, album, viewer)
    count = len(numbered_media(node, rows, (album_id, album), viewer, 0))
    view = msgspec.structs.replace(view, contributors=contributors, reach=reach, path=path, photo_count=count)
    if viewer != album.owner:
        return view
    links = album_links(rows, album_id, album) if reach and reach.guest_links else ()
    return msgspec.structs.replace(
        view, waiting_count=count_waiting(rows, album_id),
        inherited=bool(album.custody and album.custody.inherited),
        stopped_links=sum(row.made_ms == STOPPED for _, row in links),
    )  # fmt: skip


def view_path(rows: Reader, album: Album, viewer: int) -> tuple[AlbumAbove, ...]:
    above = seen_ancestors(rows, album, viewer)
    return tuple(AlbumAbove(str(album_id), row.title) for album_id, row in above)[::-1]


def view_reach(node: ReadNode, rows: Reader, listed: Listed, viewer: int) -> ReachView:
    reach = reach_of(rows, *listed)
    audience = without_group(reach.audience) or (FOLLOWERS if reach.is_private else EVERYONE)
    own = own_photos(node, rows, listed[0], viewer)
    held_back = count_held_back(rows, listed, own)
    reduced, unlisted = count_reduced(rows, own), count_unlisted(rows, own)
    downloads = any(row.may_download for _, row in album_links(rows, *listed))
    return ReachView(
        NAMES[audience], bool(reach.newest_link), version_of(reach), held_back, reduced, downloads, unlisted,
        group=bool(group_of(reach.audience)),
    )  # fmt: skip


def view_awaited_authors(
    node: ReadNode, rows: Reader, listed: Listed, after: int | None, limit: int
) -> tuple[tuple[AwaitedAuthor, ...], int | None]:
    """Return a page of authors for the album's owner, by id, and where the next one begins."""
    counts = awaited_authors(node, rows, listed)
    authors = sorted(author for author in counts if author > (after or 0))
    users = short_users(rows, authors[:limit], node.avatar_url)
    page = tuple(
        AwaitedAuthor(users[author], counts[author], may_see(rows, listed[1], author))
        for author in authors[:limit]
        if author in users
    )
    return page, authors[limit - 1] if authors[limit:] else None
