"""Sends the files of `described_files.py`, with conditions and ranges."""

from collections.abc import Mapping
from contextlib import closing

from node.features.media.described_files import DescribedFile, spans_within
from node.http.files import decide
from node.http.part_files import OpenPart, SpansBody
from node.http.request import Request, Response
from node.http.sendfile import FilePart
from node.images.jpeg_texts import with_description


async def made_head(file: DescribedFile, open_part: OpenPart) -> bytes:
    """Raises Problem."""
    with closing(FilePart(await open_part(file.parts[0].hash), 0, file.replaced_size)) as stored:
        return with_description(b"".join([chunk async for chunk in stored]), file.description)


class _Body:
    def __init__(self, head: bytes, rest: SpansBody) -> None:
        self._head = head
        self._rest = rest

    def close(self) -> None:
        self._rest.close()

    def __aiter__(self) -> _Body:
        return self

    async def __anext__(self) -> bytes:
        head, self._head = self._head, b""
        return head or await anext(self._rest)


async def answer_described(
    request: Request, file: DescribedFile, open_part: OpenPart, headers: Mapping[str, str]
) -> Response:
    """Like `files.answer_file`. Raises Problem."""
    decided, own = decide(request, file.size, file.digest.hex())
    lines = [*headers.items(), *own]
    if request.method == "HEAD" or decided.length == 0:
        return Response(decided.status, b"", lines)
    head = await made_head(file, open_part) if decided.start < file.head_size else b""
    head = head[decided.start : decided.start + decided.length]
    spans = spans_within(file.rest(), max(0, decided.start - file.head_size), decided.length - len(head))
    if (span := next(spans, None)) is None:
        return Response(decided.status, head, lines)
    first = FilePart(await open_part(span.hash), span.start, span.length)
    return Response(decided.status, _Body(head, SpansBody(first, spans, open_part)), lines)
