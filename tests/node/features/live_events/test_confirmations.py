"""Events wait for the rows of other partitions in which their node lags."""

import pytest
import trio

from node.features.blocks.commands import BlockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Follow
from node.features.live_events.confirmations import Confirmations, Unconfirmed
from node.features.live_events.event_types import EventType, View
from node.features.live_events.positions import Positions
from node.features.live_events.post_counts import INTERVAL_S
from node.features.live_events.recent_events import RecentEvent
from node.features.live_events.service import RELOAD_S
from node.features.messages.commands import MarkRead, OpenConversation, SendMessage, SetMessaging
from node.features.posts.comment_commands import AddComment, Added
from node.features.posts.like_commands import Like
from node.runtime.database import CURRENT_TIMEOUT_S
from node.social.conversation_rows import pair_id
from node.social.mark_rows import COMMENT_MARKS, CommentMarks, CommentMarksKey
from storage.ids import partition_of

PARTITION_OF_NEW = sum(b"new") % 256


async def catch_up(site):
    site.lagging.clear()
    await trio.sleep(0.1)


@pytest.mark.parametrize("is_connected", [True, False])
async def test_the_events_of_a_new_account_wait_for_its_row_in_order(autojump_clock, site, is_connected):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    post = site.network.post(ann)
    await trio.testing.wait_all_tasks_blocked()
    of_ann, of_bob = await site.listen(node, ann), await site.listen(node, bob)
    before = of_ann.last_id
    if not is_connected:
        of_ann.end()
    site.lag(PARTITION_OF_NEW)
    new = site.sign_up("new")
    await site.run(ann, Follow(ann, new))
    await site.run(post, Like(bob, post))
    await site.run(post, Like(new, post))
    await site.run(post, AddComment(new, post, "Oh"))
    await site.run(new, OpenConversation(new, ann, 0))
    await site.run(pair_id(new, ann), SendMessage(new, pair_id(new, ann), "Hello"))
    await site.run(bob, Follow(bob, ann))
    if not is_connected:
        of_ann = await site.listen(node, ann, before)
    assert (of_ann.names, of_ann.last_id, of_bob.names) == ([], before, ["follow"])
    await catch_up(site)
    await site.run(ann, Follow(ann, bob))
    names = [name for name in of_ann.names if name != "conversation"]
    assert names == ["follow", "like", "like", "comment", "message", "follow"]
    assert (await site.listen(node, ann, of_ann.last_id)).names == []


async def test_a_notification_waits_for_its_comment(autojump_clock, site):
    ann, bob, cem = (site.sign_up(name) for name in ("ann", "bob", "cem"))
    post, node = site.network.post(cem), await site.node()
    of_ann = await site.listen(node, ann)
    site.lag(partition_of(post))
    await site.run(post, AddComment(bob, post, "Look!", mentions=(ann,)))
    assert of_ann.names == []
    await catch_up(site)
    assert of_ann.names == ["notification"]


async def test_a_comment_waits_for_its_photos(autojump_clock, site):
    ann, bob, network = site.sign_up("ann"), site.sign_up("bob"), site.network
    post, node = network.post(ann), await site.node()
    of_ann = await site.listen(node, ann)
    site.lag(partition_of(bob))
    marks = CommentMarks(photos=(network.ready_medium(bob),))  # as for a reply from another server
    comment = network.run(post, AddComment(bob, post, "Look!"), Added).comment
    key = CommentMarksKey(post, comment).encode()
    network.rows.write({key: COMMENT_MARKS.codec.encode(key, marks)})
    await trio.testing.wait_all_tasks_blocked()
    await catch_up(site)
    assert [len(event["comment"]["photos"]) for _, event in of_ann.events] == [1]


@pytest.mark.parametrize("deed", ["block", "delete"])
async def test_what_is_hidden_meanwhile_stays_hidden(autojump_clock, site, deed):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    post = site.network.post(ann)
    await trio.testing.wait_all_tasks_blocked()
    of_ann = await site.listen(node, ann)
    site.lag(PARTITION_OF_NEW)
    new = site.sign_up("new")
    await site.run(post, Like(new, post))
    await site.run(ann, Follow(ann, bob))
    await site.run(new, BlockUser(new, ann) if deed == "block" else DeleteAccount(new))
    await catch_up(site)
    assert [(name, event["user"]["id"]) for name, event in of_ann.events] == [("follow", str(bob))]


async def test_a_pause_for_a_hidden_event_sends_no_bytes(autojump_clock, site):
    ann, node, written = site.sign_up("ann"), await site.node(), []
    (await site.listen(node, ann)).write = written.append
    site.lag(PARTITION_OF_NEW)
    new = site.sign_up("new")
    await site.run(ann, Follow(ann, new))
    await site.run(new, BlockUser(new, ann))
    await catch_up(site)
    assert written == []


