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
NAMESAKES = "Name;Klasse\nAnna Alt;{}\nAnna Alt;{}\n"
PAGE = "/admin/import"
ALL = {"create": True, "group_column": "Klasse", "members_only": "lock"}


async def send(node, text=CLASS, **query):
    path, headers = "/v1/admin/accounts/import", {"Content-Type": "text/csv"}
    return (await node.admin.post(path, content=text, params=query, headers=headers)).json()


def groups(report):
    return [(group["name"], group["members"], group["added"]) for group in report["groups"]]


def codes(report):
    return [problem["code"] for problem in report["problems"]]


def accounts(report):
    return [person["username"] for person in report["people"]]


def offers(report):
    return [(match["line"], match["username"], *match["account_groups"]) for match in report["matches"]]


def test_one_command_imports_and_locks_an_account(network, ann):
    account = ImportAccount("mia", "Mia", bytes(16), "7a", 0, network.now + 10**9)
    user = network.run(ann, ImportMembersOnlyAccount(account, "lock"), ImportedAccount).user
    assert members_only_of(network.rows, user) == "locked"


@pytest.mark.parametrize("encoding", ["cp1252", "utf-8-sig", "utf-16"])
def test_a_person_can_have_several_lines_and_columns(encoding):
    text = 'Kurse\r\n\r\nID;Name; AG ;AG\r\n1;Anna Alt;Flöte\xa0;="07"\r\n1;Anna Alt;Chor\r\n2;Ben Berg\r\n'
    listed = read_people(text.encode(encoding), "ag")
    assert [person.member_groups for person in listed.people] == [("Flöte", "07", "Chor"), ()]


@pytest.mark.slow
async def test_a_class_is_imported_twice(node):
    plain = await send(node)
    assert (plain["groups"], plain["public_names"]) == ([], 3)
    assert "only: Name, Klasse" in (await send(node, group_column="Class"))["detail"]
    assert "LINE:USERNAME" in (await send(node, confirm="anna"))["detail"]
    first, again = await send(node, **ALL), await send(node, **ALL)
    assert (groups(first), groups(again)) == ([("7a", 0, 2)], [("7a", 2, 0)])
    assert not (again["matches"] or again["public_names"]) and codes(again) == ["without_group"]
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


@pytest.mark.slow
async def test_people_of_an_earlier_list_need_a_number_or_a_confirmation(node):
    text = "ID;Name;Klasse\n;Anna Alt;7a\n5;Ben Berg;7a\n"
    await send(node, text, create=True)
    report = await send(node, text, **ALL)
    assert groups(report) == [("7a", 0, 1)] and [match["line"] for match in report["matches"]] == [2]
    assert (await state_of(node, "anna.alt"), await state_of(node, "ben.berg")) == (PUBLIC, LOCKED)
    assert groups(await send(node, text, **ALL, confirm="2:anna.alt")) == [("7a", 1, 1)]
    assert await state_of(node, "anna.alt") == LOCKED


@pytest.mark.slow
async def test_only_a_confirmed_namesake_replaces_the_new_account(node):
    for username, name in (("Annie", "Anna Alt"), ("eve", "Ben Berg")):
        await (await node.sign_up(username)).call("PATCH", "/v1/users/me", json={"display_name": name})
    report = await send(node, **ALL, confirm="2:Annie")
    assert [person["username"] for person in report["people"]] == ["Annie", "ben.berg", "cem.can"]
    assert not report["people"][0]["url"]
    assert (await state_of(node, "annie"), await state_of(node, "eve")) == (LOCKED, PUBLIC)
    again = await send(node, **ALL)
    assert groups(again) == [("7a", 2, 0)] and codes(again) == ["namesake_left_out", "without_group"]
    named = "Username;Klasse\neve;7a\n"
    assert groups(await send(node, named, **ALL)) == [("7a", 2, 0)]
    assert groups(await send(node, named, **ALL, confirm="2:eve")) == [("7a", 2, 1)]


