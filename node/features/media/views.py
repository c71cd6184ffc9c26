"""Upload URLs, and the facts and the focal point of a photo, as the API shows them."""

from typing import Annotated, Final
from urllib.parse import quote

import msgspec

from node.features.media.upload_commands import Promised
from node.runtime.node import Node
from node.social.people import rfc3339

UPLOAD: Final = "upload"  # the purpose of the signatures

FileName = Annotated[str, msgspec.Meta(max_length=1000)]  # a longer one than `NAME_MAX` is shortened


class PromisedUpload(msgspec.Struct, frozen=True):
    media_id: str
    upload_url: str
    expires_at: str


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
