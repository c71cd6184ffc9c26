"""A ZIP file of blobs that is made while it is sent; pure.

Sizes are known from the start, so every byte has its place, and a download can continue from any. The
checksum of a file is needed only for its header, and the directory at the end needs all of them.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from blake3 import blake3

from node.features.archives.zip_format import ZipWriter
from node.features.media.described_files import DescribedFile, spans_within
from storage.part_list import Part, Span

ETAG_BYTES: Final = 16


class BundledFile(NamedTuple):
    name: str  # in the ZIP file
    at: datetime
    blob: bytes
    size: int
    parts: tuple[Part, ...]  # the files that have its bytes
    # A long video is no blob, and has no `parts`. It consists of a head, and of ranges of its tracks' files.
    head: bytes = b""
    ranges: tuple[Span, ...] = ()
    described: DescribedFile | None = None  # of a JPEG file that gets texts: it makes the head

    @property
    def digest(self) -> bytes:
        """Identifies the bytes that are sent."""
        return self.described.digest if self.described else self.blob

    def spans(self) -> Iterable[Span]:
        """Return the stored bytes, which follow the head."""
        if self.described:
            return self.described.rest()
        return self.ranges or (Span(digest, 0, size) for digest, size in self.parts)


class StoredFile(NamedTuple):
    """A file without a `head`, sent by itself. Unlike in a `PartList`, its only part may have any size."""

    file: BundledFile

    @property
    def size(self) -> int:
        return self.file.size

    def spans(self, start: int, length: int) -> Iterator[Span]:
        return spans_within(self.file.spans(), start, length)


class Made(NamedTuple):
    """`length` bytes from `start` of what is made of checksums: the header of a file, or the directory, whose
    number follows that of the last file."""

    number: int
    start: int
    length: int


class Bundle:
    """Takes some 300 bytes per file."""

    def __init__(self, files: Iterable[BundledFile]) -> None:
        self.files = tuple(files)
        self._starts: list[int] = []  # of the headers, and of the directory
        writer, names = ZipWriter(), blake3()
        for file in self.files:
            self._starts.append(writer.offset)
            writer.header(file.name, file.at, 0, file.size)
            names.update(f"{file.name}\0{file.at.isoformat()}\0".encode() + file.digest)
        self._starts.append(writer.offset)
        self.directory_start = writer.offset
        writer.end()
        self.size = writer.offset  # bytes of the ZIP file
        self.etag = names.hexdigest(length=ETAG_BYTES)

    def pieces(self, start: int, length: int) -> Iterator[Made | Span]:
        """Yield what these bytes of the ZIP file consist of, in order."""
        end = min(start + length, self.size)
        number = bisect_right(self._starts, start) - 1
        while start < end:
            begin, is_last = self._starts[number], number == len(self.files)
            contents = self.size if is_last else self._stored_start(number)
            if start < contents:
                taken = min(contents, end) - start
                yield Made(number, start - begin, taken)
                start += taken
            if not is_last:
                for span in spans_within(self.files[number].spans(), start - contents, end - start):
                    yield span
                    start += span.length
            number += 1

    def _stored_start(self, number: int) -> int:
        file = self.files[number]
        return (
            self._starts[number + 1]
            - file.size
            + (file.described.head_size if file.described else len(file.head))
        )

    def checksummed(self, start: int, length: int) -> tuple[BundledFile, ...]:
        """Return the files whose checksums are in these bytes of the ZIP file: those of all are at its
        end."""
        end = start + length
        if end > self._starts[-1]:
            return self.files
        number = bisect_right(self._starts, start) - 1
        if start >= self._stored_start(number):  # within the contents
            number += 1
        return self.files[number : bisect_left(self._starts, end)]

    def header(self, number: int, crc: int) -> bytes:
        """Return the bytes before the stored contents of a file, without a head that is still to be made."""
        file = self.files[number]
        return ZipWriter().header(file.name, file.at, crc, file.size) + file.head

    def directory(self, crcs: Sequence[int]) -> bytes:
        """Return the end of the ZIP file. `crcs`: the checksums of all files."""
        writer = ZipWriter()
        for file, crc in zip(self.files, crcs, strict=True):
            writer.header(file.name, file.at, crc, file.size)
        return writer.end()
