"""The texts and shapes of the cluster page for every state of a cluster."""

import re
from itertools import pairwise

import msgspec
import pytest

from cluster import status
from cluster.members.move_progress import move_progress
from cluster.members.move_settings import MoveSettings
from cluster.partition.keys import META_PARTITION
from cluster.status import CopiesStatus, NodeReport, Overview
from node.operations.admin import ring
from node.operations.admin.cluster_view import SEGMENTS_MAX, Line, cluster_view
from node.web.i18n import Catalogue

A, B, C = "aa" * 16, "bb" * 16, "cc" * 16
GROUPS = (0, 1, 2, 3, META_PARTITION)
CALM = [NodeReport(A, leads=(0, META_PARTITION)), NodeReport(B, leads=(1, 3)), NodeReport(C, leads=(2,))]
NOW_MS = 1_700_000_000_000
CATALOGUE = Catalogue()


def seen(reports, *, members=(B, A, C), groups=GROUPS, unreachable_s=None, alone=False, progress=None):
    """Return the view of node A. `members` are in the order in which they joined."""
    said = {report.node_id: report for report in reports}
    unheard = {node: "no link" for node in members if node not in said}
    addresses = {node: f"10.0.0.{number}:8002" for number, node in enumerate(members)}
    picture = status.picture(A, "" if alone else "0c" * 16, addresses, said, unheard, groups)
    zones = dict.fromkeys(members, "")
    overview = Overview(picture, said, zones, {}, unreachable_s or {}, dict.fromkeys(groups, tuple(members)))
    return cluster_view(overview, (), False, NOW_MS, progress)


def leads_all(*others, **fields):
    return [NodeReport(A, leads=GROUPS, **fields), *others]


@pytest.mark.parametrize(
    ("reports", "options", "tone", "sentence"),
    [
        (CALM, {}, "well", "All 3 nodes are online. Writes are accepted."),
        (leads_all(NodeReport(C)), {"unreachable_s": {B: 12.4}}, "limping",
         "Node A has been unreachable for 12 s. Writes are accepted."),
        (leads_all(NodeReport(C)), {}, "limping", "Node A is unreachable. Writes are accepted."),
        (leads_all(), {"unreachable_s": {B: 12.4}}, "limping",
         "Nodes A, C are unreachable. Writes are accepted."),
        ([NodeReport(A)], {"unreachable_s": {B: 3.0, C: 4.0}}, "stopped",
         "No majority. Writes are paused, reads still work. Unreachable: A, C."),
        ([NodeReport(A), NodeReport(B), NodeReport(C)], {}, "stopped",
         "5 of 5 groups have no leader. Writes to them are paused, reads still work."),
        ([NodeReport(A, leads=(0, 1, META_PARTITION)), NodeReport(B), NodeReport(C)], {}, "stopped",
         "2 of 5 groups have no leader. Writes to them are paused, reads still work."),
        (leads_all(NodeReport(B, full="the quota"), NodeReport(C)), {}, "limping",
         "All 3 nodes are online. Writes are accepted."),
        (leads_all(full="the quota"), {"members": (A,), "alone": True}, "stopped",
         "Writes are rejected, reads still work: the quota"),
        (leads_all(), {"members": (A,), "alone": True}, "well", "Single node. Writes are accepted."),
    ],
)  # fmt: skip
def test_each_state_is_summarised_in_one_sentence(reports, options, tone, sentence):
    view = seen(reports, **options)
    words = CATALOGUE.languages["en"]
    assert (view.tone, words(view.sentence.key, **view.sentence.values)) == (tone, sentence)


def test_every_text_of_the_page_exists_in_every_language():
    """A missing text or value would make the page fail."""
    odd = NodeReport(
        C,
        leads=(2,),
        full="why",
        clock_off_ms=900,
        blobs_wanted=2,
        blobs_damaged=1,
        repairing=True,
        rebuilding="1 of 2",
        shard_damage="page 4",
        shards_repaired=1,
        journal_damage=2,
        disk_warning="inodes",
        differences=("partition 3 differs",),
    )
    views = [
        seen(CALM),
        seen([CALM[0], NodeReport(B, leads=(1, 3), behind={C: (1, 3)}, changing=2), odd]),
        seen(leads_all(), unreachable_s={B: 90000.0, C: 500.0}),
    ]
    lines = [
        line
        for view in views
        for line in (
            view.sentence, view.says, *view.notes,
            *(node.state for node in view.nodes),
            *(fact.line for node in view.nodes for fact in node.facts),
            *(Line(fact.name) for node in view.nodes for fact in node.facts),
        )
    ]  # fmt: skip
    for words in CATALOGUE.languages.values():
        for line in lines:
            assert "{" not in words(line.key, **line.values)


def test_moving_photographs_are_summed_up():
    reports = [*CALM[:2], NodeReport(C, leads=(2,), blobs_surplus=1)]

    def texts(settings, *busy):
        found = {one.node_id: one for one in busy}
        progress = move_progress(settings, found, (), (), (), {}, 0, CopiesStatus())
        for words in CATALOGUE.languages.values():
            found = [words(line.key, **line.values) for line in seen(reports, progress=progress).moving]
            assert not any("{" in text for text in found)
        return [
            CATALOGUE.languages["en"](line.key, **line.values)
            for line in seen(reports, progress=progress).moving
        ]

    slow = NodeReport(A, blobs_wanted=2, blobs_wanted_bytes=9_000_000, received_bytes_s=100_000)
    assert texts(MoveSettings(0, False, 60), slow) == [
        "2 files (9.0 MB) are still being copied to their nodes, for about 90 s.",
        "1 file will be deleted from its former node once all its new nodes have it.",
    ]
    idle = NodeReport(A, blobs_wanted=1, blobs_wanted_bytes=9)
    assert texts(MoveSettings(5, True, 60), idle)[::2] == [
        "1 file (9 B) is still being copied to its nodes.",
        "Moving photos is paused. Lost copies are still restored.",
    ]
    assert texts(MoveSettings(0, False, 60), NodeReport(A, blobs_unchecked=True))[0].startswith(
        "Nodes are checking"
    )


