"""The routes with which members manage their links for people without an account."""

from functools import partial
from typing import Annotated, Final

import msgspec
import trio
from msgspec import Meta

from node.features.guests import actions
from node.features.guests.actions import PASSWORD_MIN
from node.features.guests.views import GuestLinkView, own_link, own_links
from node.features.sign_in.passwords import PASSWORD_MAX
from node.http.problems import Body, checked_id
from node.http.request import Response, empty, render
from node.http.routes import Routes
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem

DAYS_MAX: Final = 3660

routes = Routes("guests")


class NewGuestLink(Body, frozen=True):
    post_id: str | None = None  # null: your profile
    days: Annotated[float, Meta(gt=0, le=DAYS_MAX)] | None = None  # null: valid until you revoke it
    password: Annotated[str, Meta(min_length=PASSWORD_MIN, max_length=PASSWORD_MAX)] | None = None
    may_add: bool = False  # guests may add photos to the post or album
    may_download: bool = False  # guests may download everything
    review: bool = False  # others see added photos only after you have accepted them
    album_id: str | None = None  # in place of a post; added photos always need your review
    albums_below: bool = False  # guests also see the albums that are in the album now


class GuestLinks(msgspec.Struct, frozen=True):
    links: tuple[GuestLinkView, ...]  # the newest first


@routes.add("GET", "/v1/guest-links", "Your links for people without an account", answers={200: GuestLinks})
async def list_links(node: Node, viewer: int) -> Response:
    """The list has no cursor, so it is read in steps."""
    read = partial(own_links, node=node, user=viewer, base=node.urls.own)
    links, after = await node.database.with_rows(partial(read, after=None))
    while after:
        await trio.lowlevel.checkpoint()
        older, after = await node.database.with_rows(partial(read, after=after))
        links += older
    return render(GuestLinks(tuple(links)))


@routes.add(
    "POST", "/v1/guest-links", "Make a link for guests, to a post, an album or your profile",
    body=NewGuestLink, answers={201: GuestLinkView},
    problems=("not_found", "forbidden", "invalid_field", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_link(node: Node, caller: Caller, body: NewGuestLink) -> Response:
    post = checked_id("post_id", body.post_id) if body.post_id is not None else 0
    if body.albums_below and body.album_id is None:
        raise Problem("invalid_field", "albums_below: needs album_id")
    if body.album_id is None:
        link = await actions.make_link(
            caller, post, days=body.days, password=body.password, may_add=body.may_add,
            may_download=body.may_download, review=body.review,
        )  # fmt: skip
    elif post:
        raise Problem("invalid_field", "album_id: leave out post_id")
    else:
        album = checked_id("album_id", body.album_id)
        link = await actions.make_album_link(
            caller,
            album,
            days=body.days,
            password=body.password,
            may_add=body.may_add,
            may_download=body.may_download,
            with_albums_below=body.albums_below,
        )
    return render(own_link(node, caller.user, node.urls.own, link), 201)


@routes.add(
    "DELETE", "/v1/guest-links/<id:link_id>", "Revoke a link: nobody can use it any more", answers={204: None}
)
async def delete_link(caller: Caller, link_id: int) -> Response:
    await actions.revoke_link(caller, link_id)
    return empty()


@routes.add(
    "POST", "/v1/guest-links/<id:link_id>/renew", "Let a stopped link to your album work again",
    answers={200: GuestLinkView}, problems=("not_found", "forbidden"), idempotent_by_key=True, publishes=True,
    needs_session=True,
)  # fmt: skip
async def renew_guest_link(node: Node, caller: Caller, link_id: int) -> Response:
    await actions.renew_link(caller, link_id)
    return render(own_link(node, caller.user, node.urls.own, link_id))
