"""`heliograph account` retires people by name, and those who are missing from a list."""

import json
import re

import pytest

from cli.admin.account_import import account
from cli.client.output import NOT_FOUND
from tests.cli.beside_node import invoke
from tests.node.features.sign_up.test_missing_people import NEW, old_year
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_people_leave_by_name_and_by_list(tmp_path):
    async def run(*words, code=0):
        arguments = [*words, "--data", str(node.data)]
        result = await invoke(account, arguments)
        assert result.exit_code == code, result.output
        return json.loads(result.stdout) if "--json" in words else result.output

    async def retired(*filters):
        page = await run("list", "--state", "retired", *filters, "--json")
        return [one["username"] for one in page["accounts"]]

    async with running(tmp_path / "node") as node:
        ada, _ = await node.sign_up("ada"), await node.sign_up("bob")
        await ada.call("POST", "/v1/guest-links", json={})
        assert "ada: 1 guest link will stop" in await run("retire", "ada", code=2)
        await run("retire", "ada", "nobody", "--yes", code=NOT_FOUND)
        assert await retired() == []
        await run("retire", "ada", "bob", "--yes")
        assert "bob is reinstated" in await run("reinstate", "bob")

        await old_year(node)
        (file := tmp_path / "new.csv").write_text(NEW)
        words = ("import", str(file), "--missing", "retire")
        await run(*words, code=2)
        words += ("--missing-from", "7a", "--missing-from", "7b")
        confirmation = re.search(r"--confirm-missing (\w+) retires 2 accounts", await run(*words))[1]
        assert confirmation in await run(*words, "--create", code=2)
        assert "retired: 2 accounts" in await run(*words, "--create", "--confirm-missing", confirmation)
        assert await retired() == ["ada", "ben.berg", "cem.can"]
        assert await retired("--group", "7b") == ["cem.can"]
        assert await retired("--absent-since", "2001-01-01") == ["ben.berg", "cem.can"]
