"""The requests and responses between two nodes of a cluster, except Raft's own messages, and their encoding;
pure.

Each is a msgpack array `[tag, …fields]`, with the fields in the order below. New fields go to the end and
have a default, so older nodes ignore them and newer ones fill them in. New messages get new tags, and a node
that does not know a tag responds `Failed("unknown", …)`. Node ids have 16 bytes, hashes 32. A message does
not name its sender, because the link has authenticated it.
"""

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from cluster.gossip import relay_messages
from cluster.peers.row_messages import Found, Notice, Wanted
from cluster.raft.messages import Message
from cluster.raft.quiescence import NodeHeartbeat
from cluster.raft.ready import GroupReport as GroupReport
from cluster.raft.ready import LogSummary
from cluster.raft.term_views import TermView

HASHES_MAX: Final = 1000  # of one HaveBlobs

# Codes of `Failed` that any request can get. With UNKNOWN_REQUEST, the peer has another version, which does
# not know this request or command.
UNKNOWN_REQUEST: Final = "unknown"
OVERLOADED: Final = "overloaded"


class _PeerMessage(msgspec.Struct, array_like=True, frozen=True):
    pass


# --- Raft messages of all groups ---------------------------------------------------------------------
class RaftFrame(_PeerMessage, frozen=True):
    """`messages` are those of `cluster.raft.messages`, each in its own encoding; or those of
    `cluster.gossip.relay_messages`, but not both."""

    sent_ms: int  # time of the sender's clock, Unix ms; only used to compare clocks
    heartbeat: NodeHeartbeat | None
    messages: tuple[msgspec.Raw, ...]


class DecodedFrame(_PeerMessage, frozen=True):
    """The same bytes, with decoded messages."""

    sent_ms: int
    heartbeat: NodeHeartbeat | None
    messages: Sequence[Message | relay_messages.Message]


# --- commands and reads ------------------------------------------------------------------------------
class Propose(_PeerMessage, frozen=True, tag=1):
    """Add a command to the log, if the receiver leads this partition in this term."""

    partition: int
    term: int  # 0: any term; for commands that may take effect twice
    command: bytes
    grows: bool = True  # refused with `storage_full` if the leader has no space for new data
    lane: int = 0  # number of the sender's forwarding lane, see `CloseLane`
    awaits: int | None = None  # respond when its messages to this partition are delivered, or after 1 s


class Proposed(_PeerMessage, frozen=True, tag=2):
    """The command is committed and applied. `outcome` is an encoded `cluster.partition.commands.Outcome`."""

    index: int
    outcome: bytes
    sent: tuple[tuple[int, int], ...]  # (destination, sequence) of each message that the command sent
    cursors: tuple[tuple[int, int], ...]  # (source, inbox cursor), after a Deliver
    is_delivered: bool = False  # the messages that `awaits` names have taken effect in their destination
    waited_ms: int = 0  # for them


class ReadIndex(_PeerMessage, frozen=True, tag=3):
    """Return the index up to which a replica must apply to show every command that was acknowledged before
    now (dissertation §6.4). Sent to the leader of all of these partitions."""

    partitions: tuple[int, ...]


class Index(_PeerMessage, frozen=True, tag=4):
    """For each partition of the request; 0 if the receiver could not confirm that it leads."""

    indexes: tuple[int, ...]


class CompareTerms(_PeerMessage, frozen=True, tag=1900):
    """Replaces `ReadIndex` where sender and receiver are a majority; see `cluster.raft.term_views`."""

    partitions: tuple[int, ...]


class Terms(_PeerMessage, frozen=True, tag=1901):
    views: tuple[TermView, ...]  # for each partition of the request


class CloseLane(_PeerMessage, frozen=True, tag=25):
    """Asks a leader to accept no more commands of a forwarding lane, because a response was lost.

    A forwarding lane is the sequence of commands that one node sends to one leader until then; its number is
    random. The response is the index up to which a replica must apply to see every command of the lane
    that the leader accepted in this term."""

    partition: int
    term: int
    lane: int


# --- snapshots and blobs: offered in a request, sent in a stream -------------------------------------
class OfferSnapshot(_PeerMessage, frozen=True, tag=5):
    """Fetch the sender's state of this partition, and respond with its index (`Index`) when it is
    installed."""

    partition: int
    term: int  # in which the sender leads the partition


class FetchSnapshot(_PeerMessage, frozen=True, tag=6):
    partition: int


class OfferBlob(_PeerMessage, frozen=True, tag=7):
    """Fetch this blob from the sender unless it exists, and respond `Done` when it is durable under
    `index`."""

    hash: bytes
    size: int
    index: int  # in the log, of the command that reserved the hash; part of the file's name


class FetchBlob(_PeerMessage, frozen=True, tag=8):
    hash: bytes


