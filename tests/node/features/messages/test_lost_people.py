"""What remains of deleted and blocked people in conversations."""

import pytest

from node.features.deletion.commands import DeleteAccount
from node.features.messages.commands import ArrangeConversation, OpenConversation
from node.social.conversation_rows import CONVERSATIONS, MEMBERSHIPS, ConversationKey
from tests.node.features.answers import problem
from tests.node.features.messages.test_api import befriend
from tests.node.features.messages.test_commands import send, talk, texts
from tests.node.node_fixture import PASSWORD, picture
from tests.node.web.visitors import Visitor
from tests.upgrade.histories.test_rare_federation import store_actor


async def write(user, other, text, **fields):
    sent = await user.call("POST", f"/v1/users/{other.id}/messages", json={"text": text, **fields})
    return sent["conversation_id"]


async def conversations(user):
    await user.node.settled()
    return (await user.call("GET", "/v1/conversations"))["conversations"]


def test_a_conversation_outlives_one_of_two_accounts_while_it_has_messages(network, ann, bob, cat):
    answered, unanswered = talk(network, ann, bob), talk(network, ann, cat)
    for sender, conversation in ((ann, answered), (bob, answered), (ann, unanswered)):
        send(network, sender, conversation, f"From {sender}")
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert texts(network, bob, answered) == [f"From {bob}"]
    assert not CONVERSATIONS.has(network.rows, ConversationKey(unanswered))
    network.run(answered, ArrangeConversation(bob, answered, clears=True))
    network.settle()
    assert not CONVERSATIONS.has(network.rows, ConversationKey(answered))


def test_nothing_stays_for_a_partner_on_another_server(network, ann):
    sam = store_actor(network)
    conversation = network.run(sam, OpenConversation(sam, ann, 0), int)
    network.settle()
    send(network, sam, conversation)
    network.run(ann, DeleteAccount(ann))
    network.settle()
    assert not CONVERSATIONS.has(network.rows, ConversationKey(conversation))
    assert not any(MEMBERSHIPS.scan(network.rows, sam))


@pytest.mark.slow
@pytest.mark.parametrize("is_blocked", [False, True])
async def test_the_partner_of_a_deleted_account_keeps_what_they_wrote(node, is_blocked):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    await befriend(ada, bob)
    await befriend(ada, cem)
    conversation = await write(ada, bob, "From Ada")
    await write(bob, ada, "From Bob", media_ids=[await bob.upload(picture())])
    await write(ada, cem, "Unanswered")
    if is_blocked:
        await ada.call("POST", f"/v1/users/{bob.id}/block")
    await ada.call("POST", "/v1/users/me/delete", json={"password": PASSWORD})

    [kept], path = await conversations(bob), f"/v1/conversations/{conversation}"
    assert (kept["members"], kept["unread"], kept["last_message"]["text"]) == ([], 0, "From Bob")
    [message] = (await bob.call("GET", f"{path}/messages"))["messages"]
    assert (await node.http.get(message["photos"][0]["large_url"])).status_code == 200
    problem(await bob.ask("POST", f"{path}/messages", json={"text": "Hello?"}), 404, "not_found")
    assert await conversations(cem) == []
    async with Visitor(node) as browser:
        await browser.sign_in("bob")
        page = (await browser.get(f"/messages/{conversation}")).text
        assert "Former member" in page and "From Bob" in page and "From Ada" not in page
    await bob.call("DELETE", f"{path}/messages/{message['id']}?for=me")
    assert await conversations(bob) == []


@pytest.mark.slow
async def test_a_group_chat_has_nothing_of_a_blocked_person_and_counts_only_what_is_to_read(node):
    ada, bob, cem = [await node.sign_up(name) for name in ("ada", "bob", "cem")]
    await befriend(ada, cem)
    await befriend(bob, cem)
    group = await cem.call("POST", "/v1/conversations", json={"user_ids": [ada.id, bob.id]})
    path = f"/v1/conversations/{group['id']}"

    async def say(user, text):
        return (await user.call("POST", f"{path}/messages", json={"text": text}))["id"]

    await ada.call("POST", f"/v1/users/{bob.id}/block")
    await cem.call("PATCH", path, json={"name": "Crew"})
    await cem.call("DELETE", f"{path}/messages/{await say(cem, 'Oops')}")
    await node.settled()
    listed = await ada.call("GET", "/v1/conversations")
    assert listed["unread"] == listed["conversations"][0]["unread"] == 0
    await say(cem, "Hello")
    blocked = [await say(bob, f"Blocked {number}") for number in range(3)]

    [listed] = await conversations(ada)
    assert (listed["unread"], listed["last_message"]["text"]) == (1, "Hello")
    assert (await conversations(cem))[0]["unread"] == 3
    messages = (await ada.call("GET", f"{path}/messages"))["messages"]
    assert [message["user"]["username"] for message in messages] == ["cem"] * 4
    problem(await ada.ask("GET", f"{path}/messages/{blocked[0]}"), 404, "not_found")
