"""Merges the results of runs, so that the benchmarks can run in parts, and one of them can be repeated."""

from msgspec.structs import replace

from bench.registry import AGAINST, AGAINST_PARTS, BENCHMARKS
from bench.results import Report, Row


def can_merge(earlier: Report, later: Report) -> bool:
    """Return whether the machine and the amount of data are the same."""
    return (earlier.machine, earlier.quick, earlier.tiny) == (later.machine, later.quick, later.tiny)


def merge(earlier: Report, later: Report) -> Report:
    """Return the later report with the earlier rows of all that it has not measured, in the order of a whole
    run. A comparison with another version replaces the whole earlier one. The earlier machine stays that of
    the report, and rows from another one name it."""
    if later.machine != earlier.machine:
        machines = {"": later.machine, earlier.machine: ""}
        named = [replace(row, machine=machines.get(row.machine, row.machine)) for row in later.rows]
        later = replace(later, machine=earlier.machine, rows=named)
    against = later.against or earlier.against
    order = [(benchmark.name, "") for benchmark in BENCHMARKS]
    order += [(AGAINST.name, part) for part in ("", *AGAINST_PARTS)]  # a failed comparison names no part
    replaced = {(row.benchmark, part) for row in later.rows for part in ("", row.part)}

    def is_kept(row: Row) -> bool:
        key = row.benchmark, row.part
        is_outdated = row.benchmark == AGAINST.name and against != earlier.against
        return key in order and key not in replaced and not is_outdated

    rows = [*filter(is_kept, earlier.rows), *later.rows]
    rows.sort(key=lambda row: order.index((row.benchmark, row.part)))
    return replace(later, rows=rows, against=against)
