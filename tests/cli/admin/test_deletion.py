"""`heliograph account delete` first says what goes and what stays."""

import pytest

from cli.admin.accounts import account
from tests.cli.beside_node import invoke
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.member_groups.groups import code_of, new_event, new_group
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_a_deletion_says_what_goes_and_what_stays_and_needs_only_yes(tmp_path):
    async def delete(*words, code=0):
        arguments = ["delete", *words, "--data", str(node.data)]
        result = await invoke(account, arguments)
        assert result.exit_code == code and not result.stdout, result.output
        return result.stderr.splitlines()

    async with running(tmp_path / "node") as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        group = await new_group(node, bob, ada)
        staying, going = await new_album(ada, group_id=group.id), await new_album(ada)
        await new_event(ada)
        await send(ada, going, 1)
        await offer(node, await link_to(ada, staying, may_add=True), 2)
        await decide(ada, staying, "accept", await waiting(ada, staying))
        preview = [
            "deleted: the profile, messages, contest entries, likes and comments; "
            "photos: 1, albums: 1, events: 1",
            "kept without descriptions, until somebody takes them over: guest photos: 1, albums: 1",
            "instead, the owner can hand these over, or you can run: account retire ada",
        ]

        refusal = await delete("ada", code=2)
        assert refusal[:3] == preview and "use --yes" in refusal[-1]
        assert await code_of(ada, "GET", going) is None

        assert await delete("ada", "--yes") == [*preview, "ada is deleted; its content is being deleted"]
        await node.settled()
        assert await code_of(bob, "GET", going) == "not_found" and len(await ids(bob, staying)) == 1

        await node.sign_up("eve")
        assert (await delete("eve", "--yes"))[:-1] == [
            "deleted: the profile, messages, contest entries, likes and comments"
        ]
