"""The notifications that apps know, with the ids of their events, which last and grow. Pure reads.

Apps show a direct message as a mention, so the newest messages are among them.
"""

import heapq
from collections import deque
from collections.abc import Callable, Iterator
from itertools import islice, takewhile
from typing import Final, NamedTuple

from node.features.messages.reads import (
    commented_item,
    conversations_of,
    is_visible,
    message_page,
    notifies_apps,
)
from node.features.notifications.marker_commands import markers_of
from node.features.notifications.reads import PRIVATE_REPLY, all_events, is_shown
from node.features.posts.reads import visible_users
from node.social.conversation_rows import DECLINED, pair_id
from node.social.keys import FollowerKey, FollowRequestKey, FollowRequestListKey
from node.social.records import FOLLOW_REQUEST_LIST, FOLLOW_REQUESTS, FOLLOWERS
from node.social.visibility import muted
from storage.ids import ID_MAX, time_of
from storage.rows import Reader

EVENTS_READ_MAX: Final = 5000  # for one page
CONVERSATIONS_READ_MAX: Final = 30  # the newest ones
MESSAGES_READ_MAX: Final = 20  # of each of them, for one page
TYPE_OF: Final = {  # by our kind; apps have no type for the other kinds
    **dict.fromkeys(("comment", "mention", "reply", "tag", "message", PRIVATE_REPLY), "mention"),
    **dict.fromkeys(("like", "comment_like"), "favourite"),
    "repost": "reblog",
    "follow": "follow",
    "request": "follow_request",
}


class Event(NamedTuple):
    id: int
    type: str
    user: int  # who acted
    post: int = 0
    comment: int = 0
    conversation: int = 0  # of a message, whose id is `comment` for a private reply, or that of the event


def events_page(
    rows: Reader, user: int, below: int, above: int, limit: int, is_wanted: Callable[[Event], bool],
    *, is_oldest_first: bool = False,
) -> list[Event]:  # fmt: skip
    """Return events between two ids, newest first: the newest ones, or those directly above `above`."""
    markers = markers_of(rows, user)
    above, dismissed = max(above, markers.cleared), frozenset(markers.dismissed)
    sources = (
        _notifications(rows, user, below, above),
        _requests(rows, user, below),
        _messages(rows, user, below, above),
    )
    merged = takewhile(lambda event: event.id > above, heapq.merge(*sources, reverse=True))
    events: Iterator[Event] = (
        event
        for event in islice(merged, EVENTS_READ_MAX)
        if event.type and event.user != user and event.id not in dismissed and is_wanted(event)
    )
    if is_oldest_first:
        events = reversed(deque(events))
    page: list[Event] = []
    while len(page) < limit and (batch := list(islice(events, limit))):
        known = visible_users(rows, user, {event.user for event in batch})
        page += [event for event in batch if event.user in known]
    return sorted(page[:limit], reverse=True)


def find_event(rows: Reader, user: int, event_id: int) -> Event | None:
    if not 0 < event_id < ID_MAX:
        return None
    return next(iter(events_page(rows, user, event_id + 1, event_id - 1, 1, lambda _: True)), None)


def follow_event_id(rows: Reader, author: int, follower: int) -> int:
    """Return the id of the event about a follow or a request for one; 0 if neither exists."""
    edge = FOLLOWERS.get(rows, FollowerKey(author, follower))
    request = edge or FOLLOW_REQUESTS.get(rows, FollowRequestKey(author, follower))
    return request.version if request else 0


def _notifications(rows: Reader, user: int, below: int, above: int) -> Iterator[Event]:
    """Those that are not shown have no type."""
    for event in all_events(rows, user, below, above):
        is_known = event.kind in TYPE_OF and is_shown(rows, user, event) is not None
        conversation = pair_id(user, event.user) if event.kind == PRIVATE_REPLY else 0
        type_ = TYPE_OF[event.kind] if is_known else ""
        yield Event(event.place, type_, event.user, event.post, event.subject, conversation)


def _requests(rows: Reader, user: int, below: int) -> Iterator[Event]:
    ends = FOLLOW_REQUEST_LIST.scan(rows, user, beyond=FollowRequestListKey(user, below))
    newest = list(islice(ends, EVENTS_READ_MAX // 5))
    return (Event(key.version, "follow_request", end.user) for key, end in newest)


def _messages(rows: Reader, user: int, below: int, above: int) -> Iterator[Event]:
    events: list[Event] = []
    for listed in conversations_of(rows, user)[:CONVERSATIONS_READ_MAX]:
        me, conversation = listed.me, listed.conversation
        if conversation.newest <= above:
            break
        if me.request_state == DECLINED or not is_visible(rows, user, conversation):
            continue
        events += [
            Event(message_id, "mention", message.sender, conversation=listed.id)
            for message_id, message in message_page(rows, listed, below, MESSAGES_READ_MAX).messages
            if not (message.gone or message.event or commented_item(rows, listed.id, message_id, message))
            and me.muted_until_ms <= time_of(message_id)
            and notifies_apps(rows, listed, message_id)
        ]
    silent = muted(rows, user, {event.user for event in events})
    events = [event for event in events if event.user not in silent]
    return iter(sorted(events, reverse=True))
