"""Measures writes and first visits on 1, 3, 6, 12 and 24 nodes with a core each: their rates and costs, the
latency for a single client, pauses, elections and overload. With `--against`, both versions run at once, and
get their rounds in turn."""

import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from statistics import median
from typing import Final

from bench.cases.visits import first_visits
from bench.cases.writes import community
from bench.cases.writes.community import MIXED, VISIT, Community
from bench.cases.writes.site_under_load import ELECTIONS, REPLICAS, Outcome, Round, Site
from bench.machine import SERVER_CORE
from bench.measure import folder_bytes, percentile
from bench.registry import Run
from bench.results import Goal, Row, at_least, at_most, with_unit
from bench.servers import cli_node

WRITERS: Final = 384
CLIENTS: Final = {"like": 64, "comment": 64, MIXED: 64, VISIT: 16}  # of each node
ROUND_S: Final = 10.0  # so that a round has its share of deferred work
FEW_NODES: Final = 6  # more get one round, because their clocks are slow
OVERLOAD_TIMES: Final = 5
OVERLOAD_NODES: Final = 6
PROMPT_S: Final = 2.0
CPU_GOALS: Final = {  # relative to commit 56f4824c
    (1, "like"): at_most(0.75),
    (1, "comment"): at_most(0.75),
    (3, "like"): at_most(0.45),
}
RATE_GOALS: Final = {  # relative to one node; the other version is 56f4824c for likes, else 37b35c35
    (6, "like", "the other"): at_least(1.5),
    (12, "like", "the other"): at_least(2.5),
    (12, "like", "this"): at_least(1.5),
    (24, "like", "this"): at_least(2.8),
    (12, VISIT, "the other"): at_least(2.0),
    (24, VISIT, "the other"): at_least(3.5),
}
LATENCY_GOAL: Final = at_most(1.05)  # no worse, within the noise of the measurement
PAUSE_GOAL: Final = at_most(30)
PROMPT_GOAL: Final = at_least(0.8)
COUNTS: Final = {
    "Raft messages": "heliograph_raft_messages_total",
    "entries": "heliograph_commands_applied_total",
    "syncs": "heliograph_journal_sync_seconds_count",
    "commits": "heliograph_shard_commit_seconds_count",
    "rounds of fetches": "heliograph_row_cache_rounds_total",
}
REPEATED_JOBS: Final = "heliograph_media_jobs_repeated_total"
TROUBLES: Final = {
    "changes of leader": ELECTIONS,
    "election timeouts": "heliograph_raft_election_timeouts_total",
    "repeated photo jobs": REPEATED_JOBS,
    "unconfirmed sessions": "heliograph_stale_reads_total",
}

Rounds = Sequence[Outcome]  # of one version


def measure(run: Run) -> Iterator[Row]:
    sizes = run.size((1, 3, 6, 12, 24), quick=(1, 3, 6), tiny=(1, 3))
    trees = [run.against, cli_node.ROOT] if run.against else [cli_node.ROOT]
    folder = run.folder / "write-scaling"
    shutil.rmtree(folder, ignore_errors=True)
    writers = run.size(WRITERS, quick=WRITERS, tiny=12)
    people = community.create(trees[0], first_visits.data_set(run), folder / "content", writers)
    flags = small_caches(people)
    with ExitStack() as stack, ExitStack() as other:
        singles = [
            Site(stack, tree, people, folder / f"single-{number}", core=SERVER_CORE, flags=flags)
            for number, tree in enumerate(trees)
        ]
        yield from _Size(run, singles, ()).rows(has_overload=False)
        sites = [Site(other, tree, people, folder / "other", flags=flags) for tree in trees[:-1]]
        sites.append(Site(stack, trees[-1], people, folder / "this", flags=flags))
        for size in sizes[1:]:
            if size > REPLICAS:  # only the goals for CPU time need the other version's cluster
                other.close()
                del sites[:-1]
            for site in sites:
                site.grow(size)
            yield from _Size(run, sites, singles).rows(has_overload=size == min(OVERLOAD_NODES, sizes[-1]))
    shutil.rmtree(folder)  # after a failure, the logs of the nodes stay


def small_caches(people: Community) -> list[str]:
    """Return settings with which a node has forgotten a member before the next visit, as on a large site."""
    tenth = folder_bytes(people.data / "shards") // 10
    limits = "cluster.row_cache_bytes", "feed.cache_bytes", "feed.rows_bytes"
    tokens = len(people.members) + len(people.visits) // 10
    return [*(f"{name}={tenth}" for name in limits), f"accounts.token_cache_entries={tokens}"]


