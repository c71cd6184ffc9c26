"""The addresses of links for people without an account, and what such a link opens.

The last part of an address is a token: the link's maker and id, signed with the cluster's secret. So every
node can compute it again, and nothing in the database lets anybody open a link.
"""

import struct
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Final, NamedTuple

from cluster.clock import now_ms
from node.features.album_access.rows import ALBUMS, find_album_link
from node.runtime.account_links import last_part
from node.runtime.database import Behind
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import Signer, TokenError
from node.social.album_uses import AlbumKey
from node.social.custody import MOVED, MovedKey
from node.social.guest_links import GuestLink, find_link
from node.social.keys import UserKey
from node.social.records import USERS, User
from node.social.visibility import is_locked_out
from storage.ids import partition_of, time_of
from storage.rows import Reader

LINK_PATH: Final = "/p/shared"
_PURPOSE: Final = "guest link"
_ID: Final = struct.Struct(">QQ")  # the user and the link
_ID_CHARACTERS: Final = 22  # base64; the signature follows


class Guest(NamedTuple):
    """What somebody with a link may use."""

    token: str
    user: int  # who holds the link
    id: int  # of the link
    link: GuestLink
    account: User  # of `owner`
    is_album: bool  # `link.post` is an album
    owner: int  # `user`, unless that is the custodian of an album

    @property
    def path(self) -> str:
        return f"{LINK_PATH}/{self.token}"

    @property
    def name(self) -> str:
        return self.account.display_name or self.account.username


def token_of(signer: Signer, user: int, link: int) -> str:
    id = urlsafe_b64encode(_ID.pack(user, link)).rstrip(b"=").decode()
    return id + signer.sign(_PURPOSE, (id,), 0, time_of(link))


def read_token(signer: Signer, token: str) -> tuple[int, int]:
    """Return the user and the link. Raises Problem link_ended."""
    id, signature = token[:_ID_CHARACTERS], token[_ID_CHARACTERS:]
    try:
        user, link = _ID.unpack(urlsafe_b64decode(id + "=="))
        signer.verify(_PURPOSE, (id,), 0, signature, -1, time_of(link))
    except (TokenError, ValueError, struct.error):
        raise Problem("link_ended", "there is no such link") from None
    return user, link


async def find_guest(node: Node, token: str) -> Guest:
    """Raises Problem link_ended. Whether a password is needed is checked separately."""
    token = last_part(token)
    user, link_id = read_token(node.signer, token)
    home = partition_of(user)
    if home < node.partitions:
        is_current = await node.database.catch_up(None, (home,))  # another node may have revoked it
        with node.database.read() as rows:
            guest = _guest(rows, token, user, link_id)
        if guest is not None:
            return guest
        if not is_current:
            raise Behind(home)
    raise Problem("link_ended", "this link has expired, or was revoked")


def _guest(rows: Reader, token: str, user: int, link_id: int) -> Guest | None:
    link = find_link(rows, user, link_id, now_ms())
    if link is None and (custodian := MOVED.get(rows, MovedKey(link_id))):
        user, link = custodian, find_link(rows, custodian, link_id, now_ms())
    album = ALBUMS.get(rows, AlbumKey(link.post)) if link else None
    if link is None or (album and not find_album_link(rows, link.post, album, link_id, now_ms())):
        return None
    owner = album.owner if album else user
    account = USERS.get(rows, UserKey(owner))
    if account is None or is_locked_out(account):
        return None
    return Guest(token, user, link_id, link, account, album is not None, owner)
