"""The page with every result, met or missed."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from bench.pages import caveats
from bench.registry import AGAINST, AGAINST_PARTS, BENCHMARKS
from bench.results import OTHER_MACHINE, Report, Row, Verdict

DETAILS_TITLE: Final = "compared with, and details"
COMPARISON: Final = (
    "## Against the last release\n\n"
    "The other version is commit {}, [the last release](releases.md). Each ratio divides this version's\n"
    "figure by the other's, where possible turn by turn. So it can differ from the quotient of the details."
)


def page(report: Report) -> str:
    verdicts = Counter(row.verdict for row in report.rows)
    sections = [
        "# All results",
        f"{machines(report)}\n"
        f"{verdicts[Verdict.MET]} goals are met, and "
        f"{verdicts[Verdict.MISSED]} are missed.\n"
        "[Benchmarks](benchmarks.md) has the ten main figures, the method and reasons for some misses.\n"
        'A heading of one word is a name for `--only`. A row with "…" continues the one above.\n'
        "Most ratios come from alternating rounds, so they differ from the quotients of other rows.\n"
        "`make figures` writes this page.",
    ]
    for benchmark in (*BENCHMARKS, AGAINST):
        rows = [row for row in report.rows if row.benchmark == benchmark.name]
        sections.append(COMPARISON.format(report.against) if benchmark is AGAINST else f"## {benchmark.name}")
        if caveat := caveats.OF_BENCHMARKS.get(benchmark.name):
            sections.append(f"**Note:** {caveat}")
        sections.append(table(rows, DETAILS_TITLE) if rows else "Not measured.")
    if absent := [part for part in AGAINST_PARTS if all(row.part != part for row in report.rows)]:
        sections.append(f"Not compared: {', '.join(absent)}.")
    return "\n\n".join(sections) + "\n"


def machines(report: Report) -> str:
    text = f"Measured on a virtual machine: {report.machine}."
    if others := sorted({row.machine for row in report.rows} - {""}):
        text += f"\nResults with {OTHER_MACHINE} are from another: {'; or '.join(others)}."
        text += f"\nA result with {OTHER_MACHINE} can also be from earlier code."
    return text


def result_text(row: Row) -> str:
    return (row.value_text or f"**{row.verdict.value}**") + row.machine_mark


def table(rows: Iterable[Row], details_title: str) -> str:
    lines = [f"| what | result | goal | {details_title} |", "|---|---|---|---|"]
    for row in rows:
        verdict = {Verdict.MET: ": met", Verdict.MISSED: ": **missed**"}.get(row.verdict, "")
        notes = row.details or row.note, *(f"**{caveat}**" for caveat in caveats.of_row(row))
        cells = row.what, result_text(row), row.goal_text + verdict, ". ".join(filter(None, notes))
        lines.append("| " + " | ".join(" ".join(cell.split()).replace("|", r"\|") for cell in cells) + " |")
    return "\n".join(lines)
