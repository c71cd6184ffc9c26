"""Measures writes and first visits on 1, 3, 6, 12 and 24 nodes with a core each: their rates and costs, the
latency for a single client, pauses, elections and overload. With `--against`, both versions run at once on up
to three nodes, and only their costs are compared."""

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
from bench.registry import COST_GOAL, OTHER, Run
from bench.results import Goal, Row, at_least, at_most, with_unit
from bench.servers import cli_node

WRITERS: Final = 384
CLIENTS: Final = {"like": 64, "comment": 64, MIXED: 64, VISIT: 16}  # of each node
ROUND_S: Final = 10.0  # so that a round has its share of deferred work
FEW_NODES: Final = 6  # more get one round, because their clocks are slow
OVERLOAD_TIMES: Final = 5
OVERLOAD_NODES: Final = 6
PROMPT_S: Final = 2.0
RATE_GOALS: Final = {(12, "like"): at_least(1.5), (24, "like"): at_least(2.8)}  # relative to one node
LATENCY_GOAL: Final = at_most(1.05)  # no worse, within the noise of the measurement
LONE_LIKE: Final = "latency of a single client's like"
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

Rounds = Sequence[Outcome]  # of one site


def measure(run: Run) -> Iterator[Row]:
    sizes = run.size((1, 3, 6, 12, 24), quick=(1, 3, 6), tiny=(1, 3))
    trees = [run.against, cli_node.ROOT] if run.against else [cli_node.ROOT]
    folder = run.folder / "write-scaling"
    shutil.rmtree(folder, ignore_errors=True)
    writers = run.size(WRITERS, quick=WRITERS, tiny=12)
    people = community.create(trees[0], first_visits.data_set(run), folder / "content", writers)
    flags = small_caches(people)
    with ExitStack() as stack:

        def start(name: str, core: int | None = None) -> list[Site]:
            return [
                Site(stack, tree, people, folder / f"{name}-{number}", core=core, flags=flags)
                for number, tree in enumerate(trees)
            ]

        singles = start("single", SERVER_CORE)
        if run.against:
            yield from _Size(run, singles).ratio_rows()
            for site in (clusters := start("cluster")):
                site.grow(REPLICAS)
            yield from _Size(run, clusters).ratio_rows()
        else:
            yield from _Size(run, singles).rows(has_overload=False)
            [cluster] = start("cluster")
            for size in sizes[1:]:
                cluster.grow(size)
                has_overload = size == min(OVERLOAD_NODES, sizes[-1])
                yield from _Size(run, [*singles, cluster]).rows(has_overload=has_overload)
    shutil.rmtree(folder)  # after a failure, the logs of the nodes stay


def small_caches(people: Community) -> list[str]:
    """Return settings with which a node has forgotten a member before the next visit, as on a large site."""
    tenth = folder_bytes(people.data / "shards") // 10
    limits = "cluster.row_cache_bytes", "feed.cache_bytes", "feed.rows_bytes"
    tokens = len(people.members) + len(people.visits) // 10
    return [*(f"{name}={tenth}" for name in limits), f"accounts.token_cache_entries={tokens}"]


