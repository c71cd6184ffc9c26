"""Long lists of conversations give the answers of short ones, without reading all conversations."""

import msgspec
import pytest

from cluster.partition.commands import Deliver
from node.features.accounts.push_subscription_commands import PushSubscription
from node.features.archives.export import messages
from node.features.blocks.commands import BlockUser
from node.features.follows.mute_commands import MuteUser
from node.features.messages import commands, list_commands, reads
from node.features.messages.commands import ArrangeConversation, MarkRead, OpenConversation
from node.features.messages.group_commands import AddMembers, CreateGroup, RemoveMember
from node.features.notifications import push_news
from node.features.notifications.setting_commands import NotificationSettings
from node.runtime.derived_values import Recorder
from node.social.conversation_rows import FOREVER_MS, LISTED_MAX, LONG_LISTS, ConversationKey, LongListKey
from tests.node.features.member_groups.groups import change_privacy_and_delete
from tests.node.features.messages.test_commands import count_unread, group_of, listed, send, talk
from tests.node.social import social_fixture
from tests.node.social.social_fixture import refused


@pytest.fixture
def low_bounds(monkeypatch):
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", 2)
    monkeypatch.setattr(list_commands, "PLACES_AT_ONCE", 2)


def paged(rows, user, after=None):
    page = reads.conversation_page(rows, user, after, 2)
    return [entry.id for entry in page.conversations] + (paged(rows, user, page.after) if page.after else [])


def test_a_list_is_complete_in_each_step_of_its_upgrade(network, ann, bob, cat, low_bounds, monkeypatch):
    monkeypatch.setattr(social_fixture, "Deliver", lambda now, _, *rest: Deliver(now, network.level, *rest))
    network.level = 12
    groups = [group_of(network, bob, ann) for _ in range(5)]
    for group in groups:
        send(network, bob, group)
    assert not LONG_LISTS.has(network.rows, LongListKey(ann))
    network.level = 13
    network.run(ann, OpenConversation(ann, cat, 0))
    while network.working_partitions() or network.pending_pairs():
        if network.working_partitions():
            network.continue_work(network.working_partitions()[0])
        else:
            network.deliver(network.pending_pairs()[0])
        assert paged(network.rows, ann) == groups[::-1]
        assert count_unread(network.rows, ann, network.now, 99) == 5
    assert LONG_LISTS.get(network.rows, LongListKey(ann)).is_complete


def test_a_page_and_the_unread_count_read_few_conversations(network, ann, bob):
    talk(network, ann, bob)
    groups = [network.run(ann, CreateGroup(ann, (bob,), "", 0)) for _ in range(list_commands.LONG_LIST_MIN)]
    network.settle()
    send(network, bob, groups[0])
    network.run(groups[-1], RemoveMember(ann, groups[-1], ann))
    network.settle()
    rows = Recorder(network.rows)
    page = reads.conversation_page(rows, ann, None, 2).conversations
    assert [entry.id for entry in page] == [groups[0], groups[-2]]
    assert count_unread(rows, ann, network.now, 99) == 1
    assert sum(ConversationKey(group).encode() in rows.keys for group in groups) == 3
    network.run(groups[0], MarkRead(ann, groups[0], 0))
    assert count_unread(network.rows, ann, network.now, 99) == 0
    assert listed(network, ann)[0] == (groups[0], 0)


def pushed(network, user, device):
    news = push_news.find_news(network.rows, user, device, NotificationSettings(), network.now)
    return [item for item in news if item.conversation]


def new_device(network):
    device = PushSubscription("https://push.example/1", b"", b"", "en", network.now)
    network.now += 1000
    return device


@pytest.mark.parametrize("silence", [MuteUser, BlockUser])
def test_a_message_is_unread_behind_those_of_a_silenced_member(network, ann, bob, cat, monkeypatch, silence):
    monkeypatch.setattr(reads, "NEWEST_READ", 2)
    talk(network, ann, cat)
    group, device = group_of(network, ann, bob, cat), new_device(network)
    network.run(ann, silence(ann, cat))
    send(network, bob, group, "See you at six?")
    for _ in range(5):
        send(network, cat, group)
    network.settle()
    assert count_unread(network.rows, ann, network.now, 99) == 1
    assert [item.text for item in pushed(network, ann, device)] == ["See you at six?"]


def test_a_list_shares_its_search_behind_silenced_members(network, ann, bob, monkeypatch):
    monkeypatch.setattr(reads, "NEWEST_READ", 2)
    monkeypatch.setattr(reads, "SCANNED_MAX", 3)
    groups = [group_of(network, ann, bob) for _ in range(3)]
    network.run(ann, MuteUser(ann, bob))
    for group in groups * 10:
        send(network, bob, group)
    allowance = reads.Allowance()
    shown = [
        len([*reads.unread_messages(network.rows, ann, entry, allowance, of_muted=True)])
        for entry in reads.with_new_messages(network.rows, ann)
    ]
    assert shown == [5, 2, 2]


