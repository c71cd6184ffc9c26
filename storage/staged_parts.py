"""Stages an upload as parts (`storage/part_list.py`), because its size is only known at its end.

Parts are synced when they are placed, several at the same time. Only an upload with more than OPEN_MAX parts
syncs the first ones earlier, so that it does not keep more files open.
"""

from typing import Final

from blake3 import blake3

from storage.blobs import READ_BYTES, Blobs, BlobTooLarge, Staged
from storage.part_list import PART_BYTES, PARTS_MAX, Part, PartList

OPEN_MAX: Final = 4


class StagedParts:
    """An upload in progress, with the same methods as `Staged`. Only one thread at a time may use it."""

    def __init__(self, blobs: Blobs, bytes_max: int, *, hashes_whole: bool = True) -> None:
        """Without `hashes_whole`, `finish` returns no hash. Raises BlobsFull."""
        self.files = [blobs.stage(PART_BYTES)]
        self._blobs = blobs
        self._bytes_max = min(bytes_max, PARTS_MAX * PART_BYTES)
        self._room = PART_BYTES  # in the last file
        self._hashes_whole = hashes_whole
        self._hash: blake3 | None = None  # from the second part on; before, the first file has that hash
        self._size = 0

    def write(self, chunk: bytes | bytearray | memoryview) -> int:
        """Append a chunk and return the size so far. Raises BlobTooLarge or BlobsFull; then call
        `abandon`."""
        if self._size + len(chunk) > self._bytes_max:
            raise BlobTooLarge(f"more than {self._bytes_max} bytes")
        view = memoryview(chunk)
        while view:
            if not self._room:
                if self._hashes_whole and self._hash is None:
                    self._hash = self.files[0].hasher()
                self.files[-1].seal()
                if len(self.files) >= OPEN_MAX:
                    self.files[-OPEN_MAX].finish()
                self.files.append(self._blobs.stage(PART_BYTES))
                self._room = PART_BYTES
            piece, view = view[: self._room], view[self._room :]
            self.files[-1].write(piece)
            self._room -= len(piece)
            if self._hash is not None:
                self._hash.update(piece)
        self._size += len(chunk)
        return self._size

    def finish(self) -> tuple[bytes, int]:
        """End the upload, after the last chunk. Returns the hash of the whole content, and its size."""
        digest = self.files[-1].seal()[0]
        if self._hash is not None:
            digest = self._hash.digest()
        return digest if self._hashes_whole else b"", self._size

    def part_list(self) -> PartList:
        """Return the parts of a finished upload."""
        return PartList(Part(*file.seal()) for file in self.files)

    def take_full(self) -> list[Staged]:
        """Take out the parts that are followed by another one. The caller places or abandons them."""
        full, self.files = self.files[:-1], self.files[-1:]
        return full

    def join(self) -> Staged:
        """Copy a finished upload into a single staged file, and discard the parts. Raises BlobsFull,
        BlobsFailed."""
        whole = self._blobs.stage(self._size)
        try:
            for staged in self.files:
                with open(staged.path, "rb", buffering=0) as file:
                    while chunk := file.read(READ_BYTES):
                        whole.write(chunk)
        except BaseException:
            whole.abandon()
            raise
        self.abandon()
        return whole

    def abandon(self) -> None:
        """Discard the upload and its bytes, except parts that were placed. May be called again."""
        for file in self.files:
            file.abandon()
