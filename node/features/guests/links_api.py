"""Links for people without an account: their addresses, and the routes with which members manage them.

The last part of an address is a token: the link's maker and id, signed with the cluster's secret. So every
node can compute it again, and nothing in the database lets anybody open a link.
"""

import struct
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from node.features.sign_in.passwords import PASSWORD_MAX, Passwords
from node.http.consistency import add_token
from node.http.idempotency import IdempotencyKeys
from node.http.problems import Body, checked_id
from node.http.request import Request, Response, empty, render
from node.http.routes import Routes
from node.runtime.database import Retry
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import Signer, TokenError
from node.social import guest_links
from node.social.api_keys import MakeGuestLinkWithKey
from node.social.feature_levels import Level
from node.social.guest_links import GuestLink, MakeGuestLink, RevokeGuestLink
from node.social.people import rfc3339
from storage.ids import partition_of, time_of

PATH: Final = "/p/shared"
DAY_MS: Final = 24 * 3600 * 1000
DAYS_MAX: Final = 3660
PASSWORD_MIN: Final = 6  # characters; attempts are limited, and one needs the link to make any
_PURPOSE: Final = "guest link"
_ID: Final = struct.Struct(">QQ")  # the user and the link
_ID_CHARACTERS: Final = 22  # base64; the signature follows

routes = Routes("guests")


class NewGuestLink(Body, frozen=True):
    post_id: str | None = None  # null: your profile
    days: Annotated[float, Meta(gt=0, le=DAYS_MAX)] | None = None  # null: valid until you revoke it
    password: Annotated[str, Meta(min_length=PASSWORD_MIN, max_length=PASSWORD_MAX)] | None = None
    may_add: bool = False  # guests may add photos to the post
    may_download: bool = False  # guests may download everything
    review: bool = False  # others see added photos only after you have accepted them


class GuestLinkView(msgspec.Struct, frozen=True):
    id: str
    url: str
    post_id: str | None  # null: the profile
    created_at: str
    expires_at: str | None
    has_password: bool
    may_add: bool
    may_download: bool
    review: bool
    works: bool  # false once it has expired, and while the post is hidden


class GuestLinks(msgspec.Struct, frozen=True):
    links: tuple[GuestLinkView, ...]  # the newest first


@routes.add("GET", "/v1/guest-links", "Your links for people without an account", answers={200: GuestLinks})
def list_links(node: Node, viewer: int) -> Response:
    return render(GuestLinks(own_links(node, viewer, node.urls.own)))


@routes.add(
    "POST", "/v1/guest-links", "Make a link for people without an account, to a post or to your profile",
    body=NewGuestLink, answers={201: GuestLinkView}, problems=("not_found", "invalid_field", "conflict"),
    idempotent_by_key=True, publishes=True,
)  # fmt: skip
async def add_link(
    node: Node, request: Request, viewer: int, idempotency: IdempotencyKeys, body: NewGuestLink
) -> Response:
    async with idempotency.once(request, msgspec.json.encode(body)) as retry:
        link = await make_link(node, request, body, retry)
    for view in own_links(node, viewer, node.urls.own):
        if view.id == str(link):
            return render(view, 201)
    raise Problem("not_found", "this link was revoked")


@routes.add(
    "DELETE", "/v1/guest-links/<id:link_id>", "Revoke a link: nobody can use it any more", answers={204: None}
)
async def delete_link(node: Node, request: Request, link_id: int) -> Response:
    await revoke_link(node, request, link_id)
    return empty()


# --- addresses -----------------------------------------------------------------------------------------
def token_of(signer: Signer, user: int, link: int) -> str:
    id = urlsafe_b64encode(_ID.pack(user, link)).rstrip(b"=").decode()
    return id + signer.sign(_PURPOSE, (id,), 0, time_of(link))


def read_token(signer: Signer, token: str) -> tuple[int, int]:
    """The user and the link. Raises Problem link_ended."""
    id, signature = token[:_ID_CHARACTERS], token[_ID_CHARACTERS:]
    try:
        user, link = _ID.unpack(urlsafe_b64decode(id + "=="))
        signer.verify(_PURPOSE, (id,), 0, signature, -1, time_of(link))
    except (TokenError, ValueError, struct.error):
        raise Problem("link_ended", "there is no such link") from None
    return user, link


# --- shared with the web app ---------------------------------------------------------------------------
def check_level(node: Node) -> None:
    """Raises Problem unavailable while some nodes of the cluster are older."""
    if node.engine.level < Level.MODERATION:
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")


def own_links(node: Node, user: int, base: str) -> tuple[GuestLinkView, ...]:
    now = now_ms()
    with node.database.read() as rows:
        found = [
            (link, row, guest_links.find_link(rows, user, link, now) is not None)
            for link, row in guest_links.links_of(rows, user)
        ]
    return tuple(_view(node, base, user, link, row, works) for link, row, works in found)


def _view(node: Node, base: str, user: int, link: int, row: GuestLink, works: bool) -> GuestLinkView:
    return GuestLinkView(
        id=str(link),
        url=f"{base}{PATH}/{token_of(node.signer, user, link)}",
        post_id=str(row.post) if row.post else None,
        created_at=rfc3339(row.made_ms),
        expires_at=rfc3339(row.expires_ms) if row.expires_ms else None,
        has_password=bool(row.password_hash),
        may_add=row.may_add,
        may_download=row.may_download,
        review=row.reviews,
        works=works,
    )


async def make_link(node: Node, request: Request, wanted: NewGuestLink, retry: Retry | None = None) -> int:
    """Returns its id. Raises Problem, Refused."""
    check_level(node)
    user = request.viewer
    post = checked_id("post_id", wanted.post_id) if wanted.post_id is not None else 0
    password = await node.get(Passwords).hash(wanted.password) if wanted.password else ""
    expires_ms = now_ms() + int(wanted.days * DAY_MS) if wanted.days else 0
    command = MakeGuestLink(
        user, post, expires_ms, password, wanted.may_add, wanted.may_download, wanted.review
    )
    home, signed = partition_of(user), request.session
    is_tracked = signed.key_scope and node.database.level >= Level.STRICT
    sent = MakeGuestLinkWithKey(signed.session, command) if is_tracked else command
    done = await node.database.do(home, sent, int, by=user, retry=retry)
    add_token(request, done)
    await node.database.require_visible(home)
    return done.result


async def revoke_link(node: Node, request: Request, link: int) -> None:
    check_level(node)
    home = partition_of(request.viewer)
    done = await node.database.do(home, RevokeGuestLink(request.viewer, link), grows=False)
    add_token(request, done)
    await node.database.visible(home)
