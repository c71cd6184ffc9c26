"""The admins' pages speak the reader's language: in refusals, in the log and on the overview."""

import html
import re
from pathlib import Path

import pytest

import node as package
from node.features.site.log_lines import log_line
from node.features.site.views import LogEntry
from node.operations.admin import overview
from node.operations.admin.overview_pages import health_of
from node.operations.maintenance import diagnosis
from node.web.i18n import Catalogue
from tests.node.features.sign_up.test_list_choices import send
from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.features.site.test_retirement import ACCOUNTS
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Visitor, csrf_of

ENGLISH, GERMAN = (Catalogue().languages[language] for language in ("en", "de"))
IN_GERMAN = {"Accept-Language": "de"}
ID = "801234567890123456"
PERIODS = {"addresses_days": "7", "log_days": "0", "decisions_days": "0"}
# (page, action, fields, the wrong field, the key of its sentence)
REFUSALS = [
    ("site", "site", {"name": "x" * 61, "question": "Why?"}, "name", "field_long"),
    ("site", "site", {"name": "Club", "question": "a\x07b"}, "question", "field_characters"),
    ("site", "site", {"name": "Club", "invitations_each": "2,5"}, "invitations_each", "field_number"),
    ("invitations", "invitations", {"uses": "0", "days": "7", "note": "Choir"}, "uses", "field_number"),
    ("invitations", "invitations", {"uses": "1", "days": "7", "note": "n" * 999}, "note", "field_long"),
    ("announcements", "announcements", {"title": " ", "text": "Hello"}, "title", "field_empty"),
    ("tags", "tags", {"tag": "two words", "rule": "banned"}, "tag", "tag_rule_wrong"),
    ("texts/minimum-age", "texts/minimum-age", {"text": "1e1"}, "text", "field_number"),
    ("legal", "legal/retention", PERIODS | {"log_days": "1 year"}, "log_days", "field_number"),
    ("sign-in", "sign-in/link", {"username": "nobody"}, "username", "admin_no_account"),
    ("federation", "federation/rules", {"list": "a b"}, "list", "federation_list_refused"),
]  # fmt: skip


def sources():
    return "".join(path.read_text() for path in Path(package.__file__).parent.rglob("*.py"))


def text_of(page):
    return html.unescape(re.sub(r"<[^>]+>", " ", page.partition("<main")[2]))


@pytest.mark.slow
async def test_refusals_stand_next_to_their_fields_and_keep_what_was_typed(node):
    async with Visitor(node, **IN_GERMAN) as root:
        await admin_visitor(node, root)
        for page, action, fields, wrong, key in REFUSALS:
            csrf = csrf_of((await root.get("/admin/site")).text, "/admin/site")
            await root.get(f"/admin/{page}")
            answer = await root.http.post(f"/admin/{action}", data={"csrf": csrf, **fields})
            assert answer.status_code == 422, (action, wrong)
            field = (
                rf'name="{wrong}"[^>]*aria-invalid="true"[^>]*>(?:[^<]*</textarea>)?\s*<p class="wrong"[^>]*>'
            )
            assert re.search(field + re.escape(GERMAN.texts[key].partition("{")[0]), answer.text), (
                action,
                wrong,
            )
            assert answer.text.count('id="wrong"') == 1
            assert all(value in answer.text for value in fields.values())
        answer = await root.send("/admin/federation", "/admin/federation", federation="open")
        assert GERMAN("federation_needs_url") in answer.text and 'value="open" checked' in answer.text
        assert 'value="a b"' in (await root.get("/admin/federation/server?domain=a+b", 422)).text
        await root.send("/admin/legal", "/admin/legal/retention", **PERIODS | {"log_days": "1.000"})
    assert (await node.http.get("/v1/site")).json()["log_days"] == 1000


