"""The messages with which nodes observe each other and spread what they know, and their encoding; pure.

A message is a msgpack array `[tag, …fields]`, with the fields in the order below. It does not name its
sender, because the link has authenticated it. New fields go to the end and have a default.

Each message carries *news* about any nodes: states, which decide who is reachable, and descriptions, which
each node gives of itself. Their number is limited by `NEWS_BYTES_MAX`.
"""

from enum import IntEnum
from typing import Annotated, Final

import msgspec

NEWS_BYTES_MAX: Final = 800  # in one message, so that the traffic does not depend on the cluster's size
MESSAGE_BYTES_MAX: Final = 4096  # as received: with space for larger news of newer versions
ADDRESS_CHARS_MAX: Final = 300  # as in `cluster.peers.hello`
ZONE_CHARS_MAX: Final = 64
COUNTER_MAX: Final = 2**63 - 1
ACCUSERS_MAX: Final = 3  # further ones would not end a suspicion earlier

TIMEOUT_MS_MAX: Final = 10_000

NodeId = Annotated[bytes, msgspec.Meta(min_length=16, max_length=16)]
Counter = Annotated[int, msgspec.Meta(ge=0, le=COUNTER_MAX)]


class State(IntEnum):
    ALIVE = 0
    SUSPECT = 1  # did not respond, and may still refute that
    UNREACHABLE = 2


class StateNews(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """The state of a node. The higher incarnation counts; of two states with the same one, the worse. Only
    the node itself raises its incarnation, to refute a suspicion."""

    node: NodeId
    incarnation: Counter
    state: State
    accusers: Annotated[tuple[NodeId, ...], msgspec.Meta(max_length=ACCUSERS_MAX)] = ()  # who suspects it


class Description(msgspec.Struct, array_like=True, frozen=True, gc=False):
    """The properties of a node, as it reports them. It affects routing, but never access rights."""

    address: Annotated[str, msgspec.Meta(max_length=ADDRESS_CHARS_MAX)] = ""  # host:port of its peer listener
    zone: Annotated[str, msgspec.Meta(max_length=ZONE_CHARS_MAX)] = ""
    load: Counter = 0  # used processor time, in percent of a core
    disk_free: Counter = 0  # MiB
    level: Counter = 0  # the feature level that it supports
    layout: Counter = 0  # the version of the layout that it knows
    committed: Counter = 0  # sum of the indexes up to which its partitions are readable
    # None: a node below level 12 sent or relayed the description, and does not know this field.
    has_picture_model: bool | None = None


class DescriptionNews(msgspec.Struct, array_like=True, frozen=True, gc=False):
    node: NodeId
    revision: Counter  # the highest one counts
    description: Description


class _Message(msgspec.Struct, array_like=True, frozen=True, gc=False):
    pass


class Ping(_Message, frozen=True, tag=1):
    """Asks for an Ack with the same number."""

    number: Counter
    states: tuple[StateNews, ...] = ()
    descriptions: tuple[DescriptionNews, ...] = ()


class Ack(_Message, frozen=True, tag=2):
    """The pinged node is alive."""

    number: Counter
    states: tuple[StateNews, ...] = ()
    descriptions: tuple[DescriptionNews, ...] = ()


class IndirectPing(_Message, frozen=True, tag=3):
    """Asks the receiver to ping `target`, and to respond with Ack, or with Nack before `timeout_ms`."""

    number: Counter
    target: NodeId
    timeout_ms: Annotated[int, msgspec.Meta(ge=1, le=TIMEOUT_MS_MAX)]
    states: tuple[StateNews, ...] = ()
    descriptions: tuple[DescriptionNews, ...] = ()


class Nack(_Message, frozen=True, tag=4):
    """The target of an IndirectPing has not responded yet, but the sender of this message is alive."""

    number: Counter
    states: tuple[StateNews, ...] = ()
    descriptions: tuple[DescriptionNews, ...] = ()


class Gossip(_Message, frozen=True, tag=5):
    """Only news, which should arrive soon."""

    states: tuple[StateNews, ...] = ()
    descriptions: tuple[DescriptionNews, ...] = ()


Message = Ping | Ack | IndirectPing | Nack | Gossip

encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(Message).decode


def decode(data: bytes) -> Message:
    """Raises msgspec.DecodeError, which is the peer's fault."""
    if len(data) > MESSAGE_BYTES_MAX:
        raise msgspec.DecodeError(f"{len(data)} bytes: expected at most {MESSAGE_BYTES_MAX}")
    try:
        message: Message = _decode(data)
    except (UnicodeDecodeError, RecursionError) as error:  # msgspec does not convert them
        raise msgspec.DecodeError(str(error)) from None
    return message
