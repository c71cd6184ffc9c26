"""Compares pictures and files with the lists of forbidden ones. Runs in worker processes.

The indexes are mapped into memory and shared by all workers. A list that cannot be read is skipped, and
counted: a check never keeps a photo from being published.
"""

import hashlib
import mmap
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from blake3 import blake3
from PIL import Image

from node.images import pdq
from node.images.hash_index import EXACT, PDQ, HashIndex, InvalidIndex
from node.images.matches import NOT_CHECKED, ListResult, PictureMatch

# The filter whose hashes are nearest to those that the reference implementation makes of whole photos.
_FILTER: Final = Image.Resampling.HAMMING
_HASHERS: Final[dict[str, Callable[[], Any]]] = {
    "blake3": blake3,
    "sha256": hashlib.sha256,
    "sha1": partial(hashlib.sha1, usedforsecurity=False),
    "md5": partial(hashlib.md5, usedforsecurity=False),
}

_open: dict[Path, HashIndex] = {}  # those of the last job: most jobs of a worker have the same lists


def perceptual_hashes(picture: Image.Image) -> tuple[bytes, ...]:
    """Return the hashes of an upright picture and its mirrored and turned versions; none if it has hardly any
    details."""
    small = picture.convert("L").resize((pdq.EDGE, pdq.EDGE), _FILTER)
    fingerprint = pdq.fingerprint(small.tobytes())
    return fingerprint.hashes if fingerprint.quality >= pdq.QUALITY_MIN else ()


class ForbiddenPictures:
    """The lists in these files, for one picture or video. Costs nothing without lists."""

    def __init__(self, lists: Sequence[Path]) -> None:
        self._lists: list[tuple[int, HashIndex]] = []
        self._failures = 0
        for known in _open.keys() - set(lists):
            del _open[known]
        for number, path in enumerate(lists):
            try:
                index = _open[path] if path in _open else map_index(path)
            except (OSError, ValueError, InvalidIndex):
                self._failures += 1
                continue
            _open[path] = index
            self._lists.append((number, index))

    def compares(self, *kinds: str) -> bool:
        """Return whether a list has hashes of any of these kinds."""
        return any(index.counts[kind] for _, index in self._lists for kind in kinds)

    def find(self, file: Callable[[], Iterable[bytes]], pictures: Iterable[Image.Image]) -> ListResult:
        """Compare the bytes of a file, which are only read if they are needed, and then pictures."""
        match = self._find_file(file()) if self.compares(*EXACT) else None
        if match is None and self.compares(PDQ):
            match = next(filter(None, map(self._find_picture, pictures)), None)
        return ListResult(match, self._failures) if match or self._failures else NOT_CHECKED

    def _find_file(self, chunks: Iterable[bytes]) -> PictureMatch | None:
        hashers = {kind: make() for kind, make in _HASHERS.items() if self.compares(kind)}
        for chunk in chunks:
            for hasher in hashers.values():
                hasher.update(chunk)
        for kind, hasher in hashers.items():
            digest = hasher.digest()
            for number, index in self._lists:
                if index.has(kind, digest):
                    return PictureMatch(number, kind, digest.hex())
        return None

    def _find_picture(self, picture: Image.Image) -> PictureMatch | None:
        hashes = perceptual_hashes(picture)
        matches = [
            PictureMatch(number, PDQ, near.hash.hex(), near.distance)
            for number, index in self._lists
            if (near := index.nearest(hashes, pdq.DISTANCE_MAX)) is not None
        ]
        return min(matches, key=lambda match: match.distance, default=None)


def map_index(path: Path) -> HashIndex:
    """Map the file of an index into memory. Raises OSError, ValueError, InvalidIndex."""
    with path.open("rb") as file:
        mapped = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
    with suppress(OSError):  # only a hint
        mapped.madvise(mmap.MADV_RANDOM)
    return HashIndex(mapped)