@pytest.mark.slow
async def test_a_quota_is_read_as_it_was_meant(node):
    mia = await node.sign_up("mia")
    page, account = f"/admin/members/{mia.id}", f"{ACCOUNTS}/{mia.id}"
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        assert (await root.send(page, page, quota="1,000")).status_code == 303
        for typed in ("0", "1.000", "0.0000001", "5 MB"):
            answer = await root.send(page, page, quota=typed, role="moderator")
            assert answer.status_code == 422 and 'value="moderator" checked' in answer.text
        assert (await node.admin.get(account)).json()["quota_bytes"] == 10**12
        await node.admin.post(f"{account}/quota", json={"bytes": 1234})
        shown = re.search(r'name="quota"[^>]*value="([^"]*)"', (await root.get(page)).text)[1]
        assert (await root.send(page, page, quota=shown, role="moderator")).status_code == 303
    assert (await node.admin.get(account)).json()["quota_bytes"] == 1234


@pytest.mark.slow
async def test_the_search_ignores_accents_and_order_and_names_declined_people(node):
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        anna = await node.sign_up("star")
        await anna.call("PATCH", "/v1/users/me", json={"display_name": "Anna Müller-Łuk"})
        for typed in ("Muller", "Müller Anna", "mueller, anna", "luk", "@STAR"):
            assert "@star" in (await root.get(f"/admin/members?name={typed}")).text, typed
        assert "@star" not in (await root.get("/admin/members?name=Anna Meier")).text
        await root.send("/admin/site", "/admin/site", sign_up="approval")
        await node.http.post("/v1/users", json={"username": "eve", "password": PASSWORD, "answer": "Hi"})
        eve = (await node.admin.get(f"{ACCOUNTS}/by-name/eve")).json()["id"]
        assert "@eve" in (await root.get("/admin/members?state=waiting")).text
        await root.send("/admin/applications", "/admin/applications", do="reject", **{f"user-{eve}": "on"})
        assert "@eve" not in (await root.get("/admin/members?state=waiting")).text
        for page in ("/admin/members?state=declined", f"/admin/members/{eve}"):
            assert 'warning">Declined<' in (await root.get(page)).text


@pytest.mark.slow
async def test_a_lost_card_is_replaced(node):
    old, other = (await send(node, "Name\nPia Pupil\nTom Twin\n", create=True))["people"]
    page = f"/admin/members/{(await node.admin.get(f'{ACCOUNTS}/by-name/pia.pupil')).json()['id']}"
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        question = re.search(r'<details class="question">.*?</details>', (await root.get(page)).text, re.S)[0]
        assert "Replace the card of Pia Pupil?" in question and "one-time password" in question
        assert 'name="do" value="card"' in question
        card = (await root.get((await root.send(page, page, do="card")).headers["location"])).text
        assert old["password"] not in card and other["password"] not in card
        claim = {"username": "pia.pupil", "password": PASSWORD}
        assert (await node.http.post("/v1/users", json=claim | {"invitation": old["url"]})).is_client_error
        link = re.search(r'href="([^"]*/join/[^"]*)"', card)[1]
        assert (await node.http.post("/v1/users", json=claim | {"invitation": link})).is_success
        assert "no unused card" in (await root.send(page, page, do="card")).text


@pytest.mark.slow
async def test_the_api_replaces_a_card_for_admins(node):
    [old], bob = (await send(node, "Name\nPia Pupil\n", create=True))["people"], await node.sign_up("bob")
    path = f"{ACCOUNTS}/{(await node.admin.get(f'{ACCOUNTS}/by-name/pia.pupil')).json()['id']}/card"
    assert (await bob.ask("POST", path)).status_code == 403
    card = (await node.admin.post(path)).json()
    assert card["username"] == "pia.pupil" and card["password"] not in ("", old["password"])
    claim = {"username": "pia.pupil", "password": PASSWORD}
    assert (await node.http.post("/v1/users", json=claim | {"invitation": old["url"]})).is_client_error
    assert (await node.http.post("/v1/users", json=claim | {"invitation": card["url"]})).is_success
    assert (await node.admin.post(path)).json()["code"] == "conflict"
    assert (await node.admin.post(f"{ACCOUNTS}/{int(bob.id) + 1}/card")).json()["code"] == "not_found"
    log = (await node.admin.get("/v1/admin/log")).json()["entries"]
    assert [entry["subject"] for entry in log if entry["event"] == "replace_card"] == ["pia.pupil"]


