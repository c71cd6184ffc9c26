"""Commands for admins that decide who joins, and how the site looks."""

import json

import pytest

from tests.cli.live import Person, running
from tests.node.node_fixture import small_landscape

PASSWORD = "correct horse battery"
LIST = "Klassenliste\n\nName;Vorname;Klasse;Boot\nMüller;Anna;7a\n;Ben;7b\n"


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    return tmp_path_factory.mktemp("node") / "data"


@pytest.fixture(scope="module")
def node(data):
    with running(data) as url:
        yield url


@pytest.fixture
def operator(node, data, tmp_path, monkeypatch):
    person = Person(node, tmp_path / "operator")

    def ask(*words, **options):
        return person.json(*words, "--data", data, **options)

    person.ask = ask
    return person


@pytest.mark.slow
def test_a_list_of_people_can_be_imported_again(operator, data, tmp_path):
    (tmp_path / "list.csv").write_bytes(LIST.encode("cp1252"))
    seen = operator.type("account", "import", tmp_path / "list.csv", "--data", data)
    assert "anna.mueller" in seen.stdout and "line 5: " in seen.stderr and "--create" in seen.stderr
    assert "“Boot” is not used" in seen.stderr
    assert "import_accounts" not in operator.type("log", "--kind", "admin", "--data", data).stdout
    table = tmp_path / "cards.csv"
    made = operator.ask("account", "import", tmp_path / "list.csv", "--create", "--table", table)
    [anna] = made["people"]
    assert anna["state"] == "new" and anna["url"] in table.read_text("utf-8-sig")
    assert table.stat().st_mode & 0o077 == 0
    again = operator.ask("account", "import", tmp_path / "list.csv", "--create")
    assert again["people"] == [{**anna, "state": "waiting"}]
    person = Person(operator.url, tmp_path / "anna")
    words = ("login", "anna.mueller", "--sign-up", "--invitation", anna["url"], "--password-stdin")
    person.type(*words, stdin=PASSWORD + "\n")
    origin = operator.ask("account", "origin", "anna.mueller")
    assert origin["group"] == "7a"
    (tmp_path / "list.csv").write_text("Titel\n")
    wrong = operator.type("account", "import", tmp_path / "list.csv", "--data", data, code=1)
    assert "No headings" in wrong.stderr
    operator.type("account", "import", tmp_path / "none.csv", "--data", data, code=1)


def test_applications_can_be_approved_and_rejected(operator, data, tmp_path):
    operator.ask("site", "set", "--sign-up", "approval", "--question", "Who are you?")
    for name in ("ben", "cem", "dora"):
        person, words = (
            Person(operator.url, tmp_path / name),
            ("login", name, "--sign-up", "--password-stdin"),
        )
        refused = person.type(*words, stdin=PASSWORD + "\n", code=4)
        assert "Who are you?" in refused.stderr
        told = person.json(*words, "--answer", "me", "--accept-texts", stdin=PASSWORD + "\n")
        assert told["state"] == "waiting"
    assert [one["username"] for one in operator.ask("account", "applications")] == ["ben", "cem", "dora"]
    assert "Who" not in operator.type("account", "applications", "--data", data).stderr
    assert len(operator.ask("account", "applications", "approve", "BEN")["user_ids"]) == 1
    operator.type("account", "applications", "approve", "ben", "--data", data, code=1)
    operator.type("account", "applications", "reject", "--data", data, code=2)
    rejected = operator.ask("account", "applications", "reject", "--all", "--reason", "Full.")
    assert len(rejected["user_ids"]) == 2
    Person(operator.url, tmp_path / "ben").type("login", "ben", "--password-stdin", stdin=PASSWORD + "\n")
    told = Person(operator.url, tmp_path / "cem").type(
        "login", "cem", "--password-stdin", stdin=PASSWORD + "\n", code=4
    )
    assert "Full." in told.stderr
    operator.ask("account", "suspend", "ben")
    told = person.type("login", "ben", "--password-stdin", stdin=PASSWORD + "\n", code=4)
    assert "to appeal, open /sign-in" in told.stderr


