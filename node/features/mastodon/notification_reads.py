"""The notifications that apps know, with the ids of their events, which last and grow. Pure reads.

Apps show a direct message as a mention, so messages are among them.
"""

import heapq
from collections.abc import Callable, Iterable, Iterator
from itertools import islice, takewhile
from typing import Final, NamedTuple

from node.features.messages.reads import (
    ACCEPTED_SECTIONS,
    REQUEST_SECTIONS,
    ConversationList,
    Listed,
    Located,
    commented_item,
    is_visible,
    locate_message,
    notifies_apps,
)
from node.features.notifications.marker_commands import markers_of
from node.features.notifications.reads import PRIVATE_REPLY, all_events, is_shown
from node.features.posts.reads import visible_users
from node.social.conversation_rows import MESSAGES_SENT, Message, MessageKey, pair_id
from node.social.keys import FollowerKey, FollowRequestKey, FollowRequestListKey
from node.social.records import FOLLOW_REQUEST_LIST, FOLLOW_REQUESTS, FOLLOWERS
from storage.ids import ID_MAX, time_of
from storage.rows import Reader

EVENTS_READ_MAX: Final = 1000  # in one step, with unwanted ones; the next step continues below them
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


class Events(NamedTuple):
    events: list[Event]  # newest first
    after: int | None  # the last id that was passed; None at the end


def events_page(
    rows: Reader, user: int, below: int, above: int, limit: int, is_wanted: Callable[[Event], bool]
) -> Events:
    """Return the newest events between two ids. The page may end short."""
    conversations = ConversationList(rows, user).entries(ACCEPTED_SECTIONS + REQUEST_SECTIONS, limit)
    return _page(rows, user, below, above, limit, is_wanted, _messages(rows, conversations, below, above))


def find_event(rows: Reader, user: int, event_id: int) -> Event | None:
    """Finds a new message also before a long list of conversations has followed it."""
    if not 0 < event_id < ID_MAX:
        return None
    located = locate_message(rows, user, event_id)
    messages = [_message_event(rows, located)] if located else []
    return next(iter(_page(rows, user, event_id + 1, event_id - 1, 1, lambda _: True, messages).events), None)


def _page(
    rows: Reader, user: int, below: int, above: int, limit: int, is_wanted: Callable[[Event], bool],
    messages: Iterable[Event],
) -> Events:  # fmt: skip
    markers = markers_of(rows, user)
    above, dismissed = max(above, markers.cleared), frozenset(markers.dismissed)
    sources = _notifications(rows, user, below, above), _requests(rows, user, below), messages
    merged = takewhile(lambda event: event.id > above, heapq.merge(*sources, reverse=True))
    page: list[Event] = []
    passed = 0
    while batch := list(islice(merged, limit)):
        wanted = [
            event
            for event in batch
            if event.type and event.user != user and event.id not in dismissed and is_wanted(event)
        ]
        known = visible_users(rows, user, {event.user for event in wanted}) if wanted else set()
        page += [event for event in wanted if event.user in known]
        passed += len(batch)
        if len(page) >= limit:
            return Events(page[:limit], page[limit - 1].id)
        if passed >= EVENTS_READ_MAX:
            return Events(page, batch[-1].id)
    return Events(page, None)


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
    return (Event(key.version, "follow_request", end.user) for key, end in ends)


def _messages(
    rows: Reader, conversations: Iterable[tuple[int, Listed]], below: int, above: int
) -> Iterator[Event]:
    """Merge the messages of conversations. Each one is opened when the merge reaches its position."""
    heads: list[tuple[int, Located, Iterator[tuple[MessageKey, Message]]]] = []  # by the negative id

    def advance(listed: Listed, scan: Iterator[tuple[MessageKey, Message]]) -> None:
        for key, message in islice(scan, 1):
            if message.number > listed.me.hidden:
                heapq.heappush(heads, (-key.message, Located(listed, key.message, message), scan))

    def newer_than(place: int) -> Iterator[Event]:
        while heads and -heads[0][0] > place:
            _, located, scan = heapq.heappop(heads)
            yield _message_event(rows, located)
            advance(located.listed, scan)

    for position, listed in takewhile(lambda entry: entry[0] > above, conversations):
        yield from newer_than(position)
        beyond = MessageKey(listed.id, min(below, position + 1))  # a stored position lags for a moment
        advance(listed, MESSAGES_SENT.scan(rows, listed.id, beyond=beyond))
    yield from newer_than(above)


def _message_event(rows: Reader, located: Located) -> Event:
    """The event has no type if the message does not notify the reader."""
    listed, message_id, message = located
    notifies = (
        not (message.gone or message.event or message.sender == listed.me.user)
        and listed.shows(message)
        and listed.me.muted_until_ms <= time_of(message_id)
        and is_visible(rows, listed.me.user, listed.conversation)
        and not commented_item(rows, listed.id, message_id, message)
        and notifies_apps(rows, listed, message_id)
    )
    return Event(message_id, "mention" if notifies else "", message.sender, conversation=listed.id)
