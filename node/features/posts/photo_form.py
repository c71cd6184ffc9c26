"""The multipart form of `POST /v1/photos`: the photo is stored while it arrives."""

from collections.abc import AsyncIterator
from typing import Any, Final

import msgspec
import trio

from node.blobs.receiver import Received, UploadReceiver
from node.features.posts import commands as posts
from node.features.posts.fields import PostOptions
from node.http.bodies import Field, FileChunk, FileEnd, FileStart, form
from node.http.problems import of_validation, text
from node.http.request import Request
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social.media import ALT_MAX

OVERHEAD_BYTES: Final = 64 << 10  # for the fields and headers of the form
# The texts and how many characters each may have.
TEXTS_MAX: Final = {
    "caption": posts.CAPTION_MAX,
    "location": posts.LOCATION_MAX,
    "alt": ALT_MAX,
    **dict.fromkeys(PostOptions.__struct_fields__, 100),
}
PHOTO_FORM: Final[dict[str, dict[str, Any]]] = {
    "photo": {"type": "string", "format": "binary", "minLength": 1},
    **{name: {"type": "string", "maxLength": length_max} for name, length_max in TEXTS_MAX.items()},
    "show_facts": {
        "type": "string", "maxLength": TEXTS_MAX["show_facts"], "description": "names separated by commas",
    },
}  # fmt: skip


async def receive_photo(node: Node, request: Request) -> tuple[Received, dict[str, str]]:
    """Return the staged photo and the texts of the form. Raises Problem, TooLarge, StorageFull, and then
    deletes the photo."""
    photo_bytes_max = node.settings.media.photo_bytes_max
    events = form(request, photo_bytes_max + OVERHEAD_BYTES, files=("photo",), texts=TEXTS_MAX)
    fields: dict[str, str] = {}
    received: Received | None = None
    name = ""
    try:
        async for event in events:
            match event:
                case Field() if event.name in TEXTS_MAX and event.name not in fields:
                    fields[event.name] = text(event.value, event.name, TEXTS_MAX[event.name])
                case FileStart() if event.name == "photo" and received is None:
                    name = event.file_name or ""
                    received = await node.get(UploadReceiver).receive(file_chunks(events), photo_bytes_max)
                case Field() | FileStart():
                    names = ", ".join(("photo", *TEXTS_MAX))
                    raise Problem("unknown_field", f"{event.name[:40]}: want {names}, once each")
        if received is None:
            raise Problem("invalid_field", "photo: the form has no file with this name")
        if not received.size:
            raise Problem("invalid_field", "photo: the file is empty")
        if received.type is None and not name:
            raise Problem("unknown_field", "photo: this is text, not a file; with curl, use photo=@FILE")
        if received.type is None:
            raise Problem("unsupported_media", received.refusal)
        return msgspec.structs.replace(received, name=name), fields
    except BaseException:
        if received is not None:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(received.staged.abandon)
        raise


def options_of(fields: dict[str, str]) -> PostOptions:
    """Return the options in the texts of the form; empty ones count as left out. Raises Problem."""
    given: dict[str, Any] = {name: fields[name] for name in PostOptions.__struct_fields__ if fields.get(name)}
    if "show_facts" in given:
        given["show_facts"] = [name.strip() for name in given["show_facts"].split(",")]
    try:
        return msgspec.convert(given, PostOptions, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None


async def file_chunks(
    events: AsyncIterator[Field | FileStart | FileChunk | FileEnd],
) -> AsyncIterator[bytes]:
    """Yield the bytes of the file that has just started."""
    async for event in events:
        match event:
            case FileChunk():
                yield event.data
            case FileEnd():
                return