@pytest.mark.slow
def test_the_site_has_texts_colours_and_a_logo(operator, data, tmp_path):
    operator.ask(
        "site", "set", "--colours", "wood", "--welcome", "Hi", "--front-posts", "http://x.example/p/12, 13"
    )
    (tmp_path / "terms.txt").write_text("§ 1\nBe kind.")
    made = operator.ask("site", "text", "terms", "--file", tmp_path / "terms.txt", "--important")
    assert operator.type("site", "text", "terms", "--data", data).stdout == "§ 1\nBe kind.\n"
    operator.type("site", "text", "privacy", "--data", data, code=3)
    (tmp_path / "logo.jpg").write_bytes(small_landscape(1))
    operator.type("site", "logo", tmp_path / "logo.jpg", "--data", data)
    found = operator.ask("site", "show")
    assert (found["colours"], found["posts"], found["front_page"]) == ("wood", ["12", "13"], "chosen")
    assert found["logo"] and found["accepted_version_min"] == made["version"]
    shown = operator.type("site", "show", "--data", data).stdout
    assert "wood" in shown and "no posts (visitors cannot see 12, 13)" in shown
    dark_logo = operator.ask("site", "logo", tmp_path / "logo.jpg", "--dark")["dark_logo"]
    operator.ask("site", "set", "--logo-only")
    site = operator.ask("site", "set", "--accent", "#E4002B")
    assert (site["dark_logo"], site["logo_only"], site["accent"]) == (dark_logo, True, "#e4002b")
    operator.ask("site", "logo", "--dark", "--remove")
    site = operator.ask("site", "set", "--logo-and-name", "--colours", "sea")
    assert site["logo"] and (site["dark_logo"], site["logo_only"], site["accent"]) == ("", False, "")
    operator.type("site", "logo", "--remove", "--data", data)
    assert json.loads(operator.type("site", "show", "--json", "--data", data).stdout)["logo"] == ""


@pytest.mark.slow
def test_the_preview_offers_to_split_cells_into_groups(operator, data, tmp_path):
    (tmp_path / "class.csv").write_text("Name;Class\nIda Berg;7a, Choir\n")
    words = ("account", "import", tmp_path / "class.csv")
    operator.type(*words, "--split-groups", "--data", data, code=2)
    words += ("--group-column", "Class")
    assert "--split-groups" in operator.type(*words, "--data", data).stderr
    assert [group["name"] for group in operator.ask(*words, "--split-groups")["groups"]] == ["7a", "Choir"]


@pytest.mark.slow
def test_a_list_fills_groups_with_accounts_for_members_only(operator, data, tmp_path):
    (tmp_path / "crew.csv").write_text("Name;Boot & Crew\nIda Berg;Möwe\n")
    words = ("account", "import", tmp_path / "crew.csv")
    assert "will be public" in operator.type(*words, "--create", "--data", data).stderr
    words += ("--group-column", "boot & crew", "--members-only", "lock")
    seen = operator.type(*words, "--data", data)
    assert "Möwe" in seen.stdout and "--confirm 2:ida.berg" in seen.stderr and "not used" not in seen.stderr
    assert all(text in seen.stderr for text in ("so far: no group", "--confirm-imported", "“Username”"))
    assert operator.ask(*words, "--confirm-imported")["groups"][0]["added"] == 1
    assert "not among" in operator.type(*words, "--confirm", "3:ida.berg", "--data", data, code=1).stderr
    assert operator.ask(*words, "--create", "--confirm", "2:ida.berg")["groups"][0]["added"] == 1
    operator.type("account", "members-only", "unlock", "ida.berg", "nobody", "--data", data, code=3)
    assert operator.ask("account", "show", "ida.berg")["members_only_locked"]
    unlocked = operator.type("account", "members-only", "unlock", "ida.berg", "--data", data)
    assert unlocked.stdout.split()[-3:] == ["ida.berg", "yes", "no"]
    for choice in ("members-only", "public"):
        assert operator.ask("site", "set", "--new-accounts", choice)["new_accounts"] == choice
