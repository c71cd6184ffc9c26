"""Serves a size of a video and its sound as one ordinary MP4 file, which is not stored."""

from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from io import FileIO
from itertools import accumulate
from typing import Final

import trio
from blake3 import blake3

from node.blobs.opening import open_blob
from node.features.video.files import parts_of_file, read_file_index, span_body
from node.features.video.fragments import MOOF_BYTES_MAX, u32
from node.features.video.plain_layout import Chunk, TrackSamples, lay_out
from node.http.part_files import answer_parts
from node.http.request import Request, Response
from node.runtime.byte_cache import ByteCache
from node.runtime.memory_file import memory_file
from node.runtime.node import Node
from storage.part_list import PartList, Span
from storage.shared_files import SharedFile

KEPT_BYTES_MAX: Final = 32 << 20  # of heads; that of an hour has about 2 MB
LAYOUTS_PARALLEL_MAX: Final = 2
MOOF_GUESS_BYTES: Final = 8 << 10  # enough for most fragments
_CHUNK_BYTES: Final = 200
_HEAD: Final = b""  # in place of the hash of a part


class PlainFile:
    def __init__(self, head: bytes, chunks: Sequence[Chunk], files: Sequence[PartList]) -> None:
        self.head, self._chunks, self._files = head, chunks, files
        self._starts = list(accumulate((chunk.size for chunk in chunks), initial=len(head)))
        self.size = self._starts[-1]

    def spans(self, start: int, length: int) -> Iterator[Span]:
        end = start + length
        while start < end:
            number = bisect_right(self._starts, start) - 1
            taken = min(end, self._starts[number + 1]) - start
            if number < 0:
                yield Span(_HEAD, start, taken)
            else:
                chunk = self._chunks[number]
                yield from self._files[chunk.track].spans(chunk.offset + start - self._starts[number], taken)
            start += taken


class PlainFiles:
    def __init__(self, node: Node) -> None:
        self._node = node
        self._kept: ByteCache[PlainFile] = ByteCache(KEPT_BYTES_MAX)
        self._slots = trio.CapacityLimiter(LAYOUTS_PARALLEL_MAX)

    async def find(self, blobs: Sequence[bytes]) -> PlainFile:
        """Return the file with the tracks of these blobs. Raises Problem."""
        name = b"".join(blobs)
        plain = self._kept.find(name)
        if plain is None:
            async with self._slots:
                plain = self._kept.find(name) or await self._lay_out(blobs)
        return plain

    async def answer(self, request: Request, blobs: Sequence[bytes], headers: Mapping[str, str]) -> Response:
        """Return the file with the tracks of these blobs, or a range of it. Raises Problem."""
        name, plain = b"".join(blobs), await self.find(blobs)

        async def open_part(digest: bytes) -> FileIO | SharedFile:
            if digest != _HEAD:
                return await open_blob(self._node, digest)
            file = FileIO(memory_file("video-head"), "r+")
            file.write(plain.head)
            return file

        return await answer_parts(request, plain, open_part, etag=blake3(name).hexdigest(), headers=headers)

    async def _lay_out(self, blobs: Sequence[bytes]) -> PlainFile:
        tracks = []
        for number, blob in enumerate(blobs):
            index = await read_file_index(self._node, blob)
            tracks.append(TrackSamples(number, await self._read(blob, 0, index.head_size)))
            for fragment in index.fragments:
                moof = await self._read(blob, fragment.offset, min(fragment.size, MOOF_GUESS_BYTES))
                if u32(moof, 0) > len(moof):
                    moof = await self._read(blob, fragment.offset, min(u32(moof, 0), MOOF_BYTES_MAX))
                tracks[-1].add(moof, fragment.offset)
                await trio.lowlevel.checkpoint()
        head, chunks = await trio.to_thread.run_sync(lay_out, tracks)
        plain = PlainFile(head, chunks, [parts_of_file(self._node, blob) for blob in blobs])
        self._kept.keep(b"".join(blobs), plain, len(head) + _CHUNK_BYTES * len(chunks))
        return plain

    async def _read(self, blob: bytes, start: int, length: int) -> bytes:
        body = await span_body(self._node, blob, start, length)
        try:
            return b"".join([piece async for piece in body])
        finally:
            body.close()
