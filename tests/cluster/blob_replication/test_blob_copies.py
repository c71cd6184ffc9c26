"""Copies: when there are enough, when there cannot be, the errors, and the assignment of fetches."""

import pytest

from cluster.blob_replication.copies import (
    BlobReference,
    Copies,
    FetchTask,
    all_members,
    assign_fetches,
    assigned,
    rotated,
)
from cluster.raft.messages import Configuration

A, B, C, D, E = (letter * 16 for letter in (b"a", b"b", b"c", b"d", b"e"))
NOBODY = ()


def copies(me, voters, learners=NOBODY):
    return Copies(me, all_members(Configuration(tuple(voters), tuple(learners))))


@pytest.mark.parametrize(
    "me, voters, learners, then, enough",
    [
        (A, [A], [], [], True),  # a single node
        (A, [A], [B], [], True),  # two nodes: the copy of the voter is the majority
        (B, [A], [B], [], False),  # … and that of the learner does not count
        (B, [A], [B], [A], True),
        (A, [A, B, C], [], [], False),
        (A, [A, B, C], [], [B], True),
        (A, [A, B, C], [D], [D], False),  # learners do not count
        (D, [A, B, C], [D], [A], False),
        (D, [A, B, C], [D], [A, C], True),
        (A, [A, B, C, D, E], [], [B], False),
        (A, [A, B, C, D, E], [], [B, D], True),
        (A, [A, B], [], [], False),  # an even number, while members change
        (A, [A, B], [], [B], True),
    ],
)
def test_a_majority_of_the_voters_is_enough(me, voters, learners, then, enough):
    some = copies(me, voters, learners)
    assert me not in some.others and set(some.others) | {me} == {*voters, *learners}
    for node in then:
        some.done(node)
    assert some.is_enough is enough


def test_too_many_refusals_make_success_impossible():
    some = copies(A, [A, B, C, D, E])
    some.failed(B, "no room", final=True)
    some.failed(C, "no answer in 2 s", final=False)
    some.failed(D, "no room", final=True)
    assert not some.cannot_succeed and not some.is_settled(C) and some.is_settled(D)
    some.failed(C, "no room", final=True)
    assert some.cannot_succeed and some.is_settled(C)
    some.done(C)  # it responded after all
    assert not some.cannot_succeed


def test_the_evidence_names_only_errors_that_remain():
    some = copies(A, [A, B, C])
    assert some.unanswered == (B, C)
    some.failed(C, "no answer in 2 s", final=False)
    assert some.unanswered == (B,)
    some.failed(B, "cannot be reached", final=False)
    said = "1 of 2 copies written; node 62626262: cannot be reached; node 63636363: no answer in 2 s"
    assert some.evidence() == said
    some.done(C)
    some.failed(C, "late", final=False)
    assert some.unanswered == ()
    assert some.evidence() == "2 of 2 copies written; node 62626262: cannot be reached"


def reference(number, size):
    return BlobReference(bytes([number]) * 32, size, 7)


def test_fetches_are_divided_evenly():
    missing = [reference(n, 10) for n in range(6)]
    errands, nowhere = assign_fetches(missing, {B: [1] * 6, C: [1] * 6, D: [0] * 6})
    assert nowhere == 0 and [errand.reference for errand in errands] == missing
    first = [errand.nodes[0] for errand in errands]
    assert first.count(B) == first.count(C) == 3
    assert all(set(errand.nodes) == {B, C} for errand in errands)


def test_a_large_blob_weighs_more_than_many_small_ones():
    missing = [reference(0, 100), *(reference(n, 10) for n in range(1, 6))]
    errands, _ = assign_fetches(missing, {B: [1] * 6, C: [1] * 6})
    assert errands[0].nodes == (B, C)
    assert all(errand.nodes == (C, B) for errand in errands[1:])


def test_only_nodes_with_the_blob_are_asked():
    missing = [reference(n, 10) for n in range(4)]
    # Short responses mean none.
    errands, nowhere = assign_fetches(missing, {B: [1, 0, 0, 0], C: [0, 3, 0], D: []})
    assert errands == [FetchTask(missing[0], (B,)), FetchTask(missing[1], (C,))]
    assert nowhere == 2
    assert assign_fetches(missing, {}) == ([], 4) and assign_fetches([], {B: []}) == ([], 0)


def test_each_turn_begins_with_another_node():
    assert [rotated([C, A, B], turn) for turn in range(4)] == [[A, B, C], [B, C, A], [C, A, B], [A, B, C]]
    assert rotated([], 5) == []


@pytest.mark.parametrize(("owners", "needed"), [("A", 1), ("AB", 1), ("ABC", 2), ("ABCD", 2), ("ABCDE", 3)])
def test_half_of_the_owners_are_enough(owners, needed):
    nodes = tuple(letter.lower().encode() * 16 for letter in owners)
    copies = Copies(b"z" * 16, assigned(7, nodes))  # the sender is no owner, so its copy does not count
    for number, node in enumerate(nodes, start=1):
        copies.done(node)
        assert copies.is_enough == (number >= needed)
