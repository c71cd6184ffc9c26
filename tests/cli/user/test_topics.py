"""`heliograph topic`: lines in and out, and errors. `test_other_nodes.py` has readers whose node is lost."""

import json

import pytest

from cli.client.api_client import ApiClient
from cli.client.credentials import CredentialStore
from tests.cli.live import Person, running


@pytest.fixture(scope="module")
def ada(tmp_path_factory):
    data = tmp_path_factory.mktemp("node") / "data"
    with running(data) as url:
        ada = Person(url, tmp_path_factory.mktemp("ada")).sign_up("ada")
        ada.data = data
        yield ada


def lines(result):
    return [json.loads(line) for line in result.stdout.splitlines()]


@pytest.mark.slow
def test_records_go_through_pipes(ada):
    ada.type("topic", "create", "first", "--description", "Goals", "--readers", "everyone")
    ada.type("topic", "create", "second", "--newest-per-key", "--writer", "ada")
    assert (
        "1 record written" in ada.type("topic", "write", "first", '{"goals": 1}', "--key", "match-7").stderr
    )
    ada.type("topic", "write", "first", stdin='2\nnot "JSON"\n\n[3,\u2028 4]\n'.replace("\u2028", ""))
    read = ada.type("topic", "read", "first", "--json")
    assert [record["value"] for record in lines(read)] == [{"goals": 1}, 2, 'not "JSON"', [3, 4]]
    assert "--from 0:4" in read.stderr
    ada.type("topic", "write", "second", "--json", stdin=read.stdout)
    copied = lines(ada.type("topic", "read", "second", "--json", "--limit", 2))
    assert [(record["key"], record["offset"]) for record in copied] == [("match-7", 0), (None, 1)]
    typed = '{"headers": {"type": "goal"}, "key": "match-8", "value": 3}'
    ada.type("topic", "write", "second", "--json", stdin=typed)
    assert "match-8  goal  3" in ada.type("topic", "read", "second").stdout
    assert 'match-7  {"goals":1}' in ada.type("topic", "read", "first", "--key", "match-7").stdout
    ada.type("topic", "write", "first", "\x1b[2J\u202ex")
    assert "written as a text" in ada.type("topic", "write", "second", '{"goals": 1', "--key", "a").stderr
    shown = ada.type("topic", "read", "first", "--from", "0:4").stdout
    assert "\x1b" not in shown and "\u202e" not in shown
    table = ada.type("topic", "list").stdout
    assert "first" in table and "Goals" in table and "5" in table
    ada.type("topic", "delete", "first", "--yes")
    assert "not_found" in ada.type("topic", "read", "first", code=3).stderr


def test_a_record_can_name_a_file(ada, tmp_path):
    (tmp_path / "table.csv").write_bytes(b"team,goals\n")
    ada.type("topic", "create", "tables")
    ada.type("topic", "write", "tables", '{"week": 3}', "--file", f"table={tmp_path}/table.csv")
    (record,) = lines(ada.type("topic", "read", "tables", "--json"))
    assert record["value"]["week"] == 3
    assert record["value"]["table"].startswith("/v1/topics/tables/files/")


@pytest.mark.slow
def test_topics_are_changed_and_groups_are_found(ada):
    ada.type("topic", "create", "third", "--keep-days", 2)
    ada.type("topic", "change", "third", "--readers", "members", "--reader", "ada", "--newest-per-key")
    changed = ada.json("topic", "change", "third", "--remove", "ada", "--keep-mib", 2)
    found = [changed[name] for name in ("readers", "reader_ids", "keep_s", "keep_bytes", "newest_per_key")]
    assert found == ["members", [], 2 * 86400, 2 << 20, True]
    ada.type("topic", "write", "third", "1")
    with ApiClient(ada.url, CredentialStore(ada.home)) as api:
        api.call("POST", "/v1/topics/third/groups/slow/members", dict, json={"name": "worker"})
    assert "never" in ada.type("topic", "groups", "third").stdout
    data = ["--data", ada.data]
    [group] = ada.json("topic", "lag", *data)
    assert [group[name] for name in ("topic", "name", "owner", "lag", "members")] == [
        "third",
        "slow",
        "ada",
        1,
        1,
    ]
    assert "slow" in ada.type("topic", "lag", *data).stdout


@pytest.mark.slow
def test_mistakes_are_explained(ada):
    for words, stdin, code, said in (
        (("create", "a b"), None, 1, "name"),
        (("write", "nowhere", "1"), None, 3, "there is no topic nowhere"),
        (("write", "x", "--json"), "7\n", 2, "is not a record"),
        (("write", "x", "--json"), "{\n", 2, "is not JSON"),
        (("write", "x"), b"\xff\n", 2, "is not UTF-8"),
        (("write", "x", "7", "--file", "a=b"), None, 2, "must be a JSON object"),
        (("write", "x", "--file", "a"), None, 2, "FIELD=PATH"),
        (("write", "x", "--file", "a=/nowhere"), None, 2, "No such file"),
        (("delete", "x"), None, 2, "--yes"),
        (("change", "x"), None, 2, "what to change"),
        (("read", "x", "--from", "y"), None, 3, "there is no topic x"),
    ):
        assert said in ada.type("topic", *words, stdin=stdin, code=code).stderr
