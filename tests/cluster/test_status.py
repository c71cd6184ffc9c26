"""The status derived from the reports of nodes, and its sentences."""

import msgspec

from cluster.gossip.messages import Description
from cluster.partition.keys import META_PARTITION
from cluster.raft.messages import MEMBERS_MAX
from cluster.raft.ready import RaftStatistics
from cluster.status import BEHIND_ENTRIES, CopiesStatus, NodeReport, copies_status, is_behind, picture

A, B, C = "aa" * 16, "bb" * 16, "cc" * 16
ADDRESSES = {A: "10.0.0.1:8002", B: "10.0.0.2:8002", C: "10.0.0.3:8002"}
GROUPS = (0, 1, 2, META_PARTITION)


def seen(*reports, unheard=None, addresses=ADDRESSES):
    return picture(
        A, "0c" * 16, addresses, {report.node_id: report for report in reports}, unheard or {}, GROUPS
    )


def test_a_healthy_cluster_has_no_problems():
    found = seen(
        NodeReport(A, leads=(0, META_PARTITION)), NodeReport(B, leads=(1,)), NodeReport(C, leads=(2,))
    )
    assert found.healthy and found.words == () and found.writes == "taken"
    assert (found.heard, found.nodes, found.groups_without_leader) == (3, 3, 0)
    assert [member.leads for member in found.members] == [2, 1, 1]


def test_a_dead_node_is_reported_as_unreachable():
    found = seen(
        NodeReport(A, leads=(0, 1, META_PARTITION), behind={C: (0, 1)}),
        NodeReport(B, leads=(2,), behind={C: (2,)}),
        unheard={C: "no link"},
    )
    assert not found.healthy and found.writes == "taken"
    assert found.replicas_behind == 3 and found.members[2].behind == 3
    assert found.words == (
        f"node {C[:8]} (10.0.0.3:8002) is unreachable: no link. "
        f"Start it, or run `heliograph cluster revoke {C[:8]}` if it is lost forever",
    )


def test_a_drained_node_may_be_switched_off():
    reports = {A: NodeReport(A, leads=GROUPS, behind={C: (0, 1)}), B: NodeReport(B)}
    found = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, switched_off=[C])
    assert found.healthy and found.members[2].switched_off
    assert found.notes == (f"node {C[:8]} (10.0.0.3:8002) is drained and switched off",)


def test_an_edge_node_may_be_switched_off():
    reports = {A: NodeReport(A, leads=GROUPS, behind={C: (0, 1)}), B: NodeReport(B)}
    found = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, edges=[C], switched_off=[C])
    (warning,) = found.warnings
    assert found.healthy and not found.notes and warning.startswith(f"edge node {C[:8]}")
    reports[B] = NodeReport(B, reaches=(A, C))  # so it runs, and a link is cut
    assert not picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, edges=[C], switched_off=[C]).healthy


def test_a_dead_node_that_is_being_removed_gets_advice():
    reports = {A: NodeReport(A, leads=GROUPS), B: NodeReport(B)}
    (word,) = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, removed=[C]).words
    assert "removed once the others have all its data" in word and f"revoke {C[:8]}" in word


def test_a_cut_link_is_named_at_every_node():
    helper = NodeReport(C, leads=GROUPS, reaches=(A, B))
    found = seen(NodeReport(A, reaches=(B, C), tunnels={B: C}), NodeReport(B, tunnels={A: C}), helper)
    (word,) = found.words
    assert f"between nodes {A[:8]} and {B[:8]} is cut" in word and f"through node {C[:8]}" in word
    (word,) = seen(NodeReport(A, reaches=(C,)), NodeReport(B), helper).words
    assert "is cut, so writes at one of them fail" in word
    (word,) = seen(NodeReport(A, reaches=(C,)), helper).words
    assert f"still has contact with node {C[:8]}" in word and "revoke" not in word


def test_versions_that_differ_only_in_their_feature_level_are_shown():
    reports = {A: NodeReport(A, "1", 9, leads=GROUPS), B: NodeReport(B, "1", 9), C: NodeReport(C, "1", 8)}
    found = seen(*reports.values())
    assert found.healthy and f"1 (feature level 8) on node {C[:8]}; 1 (feature level 9)" in found.notes[0]
    del reports[C]
    found = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, levels={C: 8})
    assert f"an older one (feature level 8) on node {C[:8]}" in found.notes[0]
    assert not picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, levels={C: 9}).notes


def test_a_starved_node_is_a_warning():
    found = seen(NodeReport(A, leads=GROUPS), NodeReport(B, paused_percent=90), NodeReport(C))
    assert found.healthy and f"node {B[:8]} is short of processor time" in found.warnings[0]


def test_a_lost_majority_is_reported_as_stopped_writes():
    found = seen(NodeReport(A), unheard={B: "no link", C: "no link"})
    assert found.writes == "stopped" and found.groups_without_leader == 4
    assert "no group has a reachable leader" in found.words[0] and "2 of 3 nodes are" in found.words[0]
    some = seen(NodeReport(A, leads=(0, META_PARTITION)), NodeReport(B, leads=(1,)), NodeReport(C))
    assert (
        some.writes == "stopped in 1 of 4 groups" and "1 group has no reachable leader (2)" in some.words[0]
    )


