"""Measures the visits of several sites in alternating turns, so that a slow minute affects all of them."""

import random
import statistics
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from typing import Final, Literal, NamedTuple

from bench.cases.visits.kept_data import manifest_of
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.visitors import HOME, PAGES, Browsers, Page, Visit, Visitors
from bench.measure import CpuMeter
from bench.registry import Run
from bench.servers import cli_node
from bench.servers.cli_node import CliNode

ROUNDS_METRIC: Final = "heliograph_row_cache_rounds_total"
IDLE_LAPS: Final = 5  # the latest ones, whose median is a site's idle load
TAIL_S: Final = 0.02  # after the last response of a turn, for the work that follows it
CPU_MIN_S: Final = 1e-6  # a very short turn can take less than the estimated idle time

Kind = Literal["first", "repeated", "crowd"]


class Plan(NamedTuple):
    passes: int  # each begins with new processes, whose caches are empty
    warm_visits: int  # of other members, before a page is measured
    turns: int  # of a page in a pass
    turn_visits: int
    crowd_clients: int
    idle_s: float  # of one lap
    # Idle nodes of a cluster work in bursts that repeat each second. So their turns are long, and last whole
    # seconds; otherwise it would be chance how many bursts count.
    has_whole_seconds: bool = False

    @classmethod
    def of(cls, run: Run, node_count: int = 1) -> Plan:
        quick = cls(passes=1, warm_visits=12, turns=7, turn_visits=8, crowd_clients=16, idle_s=0.5)
        if node_count > 1:
            quick = quick._replace(turns=3, turn_visits=24, idle_s=1.0, has_whole_seconds=True)
        tiny = cls(passes=1, warm_visits=1, turns=1, turn_visits=1, crowd_clients=2, idle_s=0.02)
        return run.size(quick._replace(passes=3), quick=quick, tiny=tiny)


class Turn(NamedTuple):
    cpu_s: float  # of all nodes for one visit, less their idle time
    rate: float
    latencies_s: list[float]
    rounds: float  # of fetches, for one visit


class Cost(NamedTuple):
    """The turns of a page at a site. Medians leave out turns with rare work, such as a garbage collection."""

    turns: list[Turn]

    @property
    def cpu_ms(self) -> float:
        return statistics.median(turn.cpu_s for turn in self.turns) * 1000

    @property
    def rate(self) -> float:
        return statistics.median(turn.rate for turn in self.turns)

    @property
    def rounds(self) -> float:
        return statistics.mean(turn.rounds for turn in self.turns)

    @property
    def latencies_ms(self) -> list[float]:
        return [seconds * 1000 for turn in self.turns for seconds in turn.latencies_s]

    def relative_to(self, other: Cost) -> float:
        """Return the median ratio of the CPU times of neighbouring turns."""
        pairs = zip(self.turns, other.turns, strict=True)
        return statistics.median(ours.cpu_s / theirs.cpu_s for ours, theirs in pairs)


Costs = dict[tuple[Page, Kind], Cost]


class MeteredSite:
    """Running nodes, of which the first gets all visits."""

    def __init__(self, nodes: Sequence[CliNode], visitors: Visitors, plan: Plan) -> None:
        self.nodes, self.visitors, self._plan = nodes, visitors, plan
        self._meter = CpuMeter([node.pid for node in nodes])
        self._lap_began = time.perf_counter()
        self._idle_shares: list[float] = []

    def lap(self) -> tuple[float, float]:
        """Return the CPU time and the real time since the last call."""
        cpu_s, began, self._lap_began = self._meter.lap(), self._lap_began, time.perf_counter()
        return cpu_s, self._lap_began - began

    def end_idle_lap(self) -> None:
        cpu_s, seconds = self.lap()
        self._idle_shares.append(cpu_s / seconds)

    def visits(self, page: Page, count: int) -> list[Visit]:
        return self.visitors.visits(self.nodes[0], page, count)

    def turn(self, browsers: Browsers, visits: Sequence[Visit]) -> Turn:
        rounds = self._rounds()
        self.lap()
        latencies_s = browsers.send(visits)
        rate = len(visits) / (time.perf_counter() - self._lap_began)
        time.sleep(TAIL_S)
        if self._plan.has_whole_seconds:
            time.sleep((self._lap_began - time.perf_counter()) % 1)
        cpu_s, seconds = self.lap()
        cpu_s = max(CPU_MIN_S, cpu_s - seconds * statistics.median(self._idle_shares[-IDLE_LAPS:]))
        return Turn(cpu_s / len(visits), rate, latencies_s, (self._rounds() - rounds) / len(visits))

    def _rounds(self) -> float:
        """Return the rounds of all nodes, because a node may pass a read on to another."""
        return cli_node.metrics(self.nodes)[ROUNDS_METRIC] if len(self.nodes) > 1 else 0.0