@pytest.mark.parametrize("lags", [False, True])
async def test_a_hidden_read_receipt_sends_no_bytes(autojump_clock, site, lags):
    ann, bob, node, written = site.sign_up("ann"), site.sign_up("bob"), await site.node(), []
    pair = pair_id(ann, bob)
    await site.run(ann, Follow(ann, bob))
    await site.run(bob, SetMessaging(bob, hides_receipts=True))
    await site.run(ann, OpenConversation(ann, bob, 0))
    await site.run(pair, SendMessage(ann, pair, "Hello"))
    (await site.listen(node, ann)).write = written.append
    of_bob = await site.listen(node, bob)
    if lags:
        site.lag(partition_of(bob))
    await site.run(pair, MarkRead(bob, pair, 0))
    await trio.sleep(CURRENT_TIMEOUT_S + 0.1)
    assert written == [] and "messages_read" in of_bob.names


@pytest.mark.parametrize("is_connected", [True, False])
async def test_a_read_receipt_in_an_outage_causes_no_reload(autojump_clock, site, is_connected):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    pair = pair_id(ann, bob)
    await site.run(ann, OpenConversation(ann, bob, 0))
    await site.run(pair, SendMessage(ann, pair, "Hello"))
    of_ann = await site.listen(node, ann)
    if not is_connected:
        of_ann.end()
    site.unreachable.add(partition_of(bob))
    await site.run(pair, MarkRead(bob, pair, 0))
    if not is_connected:
        of_ann = await site.listen(node, ann, of_ann.last_id)
    await trio.sleep(2 * RELOAD_S)
    assert of_ann.is_open and of_ann.names == []


async def test_a_paused_stream_gets_counts_because_they_are_not_repeated(autojump_clock, site):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    post = site.network.post(ann)
    await trio.sleep(INTERVAL_S / 2)
    of_ann = await site.listen(node, ann)
    site.lag(PARTITION_OF_NEW)
    await site.run(ann, Follow(ann, site.sign_up("new")))
    await site.run(post, Like(bob, post))
    await trio.sleep(INTERVAL_S * 3 / 4)
    await catch_up(site)
    assert of_ann.names == ["counts", "follow", "like"]


async def test_a_stream_that_waits_for_a_reload_does_not_continue_after_its_pause(autojump_clock, site):
    ann, node = site.sign_up("ann"), await site.node()
    of_ann = await site.listen(node, ann)
    site.lag(PARTITION_OF_NEW)
    await site.run(ann, Follow(ann, site.sign_up("new")))
    node._hold_back([of_ann])
    await catch_up(site)
    await trio.sleep(RELOAD_S)
    assert of_ann.names == ["reload"]


async def test_a_pause_that_a_reload_has_ended_repeats_no_events(autojump_clock, site):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    of_ann = await site.listen(node, ann)
    site.lag(PARTITION_OF_NEW)
    site.lag(sum(b"newer") % 256)
    await site.run(ann, Follow(ann, site.sign_up("new")))
    node._tell_to_reload(of_ann)
    await site.run(ann, Follow(ann, bob))
    await site.run(ann, Follow(ann, site.sign_up("newer")))
    del site.lagging[PARTITION_OF_NEW]
    await trio.sleep(0.1)
    await catch_up(site)
    assert [event["user"]["username"] for _, event in of_ann.events[1:]] == ["bob", "newer"]


async def test_a_client_reloads_if_the_lag_lasts(autojump_clock, site):
    ann, bob, node = site.sign_up("ann"), site.sign_up("bob"), await site.node()
    of_ann = await site.listen(node, ann)
    site.lag(PARTITION_OF_NEW)
    await site.run(ann, Follow(ann, site.sign_up("new")))
    await trio.sleep(CURRENT_TIMEOUT_S + 0.1)
    await site.run(ann, Follow(ann, bob))
    assert of_ann.names == ["reload", "follow"]
    site.lagging.clear()
    await trio.sleep(RELOAD_S)
    assert of_ann.names == ["reload", "follow", "reload"]


async def test_a_confirmation_says_nothing_about_rows_that_were_opened_before():
    async def require_current(*_partitions):
        pass

    kind = EventType("follow", object, None, lambda view, *_: view.rows.get(b"\0\2 of a new account"))
    event, confirmations = RecentEvent(1, 1, 1, kind, None), Confirmations(require_current)
    older = View({}, lambda *_: None, confirmations=confirmations.count)
    await confirmations.confirm({2}, Positions([2, 2, 2]))
    with pytest.raises(Unconfirmed):
        confirmations.content(older, event, 7)
    assert confirmations.content(older._replace(confirmations=confirmations.count), event, 7) is None