@pytest.mark.slow
async def test_a_group_that_fails_is_named_and_loses_nobody(node, monkeypatch):
    await send(node, **ALL)
    monkeypatch.setattr(list_choice_actions, "MEMBERS_MAX", 2)
    words = [{"entry": "rude", "action": "reject"}]
    await node.admin.post("/v1/admin/forbidden-words", json={"words": words})
    text = f"Name;Klasse\nDora Dorn;7a\nEmil Eck;{'x' * 61}\nFritz Feld;rude\nGina Gut;7b\n"
    report = await send(node, text, **ALL)
    assert codes(report) == ["unlisted_members", "full_group", "bad_group", "unfilled_group"]
    assert groups(report) == [("7a", 2, 0), ("rude", 0, 0), ("7b", 0, 1)]
    assert [bool(person["url"]) for person in report["people"]] == [True] * 4


@pytest.mark.slow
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
        assert "since the preview" in page and "The group is new" in page and " checked" not in page
        await eve.call("POST", "/v1/groups", json={"name": "7A", "joining": "open"})
        page = await submit(page)
        assert "Anybody can join it" in page and "Leaders: eve" in page
        assert await state_of(node, "anna.alta") == PUBLIC
        assert "not all groups were filled" in await submit(page)
    assert groups(await send(node, text, group_column="Klasse")) == [("7A", 21, 0)]
    assert await state_of(node, "anna.alta") == CHOSEN


@pytest.mark.slow
@pytest.mark.parametrize("classes", [("8a", "8b"), ("7b", "7c")])
async def test_each_namesake_is_offered_and_belongs_to_one_line(node, classes):
    first = await send(node, NAMESAKES.format("7a", "7b"), **ALL)
    claim = {"username": "anna.alt", "password": PASSWORD, "invitation": first["people"][0]["url"]}
    token = (await node.http.post("/v1/users", json=claim)).json()["access_token"]
    headers = {"Authorization": f"Bearer {token}"}
    assert (await node.http.patch("/v1/users/me", json={"display_name": "Annie"}, headers=headers)).is_success
    text = NAMESAKES.format(*classes)
    report = await send(node, text, **ALL, confirm_imported=True)
    both = (("anna.alt", "7a"), ("anna.alt2", "7b"))
    assert offers(report) == [(line, *account) for line in (2, 3) for account in both]
    assert "anna.alt3" not in accounts(report) and not any(group["added"] for group in report["groups"])
    for confirm, reason in (
        ("2:anna.alt,3:anna.alt", "both line 2 and line 3"),
        ("2:anna.alt,2:anna.alt2", "Confirm only one"),
        ("2:anna.alt3", "not among"),
        ("4:anna.alt", "not among"),
    ):
        assert reason in (await send(node, text, **ALL, confirm=confirm))["detail"]
    for added in (1, 0):
        report = await send(node, text, **ALL, confirm="2:anna.alt,3:anna.alt2")
        assert accounts(report) == ["anna.alt", "anna.alt2"]
        assert [group["added"] for group in report["groups"]] == [added, added]


@pytest.mark.slow
async def test_the_preview_warns_of_last_years_group(node):
    eve = await node.sign_up("eve")
    await make_admin(node, eve)
    await eve.call("POST", "/v1/groups", json={"name": "7c"})
    first = await send(node, "ID;Name;Klasse\n1;Cem Can;7c\n", **ALL)
    assert groups(first) == [("7c", 1, 1)] and not codes(first)
    text = "ID;Name;Klasse\n1;Cem Can;8c\n2;Emil Eck;7c\n"
    assert codes(await send(node, text, group_column="Klasse")) == ["unlisted_members"]
    await eve.call("PATCH", f"/v1/groups/{first['groups'][0]['id']}", json={"name": "8c"})
    assert not codes(await send(node, text, group_column="Klasse"))


