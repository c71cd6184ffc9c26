"""Recorded logs with the commands of all features still give the same results and the same rows.

Each history in the fixture is (partitions, [(partition, command), …], partitions with blobs, digest of the
outcomes, digest of the rows). The commands carry their feature level, so the digests never change: if this
fails, replicas that apply a log with different versions would differ.
"""

import lzma

import msgspec
from blake3 import blake3

from node.features.state_machine import social_machine
from tests.node.node_fixture import spread_blobs
from tests.partition_fixture import Partitions
from tests.storage.declared import ROOT

HISTORIES = ROOT / "tests" / "fixtures" / "histories.msgpack.xz"


def test_recorded_histories_give_the_recorded_digests():
    histories, machine = msgspec.msgpack.decode(lzma.decompress(HISTORIES.read_bytes())), social_machine()
    assert len(histories) > 100
    for number, (count, log, blob_partitions, outcomes_digest, rows_digest) in enumerate(histories):
        spread_blobs(blob_partitions)
        partitions, outcomes = Partitions(machine, count), blake3()
        for partition, command in log:
            outcomes.update(msgspec.msgpack.encode(partitions.replay(partition, command).outcome))
        assert outcomes.digest() == outcomes_digest, number
        assert blake3(b"".join(map(partitions.digest, range(count)))).digest() == rows_digest, number
