"""The messages between the main process and its readers."""

import msgspec

from node.runtime.settings import Settings
from node.server.asgi import Ends


# --- from the main process -----------------------------------------------------------------------------
class Begin(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The first message: what the reader needs to know."""

    path: str  # of the data directory
    settings: Settings
    partitions: int
    commits: tuple[int, ...]  # of each shard, up to which no change has been missed
    tls_pem: bytes | None = None  # the certificate chain and its key; None without TLS
    generation: int = 0  # see SharedMemory


class UseCertificate(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Show this certificate to new connections."""

    pem: bytes


class Serve(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Serve a connection, whose socket comes with this message."""

    connection: int


class Changed(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The rows and timelines that a commit changed."""

    shard: int
    commit: int
    keys: list[bytes]  # of the rows that were written
    records: list[tuple[int, int, bytes]]  # of the change streams: partition, offset, content


class Cleared(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Changes were not sent, so caches must be cleared. They are current again from these commits on."""

    commits: tuple[int, ...]


class CaughtUp(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """An answer to CatchUp: by partition, whether reads are now current. The other partitions follow, so that
    one without a leader does not delay them."""

    number: int  # of the question
    are_current: dict[int, bool]


class TokenShown(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The answer to ShowToken. None: the token is invalid."""

    number: int  # of the question
    is_shown: bool | None


class Leave(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Return all connections when their responses are complete, and end."""

    is_stopping: bool = False  # the whole node


# --- from a reader -------------------------------------------------------------------------------------
class Ready(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The reader can serve connections."""


class Returned(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """The main process must continue with this connection."""

    connection: int


class Relayed(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Answer a request of a connection with TLS, over the socket that comes with this message."""

    ends: Ends


class Ended(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """This connection has ended. `reason` says why the server ended it, if it did."""

    connection: int
    reason: str


class CatchUp(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Wait until reads show all acknowledged writes of these partitions."""

    number: int  # of the question
    partitions: tuple[int, ...]


class ShowToken(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """Wait until reads also show the writes that the token names."""

    number: int  # of the question
    token: str
    partitions: tuple[int, ...]


class Seen(msgspec.Struct, frozen=True, tag=True, array_like=True):
    """A reader's report about the time since its last one."""

    busy: float  # share of the time in which the reader used its core
    requests: list[tuple[str, str, int, float]]  # route, method, status, seconds
    feeds: tuple[int, int, int, int]  # pages, those from the cache, rows read from memory and from the shards
    cached_blobs: list[bytes] = []  # hashes of the blobs that it has read from the cache


ToReader = Begin | UseCertificate | Serve | Changed | Cleared | CaughtUp | TokenShown | Leave
ToMain = Ready | Returned | Relayed | Ended | CatchUp | ShowToken | Seen
