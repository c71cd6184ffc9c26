"""The site's texts: rules, terms, privacy policy, legal notice and minimum age, with all their versions, and
who accepted them.

One counter numbers the versions of all texts. So a single number names what a user has accepted: everything
that was published up to then. After a version that is marked as important, everybody must accept them again.

The texts are rows of SITE_PARTITION, because cluster settings have at most 4,096 characters. Each acceptance
is a row of its user; the newest number is also in the user's record, which every request reads anyway.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social import validation
from node.social.keys import USER_ROWS, UserKey
from node.social.records import USERS, UserMore
from node.social.visibility import require_active_user
from storage.keys import U16, Descending, Id, Key
from storage.records import Codec
from storage.rows import Reader, Table

RULES: Final = "rules"
TERMS: Final = "terms"
PRIVACY: Final = "privacy"
LEGAL_NOTICE: Final = "legal-notice"
MINIMUM_AGE: Final = "minimum-age"  # its text is the number of years
PAGES: Final = (RULES, TERMS, PRIVACY, LEGAL_NOTICE)  # texts with a public page
ACCEPTED: Final = (RULES, TERMS, PRIVACY)  # those that people accept
NAMES: Final = (*PAGES, MINIMUM_AGE)
TEXT_MAX: Final = 50_000  # characters: some 20 printed pages
AGE_MAX: Final = 99
VERSIONS_MAX: Final = 300  # stored; above it, the oldest one that is not in force is deleted
ACCEPTANCES_MAX: Final = 100  # stored per user; the oldest are deleted


class SiteTextKey(Key, kind=0x71):
    """All versions of all texts, newest first, in SITE_PARTITION."""

    partition: U16
    number: Descending


class AcceptanceKey(Key, kind=0x51, family=USER_ROWS):
    """What a user has accepted, newest first."""

    user: Id
    number: Descending


class SiteText(msgspec.Struct, array_like=True, frozen=True):
    name: str  # of NAMES
    text: str  # empty: the site has no such text any more
    at_ms: int
    by: int  # the admin; 0: the operator
    important: bool  # everybody must accept the texts again


class Acceptance(msgspec.Struct, array_like=True, frozen=True):
    at_ms: int


SITE_TEXTS: Final = Table(SiteTextKey, Codec(SiteText))
ACCEPTANCES: Final = Table(AcceptanceKey, Codec(Acceptance))


class PublishText(msgspec.Struct, array_like=True, frozen=True, tag=373):
    """Sent to SITE_PARTITION. Returns `Published`. Refused `invalid_field`."""

    by: int
    name: str
    text: str
    important: bool


class Published(msgspec.Struct, array_like=True, frozen=True):
    number: int


class AcceptTexts(msgspec.Struct, array_like=True, frozen=True, tag=374):
    """Refused `unauthenticated`. Accepting an older number again changes nothing."""

    user: int
    number: int


class TextsInForce(msgspec.Struct, frozen=True):
    """The newest version of each text, with its number. `newest` is the number of the last change, and
    `important` that of the last one which everybody must accept; 0 if there is none."""

    texts: dict[str, tuple[int, SiteText]]
    newest: int
    important: int


def check_site_text(name: str, text: str) -> None:
    """Raises Refused `invalid_field`."""
    if name not in NAMES:
        raise Refused("invalid_field", f"name: want one of {', '.join(NAMES)}")
    if len(text) > TEXT_MAX or validation.has_control(text, lines=True):
        raise Refused("invalid_field", f"text: want at most {TEXT_MAX} characters, no control characters")
    is_number = text.isascii() and text.isdecimal() and len(text) <= len(str(AGE_MAX))
    if name == MINIMUM_AGE and text and not (is_number and int(text) <= AGE_MAX):
        raise Refused("invalid_field", f"text: a minimum age is a number up to {AGE_MAX}")


def publish_text(apply: Apply, command: PublishText) -> Published:
    check_site_text(command.name, command.text)
    known = [(key.number, row) for key, row in SITE_TEXTS.scan(apply, apply.partition)]
    number = known[0][0] + 1 if known else 1
    row = SiteText(command.name, command.text, apply.now, command.by, command.important)
    SITE_TEXTS.put(apply, SiteTextKey(apply.partition, number), row)
    if len(known) >= VERSIONS_MAX:
        kept = {number for number, _ in _in_force([(number, row), *known]).texts.values()}
        old = [number for number, _ in known if number not in kept]
        SITE_TEXTS.delete(apply, SiteTextKey(apply.partition, old[-1]))
    return Published(number)


def accept_texts(apply: Apply, command: AcceptTexts) -> None:
    account = require_active_user(apply, command.user)
    more = account.more or UserMore()
    if command.number > more.accepted_terms:
        more = msgspec.structs.replace(more, accepted_terms=command.number)
        USERS.put(apply, UserKey(command.user), msgspec.structs.replace(account, more=more))
        note_acceptance(apply, command.user, command.number)


def note_acceptance(apply: Apply, user: int, number: int) -> None:
    """Store that the user has accepted everything up to `number`; 0 is nothing."""
    if number:
        known = [key for key, _ in ACCEPTANCES.scan(apply, user)]
        for key in known[ACCEPTANCES_MAX - 1 :]:
            ACCEPTANCES.delete(apply, key)
        ACCEPTANCES.put(apply, AcceptanceKey(user, number), Acceptance(apply.now))


def forget_acceptances(apply: Apply, user: int) -> None:
    for key in [key for key, _ in ACCEPTANCES.scan(apply, user)]:
        ACCEPTANCES.delete(apply, key)


# --- reads -----------------------------------------------------------------------------------------------
def versions(rows: Reader, partition: int) -> list[tuple[int, SiteText]]:
    """Return all versions of all texts, newest first."""
    return [(key.number, row) for key, row in SITE_TEXTS.scan(rows, partition)]


def in_force(rows: Reader, partition: int) -> TextsInForce:
    return _in_force(versions(rows, partition))


def _in_force(known: list[tuple[int, SiteText]]) -> TextsInForce:
    """`known`: newest first."""
    texts: dict[str, tuple[int, SiteText]] = {}
    for number, row in known:
        texts.setdefault(row.name, (number, row))
    important = next((number for number, row in known if row.important), 0)
    return TextsInForce(texts, known[0][0] if known else 0, important)


def acceptances(rows: Reader, user: int) -> list[tuple[int, int]]:
    """Pairs (number, Unix ms) of what the user has accepted, newest first."""
    return [(key.number, row.at_ms) for key, row in ACCEPTANCES.scan(rows, user)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {PublishText: publish_text, AcceptTexts: accept_texts}
