"""Measures writes on 1, 3, 6 and 12 nodes: what each costs, the rate on slow machines, the latency for a
single client, and overload. With `--against`, both versions run at once, and get their rounds in turn."""

import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from statistics import median
from typing import Final

from bench.cases.writes import community
from bench.cases.writes.community import MIXED
from bench.cases.writes.site_under_load import FLAGS, Outcome, Round, Site
from bench.measure import percentile
from bench.registry import Run
from bench.results import Goal, Row, at_least, at_most, with_unit
from bench.servers import cli_node
from bench.servers.slow_machines import SLICES

USERS: Final = 16  # of each node
CLIENTS: Final = 16  # of each node; twice as many on slow machines
CHORES_S: Final = 10.0  # rounds for CPU time last a multiple of this, to have their share of deferred work
OVERLOAD_TIMES: Final = 5
OVERLOAD_NODES: Final = 6
BOTH_VERSIONS_MAX: Final = 6  # nodes; more need all cores, and the other version's would idle next to them
# Relative to commit 56f4824c: CPU time by nodes and kind of write, and likes by slow nodes against its one.
CPU_GOALS: Final = {(1, "like"): at_most(0.75), (1, "comment"): at_most(0.75), (3, "like"): at_most(0.45)}
RATE_GOALS: Final = {6: at_least(1.5), 12: at_least(2.5)}
LATENCY_GOAL: Final = at_most(1.05)  # no worse, within the noise of the measurement
COUNTS: Final = {
    "Raft messages": "heliograph_raft_messages_total",
    "entries": "heliograph_commands_applied_total",
    "syncs": "heliograph_journal_sync_seconds_count",
    "commits": "heliograph_shard_commit_seconds_count",
}
ELECTIONS: Final = "heliograph_raft_elections_won_total"
REPEATED_JOBS: Final = "heliograph_media_jobs_repeated_total"
TROUBLES: Final = {
    "changes of leader": ELECTIONS,
    "election timeouts": "heliograph_raft_election_timeouts_total",
    "repeated photo jobs": REPEATED_JOBS,
    "unconfirmed sessions": "heliograph_stale_reads_total",
}

Rounds = Sequence[Outcome]  # of one version


def measure(run: Run) -> list[Row]:
    sizes = run.size((1, 3, 6, 12), quick=(1, 3, 6), tiny=(1, 3))
    users = run.size(USERS, quick=USERS, tiny=4)
    trees = [run.against, cli_node.ROOT] if run.against else [cli_node.ROOT]
    folder = run.folder / "write-scaling"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    with cli_node.running(trees[0], folder / "content", flags=FLAGS) as node:
        members = community.create(node.port, users * sizes[-1])
    rows: list[Row] = []
    with ExitStack() as stack, ExitStack() as other:
        singles = [Site(stack, tree, node.data, folder / f"single-{n}") for n, tree in enumerate(trees)]
        sites = [Site(other, tree, node.data, folder / "other") for tree in trees[:-1]]
        sites.append(Site(stack, trees[-1], node.data, folder / "this"))
        for site in singles:
            site.grow(1, members[:users])
        for size in sizes:
            if size > BOTH_VERSIONS_MAX:
                other.close()
                del sites[:-1]
            for site in sites:
                site.grow(size, members[: users * size])
            rows += _Size(run, sites, singles).rows(has_overload=size == min(OVERLOAD_NODES, sizes[-1]))
    shutil.rmtree(folder)  # after a failure, the logs of the nodes stay
    return rows


