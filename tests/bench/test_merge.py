"""The results of several runs end in one file."""

import pytest
from rich.console import Console

from bench.__main__ import save
from bench.pages.__main__ import publish
from bench.pages.all_results import page
from bench.results import Report, Row, at_most, failed


def row(benchmark, value, part=""):
    return Row(benchmark, "what", "ms", value, part=part)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "bench.json"


@pytest.fixture
def saved(path):
    def add(*rows, machine="a machine", **fields):
        save(Report(machine, "", 1.0, True, list(rows), [], **fields), path, Console(quiet=True))
        return Report.read(path).rows

    return add


def test_a_repeated_benchmark_replaces_only_its_own_rows(saved):
    saved(row("kafka", 1), row("video", 2), row("video", 3))
    assert saved(row("video", 4)) == [row("video", 4), row("kafka", 1)]


def test_parts_of_a_comparison_are_merged_and_replace_its_failure(saved):
    like, feed = row("against", 1, "like"), row("against", 2, "feed")
    saved(like, against="earlier")
    assert like in saved(failed("against", "a crash"), against="earlier")
    saved(row("video", 3))
    assert saved(feed, against="earlier") == [row("video", 3), feed, like]


def test_a_comparison_with_a_later_release_replaces_the_earlier_one(saved, path, tmp_path):
    saved(row("video", 1), Row("against", "a feed", "×", 1, at_most(1), part="feed"), against="earlier")
    results, like = tmp_path / "results.json", row("against", 2, "like")
    Report("a machine", "", 1.0, False, [like], [], against="later").write(results)
    publish(results, path)
    assert Report.read(path).rows == [row("video", 1), like]
    assert "The other version is commit later," in page(Report.read(path))


@pytest.mark.parametrize("difference", [{"machine": "another machine"}, {"tiny": True}])
def test_results_of_another_machine_or_size_are_kept_in_their_own_file(saved, path, difference):
    saved(row("video", 1))
    assert saved(row("kafka", 2), **difference) == [row("kafka", 2)]
    assert Report.read(path.with_suffix(".json.old")).rows == [row("video", 1)]


def test_published_rows_name_another_machine_until_they_are_measured_again(saved, path, tmp_path):
    saved(row("video", 1), row("kafka", 2))
    results = tmp_path / "results.json"
    Report("a slow machine", "", 1.0, False, [row("kafka", 3)], []).write(results)
    publish(results, path)
    text = page(Report.read(path))
    assert "| 1 ms |" in text and "| 3 ms † |" in text and "2 ms" not in text
    assert "a machine.\nResults with † are from another: a slow machine." in text

    Report("a machine", "", 1.0, False, [row("kafka", 4)], []).write(results)
    publish(results, path)
    assert "†" not in page(Report.read(path))


@pytest.mark.parametrize("later", [failed("video", "crashed"), row("video", None), row("video", 1)])
def test_a_run_that_would_remove_a_goal_is_not_published(later, saved, path, tmp_path):
    earlier = saved(Row("video", "a time", "ms", 3, at_most(2)))
    results = tmp_path / "results.json"
    Report("a machine", "", 1.0, False, [later], []).write(results)
    with pytest.raises(SystemExit, match="video"):
        publish(results, path)
    assert Report.read(path).rows == earlier


def test_a_quick_run_is_not_published(saved, path, tmp_path):
    saved(row("video", 1))
    with pytest.raises(SystemExit, match="only full runs"):
        publish(path, tmp_path / "published.json")


def test_a_damaged_file_is_kept(saved, path):
    path.write_text("{")
    assert saved(row("video", 1)) == [row("video", 1)]
    assert path.with_suffix(".json.old").read_text() == "{"