class HaveBlobs(_PeerMessage, frozen=True, tag=9):
    """Return which of these blobs the receiver has."""

    hashes: tuple[bytes, ...]


class Held(_PeerMessage, frozen=True, tag=10):
    """For each hash of the request: the index in the name of its file (see `OfferBlob`), 0 if there is no
    intact one."""

    indexes: tuple[int, ...]


class Done(_PeerMessage, frozen=True, tag=11):
    pass


class ConfirmBlobs(_PeerMessage, frozen=True, tag=28):
    """Return which of these blobs the receiver owns and has. It reads each to compare its hash, and raises
    the index in the name of its file to the given one. The sender deletes its copy if all owners confirm."""

    version: int  # of the layout that the sender uses; refused with `conflict` if the receiver uses another
    blobs: tuple[tuple[bytes, int], ...]  # (hash, index)


class Confirmed(_PeerMessage, frozen=True, tag=29):
    """For each blob of the request."""

    held: tuple[bool, ...]


class FetchBlobs(_PeerMessage, frozen=True, tag=32):
    """Send these blobs in one stream (`cluster.blob_replication.blob_stream`), except those that the receiver
    lacks. Not sent below feature level 4."""

    hashes: tuple[bytes, ...]


# --- joining, status, admin operations ---------------------------------------------------------------
class Describe(_PeerMessage, frozen=True, tag=12):
    """Return what a joining node must know before it makes its data directory. Needs no certificate."""


class Described(_PeerMessage, frozen=True, tag=13):
    cluster: bytes
    partition_count: int
    level: int
    ca: bytes  # certificate, PEM


class Join(_PeerMessage, frozen=True, tag=14):
    """Join the cluster. Needs no certificate, but a link whose other end has proved to belong to the CA in
    the invitation."""

    invitation: bytes
    secret: bytes
    node: bytes
    csr: bytes  # PEM
    address: str  # host:port of its peer listener
    zone: str
    level: int
    weight: int = 100
    is_edge: bool = False  # only sent to clusters at feature level 4 or more, because older nodes ignore it

    def __repr__(self) -> str:  # keeps the secret out of logs
        return f"Join({self.invitation.hex()}, node={self.node.hex()}, address={self.address!r})"


class JoinStandby(Join, frozen=True, tag=1730):
    """Join as a standby. Only sent to clusters at feature level 9 or more."""


class Joined(_PeerMessage, frozen=True, tag=15):
    chain: bytes  # certificate of the node, PEM
    secret: bytes  # of the cluster; shared keys are derived from it
    members: tuple[tuple[bytes, str], ...]  # (node id, address)

    def __repr__(self) -> str:
        return f"Joined({len(self.members)} members)"


class RenewCertificate(_PeerMessage, frozen=True, tag=40):
    """Issue a new certificate for the sender, an edge node, which does not have the CA's key."""

    csr: bytes  # PEM


class RenewedCertificate(_PeerMessage, frozen=True, tag=41):
    chain: bytes  # PEM


class NodeStatus(_PeerMessage, frozen=True, tag=18):
    pass


class Status(_PeerMessage, frozen=True, tag=19):
    body: bytes  # a `cluster.status.NodeReport` in JSON


class GetDigests(_PeerMessage, frozen=True, tag=21):
    """Return the results of the last `Digest` command that the receiver has applied in these partitions. With
    `of_state`, return the hashes from the last check of its shards, with the index at that time."""

    partitions: tuple[int, ...]
    of_state: bool = False


class Digests(_PeerMessage, frozen=True, tag=22):
    """(partition, index, digest) each; nothing for partitions without such a command since the start. The
    index is 0 for partitions that the sender does not hold."""

    digests: tuple[tuple[int, int, bytes], ...]
    of_state: bool = False


class Order(_PeerMessage, frozen=True, tag=23):
    """An admin operation for the receiver: `transfer` the leadership of these partitions to `node`; `keep` it
    for a while, whatever the layout says; `repair` or `scrub` the blobs now; `check` the shards. With
    `leave`, the sender announces that it is stopping or full, and should get no leaderships."""

    what: str
    partitions: tuple[int, ...] = ()
    node: bytes = b""


class Ordered(_PeerMessage, frozen=True, tag=24):
    """The operation is done, or has started, except for these partitions: (partition, reason)."""

    refused: tuple[tuple[int, str], ...] = ()


class CountAttempt(_PeerMessage, frozen=True, tag=26):
    """Count an attempt to sign in against a limit, for a key such as a username or an address. Sent to the
    leader of the key's partition, so that attempts are counted once for the whole cluster."""

    limit: str
    key: str


class AttemptCounted(_PeerMessage, frozen=True, tag=27):
    """Whether the limit allows the attempt, and the state of the limit for this key."""

    allowed: bool
    limit: int
    remaining: int
    reset_s: int
    retry_after_s: int
    window_s: float


