"""Finds what is new for a device: what its user may see now, has not read, and has not been sent. Pure."""

from collections.abc import Iterable, Iterator
from itertools import islice, takewhile
from typing import Final, NamedTuple

from node.features.accounts.push_subscription_commands import MESSAGES_MAX
from node.features.booking.reminder_commands import DAY_MS, REMINDER, reminded_event
from node.features.messages.reads import (
    NEWEST_READ,
    Allowance,
    Listed,
    commented_item,
    conversations_with_ids,
    is_visible,
    notifies_apps,
    unread_messages,
    with_new_messages,
)
from node.features.notifications.groups import entries, first_id, read_state
from node.features.notifications.reads import Notification, is_announced
from node.features.notifications.setting_commands import NotificationSettings
from node.features.posts.reads import visible_users
from node.social.conversation_rows import ACCEPTED, section_of, unread
from node.social.keys import FollowingKey
from node.social.people import NOBODY
from node.social.records import FOLLOW_REQUEST_LIST, FOLLOWING
from node.social.session_details import PushSubscription
from node.social.stored_notifications import REPLACING
from storage.ids import ID_MAX, time_of
from storage.rows import Reader

NEWS_MAX: Final = 5  # messages to a device at once; the list has the rest
REQUESTS_READ_MAX: Final = 20
OLD_MS: Final = 24 * 3600 * 1000  # after an outage, nobody wants older news on the screen
SOON_MS: Final = 1000  # so that several events at once are one message
GATHER_MS: Final = 5000  # for likes, reactions, followers and requests, which often come together
PATIENCE_MS: Final = 600_000  # between two messages that are only about these

TOPIC_OF: Final = {
    **dict.fromkeys(("message", "message_request"), "messages"),
    **dict.fromkeys(("mention", "share", "tag", "tag_request"), "mentions"),
    **dict.fromkeys(("comment", "reply", "private_reply"), "comments"),
    **dict.fromkeys(("follow", "request", "accepted"), "follows"),
    **dict.fromkeys(("story_reaction", "story_reply"), "stories"),
    **dict.fromkeys(("like", "comment_like", "repost"), "likes"),
}
SITE: Final = "site"  # the topic of everything else: decisions, archives
CAN_WAIT: Final = frozenset(
    {"album_photos", "guest_photos", "like", "comment_like", "repost", "follow", "request", "story_reaction"}
) | {"album_guest_photos", "seats_booked", "seats_returned"}


class News(NamedTuple):
    kind: str  # as in `TOPIC_OF`, or another kind of notification
    place: int  # the newest event; for messages, the id of the newest one
    by: int
    others: int = 0  # people besides `by`; for messages, the number of further ones
    post: int = 0
    text: str = ""
    label: str = ""  # the key of the text for a message without one, such as a photo
    conversation: int = 0
    number: int = 0  # of the newest message
    subject: int = 0  # the id of what it is about, such as an event with free seats
    until_ms: int = 0  # when it becomes obsolete; 0: never

    @property
    def topic(self) -> str:
        return TOPIC_OF.get(self.kind, SITE)

    @property
    def tag(self) -> str:
        """News with the same tag replace earlier ones on the device."""
        if self.conversation:
            return f"message-{self.conversation}"
        if self.kind == "comment":
            return f"comment-{self.post}"
        if self.kind == "like":
            return f"like-{self.post}"
        if self.kind == "story_reaction":
            return f"story_reaction-{self.subject}-{self.by}"
        if self.kind in REPLACING:
            return f"{self.kind}-{self.subject}-{self.by}"
        if self.kind == "request":  # it may have been taken back and sent again
            return f"request-{self.by}"
        return "follow" if self.kind == "follow" else f"{self.kind}-{self.place}"


def find_news(
    rows: Reader, user: int, device: PushSubscription, settings: NotificationSettings, now_ms: int
) -> list[News]:
    """Return the newest NEWS_MAX items, the oldest first."""
    since = first_id(now_ms - OLD_MS)
    beyond = max(since, device.up_to, read_state(rows, user).up_to)
    candidates = [*_notifications(rows, user, beyond, now_ms), *_requests(rows, user, beyond)]
    candidates += _messages(rows, user, device, now_ms)
    news = [candidate for candidate in candidates if _is_wanted(rows, user, settings, candidate)]
    return sorted(news, key=lambda item: item.place)[-NEWS_MAX:]


