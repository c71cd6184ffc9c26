"""Notifications that name nobody show nobody."""

import re
from typing import get_args

import pytest

from node.features.notifications.push_news import TOPIC_OF
from node.features.notifications.reads import OF_OTHERS, Kind
from node.web.i18n import Catalogue
from tests.node.features.member_groups.groups import new_group, page_of


def kinds_of(kind):
    return {kind} if isinstance(kind, str) else {name for part in get_args(kind) for name in kinds_of(part)}


def test_exactly_the_kinds_with_an_actor_name_one():
    t, kinds = Catalogue().languages["en"], kinds_of(Kind)
    assert {kind for kind in kinds if "Ada" in t(f"did_{kind}", name="Ada")} == OF_OTHERS
    assert not (kinds - OF_OTHERS) & TOPIC_OF.keys()  # otherwise, their push messages would have an avatar


@pytest.mark.slow
async def test_the_reader_does_not_appear_as_the_actor(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await new_group(node, bob, ada), await bob.follow(ada)
    await node.settled()
    [items] = re.findall(r"<notification-list.*</ul>", (await page_of(ada, "/notifications")).text, re.DOTALL)
    assert "/@bob" in items and "/@ada" not in items and items.count('<span class="avatar') == 2
    notifications = (await ada.call("GET", "/v1/notifications"))["notifications"]
    assert {entry["type"]: (entry["impersonal"], entry["user"]["id"]) for entry in notifications} == {
        "membership_granted": (True, ada.id), "follow": (False, bob.id),
    }  # fmt: skip
    assert [entry["type"] for entry in await ada.call("GET", "/api/v1/notifications")] == ["follow"]