@pytest.mark.slow
async def test_the_log_has_changes_reports_and_appeals_in_words(node):
    mia, bob = await node.sign_up("mia"), await node.sign_up("bob")
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        for _ in range(2):
            await root.send("/admin/site", "/admin/site", name="Club", sign_up="open", readers="everyone")
        await node.admin.post(f"{ACCOUNTS}/{mia.id}/quota", json={"bytes": 2_500_000_000})
        await bob.call("POST", "/v1/reports", json={"kind": "user", "id": mia.id, "category": "harassment"})
        await node.settled()
        case = re.search(r"/admin/queue/[0-9]+", (await root.get("/admin/queue")).text)[0]
        assert (await root.get(case)).text.count('data-style="date_time"') == 2
        hold = {"case": case.rpartition("/")[2], "what": f"user-{mia.id}", "days": "0", "reason": " "}
        refused = await root.send(case, "/admin/legal/holds", **hold)
        assert f'action="{case}"' in refused.text and 'value="0" checked' in refused.text
        decided = await root.send(case, case, account="warn", reason="Be kind")
        decision = decided.headers["location"].rpartition("=")[2]
        await mia.call("POST", f"/v1/decisions/{decision}/appeal", json={"text": "I was"})
        await root.get(case)  # It waits for the log.
        log = " ".join(text_of((await root.get("/admin/log")).text).split())
        reports = text_of((await root.get("/admin/log?stream=reports")).text)
    assert log.count("Site changed:") == 1 and "Who can" not in log and "Site changed: Site name" in log
    assert "mia 2.5 GB" in log and "Reported: mia Profile: Bullying" in log and "Appeal by mia Warn" in log
    assert not re.search("[0-9]{9}|_", log) and "mia" in reports and "bob" not in reports


@pytest.mark.parametrize(
    ("event", "subject", "detail", "shown"),
    [
        ("remove_post", f"mia {ID}", "No_ads 123456789012345", ("mia", "No_ads 123456789012345")),
        ("invite", ID, "Choir", ("Choir", "")),
        ("hold_content", "mia", f"post {ID}: Police", ("mia", "Beitrag: Police")),
        ("decide_directly", "mia", f"hide album {ID}", ("mia", f"{GERMAN('decide_hide')}, Album")),
        ("put_words", "3 words", "", ("3 Wörter", "")),
        ("sign_in_failed", "mia", "wrong_credentials", ("mia", GERMAN("log_failure_wrong_credentials"))),
        ("of_a_later_version", ID, "", ("", "")),
    ],
)
def test_stored_entries_lose_their_ids_and_codes(event, subject, detail, shown):
    line = log_line(GERMAN, LogEntry("1", "", event, ID, subject, detail, "", 1))
    assert (line.subject, line.detail, line.actor) == (*shown, GERMAN("log_deleted_account"))


def test_every_logged_action_and_every_check_has_a_text():
    source = sources()
    events = set(re.findall(r'caller\.audit(?:\(|_if\([^"]*)\s*"(\w+)"', source))
    checks = {
        name.lower().replace(" ", "_") for name in re.findall(r'\b(?:problem|fine)\(\s*"([\w ]+)"', source)
    }
    keys = {f"log_{event}" for event in events}
    keys |= {f"health_{check}{end}" for check in checks for end in ("", "_advice")}
    assert len(events) > 40 and len(checks) > 15 and keys - ENGLISH.texts.keys() == set()


def test_the_overview_counts_in_decimal_units():
    assert health_of(ENGLISH, diagnosis.check_disk("", "", 2000 * 2**30)).details == "2.1 TB free"


@pytest.mark.slow
async def test_the_overview_shows_failing_backups(node, monkeypatch):
    failing = diagnosis.problem("backup", "no backup was made in /mnt", "correct that")
    monkeypatch.setattr(overview, "find_problems", lambda *_: (failing,))
    monkeypatch.setattr(overview, "last_backup_ms", lambda _: 10**12)
    async with Visitor(node, **IN_GERMAN) as root:
        await admin_visitor(node, root)
        page = (await root.get("/admin")).text
    assert re.search(rf'{GERMAN("overview_backup")}\s*<span class="badge warning">', page)
    assert GERMAN("health_backup_advice") in page and "correct that" not in page
