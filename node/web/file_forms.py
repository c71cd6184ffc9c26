"""Forms with files that work without scripts."""

from collections.abc import Collection

from node.http.bodies import FORM_PARTS_MAX, Field, FileChunk, FileStart, form
from node.http.request import Request
from node.web.shell import Web


async def session_upload(
    web: Web, request: Request, back: str, action: str, *, files: Collection[str], bytes_max: int,
    parts_max: int = FORM_PARTS_MAX,
) -> tuple[dict[str, str], dict[str, bytes]]:  # fmt: skip
    """Return the texts and the files of a form that a page of this session sent, up to `bytes_max`. A file
    that was not chosen is empty. Raises StaleForm for any other form, and Problem."""
    fields: dict[str, str] = {}
    received: dict[str, bytes] = {}
    name, chunks = "", list[bytes]()
    async for event in form(request, bytes_max, files=files, parts_max=parts_max):
        match event:
            case Field():
                fields[event.name] = event.value
            case FileStart():
                name, chunks = event.name, []
                received[name] = b""
            case FileChunk():
                chunks.append(event.data)
            case _:
                received[name] = b"".join(chunks)
    web.check_form(request, fields, back, action)
    return fields, received
