"""Shared albums, their contributors and their photos."""

from typing import Annotated

import msgspec
from msgspec import Meta

from node.features.album_access.rows import require_album, require_own_album
from node.features.albums import actions, consent_actions, reads
from node.features.albums.api_parts import ALBUM, ALBUMS, CONTRIBUTOR, OWN, PHOTO, IdText, render_album
from node.features.albums.commands import TEXT_MAX, TITLE_MAX, AlbumChoices
from node.features.albums.list_reads import CURSOR, site_albums, user_albums, year_start
from node.features.albums.photographers import By, media_by, numbered_media
from node.features.albums.upload_form import FOR_GUESTS
from node.features.albums.views import (
    AlbumList,
    AlbumPhotoView,
    AlbumSlide,
    AlbumView,
    AwaitedAuthor,
    Order,
    view_album,
    view_albums,
    view_awaited_authors,
    view_photo,
    view_slide,
)
from node.features.checks.publishing import CHECKED
from node.features.member_groups.audience_views import (
    GroupId,
    parse_group_id,
)
from node.http.admin_routes import AdminRoutes
from node.http.pagination import Page, PageQuery
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.http.years import YearQuery
from node.runtime.caller import Caller
from node.runtime.node import ReadNode
from node.social.audiences import (
    BY_NAME,
    AudienceName,
)
from node.social.visibility import account_access, user_not_found
from storage.rows import Reader

Title = Annotated[str, Meta(min_length=1, max_length=TITLE_MAX)]
Text = Annotated[str, Meta(max_length=TEXT_MAX)]
routes = Routes("albums")
admin_routes = AdminRoutes("moderation", moderators=True)


class AlbumOptions(Body, frozen=True, kw_only=True):
    """A field that is left out is unchanged."""

    text: Text | None = None
    audience: AudienceName | None = None  # at first "everyone"; "me": you and the contributors
    open: bool | None = None  # every member who sees the album may add photos
    order: Order | None = None
    event_id: IdText | None = None  # an event of yours that shows the album; "" for none
    group_id: GroupId | None = None
    date: Annotated[str, Meta(max_length=10)] | None = None  # like 2019-07-12; "" for the day it was made
    # An album of yours that contains it; "" for none. A new album gets its audience, unless you give one.
    parent_id: IdText | None = None
    # Uploads that acknowledge this with `for_guests` need no consent for the album's later guest links.
    shared_with_guests: bool | None = None


class NewAlbum(AlbumOptions, frozen=True):
    title: Title


class AlbumChange(AlbumOptions, frozen=True):
    title: Title | None = None
    cover_id: IdText | None = None  # a photo of the album, or of one below it; "" for the first one


class Agreement(Body, frozen=True):
    version: Annotated[str, Meta(max_length=40)] = ""  # of the album's `reach`; another one is a conflict
    for_guests: Annotated[bool, Meta(description=FOR_GUESTS)] = False


class FullSizeAgreement(Body, frozen=True):
    agreed: bool


class ListingAgreement(Body, frozen=True):
    agreed: bool


class AlbumsQuery(YearQuery, frozen=True):
    """`tops` leaves out the albums whose parent is in the list. Send the same query with each `cursor`."""

    tops: bool = False


class AlbumPhotosQuery(PageQuery, frozen=True):
    by: By = ""


class AlbumSlideQuery(Body, frozen=True, forbid_unknown_fields=False):  # Version 1.1 ignored any query.
    by: By = ""


class AlbumPhotos(msgspec.Struct, frozen=True):
    photos: tuple[AlbumPhotoView, ...]
    next_cursor: str | None


class AwaitedAuthors(msgspec.Struct, frozen=True):
    authors: tuple[AwaitedAuthor, ...]
    next_cursor: str | None