class _Size:
    """The measurements with the present number of nodes. The last site has this version, and so has the
    last of the `singles`, which stay at one node."""

    def __init__(self, run: Run, sites: Sequence[Site], singles: Sequence[Site]) -> None:
        self._run, self._sites, self._singles = run, sites, singles
        self._size = len(sites[0].nodes)

    def rows(self, *, has_overload: bool) -> Iterator[Row]:
        run = self._run
        full_s = CHORES_S if run.against else 2 * CHORES_S  # so that two versions also fit into an hour
        seconds, warm_s = run.size((full_s, 4.0), quick=(CHORES_S, 2.0), tiny=(0.2, 0.0))
        rounds, clients = run.size(3, quick=1), run.size(CLIENTS, quick=CLIENTS, tiny=2)
        if self._size <= 3:
            alone = self._in_turn(Round(seconds / 50, 0.0, 1, nodes=1), run.size(51, quick=19, tiny=1))
            yield from self._cost("latency of a single client's like", alone, _latency_ms, LATENCY_GOAL)
        for kind in ("like", "comment", MIXED) if self._size == 1 else ("like", MIXED):
            goal = CPU_GOALS.get((self._size, kind))
            load = Round(seconds, warm_s, clients, kind)
            fast = self._in_turn(load, run.size(5, quick=3, tiny=1) if goal else rounds)
            yield from self._cost(f"CPU time of a {kind}", fast, _cpu_ms, goal)
            if kind == "comment":
                continue
            load = Round(run.size(seconds, quick=6.0, tiny=seconds), warm_s, 2 * clients, kind, SLICES)
            singles = self._singles if self._size > 1 else ()
            slow = self._in_turn(load, rounds, singles)
            yield self._row(f"{kind}s on slow machines", "/s", slow[len(singles) :], _rate)
            yield from self._gains(slow[-1], slow[: len(singles)], kind)
        if has_overload:
            load = load._replace(seconds=run.size(120.0, quick=10.0, tiny=0.2))
            load = load._replace(rate=OVERLOAD_TIMES * max(1.0, median(map(_rate, slow[-1]))))
            overloaded = self._in_turn(load, 1)
            (outcome,) = overloaded[-1]
            yield self._row(
                f"… at {OVERLOAD_TIMES} times that rate, {load.rate:.0f}/s", "/s", overloaded, _rate
            )
            for what, count in (
                ("changes of leader", outcome.grown[ELECTIONS]),
                ("repeated photo jobs", outcome.grown[REPEATED_JOBS]),
                ("unknown outcomes", outcome.answers.failures["outcome_unknown"]),
            ):
                yield Row(run.benchmark, f"… {what} in these {load.seconds:g} s", "", count, at_most(0))

    def _in_turn(self, load: Round, rounds: int, before: Sequence[Site] = ()) -> list[Rounds]:
        sites = *before, *self._sites
        return list(zip(*([site.measure(load) for site in sites] for _ in range(rounds)), strict=True))

    def _gains(self, cluster: Rounds, singles: Sequence[Rounds], kind: str) -> Iterator[Row]:
        goals = {"this": None, "the other": RATE_GOALS.get(self._size) if kind == "like" else None}
        for (version, goal), single in zip(goals.items(), reversed(singles), strict=False):
            ratio = median(map(_rate, cluster)) / max(1.0, median(map(_rate, single)))
            yield Row(self._run.benchmark, f"… relative to one node of {version} version", "×", ratio, goal)

    def _row(
        self, what: str, unit: str, versions: Sequence[Rounds], value: Callable[[Outcome], float]
    ) -> Row:
        details = describe(versions[-1])
        for other in versions[:-1]:
            details += f". The other version: {with_unit(median(map(value, other)), unit)}; {describe(other)}"
        what = f"{self._size} {'nodes' if self._size > 1 else 'node'}: {what}"
        return Row(self._run.benchmark, what, unit, median(map(value, versions[-1])), None, details)

    def _cost(
        self, what: str, versions: Sequence[Rounds], cost_ms: Callable[[Outcome], float], goal: Goal | None
    ) -> Iterator[Row]:
        yield self._row(what, "ms", versions, cost_ms)
        if len(versions) > 1:
            ratio = median(cost_ms(this) / cost_ms(other) for other, this in zip(*versions, strict=True))
            yield Row(self._run.benchmark, "… relative to the other version", "×", ratio, goal)


def describe(rounds: Rounds) -> str:
    """Return the counts for each write, and the sums of all that went wrong."""
    grown: Counter[str] = sum((outcome.grown for outcome in rounds), Counter())
    writes = max(1, sum(outcome.successes for outcome in rounds))
    counts = ", ".join(
        f"{grown[metric] / writes:.3g} {name}" for name, metric in COUNTS.items() if grown[metric]
    )
    troubles = Counter({name: grown[metric] for name, metric in TROUBLES.items()})
    troubles = sum((outcome.answers.failures for outcome in rounds), troubles)
    return f"{counts} for each of {writes:,}" + "".join(f"; {name}: {n:,.0f}" for name, n in troubles.items())


def _rate(outcome: Outcome) -> float:
    return outcome.answers.rate


def _cpu_ms(outcome: Outcome) -> float:
    if not outcome.answers.latencies_s:
        raise RuntimeError(f"no write succeeded in time: {outcome.answers.failures}")
    return 1000 * outcome.cpu_s / len(outcome.answers.latencies_s)


def _latency_ms(outcome: Outcome) -> float:
    return 1000 * percentile(outcome.answers.latencies_s, 50)
