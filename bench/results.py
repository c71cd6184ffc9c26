"""Results of benchmarks: rows of the table, with a value, a goal and details.

A row without a value says why the measurement was skipped. A row without a goal is for information only.
"""

from enum import Enum
from pathlib import Path
from typing import Final

import msgspec

OTHER_MACHINE: Final = "†"
PUBLISHED: Final = Path(__file__).parent / "published" / "bench.json"  # the results that the docs quote


class Verdict(Enum):
    MET = "met"
    MISSED = "missed"
    NO_GOAL = "–"  # for information only
    SKIPPED = "skipped"  # a program for the comparison is not installed
    FAILED = "failed"


class Goal(msgspec.Struct, frozen=True):
    """A lower limit for rates and ratios, or an upper limit for times and sizes (`at_most`), in the row's
    unit."""

    value: float
    at_most: bool = False

    def factor(self, value: float) -> float:
        """Return how good the value is relative to the goal: 1 just meets it, 2 is twice as good."""
        if value <= 0:
            return 1000.0 if self.at_most else 0.0
        return self.value / value if self.at_most else value / self.value


class Row(msgspec.Struct, frozen=True):
    benchmark: str
    what: str
    unit: str
    value: float | None
    goal: Goal | None = None
    details: str = ""  # for example a comparison from the same run
    note: str = ""  # how it was measured, or why it was skipped
    has_failed: bool = False
    part: str = ""  # of the comparison of versions
    machine: str = ""  # if it is not that of the report

    @property
    def verdict(self) -> Verdict:
        if self.value is None:
            return Verdict.FAILED if self.has_failed else Verdict.SKIPPED
        if self.goal is None:
            return Verdict.NO_GOAL
        met = self.value <= self.goal.value if self.goal.at_most else self.value >= self.goal.value
        return Verdict.MET if met else Verdict.MISSED

    @property
    def goal_text(self) -> str:
        if self.goal is None:
            return ""
        return ("≤ " if self.goal.at_most else "≥ ") + with_unit(self.goal.value, self.unit)

    @property
    def value_text(self) -> str:
        return "" if self.value is None else with_unit(self.value, self.unit)

    @property
    def machine_mark(self) -> str:
        return f" {OTHER_MACHINE}" if self.machine else ""


def at_least(value: float) -> Goal:
    return Goal(value)


def at_most(value: float) -> Goal:
    return Goal(value, at_most=True)


def skipped(benchmark: str, what: str, reason: str, unit: str = "", goal: Goal | None = None) -> Row:
    return Row(benchmark, what, unit, None, goal, note=reason)


def failed(benchmark: str, reason: str) -> Row:
    return Row(benchmark, benchmark, "", None, note=reason, has_failed=True)


UNITS_WITHOUT_SPACE: Final = ("×",)


def with_unit(value: float, unit: str) -> str:
    """Format a number with three significant digits and a separator for thousands."""
    if value >= 1000:
        text = f"{value:,.0f}"
    elif value >= 100:
        text = f"{value:.0f}"
    elif value >= 10 or value == round(value, 1):
        text = f"{value:.3g}"
    else:
        text = f"{value:.2f}"
    return f"{text}{unit}" if unit in UNITS_WITHOUT_SPACE else f"{text} {unit}".rstrip()


class Report(msgspec.Struct, frozen=True):
    """The results of one or more runs, as written to JSON."""

    machine: str
    began: str  # of the last run; RFC 3339, UTC
    seconds: float
    quick: bool
    rows: list[Row]
    missing: list[str]  # programs that were not found
    tiny: bool = False
    against: str = ""  # the name of the folder with the other version

    @classmethod
    def read(cls, path: Path) -> Report:
        return msgspec.json.decode(path.read_bytes(), type=cls)

    def find(self, benchmark: str, *texts: str) -> Row:
        """Return the first row of a benchmark whose name contains the text. Each further text is searched
        below the row of the previous one. Raises LookupError, also if the row has no value."""
        rows = (row for row in self.rows if row.benchmark == benchmark)
        *_, row = (next((row for row in rows if text in row.what), None) for text in texts)
        if row is None or row.value is None:
            raise LookupError(f"no result for {' / '.join(texts)!r}; run the benchmark {benchmark}")
        return row

    def value(self, benchmark: str, *texts: str) -> float:
        value = self.find(benchmark, *texts).value
        assert value is not None
        return value

    def write(self, path: Path) -> None:
        path.write_bytes(msgspec.json.format(msgspec.json.encode(self), indent=2) + b"\n")