def _choices(body: NewAlbum | AlbumChange) -> AlbumChoices:
    def id_of(name: str, text: str | None) -> int | None:
        return None if text is None else checked_id(name, text) if text else 0

    return AlbumChoices(
        title=body.title,
        text=body.text,
        audience=None if body.audience is None else BY_NAME[body.audience],
        is_open=body.open,
        newest_first=None if body.order is None else body.order == "newest_first",
        cover=id_of("cover_id", body.cover_id) if isinstance(body, AlbumChange) else None,
        event=id_of("event_id", body.event_id),
        date=body.date,
        parent=id_of("parent_id", body.parent_id),
        is_for_guests=body.shared_with_guests,
    )


# --- albums --------------------------------------------------------------------------------------------
@routes.add(
    "GET", ALBUMS, "The albums of this site that you may see, newest first; with `year`, by their dates",
    query=AlbumsQuery,
    answers={200: AlbumList}, sign_in="optional", problems=("invalid_cursor",),
)  # fmt: skip
def list_albums(node: ReadNode, rows: Reader, viewer: int, query: AlbumsQuery, page: Page) -> Response:
    after = page.open("albums", CURSOR) or year_start(query.year)
    albums, last = site_albums(rows, range(node.partitions), viewer, after, page.limit, tops=query.tops)
    return render(AlbumList(view_albums(node, rows, albums, viewer), page.seal(last)))


@routes.add(
    "GET", "/v1/users/<id:user_id>/albums", "A user's albums; yours include those to which you contribute",
    query=AlbumsQuery, answers={200: AlbumList}, sign_in="optional", problems=("not_found", "invalid_cursor"),
)  # fmt: skip
def list_user_albums(
    node: ReadNode, rows: Reader, viewer: int, query: AlbumsQuery, page: Page, user_id: int
) -> Response:
    if not account_access(rows, user_id, viewer).account:
        raise user_not_found(user_id)
    after = page.open(f"albums/{user_id}", CURSOR) or year_start(query.year)
    albums, last = user_albums(rows, user_id, viewer, after, page.limit, tops=query.tops)
    return render(AlbumList(view_albums(node, rows, albums, viewer), page.seal(last)))


