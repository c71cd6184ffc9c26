"""Members choose in their settings; admins and operators see the progress."""

import json

import trio

from tests.node.features.picture_search.progress import CHOICE, STATUS, status_with
from tests.node.features.site.test_admin_api import admin_of
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor


async def test_a_member_opts_out_and_in_without_scripts(node):
    ada = await node.sign_up("ada")
    assert await ada.call("GET", CHOICE) == {"allowed": True}
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        for fields in ({}, {"picture_search": "on"}):
            assert (await visitor.send("/settings", "/settings/picture-search", **fields)).is_redirect
            assert await ada.call("GET", CHOICE) == {"allowed": bool(fields)}
            assert ('name="picture_search" checked' in (await visitor.get("/settings")).text) == bool(fields)
        assert (await visitor.http.get("/admin/picture-search")).is_client_error
    assert (await ada.ask("GET", STATUS)).status_code == 403
    assert (await node.http.put(CHOICE, json={"allowed": False})).status_code == 401


async def test_the_page_and_the_command_show_the_progress(data, command, install_in):
    async with running(data) as node, Visitor(node) as visitor:
        await (await admin_of(node)).post_photo()
        await visitor.sign_in("root")
        page = (await visitor.get("/admin/picture-search")).text
        printed = (await trio.to_thread.run_sync(command, "status")).stdout
        for text in (page, printed):
            assert "picture-search install" in text and "0 of 1 photo" in text
        install_in(data)
        status = await status_with(node, state="complete")
        assert json.loads((await trio.to_thread.run_sync(command, "status", "--json")).stdout) == status
        assert "1 of 1 photo indexed" in (await visitor.get("/admin/picture-search")).text
