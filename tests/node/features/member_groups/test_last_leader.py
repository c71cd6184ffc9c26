"""A group keeps a leader, or the admins learn that it has none."""

import pytest
import trio

from node.features.accounts.commands import Suspend
from node.features.member_groups.commands import AddToMemberGroup
from node.features.member_groups.reads import without_leader
from node.social import moderator_news
from tests.node.features.member_groups.groups import new_group
from tests.node.features.member_groups.test_commands import make
from tests.node.features.notifications.test_admin_alerts import sign_up_admin
from tests.node.social.social_fixture import refused
from tests.node.web.visitors import Visitor


def test_the_last_leader_names_another_one_first(network, ann, bob):
    group = make(network, ann, bob)
    step_down = AddToMemberGroup(ann, group, (ann,), False)
    refused("conflict", network.run, 0, step_down)
    for command in (AddToMemberGroup(ann, group, (bob,), True), step_down):
        network.run(0, command)
    assert not without_leader(network.rows, group)
    network.run(bob, Suspend(bob))
    network.settle()
    assert bob in moderator_news.waiting(network.rows, moderator_news.LEADERLESS)
    assert [group_id for group_id, _ in without_leader(network.rows, bob)] == [group]


async def alerts(node, admin):
    with trio.fail_after(30):
        while True:
            await node.settled()
            notifications = (await admin.call("GET", "/v1/notifications"))["notifications"]
            if texts := [each["text"] for each in notifications if each["type"] == "group_without_leader"]:
                return texts


@pytest.mark.slow
@pytest.mark.parametrize("way", ["retire", "suspend", "delete", "leave", "remove", "demote"])
async def test_admins_are_notified_of_a_group_without_a_leader(node, way):
    admin, ada, ben = await sign_up_admin(node, "root"), await node.sign_up("ada"), await node.sign_up("ben")
    shared, group = await new_group(node, ada, ben, name="Shared"), await new_group(node, ada, ben)
    await ada.call("POST", f"{shared.path}/members", json={"user_ids": [ben.id], "leader": True})
    if way == "leave":
        answer = await ada.ask("DELETE", f"{group.path}/members/{ada.id}")
    elif way == "remove":
        answer = await node.admin.delete(f"{group.path}/members/{ada.id}")
    elif way == "demote":
        answer = await node.admin.post(f"{group.path}/members", json={"user_ids": [ada.id], "leader": False})
    else:
        body = None if way == "retire" else {"reason": "Left"}
        answer = await node.admin.post(f"/v1/admin/accounts/{ada.id}/{way}", json=body)
    assert answer.is_success, answer.text
    assert await alerts(node, admin) == ["Wombats"]


@pytest.mark.slow
async def test_the_page_explains_the_refusal(node):
    ada = await node.sign_up("ada")
    page = f"/groups/{(await new_group(node, ada, await node.sign_up('ben'))).id}/members"
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        assert "last leader" in (await visitor.send(page, page, do="demote", user=ada.id)).text
