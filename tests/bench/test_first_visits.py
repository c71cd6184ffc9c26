"""First visits: who comes, which responses count, and how turns become rows."""

import gzip
import socket

import pytest

from bench.cases.visits import visitors
from bench.cases.visits.first_visits import describe
from bench.cases.visits.turns import Cost, Turn
from bench.cases.visits.visitors import FEED, HOME, PAGES, Visit, Visitors
from bench.content.bench_data import Manifest, Member, Post
from bench.registry import Run
from bench.servers.cli_node import CliNode
from bench.servers.long_line import long_line
from bench.versions.visits import ratio_rows

HOME_OF_ANN = b'<a href="/@ann"></a><main><article class="post">'


def cost(*cpu_ms, rounds=0.0):
    return Cost([Turn(ms / 1000, 1000 / ms, [ms / 1000], rounds) for ms in cpu_ms])


def test_each_member_comes_once_and_a_seed_repeats_the_visits(monkeypatch, tmp_path):
    monkeypatch.setattr(visitors.single_node, "tokens", lambda _, members: [each.user for each in members])
    members = [Member(number, number, f"user{number}", 0) for number in range(2 * len(PAGES))]
    manifest = Manifest(members, posts=[Post(number, 0, "", 0) for number in range(100)])
    node, ours, theirs = CliNode(tmp_path, tmp_path, 0, 0, 0.0), Visitors(manifest, 1), Visitors(manifest, 1)
    visits = [visit for page in PAGES for visit in ours.visits(node, page, 2)]
    assert visits == [visit for page in PAGES for visit in theirs.visits(node, page, 2)]
    assert len({visit.username for visit in visits}) == len(members)
    with pytest.raises(IndexError):
        ours.visits(node, HOME, 1)


@pytest.mark.parametrize("encode", [bytes, gzip.compress])
def test_a_page_with_content_counts(encode):
    Visit(HOME, "ann", b"GET /").check(200, encode(HOME_OF_ANN))


@pytest.mark.parametrize(
    ("page", "username", "status", "body"),
    [
        (HOME, "ann", 500, HOME_OF_ANN),
        (HOME, "ben", 200, HOME_OF_ANN),
        (HOME, "ann", 200, b'<a href="/@ann"></a><main><div class="empty">'),
        (FEED, "ann", 200, b'{"posts":[]}'),
    ],
)
def test_errors_empty_lists_and_pages_without_the_member_fail(page, username, status, body):
    with pytest.raises(RuntimeError, match="expected status 200"):
        Visit(page, username, b"GET /").check(status, gzip.compress(body))


def test_one_disturbed_turn_changes_no_result():
    assert cost(2, 2, 200).cpu_ms == 2
    assert cost(1, 2, 200).relative_to(cost(2, 4, 4)) == 0.5


def test_a_p99_needs_more_than_a_hundred_latencies():
    assert describe(cost(1, 2, 9), 1) == "latency 2 ms, at most 9 ms"
    assert describe(cost(*[2] * 200, 9, rounds=3), 6) == "latency 2 ms, p99 2 ms; 3.0 rounds of fetches"


def test_no_visit_may_cost_more_than_in_the_other_version(tmp_path):
    keys = (HOME, "first"), (HOME, "repeated"), (HOME, "crowd")
    other, this = dict.fromkeys(keys, cost(4)), dict.fromkeys(keys, cost(1))
    rows = ratio_rows(Run("against", tmp_path, True), 1, other, this)
    assert [(row.value, row.goal.value) for row in rows] == [(0.25, 1)] * 3


def test_a_line_whose_port_is_in_use_fails_at_once():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with pytest.raises(OSError, match="in use"), long_line(port, 0.001, own_port=port):
            pass
