"""The comparison of two versions: their nodes, the content and the requests."""

from pathlib import Path

import pytest

from bench.against import OTHER_PARTS
from bench.content import api_content
from bench.content.api_content import Content
from bench.registry import AGAINST_PARTS, COST_GOAL, RATE_GOAL, Run
from bench.results import at_least, at_most
from bench.servers import cli_node
from bench.versions.checkouts import Versions
from bench.versions.requests import MIX, PARTS, mix


@pytest.mark.parametrize("against", [None, Path("/another/checkout")])
def test_the_arguments_of_a_benchmark_survive_their_way_to_its_process(against):
    run = Run("against", Path("/folder"), True, against)
    assert Run.decode(run.encode()) == run


def test_every_part_can_be_selected():
    assert (*PARTS, *OTHER_PARTS) == AGAINST_PARTS


@pytest.mark.parametrize(
    ("values", "goal", "expected"),
    [
        ([3.0], at_most(2), (3.0, "s", at_most(2))),
        ([2.0, 3.0], at_most(2), (1.5, "×", COST_GOAL)),
        ([2.0, 3.0], at_least(2), (1.5, "×", RATE_GOAL)),
    ],
)
def test_a_comparison_has_only_relative_goals(tmp_path, values, goal, expected):
    versions = Versions(Run("a", tmp_path, True), (), Content([], []), "", tmp_path, tmp_path)
    row = versions.row("a start", "s", values, goal)
    assert (row.value, row.unit, row.goal) == expected


def test_each_like_of_a_round_is_a_new_one():
    content = Content([f"token-{number}" for number in range(40)], [str(number) for number in range(400)])
    rounds = [mix(content, "/media/x", number) for number in range(20)]
    likes = [sent for requests in rounds for sent in requests if sent.startswith(b"POST")]
    assert len(likes) == len(set(likes)) == sum(map(len, rounds)) // len(MIX)


@pytest.mark.slow
def test_a_node_of_a_source_tree_serves_the_content(tmp_path, monkeypatch):
    for name, value in {"USERS": 4, "FOLLOWS": 2, "POSTS": 3, "LIKES": 2, "PAGE_POSTS": 9}.items():
        monkeypatch.setattr(api_content, name, value)
    with cli_node.running(cli_node.ROOT, tmp_path / "node", core=0) as node:
        content = api_content.create(node.port)
        assert (len(content.tokens), len(content.posts)) == (4, 12)
        assert "node_id" in node.command("cluster", "init")


@pytest.mark.slow
def test_a_node_that_cannot_start_is_reported_with_its_output(tmp_path):
    with (
        pytest.raises(RuntimeError, match="nonsense"),
        cli_node.running(cli_node.ROOT, tmp_path / "node", flags=["nonsense.key=1"]),
    ):
        pass
