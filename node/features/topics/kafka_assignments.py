"""Reads which partitions a member of a Kafka group has.

Members agree on this among themselves, and the node only stores the bytes. Consumers use the format of
Kafka's `ConsumerProtocolAssignment`; other programs may use any.
"""

from struct import error, unpack_from


def partitions_of(assignment: bytes, topic: str) -> tuple[int, ...]:
    """The partitions of this topic; none if the bytes have another format."""
    wanted, at = topic.encode(), 6  # after the version and the number of topics
    try:
        (topics,) = unpack_from(">i", assignment, 2)
        for _ in range(topics):
            (size,) = unpack_from(">H", assignment, at)
            name = assignment[at + 2 : at + 2 + size]
            at += 2 + size
            (count,) = unpack_from(">i", assignment, at)
            if name == wanted:
                return unpack_from(f">{count}i", assignment, at + 4)
            at += 4 + 4 * max(0, count)
    except error:
        pass
    return ()
