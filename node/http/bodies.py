"""Reads request bodies with limits on size and time: JSON as a whole, uploads and forms as streams.

The web framework has only one limit for all routes, and does not apply it to chunked bodies, so bytes are
counted here. Clients must also send a minimum number of bytes in a certain time. With only a timeout per
chunk, a client that sends one byte per second could keep a request open for a week.
"""

import re
from collections.abc import AsyncIterator, Collection
from typing import TYPE_CHECKING, Any

import msgspec
import trio

from cluster.late_imports import LateModule
from node.http.problems import parse
from node.http.request import ArrivedBody
from node.runtime import text_input
from node.runtime.problems import Problem
from node.runtime.text_input import NotText

if TYPE_CHECKING:
    from werkzeug import exceptions, http
    from werkzeug.sansio import multipart
else:
    exceptions = LateModule("werkzeug.exceptions")
    http = LateModule("werkzeug.http")
    multipart = LateModule("werkzeug.sansio.multipart")

FORM_PARTS_MAX = 16  # the form of a photo has four
FORM_TEXT_BYTES_MAX = 64 * 1024  # of a text field; the longest valid one has 5000 code points
FORM_HEAD_BYTES_MAX = 16 * 1024  # before the first part, or in the headers of a part
PADDING_BYTES_MAX = 64  # white space after a boundary
LONG_RUN_BYTES = 4096  # between two boundaries; more than the rest of a boundary's line
BOUNDARY_CHARACTERS_MAX = 70  # RFC 2046 §5.1.1
# The value of this field is the character set of the following fields (RFC 7578 §4.6).
CHARSET_FIELD = "_charset_"
IDENTITY_ENCODINGS = ("", "7bit", "8bit", "binary")  # transfer encodings that leave bytes unchanged
GZIP = b"\x1f\x8b"

# For bodies of clients that are not signed in. A password of 1024 characters, all escaped, fits.
VISITOR_BYTES_MAX = 16 * 1024

# Programs in Java leave out the quotes that a boundary such as `----=_Part_1` needs.
_UNQUOTED_BOUNDARY = re.compile(r";\s*boundary=([^\s\";]+)", re.IGNORECASE)
_PART_HEAD = re.compile(rb".*?(?:\r\n\r\n|\r\r|\n\n)", re.DOTALL)
_SPLIT_CHARACTER = re.compile(rb"[\x80-\xff]\\")


class Pace:
    """Computes timeouts that make a client send at least `bytes_min` bytes per `window_s`.

    Only the time spent waiting for the client counts, not the time that the route needs between chunks.
    """

    def __init__(self, window_s: float, bytes_min: int) -> None:
        self._window_s = window_s
        self._bytes_min = bytes_min
        self._waited = 0.0
        self._bytes = 0

    def timeout(self) -> float:
        """Seconds to wait for the next chunk. Never negative, even if the last chunk arrived late."""
        return max(0.0, self._window_s - self._waited)

    def received(self, count: int, waited: float) -> None:
        """Record a chunk of `count` bytes that arrived after `waited` seconds."""
        self._bytes += count
        self._waited += waited
        if self._bytes >= self._bytes_min:
            self._bytes, self._waited = 0, 0.0


class LargeBody(msgspec.Struct, frozen=True):
    """The JSON of a route that needs more than `http.json_bytes_max`."""

    bytes_max: int
    advice: str  # for clients that send more


class Field(msgspec.Struct, frozen=True):
    """A text field of a form."""

    name: str
    value: str


class FileStart(msgspec.Struct, frozen=True):
    """The start of a file field. The client chose the file's name and type, and they may be wrong."""

    name: str
    file_name: str
    content_type: str


class FileChunk(msgspec.Struct, frozen=True):
    """Some bytes of the current file."""

    data: bytes


class FileEnd(msgspec.Struct, frozen=True):
    """The end of the current file."""


FormEvent = Field | FileStart | FileChunk | FileEnd


async def read_json[T](
    request: Any, kind: type[T], bytes_max: int | None = None, large: LargeBody | None = None
) -> T:
    """Read the JSON body as `kind` (a problems.Body). It may have the listener's json_bytes_max bytes, or
    `bytes_max` if that is less, or those of `large` if that is more.

    Raises Problem: 400 malformed_json, 408 too_slow, 413 too_large, 415 unsupported_media, 422 like `parse`.
    """
    if request.content_type and request.mimetype != "application/json":
        raise Problem("unsupported_media", f"send application/json, not {request.mimetype[:80]}")
    limit = request.http.json_bytes_max
    limit = limit if bytes_max is None else min(bytes_max, limit)
    if large is None or large.bytes_max <= limit:
        raw = await read_whole(request, limit)
    else:
        try:
            raw = await read_whole(request, large.bytes_max)
        except Problem as problem:
            if problem.code == "too_large":
                raise Problem(problem.code, f"{problem.detail}; {large.advice}") from None
            raise
    if raw.startswith(GZIP):
        raise Problem("malformed_json", "the body is compressed with gzip; send it uncompressed")
    return parse(kind, raw if raw.isascii() and b"\0" not in raw[:4] else _json_text(request, raw))


