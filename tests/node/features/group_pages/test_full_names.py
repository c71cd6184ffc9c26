"""Leaders add private accounts by their full names, and learn of no others."""

import pytest

from tests.node.features.sign_up.test_list_choices import send
from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.features.site.test_retirement import listed, new_group
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def private(node, username, name):
    user = await node.sign_up(username)
    await user.call("PATCH", "/v1/users/me", json={"display_name": name, "private": True})
    return user.id


async def led_group(node, name, leader_id, *member_ids):
    group = await new_group(node, name, leader_id, *member_ids)
    await node.admin.post(f"/v1/groups/{group}/members", json={"user_ids": [leader_id], "leader": True})
    return group


async def test_a_leader_adds_known_people_and_keeps_the_other_names(node):
    lea = await node.sign_up("lea")
    await node.sign_up("anna")
    await private(node, "hidden1", "Sam Stranger")
    twins = [await private(node, name, "Tom Twin") for name in ("hidden2", "hidden3")]
    await led_group(node, "7a", lea.id, await private(node, "star", "Anna Müller"), *twins)
    choir = await led_group(node, "Choir", lea.id)
    page = f"/groups/{choir}/members"
    async with Visitor(node) as leader:
        await leader.sign_in("lea")
        answer = await leader.send(
            page, page, people="Anna Muller\nSam Stranger\nTom Twin\nNo Body\nMeier, Anna"
        )
    assert "Not found: Sam Stranger, No Body, Meier." in answer.text and "several people" in answer.text
    assert ">Sam Stranger\nTom Twin\nNo Body\nMeier\nAnna</textarea>" in answer.text
    assert "1 person is in the group now" in answer.text
    assert not any(f"hidden{number}" in answer.text for number in (1, 2, 3))
    assert await listed(node, group_id=choir) == ["lea", "star"]


async def test_imported_people_are_known_unless_everybody_can_become_a_leader(node):
    lea = await node.sign_up("lea")
    (person,) = (await send(node, "Name\nPia Pupil\n", create=True))["people"]
    claim = {"username": person["username"], "password": PASSWORD, "invitation": person["url"]}
    tokens = (await node.http.post("/v1/users", json=claim)).json()
    headers = {"Authorization": f"Bearer {tokens['access_token']}"}
    assert (await node.http.patch("/v1/users/me", json={"private": True}, headers=headers)).is_success
    page = f"/groups/{await led_group(node, 'Choir', lea.id)}/members"
    async with Visitor(node) as leader, Visitor(node) as root:
        await leader.sign_in("lea")
        await admin_visitor(node, root)
        for makers, status in (("members", 422), ("admins", 303)):
            await root.send("/admin/groups", "/admin/groups", makers=makers)
            assert (await leader.send(page, page, people="Pia Pupil")).status_code == status
