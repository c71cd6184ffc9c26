"""Pixelfed's exports in JSON; pure. They have the addresses of photos, not the photos.

`pixelfed-statuses.json` is a list of posts as its API returns them, or of objects whose list `data` has up
to 1,000 of them. `pixelfed-following.json` is a list of addresses, and `account.json` the profile. Posts have
the same ids as in an outbox (`activity_streams.py`), so importing both creates no duplicates.
"""

import re
from collections.abc import Iterator
from typing import Any, Final

import msgspec

from node.features.imports.formats import activity_streams
from node.features.imports.formats.activity_streams import SOURCE, file_at, plain_text, with_servers
from node.features.imports.formats.planned import (
    DIRECT,
    SHARED,
    UNREADABLE,
    FollowedPerson,
    Planned,
    PlannedFile,
    PlannedProfile,
    PlannedSettings,
    PostChoices,
    SkippedItem,
    convert,
    has_flag,
    iso_ms,
    name_of,
    post,
    settings,
    texts,
)
from node.features.posts.choices import LICENSES

SHOWN: Final = (None, "public", "unlisted", "private")  # any other visibility makes a draft
KNOWN: Final = ("public", "unlisted", "private", "draft", "archived")
DEFAULT_AVATAR: Final = re.compile(r"/default\.\w+(\?|$)")


class _Media(msgspec.Struct):
    url: str | None = None
    remote_url: str | None = None
    description: str | None = None
    license: Any = None
    meta: Any = None


class _Account(msgspec.Struct):
    """The person whose posts these are."""

    display_name: str | None = None
    note: str | None = None
    note_text: str | None = None
    avatar: str | None = None
    url: str | None = None
    locked: bool | None = None


class _Place(msgspec.Struct):
    name: str | None = None


class _Status(msgspec.Struct):
    id: str
    created_at: str
    url: str | None = None
    uri: str | None = None
    content: str | None = None
    content_text: str | None = None
    spoiler_text: str | None = None
    sensitive: bool | None = None
    visibility: str | None = None
    reblog: Any = None
    place: _Place | None = None
    media_attachments: list[_Media] | None = None
    account: Any = None
    mentions: Any = None
    comments_disabled: bool | None = None
    local_only: bool | None = None


def statuses(_document: str, items: list[Any]) -> Iterator[Planned]:
    has_profile = False
    for item in items:
        status = convert(item, _Status)
        if status is None:
            yield SkippedItem("", UNREADABLE)
            continue
        person = None if has_profile or status.reblog else convert(status.account, _Account)
        if person is not None:
            has_profile = True
            yield _profile(person)
        has_privacy = has_flag(status.account, "locked")
        if has_privacy and person is None and not status.reblog:  # the first post may lack the field
            yield from settings(private=status.account["locked"])
        media = status.media_attachments or []
        files = [
            file_at(medium.url or medium.remote_url or "", medium.description or "", _point(medium.meta))
            for medium in media
            if medium.url or medium.remote_url
        ]
        mentions = status.mentions if isinstance(status.mentions, list) else []
        names = texts([mention.get("acct") for mention in mentions if isinstance(mention, dict)])
        text = plain_text(status.content or "", names) if status.content_text is None else status.content_text
        caption = "\n\n".join(filter(None, (status.spoiler_text, text)))
        caption = with_servers(caption, status.url or status.uri or "", names)
        if status.reblog or status.visibility == "direct":
            yield SkippedItem(name_of(caption, files), SHARED if status.reblog else DIRECT)
            continue
        warning = with_servers(status.spoiler_text or "", status.url or status.uri or "", names)
        yield from post(
            SOURCE, status.url or status.uri or status.id, iso_ms(status.created_at), files, caption,
            (status.place.name or "") if status.place else "",
            draft=status.visibility not in SHOWN, for_followers=status.visibility == "private",
            sensitive=bool(status.sensitive or warning), local_only=bool(status.local_only),
            license=next(filter(None, map(_license, media)), None),
            choices=PostChoices(warning, comments_off=bool(status.comments_disabled)),
            has_audience=status.visibility in KNOWN,
            needs_privacy_of=SOURCE if status.visibility == "private" and not has_privacy else "",
        )  # fmt: skip


def _profile(person: _Account) -> PlannedProfile:
    text = plain_text(person.note or "") if person.note_text is None else person.note_text
    avatar = person.avatar or ""
    has_picture = "://" in avatar and not DEFAULT_AVATAR.search(avatar)
    picture = PlannedFile(file_at(avatar, "").path, url=avatar) if has_picture else None
    return PlannedProfile(
        person.display_name or "",
        with_servers(text, person.url or ""),
        picture,
        PlannedSettings(private=bool(person.locked)),
    )


def _point(meta: Any) -> Any:
    """Return the focal point, as in ActivityStreams."""
    focus = meta.get("focus") if isinstance(meta, dict) else None
    return [focus.get("x"), focus.get("y")] if isinstance(focus, dict) else None


def _license(medium: _Media) -> str | None:
    """Return one of `LICENSES`, by its address."""
    url = medium.license.get("url") if isinstance(medium.license, dict) else None
    if not isinstance(url, str) or not url:
        return None
    address = url.partition("://")[2].rstrip("/")
    return next((name for name, (_, link) in LICENSES.items() if link and address in link), None)


def account(document: str, items: list[Any]) -> Iterator[Planned]:
    """Return the profile. Other programs may write a document of this name, too."""
    known = [item for item in items if isinstance(item, dict) and "preferredUsername" in item]
    return activity_streams.actor(document, known)


def states_privacy(item: Any) -> bool:
    return activity_streams.states_privacy(item) and "preferredUsername" in item


def following(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Addresses such as https://photos.example/ada."""
    for item in texts(items):
        host, _, name = item.partition("://")[2].rpartition("/")
        if host and name:
            yield FollowedPerson(f"{name.removeprefix('@')}@{host.partition('/')[0]}")
