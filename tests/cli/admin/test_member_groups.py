"""`heliograph group` takes a class through a year."""

import json

from cli.admin.member_groups import group
from cli.client.output import NOT_FOUND
from tests.cli.beside_node import invoke
from tests.node.node_fixture import running


async def test_a_class_is_filled_renamed_and_archived(tmp_path):
    async def run(*words, code=0):
        result = await invoke(group, [*words, "--data", str(node.data)])
        assert result.exit_code == code, result.output
        return json.loads(result.stdout) if "--json" in words else result.output

    async with running(tmp_path / "node") as node:
        await node.sign_up("ada"), await node.sign_up("bob")
        await run("create", "7a")
        await run("add", "7A", "ada", "nobody", code=NOT_FOUND)
        assert await run("members", "7a", "--json") == []
        await run("add", "7a", "@ada", "--leader")
        await run("add", "7a", "ada", "bob")
        assert [person["leader"] for person in await run("members", "7a", "--json")] == [True, False]
        await run("remove", "7a", "bob")
        assert "bob" not in await run("members", "7a")
        assert "never becomes more open" in await run("set", "7a", "--joining", "open", code=1)
        await run("rename", "7a", "8a")
        await run("archive", "8a")
        await run("create", "8a")
        await run("delete", "8a", "--yes")
        assert "8a" in await run("list", "--archived")
        await run("archive", "8a", "--undo")
        assert [(entry["name"], entry["member_count"]) for entry in await run("list", "--json")] == [
            ("8a", 1)
        ]
        await run("makers", "members")
        assert await run("makers", "--json") == {"makers": "members"}
