"""The cluster page and the live page with three real nodes, which are killed and restarted."""

import re
import time
from collections import namedtuple

import pytest
import trio
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers
from tests.browser.conftest import DESK, PHONE
from tests.browser.menus import unfold
from tests.browser.test_quality import serious_findings
from tests.chaos.processes import CommandFailed, Node, free_port
from tests.node.operations.admin.test_admin import run_with_services
from tests.node.operations.admin.test_cluster_page import create_dead_letters

pytestmark = pytest.mark.no_service_worker
PATH = "/admin/cluster"
ASKED = "**/v1/admin/cluster/overview"
RECOVERY_TIMEOUT_S = 90.0  # for all replicas to catch up on a busy machine
UPDATE_TIMEOUT_MS = 60_000  # for the page to show an event
ALL = "All 3 nodes are online. Writes are accepted."
Person = namedtuple("Person", "name password")
ADMIN = Person("operator", "correct horse battery")


def started(folder, number, *words):
    port = free_port()
    node = Node(number, folder / f"node{number}", port, port)
    node.start(*words)
    return node


def invited(node):
    until = time.monotonic() + RECOVERY_TIMEOUT_S
    while True:
        try:
            return node.command("cluster", "invite").strip()
        except CommandFailed:  # until the groups have elected leaders
            if time.monotonic() > until:
                raise
            time.sleep(0.2)


def make_admin(node):
    account = {"username": ADMIN.name, "password": ADMIN.password, "role": "admin"}
    node.ask("POST", "/v1/admin/accounts", json=account)


def wait_until_well(nodes):
    until = time.monotonic() + RECOVERY_TIMEOUT_S
    while not all((found := node.status())["healthy"] and found["heard"] == len(nodes) for node in nodes):
        assert time.monotonic() < until, found["words"]
        time.sleep(0.2)


@pytest.fixture(scope="module")
def plain():
    """An environment without the settings of the tests, which a node would reject."""
    with pytest.MonkeyPatch.context() as patch:
        for name in ("HELIOGRAPH_BROWSER", "HELIOGRAPH_PHOTOS"):
            patch.delenv(name, raising=False)
        yield


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, plain):
    """Three nodes of a cluster with an admin."""
    folder = tmp_path_factory.mktemp("cluster")
    running = []
    try:
        running.append(started(folder, 1))
        running[0].command("cluster", "init")
        for number in (2, 3):
            running.append(started(folder, number, "--join", invited(running[0])))
        wait_until_well(running)
        make_admin(running[0])
        yield running
    finally:
        for node in running:
            node.kill()


def watching(browser):
    page = browser.sign_in(ADMIN, PATH)
    expect(page.locator(".sentence")).to_have_text(ALL, timeout=UPDATE_TIMEOUT_MS)
    return page


def segments_of(page, hue):
    return page.locator(f".segments .{hue}")


def test_the_page_shows_a_killed_and_a_restarted_node(visit, nodes):
    first, _, third = nodes
    with visit(at=first.url) as browser:
        page = watching(browser)
        sentence, spoken = page.locator(".sentence"), page.locator("[data-spoken]")
        card = page.locator(".node").nth(2)
        expect(segments_of(page, "node-3")).not_to_have_count(0, timeout=UPDATE_TIMEOUT_MS)
        page.evaluate("() => { window.same = document.querySelectorAll('.segments use')[7]; }")
        third.kill()
        expect(sentence).to_have_text(
            re.compile(r"Node C has been unreachable for \d+ s\. Writes are accepted\."),
            timeout=UPDATE_TIMEOUT_MS,
        )
        expect(spoken).to_have_text(re.compile("Node C has been unreachable"))
        said = spoken.text_content()
        expect(card).to_have_class(re.compile("away"))
        expect(segments_of(page, "node-3")).to_have_count(0, timeout=UPDATE_TIMEOUT_MS)
        expect(segments_of(page, "hue-none")).to_have_count(0)
        expect(page.locator(".ring")).to_have_attribute("aria-label", re.compile("Without a leader: 0"))
        seconds = int(re.search(r"(\d+) s\.", sentence.text_content())[1])
        expect(sentence).not_to_have_text(re.compile(rf"\b{seconds} s\."), timeout=UPDATE_TIMEOUT_MS)
        assert spoken.text_content() == said  # the seconds are updated, but screen readers do not repeat them
        third.start()
        expect(sentence).to_have_text(ALL, timeout=UPDATE_TIMEOUT_MS)
        expect(spoken).to_have_text(ALL)
        expect(card).not_to_have_class(re.compile("away"))
        expect(segments_of(page, "node-3")).not_to_have_count(0, timeout=UPDATE_TIMEOUT_MS)
        assert page.evaluate("() => window.same === document.querySelectorAll('.segments use')[7]")
        expect(card.locator("[data-fact=cluster_load]")).to_have_text(re.compile(r"\d+ commands/s, \d+% CPU"))


