"""Upload URLs, and the facts and the focal point of a photo, as the API shows them."""

from typing import Final
from urllib.parse import quote

import msgspec

from node.features.media.upload_commands import Promised
from node.runtime.node import Node
from node.social.people import rfc3339
from node.social.records import PhotoFacts

UPLOAD: Final = "upload"  # the purpose of the signatures


class FactsView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """How a photo was taken; null for what is unknown, or not shown."""

    camera: str | None = None
    lens: str | None = None
    aperture: float | None = None  # the f-number
    shutter_speed: str | None = None  # seconds: "1/250", "0.4", "30"
    iso: int | None = None
    taken: str | None = None  # the camera's local time: "2024-05-17T18:30:05", or only the date


class Focus(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The point that crops must show, in percent from the left and from the top."""

    x: int
    y: int


class PromisedUpload(msgspec.Struct, frozen=True):
    media_id: str
    upload_url: str
    expires_at: str


def facts_view(facts: PhotoFacts | None) -> FactsView | None:
    if facts is None:
        return None
    return FactsView(
        facts.camera or None,
        facts.lens or None,
        float(facts.aperture) if facts.aperture else None,
        facts.shutter_speed or None,
        facts.iso or None,
        facts.taken or None,
    )


def focus_view(focus: tuple[int, int] | None) -> Focus | None:
    return Focus(*focus) if focus else None


def promise_url(node: Node, owner: int, promised: Promised, content_type: str, size: int) -> PromisedUpload:
    """Return the signed URL to which the client uploads the file."""
    expires_s = promised.expires_ms // 1000
    fields = (str(promised.media), str(owner), str(size), content_type)
    signature = node.signer.sign(UPLOAD, fields, expires_s)
    url = (
        f"{node.settings.http.public_url.rstrip('/')}/v1/uploads/{promised.media}?owner={owner}&size={size}"
        f"&type={quote(content_type, safe='')}&expires={expires_s}&signature={signature}"
    )
    return PromisedUpload(str(promised.media), url, rfc3339(expires_s * 1000))
