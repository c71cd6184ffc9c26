"""An import fills groups and hides accounts, and a mere name is never enough for that."""

import pytest

from cluster.members import meta_rows
from node.features.accounts.members_only_commands import members_only_of
from node.features.sign_up import list_choice_actions
from node.features.sign_up.imported_account_commands import (
    ImportAccount,
    ImportedAccount,
    ImportMembersOnlyAccount,
)
from node.features.sign_up.lists.reading import read_people
from node.social.feature_levels import Level
from tests.node.features.members_only.test_setting import CHOSEN, LOCKED, PUBLIC, state_of
from tests.node.features.sign_up.test_pages import admin_visitor, send_form
from tests.node.node_fixture import PASSWORD, running
from tests.node.operations.admin.test_cluster_page import make_admin
from tests.node.web.visitors import Elements, Visitor

CLASS = "Name;Klasse\nAnna Alt;7a\nBen Berg;7A\nCem Can;\n"
PAGE = "/admin/import"
ALL = {"create": True, "group_column": "Klasse", "members_only": "lock"}


async def send(node, text=CLASS, **query):
    path, headers = "/v1/admin/accounts/import", {"Content-Type": "text/csv"}
    return (await node.admin.post(path, content=text, params=query, headers=headers)).json()


def groups(report):
    return [(group["name"], group["members"], group["added"]) for group in report["groups"]]


def codes(report):
    return [problem["code"] for problem in report["problems"]]


def test_one_command_imports_and_locks_an_account(network, ann):
    account = ImportAccount("mia", "Mia", bytes(16), "7a", 0, network.now + 10**9)
    user = network.run(ann, ImportMembersOnlyAccount(account, "lock"), ImportedAccount).user
    assert members_only_of(network.rows, user) == "locked"


@pytest.mark.parametrize("encoding", ["cp1252", "utf-8-sig", "utf-16"])
def test_a_person_can_have_several_lines_and_columns(encoding):
    text = 'Kurse\r\n\r\nID;Name; AG ;AG\r\n1;Anna Alt;Flöte\xa0;="07"\r\n1;Anna Alt;Chor\r\n2;Ben Berg\r\n'
    listed = read_people(text.encode(encoding), "ag")
    assert [person.member_groups for person in listed.people] == [("Flöte", "07", "Chor"), ()]


async def test_a_class_is_imported_twice(node):
    plain = await send(node)
    assert (plain["groups"], plain["public_names"]) == ([], 3)
    assert "only: Name, Klasse" in (await send(node, group_column="Class"))["detail"]
    assert "LINE:USERNAME" in (await send(node, confirm="anna"))["detail"]
    first, again = await send(node, **ALL), await send(node, **ALL)
    assert (groups(first), groups(again)) == ([("7a", 0, 2)], [("7a", 2, 0)])
    assert not (again["matches"] or again["problems"] or again["public_names"])
    assert (again["groups"][0]["joining"], again["groups"][0]["leaders"]) == ("managed", [])
    claim = {"username": "anna.alt", "password": PASSWORD, "invitation": first["people"][0]["url"]}
    assert (await node.http.post("/v1/users", json=claim)).is_success
    await send(node, create=True)
    assert await state_of(node, "anna.alt") == LOCKED


async def test_the_default_of_the_site_covers_only_new_people(node):
    await send(node, "Name\nAnna Alt\n", create=True)
    await node.admin.post("/v1/admin/site", json={"new_accounts": "members-only"})
    assert (await send(node, create=True))["public_names"] == 1
    assert (await state_of(node, "anna.alt"), await state_of(node, "ben.berg")) == (PUBLIC, CHOSEN)


async def test_people_of_an_earlier_list_need_a_number_or_a_confirmation(node):
    text = "ID;Name;Klasse\n;Anna Alt;7a\n5;Ben Berg;7a\n"
    await send(node, text, create=True)
    report = await send(node, text, **ALL, confirm="3:anna.alt")
    assert groups(report) == [("7a", 0, 1)] and [match["line"] for match in report["matches"]] == [2]
    assert (await state_of(node, "anna.alt"), await state_of(node, "ben.berg")) == (PUBLIC, LOCKED)
    assert groups(await send(node, text, **ALL, confirm="2:anna.alt")) == [("7a", 1, 1)]
    assert await state_of(node, "anna.alt") == LOCKED


