"""The mail addresses of users. Only a confirmed one gets mails, except for the mail that confirms it.

Addresses are in the rows of their user and nowhere else. To find accounts by address, the partition that
follows from the keyed digest of the address has a row with the digest and the user. Messages write and delete
it.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.mail import queue_commands, throttle
from node.features.mail.queue_commands import Letter
from node.social.feature_levels import Level
from node.social.keys import USER_ROWS
from node.social.media import check_text
from node.social.state_machine import encode
from node.social.visibility import require_active_user
from storage.keys import U16, U64, Bytes16, Id, Key
from storage.records import Codec
from storage.rows import PRESENT, Present, Reader, Table

ADDRESS_MAX: Final = 254  # characters (RFC 5321 §4.5.3.1.3)
CONFIRMATION_MS: Final = 24 * 3_600_000  # how long the link in the mail is valid
NOTICE_MS: Final = 2 * 24 * 3_600_000  # a notice is of use for so long
# Anybody can enter any address, so an account may send few mails to addresses that are not confirmed.
UNCONFIRMED_MS: Final = 2 * 3_600_000
UNCONFIRMED_MAX: Final = 5
CONFIRM: Final = "address"  # the purpose of the link
RECOVER: Final = "recovery"  # the purpose of the link


class MailAddressKey(Key, kind=0x60, family=USER_ROWS):
    user: Id


class AddressOwnerKey(Key, kind=0x8A):
    partition: U16
    digest: Bytes16  # keyed, of an address
    user: U64


class Address(msgspec.Struct, array_like=True, frozen=True):
    text: str
    digest: bytes  # 16 bytes
    home: int  # the partition of the row with the digest


class MailAddress(msgspec.Struct, frozen=True, omit_defaults=True):
    """Stored as a map, so that fields can be added."""

    confirmed: Address | None = None
    wanted: Address | None = None  # not confirmed yet
    link: int = 0  # the number of the link that confirms it
    until_ms: int = 0  # when the link ends
    language: str = ""  # of mails to this user
    mails_due_ms: int = 0  # limits mails to addresses that are not confirmed (`throttle.py`)
    since: int = 0  # minted when the address was confirmed or removed; older mailed links are not valid


MAIL_ADDRESSES: Final = Table(MailAddressKey, Codec(MailAddress))
ADDRESS_OWNERS: Final = Table(AddressOwnerKey, Codec(Present))


class SetAddress(msgspec.Struct, array_like=True, frozen=True, tag=452):
    """Sends the mail with which the user confirms the address. Until then, the previous address stays.
    Refused `unauthenticated`, `invalid_field`, `rate_limited`."""

    user: int
    address: Address
    language: str
    letter: Letter


class ConfirmAddress(msgspec.Struct, array_like=True, frozen=True, tag=453):
    """`notice` is sent to the previous address. Refused `link_ended`."""

    user: int
    link: int
    notice: Letter


class RemoveAddress(msgspec.Struct, array_like=True, frozen=True, tag=454):
    """`notice` is sent to the removed address. Refused `unauthenticated`."""

    user: int
    notice: Letter


class AddressAdded(msgspec.Struct, array_like=True, frozen=True, tag=440):
    digest: bytes
    user: int


class AddressRemoved(msgspec.Struct, array_like=True, frozen=True, tag=441):
    digest: bytes
    user: int


def read(rows: Reader, user: int) -> MailAddress:
    return MAIL_ADDRESSES.get(rows, MailAddressKey(user)) or MailAddress()


def owners(rows: Reader, partition: int, digest: bytes) -> list[int]:
    """Return the users whose confirmed address has this digest. A family may share it."""
    return [key.user for key, _ in ADDRESS_OWNERS.scan(rows, partition, digest)]


def set_address(apply: Apply, command: SetAddress) -> None:
    require_active_user(apply, command.user)
    check_text("address", command.address.text, ADDRESS_MAX)
    before = read(apply, command.user)
    due_ms = throttle.spend(before.mails_due_ms, apply.now, UNCONFIRMED_MS, UNCONFIRMED_MAX)
    if due_ms is None:
        raise Refused("rate_limited", "too many addresses were not confirmed: wait two hours")
    link = apply.mint()
    after = msgspec.structs.replace(
        before, wanted=command.address, link=link, until_ms=apply.now + CONFIRMATION_MS,
        language=command.language, mails_due_ms=due_ms,
    )  # fmt: skip
    MAIL_ADDRESSES.put(apply, MailAddressKey(command.user), after)
    to, letter = command.address.text, command.letter
    queue_commands.add(apply, command.user, to, letter, CONFIRMATION_MS, CONFIRM, link)


def require_link(rows: Reader, user: int, number: int, now: int) -> None:
    """Raises Refused link_ended unless the link can still confirm an address."""
    row = read(rows, user)
    if row.wanted is None or row.link != number or row.until_ms <= now:
        raise Refused("link_ended", "this link was used, replaced or has expired: enter the address again")


def confirm_address(apply: Apply, command: ConfirmAddress) -> None:
    user, before = command.user, read(apply, command.user)
    require_link(apply, user, command.link, apply.now)
    assert before.wanted is not None
    _forget(apply, user, before.confirmed, command.notice)
    after = msgspec.structs.replace(
        before, confirmed=before.wanted, wanted=None, link=0, until_ms=0, since=_since(apply)
    )
    MAIL_ADDRESSES.put(apply, MailAddressKey(user), after)
    apply.send(before.wanted.home, encode(AddressAdded(before.wanted.digest, user)))


def remove_address(apply: Apply, command: RemoveAddress) -> None:
    user, before = command.user, read(apply, command.user)
    require_active_user(apply, user)
    _forget(apply, user, before.confirmed, command.notice)
    # The limit stays, otherwise removing an address would reset it.
    after = MailAddress(mails_due_ms=before.mails_due_ms, since=_since(apply))
    MAIL_ADDRESSES.put(apply, MailAddressKey(user), after)


def _since(apply: Apply) -> int:
    return apply.mint() if apply.level >= Level.STRICT else 0


def cancel_replacement(apply: Apply, user: int) -> None:
    """End the link for an address that is not confirmed. Called when the password changes, because whoever
    knew the old one could have entered the address, and would recover the account with it."""
    before = read(apply, user)
    if apply.level >= Level.STRICT and before.wanted is not None:
        after = msgspec.structs.replace(before, wanted=None, link=0, until_ms=0)
        MAIL_ADDRESSES.put(apply, MailAddressKey(user), after)


def _forget(apply: Apply, user: int, address: Address | None, notice: Letter | None) -> None:
    if address is None:
        return
    apply.send(address.home, encode(AddressRemoved(address.digest, user)))
    if notice is not None:
        queue_commands.add(apply, user, address.text, notice, NOTICE_MS)


def clear(apply: Apply, user: int) -> None:
    """Delete the address of a deleted account."""
    stored = MAIL_ADDRESSES.get(apply, MailAddressKey(user))
    if stored is not None:
        _forget(apply, user, stored.confirmed, None)
        MAIL_ADDRESSES.delete(apply, MailAddressKey(user))


def address_added(apply: Apply, _: int, message: AddressAdded) -> None:
    ADDRESS_OWNERS.put(apply, AddressOwnerKey(apply.partition, message.digest, message.user), PRESENT)


def address_removed(apply: Apply, _: int, message: AddressRemoved) -> None:
    ADDRESS_OWNERS.delete(apply, AddressOwnerKey(apply.partition, message.digest, message.user))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    SetAddress: set_address,
    ConfirmAddress: confirm_address,
    RemoveAddress: remove_address,
}
MESSAGES: Final[_Functions] = {AddressAdded: address_added, AddressRemoved: address_removed}