def test_a_request_shows_its_first_messages_however_long_the_group_is(network, ann, bob, cat, monkeypatch):
    monkeypatch.setattr(reads, "NEWEST_READ", 2)
    monkeypatch.setattr(reads, "SCANNED_MAX", 12)
    group, ids = group_of(network, bob, cat), []
    for number in range(60):
        network.now += number**4
        if number == 20:
            network.run(group, AddMembers(bob, group, (ann,), 0))
            network.settle()
        ids.append(send(network, bob, group))
    network.settle()
    rows, request, shown = network.rows, reads.find_conversation(network.rows, group, ann), ids[20:30]
    assert reads.last_message(rows, request)[0] == shown[-1]
    assert reads.unread_conversations(ann, 99, rows).requests
    assert [located.id for located in reads.readable_messages(rows, request)] == shown[::-1]
    assert [located.id for located in reads.readable_messages(rows, request, are_later=True)] == shown
    assert [id for id, _ in reads.message_page(rows, request, None, 10).messages] == shown[::-1]
    assert reads.notifies_apps(rows, request, shown[0])


def test_muted_conversations_do_not_crowd_out_a_push(network, ann, bob, monkeypatch):
    monkeypatch.setattr(push_news, "MESSAGES_MAX", 1)
    groups, device = [group_of(network, ann, bob) for _ in range(3)], new_device(network)
    for group in groups[1:]:
        network.run(group, ArrangeConversation(ann, group, muted_until_ms=FOREVER_MS))
    for group in groups:
        network.now += 1000
        send(network, bob, group)
    [news] = pushed(network, ann, device)
    assert push_news.sent_messages(network.rows, ann, device, [news]) == ((groups[0], news.number),)


def test_a_declined_request_takes_no_place_among_the_pushed_ones(network, ann):
    eve = network.sign_up("eve")
    request = network.run(eve, OpenConversation(eve, ann, 0), int)
    network.settle()
    send(network, eve, request)
    network.run(request, ArrangeConversation(ann, request, accepts=False))
    send(network, eve, request)
    device = msgspec.structs.replace(new_device(network), messages=((request, 1),))
    assert push_news.sent_messages(network.rows, ann, device, []) == ()


def test_the_group_of_some_people_is_found_without_reading_the_others(network, ann, bob, cat, low_bounds):
    talk(network, ann, cat)
    wanted = group_of(network, ann, bob, cat)
    others = [group_of(network, ann, bob) for _ in range(3)]
    rows = Recorder(network.rows)
    assert reads.group_with(rows, ann, [bob, cat]) == wanted
    assert not any(ConversationKey(group).encode() in rows.keys for group in others)
    assert reads.group_with(rows, ann, [bob, network.sign_up("dan")]) is None


def test_invisible_conversations_take_no_room(network, ann, bob, cat, monkeypatch, low_bounds):
    monkeypatch.setattr(reads, "LISTED_MAX", 1)
    monkeypatch.setattr(commands, "MEMBERSHIPS_MAX", 1)
    dan = network.sign_up("dan")
    send(network, bob, talk(network, ann, bob))
    send(network, cat, cleared := talk(network, ann, cat))
    network.run(ann, BlockUser(ann, bob))
    network.settle()
    refused("conflict", reads.check_room, network.rows, ann, dan, network.now, is_group=False)
    network.run(cleared, ArrangeConversation(ann, cleared, clears=True))
    reads.check_room(network.rows, ann, dan, network.now, is_group=False)


def test_only_active_groups_count_against_the_person_who_made_them(network, ann, bob, monkeypatch):
    monkeypatch.setattr(reads, "ADDED_MAX", 1)
    group_of(network, bob, ann)
    refused("conflict", reads.check_room, network.rows, ann, bob, network.now, is_group=True)
    reads.check_room(network.rows, ann, bob, network.now + reads.ACTIVE_MS, is_group=True)


@pytest.mark.slow
def test_an_account_with_a_full_list_can_be_archived_and_deleted(network, ann, bob):
    talk(network, ann, bob)
    for _ in range(LISTED_MAX):
        send(network, ann, network.run(ann, CreateGroup(ann, (bob,), "", 0)))
    network.settle()
    refused("conflict", reads.check_room, network.rows, ann, ann, network.now, is_group=False)
    assert len(list(messages(network.rows, ann))) >= LISTED_MAX
    for user in (bob, ann):
        change_privacy_and_delete(network, user)


@pytest.mark.slow
async def test_a_long_list_shows_what_its_user_did_at_once(node, low_bounds):
    ada, *others = [await node.sign_up(name) for name in ("ada", "ben", "cyd", "dan")]
    ids = []
    for other in others:
        await ada.follow(other)
        sent = await other.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Hello"})
        ids.append(sent["conversation_id"])
    await node.settled()
    assert (await ada.call("GET", "/v1/conversations"))["unread"] == 3
    await ada.call("POST", f"/v1/conversations/{ids[0]}/messages", json={"text": "Hi"})
    page = await ada.call("GET", "/v1/conversations")
    assert [entry["id"] for entry in page["conversations"]] == [ids[0], ids[2], ids[1]]
    assert page["unread"] == 2