async def test_only_a_confirmed_namesake_replaces_the_new_account(node):
    for username, name in (("Annie", "Anna Alt"), ("eve", "Ben Berg")):
        await (await node.sign_up(username)).call("PATCH", "/v1/users/me", json={"display_name": name})
    report = await send(node, **ALL, confirm="2:Annie")
    assert [person["username"] for person in report["people"]] == ["Annie", "ben.berg", "cem.can"]
    assert not report["people"][0]["url"]
    assert (await state_of(node, "annie"), await state_of(node, "eve")) == (LOCKED, PUBLIC)
    again = await send(node, **ALL)
    assert groups(again) == [("7a", 2, 0)] and codes(again) == ["namesake_in_group"]
    named = "Username;Klasse\neve;7a\n"
    assert groups(await send(node, named, **ALL)) == [("7a", 2, 0)]
    assert groups(await send(node, named, **ALL, confirm="2:eve")) == [("7a", 2, 1)]


async def test_a_group_that_fails_is_named_and_loses_nobody(node, monkeypatch):
    await send(node, **ALL)
    monkeypatch.setattr(list_choice_actions, "MEMBERS_MAX", 2)
    words = [{"entry": "rude", "action": "reject"}]
    await node.admin.post("/v1/admin/forbidden-words", json={"words": words})
    text = f"Name;Klasse\nDora Dorn;7a\nEmil Eck;{'x' * 61}\nFritz Feld;rude\nGina Gut;7b\n"
    report = await send(node, text, **ALL)
    assert codes(report) == ["full_group", "bad_group", "unfilled_group"]
    assert groups(report) == [("7a", 2, 0), ("rude", 0, 0), ("7b", 0, 1)]
    assert [bool(person["url"]) for person in report["people"]] == [True] * 4


async def test_the_page_shows_groups_and_matches_before_it_imports(node):
    text = "Name;Klasse\n" + "".join(f"Anna Alt{letter};7a\n" for letter in "abcdefghijklmnopqrst")
    await send(node, text, create=True)
    eve, files = await node.sign_up("eve"), {"list": f"{text}Emil Eck;{'x' * 61}".encode()}
    await make_admin(node, eve)

    async def submit(page):
        inputs = {field.get("name", ""): field.get("value") for field in Elements(page).named("input")}
        fields = {name: inputs[name] for name in inputs if name.startswith(("confirm_", "previewed"))}
        choices = {"do": "create", "group_column": "Klasse", "members_only": "set"}
        return (await send_form(root, PAGE, PAGE, files, **choices, **fields)).text

    async with Visitor(node) as root:
        await admin_visitor(node, root)
        page = (await send_form(root, PAGE, PAGE, files)).text
        assert "21 names will be public" in page
        page = await submit(page)
        assert "Nothing was imported yet" in page and "The group is new" in page and " checked" not in page
        await eve.call("POST", "/v1/groups", json={"name": "7A", "joining": "open"})
        page = await submit(page)
        assert "Anybody can join it" in page and "Leaders: eve" in page
        assert await state_of(node, "anna.alta") == PUBLIC
        assert "not all groups were filled" in await submit(page)
    assert groups(await send(node, text, group_column="Klasse")) == [("7A", 21, 0)]
    assert await state_of(node, "anna.alta") == CHOSEN


@pytest.mark.slow
async def test_level_11_imports_nothing_with_these_choices(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_1)
    async with running(tmp_path / "node") as node, Visitor(node) as root:
        await admin_visitor(node, root)
        page = await send_form(root, PAGE, PAGE, {"list": CLASS.encode()}, do="create", members_only="set")
        assert "upgraded" in page.text
        assert "upgraded" in (await send(node, create=True, group_column="Klasse"))["detail"]
        assert {person["state"] for person in (await send(node, create=True))["people"]} == {"new"}