def _json_text(request: Any, raw: bytes) -> bytes:
    """Convert JSON to UTF-8 without a byte-order mark. Raises Problem malformed_json.

    RFC 8259 §8.1 requires UTF-8. Another encoding is accepted only if the Content-Type declares it.
    """
    declared = http.parse_options_header(request.content_type or "")[1].get("charset", "")
    wide = ("utf-16", "utf-32")
    if (text_input.marked_encoding(raw) or "").startswith(wide) and not declared.lower().startswith(wide):
        raise Problem("malformed_json", "the JSON is in UTF-16 or UTF-32; send it as UTF-8")
    try:
        return text_input.decode(raw, declared).encode()
    except (NotText, UnicodeEncodeError) as error:
        raise Problem("malformed_json", str(error)) from None


async def read_whole(request: Any, limit: int) -> bytes:
    """Read a whole body of at most `limit` bytes. Raises Problem 408, 413."""
    if isinstance(request.body, ArrivedBody):
        announced = request.content_length
        if announced is not None and announced > limit:
            raise _too_large(limit, announced)
        arrived = request.body.take_whole()  # a small one usually comes with the head, and needs no timeout
        if arrived is not None:
            if len(arrived) > limit:
                raise _too_large(limit, None)
            return arrived
    return b"".join([chunk async for chunk in stream(request, limit)])


async def stream(request: Any, limit: int) -> AsyncIterator[bytes]:
    """Yield the chunks of a body of at most `limit` bytes as they arrive.

    Flow control slows the client down to the speed at which the route iterates. Raises Problem 408 too_slow,
    and 413 too_large, which is raised before reading if the announced length exceeds the limit.
    """
    announced = request.content_length
    if announced is not None and announced > limit:
        raise _too_large(limit, announced)
    limits = request.http
    pace = Pace(limits.body_stall_s, limits.body_stall_bytes)
    seen = 0
    body = aiter(request.body)
    while True:
        began = trio.current_time()
        chunk = b""
        with trio.move_on_after(pace.timeout()) as wait:
            try:
                chunk = await anext(body)
            except StopAsyncIteration:
                return
        if wait.cancelled_caught:
            raise Problem(
                "too_slow",
                f"fewer than {limits.body_stall_bytes} bytes came in {limits.body_stall_s:g} s; "
                f"{seen} in total",
                {"Connection": "close"},
            )
        pace.received(len(chunk), trio.current_time() - began)
        seen += len(chunk)
        if seen > limit:
            raise _too_large(limit, None)
        if chunk:
            yield chunk


async def form(
    request: Any,
    limit: int,
    *,
    files: Collection[str] = (),
    texts: Collection[str] = (),
    parts_max: int = FORM_PARTS_MAX,
) -> AsyncIterator[FormEvent]:
    """Parse a multipart form (RFC 7578) of at most `limit` bytes while it arrives.

    `files` and `texts` are the names of file and text fields. Many programs send photos without a file name,
    or texts with one, so the file name is only used to classify other fields.

    Raises Problem: 400 malformed_form, 408, 413, 415, and 422 invalid_field for text that cannot be decoded
    or has a NUL character.
    """
    boundary = _boundary(request)
    decoder = multipart.MultipartDecoder(boundary, max_parts=parts_max)
    part: multipart.Field | multipart.File | None = None
    is_file = False
    charset: str | None = None
    text = bytearray()
    try:
        async for chunk in _whole_boundaries(stream(request, limit), b"--" + boundary):
            decoder.receive_data(chunk)
            while not isinstance(event := _next_event(decoder), multipart.NeedData):
                if isinstance(event, multipart.Epilogue):
                    return
                if isinstance(event, multipart.Field | multipart.File):
                    part = event
                    _check_head(part)
                    named = isinstance(part, multipart.File)
                    is_file = part.name in files or (named and part.name not in texts)
                    if is_file:
                        content_type = part.headers.get("content-type", "")
                        yield FileStart(part.name, getattr(part, "filename", ""), content_type)
                elif isinstance(event, multipart.Data):
                    if is_file:
                        if event.data:
                            yield FileChunk(event.data)
                        if not event.more_data:
                            yield FileEnd()
                    elif part is not None:
                        text += event.data
                        if len(text) > FORM_TEXT_BYTES_MAX:
                            raise Problem("too_large", f"the field {part.name} has more than 64 KiB")
                        if not event.more_data:
                            value = _text(part, bytes(text), charset)
                            text.clear()
                            if part.name == CHARSET_FIELD:
                                charset = value
                            else:
                                yield Field(part.name, value)
            if decoder.state in (multipart.State.PREAMBLE, multipart.State.PART, multipart.State.EPILOGUE):
                _check_buffered(decoder)
    except exceptions.RequestEntityTooLarge:
        raise Problem("malformed_form", f"this form may have at most {parts_max} parts") from None
    except (ValueError, AttributeError) as error:
        # The decoder raises these errors for malformed forms, AttributeError where it expects a match.
        raise Problem("malformed_form", f"the multipart form is malformed or truncated: {error}") from None


