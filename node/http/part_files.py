"""Files that are stored as parts (`storage/part_list.py`), as responses with conditions and ranges.

One part is open at a time, so memory does not depend on the size of the file.
"""

import errno
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator, Mapping
from io import FileIO
from typing import Protocol

from node.http.files import decide
from node.http.request import Request, Response
from node.http.sendfile import FilePart
from node.runtime.problems import Problem
from storage.part_list import Span
from storage.shared_files import SharedFile


class Spans(Protocol):
    """A file that is stored in pieces: `PartList`, or the plan of an archive."""

    @property
    def size(self) -> int: ...

    def spans(self, start: int, length: int) -> Iterator[Span]: ...


OpenPart = Callable[[bytes], Awaitable[FileIO | SharedFile]]  # verifies it; raises Problem


class SpansBody:
    """Spans of parts as the body of a response. The first one is open already, so a missing part is usually
    noticed before the status is sent."""

    def __init__(self, first: FilePart, rest: Iterator[Span], open_part: OpenPart) -> None:
        self._current = first
        self._rest = rest
        self._open_part = open_part

    def close(self) -> None:
        """Close the open part. Can be called several times."""
        self._current.close()

    def __aiter__(self) -> SpansBody:
        return self

    async def __anext__(self) -> bytes:
        while True:
            try:
                return await anext(self._current)
            except StopAsyncIteration:
                if not await self._open_next():
                    raise

    async def files(self) -> AsyncGenerator[FilePart]:
        """Return the spans one after the other, for connections on which the kernel can send files. Each is
        closed before the next one."""
        yield self._current
        while await self._open_next():
            yield self._current

    async def _open_next(self) -> bool:
        """Return False at the end."""
        self._current.close()
        span = next(self._rest, None)
        if span is None:
            return False
        try:
            self._current = await _opened(span, self._open_part)
        except Problem as problem:
            # The status has been sent. The client notices the error, because bytes are missing at the end.
            raise OSError(errno.EIO, f"part {span.hash.hex()}: {problem}") from None
        return True


async def answer_parts(
    request: Request, parts: Spans, open_part: OpenPart, *, etag: str, headers: Mapping[str, str]
) -> Response:
    """Like `files.answer_file`, for a file that is stored as `parts`. Raises Problem."""
    decided, own = decide(request, parts.size, etag)
    lines = [*headers.items(), *own]
    if request.method == "HEAD" or decided.length == 0:
        return Response(decided.status, b"", lines)
    spans = parts.spans(decided.start, decided.length)
    first = await _opened(next(spans), open_part)
    if first.length == decided.length:  # most ranges are within one part, which the kernel can send
        return Response(decided.status, first, lines)
    return Response(decided.status, SpansBody(first, spans, open_part), lines)


async def _opened(span: Span, open_part: OpenPart) -> FilePart:
    return FilePart(await open_part(span.hash), span.start, span.length)
