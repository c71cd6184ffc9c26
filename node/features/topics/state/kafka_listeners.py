"""Where the nodes of a cluster listen for Kafka's clients. Each tells them the addresses of the others."""

from collections.abc import Callable, Mapping
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from node.social.keys import SITE_PARTITION
from storage.keys import U16, Bytes16, Key
from storage.records import Codec
from storage.rows import Reader, Table


class KafkaListenerKey(Key, kind=0xF0):
    partition: U16
    node: Bytes16


class KafkaListener(msgspec.Struct, array_like=True, frozen=True):
    """An address as clients see it."""

    host: str
    port: int


KAFKA_LISTENERS: Final = Table(KafkaListenerKey, Codec(KafkaListener))


class AnnounceKafkaListener(msgspec.Struct, array_like=True, frozen=True, tag=962):
    """Sent to the partition of the site. `port` 0: the node does not listen any more."""

    node: bytes
    host: str
    port: int


def announce_kafka_listener(apply: Apply, command: AnnounceKafkaListener) -> None:
    key = KafkaListenerKey(apply.partition, command.node)
    if command.port:
        KAFKA_LISTENERS.put(apply, key, KafkaListener(command.host, command.port))
    elif KAFKA_LISTENERS.has(apply, key):
        KAFKA_LISTENERS.delete(apply, key)


def kafka_listeners(rows: Reader) -> Mapping[bytes, KafkaListener]:
    """By node. Some may have left the cluster."""
    return {key.node: row for key, row in KAFKA_LISTENERS.scan(rows, SITE_PARTITION)}


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {AnnounceKafkaListener: announce_kafka_listener}