@pytest.mark.release
def test_the_page_reports_that_writes_are_paused_without_a_majority(visit, nodes):
    first, *others = nodes
    wait_until_well(nodes)
    with visit(at=first.url) as browser:
        page = watching(browser)
        page.get_by_text("Show as table").click()
        row = page.locator("tbody tr").nth(1)
        expect(row).to_have_text(re.compile(r"^0[ABC]A B C–$"))
        browser.expected = ["503"]
        for node in others:
            node.kill()
        expect(page.locator(".sentence")).to_have_text(
            "No majority. Writes are paused, reads still work. Unreachable: B, C.", timeout=UPDATE_TIMEOUT_MS
        )
        expect(segments_of(page, "hue-none")).to_have_count(256)
        expect(row).to_contain_text("none")
        door = browser.page()
        door.goto(f"{browser.url}/sign-in")
        door.fill("#username", ADMIN.name)
        door.fill("#password", ADMIN.password)
        with door.expect_response("**/sign-in") as answer:
            door.click("main form button")
        assert answer.value.status == 503
        expect(door.get_by_text("The server couldn’t respond")).to_be_visible()
        for node in others:
            node.start()
        expect(page.locator(".sentence")).to_have_text(ALL, timeout=UPDATE_TIMEOUT_MS)
        expect(segments_of(page, "hue-none")).to_have_count(0)
        expect(row).to_have_text(re.compile(r"^0[ABC]A B C"))


@pytest.mark.release
def test_matches_go_on_at_another_node_if_that_of_the_page_is_killed(visit, nodes):
    """No event is missing, there twice or out of order."""
    first, second, _ = nodes
    wait_until_well(nodes)
    ada = Newcomers(first.url)("ada")
    ada.call("POST", "/v1/topics", json={"name": "cup", "partitions": 4, "readers": "everyone"})

    def write(*goals):
        values = [{"score": f"{goal}:0", "clock": "12:00", "text": f"Goal {goal}"} for goal in goals]
        records = [{"key": key, "value": value} for value in values for key in ("Final", "Other")]
        key, until = {"Idempotency-Key": f"goals-{goals[0]}"}, time.monotonic() + RECOVERY_TIMEOUT_S
        status = 0
        while status != 201:  # while leaders are elected, the node may ask for a retry
            assert status in (0, 409, 503) and time.monotonic() < until, status
            written = ada.http.post("/v1/topics/cup/records", json={"records": records}, headers=key)
            status = written.status_code

    write(1)
    with visit(PHONE, at=second.url) as browser:
        page = browser.page()
        page.goto(f"{second.url}/live?topic=cup&key=Final")
        status, match = page.locator("live-matches [role=status]"), page.locator(".matches > li")
        expect(status).to_have_text("Live", timeout=UPDATE_TIMEOUT_MS)
        write(2)
        expect(match.locator("strong")).to_have_text("2:0")
        assert serious_findings(page) == []
        browser.expected = ["net::ERR_", "another host"]
        second.kill()
        try:
            write(*range(3, 8))
            expect(status).to_contain_text("Live from", timeout=UPDATE_TIMEOUT_MS)
            write(8)
            expect(match.locator("strong")).to_have_text("8:0", timeout=UPDATE_TIMEOUT_MS)
            expect(match.locator("ol li")).to_have_text([f"12:00 Goal {goal}" for goal in range(8, 2, -1)])
            page.get_by_label("Other").press("Space")
            expect(match).to_have_count(2, timeout=UPDATE_TIMEOUT_MS)
            assert page.url.endswith("/live?topic=cup&key=Final&key=Other")
        finally:
            second.start()


@pytest.mark.release
@pytest.mark.parametrize("device", [PHONE, DESK], ids=["phone", "desk"])
def test_the_page_is_accessible(visit, nodes, device):
    with visit(device, at=nodes[0].url) as browser:
        page = watching(browser)
        page.goto(f"{browser.url}{PATH}?plan")
        page.evaluate("document.querySelectorAll('details').forEach((part) => { part.open = true; })")
        assert serious_findings(page) == []
        assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.mark.release
