"""One moderator cleans up after spammers, with a few clicks."""

from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from tests.browser.api_users import Newcomers, speck
from tests.cli.live import Person, running

pytestmark = pytest.mark.no_service_worker
CLICKS_MAX = 5
ROOT = SimpleNamespace(name="root", password="correct horse battery")


class Clicks:
    """Counts the clicks of a moderator from the queue on."""

    def __init__(self, page, url):
        self.page, self.count = page, 0
        page.goto(f"{url}/admin/queue")

    def __call__(self, role, name):
        self.count += 1
        self.page.get_by_role(role, name=name, exact=True).click()


def decide(page, url, case, *choices):
    click = Clicks(page, url)
    click.count += 1
    page.locator(".queue a", has_text=case).click()
    for choice in choices:
        click.count += 1
        page.get_by_text(choice, exact=True).click()
    click("button", "Decide")
    expect(page.get_by_text("Nothing to decide.")).to_be_visible()
    assert click.count <= CLICKS_MAX


def test_a_spammer_and_a_flood_of_fake_accounts_disappear(visit, tmp_path):
    data = tmp_path / "data"
    with running(data, "moderation.flood_accounts=5") as url:
        operator, people = Person(url, tmp_path / "operator"), Newcomers(url)
        for name, role in ((ROOT.name, "admin"), ("ada", "user")):
            options = ("--role", role, "--password-stdin", "--data", data)
            operator.type("account", "create", name, *options, stdin=f"{ROOT.password}\n")
        ada = Person(url, tmp_path / "ada")
        ada.type("login", "ada", "--password-stdin", stdin=f"{ROOT.password}\n")
        spammer = people("spammer")
        posts = [spammer.post(speck(number), caption="Buy this") for number in range(6)]
        for post in posts:
            ada.type("report", post["id"], "--category", "spam")
        with visit(at=url) as browser:
            browser.expected = ["status of 4"]
            page = browser.sign_in(ROOT)
            decide(page, url, spammer.name, "Remove", "Suspend")
            for post in posts:
                assert page.goto(f"{url}/p/{post['id']}").status == 404

            fakes = [people("fake") for _ in range(8)]
            fakes[-1].post(speck(50))
            page.goto(f"{url}/people")
            expect(page.get_by_text("@ada")).to_be_visible()
            expect(page.get_by_text("@fake")).to_have_count(0)
            decide(page, url, "in a short time", "Suspend")
            assert page.goto(f"{url}/@{fakes[0].name}").status == 404
            assert page.goto(f"{url}/@ada").status == 200