class _Size:
    """The measurements with the present number of nodes. The last site has this version, and so has the
    last of the `singles`, which stay at one node."""

    def __init__(self, run: Run, sites: Sequence[Site], singles: Sequence[Site]) -> None:
        self._run, self._sites, self._singles = run, sites, singles
        self._size = len(sites[0].nodes)
        self._pauses_s: list[float] = []

    def rows(self, *, has_overload: bool) -> Iterator[Row]:
        run, nodes = self._run, self._sites[-1].nodes
        elections = cli_node.metrics(nodes)[ELECTIONS]
        seconds, warm_s = run.size((ROUND_S, 2.0), quick=(ROUND_S, 2.0), tiny=(0.2, 0.0))
        rounds = run.size(3 if self._size <= FEW_NODES else 1, quick=1)
        if self._size <= REPLICAS:
            alone = self._in_turn(Round(seconds / 50, 0.0, 1, nodes=1), run.size(51, quick=19, tiny=1))
            yield from self._cost("latency of a single client's like", alone, _latency_ms, LATENCY_GOAL)
        for kind in (VISIT, "like", "comment", MIXED) if self._size == 1 else (VISIT, "like", MIXED):
            load = Round(seconds, warm_s, 2 if run.tiny else CLIENTS[kind], kind)
            outcomes = self._in_turn(load, rounds, self._singles)
            singles, sites = outcomes[: len(self._singles)], outcomes[len(self._singles) :]
            yield self._row(f"{kind}s a second", "/s", sites, _rate)
            yield from self._gains(sites[-1], singles, kind)
            goal = CPU_GOALS.get((self._size, kind))
            yield from self._cost(f"CPU time of a {kind}", sites, _cpu_ms, goal, details="")
        if has_overload:
            yield from self._overload(load, max(1.0, median(map(_rate, sites[-1]))))
        name = first_visits.site_name(self._size)
        pause_ms = 1000 * max(self._pauses_s)
        yield Row(run.benchmark, f"{name}: longest garbage collection", "ms", pause_ms, PAUSE_GOAL)
        if self._size > 1:
            elections = cli_node.metrics(nodes)[ELECTIONS] - elections
            yield Row(run.benchmark, f"{name}: changes of leader", "", elections, at_most(0))

    def _overload(self, load: Round, sustained: float) -> Iterator[Row]:
        seconds = self._run.size(60.0, quick=10.0, tiny=0.2)
        overloaded = self._in_turn(load._replace(seconds=seconds, rate=OVERLOAD_TIMES * sustained), 1)
        (outcome,) = overloaded[-1]
        what = f"mixed writes a second at {OVERLOAD_TIMES} times that rate, for {seconds:g} s"
        yield self._row(what, "/s", overloaded, _rate)
        prompt = sum(latency_s <= PROMPT_S for latency_s in outcome.answers.latencies_s)
        what = f"… answered within {PROMPT_S:g} s, relative to the sustained rate"
        yield Row(self._run.benchmark, what, "×", prompt / outcome.answers.seconds / sustained, PROMPT_GOAL)
        for what, count in (
            ("repeated photo jobs", outcome.grown[REPEATED_JOBS]),
            ("unknown outcomes", outcome.answers.failures["outcome_unknown"]),
        ):
            yield Row(self._run.benchmark, f"… {what}", "", count, at_most(0))

    def _in_turn(self, load: Round, rounds: int, before: Sequence[Site] = ()) -> list[Rounds]:
        sites = *before, *self._sites
        outcomes = list(zip(*([site.measure(load) for site in sites] for _ in range(rounds)), strict=True))
        self._pauses_s += (outcome.pause_s for outcome in outcomes[-1])
        return list(outcomes)

    def _gains(self, cluster: Rounds, singles: Sequence[Rounds], kind: str) -> Iterator[Row]:
        for version, single in zip(("this", "the other"), reversed(singles), strict=False):
            rate = max(1.0, median(map(_rate, single)))
            what, goal = f"… relative to one node of {version} version", (self._size, kind, version)
            ratio = median(map(_rate, cluster)) / rate
            yield Row(self._run.benchmark, what, "×", ratio, RATE_GOALS.get(goal), with_unit(rate, "/s"))

    def _row(
        self,
        what: str,
        unit: str,
        versions: Sequence[Rounds],
        value: Callable[[Outcome], float],
        details: str | None = None,
    ) -> Row:
        details = describe(versions[-1]) if details is None else details
        for other in versions[:-1]:
            details += f"{details and '. '}The other version: {with_unit(median(map(value, other)), unit)}"
        what = f"{first_visits.site_name(self._size)}: {what}"
        return Row(self._run.benchmark, what, unit, median(map(value, versions[-1])), None, details)

    def _cost(
        self,
        what: str,
        versions: Sequence[Rounds],
        cost_ms: Callable[[Outcome], float],
        goal: Goal | None,
        details: str | None = None,
    ) -> Iterator[Row]:
        yield self._row(what, "ms", versions, cost_ms, details)
        if len(versions) > 1:
            ratio = median(cost_ms(this) / cost_ms(other) for other, this in zip(*versions, strict=True))
            yield Row(self._run.benchmark, "… relative to the other version", "×", ratio, goal)


def describe(rounds: Rounds) -> str:
    """Return the counts for each success, and the sums of all that went wrong."""
    grown: Counter[str] = sum((outcome.grown for outcome in rounds), Counter())
    successes = max(1, sum(outcome.successes for outcome in rounds))
    counts = ", ".join(
        f"{grown[metric] / successes:.3g} {name}" for name, metric in COUNTS.items() if grown[metric]
    )
    troubles = Counter({name: grown[metric] for name, metric in TROUBLES.items()})
    troubles = sum((outcome.answers.failures for outcome in rounds), troubles)
    counts = f"{counts} for each of {successes:,}" if counts else f"{successes:,} successes"
    return counts + "".join(f"; {name}: {n:,.0f}" for name, n in troubles.items())


def _rate(outcome: Outcome) -> float:
    return outcome.answers.rate


def _cpu_ms(outcome: Outcome) -> float:
    if not outcome.answers.latencies_s:
        raise RuntimeError(f"no request succeeded in time: {outcome.answers.failures}")
    return 1000 * outcome.cpu_s / len(outcome.answers.latencies_s)


def _latency_ms(outcome: Outcome) -> float:
    return 1000 * percentile(outcome.answers.latencies_s, 50)
