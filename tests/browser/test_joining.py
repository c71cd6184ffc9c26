"""A closed club in a browser: an admin sets it up and imports a list, and a member signs in with a card."""

import json

import pytest
from playwright.sync_api import expect

from tests.browser.conftest import DESK, PHONE
from tests.browser.test_quality import serious_findings
from tests.cli.live import Person, running

pytestmark = pytest.mark.no_service_worker
PASSWORD = "correct horse battery"
LIST = "Mitglieder\r\n\r\nName;Vorname;Boot\r\nMüller;Anna;Vierer\r\nBär;Ben;Achter\r\n;Cem;Achter\r\n"


def test_a_closed_club_is_ready_in_a_few_steps(visit, tmp_path):
    data, members = tmp_path / "data", tmp_path / "members.csv"
    members.write_bytes(LIST.encode("cp1252"))
    with running(data) as url:
        operator = Person(url, tmp_path / "operator")
        setup = json.loads(operator.type("site", "show", "--json", "--data", data).stdout)["setup_url"]
        with visit(DESK, at=url) as browser, visit(PHONE, at=url, java_script_enabled=False) as phone:
            phone.expected = ["status of 403"]
            admin, member = browser.page(), phone.page()
            admin.goto(setup)
            admin.fill("#site_name", "Ruderclub Möwe")
            admin.fill("#site_rules", "Seid nett.")
            admin.get_by_label("No one").check()
            admin.fill("#username", "root")
            admin.fill("#password", PASSWORD)
            admin.get_by_role("button", name="Set up this site").click()
            admin.get_by_role("link", name="Import people").click()
            admin.set_input_files("#list", members)
            admin.get_by_role("button", name="Check list").click()
            expect(admin.get_by_text("Line 6:")).to_be_visible()
            assert not serious_findings(admin)
            admin.get_by_role("button", name="Create 2 accounts").click()
            expect(admin.get_by_text("2 accounts were created.")).to_be_visible()
            assert not serious_findings(admin)
            card = admin.locator(".cards li", has_text="Anna Müller")
            member.goto(f"{url}/sign-up")
            expect(member.get_by_text("Sign-up is closed")).to_be_visible()
            member.goto(card.get_by_role("link", name="Personal link").get_attribute("href"))
            expect(member.get_by_text("Hello Anna Müller!")).to_be_visible()
            expect(member.get_by_text("Seid nett.")).to_be_visible()
            member.fill("#password", PASSWORD)
            member.get_by_role("button", name="Sign up").click()
            expect(member.get_by_text("No posts yet")).to_be_visible()
            admin.goto(f"{url}/admin/look")
            assert not serious_findings(admin)
            admin.get_by_label("Sea").check()
            admin.get_by_role("button", name="Preview").click()
            expect(admin.get_by_role("heading", name="Ruderclub Möwe")).to_be_visible()
            assert not serious_findings(admin)
            admin.get_by_role("button", name="Save").click()
            expect(admin.get_by_text("Saved.")).to_be_visible()
