"""Events about messages reach the members of a conversation, and only those who may see them."""

from node.features.blocks.commands import BlockUser
from node.features.follows.commands import Follow
from node.features.follows.mute_commands import MuteUser
from node.features.messages.commands import (
    ArrangeConversation,
    DeleteMessage,
    MarkRead,
    OpenConversation,
    SendMessage,
    SetMessaging,
)
from node.features.messages.group_commands import AddMembers, CreateGroup
from node.features.messages.mark_commands import EditMessage, MarkMessage
from node.social.conversation_rows import pair_id


async def test_members_learn_of_messages_and_of_what_was_read(autojump_clock, site):
    ann, bob, cat = (site.sign_up(name) for name in ("ann", "bob", "cat"))
    node = await site.node()
    await site.run(ann, Follow(ann, bob))
    await site.run(ann, OpenConversation(ann, bob, 0))
    talk = pair_id(ann, bob)
    of_ann, of_bob, of_cat = [await site.listen(node, user) for user in (ann, bob, cat)]
    await site.run(talk, SendMessage(ann, talk, "Hello"))
    await site.run(talk, MarkRead(bob, talk, 0))
    assert of_ann.names == of_bob.names == ["message", "messages_read"] and of_cat.names == []
    event = of_bob.events[0][1]
    assert (event["conversation_id"], event["text"], event["silent"]) == (str(talk), "Hello", False)
    await site.run(talk, ArrangeConversation(bob, talk, muted_until_ms=1 << 50))
    await site.run(bob, SetMessaging(bob, True))
    await site.run(talk, SendMessage(ann, talk, "Hello again"))
    await site.run(talk, MarkRead(bob, talk, 0))
    assert of_bob.events[3][1]["silent"] and of_bob.names[-1] == "messages_read"
    assert of_bob.names[2] == "conversation"
    assert of_ann.names[2:] == ["message"]  # bob hides what he has read, and that he has muted her
    last = of_ann.last_id
    message = int(of_bob.events[3][1]["message_id"])
    await site.run(talk, DeleteMessage(ann, talk, message, True))
    assert of_bob.names[-1] == "message_deleted"
    await site.run(bob, BlockUser(bob, ann))
    assert (await site.listen(node, ann, last)).names == []


async def test_nobody_learns_what_blocked_people_in_a_group_have_read(autojump_clock, site):
    ann, bob = site.sign_up("ann"), site.sign_up("bob")
    node = await site.node()
    group = site.network.run(ann, CreateGroup(ann, (bob,), "Family", 0), int)
    await site.run(group, ArrangeConversation(bob, group, accepts=True))
    await site.run(ann, BlockUser(ann, bob))
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    await site.run(group, MarkRead(bob, group, 0))
    assert of_ann.names == [] and of_bob.names == ["messages_read"]


async def test_a_new_member_does_not_learn_of_changes_to_an_earlier_message(autojump_clock, site):
    ann, bob, cat = (site.sign_up(name) for name in ("ann", "bob", "cat"))
    node = await site.node()
    group = site.network.run(ann, CreateGroup(ann, (bob,), "Family", 0), int)
    await site.run(group, ArrangeConversation(bob, group, accepts=True))
    of_bob = await site.listen(node, bob)
    await site.run(group, SendMessage(ann, group, "Shall we ask Cat?"))
    message = int(of_bob.events[-1][1]["message_id"])
    await site.run(ann, AddMembers(ann, group, (cat,), 0))
    of_cat = await site.listen(node, cat)
    of_bob.events.clear()
    await site.run(group, EditMessage(ann, group, message, "Shall we ask her?"))
    await site.run(group, MarkMessage(bob, group, message, is_liked=True))
    await site.run(group, DeleteMessage(ann, group, message, True))
    assert (of_bob.names, of_cat.names) == (["conversation", "conversation", "message_deleted"], [])


async def test_nobody_learns_of_the_edits_and_likes_of_blocked_people_in_a_group(autojump_clock, site):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    group = site.network.run(ann, CreateGroup(ann, (bob,), "Family", 0), int)
    await site.run(ann, BlockUser(ann, bob))
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    await site.run(group, SendMessage(bob, group, "Hello"))
    await site.run(group, EditMessage(bob, group, int(of_bob.events[-1][1]["message_id"]), "Hello?"))
    assert (of_ann.names, of_bob.names) == ([], ["message", "conversation"])
    await site.run(group, SendMessage(ann, group, "Good morning"))
    await site.run(group, MarkMessage(bob, group, int(of_ann.events[-1][1]["message_id"]), is_liked=True))
    assert of_ann.names == ["message"]


async def test_messages_of_muted_people_arrive_without_a_sound(autojump_clock, site):
    ann, bob = site.sign_up("ann"), site.sign_up("bob")
    node = await site.node()
    await site.run(ann, Follow(ann, bob))
    await site.run(ann, OpenConversation(ann, bob, 0))
    talk = pair_id(ann, bob)
    await site.run(bob, MuteUser(bob, ann))
    of_bob = await site.listen(node, bob)
    await site.run(talk, SendMessage(ann, talk, "Hello"))
    assert [(name, event["silent"]) for name, event in of_bob.events] == [("message", True)]


async def test_strangers_are_silent_and_learn_nothing(autojump_clock, site):
    ann, bob = site.sign_up("ann"), site.sign_up("bob")
    node = await site.node()
    await site.run(ann, OpenConversation(ann, bob, 0))
    talk = pair_id(ann, bob)
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    await site.run(talk, SendMessage(ann, talk, "Hello"))
    await site.run(talk, MarkRead(bob, talk, 0))
    assert of_bob.events[0][1]["silent"] and of_bob.names == ["message", "messages_read"]
    assert of_ann.names == ["message"]
    await site.run(talk, ArrangeConversation(bob, talk, accepts=False))
    await site.run(talk, SendMessage(ann, talk, "Hello?"))
    assert of_bob.names == ["message", "messages_read"]
    assert of_ann.names == ["message", "message"]


async def test_others_learn_that_a_member_accepts_but_not_that_they_clear(autojump_clock, site):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    await site.run(ann, OpenConversation(ann, bob, 0))
    talk = pair_id(ann, bob)
    await site.run(talk, SendMessage(ann, talk, "Hello"))
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    before = of_ann.last_id
    await site.run(talk, ArrangeConversation(bob, talk, clears=True))
    assert (of_ann.names, of_bob.names) == ([], ["conversation"])
    assert (await site.listen(node, ann, before)).names == []
    await site.run(talk, ArrangeConversation(bob, talk, accepts=True))
    assert of_ann.names == ["conversation"]
