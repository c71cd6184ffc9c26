"""Stored batches as Kafka's clients read them; pure."""

from node.features.topics import kafka_batches
from node.features.topics.batches import KAFKA, Stored, decode, reader_bytes, stored_bytes
from node.features.topics.log_reads import Fetched


def kafka_bytes(batch: Stored) -> int:
    """Return what a batch costs: those of Kafka's clients are passed on as they are, and others are made
    anew."""
    return stored_bytes(batch) if batch.format == KAFKA else reader_bytes(batch)


def page_for_kafka(page: Fetched, epoch: int) -> bytes:
    """Return all batches of a page. Raises msgspec.DecodeError."""
    ends = [*(batch.first for batch in page.batches[1:]), page.next]
    return b"".join(for_kafka(batch, end, epoch) for batch, end in zip(page.batches, ends, strict=False))


def for_kafka(batch: Stored, end: int, epoch: int) -> bytes | bytearray:
    """`end`: the first offset after the batch; compaction may have removed its last records. Raises
    msgspec.DecodeError for damaged data."""
    if batch.format == KAFKA:
        return kafka_batches.with_offset(batch.data, batch.first, epoch)
    return kafka_batches.encode(decode(batch), batch.first, end, batch.at_ms, epoch)
