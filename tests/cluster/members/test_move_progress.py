"""The progress of moves, and the settings that control them."""

import pytest

from cluster.members.layout_plan import receiving_rate
from cluster.members.meta_rows import Setting
from cluster.members.move_progress import move_progress
from cluster.members.move_settings import PAUSED, RATE, REPLACE_AFTER, check_setting, move_settings
from cluster.partition.commands import Refused
from cluster.status import CopiesStatus, NodeReport

A, B = "a" * 32, "b" * 32
MB = 1_000_000


def progress(*reports, stored=None, unreachable=(), awaited=(), replaced=(), leaving=None, lacking=0):
    settings = move_settings({name: Setting(value, 1) for name, value in (stored or {}).items()})
    found = {report.node_id: report for report in reports}
    copies = CopiesStatus(3, lacking)
    return move_progress(settings, found, unreachable, awaited, replaced, leaving or {}, 7, copies)


def test_it_is_done_when_no_node_lacks_anything():
    found = progress(NodeReport(A, layout=7), NodeReport(B, layout=7))
    assert found.is_done and found.seconds_left == 0
    assert found.notes == ("every photograph is where the layout wants it",)
    assert not progress(NodeReport(A, layout=6)).is_done  # it does not know the new layout yet
    assert not progress(NodeReport(A, layout=7, blobs_unchecked=True)).is_done
    assert not progress(NodeReport(A, layout=7, changing=1)).is_done


def test_the_nodes_that_are_not_done_are_named():
    idle, moving = NodeReport(A, layout=7), NodeReport(B, layout=7, blobs_wanted=1)
    assert progress(idle, moving).waits_for == (B,)
    assert progress(idle, leaving={A: "drain"}).waits_for == (A,)
    assert progress(idle, unreachable={B}, awaited={B}).waits_for == (B,)
    assert progress(NodeReport(A, layout=7, changing=1)).waits_for == (A,)
    assert progress(idle, replaced={A}).waits_for == (A,)
    assert progress(idle).waits_for == ()


def test_lost_files_do_not_delay_the_end_but_are_reported():
    lacking = {"blobs_wanted": 2, "blobs_lacking": 2, "blobs_absent": 2}
    found = progress(NodeReport(A, layout=7, **lacking))
    assert found.is_done
    (note,) = found.notes
    assert "2 files that no reachable node has" in note


def test_the_slowest_node_determines_the_time():
    moving = [
        NodeReport(node, layout=7, blobs_wanted=3, blobs_wanted_bytes=90 * MB, received_bytes_s=speed * MB)
        for node, speed in ((A, 30), (B, 10))
    ]
    found = progress(*moving)
    assert (found.is_done, found.blobs_left, found.bytes_left, found.seconds_left) == (False, 6, 180 * MB, 9)


def test_a_drained_node_can_be_switched_off():
    assert not progress(NodeReport(A, layout=7), leaving={A: "drain"}).is_done
    found = progress(NodeReport(A, layout=7, is_drained=True), leaving={A: "drain"})
    assert found.is_done and found.notes == ("node aaaaaaaa is drained and can be switched off",)


def test_a_pause_and_lost_nodes_are_explained():
    found = progress(NodeReport(A, layout=7), stored={PAUSED: "1"}, unreachable={B}, awaited={B}, lacking=2)
    assert found.is_paused and not found.is_done
    assert "After 60 s" in found.notes[0] and "lost copies are still restored" in found.notes[1]
    assert "2 partitions have too few copies" in found.notes[2]


def test_votes_that_wait_for_a_lost_node_do_not_count():
    found = progress(NodeReport(A, layout=7, changing=4), unreachable={B}, replaced={B})
    assert found.is_done and "other nodes store its photographs" in found.notes[0]
    assert "has returned" in progress(NodeReport(A, layout=7), replaced={A}).notes[0]


def test_settings_are_whole_numbers_in_their_range():
    for name, value in ((RATE, "100"), (PAUSED, "1"), (REPLACE_AFTER, "5"), (RATE, "")):
        check_setting(name, value)
    for name, value in ((RATE, "-1"), (PAUSED, "2"), (REPLACE_AFTER, "0"), (RATE, "fast"), (RATE, "²")):
        with pytest.raises(Refused):
            check_setting(name, value)


@pytest.mark.parametrize(
    ("given", "limit", "measured", "rate"),
    [
        (7, 5, [9], (7, "given")),
        (None, 5, [9], (5, "limit")),
        (None, 50, [9, 0, 11], (10, "measured")),
        (None, 0, [0, 0], (50 * MB, "assumed")),
    ],
)
def test_plans_use_the_present_rate(given, limit, measured, rate):
    found = receiving_rate(given, limit, measured)
    assert (found.bytes_per_s, found.source) == rate