@pytest.mark.slow
async def test_doubtful_cells_make_no_groups(node):
    cells = ("-", "#NV", "#REF!", "k. A.", "", "Chor, Theater", "Fl?te", "5/6", '"Chor\nBand"', '"7a\n"')
    text = "ID;Name;Klasse\n" + "".join(f"{at};Anna Alt;{cell}\n" for at, cell in enumerate(cells))
    report = await send(node, text, **ALL)
    assert groups(report) == [("5/6", 0, 1), ("7a", 0, 1)] and len(accounts(report)) == len(cells)
    assert codes(report) == ["without_group", "several_groups", "group_lost_letters", "several_groups"]
    assert "lines: 2, 3, 4, 5, 6)" in report["problems"][0]["detail"]
    await node.admin.post("/v1/groups", json={"name": "Chor, Theater"})
    assert ("Chor, Theater", 0, 1) in groups(await send(node, text, **ALL))


@pytest.mark.slow
async def test_cells_are_split_into_groups_on_request(node):
    await node.admin.post("/v1/groups", json={"name": "Rock, Pop"})
    text = 'Name;Klasse\nAnna Alt;7a, Choir\nBen Berg;"7A;Band/Choir, -"\nCem Can;Rock, Pop\nDora Dorn;5/6\n'
    whole = [("Rock, Pop", 0, 1), ("5/6", 0, 1)]
    report = await send(node, text, group_column="Klasse")
    assert groups(report) == whole and "split" in report["problems"][0]["detail"]
    assert "group_column" in (await send(node, text, split_groups=True))["detail"]
    files, form = {"list": text.encode()}, {"do": "create", "group_column": "Klasse"}
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        for choice in ({}, {"split_groups": "on"}, {"split_groups": "on"}):
            page = (await send_form(root, PAGE, PAGE, files, **form, **choice)).text
            inputs = {field.get("name"): field.get("value") for field in Elements(page).named("input")}
            form["previewed"] = inputs.get("previewed")
            assert ("split_groups" in inputs) == bool(form["previewed"])
    report = await send(node, text, group_column="Klasse", split_groups=True)
    assert groups(report)[:3] == [("7a", 2, 0), ("Choir", 2, 0), ("Band", 1, 0)] and not codes(report)


@pytest.mark.slow
async def test_an_account_is_recognised_whose_name_was_divided_otherwise(node):
    await send(node, "Prénom;Nom de famille\nALDER;Ada\n", create=True)
    report = await send(node, "Nom\nALDER Ada\nBIRCH Bo\n", create=True)
    assert accounts(report) == ["alder.ada", "bo.birch"] and report["people"][0]["state"] == "waiting"


@pytest.mark.parametrize("heading", ["Klasse", "Riege"])
async def test_the_chosen_column_has_groups_under_any_heading(node, heading):
    report = await send(node, f"Vorname;{heading}\nOle;Chor\nOle;Theater\n", group_column=heading)
    assert (accounts(report), codes(report)) == (["ole", "ole2"], ["two_people"])
    text = f"Name;{heading}\nOle Ost;Chor\nOle Ost;Theater\nIda Berg;Chor\n"
    await send(node, text, create=True)
    again = await send(node, text, create=True, group_column=heading, confirm_imported=True)
    assert {person["state"] for person in again["people"]} == {"waiting"}


@pytest.mark.slow
async def test_a_free_username_gives_a_new_namesake_an_account(node):
    await send(node, **ALL)
    text = "ID;Name;Klasse;Username\n1;Anna Alt;8a\n2;Ben Berg;5a;ben.b\n"
    for _ in range(2):
        assert accounts(await send(node, text, **ALL, confirm_imported=True)) == ["anna.alt", "ben.b"]


