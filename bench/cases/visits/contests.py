"""Measures the pages and the count of a large members' vote, relative to first visits of the home page."""

import random
import shutil
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from typing import Any, Final

import httpx

from bench.cases.visits.first_visits import data_set
from bench.cases.visits.kept_data import manifest_of
from bench.cases.visits.kept_site import KeptSite
from bench.cases.visits.turns import Cost, MeteredSite, Plan, start_sites
from bench.cases.visits.visitors import HOME, Browsers, Page
from bench.comparison import settle
from bench.content.bench_data import Member
from bench.content.pictures import photograph
from bench.registry import Run
from bench.results import Row, at_most, with_unit
from bench.servers import single_node
from bench.servers.cli_node import ROOT, CliNode

PAGE_GOAL: Final = at_most(2)
RESULTS_GOAL: Final = at_most(2)  # seconds
ENTRIES_EACH: Final = 2
MARKS_PER_REQUEST: Final = 100
TIMEOUT_S: Final = 120.0
CLASSES: Final = ("Beginners", "Advanced")


class Api:
    """Calls a node as one of its members."""

    def __init__(self, node: CliNode) -> None:
        self._node = node
        self.http = httpx.Client(
            base_url=f"https://127.0.0.1:{node.port}/v1", verify=False, timeout=TIMEOUT_S
        )

    def __call__(self, member: Member, method: str, path: str, **request: Any) -> Any:
        [token] = single_node.tokens(self._node.data, [member])
        answer = self.http.request(method, path, headers={"Authorization": f"Bearer {token}"}, **request)
        return answer.json() if answer.raise_for_status().content else None

    def close(self) -> None:
        self.http.close()


def measure(run: Run) -> Iterator[Row]:
    site, plan = KeptSite(ROOT, run.folder / "contests", data_set(run)), Plan.of(run)
    organiser, *voters = manifest_of(site.data).members[: 1 + run.size(500, quick=100, tiny=3)]
    size = f"{ENTRIES_EACH * len(voters):,} entries, {len(voters)} voters"
    shutil.rmtree(site.folder, ignore_errors=True)
    with site.running() as [node], closing(Api(node)) as api:
        contest, season = hold_vote(api, organiser, voters)
    with ExitStack() as stack:
        [metered] = start_sites(stack, [site], plan)
        metered.visitors.unused.remove(organiser)
        metered.visitors.unused.sort(key=set(voters).__contains__)  # voters come first: they see more
        yield page_row(run, metered, Page("a voter's page", f"{contest}/marking", b"photo.jpeg"), size)
        sheet = Page("100 entries as JSON", f"/v1{contest}/marks?limit=100", b"photo.jpeg", is_json=True)
        yield page_row(run, metered, sheet, size)
        api, began = stack.enter_context(closing(Api(metered.nodes[0]))), time.perf_counter()
        api(organiser, "POST", f"{contest}/publish")
        winner = api(organiser, "GET", f"{contest}/results")["entries"][0]
        seconds, details = time.perf_counter() - began, f"the winner has {winner['mark_count']} marks"
        yield Row(
            run.benchmark, f"{size}: count, publish and read the results", "s", seconds, RESULTS_GOAL, details
        )
        settle(metered.nodes[0].pid)
        for page in (
            Page("the results", contest, b"thumbnail.jpeg"),
            Page("the league table", season, b'scope="row"'),
        ):
            yield page_row(run, metered, page, size)
    shutil.rmtree(site.folder)


def hold_vote(api: Api, organiser: Member, voters: Sequence[Member]) -> tuple[str, str]:
    """Let all voters enter, and mark all entries of the others. Returns the pages of contest and season."""
    deadline = (datetime.now(UTC) + timedelta(days=1)).isoformat()
    terms = {"theme": "Water", "deadline": deadline, "judging": "members", "classes": CLASSES}
    created = api(organiser, "POST", "/contests", json=terms)
    contest, authors = f"/contests/{created['id']}", {}
    for number, author in enumerate([*voters] * ENTRIES_EACH):
        form = {"title": f"By the river, no. {number}", "class_name": CLASSES[voters.index(author) % 2]}
        entry = api(author, "POST", f"{contest}/uploads", data=form, files={"photo": photograph((96, 64))})
        authors[entry["id"]] = author
    api(organiser, "POST", f"{contest}/close")
    for voter in voters:
        marks = [
            {"entry_id": entry, "mark": random.randint(1, 20)} for entry in authors if authors[entry] != voter
        ]
        for start in range(0, len(marks), MARKS_PER_REQUEST):
            api(voter, "PUT", f"{contest}/marks", json={"marks": marks[start : start + MARKS_PER_REQUEST]})
    return contest, f"/contests/seasons/{created['season_id']}"


def page_row(run: Run, site: MeteredSite, page: Page, size: str) -> Row:
    plan, costs = Plan.of(run), {page: Cost([]), HOME: Cost([])}
    with closing(Browsers(site.nodes[0].port)) as browsers:
        coldest_s, *_ = browsers.send(
            site.visits(page, plan.warm_visits) + site.visits(HOME, plan.warm_visits)
        )
        for shown in [*costs] * plan.turns:
            costs[shown].turns.append(site.turn(browsers, site.visits(shown, plan.turn_visits)))
    own, home, coldest = (
        with_unit(ms, "ms") for ms in (costs[page].cpu_ms, costs[HOME].cpu_ms, 1000 * coldest_s)
    )
    what = f"{size}, {page.name}: CPU time of a first visit, relative to the home page"
    details = f"{own} and {home}; the node's very first visitor waits {coldest}"
    return Row(run.benchmark, what, "×", costs[page].relative_to(costs[HOME]), PAGE_GOAL, details)