def measure_sites(sites: Sequence[KeptSite], plan: Plan, *, only_first: bool = False) -> list[Costs]:
    """Return the costs of all pages at each site. Sites with the same data get the same visits.
    `only_first`: leave out repeated pages and the crowd."""
    costs: list[Costs] = [{} for _ in sites]
    for site in sites:
        site.form()  # before any runs, which would slow it down
    for _ in range(plan.passes):
        pages = list(PAGES)
        while pages:  # the nodes are restarted when their members run out
            with ExitStack() as stack:
                metered = start_sites(stack, sites, plan)
                _measure_page(metered, pages.pop(0), plan, costs, repeats=not only_first)
                needed = plan.warm_visits + plan.turns * plan.turn_visits
                while pages and all(len(site.visitors.unused) >= needed for site in metered):
                    _measure_page(metered, pages.pop(0), plan, costs, repeats=not only_first)
        if not only_first:
            with ExitStack() as stack:
                _measure_crowd(start_sites(stack, sites, plan), plan, costs)
    return costs


def start_sites(
    stack: ExitStack, sites: Sequence[KeptSite], plan: Plan, flags: Sequence[str] = ()
) -> list[MeteredSite]:
    seed = random.getrandbits(32)  # another one each time, because Explore stores what a member has seen
    metered = [
        MeteredSite(stack.enter_context(site.running(flags)), Visitors(manifest_of(site.data), seed), plan)
        for site in sites
    ]
    for _ in range(IDLE_LAPS - 1):
        _measure_idle(metered, plan)
    return metered


def _measure_page(
    sites: Sequence[MeteredSite], page: Page, plan: Plan, costs: list[Costs], *, repeats: bool
) -> None:
    _measure_idle(sites, plan)
    visits = [site.visits(page, plan.warm_visits + plan.turns * plan.turn_visits) for site in sites]
    _alternate(sites, visits, "first", costs, warm=plan.warm_visits, turns=plan.turns)
    if repeats:
        again = [own[-1:] * (1 + plan.turns * plan.turn_visits) for own in visits]
        _alternate(sites, again, "repeated", costs, warm=1, turns=plan.turns)


def _measure_crowd(sites: Sequence[MeteredSite], plan: Plan, costs: list[Costs]) -> None:
    clients = plan.crowd_clients
    _measure_idle(sites, plan)
    visits = [site.visits(HOME, clients * (1 + 3 * plan.turns)) for site in sites]
    _alternate(sites, visits, "crowd", costs, warm=clients, turns=plan.turns, clients=clients)


def _alternate(
    sites: Sequence[MeteredSite],
    visits: Sequence[list[Visit]],
    kind: Kind,
    costs: list[Costs],
    *,
    warm: int,
    turns: int,
    clients: int = 1,
) -> None:
    """Send the first `warm` visits of each site, and add the others to `costs` in turns."""
    with ExitStack() as stack:
        browsers = [stack.enter_context(closing(Browsers(site.nodes[0].port, clients))) for site in sites]
        for own_browsers, own_visits in zip(browsers, visits, strict=True):
            own_browsers.send(own_visits[:warm])
        for number in range(turns):
            for site, own_browsers, own_visits, own_costs in zip(sites, browsers, visits, costs, strict=True):
                cost = own_costs.setdefault((own_visits[0].page, kind), Cost([]))
                cost.turns.append(site.turn(own_browsers, own_visits[warm + number :: turns]))


def _measure_idle(sites: Sequence[MeteredSite], plan: Plan) -> None:
    for site in sites:
        site.lap()
    time.sleep(plan.idle_s)
    for site in sites:
        site.end_idle_lap()
