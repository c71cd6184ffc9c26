"""Which views of two replicas confirm a read."""

from random import Random

import pytest

from cluster.raft.messages import AppendResponse, Configuration, Vote
from cluster.raft.ready import Start
from cluster.raft.term_views import TermView, read_index_of
from cluster.replication.multiraft import MultiRaft
from tests.cluster.test_multiraft import FIVE, GROUP, A, B, C, D, E, drive, lead

THREE = Configuration((A, B, C), (D,))


def leader_of(members, confirmed_by=(B, C)):
    groups = MultiRaft(A, 1, {GROUP: Start(configuration=members)}, Random(1).randrange)
    lead(groups)
    for node in confirmed_by:
        groups.step(node, [AppendResponse(GROUP, 1, 1)])
    drive(groups)
    return groups


@pytest.mark.parametrize(
    ("members", "partner", "commit"),
    [(THREE, B, 1), (THREE, A, 0), (THREE, D, 0), (THREE, E, 0), (FIVE, B, 0)],
)
def test_a_leader_names_its_commit_index_only_to_the_rest_of_a_majority(members, partner, commit):
    assert leader_of(members).terms.view(GROUP, partner) == TermView(1, commit)


def test_a_new_leader_names_none_until_it_has_committed_in_its_term():
    groups = leader_of(THREE)
    groups.step(B, [Vote(GROUP, 2, 1, 1, transfer=True)])
    lead(groups)
    assert groups.raft(GROUP).commit == 1
    assert groups.terms.view(GROUP, B) == TermView(3, 0)


def test_the_term_is_published_before_a_vote_can_leave():
    groups = leader_of(THREE)
    groups.step(B, [Vote(GROUP, 2, 1, 1, transfer=True)])
    assert groups.ready().messages == []
    assert groups.terms.view(GROUP, C) == TermView(2, 0)


@pytest.mark.parametrize(("term", "index"), [(3, 40), (4, 0), (0, 0)])
def test_only_equal_terms_confirm(term, index):
    views = TermView(3, 40), TermView(term, 0)
    assert read_index_of(*views) == read_index_of(*reversed(views)) == index
