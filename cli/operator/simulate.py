"""`heliograph simulate`: runs a cluster in virtual time with faults, and checks its invariants.

One seed gives one history, the same in each run. The output says what happened, or which invariant failed and
how.
"""

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Final, TextIO

import click
import msgspec

from cli.client.output import json_option, note, print_fields, print_json

if TYPE_CHECKING:
    from cluster.simulation.history import History

NODES_MAX: Final = 12
# The keys of `node.simulation.workloads.WORKLOADS`.
WORKLOADS: Final = ("social", "topics", "booking", "buckets", "rows", "trash")
OPERATIONS_MS: Final = 3_000  # between two operations of admins, on average
SHOWN_EVERY: Final = 25  # histories between two lines of progress


@click.command("simulate")
@click.option("--seed", type=int, default=0, show_default=True, help="The seed of the first simulation.")
@click.option(
    "--seeds",
    type=click.IntRange(1),
    default=1,
    show_default=True,
    help="Number of simulations, with consecutive seeds.",
)
@click.option(
    "--nodes", type=click.IntRange(1, NODES_MAX), help="Number of nodes.  [default: depends on the seed]"
)
@click.option(
    "--minutes",
    type=click.FloatRange(0.05),
    default=1.0,
    show_default=True,
    help="Virtual minutes with faults.",
)
@click.option(
    "--workload",
    type=click.Choice(WORKLOADS),
    help="What the simulated clients do.  [default: social; with --seeds, each in turn]",
)
@click.option(
    "--trace", type=click.Path(dir_okay=False, path_type=Path), help="Write all events to this file."
)
@click.option("--jobs", type=click.IntRange(1, 64), default=2, show_default=True, help="Parallel processes.")
@json_option
def simulate(
    seed: int,
    seeds: int,
    nodes: int | None,
    minutes: float,
    workload: str | None,
    trace: Path | None,
    jobs: int,
    as_json: bool,
) -> None:
    """Run a cluster in virtual time, with faults, and check its invariants.

    It runs the real state machine, consensus, mailboxes, membership and placement of photos on a simulated
    network, clock and disk. Nodes crash and return, join, lose their disks and are copied; links lose and
    delay messages, and fail; admins add, drain, remove and replace nodes. The same seed gives the same
    history. Exits with 1 if an invariant failed.
    """
    if seeds > 1:
        workloads = (workload,) if workload else WORKLOADS
        _many(range(seed, seed + seeds), workloads, nodes, round(minutes * 60), jobs, as_json)
    else:
        _one(seed, workload or WORKLOADS[0], nodes, round(minutes * 60), trace, as_json)


def _one(
    seed: int, workload: str, nodes: int | None, seconds: int, trace: Path | None, as_json: bool
) -> None:
    from cluster.simulation.build import PRODUCTION
    from cluster.simulation.history import Violation, insufficient_coverage
    from cluster.simulation.options import Options
    from cluster.simulation.runner import nodes_of, replay
    from cluster.simulation.world import World
    from node.simulation.workloads import BUILDS
    from node.simulation.workloads import WORKLOADS as APPLICATIONS

    options = Options(nodes=nodes or 0, seconds=seconds, operations_ms=OPERATIONS_MS)
    size = nodes_of(seed, options)
    began = time.monotonic()
    with _opened(trace) if trace else nullcontext() as file:
        write = file.write if file is not None else None
        options = msgspec.structs.replace(options, nodes=size)
        world = World(seed, APPLICATIONS[workload](), options, BUILDS.get(workload, PRODUCTION), write)
        broken = ""
        try:
            world.run()
        except Violation as violation:
            broken = str(violation)
        except AssertionError as impossible:
            broken = f"impossible: {impossible}"
    little = insufficient_coverage(world.history, seconds) if not broken else []
    facts = {"seed": seed, "nodes": size, "seconds": seconds, "trace_hash": world.scheduler.digest()}
    if as_json:
        print_json({**facts, **_numbers(world.history), "broken": broken, "thin": little})
    else:
        print_fields({name.replace("_", " "): count for name, count in _numbers(world.history).items()})
        took = time.monotonic() - began
        note(f"seed {seed}, {size} nodes, {seconds} s in {took:.1f} s; trace {facts['trace_hash']}")
    if little:
        note(f"insufficient coverage: {'; '.join(little)}")
    if broken:
        note(f"{broken}\nReproduce it with: {replay(seed, size, seconds)}{_chosen(workload)}")
        sys.exit(1)


def _many(
    seeds: range, workloads: Sequence[str], nodes: int | None, seconds: int, jobs: int, as_json: bool
) -> None:
    from cluster.simulation.build import PRODUCTION
    from cluster.simulation.history import History, insufficient_coverage
    from cluster.simulation.options import Options
    from cluster.simulation.runner import replay, run_many
    from node.simulation.workloads import BUILDS
    from node.simulation.workloads import WORKLOADS as APPLICATIONS

    total, failed, count = History(), [], 0
    options = Options(nodes=nodes or 0, seconds=seconds, operations_ms=OPERATIONS_MS)
    for number, workload in enumerate(workloads):
        part, build = seeds[number :: len(workloads)], BUILDS.get(workload, PRODUCTION)
        for result in run_many(part, APPLICATIONS[workload], options, processes=jobs, build=build):
            count += 1
            total.add(result.history)
            little = "; ".join(insufficient_coverage(result.history, seconds))
            wrong = result.detail or (little and f"insufficient coverage: {little}")
            if wrong:
                again = replay(result.seed, result.nodes, seconds) + _chosen(workload)
                failed.append({"seed": result.seed, "broken": wrong, "again": again})
                note(f"seed {result.seed}: {wrong}\nReproduce it with: {again}")
            elif count % SHOWN_EVERY == 0:
                note(f"{count} of {len(seeds)} simulations done, {len(failed)} failed")
    if as_json:
        print_json({"seeds": len(seeds), "seconds": seconds, **_numbers(total), "failed": failed})
    else:
        print_fields({name.replace("_", " "): count for name, count in _numbers(total).items()})
        note(f"{len(seeds)} simulations of {seconds} s; {len(failed)} failed")
    if failed:
        sys.exit(1)


def _chosen(workload: str) -> str:
    """Return the option that selects the workload."""
    return "" if workload == WORKLOADS[0] else f" --workload {workload}"


def _numbers(history: History) -> dict[str, int]:
    return {name: getattr(history, name) for name in history.__struct_fields__}


@contextmanager
def _opened(path: Path) -> Iterator[TextIO]:
    with open(path, "w", encoding="utf-8") as file:
        yield file
