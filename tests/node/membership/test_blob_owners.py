"""Which nodes store the blobs of a partition before the first layout."""

from contextlib import nullcontext
from types import SimpleNamespace

from cluster.raft.messages import Configuration
from node.membership.blob_owners import BlobOwners
from storage.memory_rows import MemoryRows

ADA, BOB, ME, EDGE = (letter * 16 for letter in (b"a", b"b", b"m", b"e"))


def owners(*members, edges=()):
    engine = SimpleNamespace(me=ME, configuration=lambda partition: Configuration(members))
    return BlobOwners(engine, lambda: nullcontext(MemoryRows()), edges).of(7).nodes


def test_a_node_that_has_just_joined_stores_blobs_before_its_rows_name_it():
    assert owners(ADA, BOB) == owners(ADA, BOB, ME) == (ADA, BOB, ME)


def test_edge_nodes_store_none():
    assert owners(ADA, EDGE, edges=(EDGE,)) == (ADA, ME)
    assert owners(ADA, ME, edges=(ME,)) == (ADA,)