class _Size:
    """The measurements of the last site with its present number of nodes. It takes turns with the site before
    it, if any, which is a single node or has the other version."""

    def __init__(self, run: Run, sites: Sequence[Site]) -> None:
        self._run, self._sites = run, sites
        self._size = len(sites[-1].nodes)
        self._name = first_visits.site_name(self._size)
        self._kinds = (VISIT, "like", "comment", MIXED) if self._size == 1 else (VISIT, "like", MIXED)
        self._pauses_s: list[float] = []

    def rows(self, *, has_overload: bool) -> Iterator[Row]:
        run, nodes = self._run, self._sites[-1].nodes
        elections = cli_node.metrics(nodes)[ELECTIONS]
        if self._size <= REPLICAS:
            yield self._row(LONE_LIKE, "ms", self._lone_likes(self._sites[-1:])[0], _latency_ms)
        for kind in self._kinds:
            *singles, rounds = self._loaded(kind)
            yield (rate := self._row(f"{kind}s a second", "/s", rounds, _rate))
            for single in singles:
                lone_rate, goal = max(1.0, median(map(_rate, single))), RATE_GOALS.get((self._size, kind))
                gain, details = median(map(_rate, rounds)) / lone_rate, with_unit(lone_rate, "/s")
                yield Row(run.benchmark, "… relative to one node", "×", gain, goal, details)
            yield Row(run.benchmark, "… CPU time of each", "ms", median(map(_cpu_ms, rounds)))
        if has_overload:
            yield from self._overload(max(1.0, rate.value or 0))
        pause_ms = 1000 * max(self._pauses_s)
        yield Row(run.benchmark, f"{self._name}: longest garbage collection", "ms", pause_ms, PAUSE_GOAL)
        if self._size > 1:
            elections = cli_node.metrics(nodes)[ELECTIONS] - elections
            yield Row(run.benchmark, f"{self._name}: changes of leader", "", elections, at_most(0))

    def ratio_rows(self) -> Iterator[Row]:
        yield self._ratio_row(LONE_LIKE, self._lone_likes(self._sites), _latency_ms, LATENCY_GOAL)
        for kind in self._kinds:
            yield self._ratio_row(f"CPU time of a {kind} under load", self._loaded(kind), _cpu_ms, COST_GOAL)

    def _overload(self, sustained: float) -> Iterator[Row]:
        seconds = self._run.size(60.0, quick=10.0, tiny=0.2)
        load = self._load(MIXED)._replace(seconds=seconds, rate=OVERLOAD_TIMES * sustained)
        [[outcome]] = self._in_turn(self._sites[-1:], load, 1)
        what = f"mixed writes a second at {OVERLOAD_TIMES} times that rate, for {seconds:g} s"
        yield self._row(what, "/s", [outcome], _rate)
        prompt = sum(latency_s <= PROMPT_S for latency_s in outcome.answers.latencies_s)
        what = f"… answered within {PROMPT_S:g} s, relative to the sustained rate"
        yield Row(self._run.benchmark, what, "×", prompt / outcome.answers.seconds / sustained, PROMPT_GOAL)
        for what, count in (
            ("repeated photo jobs", outcome.grown[REPEATED_JOBS]),
            ("unknown outcomes", outcome.answers.failures["outcome_unknown"]),
        ):
            yield Row(self._run.benchmark, f"… {what}", "", count, at_most(0))

    def _load(self, kind: str) -> Round:
        seconds, warm_s = self._run.size((ROUND_S, 2.0), quick=(ROUND_S, 2.0), tiny=(0.2, 0.0))
        return Round(seconds, warm_s, 2 if self._run.tiny else CLIENTS[kind], kind)

    def _loaded(self, kind: str) -> list[Rounds]:
        rounds = self._run.size(3 if self._size <= FEW_NODES else 1, quick=1)
        return self._in_turn(self._sites, self._load(kind), rounds)

    def _lone_likes(self, sites: Sequence[Site]) -> list[Rounds]:
        load = Round(self._load("like").seconds / 50, 0.0, 1, nodes=1)
        return self._in_turn(sites, load, self._run.size(51, quick=19, tiny=1))

    def _in_turn(self, sites: Sequence[Site], load: Round, rounds: int) -> list[Rounds]:
        outcomes = list(zip(*([site.measure(load) for site in sites] for _ in range(rounds)), strict=True))
        self._pauses_s += (outcome.pause_s for outcome in outcomes[-1])
        return list(outcomes)

    def _row(self, what: str, unit: str, rounds: Rounds, value: Callable[[Outcome], float]) -> Row:
        what, details = f"{self._name}: {what}", describe(rounds)
        return Row(self._run.benchmark, what, unit, median(map(value, rounds)), None, details)

    def _ratio_row(
        self, what: str, versions: Sequence[Rounds], cost_ms: Callable[[Outcome], float], goal: Goal
    ) -> Row:
        ratio = median(cost_ms(this) / cost_ms(other) for other, this in zip(*versions, strict=True))
        other_ms, this_ms = (with_unit(median(map(cost_ms, rounds)), "ms") for rounds in versions)
        details = f"{this_ms}; {OTHER}: {other_ms}"
        return Row(self._run.benchmark, f"{self._name}: {what}", "×", ratio, goal, details)


def describe(rounds: Rounds) -> str:
    """Return the counts for each success, and the sums of all that went wrong."""
    grown: Counter[str] = sum((outcome.grown for outcome in rounds), Counter())
    successes = max(1, sum(outcome.successes for outcome in rounds))
    shares = {name: grown[metric] / successes for name, metric in COUNTS.items() if grown[metric]}
    counts = ", ".join(
        f"{round(share, 2):g} {name}" if share >= 0.01 else f"under 0.01 {name}"
        for name, share in shares.items()
    )
    troubles = Counter({name: grown[metric] for name, metric in TROUBLES.items()})
    troubles = sum((outcome.answers.failures for outcome in rounds), troubles)
    counts = f"{successes:,} successful requests" + (f", each with {counts}" if counts else "")
    return counts + "".join(f"; {name}: {n:,.0f}" for name, n in troubles.items())


def _rate(outcome: Outcome) -> float:
    return outcome.answers.rate


def _cpu_ms(outcome: Outcome) -> float:
    if not outcome.answers.latencies_s:
        raise RuntimeError(f"no request succeeded in time: {outcome.answers.failures}")
    return 1000 * outcome.cpu_s / len(outcome.answers.latencies_s)


def _latency_ms(outcome: Outcome) -> float:
    return 1000 * percentile(outcome.answers.latencies_s, 50)