@routes.add(
    "POST", ALBUMS, "Make an album", body=NewAlbum, answers={201: AlbumView},
    problems=(*OWN, "invalid_field", "conflict", *CHECKED), idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def create_album(caller: Caller, body: NewAlbum) -> Response:
    album_id = await actions.create_album(caller, _choices(body), parse_group_id(body.group_id))
    return render_album(caller, album_id, 201)


@routes.add("GET", ALBUM, "An album", answers={200: AlbumView}, sign_in="optional", problems=("not_found",))
def get_album(node: ReadNode, rows: Reader, viewer: int, album_id: int) -> Response:
    return render(view_album(node, rows, album_id, viewer))


@routes.add(
    "PATCH", ALBUM, "Change your album", body=AlbumChange, answers={200: AlbumView},
    problems=(*OWN, "invalid_field", "conflict", *CHECKED), publishes=True,
)  # fmt: skip
async def change_album(caller: Caller, body: AlbumChange, album_id: int) -> Response:
    await actions.change_album(caller, album_id, _choices(body), parse_group_id(body.group_id))
    return render_album(caller, album_id)


@routes.add(
    "DELETE",
    ALBUM,
    "Delete your album and its waiting photos of guests for good; its other photos stay with their authors, "
    "and the albums in it move up",
    answers={204: None},
    problems=OWN,
)
async def delete_album(caller: Caller, album_id: int) -> Response:
    await actions.delete_album(caller, album_id)
    return empty()


@admin_routes.add(
    "DELETE", "/v1/admin/albums/<id:album_id>",
    "Delete anybody's album and its waiting photos of guests for good, but not its other photos",
    answers={204: None}, problems=("not_found",),
)  # fmt: skip
async def take_down_album(caller: Caller, album_id: int) -> Response:
    await actions.take_down_album(caller, album_id)
    return empty()


# --- contributors --------------------------------------------------------------------------------------
@routes.add(
    "PUT", CONTRIBUTOR, "Let somebody see your album and add photos", answers={204: None},
    problems=(*OWN, "conflict", "new_account_limit"), publishes=True,
)  # fmt: skip
async def invite_contributor(caller: Caller, album_id: int, user_id: int) -> Response:
    await actions.invite(caller, album_id, user_id)
    return empty()


@routes.add(
    "DELETE", CONTRIBUTOR, "Remove a contributor, or leave an album", answers={204: None}, problems=OWN
)
async def remove_contributor(caller: Caller, album_id: int, user_id: int) -> Response:
    await actions.remove_contributor(caller, album_id, user_id)
    return empty()


@routes.add(
    "GET", f"{ALBUM}/consent", "The authors who have yet to agree to all who see your album", query=PageQuery,
    answers={200: AwaitedAuthors}, problems=(*OWN, "invalid_cursor"),
)  # fmt: skip
def list_awaited_authors(
    node: ReadNode, rows: Reader, viewer: int, query: PageQuery, page: Page, album_id: int
) -> Response:
    listed = album_id, require_own_album(rows, album_id, viewer)
    authors, last = view_awaited_authors(
        node, rows, listed, page.open(f"consent/{album_id}", int), page.limit
    )
    return render(AwaitedAuthors(authors, page.seal(last)))


@routes.add(
    "PUT", f"{ALBUM}/consent", "Show your uploads to all who see the album now", body=Agreement,
    answers={200: AlbumView}, problems=("not_found", "conflict"), publishes=True,
)  # fmt: skip
async def agree_to_album_reach(caller: Caller, body: Agreement, album_id: int) -> Response:
    await consent_actions.agree_to_reach(caller, album_id, body.version, for_guests=body.for_guests)
    return render_album(caller, album_id)


@routes.add(
    "PUT", f"{ALBUM}/full-size", "Decide whether your earlier uploads have all sizes and can be downloaded",
    body=FullSizeAgreement, answers={204: None}, problems=("not_found", "conflict"), publishes=True,
)  # fmt: skip
async def agree_to_album_full_size(caller: Caller, body: FullSizeAgreement, album_id: int) -> Response:
    await consent_actions.agree_to_full_size(caller, album_id, agrees=body.agreed)
    return empty()


@routes.add(
    "PUT", f"{ALBUM}/listing", "Decide whether feeds, mails and the search show your earlier uploads",
    body=ListingAgreement, answers={204: None}, problems=("not_found", "conflict"), publishes=True,
)  # fmt: skip
async def agree_to_album_listing(caller: Caller, body: ListingAgreement, album_id: int) -> Response:
    await consent_actions.agree_to_listing(caller, album_id, agrees=body.agreed)
    return empty()


# --- photos --------------------------------------------------------------------------------------------
@routes.add(
    "GET", f"{ALBUM}/photos", "The photos of an album, in its order", query=AlbumPhotosQuery,
    answers={200: AlbumPhotos}, sign_in="optional", problems=("not_found", "invalid_cursor", "invalid_field"),
)  # fmt: skip
def list_album_photos(
    node: ReadNode, rows: Reader, viewer: int, query: AlbumPhotosQuery, page: Page, album_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    after = page.open(f"album/{album_id}", tuple[int, int])
    only = media_by(node, rows, listed, query.by, viewer)
    order = numbered_media(node, rows, listed, viewer, 0)
    photos, last = reads.photos_page(rows, listed, viewer, after, page.limit, only=only, order=order)
    return render(
        AlbumPhotos(tuple(view_photo(node, rows, photo, viewer) for photo in photos), page.seal(last))
    )


@routes.add(
    "GET", PHOTO, "A photo of an album, with its neighbours", answers={200: AlbumSlide}, sign_in="optional",
    query=AlbumSlideQuery, problems=("not_found", "invalid_field"),
)  # fmt: skip
def get_album_photo(
    node: ReadNode, rows: Reader, viewer: int, query: AlbumSlideQuery, album_id: int, media_id: int
) -> Response:
    listed = album_id, require_album(rows, album_id, viewer)
    return render(view_slide(node, rows, listed, media_id, viewer, by=query.by))
