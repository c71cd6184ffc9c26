"""`python -m bench`: runs the benchmarks one after another, and writes a table, a JSON file and a chart."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import click
import msgspec
from rich.console import Console
from rich.markup import escape
from rich.table import Table

from bench import chart, machine
from bench.merge import can_merge, merge
from bench.registry import AGAINST, AGAINST_PARTS, BENCHMARKS, DATA, Benchmark, Run, find
from bench.results import Report, Row, Verdict, failed
from bench.servers.baselines import missing_programs

COLOURS: Final = {
    Verdict.MET: "green",
    Verdict.MISSED: "bold red",
    Verdict.NO_GOAL: "dim",
    Verdict.SKIPPED: "yellow",
    Verdict.FAILED: "bold red",
}
NAMES: Final = tuple(benchmark.name for benchmark in BENCHMARKS)
STOP_TIMEOUT_S: Final = 10  # for a benchmark that exceeded its time limit to stop its servers
LOG_LINES_SHOWN: Final = 150  # of a benchmark that failed: enough for the traceback of one of its nodes too


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option(
    "--only",
    multiple=True,
    metavar="NAME",
    help=f"Run only this benchmark; may be repeated. One of: {', '.join(NAMES)}. "
    f"With --against, one of: {', '.join(AGAINST_PARTS)}.",
)
@click.option("--quick", is_flag=True, help="A tenth of the data and shorter rounds.")
@click.option("--tiny", is_flag=True, help="Hardly any data: only shows that the benchmarks work.")
@click.option("--out", type=click.Path(path_type=Path), default=Path("bench-results"), show_default=True)
@click.option(
    "--folder",
    type=click.Path(path_type=Path),
    help="Keep the data in this folder for the next run. Default: a temporary folder.",
)
@click.option(
    "--against",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    help="Only compare this version with the one in this checkout.",
)
def main(
    only: tuple[str, ...], quick: bool, tiny: bool, out: Path, folder: Path | None, against: Path | None
) -> None:
    """Measure Heliograph, compare it with Redis, PostgreSQL and nginx, and print a table.

    The results are merged with those in --out from the same machine.
    Exits with 1 if a benchmark crashes or does not end. A missed goal is no failure.
    """
    known = AGAINST_PARTS if against else NAMES
    if unknown := [name for name in only if name not in known]:
        raise click.BadParameter(f"{unknown[0]} is not one of {', '.join(known)}", param_hint="--only")
    quick = quick or tiny
    console = Console(stderr=True)
    began, started = datetime.now(UTC).isoformat(timespec="seconds"), time.monotonic()
    line, missing, against = machine.describe(), missing_programs(), against and against.resolve()
    path = out / ("bench-quick.json" if quick else "bench.json")
    console.print(f"[bold]Heliograph bench[/bold] on {escape(line)}")
    for program in missing:
        console.print(f"[yellow]not installed, so there is no comparison with: {escape(program)}[/yellow]")
    with contextlib.ExitStack() as stack:
        if folder is None:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="heliograph-bench-")))
        folder.mkdir(parents=True, exist_ok=True)
        folder.chmod(0o711)  # PostgreSQL runs as another user, which needs access to its subfolder
        rows: list[Row] = []
        for benchmark in [AGAINST] if against else select(only):
            if benchmark.needs_data and rows[0].verdict is Verdict.FAILED:
                rows.append(failed(benchmark.name, "the data could not be generated"))
            else:
                with console.status(f"{benchmark.name} …"):
                    run = Run(benchmark.name, folder.resolve(), quick, against, tiny, only)
                    rows += run_benchmark(benchmark, run, console)
            seconds = time.monotonic() - started
            report = Report(line, began, seconds, quick, rows, missing, tiny, against.name if against else "")
            save(report, path, console)  # each time, so that an interrupted run keeps its results
    Console(width=None if sys.stdout.isatty() else 200).print(render_table(report))
    console.print(f"{report.seconds:.0f} s; written to {path} and {path.with_suffix('.svg')}")
    if names := [row.benchmark for row in rows if row.verdict is Verdict.FAILED]:
        raise click.ClickException(f"these benchmarks failed: {', '.join(names)}")


def save(report: Report, path: Path, console: Console) -> None:
    """Merge the results into the file, and draw its chart. A file that does not fit them is renamed."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if path.exists():
        try:
            earlier = Report.read(path)
        except msgspec.DecodeError:
            earlier = None
        if earlier and can_merge(earlier, report):
            report = merge(earlier, report)
        else:
            kept = path.replace(path.with_suffix(".json.old"))
            console.print(f"{path} had no results of this machine and size, and is now {kept}", markup=False)
    report.write(path)
    path.with_suffix(".svg").write_text(chart.draw(report))


def select(only: tuple[str, ...]) -> list[Benchmark]:
    """Return the requested benchmarks, after the one that generates the data if any of them needs it."""
    selected = [benchmark for benchmark in BENCHMARKS if not only or benchmark.name in only]
    if any(benchmark.needs_data for benchmark in selected) and selected[0].name != DATA:
        selected.insert(0, find(DATA))
    return selected


def run_benchmark(benchmark: Benchmark, run: Run, console: Console) -> list[Row]:
    """Run a benchmark in its own process and session, so that its servers can be stopped with it. Returns its
    rows."""
    limit = benchmark.limit_s
    output = run.folder / f"{benchmark.name}.rows.json"
    output.unlink(missing_ok=True)
    log = run.folder / f"{benchmark.name}.log"
    command = [sys.executable, "-m", "bench.registry", str(output), run.encode()]
    began, steal_s = time.monotonic(), machine.steal_s()
    with log.open("wb") as log_file:
        process = subprocess.Popen(command, stdout=log_file, stderr=subprocess.STDOUT, start_new_session=True)
        try:
            process.wait(limit)
        except subprocess.TimeoutExpired:
            end_session(process)
        except BaseException:
            end_session(process)
            raise
    seconds = time.monotonic() - began
    if not output.exists():
        reason = (
            f"stopped after {seconds:.0f} s"
            if seconds >= limit
            else f"exited with status {process.returncode}"
        )
        rows = [failed(benchmark.name, reason)]
    else:
        rows = msgspec.json.decode(output.read_bytes(), type=list[Row])
    console.print(f"{benchmark.name}: {seconds:.0f} s, {(machine.steal_s() - steal_s) / seconds:.1%} steal")
    if any(row.verdict is Verdict.FAILED for row in rows):
        tail = log.read_text(errors="replace").strip().splitlines()[-LOG_LINES_SHOWN:]
        console.print(escape("\n".join(tail)), style="dim", highlight=False)
    return rows


def end_session(process: subprocess.Popen[bytes]) -> None:
    """Stop a benchmark and all processes that it started, which are in the session created for it."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
    try:
        process.wait(STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def render_table(report: Report) -> Table:
    table = Table(title=f"Heliograph on {escape(report.machine)}", title_justify="left", show_lines=False)
    table.add_column("what", overflow="fold", ratio=5)
    table.add_column("goal", justify="right", no_wrap=True)
    table.add_column("result", justify="right", no_wrap=True)
    table.add_column("details and comparisons", overflow="fold", ratio=5)
    table.add_column("", no_wrap=True)
    before = ""
    for row in report.rows:
        if before and row.benchmark != before:
            table.add_section()
        before = row.benchmark
        verdict = row.verdict
        details = row.details or row.note
        colour = COLOURS[verdict]
        table.add_row(
            escape(row.what),
            row.goal_text,
            row.value_text,
            escape(details),
            f"[{colour}]{verdict.value}[/{colour}]",
        )
    return table


if __name__ == "__main__":
    main()
