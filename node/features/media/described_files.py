"""JPEG files that get their post's caption and keywords while they are sent. Nothing is stored; pure."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from blake3 import blake3

from node.images import jpeg_texts
from node.social.publication import published_keywords
from node.social.records import Post
from storage.part_list import Part, Span


def description_for(post: Post, media_id: int) -> bytes:
    """Return the XMP for a medium's downloads; empty unless its author publishes the texts of its file."""
    keywords = published_keywords(post).get(media_id)
    return b"" if keywords is None else jpeg_texts.description(post.caption, keywords)


def spans_within(spans: Iterable[Span], start: int, length: int) -> Iterator[Span]:
    """Yield up to `length` bytes of the spans from `start` on."""
    for digest, offset, size in spans:
        taken = min(size - start, length)
        if taken > 0:
            yield Span(digest, offset + start, taken)
            length -= taken
        start = max(0, start - size)


class DescribedFile(NamedTuple):
    """A head that is made of the file's first bytes, and the other bytes as they are stored."""

    blob: bytes
    parts: Sequence[Part]
    description: bytes

    @property
    def digest(self) -> bytes:
        return blake3(self.blob + self.description).digest()

    @property
    def head_size(self) -> int:
        return self.replaced_size + jpeg_texts.growth(self.description)

    @property
    def size(self) -> int:
        return sum(size for _, size in self.parts) + jpeg_texts.growth(self.description)

    @property
    def replaced_size(self) -> int:
        return min(jpeg_texts.HEAD_BYTES, self.parts[0].size)

    def rest(self) -> list[Span]:
        whole = (Span(digest, 0, size) for digest, size in self.parts)
        return list(spans_within(whole, self.replaced_size, self.size))
