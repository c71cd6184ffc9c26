"""Actions that affect another person notify them."""

import re

import pytest

from tests.node.features.albums.test_pages import news
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_first_messages_groups_roles_and_decisions_are_told(node):
    ada, ben, cem = [await node.sign_up(name) for name in ("ada", "ben", "cem")]
    await cem.follow(ada)
    for user in (ben, ben, cem):
        await ada.call("POST", f"/v1/users/{user.id}/messages", json={"text": "Hello"})
    assert (await news(ben), await news(cem)) == (["message_request"], ["first_message"])
    listed = await ben.call("GET", "/v1/conversations")
    assert (listed["unread"], listed["unread_with_requests"]) == (0, 1)
    group = await ada.call("POST", "/v1/conversations", json={"user_ids": [ben.id, cem.id], "name": "All"})
    await node.settled()
    await ada.call("DELETE", f"/v1/conversations/{group['id']}/members/{cem.id}")
    assert (await news(cem))[:2] == ["group_removed", "group_added"]
    post = await ben.post_photo()
    await node.admin.post(f"/v1/admin/posts/{post['id']}/remove", json={"reason": "spam"})
    await node.settled()
    async with Visitor(node) as visitor:
        await visitor.sign_in("ben")
        html = (await visitor.get("/notifications")).text
        # The group has no message yet.
        assert re.search(r'data-place="messages">.*?<b class="asking">1<', html)
        assert 'class="link" href="/settings/decisions"' in html and "wants to send you a message" in html
        found = (await visitor.get("/messages/to?name=ce")).text
        assert "/messages/to/cem" in found and "/messages/to/ada" not in found
    account = f"/v1/admin/accounts/{cem.id}"
    assert (await node.admin.post(f"{account}/role", json={"role": "moderator"})).is_success
    assert (await node.admin.post(f"{account}/suspend", json={"reason": "spam"})).is_success
    assert (await node.admin.post(f"{account}/unsuspend")).is_success
    assert {"role_moderator", "unsuspended"} <= set(await news(await node.sign_in("cem")))