class Trace(_PeerMessage, frozen=True, tag=30):
    """Return whether the receiver shows an object of the application, such as a post, and since when. Only
    sent from feature level 4 on."""

    object: int  # its id


class Traced(_PeerMessage, frozen=True, tag=31):
    """Times are in Unix ms of the receiver's clock."""

    published: int  # the minted id of the object's publication; 0 if the receiver does not show it
    visible_ms: int  # since when it does; 0 if it does not remember
    now_ms: int  # so that the sender can compare the clocks


class RunTask(_PeerMessage, frozen=True, tag=33):
    """Carry out a task of the application, such as encoding a piece of a video, and return its result.
    Refused with `overloaded` if the receiver has no idle worker. Only sent from feature level 5 on."""

    task: bytes


class TaskDone(_PeerMessage, frozen=True, tag=34):
    result: bytes


class GetKeys(_PeerMessage, frozen=True, tag=60):
    """Return the application's keys to an edge node, which cannot derive them. Only sent from feature level 9
    on."""


class Keys(_PeerMessage, frozen=True, tag=61):
    entries: tuple[tuple[str, bytes, bytes], ...]  # purpose, salt, key


class OpenTunnel(_PeerMessage, frozen=True, tag=1100):
    """Connect to this member, respond with an empty stream, and then copy bytes between the two connections
    (`cluster.peers.tunnels`). Only sent from feature level 9 on."""

    node: bytes


class Echo(_PeerMessage, frozen=True, tag=3002):
    """Send these bytes back in a stream (`cluster.peers.route_checks`)."""

    padding: bytes


class SummarizeLogs(_PeerMessage, frozen=True, tag=1101):
    """Return a summary of each log of the receiver, for a recovery. Only sent if all reachable nodes support
    feature level 9."""


class Logs(_PeerMessage, frozen=True, tag=1102):
    logs: tuple[LogSummary, ...]


class TakeOver(_PeerMessage, frozen=True, tag=1103):
    """Become the only voter of these groups, whose majority is lost forever. Refused with `conflict` if the
    survivors are a majority of one of them."""

    terms: tuple[tuple[int, int], ...]  # (partition, a term above that of every survivor)
    survivors: tuple[bytes, ...]


class GetProgress(_PeerMessage, frozen=True, tag=1731):
    """Return how far the groups that the receiver leads are applied. A standby sends it, with the ages of
    the oldest entry and blob that it may lack; None if it never had all."""

    rows_age_ms: int | None
    blobs_age_ms: int | None
    blobs_missing: int


class Progress(_PeerMessage, frozen=True, tag=1732):
    indexes: tuple[tuple[int, int], ...]  # (partition, index), of groups with a reachable majority


class Notices(_PeerMessage, frozen=True, tag=1800):
    """Tell a node what has changed in partitions that the sender leads. Only sent if rows are distributed."""

    leading: list[tuple[int, int, int]]  # partition, term and index of groups with a reachable majority
    notices: list[Notice]


class FetchRows(_PeerMessage, frozen=True, tag=1801):
    wanted: list[Wanted]
    with_neighbours: bool = False  # the answers may have further pieces, which readers usually want next


class FoundRows(_PeerMessage, frozen=True, tag=1802):
    found: list[Found]


class OpenCut(_PeerMessage, frozen=True, tag=1850):
    """Stop applying commands for a moment, and keep the rows as they are, for a backup. Like the following
    requests, it is only sent if rows are distributed."""

    cut: bytes  # a random id


class ResumeCut(_PeerMessage, frozen=True, tag=1851):
    """Apply commands again. Refused if the receiver has already done so."""

    cut: bytes


class CutResumed(_PeerMessage, frozen=True, tag=1852):
    partitions: tuple[int, ...]  # that the sender has led during the whole pause
    bytes: int  # of all its rows


class FetchCut(_PeerMessage, frozen=True, tag=1853):
    """Send the kept state of a partition, like a snapshot."""

    cut: bytes
    partition: int


class CloseCut(_PeerMessage, frozen=True, tag=1854):
    cut: bytes


class QueryIndex(_PeerMessage, frozen=True, tag=1840):
    """Runs a query of the search index on some partitions. `keywords`: its arguments, as MessagePack."""

    name: str
    keywords: bytes
    partitions: list[int]


class IndexAnswer(_PeerMessage, frozen=True, tag=1841):
    partitions: list[int]  # those of the request that the result covers
    result: bytes


class ReportGroups(_PeerMessage, frozen=True, tag=1810):
    """Describe the groups that the receiver leads. Only sent if rows are distributed, or were."""

    lacks_rows: bool  # the sender needs notices, whatever the layout says