def due_ms(device: PushSubscription, news: Iterable[News]) -> int:
    """Return when a device should get this, if it is not claimed."""
    times = []
    for item in news:
        at = time_of(item.place)
        waits = item.kind in CAN_WAIT and device.app is None  # users of apps choose their alerts there
        times.append(max(at + GATHER_MS, device.sent_ms + PATIENCE_MS) if waits else at + SOON_MS)
    return max(device.due_ms, min(times))


def sent_messages(
    rows: Reader, user: int, device: PushSubscription, sent: Iterable[News]
) -> tuple[tuple[int, int], ...]:
    """Return the new value of `PushSubscription.messages`: without read or declined conversations."""
    numbers = {
        **dict(device.messages),
        **{item.conversation: item.number for item in sent if item.conversation},
    }
    return tuple(
        (listed.id, numbers[listed.id])
        for listed in conversations_with_ids(rows, user, numbers)
        if unread(listed.conversation, listed.me) and section_of(listed.conversation, listed.me) is not None
    )[:MESSAGES_MAX]


def _notifications(rows: Reader, user: int, beyond: int, now_ms: int) -> Iterator[News]:
    by_post: dict[int, tuple[Notification, set[int]]] = {}  # comments: the newest one, and who wrote them
    for entry in entries(rows, user, ID_MAX, beyond=beyond):
        newest = entry.newest
        if not entry.is_unread or newest.place <= beyond or not is_announced(rows, user, newest):
            continue
        if newest.kind == "first_message":  # the message itself is sent
            continue
        if newest.kind == REMINDER:  # quiet hours or an outage may have made it obsolete
            next_day = time_of(newest.place) // DAY_MS + 1
            if event := reminded_event(rows, newest.subject, user, next_day, now_ms):
                reminder = News(REMINDER, newest.place, user, text=newest.text, subject=newest.subject)
                yield reminder._replace(until_ms=event.terms.starts_ms)
        elif newest.kind == "comment":
            by_post.setdefault(newest.post, (newest, set()))[1].add(newest.user)
        else:
            kind, subject = newest.kind, newest.subject
            yield News(
                kind, newest.place, newest.user, entry.others, newest.post, newest.text, subject=subject
            )
    for post, (newest, people) in by_post.items():
        yield News(newest.kind, newest.place, newest.user, len(people) - 1, post, newest.text)


def _requests(rows: Reader, user: int, beyond: int) -> Iterator[News]:
    """Requests to follow the user, which are in a list of their own."""
    requests: list[tuple[int, int]] = []
    for key, end in FOLLOW_REQUEST_LIST.scan(rows, user):
        if key.version <= beyond or len(requests) == REQUESTS_READ_MAX:
            break
        requests.append((key.version, end.user))
    known = visible_users(rows, user, {by for _, by in requests}) if requests else set()
    return (News("request", place, by) for place, by in requests if by in known)


def _messages(rows: Reader, user: int, device: PushSubscription, now_ms: int) -> Iterator[News]:
    sent, allowance = dict(device.messages), Allowance()
    oldest_ms = max(device.made_ms, now_ms - OLD_MS)

    def may_notify(listed: Listed) -> bool:
        return (
            (listed.me.request_state == ACCEPTED or device.app is not None)  # browsers get "message_request"
            and listed.me.muted_until_ms <= now_ms
            and is_visible(rows, user, listed.conversation)
        )

    waiting = with_new_messages(rows, user)
    recent = takewhile(lambda listed: time_of(listed.conversation.newest) > oldest_ms, waiting)
    # Those that the device remembers keep their places, so that it has room to remember each new one.
    candidates = (listed for listed in recent if listed.id in sent or may_notify(listed))
    for listed in islice(candidates, MESSAGES_MAX):
        conversation, known = listed.conversation, sent.get(listed.id, 0)
        if conversation.number <= known or not may_notify(listed):
            continue
        new = [
            message
            for message in islice(unread_messages(rows, user, listed, allowance), NEWEST_READ)
            if not (message[1].event or commented_item(rows, listed.id, *message))
            and notifies_apps(rows, listed, message[0])
        ]
        if not new or new[0][1].number <= known:  # only the group has changed, or a notification is sent
            continue
        place, message = new[0]
        yield News(
            "message",
            place,
            message.sender,
            others=len(new) - 1,
            text=message.text,
            label="messages_photo" if message.photos else "messages_attached",
            conversation=listed.id,
            number=conversation.number,
        )


def _is_wanted(rows: Reader, user: int, settings: NotificationSettings, news: News) -> bool:
    topic = news.topic
    if topic in settings.off or news.by in settings.people_off:
        return False
    if topic not in settings.followed_only or news.by == NOBODY:
        return True
    edge = FOLLOWING.get(rows, FollowingKey(user, news.by))
    return edge is not None and edge.granted
