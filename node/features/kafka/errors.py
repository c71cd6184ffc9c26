"""Kafka's error codes, and which one stands for an error of the layers below.

Clients send a request again after some codes, but give up after others. So a write that certainly had no
effect gets another code than one that may have had one.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from enum import IntEnum
from typing import Final

from cluster.partition.commands import Refused
from cluster.replication.engine import Overloaded, Stopped
from cluster.replication.waiters import Postponed
from cluster.routing.footprint import own_footprint
from cluster.routing.router import StorageFull, Unavailable
from node.features.topics.kafka_batches import BadBatch, InvalidRecords, InvalidTime, TooLarge
from node.features.topics.state import kafka_groups
from storage.shard import DAMAGE


class Code(IntEnum):
    UNKNOWN = -1
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC = 3
    LEADER_NOT_AVAILABLE = 5
    NOT_LEADER = 6
    REQUEST_TIMED_OUT = 7
    MESSAGE_TOO_LARGE = 10
    OFFSET_METADATA_TOO_LARGE = 12
    NOT_COORDINATOR = 16
    INVALID_TOPIC = 17
    NOT_ENOUGH_REPLICAS = 19
    INVALID_REQUIRED_ACKS = 21
    ILLEGAL_GENERATION = 22
    INCONSISTENT_PROTOCOL = 23
    INVALID_GROUP = 24
    UNKNOWN_MEMBER = 25
    REBALANCE_IN_PROGRESS = 27
    TOPIC_NOT_ALLOWED = 29
    GROUP_NOT_ALLOWED = 30
    INVALID_TIME = 32
    UNSUPPORTED_SASL_MECHANISM = 33
    ILLEGAL_SASL_STATE = 34
    UNSUPPORTED_VERSION = 35
    TOPIC_EXISTS = 36
    INVALID_PARTITIONS = 37
    INVALID_CONFIG = 40
    INVALID_REQUEST = 42
    OUT_OF_ORDER_SEQUENCE = 45
    INVALID_PRODUCER_EPOCH = 47
    TRANSACTIONAL_ID_NOT_ALLOWED = 53  # no transactions: all clients give up at once, with a clear error
    STORAGE_ERROR = 56
    SIGN_IN_FAILED = 58
    NON_EMPTY_GROUP = 68
    GROUP_NOT_FOUND = 69
    MEMBER_ID_REQUIRED = 79
    GROUP_FULL = 81
    FENCED_INSTANCE = 82  # another client has taken the place of this one, which must end
    INVALID_RECORD = 87
    POLICY_VIOLATION = 44


EXPECTED: Final = (Refused, Postponed, Stopped, *DAMAGE)  # errors that have a code

_TOPICS: Final = {
    "not_found": Code.UNKNOWN_TOPIC,
    "forbidden": Code.TOPIC_NOT_ALLOWED,
    "unauthenticated": Code.TOPIC_NOT_ALLOWED,
    "invalid_field": Code.MESSAGE_TOO_LARGE,
    "rate_limited": Code.NOT_ENOUGH_REPLICAS,  # nothing was stored, and the client tries again
}
_GROUPS: Final = {
    "not_found": Code.UNKNOWN_MEMBER,  # deleted or reset: the client joins again
    "conflict": Code.INVALID_GROUP,
    "invalid_field": Code.INVALID_GROUP,
    "unauthenticated": Code.GROUP_NOT_ALLOWED,
    kafka_groups.UNKNOWN_MEMBER: Code.UNKNOWN_MEMBER,
    kafka_groups.OLD_GENERATION: Code.ILLEGAL_GENERATION,
    kafka_groups.REBALANCING: Code.REBALANCE_IN_PROGRESS,
    kafka_groups.NO_COMMON_PROTOCOL: Code.INCONSISTENT_PROTOCOL,
    kafka_groups.GROUP_FULL: Code.GROUP_FULL,
}


def batch_code(error: BadBatch) -> Code:
    """Return the code for a batch that is not stored. Only damaged ones are sent again; a client may split
    one that is too large."""
    match error:
        case InvalidTime():
            return Code.INVALID_TIME
        case TooLarge():
            return Code.MESSAGE_TOO_LARGE
        case InvalidRecords():
            return Code.INVALID_RECORD
    return Code.CORRUPT_MESSAGE


class OutcomeUnknown(Postponed):
    """An action failed after one of its commands had taken effect, or may have."""


@contextmanager
def one_write() -> Iterator[None]:
    """Surround an action with several steps. Raises OutcomeUnknown instead of errors whose codes say that
    nothing was changed."""
    with own_footprint() as footprint:
        try:
            yield
        except EXPECTED as error:
            is_final = isinstance(error, Refused) and error.code != "unavailable"
            if footprint.has_written and not is_final:
                raise OutcomeUnknown("the change may have taken effect; check before you retry") from error
            raise


def append_code(error: BaseException) -> Code:
    """Return the code for an append that failed."""
    match error:
        case Refused(code="conflict"):
            is_old = error.detail.startswith("epoch")
            return Code.INVALID_PRODUCER_EPOCH if is_old else Code.OUT_OF_ORDER_SEQUENCE
        case Refused():
            return _TOPICS.get(error.code, Code.UNKNOWN)
        case Overloaded():
            return Code.NOT_ENOUGH_REPLICAS
        case StorageFull():
            return Code.STORAGE_ERROR
        case Unavailable():
            return Code.NOT_LEADER if error.settled else Code.REQUEST_TIMED_OUT
        case Stopped() | OutcomeUnknown():
            return Code.REQUEST_TIMED_OUT
    return Code.STORAGE_ERROR


def group_code(error: BaseException) -> Code:
    """Return the code for a request about a group that failed. Clients look for another coordinator, and try
    again. With COORDINATOR_NOT_AVAILABLE, some would give up when they ask for offsets."""
    if isinstance(error, Refused):
        return _GROUPS.get(error.code, Code.UNKNOWN)
    return Code.NOT_COORDINATOR