def _next_event(decoder: multipart.MultipartDecoder) -> multipart.Event:
    """Return the decoder's next event. Accepts file names that are not UTF-8.

    curl on Windows and older programs send file names in the code page of their system. The names are not
    used, so the invalid bytes are simply replaced.
    """
    try:
        return decoder.next_event()
    except UnicodeDecodeError:
        head = _PART_HEAD.match(decoder.buffer)
        assert head is not None  # the error proves that there are headers
        # In East Asian code pages, a backslash can be the second byte of a character. In UTF-8, it would
        # escape the quote that ends the name.
        readable = _SPLIT_CHARACTER.sub(b"?", head[0]).decode(errors="replace")
        decoder.buffer[: head.end()] = readable.encode()
        return decoder.next_event()


async def _whole_boundaries(chunks: AsyncIterator[bytes], marker: bytes) -> AsyncIterator[bytes | None]:
    """Yield the same bytes in pieces that do not end within a boundary line, and None at the end.

    If a piece ended there, the decoder would treat the line break before the boundary as part of the data.
    A long run of data is a piece of its own, because the decoder needs 10 ms for each megabyte of a piece
    with a boundary.
    """
    line = b"\r\n" + marker
    held = b""
    async for chunk in chunks:
        held += chunk
        end = _complete_length(held, line)
        start = searched = 0
        while (at := held.find(marker, searched, end)) >= 0:
            if at - searched > LONG_RUN_BYTES:
                yield held[start : at - 2]
                start = at - 2
            searched = at + len(marker)
        if end:
            yield held[start:end]
        held = held[end:]
    if held:
        yield held
    yield None


def _complete_length(data: bytes, line: bytes) -> int:
    """Return the length of `data` without an incomplete boundary line at its end."""
    at = data.rfind(line, max(0, len(data) - len(line) - PADDING_BYTES_MAX))
    if at >= 0 and data[at + len(line) :].strip(b" \t") in (b"", b"-", b"\r"):
        return at
    for length in range(min(len(line), len(data)), 0, -1):
        if data.endswith(line[:length]):
            return len(data) - length
    return len(data)


def _check_buffered(decoder: multipart.MultipartDecoder) -> None:
    """Limit the bytes that the decoder buffers outside of a part's data, and discard bytes after the last
    boundary. Raises Problem malformed_form."""
    if decoder.state is multipart.State.EPILOGUE:
        del decoder.buffer[:]
    elif len(decoder.buffer) > FORM_HEAD_BYTES_MAX:
        raise Problem("malformed_form", "a boundary or the end of a part's headers is missing")


def _boundary(request: Any) -> bytes:
    kind, options = http.parse_options_header(request.content_type or "")
    if kind.lower() != "multipart/form-data":
        raise Problem("unsupported_media", "send multipart/form-data")
    unquoted = _UNQUOTED_BOUNDARY.search(request.content_type)
    boundary = unquoted[1] if unquoted else options.get("boundary", "")
    if not 0 < len(boundary) <= BOUNDARY_CHARACTERS_MAX or not boundary.isascii():
        raise Problem("malformed_form", "the Content-Type has no valid boundary")
    return boundary.encode("ascii")


def _check_head(part: multipart.Field | multipart.File) -> None:
    if not part.name:
        raise Problem("malformed_form", "a part of the form has no name")
    encoding = part.headers.get("content-transfer-encoding", "")
    if encoding.lower() not in IDENTITY_ENCODINGS:
        detail = f"{part.name[:80]} has the transfer encoding {encoding[:40]}; send it without one"
        raise Problem("malformed_form", detail)


def _text(part: multipart.Field | multipart.File, data: bytes, charset: str | None) -> str:
    """Return the value of a text field. `charset` is the form's character set, for parts that declare
    none."""
    _, options = http.parse_options_header(part.headers.get("content-type", ""))
    try:
        from_file = isinstance(part, multipart.File)
        value = text_input.decode(data, options.get("charset", charset), whole_file=from_file)
    except NotText as error:
        raise Problem("invalid_field", f"the field {part.name[:80]}: {error}") from None
    if "\0" in value:
        raise Problem("invalid_field", f"the field {part.name[:80]} contains a NUL character; leave it out")
    return value.replace("\r\n", "\n")  # forms send all line ends as CR LF


def _too_large(limit: int, announced: int | None) -> Problem:
    size = "more" if announced is None else f"{announced}"
    return Problem("too_large", f"the body may have at most {limit} bytes; this one has {size}")
