"""Plans: what moves where, how long it takes, what lacks copies meanwhile, and why a layout is impossible."""

import msgspec
import pytest

from cluster.members.layout_plan import Move, ReceivingRate, make_plan
from cluster.members.layout_rows import DRAIN, AppliedLayout, Role

ADA, BOB, CAM = NODES = [letter * 16 for letter in (b"a", b"b", b"c")]
SIZES = [5_000_000, 7_000_000, 0]
FREE = dict.fromkeys(NODES, 100_000_000)
RATE = 1_000_000


def layout(*owners, **leaving):
    """A layout in which the owners of a partition, such as `ab`, are also its voters."""
    roles = tuple(Role(node, "", 100, leaving.get(chr(node[0]), "")) for node in NODES)
    numbered = tuple(bytes("abc".index(letter) for letter in found) for found in owners)
    return AppliedLayout(3, roles, numbered, b"\x00", numbered)


def plan(before, after, free=FREE, rate=RATE, incomplete=()):
    has = {
        partition: tuple(letter.encode() * 16 for letter in found) for partition, found in enumerate(before)
    }
    return make_plan(has, has, after, SIZES, free, incomplete, ReceivingRate(rate, "given"))


def test_blobs_move_from_nodes_that_give_partitions_away():
    found = plan(["ab", "ab", "bc"], layout("ac", "ab", "ba"))
    assert found.moves == (Move(BOB.hex(), CAM.hex(), 1, 5_000_000), Move(CAM.hex(), ADA.hex(), 1, 0))
    assert (found.moved_bytes, found.deleted_bytes, found.moved_votes, found.seconds) == (
        5_000_000,
        5_000_000,
        2,
        5,
    )
    cam = found.nodes[2]
    assert (cam.stored_bytes_before, cam.stored_bytes, cam.received_bytes) == (0, 5_000_000, 5_000_000)
    assert (cam.votes_before, cam.votes) == (1, 1)
    assert found.problems == found.notes == ()


def test_additional_copies_come_from_nodes_that_keep_theirs():
    found = plan(["a", "a", "a"], layout("ab", "ab", "ab"))
    assert found.moves == (Move(ADA.hex(), BOB.hex(), 3, 12_000_000),)
    assert found.deleted_bytes == 0
    assert (found.lacking_partitions, found.lacking_bytes) == (3, 12_000_000)


def test_copies_on_unreachable_nodes_do_not_count():
    free = {ADA: 1 << 30, BOB: 1 << 30}
    found = plan(["ab", "bc", "bc"], layout("ab", "bc", "ab"), free)
    assert (found.lacking_partitions, found.lacking_bytes) == (2, 7_000_000)
    assert any(f"node {CAM.hex()[:8]} is unreachable" in note for note in found.notes)


def test_copies_on_nodes_that_are_still_fetching_blobs_do_not_count():
    found = plan(["ab", "bc", "bc"], layout("ab", "bc", "bc"), incomplete={CAM})
    assert (found.lacking_partitions, found.lacking_bytes) == (2, 7_000_000)
    assert any(f"node {CAM.hex()[:8]} is still fetching" in note for note in found.notes)


def test_a_partition_without_any_copy_moves_from_nowhere():
    found = plan(["", "ab", "ab"], layout("ab", "ab", "ab"))
    assert found.moves == ()
    assert (found.lacking_partitions, found.lacking_bytes) == (1, 5_000_000)


def test_a_layout_that_does_not_fit_is_a_problem():
    after = layout("abc", "abc", "ab")
    assert plan(["ab"] * 3, after, FREE | {CAM: 12_000_000}).problems == ()
    (problem,) = plan(["ab"] * 3, after, FREE | {CAM: 11_999_999}).problems
    assert problem.startswith(f"node {CAM.hex()[:8]} would receive 12 MB, but has space for 11 MB")


@pytest.mark.parametrize(
    ("leaving", "why"), [("", "its weight of 100 is too small"), (DRAIN, "it is to be drained")]
)
def test_a_node_without_blobs_is_explained(leaving, why):
    found = plan(["ab"] * 3, layout("ab", "ab", "ab", c=leaving))
    assert why in found.nodes[2].why_nothing
    assert why in found.notes[0]


def test_a_plan_is_json():
    found = plan(["ab"] * 3, layout("ab", "bc", "ca"))
    assert msgspec.json.decode(msgspec.json.encode(found), type=type(found)) == found