class GroupReports(_PeerMessage, frozen=True, tag=1811):
    groups: list[GroupReport]


class FindOutcome(_PeerMessage, frozen=True, tag=1812):
    """Like `CloseLane`, from a node without a replica, to the present leader. It responds with the command's
    result, or refuses with `lost` if it had no effect and never will, or with `not_known`."""

    partition: int
    term: int  # for which the command was proposed
    lane: int
    command_id: bytes
    after: int  # an index that was committed before the command was sent


class MeasureBlobs(_PeerMessage, frozen=True, tag=1813):
    """Return the size of the referenced blobs of those of these partitions that the receiver holds."""

    partitions: tuple[int, ...]


class BlobSizes(_PeerMessage, frozen=True, tag=1814):
    sizes: list[tuple[int, int]]  # (partition, bytes)


class Failed(_PeerMessage, frozen=True, tag=20):
    """A possible response to any request. `leader`: the node that can handle the request, if known
    (`not_leader`)."""

    code: str
    detail: str
    leader: bytes = b""


Request = (
    Propose
    | ReadIndex
    | CompareTerms
    | OfferSnapshot
    | FetchSnapshot
    | OfferBlob
    | FetchBlob
    | HaveBlobs
    | Describe
    | Join
    | RenewCertificate
    | NodeStatus
    | GetDigests
    | Order
    | CloseLane
    | FindOutcome
    | ReportGroups
    | MeasureBlobs
    | CountAttempt
    | ConfirmBlobs
    | Trace
    | GetKeys
    | FetchBlobs
    | RunTask
    | OpenTunnel
    | Echo
    | SummarizeLogs
    | TakeOver
    | JoinStandby
    | GetProgress
    | Notices
    | FetchRows
    | OpenCut
    | ResumeCut
    | FetchCut
    | CloseCut
    | QueryIndex
)
Response = (
    Proposed
    | Index
    | Terms
    | GroupReports
    | BlobSizes
    | Held
    | Done
    | Described
    | Joined
    | RenewedCertificate
    | Status
    | Digests
    | Ordered
    | AttemptCounted
    | Confirmed
    | Traced
    | Keys
    | TaskDone
    | Logs
    | Progress
    | FoundRows
    | CutResumed
    | IndexAnswer
    | Failed
)

# The response to each request, besides Failed; the link enforces it. Requests for streams have none.
RESPONSES: Final[dict[type, type]] = {
    Propose: Proposed,
    ReadIndex: Index,
    CompareTerms: Terms,
    OfferSnapshot: Index,
    OfferBlob: Done,
    HaveBlobs: Held,
    Describe: Described,
    Join: Joined,
    RenewCertificate: RenewedCertificate,
    NodeStatus: Status,
    GetDigests: Digests,
    Order: Ordered,
    CloseLane: Index,
    FindOutcome: Proposed,
    ReportGroups: GroupReports,
    MeasureBlobs: BlobSizes,
    CountAttempt: AttemptCounted,
    ConfirmBlobs: Confirmed,
    Trace: Traced,
    GetKeys: Keys,
    RunTask: TaskDone,
    SummarizeLogs: Logs,
    TakeOver: Done,
    JoinStandby: Joined,
    GetProgress: Progress,
    Notices: Done,
    FetchRows: FoundRows,
    OpenCut: Done,
    ResumeCut: CutResumed,
    CloseCut: Done,
    QueryIndex: IndexAnswer,
}

encode = msgspec.msgpack.Encoder().encode
_decode_request = msgspec.msgpack.Decoder(Request).decode
_decode_response = msgspec.msgpack.Decoder(Response).decode
_decode_frame = msgspec.msgpack.Decoder(RaftFrame).decode
_decode_messages = msgspec.msgpack.Decoder(DecodedFrame).decode


def decode_request(data: bytes | memoryview) -> Any:
    """Raises msgspec.DecodeError: the peer's fault, or a tag of a newer version."""
    return _decoded(_decode_request, data)


def decode_response(data: bytes | memoryview) -> Any:
    """Raises msgspec.DecodeError."""
    return _decoded(_decode_response, data)


def decode_frame(data: bytes | memoryview) -> RaftFrame:
    """Raises msgspec.DecodeError. Its messages are decoded by `cluster.raft.messages.decode`."""
    frame: RaftFrame = _decoded(_decode_frame, data)
    return frame


def decode_messages(data: bytes | memoryview) -> DecodedFrame:
    """Raises msgspec.DecodeError."""
    frame: DecodedFrame = _decoded(_decode_messages, data)
    return frame


def _decoded(decode: Callable[[bytes | memoryview], Any], data: bytes | memoryview) -> Any:
    try:
        return decode(data)
    except (UnicodeDecodeError, RecursionError) as error:  # msgspec does not convert them
        raise msgspec.DecodeError(str(error)) from None
