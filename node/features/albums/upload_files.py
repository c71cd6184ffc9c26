"""Adds the files of a form without scripts to an album, for members and for guests."""

import secrets
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, Final

from cluster.clock import now_s
from cluster.partition.commands import Refused
from node.features.albums.commands import PHOTOS_MAX
from node.features.albums.upload_actions import (
    GuestSender,
    Upload,
    admitted,
    limit_key,
)
from node.features.albums.upload_names import IGNORED_NAMES
from node.features.albums.upload_types import VIDEO_REFUSALS, FileTooLarge, receive_file, video_refusal
from node.features.media.actions import clean_name
from node.features.posts.photo_form import OVERHEAD_BYTES, file_chunks
from node.http.bodies import Field, FileStart, FormEvent, form
from node.http.request import Request
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.media import VIDEO_SECONDS_MAX
from node.web.mistakes import StaleForm, mistake_of
from node.web.shell import Web

AT_ONCE_MAX: Final = 50  # files of one form without scripts
PARTS_MAX: Final = 4 * AT_ONCE_MAX  # each may have a sidecar, and a Mac adds a hidden file to both
# Problem code, words of its detail, and the text for both. `static/problems.js` has these for scripts.
CAUSES: Final = (
    ("invalid_media", "damaged or cut short", "photo_damaged"),
    ("invalid_media", "may be incomplete", "photo_damaged"),
    ("invalid_media", "megapixels", "photo_pixels"),
    ("invalid_media", "no large preview", "photo_no_preview"),
    ("invalid_media", "cannot read JPEG XL", "photo_no_jxl"),
    ("invalid_media", "floating-point numbers", "photo_floats"),
    ("invalid_media", "has the compression", "photo_compression"),
    ("invalid_media", "without compression", "photo_unpacked"),
    ("invalid_media", "signed numbers", "photo_signed"),
    ("invalid_media", "bits per colour", "photo_too_deep"),
    ("invalid_media", "which is not supported", "photo_layout"),
    ("invalid_media", "at most 5K", "film_pixels"),
    ("invalid_media", "is longer than", "film_long"),
    ("invalid_media", "no pictures, only sound", "film_no_picture"),
    ("invalid_media", "sound that cannot be decoded", "film_sound"),
    ("invalid_media", "codec that is not supported", "film_codec"),
    *(("unsupported_media", detail, key) for key, detail in VIDEO_REFUSALS.items()),
)


def form_values(node: Node, *, is_guest: bool) -> dict[str, Any]:
    """Return the limits and promises that `album_add.html` shows."""
    return {
        "at_once_max": AT_ONCE_MAX,
        "album_photos_max": PHOTOS_MAX,
        "photo_bytes_max": node.settings.media.photo_bytes_max,
        "video_bytes_max": node.settings.media.video_bytes_max,
        "video_refusal": video_refusal(node, is_guest=is_guest),
        "ignored_names": IGNORED_NAMES.pattern,
        "has_batches": node.database.level >= Level.VERSION_1_1,
        "is_listed": node.database.level >= Level.VERSION_1_2,
    }


def form_events(node: Node, request: Request, *fields: str) -> AsyncIterator[FormEvent]:
    """Parse a form with files and these text fields."""
    media = node.settings.media
    bytes_max = AT_ONCE_MAX * media.photo_bytes_max + media.video_bytes_max + OVERHEAD_BYTES
    return form(request, bytes_max, files=("photo",), texts=fields, parts_max=PARTS_MAX + len(fields))


async def checked_events(
    node: Node, web: Web, request: Request, page: str, *fields: str
) -> AsyncIterator[FormEvent]:
    """Parse a member's form of that page, whose field `csrf` comes first. Raises StaleForm."""
    events = form_events(node, request, "csrf", *fields)
    first = await anext(events, None)
    try:
        web.cookies.check(
            request, f"session:{request.session.session}", first.value if isinstance(first, Field) else ""
        )
    except Problem:
        raise StaleForm(page, "albums_add") from None
    return events


async def add_files(
    caller: Caller,
    web: Web,
    request: Request,
    events: AsyncIterator[Any],
    add: Callable[[Upload], Awaitable[object]],
    require_room: Callable[[], Awaitable[None]] | None = None,
    guest: GuestSender | None = None,
) -> tuple[list[str], int]:
    """Add the files of a form. Return a line for each that cannot be used, and the number of the others."""
    node, t = caller.node, web.words(request)
    errors, added, skipped, batch = list[str](), 0, 0, secrets.token_hex(4)
    for_guests = False
    async for event in events:
        if isinstance(event, Field) and event.name == "for_guests":
            for_guests = event.value == "true"
        if not isinstance(event, FileStart):
            continue
        name = clean_name(event.file_name or "")
        folders = (event.file_name or "").split("/")[1:-1]  # within the chosen one
        if any(map(IGNORED_NAMES.search, (name, *folders))):
            skipped += 1
            continue
        try:
            if added or errors:  # the route has counted the first file
                node.limits.take("album_uploads", [limit_key(caller, guest)], now_s())
            if require_room:
                await require_room()
            with admitted(caller, guest):
                received = await receive_file(
                    node, file_chunks(events), video_refusal(node, is_guest=guest is not None)
                )
                try:
                    if name or received.size:  # a form without a chosen file has an empty one
                        await add(Upload(received, name, batch=batch, rank=added, for_guests=for_guests))
                        added += 1
                finally:
                    received.staged.abandon()
        except FileTooLarge as error:
            errors.append(f"{name}: {t('albums_file_large', megabytes=error.bytes_max // 10**6)}")
        except (Refused, Problem) as refusal:
            errors.append(f"{name}: {upload_cause(web, request, refusal)}")
    if skipped and not (added or errors):
        errors.append(t("albums_skipped_other", count=skipped))
    return errors, added


def upload_cause(web: Web, request: Request, refusal: Refused | Problem) -> str:
    """Say why a file was not added. Raises the refusal if it is not about the file."""
    if refusal.code == "text_not_allowed" and request.signed is None:  # a guest types only a name
        return web.words(request)("albums_guest_other_name")
    for code, words, key in CAUSES:
        if refusal.code == code and words in refusal.detail:
            return web.words(request)(key, hours=VIDEO_SECONDS_MAX // 3600)
    return mistake_of(web.words(request), refusal, {}, invalid_media="photo_unreadable").text
