"""The figures of the docs come from the published results, and none is left out."""

import pytest

from bench import capacity
from bench.pages import all_results, caveats, headlines
from bench.pages.__main__ import fill, pages
from bench.results import PUBLISHED, Report, Row, at_least, at_most, failed, skipped


def report_of(*rows):
    return Report("a machine", "", 1.0, False, list(rows), [])


def test_the_figures_are_current():
    report = Report.read(PUBLISHED)
    assert not report.quick and not report.missing
    outdated = [path.name for path, text in pages(report).items() if path.read_text() != text]
    assert outdated == [], "run `make figures`"


def test_misses_failures_and_absent_benchmarks_are_shown():
    page = all_results.page(
        report_of(
            Row("overload", "kept connections", "×", 0.64, at_least(0.8), "a | b\nc"),
            Row("search", "p99", "ms", 20.0, at_most(50)),
            skipped("kafka", "records", "no client", "×", at_least(1)),
            failed("video", "stopped"),
        )
    )
    assert r"| kept connections | 0.64× | ≥ 0.8×: **missed** | a \| b c |" in page
    assert "| p99 | 20 ms | ≤ 50 ms: met |" in page
    assert "| records | **skipped** | ≥ 1× | no client |" in page
    assert "| video | **failed** |  | stopped |" in page
    assert "## trash\n\nNot measured." in page and "Not compared: feed, home" in page


def test_headlines_share_their_units_and_keep_their_verdicts():
    report = Report.read(PUBLISHED)
    for headline in (*headlines.TEN, *headlines.OF_README):
        shown, measured = headlines.headline_row(report, headline), report.find(*headline.source)
        assert shown.unit in ("ms", "h", "×", "MB") and shown.verdict is measured.verdict
        if measured.goal:
            assert shown.goal.factor(shown.value) == pytest.approx(measured.goal.factor(measured.value))


def test_the_figures_of_the_readme_are_from_one_machine():
    report = Report.read(PUBLISHED)
    assert {report.find(*headline.source).machine for headline in headlines.OF_README} == {""}


def test_each_caveat_stands_next_to_its_figure():
    report = Report.read(PUBLISHED)
    sections = dict(section.split("\n", 1) for section in all_results.page(report).split("\n## ")[1:])
    sections["against"] = sections["Against the last release"]
    for benchmark, caveat in caveats.OF_BENCHMARKS.items():
        assert caveat in sections[benchmark]
    for (benchmark, text), caveat in caveats.OF_ROWS.items():
        assert any(text in line and caveat in line for line in sections[benchmark].splitlines()), text


def test_a_row_is_found_below_the_one_that_it_continues():
    names = "3 nodes", "… relative", "6 nodes", "… relative"
    report = report_of(*(Row("a", name, "", n) for n, name in enumerate(names)), skipped("a", "Redis", "why"))
    assert [report.value("a", nodes, "relative") for nodes in ("3 nodes", "6 nodes")] == [1, 3]
    for source in (("a", "12 nodes", "relative"), ("b", "3 nodes"), ("a", "Redis")):
        with pytest.raises(LookupError, match="run the benchmark"):
            report.find(*source)


@pytest.mark.parametrize(("three", "six", "nodes"), [(1.1, 2.0, 3), (0.5, 2.0, 5), (0.5, 1.0, None)])
def test_the_break_even_is_the_first_size_that_beats_one_node(three, six, nodes):
    assert capacity.break_even({3: three, 6: six}) == nodes


def test_only_the_marked_passages_change():
    page = "a\n<!-- figures: x -->\n{}<!-- end -->\nb\n<!-- figures: y -->\n{}<!-- end -->\n"
    assert fill(page.format("old\nlines\n", ""), {"x": r"\1", "y": "2"}) == page.format("\\1\n", "2\n")