async def test_strangers_and_other_numbers_are_not_confirmed_at_once(node):
    await (await node.sign_up("eve")).call("PATCH", "/v1/users/me", json={"display_name": "Ben Berg"})
    await send(node, "ID;Name\n1;Anna Alt\n", create=True)
    report = await send(node, "ID;Name;Klasse\n2;Anna Alt;5a\n;Ben Berg;5a\n", **ALL, confirm_imported=True)
    assert [match["confirmed"] for match in report["matches"]] == [False, False]


@pytest.mark.slow
async def test_a_school_adds_groups_to_its_earlier_list(node):
    names = ("".join(chr(ord("a") + int(digit)) for digit in str(number)) for number in range(598))
    text = NAMESAKES.format("7a", "7b") + "".join(f"Mia M{name};7{name[-1]}\n" for name in names)
    first = await send(node, text, create=True)
    for choices, public in (({}, 600), ({"confirm_imported": True}, 2)):
        report = await send(node, text, **ALL, **choices)
        assert accounts(report) == accounts(first) and report["public_names"] == public
    assert sum(group["added"] for group in report["groups"]) == 598
    report = await send(node, text, **ALL, confirm="2:anna.alt,3:anna.alt2")
    assert offers(report)[:2] == [(2, "anna.alt", "7a"), (2, "anna.alt2", "7b")]
    assert accounts(report) == accounts(first) and not report["public_names"]


@pytest.mark.slow
async def test_the_page_confirms_many_at_once_and_keeps_ticks_after_a_mistake(node):
    text = NAMESAKES.format("7a", "7b") + "Ben Berg;7a\nCem Can;7a\n"
    await send(node, text, create=True)
    await send(node, "Name;Klasse\nDora Dorn;7a\n", **ALL)
    files, form = {"list": text.encode()}, {"do": "create", "group_column": "Klasse"}
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        page = (await send_form(root, PAGE, PAGE, files, **form)).text
        assert "all 2 unambiguous" in page and "so far in: 7b" in page and "not listed for it (1)" in page
        inputs = {field.get("name"): field.get("value") for field in Elements(page).named("input")}
        form |= {name: inputs[name] for name in ("previewed", "all_imported", "confirm_2_1")}
        page = (await send_form(root, PAGE, PAGE, files, **form, confirm_3_3="anna.alt")).text
        assert "both line 2 and line 3" in page and page.count(" checked") == 4
        assert groups(await send(node, text, group_column="Klasse")) == [("7a", 1, 0), ("7b", 0, 0)]
        page = (await send_form(root, PAGE, PAGE, files, **form, confirm_3_4="anna.alt2")).text
        assert "not all groups" not in page
    assert groups(await send(node, text, group_column="Klasse")) == [("7a", 4, 0), ("7b", 1, 0)]


@pytest.mark.slow
async def test_level_11_imports_nothing_with_these_choices(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_1)
    async with running(tmp_path / "node") as node, Visitor(node) as root:
        await admin_visitor(node, root)
        page = await send_form(root, PAGE, PAGE, {"list": CLASS.encode()}, do="create", members_only="set")
        assert "upgraded" in page.text
        assert "upgraded" in (await send(node, create=True, group_column="Klasse"))["detail"]
        assert {person["state"] for person in (await send(node, create=True))["people"]} == {"new"}


@pytest.mark.slow
async def test_a_slash_divides_words_and_classes_but_not_numbers(node):
    whole = ["1/2", "7a/b", "CM1/CM2", "Chor 2025/26"]
    cells = ["7a/Chor", "Chor/7a", "7a / 7b", "Q1/Chor", *whole]
    text = "ID;Name;Klasse\n" + "".join(f"{at};Anna Alt;{cell}\n" for at, cell in enumerate(cells))
    report = await send(node, text, group_column="Klasse")
    assert [name for name, *_ in groups(report)] == whole and codes(report) == ["several_groups"] * 4
    report = await send(node, text, group_column="Klasse", split_groups=True)
    assert [name for name, *_ in groups(report)] == ["7a", "Chor", "7b", "Q1", *whole]
