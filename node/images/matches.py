"""What worker processes report about forbidden pictures."""

import msgspec


class PictureMatch(msgspec.Struct, frozen=True):
    """A picture, or its file, is on a list."""

    list: int  # its number among those of the job
    kind: str  # of the hash: a key of `hash_index.KINDS`
    hash: str  # on the list, in hexadecimal
    distance: int = 0  # bits in which the hash of the picture differs


class ListResult(msgspec.Struct, frozen=True):
    """`failures`: lists that could not be read."""

    match: PictureMatch | None = None
    failures: int = 0


NOT_CHECKED = ListResult()
