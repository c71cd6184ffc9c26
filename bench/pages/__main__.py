"""`python -m bench.pages`: writes the figures of the docs from the results in `bench/published`.
Files of results that are given as arguments are merged into these first, even if they are of another machine.

A page that people edit gets each passage between `<!-- figures: NAME -->` and `<!-- end -->`.
"""

import re
import sys
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from bench import capacity
from bench.merge import merge
from bench.pages import all_results, headlines
from bench.registry import AGAINST
from bench.results import PUBLISHED, Report
from bench.servers.cli_node import ROOT

EDITED: Final = (
    "README.md",
    "docs/benchmarks.md",
    "docs/operators/guide.md",
    "docs/operators/capacity.md",
    "docs/developers/cells.md",
)
_PLACE: Final = re.compile(r"(<!-- figures: ([a-z-]+) -->\n).*?(<!-- end -->)", re.DOTALL)


def fill(page: str, passages: Mapping[str, str]) -> str:
    return _PLACE.sub(lambda place: f"{place[1]}{passages[place[2]]}\n{place[3]}", page)


def pages(report: Report) -> dict[Path, str]:
    """Return the text of each file with figures. Raises LookupError if a quoted result is missing."""
    passages = headlines.passages(report) | capacity.passages(report)
    return {
        ROOT / "docs/results.md": all_results.page(report),
        ROOT / "docs/benchmarks.svg": headlines.draw(report),
        **{ROOT / name: fill((ROOT / name).read_text(), passages) for name in EDITED},
    }


def publish(results: Path, published: Path = PUBLISHED) -> None:
    report = Report.read(results)
    if report.quick:
        sys.exit(f"{results} is from a run with --quick or --tiny; only full runs are published")
    earlier = Report.read(published)
    merged = merge(earlier, report)
    if failed := [row.benchmark for row in report.rows if row.has_failed]:
        sys.exit(f"{', '.join(failed)} failed; repeat that before you publish {results}")
    lost = _judged_goals(earlier) - _judged_goals(merged)
    if merged.against != earlier.against:
        del lost[AGAINST.name]
    if lost:
        sys.exit(f"{results} lacks goals of {', '.join(lost)}; measure them, or copy their published rows")
    merged.write(published)


def _judged_goals(report: Report) -> Counter[str]:
    """Count the goals of each benchmark that are met or missed."""
    return Counter(row.benchmark for row in report.rows if row.goal and row.value is not None)


if __name__ == "__main__":
    for _name in sys.argv[1:]:
        publish(Path(_name))
    for _path, _text in pages(Report.read(PUBLISHED)).items():
        _path.write_text(_text)