def test_repairs_at_a_start_are_noted_although_everything_works():
    view = seen([*CALM[:2], NodeReport(C, leads=(2,), shards_repaired=1, journal_damage=2)])
    words = CATALOGUE.languages["en"]
    assert view.tone == "well"
    assert [words(note.key, **note.values) for note in view.notes] == [
        "Node C repaired 1 damaged shard at its start. Check its disk.",
        "Node C found 2 damaged places in its journal at its start, and lost nothing. Check its disk.",
    ]


def test_nodes_are_named_by_letters_in_the_order_in_which_they_joined():
    view = seen(CALM)
    assert [(node.letter, node.node_id, node.hue) for node in view.nodes] == [
        ("A", B, 1),
        ("B", A, 2),
        ("C", C, 3),
    ]
    assert [node.is_me for node in view.nodes] == [False, True, False]


def test_the_ring_has_a_segment_for_each_partition():
    reports = [
        NodeReport(A, leads=(0, META_PARTITION), behind={C: (0,), B: (META_PARTITION,)}),
        NodeReport(B, leads=(1,)),
        NodeReport(C),
    ]
    view = seen(reports)
    assert [(one.label, one.lane, one.leaders, one.behind) for one in view.ring] == [
        ("0", 1, "B", "C"),
        ("1", 0, "A", ""),
        ("2", -1, "", ""),
        ("3", -1, "", ""),
    ]
    assert (view.meta.lane, view.meta.behind, view.meta.voters) == (1, "A", "ABC")
    assert view.says.values == {"groups": 4, "led": "A 1, B 1, C 0", "none": 2, "behind": 1}


def test_a_ring_of_many_partitions_combines_them_into_visible_segments():
    groups = (*range(8192), META_PARTITION)
    view = seen(
        [NodeReport(A, leads=tuple(n for n in groups if n != 17)), NodeReport(B), NodeReport(C)],
        groups=groups,
    )
    assert len(view.ring) == SEGMENTS_MAX
    assert [one.lane for one in view.ring[:3]] == [1, -1, 1]  # partition 17 has no leader
    assert (view.ring[1].label, view.ring[1].leaders) == ("16–31", "B")
    assert len(msgspec.json.encode(view)) < 40_000


def test_a_node_is_described_by_its_own_report():
    busy = NodeReport(
        C, leads=(2,), used_bytes=12_345_678, disk_free_bytes=987_654_321_000, clock_off_ms=-3,
        repairing=True, scrubbed_ms=NOW_MS - 7_300_000, blobs_wanted=2, up_s=10.0, cpu_s=1.5, applied=70,
    )  # fmt: skip
    node = seen([*CALM[:2], busy]).nodes[2]
    found = {fact.name: (fact.line, fact.is_odd) for fact in node.facts}
    assert found["cluster_disk"] == (Line("cluster_disk_of", {"used": "12.3 MB", "free": "988 GB"}), False)
    assert found["cluster_clock"] == (Line("cluster_clock_off", {"off": "-3"}), False)
    assert found["cluster_blobs"] == (Line("cluster_blobs_wanted", {"count": 2}), True)
    assert found["cluster_repair"][0] == Line("cluster_running")
    assert found["cluster_scrub"][0] == Line("cluster_ago", {"age": "2 h"})
    assert (node.up_s, node.cpu_s, node.applied) == (10.0, 1.5, 70)


def test_an_unreachable_node_is_described_by_the_reports_of_others():
    reports = [NodeReport(A, leads=GROUPS, behind={B: (1, 2)}), NodeReport(C)]
    node = seen(reports, unreachable_s={B: 150.0}).nodes[0]
    assert node.state == Line("cluster_unheard_since", {"since": "2 min"})
    known = [(fact.name, fact.line) for fact in node.facts if fact.line != Line("cluster_unknown")]
    assert known == [("cluster_replicas", Line("cluster_behind_in", {"count": 2}))]
    whole = seen(CALM).nodes[0]
    # the script needs the same facts to update them
    assert [fact.name for fact in node.facts] == [fact.name for fact in whole.facts]


@pytest.mark.parametrize(("lanes", "segments"), [(1, 1), (3, 256), (7, 512)])
def test_every_segment_has_an_id_and_lies_within_the_picture(lanes, segments):
    shapes = {shape.name: shape for shape in ring.shapes(lanes, segments)}
    wanted = {ring.name(lane, behind) for lane in range(-1, lanes) for behind in (False, True)}
    assert set(shapes) == wanted and len(ring.tracks(lanes)) == lanes
    for shape in shapes.values():
        numbers = [float(found) for found in re.findall(r"-?\d+\.\d\d", shape.path + shape.mark)]
        assert numbers and max(map(abs, numbers)) < ring.EDGE
        assert bool(shape.mark) == shape.name.endswith("-behind")
    turns = [ring.turn(number, segments) for number in range(segments)]
    assert turns == sorted(turns) and turns[0] > 0 and turns[-1] < 360


def test_the_lanes_of_the_ring_do_not_overlap():
    tracks = ring.tracks(7)
    for outer, inner in pairwise(tracks):
        assert outer.radius - outer.width / 2 > inner.radius + inner.width / 2
