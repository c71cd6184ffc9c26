"""The private uploads of entries, in the partitions of their authors."""

import msgspec


class PhotoEntered(msgspec.Struct, array_like=True, frozen=True, tag=2951):
    """Sent to the author's partition. If the post was deleted meanwhile, the reply is `EntryPhotoGone`."""

    contest: int
    author: int
    post: int


class EntryPhotoReleased(msgspec.Struct, array_like=True, frozen=True, tag=2952):
    """Sent to the author's partition: no entry has the post any more."""

    post: int
    deletes: bool  # the author replaced or withdrew it; otherwise it stays as a private upload