def test_the_layout_is_changed_with_the_keyboard_and_kept_current(visit, nodes):
    first = nodes[0]
    with visit(at=first.url) as browser:
        page = watching(browser)
        change = page.locator(".change")
        change.locator("summary").press("Enter")
        change.get_by_label("Node", exact=True).press("c")  # selects the node whose letter is C
        change.get_by_label("Weight", exact=True).fill("300")
        node = first.status()["members"][0]["node_id"]
        first.command("cluster", "node", node, "--zone", "attic")
        # The page is not loaded again while somebody fills in the form.
        expect(page.get_by_text("staged: zone attic")).to_have_count(0)
        change.get_by_label("Weight", exact=True).press("Enter")
        expect(page.locator("#plan")).to_contain_text("Votes to move")
        for text in ("staged: weight 300", "staged: zone attic"):
            expect(page.get_by_text(text)).to_be_visible()
        first.command("cluster", "node", node, "--zone", "cellar")
        expect(page.get_by_text("staged: zone cellar")).to_be_visible(timeout=UPDATE_TIMEOUT_MS)
        page.get_by_role("button", name="Discard staged changes").press("Enter")
        expect(page.get_by_text("staged:")).to_have_count(0)


@pytest.mark.release
def test_a_hidden_page_sends_no_requests(visit, nodes):
    hide = "Object.defineProperty(document, 'hidden', {value: %s, configurable: true})"
    with visit(at=nodes[1].url) as browser:
        page = browser.sign_in(ADMIN)
        page.clock.install()
        with page.expect_response(ASKED):
            page.goto(browser.url + PATH)
        with page.expect_response(ASKED):
            page.clock.run_for(2500)
        page.evaluate(hide % "true")
        asked = []
        page.on("request", lambda request: asked.append(request.url))
        page.clock.run_for(60_000)
        assert asked == []
        page.evaluate(hide % "false")
        with page.expect_response(ASKED):
            page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")


@pytest.mark.release
def test_a_single_node_shows_its_dead_letters(visit, tmp_path, plain):
    trio.run(run_with_services, tmp_path / "node1", create_dead_letters)
    node = started(tmp_path, 1)
    try:
        make_admin(node)
        with visit(PHONE, at=node.url) as browser:
            page = browser.sign_in(ADMIN, "/settings")
            unfold(page, "Administration")
            page.get_by_role("link", name="Cluster").click()
            expect(page.locator(".sentence")).to_have_text("Single node. Writes are accepted.")
            expect(page.get_by_text("heliograph cluster init")).to_be_visible()
            letters = page.locator(".waiting li")
            expect(letters).to_have_count(2)
            assert serious_findings(page) == []
            message = letters.filter(has_text="Keep from partition 3")
            browser.expected = ["409"]
            message.get_by_role("button", name="Try again").click()
            expect(page.get_by_text("Rejected again")).to_be_visible()
            letters.filter(has_text="A photo by bob").get_by_role("button", name="Try again").click()
            expect(letters).to_have_count(1)
            message.get_by_role("button", name="Discard").click()
            dialog = page.get_by_role("dialog")
            dialog.get_by_role("button", name="Cancel").click()
            expect(message.get_by_role("button", name="Discard")).to_be_focused()
            message.get_by_role("button", name="Discard").click()
            dialog.get_by_role("button", name="Discard").click()
            expect(page.get_by_text("None.")).to_be_visible()
            page.get_by_role("button", name="Scrub now").click()
            expect(page.get_by_text("Started on all reachable nodes.")).to_be_visible()
            browser.expected = ["net::ERR_"]  # the connection is refused, or reset if the node was responding
            node.kill()
            expect(page.locator(".sentence")).to_contain_text(
                "This node isn’t responding", timeout=UPDATE_TIMEOUT_MS
            )
    finally:
        node.kill()


@pytest.mark.release
def test_a_former_admin_cannot_see_the_page(visit, nodes):
    with visit(at=nodes[0].url) as browser:
        page = watching(browser)
        browser.expected = ["403", "404"]
        found = nodes[0].ask("GET", f"/v1/admin/accounts/by-name/{ADMIN.name}")
        role = f"/v1/admin/accounts/{found['id']}/role"
        nodes[0].ask("POST", role, json={"role": "user"})
        try:
            expect(page.get_by_text("Page not found")).to_be_visible()
        finally:
            nodes[0].ask("POST", role, json={"role": "admin"})
