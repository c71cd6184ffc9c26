"""Which events reach whom, and that a client that moves between nodes gets each of them once."""

import random

import pytest
import trio

from cluster.partition.commands import ForgetChanges
from node.features.accounts.commands import Suspend, UpdateProfile
from node.features.accounts.session_commands import EndSession
from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.close_friend_commands import AddCloseFriend
from node.features.follows.commands import Accept, Follow
from node.features.live_events import service as live_events
from node.features.live_events.post_counts import INTERVAL_S
from node.features.live_events.service import BEAT_S, BEATS_PER_ID
from node.features.moderation.removal_commands import RemovePost
from node.features.posts.choices import Choices
from node.features.posts.commands import EditPost
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like, Unlike
from storage.ids import partition_of

ANN, BOB = "ann", "bob"


@pytest.fixture
async def people(site):
    ann, bob = site.sign_up(ANN), site.sign_up(BOB)
    await site.run(ann, Follow(ann, bob))
    return ann, bob


async def test_followers_get_new_posts_and_the_author_likes_and_comments(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    post = site.network.post(ann)
    await site.run(post, Like(bob, post))
    await site.run(post, AddComment(bob, post, "oh"))
    await site.run(bob, Follow(bob, ann))
    site.network.delete(ann, post)
    await site.run(ann, Follow(ann, bob))  # changes nothing
    assert of_ann.names == ["post", "like", "comment", "post_removed"]
    assert of_bob.names == ["post", "follow", "post_removed"]
    assert of_ann.events[1][1]["like_count"] == 1 and of_ann.events[1][1]["user"]["username"] == BOB
    assert of_ann.events[2][1]["comment"]["text"] == "oh"


async def test_a_smaller_audience_is_told_only_to_those_who_lose_sight(autojump_clock, site, people):
    ann, bob = people
    friend = site.sign_up("friend")
    await site.run(ann, Follow(ann, friend))
    await site.run(ann, AddCloseFriend(ann, friend))
    node = await site.node()
    post = site.network.post(ann)
    await site.run(ann, Follow(ann, bob))  # changes nothing, but delivers the post
    of_bob, of_friend = await site.listen(node, bob), await site.listen(node, friend)
    for audience in ("followers", "close", "me", "close"):
        choices = Choices(audience=audience)
        await site.run(post, EditPost(ann, post, None, (), None, (), None, choices))
    assert of_bob.names == ["post_removed"]
    assert of_friend.names == ["post_removed"]


@pytest.mark.parametrize("audience", ["", "followers", "close", "me"])
async def test_the_end_of_a_post_is_told_only_to_those_who_could_see_it(
    autojump_clock, site, people, audience
):
    """Also if its row is deleted already."""
    ann, bob = people
    node = await site.node()
    made = site.network.photo(ann)
    choices = Choices(audience=audience)
    await site.run(ann, EditPost(ann, made.post, None, (), None, (), None, choices))
    site.network.make_ready(made.media[0])
    await site.run(ann, Follow(ann, bob))  # changes nothing, but delivers the post
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    last = of_bob.last_id
    site.network.delete(ann, made.post)
    await site.run(ann, Follow(ann, bob))  # changes nothing
    expected = ["post_removed"] if audience in ("", "followers") else []
    assert (of_ann.names, of_bob.names) == (["post_removed"], expected)
    assert (await site.listen(await site.node(), bob, last)).names == expected


async def test_access_is_checked_at_the_delivery(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    last = (await site.listen(node, ann)).last_id
    of_bob = (await site.listen(node, bob)).last_id
    post = site.network.post(ann)
    await site.run(post, Like(bob, post))
    await site.run(post, Unlike(bob, post))
    assert (await site.listen(node, ann, last)).names == ["post"]  # the like was withdrawn meanwhile
    await site.run(post, Like(bob, post))
    assert (await site.listen(node, ann, last)).names == ["post", "like"]
    await site.run(ann, BlockUser(ann, bob))
    assert (await site.listen(node, ann, last)).names == ["post"]
    assert (await site.listen(node, bob, of_bob)).names == []


async def test_private_accounts_get_requests_and_show_posts_to_followers_only(autojump_clock, site, people):
    ann, bob = people
    cem = site.sign_up("cem")
    await site.run(ann, UpdateProfile(ann, private=True))
    node = await site.node()
    of_ann, of_bob, of_cem = [await site.listen(node, user) for user in (ann, bob, cem)]
    await site.run(ann, Follow(ann, cem))
    site.network.post(ann)
    await trio.testing.wait_all_tasks_blocked()
    await site.run(ann, Accept(ann, cem))
    site.network.post(ann)
    await trio.testing.wait_all_tasks_blocked()
    assert of_ann.names == ["follow_request", "post", "follow", "post"]
    assert (of_bob.names, of_cem.names) == (["post"] * 2, ["notification", "post"])


async def test_authors_learn_at_once_that_a_post_was_removed(autojump_clock, site, people):
    ann, _ = people
    of_ann = await site.listen(await site.node(), ann)
    post = site.network.post(ann)
    await site.run(post, RemovePost(0, post, "Spam"))
    assert of_ann.names == ["post_removed", "notification"]
    assert of_ann.events[-1][1]["type"] == "removal" and of_ann.events[-1][1]["impersonal"]


async def test_a_stream_ends_with_its_session(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    first, second = await site.listen(node, ann), await site.listen(node, bob)
    await site.run(ann, EndSession(ann, site.sessions[ann]))
    post = site.network.post(ann)
    await trio.testing.wait_all_tasks_blocked()
    assert (first.is_open, first.names, second.names) == (False, [], ["post"])
    await site.run(bob, Suspend(bob))
    await trio.sleep(BEAT_S + 1)  # without an event, the next heartbeat notices it
    assert not second.is_open and node.statistics().streams == 0
    await site.run(post, DeleteAccount(ann))


async def test_followers_get_the_new_numbers_of_likes_together(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    post = site.network.post(ann)
    of_bob, of_cem = await site.listen(node, bob), await site.listen(node, site.sign_up("cem"))
    for number in range(5):
        await site.run(post, Like(site.sign_up(f"fan{number}"), post))
    await site.run(post, AddComment(bob, post, "oh"))
    await trio.sleep(INTERVAL_S + 1)
    assert of_bob.names == ["post", "counts"]
    assert of_bob.events[1][1] == {"post_id": str(post), "like_count": 5, "comment_count": 1}
    assert of_cem.events == []


async def test_clients_without_events_get_new_ids(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    client = await site.listen(node, bob)
    first = client.last_id
    await site.run(ann, UpdateProfile(ann, bio="new"))
    await trio.sleep((BEATS_PER_ID + 1) * (BEAT_S + 1))
    assert client.last_id != first and client.events == []


@pytest.mark.parametrize("kept", [0, 3, 1000])
@pytest.mark.parametrize("seed", range(3))
async def test_a_client_that_moves_between_nodes_gets_each_event_once(
    autojump_clock, site, people, kept, seed, monkeypatch
):
    """Nodes are behind each other, and remember more or fewer recent events."""
    monkeypatch.setattr(live_events, "KEPT_AT_START", 2)
    rng = random.Random(seed)
    ann, _ = people
    fans = [site.sign_up(f"fan{number}") for number in range(12)]
    nodes = [await site.node(lags=True) for _ in range(2)]
    for node in nodes:
        node._recent._kept_max = kept
    waiting = [[], []]
    site.network.on_changes = lambda records: [queue.extend(records) for queue in waiting]
    client = await site.listen(nodes[0], ann)
    posts, got, expected = [], [], []
    for _ in range(60):
        if not posts or rng.random() < 0.2:
            posts.append(site.network.post(ann))
            expected.append(str(posts[-1]))
        elif fans:
            fan = fans.pop()
            await site.run(posts[-1], Like(fan, posts[-1]))
            expected.append(str(fan))
        for queue, node in zip(waiting, nodes, strict=True):
            some = rng.randrange(len(queue) + 1)
            node.changed(queue[:some])
            del queue[:some]
        if rng.random() < 0.3:
            client.end()
            got += client.events
            client = await site.listen(rng.choice(nodes), ann, client.last_id)
    for queue, node in zip(waiting, nodes, strict=True):
        node.changed(queue)
    await trio.testing.wait_all_tasks_blocked()
    got += client.events
    found = [content["user"]["id"] if name == "like" else content["post_id"] for name, content in got]
    assert sorted(found) == sorted(expected)


async def test_whoever_was_away_for_too_long_is_told_to_reload(autojump_clock, site, people):
    ann, bob = people
    node = await site.node()
    old = (await site.listen(node, ann)).last_id
    assert (await site.listen(node, ann, "nonsense")).names == ["reload"]
    assert (await site.listen(node, ann, old[:-8] + "AAAAAAAA")).names == ["reload"]
    node._recent._kept_max = 0
    post = site.network.post(ann)
    await site.run(post, Like(bob, post))
    assert (await site.listen(node, ann, old)).names == ["post", "like"]
    partition = partition_of(ann)
    site.network.apply(partition, ForgetChanges(site.network.head(partition).stream_next))
    assert (await site.listen(node, ann, old)).names == ["reload"]


async def test_a_stopping_node_ends_its_streams(autojump_clock, site, people):
    node = await site.node()
    client = await site.listen(node, people[0])
    site.stopping.set()
    await trio.testing.wait_all_tasks_blocked()
    assert not client.is_open and not node.has_room
    assert node.statistics().slow_total == 0


async def test_clients_that_miss_an_event_in_an_outage_reload(site, people, autojump_clock):
    ann, bob = people
    cem = site.sign_up("cem")
    await site.run(ann, Follow(ann, cem))
    node = await site.node()
    of_ann, of_bob, of_cem = [await site.listen(node, user) for user in (ann, bob, cem)]
    before = of_bob.last_id
    site.unreachable.add(partition_of(bob))
    post = site.network.post(ann)
    await site.run(post, Like(cem, post))
    assert (of_ann.names, of_bob.names, of_cem.names) == (["post", "like"], [], ["post"])
    assert of_bob.last_id == before
    returned = await site.listen(node, bob, before)
    await trio.sleep(2 * BEAT_S)
    assert of_bob.names == returned.names == ["reload"] and of_bob.is_open
    assert "reload" not in of_ann.names + of_cem.names
    site.unreachable.clear()
    await trio.sleep(live_events.RELOAD_S)
    assert of_bob.names == returned.names == ["reload", "reload"]  # the first may have failed


async def test_records_that_cannot_be_read_are_delivered_when_they_can(site, people, autojump_clock):
    ann, bob = people
    node = await site.node(lags=True)
    of_bob = await site.listen(node, bob)
    site.unreachable.add(partition_of(ann))
    site.network.post(ann)
    node.installed(partition_of(ann))
    await trio.sleep(5)
    assert of_bob.names == []
    site.unreachable.clear()
    await trio.sleep(2)
    assert of_bob.names == ["post"]
