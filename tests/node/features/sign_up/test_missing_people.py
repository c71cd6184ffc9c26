"""The import of a new year's list retires or removes those who are missing from it."""

import pytest

from tests.node.features.sign_up.test_list_choices import PAGE, accounts, codes, send
from tests.node.features.sign_up.test_pages import admin_visitor, send_form
from tests.node.features.site.test_retirement import ACCOUNTS, listed, new_group
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Elements, Visitor

OLD = "ID;Name;Klasse\n1;Anna Alt;7a\n2;Ben Berg;7a\n3;Cem Can;7b\n"
NEW = "ID;Name;Klasse\n1;Anna Alt;7a\n4;Dora Dorn;7a\n"


async def old_year(node, text=OLD):
    """Return the report, and the id of the first group."""
    report = await send(node, text, create=True, group_column="Klasse")
    return report, report["groups"][0]["id"]


def names(people):
    return [person["username"] for person in people]


@pytest.mark.slow
async def test_nothing_changes_without_a_current_confirmation(node):
    report, group = await old_year(node)
    choices = {"missing": "retire", "missing_from": group, "group_column": "Klasse"}
    assert (await send(node, NEW, missing="retire"))["code"] == "invalid_field"
    assert (await send(node, NEW, missing="retire", missing_from="77"))["code"] == "not_found"
    missing = (await send(node, NEW, **choices))["missing"]
    assert names(missing["people"]) == ["ben.berg"]
    confirmed = {**choices, "create": True, "confirm_missing": missing["confirmation"]}
    for text, query in (
        (NEW, confirmed | {"confirm_missing": ""}),
        (NEW, confirmed | {"missing": "remove"}),
        (NEW.replace("1;Anna Alt;7a\n", ""), confirmed),
    ):
        assert (await send(node, text, **query))["code"] == "conflict"
    for line in ("2;Ben;Berg;7a", "2;;7a", "2;B?n Berg;7a"):
        unread = (await send(node, NEW + line, **choices))["missing"]
        refusal = await send(node, NEW + line, **confirmed | {"confirm_missing": unread["confirmation"]})
        assert unread["unreadable_lines"] == [4] and "line 4 is unreadable" in refusal["detail"]
    assert await listed(node, state="retired") == [] and "dora.dorn" not in await listed(node)

    assert codes(await send(node, NEW, **confirmed)) == []
    assert await listed(node, state="retired") == ["ben.berg"]
    assert await listed(node, group_id=group) == ["anna.alt", "ben.berg", "dora.dorn"]
    assert (await send(node, NEW, **confirmed))["missing"]["people"] == []
    claim = {"username": "ben.berg", "password": PASSWORD, "invitation": report["people"][1]["url"]}
    assert (await node.http.post("/v1/users", json=claim)).json()["code"] == "invitation_expired"
    assert "ben.berg" not in (await node.admin.get(f"{ACCOUNTS}/import")).text
    again = await send(node, OLD, create=True)
    assert codes(again) == ["retired"] and await listed(node, state="retired") == ["ben.berg"]


@pytest.mark.slow
async def test_staff_leaders_and_possible_matches_stay(node):
    _, group = await old_year(node)
    users = {name: await node.sign_up(name) for name in ("adm", "mod", "lea", "nick", "pia")}
    for name, role in (("adm", "admin"), ("mod", "moderator")):
        await node.admin.post(f"{ACCOUNTS}/{users[name].id}/role", json={"role": role})
    await users["nick"].call("PATCH", "/v1/users/me", json={"display_name": "Dora Dorn"})
    everybody = {"user_ids": [user.id for user in users.values()]}
    await node.admin.post(f"/v1/groups/{group}/members", json=everybody)
    choir = await new_group(node, "Choir", users["pia"].id)
    leader = {"user_ids": [users["lea"].id], "leader": True}
    assert (await node.admin.post(f"/v1/groups/{choir}/members", json=leader)).is_success
    text, choices = NEW + "2;Ben Bach;7a\n", {"missing": "remove", "missing_from": group}
    missing = (await send(node, text, **choices))["missing"]
    assert {person["username"]: person["exemption"] for person in missing["exempt"]} == {
        "adm": "admin", "mod": "moderator", "lea": "leader", "nick": "uncertain", "ben.berg": "uncertain",
    }  # fmt: skip
    await send(node, text, **choices, create=True, confirm_missing=missing["confirmation"])
    assert await listed(node, group_id=group) == ["adm", "anna.alt", "ben.berg", "lea", "mod", "nick"]
    assert await listed(node, group_id=choir) == ["lea", "pia"] and await listed(node, state="retired") == []


@pytest.mark.slow
async def test_the_page_needs_a_tick_below_the_missing_people(node):
    _, group = await old_year(node)
    form = {"do": "create", "missing": "retire", f"missing_from_{group}": group}
    async with Visitor(node) as root:
        await admin_visitor(node, root)

        async def submit(text, **fields):
            return await send_form(root, PAGE, PAGE, {"list": text.encode()}, **fields)

        assert "Tick the groups" in (await submit(NEW, do="create", missing="retire")).text
        assert "these lines: 4" in (await submit(NEW + "2;;7a", **form)).text
        page = (await submit(NEW, **form)).text
        assert "@ben.berg" in page and "Nothing was imported yet" in page
        inputs = {field.get("name"): field.get("value") for field in Elements(page).named("input")}
        done = await submit(inputs["list"], **form, missing_confirmed=inputs["missing_confirmed"])
        assert "Create 1 account · Retire 1 account</button>" in page
        summary = (await root.get(done.headers["location"])).text
        assert "1 account was created." in summary and "1 account was retired." in summary
    assert done.status_code == 303 and await listed(node, state="retired") == ["ben.berg"]


@pytest.mark.slow
async def test_a_pupil_keeps_the_account_after_a_namesake_was_deleted(node):
    await old_year(node, "ID;Name;Klasse\n1;Anna Alt;7a\n2;Anna Alt;7a\n3;Anna Alt;7a\n")
    for name in ("anna.alt", "anna.alt2"):
        user = (await node.admin.get(f"{ACCOUNTS}/by-name/{name}")).json()["id"]
        await node.admin.post(f"{ACCOUNTS}/{user}/delete")
    report = await send(node, "ID;Name\n3;Anna Alt\n9;Anna Alt\n", create=True)
    assert accounts(report) == ["anna.alt3", "anna.alt"]
    assert [person["state"] for person in report["people"]] == ["waiting", "new"]


@pytest.mark.slow
async def test_the_advice_about_a_namesake_retires_nobody(node):
    _, group = await old_year(node)
    dora = await node.sign_up("dora")
    await dora.call("PATCH", "/v1/users/me", json={"display_name": "Dora Dorn"})
    await node.admin.post(f"/v1/groups/{group}/members", json={"user_ids": [dora.id]})
    (advice,) = (await send(node, NEW))["problems"]
    assert "keep the line and enter dora in a column “Username”" in advice["detail"]
    followed = "ID;Name;Username\n1;Anna Alt;\n4;Dora Dorn;dora\n"
    report = await send(node, followed, missing="retire", missing_from=group)
    assert names(report["missing"]["people"]) == ["ben.berg"] and accounts(report) == ["anna.alt"]
