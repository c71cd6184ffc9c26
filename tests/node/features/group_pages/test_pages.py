"""The forms of groups work without scripts."""

import re

from tests.node.features.member_groups.groups import new_event, new_group
from tests.node.features.site.test_admin_api import admin_of
from tests.node.web.visitors import Visitor


async def test_a_leader_makes_fills_and_archives_a_group(node):
    await admin_of(node)
    bob_id = (await node.sign_up("bob")).id
    async with Visitor(node) as root, Visitor(node) as ada, Visitor(node) as bob:
        await root.sign_in("root"), await ada.sign_up("ada"), await bob.sign_in("bob")
        assert "/groups/new" not in (await ada.get("/groups")).text
        await ada.get("/groups/new", 403)
        await root.send("/admin/groups", "/admin/groups", makers="members")
        fields = {"name": "<i>7a", "joining": "on_request"}
        members = (await ada.send("/groups/new", "/groups/new", **fields)).headers["location"]
        page = members.removesuffix("/members")
        assert "Another group has this name" in (await bob.send("/groups/new", "/groups/new", **fields)).text
        await bob.send(page, members, do="join")
        assert "1 request" in (await ada.get(members)).text
        await ada.send(members, members, do="accept", user=bob_id)
        refusal = await ada.send(members, members, people="@root, nobody")
        assert "Not found: nobody" in refusal.text and ">nobody</textarea>" in refusal.text
        await ada.send(members, members, people="@ROOT;\r\nbob ")
        text = (await bob.get(members)).text
        assert "3 members" in text and "<i>7a" not in text and 'value="promote"' not in text
        await bob.get(f"{page}/edit", 403)
        await ada.send(members, members, do="promote", user=bob_id)
        await bob.send(f"{page}/edit", f"{page}/edit", **fields, archived="on")
        assert page in (await bob.get("/groups?archived=1")).text
        await root.send(f"{page}/edit", f"{page}/delete")
        await bob.get(page, 404)


async def test_forms_keep_an_archived_group_but_do_not_offer_it(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    audience, event = f"group:{group.id}", await new_event(ada, group_id=group.id)
    fields = {"title": "Trip", "audience": audience}
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        album = (await browser.send("/albums/new", "/albums/new", **fields)).headers["location"]
        assert (
            "“Wombats” see this album, also those who join later" in (await browser.get(f"{album}/add")).text
        )
        await ada.call("PATCH", group.path, json={"archived": True})
        for page, path in ((album, f"/v1{album}"), (event.removeprefix("/v1/booking"), event)):
            form = f"{page}/edit"
            assert re.search(f'"{audience}" (checked|selected)', (await browser.get(form)).text)
            assert (await browser.send(form, form, **fields)).status_code == 303
            assert (await ada.call("GET", path))["group_id"] == group.id
            await browser.send(form, form, title="Trip", audience="followers")
            assert (await ada.call("GET", path))["group_id"] is None
            refusal = await browser.send(form, form, **fields)
            assert "That group is archived" in refusal.text and audience not in refusal.text
