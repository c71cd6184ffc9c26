"""What posts know of the contests in which they are entered (`node/features/contests/`)."""

import msgspec


class EntryPhotoGone(msgspec.Struct, array_like=True, frozen=True, tag=2950):
    """Sent to the contest's partition: the post was deleted."""

    contest: int
    author: int
    post: int
