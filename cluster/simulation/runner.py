"""Runs many histories, one per seed, in parallel processes."""

import multiprocessing
import traceback
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

import msgspec

from cluster.replication.log_recovery import LogGap
from cluster.simulation.build import PRODUCTION, Build
from cluster.simulation.history import History, Violation
from cluster.simulation.options import Options
from cluster.simulation.traffic import Application
from cluster.simulation.world import World
from storage.journal import JournalFailed

SIZES: Final = (5, 3, 5, 4, 5, 3, 5, 6)  # nodes, by seed …
LARGE_SIZES: Final = (5, 8, 6, 12, 5, 9, 7, 10, 6, 11)  # … and if admins change the layout


class Result(NamedTuple):
    seed: int
    nodes: int
    history: History
    digest: str  # of the trace
    checker: str  # the broken invariant; empty if none
    detail: str


def nodes_of(seed: int, options: Options) -> int:
    sizes = LARGE_SIZES if options.operations_ms else SIZES
    return options.nodes or sizes[seed % len(sizes)]


def run_one(application: Callable[[], Application], options: Options, build: Build, seed: int) -> Result:
    """Run one history. Broken invariants and exceptions in the cores become part of the result."""
    size = nodes_of(seed, options)
    world = World(seed, application(), msgspec.structs.replace(options, nodes=size), build)
    try:
        world.run()
    except Violation as error:
        return Result(seed, size, world.history, "", error.checker, str(error))
    except (AssertionError, LookupError, ValueError, TypeError, LogGap, JournalFailed) as error:
        place = traceback.extract_tb(error.__traceback__)[-1]
        detail = f"{type(error).__name__}: {error} ({place.name}, {place.filename}:{place.lineno})"
        return Result(seed, size, world.history, "", type(error).__name__, detail)
    return Result(seed, size, world.history, world.scheduler.digest(), "", "")


def run_many(
    seeds: Iterable[int],
    application: Callable[[], Application],
    options: Options,
    *,
    processes: int = 2,
    build: Build = PRODUCTION,
) -> Iterator[Result]:
    """Yield the results in the order of the seeds. Unless `options` has a number of nodes, the seed
    determines it. `application` is called in each process, so it must be importable."""
    run = partial(run_one, application, options, build)
    if processes == 1:
        yield from map(run, seeds)
        return
    with multiprocessing.get_context("spawn").Pool(processes) as pool:
        yield from pool.imap(run, seeds)


def replay(seed: int, nodes: int, seconds: int) -> str:
    """Return the command that repeats this history."""
    return f"heliograph simulate --seed {seed} --nodes {nodes} --minutes {seconds / 60:g}"
