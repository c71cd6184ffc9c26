"""What people do reaches others as live events and on their devices by the rule that lists follow."""

import pytest

from cluster.partition.commands import Refused
from node.features.accounts.commands import UpdateProfile
from node.features.accounts.push_subscription_commands import PushSubscription
from node.features.blocks.commands import BlockUser
from node.features.follows.commands import Follow, Unfollow
from node.features.follows.mute_commands import MuteUser
from node.features.messages.commands import OpenConversation, SendMessage
from node.features.messages.group_commands import CreateGroup
from node.features.notifications.push_news import find_news
from node.features.notifications.setting_commands import NotificationSettings
from node.features.posts.commands import Created
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like
from node.features.stories.commands import CreateStory, ReactToStory
from node.social.conversation_rows import pair_id
from tests.node.social.moderation_fixture import decide

MESSAGES = ["message", "message"]  # from the person, and in a group
ALL = ["like", "comment", "notification", "notification", *MESSAGES, "post"]
SILENT = NotificationSettings(off=("likes", "follows", "stories"))  # a device gets five at once


@pytest.mark.parametrize(
    ("relation", "events", "pushed"),
    [
        ("friend", ALL, ["comment", "mention", *MESSAGES]),
        ("private", ALL, ["comment", "mention", *MESSAGES]),
        ("muted", MESSAGES, []),
        ("blocked", [], []),
        ("blocking", [], []),
        ("limited", MESSAGES, MESSAGES),
    ],
)
async def test_a_relation_decides_what_arrives(autojump_clock, site, relation, events, pushed):
    network, node = site.network, await site.node()
    vic, one, friend = (site.sign_up(name) for name in ("vic", "one", "friend"))
    for author, viewer in ((vic, one), (one, vic), (vic, friend), (friend, vic), (friend, one)):
        await site.run(author, Follow(author, viewer))
    own, other = network.post(vic), network.post(friend)
    command = CreateStory(vic, network.ready_medium(vic), "", "followers", None)
    story = network.run(vic, command, Created).post
    group = network.run(friend, CreateGroup(friend, (vic, one), "", 0), int)
    await site.run(one, OpenConversation(one, vic, 0))
    match relation:
        case "private":
            await site.run(one, UpdateProfile(one, private=True))
        case "muted":
            await site.run(vic, MuteUser(vic, one))
        case "blocked":
            await site.run(vic, BlockUser(vic, one))
        case "blocking":
            await site.run(one, BlockUser(one, vic))
        case "limited":
            await site.run(one, Unfollow(one, vic))
            decide(network, one, "limit", ("user", one))
            network.settle()
    client = await site.listen(node, vic)
    device = PushSubscription("https://push.example/1", b"", b"", "en", network.now)
    network.now += 1000
    for home, deed in (
        (own, Like(one, own)),
        (own, AddComment(one, own, "Oh")),
        (other, AddComment(one, other, "Look!", mentions=(vic,))),
        (story, ReactToStory(one, story, "🔥")),
        (pair_id(one, vic), SendMessage(one, pair_id(one, vic), "Hello")),
        (group, SendMessage(one, group, "Hello")),
    ):
        try:
            await site.run(home, deed)
        except Refused:
            assert relation in ("blocked", "blocking")
    network.post(one)
    await site.run(friend, Follow(friend, one))  # changes nothing, but delivers the post
    assert client.names == events
    assert all(event["silent"] is (relation == "muted") for name, event in client.events if name == "message")
    news = find_news(network.rows, vic, device, SILENT, network.now)
    assert [found.kind for found in news if found.by == one] == pushed