def test_other_problems_are_reported():
    found = seen(
        NodeReport(A, leads=GROUPS, full="the quota is used up"),
        NodeReport(B, clock_off_ms=-700),
        NodeReport(C, clock_off_ms=500, blobs_wanted=3, blobs_damaged=1),
    )
    assert len(found.words) == 4 and not found.healthy
    assert "rejects writes: the quota" in found.words[0]
    assert "-700 ms from" in found.words[1]
    assert "3 missing blobs" in found.words[2] and "1 damaged" in found.words[3]
    found = seen(NodeReport(A, leads=GROUPS), NodeReport(B), NodeReport(C, blobs_unchecked=True))
    assert len(found.words) == 1 and "checking which blobs it lacks" in found.words[0] and not found.healthy


def test_blobs_that_no_node_has_are_not_called_under_way():
    lost, others = NodeReport(A, leads=GROUPS, blobs_wanted=2, blobs_absent=2), (NodeReport(B), NodeReport(C))
    (word,) = seen(lost, *others).words
    assert "2 blobs that no reachable node has" in word and "restore-photos" in word
    both = seen(msgspec.structs.replace(lost, blobs_wanted=5), *others).words
    assert len(both) == 2 and "3 missing blobs" in both[1]


def test_a_cluster_is_not_healthy_while_members_move():
    found = seen(NodeReport(A, leads=GROUPS, changing=7), NodeReport(B), NodeReport(C))
    assert not found.healthy and found.changing == 7 and found.words == ()


def test_a_replica_is_behind_when_it_needs_a_snapshot_or_many_entries():
    def led(flow, match):
        follower = {b"n": (flow, match, match + 1)}
        return RaftStatistics("leader", 1, b"l", False, 9000, 9000, 9000, 9000, 0, 0, 0, follower)

    assert not is_behind(led("replicate", 9000 - BEHIND_ENTRIES), b"n")
    assert is_behind(led("replicate", 8999 - BEHIND_ENTRIES), b"n")
    assert is_behind(led("snapshot", 9000), b"n")
    assert not is_behind(led("probe", 9000), b"n")


def test_a_single_node_is_named_without_an_address():
    found = seen(NodeReport(A, leads=GROUPS, full="no space"), addresses={A: ""})
    assert found.words == (f"node {A[:8]} rejects writes: no space",)


def test_repaired_damage_is_a_warning():
    repaired = NodeReport(A, leads=GROUPS, shards_repaired=1, journal_damage=2)
    found = seen(repaired, NodeReport(B), NodeReport(C))
    assert found.healthy
    shards, journal = found.warnings
    assert "repaired 1 damaged shard at" in shards and "2 damaged places in its journal" in journal
    assert [member.journal_damage for member in found.members] == [2, 0, 0]


def test_differing_replicas_are_counted_for_the_member_that_found_them():
    found = seen(NodeReport(A, leads=GROUPS, differences=("one", "two")), NodeReport(B), NodeReport(C))
    assert [member.replicas_differing for member in found.members] == [2, 0, 0]
    assert found.words == ("one", "two") and not found.healthy


def test_photographs_with_too_few_reachable_copies_are_counted():
    """A node that is only unreachable keeps its share, so nobody else replaces its copies."""

    def copies(*owners):
        return copies_status(owners, {A, B}, 2)

    assert copies((A, B), (A, B)) == CopiesStatus(2)
    assert copies((A, B), (B, C), (A, C)) == CopiesStatus(2, 2, 1)
    assert copies((A, B), (B, C), (C,)) == CopiesStatus(2, 2, 0, 1)
    assert copies((A, B, C)) == CopiesStatus(2)  # before the first layout, everyone has all photographs
    reports = {A: NodeReport(A, leads=GROUPS), B: NodeReport(B)}
    for owners, sentence in (
        ([(B, C)], "photographs of 1 partition have too few reachable copies: 1 of 2"),
        ([(C,)], "photographs of 1 partition are unavailable"),
    ):
        found = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, owners=owners, copies=2)
        assert sentence in found.words[-1] and not found.healthy


def test_gossip_describes_nodes_that_cannot_be_asked():
    reports = {
        A: NodeReport(A, leads=GROUPS, committed=900, version="2"),
        B: NodeReport(B, committed=890, version="1"),
    }
    gossip = {B: Description(load=20, layout=4, committed=300), C: Description(layout=3, committed=700)}
    found = picture(A, "0c" * 16, ADDRESSES, reports, {}, GROUPS, zones={C: "attic"}, gossip=gossip)
    assert [(one.load, one.layout, one.lag, one.zone) for one in found.members] == [
        (0, 0, 0, ""),
        (20, 4, 10, ""),
        (0, 3, 200, "attic"),
    ]
    assert found.notes == (
        "the nodes run different versions: 1 (feature level 1) on node bbbbbbbb; "
        "2 (feature level 1) on node aaaaaaaa. Upgrade them all to use everything that is new",
    )


def test_the_status_of_a_full_cluster_is_small():
    nodes = [bytes([number]).hex() * 16 for number in range(MEMBERS_MAX)]
    groups = (*range(256), META_PARTITION)
    reports = {node: NodeReport(node, leads=groups[number::64]) for number, node in enumerate(nodes)}
    found = picture(nodes[0], "0c" * 16, dict.fromkeys(nodes, "10.0.0.1:8002"), reports, {}, groups)
    assert found.healthy and found.nodes == MEMBERS_MAX
    assert len(msgspec.json.encode(found)) < 64_000
