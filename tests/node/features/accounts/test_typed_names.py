"""Fields for people take usernames and full names."""

import pytest

from node.features.accounts import typed_names
from tests.node.features.member_groups.groups import new_group
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def named(node, username, display_name, **fields):
    user = await node.sign_up(username)
    await user.call("PATCH", "/v1/users/me", json={"display_name": display_name, **fields})
    return user


async def member_names(owner, group):
    return {
        member["user"]["username"] for member in (await owner.call("GET", f"{group.path}/members"))["members"]
    }


async def test_a_group_takes_a_pasted_list_of_real_names_and_usernames(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    for username, display_name in [("zoe", "Zoë Müller"), ("mia", "Mia Chen"), ("mia2", "Mia Chenery")]:
        await named(node, username, display_name)
    await node.sign_up("bob"), await node.sign_up("cy")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = f"/groups/{group.id}/members"
        sent = await browser.send(page, page, people="zoe  muller\r\nMia Chen;\tbob @cy,")
        assert sent.status_code == 303
    assert await member_names(ada, group) == {"ada", "zoe", "mia", "bob", "cy"}


async def test_a_name_that_can_mean_several_people_adds_nobody(node, monkeypatch):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    await named(node, "mia1", "Mia Chen"), await named(node, "mia2", "Mia Chen")
    await node.sign_up("bob"), await node.sign_up("cy"), await named(node, "impostor", "bob cy")
    await named(node, "lee1", "Lee"), await named(node, "leeann", "Leeann"), await named(node, "cyrus", "Cy")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = f"/groups/{group.id}/members"
        refusal = await browser.send(page, page, people="bob, Mia Chen")
        assert refusal.status_code == 422 and "such as @mia2, @mia1" in refusal.text
        assert "can mean several people" in (await browser.send(page, page, people="bob cy")).text
        assert "Not found: Bob Ada." in (await browser.send(page, page, people="Bob Ada")).text
        assert "such as @Cy, @cyrus" in (await browser.send(page, page, people="Cy")).text
        assert (await browser.send(page, page, people="\u0301")).status_code == 422
        monkeypatch.setattr(typed_names, "LIMIT_MAX", 1)
        monkeypatch.setattr(typed_names, "PAGES_MAX", 1)
        assert (await browser.send(page, page, people="Lee")).status_code == 422
    assert await member_names(ada, group) == {"ada", "bob"}


async def test_a_real_name_finds_only_those_whom_the_search_finds(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    await named(node, "hidden", "Pia Private", private=True)
    blocker, followed = await named(node, "blocker", "Bo Blocker"), await named(node, "friend", "Fay Friend")
    await blocker.call("POST", f"/v1/users/{ada.id}/block")
    await ada.follow(followed)
    await followed.call("PATCH", "/v1/users/me", json={"private": True})
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = f"/groups/{group.id}/members"
        refusal = await browser.send(
            page, page, people="Pia Private, Bo Blocker, @blocker, No Body, Fay Friend"
        )
        assert "Not found: Pia Private, Bo Blocker, @blocker, No Body." in refusal.text
        await browser.send(page, page, people="Fay Friend, hidden")
    assert await member_names(ada, group) == {"ada", "friend", "hidden"}


async def test_group_chats_and_close_friends_take_real_names(node):
    ada, mia = await node.sign_up("ada"), await named(node, "mia", "Mia Chen")
    await mia.follow(ada)
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        assert "New group chat" in (await browser.get("/messages/to")).text
        chat = await browser.send("/messages/new", "/messages/new", people="Mia Chen")
        assert "Mia Chen" in (await browser.get(chat.headers["location"])).text
        page = "/settings/close-friends"
        assert (await browser.send(page, page, do="add_friend", username="mia, ada")).status_code == 422
        await browser.send(page, page, do="add_friend", username="mia chen")
        assert "@mia" in (await browser.get(page)).text
