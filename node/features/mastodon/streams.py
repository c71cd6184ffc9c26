"""Turns the changes of all partitions into the events of apps' open streams.

The streams are among those of `LiveEvents`, which limits them, sends their heartbeats and ends them when the
node stops. Nothing is repeated for an app that was away: it asks for the timelines again.

Notifications and conversations need rows of several partitions, in which this node may lag. If one has no
payload, its stream waits until these partitions are confirmed, and its later events wait behind it.
"""

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec
import trio

from cluster.clock import now_ms
from cluster.routing.footprint import own_footprint
from node.features.feeds import tag_rule_commands
from node.features.live_events.service import RECIPIENTS_PER_TURN, UNREADABLE, LiveEvents, errors_logged
from node.features.mastodon.notification_reads import find_event, follow_event_id
from node.features.mastodon.notification_views import conversation_update, notification
from node.features.mastodon.people_views import suggested_statuses
from node.features.mastodon.rendering import Rendering
from node.features.messages.reads import has_message, locate_message
from node.http.app_scopes import allows
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.server.event_streams import EventStream
from node.social import changes, visibility
from node.social.conversation_rows import CONVERSATIONS, ConversationKey
from node.social.keys import PostKey, UserKey
from node.social.people import Signed, check_session
from node.social.post_states import is_for_readers
from node.social.records import POSTS, USERS
from storage.ids import partition_of
from storage.rows import Reader
from storage.shard import Snapshot

USER: Final = "user"
NOTIFICATIONS: Final = "user:notification"
DIRECT: Final = "direct"
PUBLIC: Final = ("public", "public:local", "public:media", "public:local:media")
HASHTAG: Final = ("hashtag", "hashtag:local")
SILENT: Final = ("public:remote", "public:remote:media", "list")  # the site has no such posts
CHANNELS_MAX: Final = 50  # of one connection
WAITING_MAX: Final = 100  # events of one connection; with more it ends, and the app loads everything again
MAY_LAG: Final = ("notification", "conversation")  # the other events need only the partition of their change
HEARTBEAT: Final = b":thump\n\n"
_USER_IN_KEY: Final = slice(3, 11)  # of a user's row

Render = Callable[[Rendering], Any]  # returns the payload, or None for no event


class Channel(NamedTuple):
    """What an app subscribes to."""

    name: str
    tag: str = ""  # as the app spells it


def channel_of(signed: Signed, name: str, tag: str) -> Channel:
    """Raises Problem invalid_field, forbidden."""
    if name not in (USER, NOTIFICATIONS, DIRECT, *PUBLIC, *HASHTAG, *SILENT):
        raise Problem("invalid_field", "stream: expected user, user:notification, direct, public or hashtag")
    if name in HASHTAG and not tag_rule_commands.tag_named(tag):
        raise Problem("invalid_field", "tag: expected one hashtag")
    scope = "read:notifications" if name == NOTIFICATIONS else "read:statuses"
    if not allows(signed, scope):
        raise Problem("forbidden", f"this stream is outside the authorized scopes: it needs {scope}")
    return Channel(name, tag if name in HASHTAG else "")


class _Wish(msgspec.Struct, frozen=True):
    """A message of an app on a WebSocket."""

    type: str
    stream: str
    tag: str = ""


class AppStream(EventStream):
    """One connection of an app."""

    __slots__ = ("channels", "connection", "is_socket", "root", "signed", "waiting")
    GETS_EVENTS = False

    def __init__(self, signed: Signed, root: str, connection: EventStream, *, is_socket: bool) -> None:
        super().__init__(signed.user, signed.session)
        self.signed = signed
        self.root = root
        self.connection = connection
        self.is_socket = is_socket
        self.channels: list[Channel] = []
        self.waiting: deque[tuple[Channel, str, Render]] | None = None  # while rows are being confirmed

    def write(self, data: bytes) -> None:
        """Send a heartbeat, which is all that `LiveEvents` writes."""
        self.connection.write(b"" if self.is_socket else HEARTBEAT)

    def send(self, channel: Channel, event: str, payload: bytes) -> None:
        if self.is_socket:
            message = {"stream": [*filter(None, channel)], "event": event, "payload": payload.decode()}
            self.connection.write(msgspec.json.encode(message))
        else:
            self.connection.write(b"event: %b\ndata: %b\n\n" % (event.encode(), payload))

    def end(self, reason: str = "") -> None:
        if self.is_open:
            super().end(reason)
            self.connection.end()


class AppStreams:
    """The streams of apps on this node."""

    def __init__(self, node: Node, live: LiveEvents) -> None:
        self._node = node
        self._live = live
        self._by_user: dict[int, list[AppStream]] = {}
        self._by_tag: dict[str, dict[tuple[AppStream, Channel], None]] = {}  # "": the public timeline
        self._gone: dict[int, changes.PostGone] = {}  # by partition: `Withdrawn` follows, with the status id
        self._changed_users: set[int] = set()
        self._arrived = trio.Event()
        self._tasks: trio.Nursery | None = None

    # --- connections -----------------------------------------------------------------------------------
    def begin(
        self, signed: Signed, root: str, channel: Channel | None, connection: EventStream, *, is_socket: bool
    ) -> Callable[[str], None]:
        """Add a connection, and return the receiver of its messages."""
        stream = AppStream(signed, root, connection, is_socket=is_socket)
        self._by_user.setdefault(stream.user, []).append(stream)
        connection.on_end = lambda _, reason: self._ended(stream, reason)
        if channel is not None:
            self._subscribe(stream, channel)
        self._live.begin(stream, "")
        if not is_socket:
            connection.write(HEARTBEAT)  # some servers and clients pass the head on only with a first line
        return partial(self._receive, stream)

    def _ended(self, stream: AppStream, reason: str) -> None:
        stream.end(reason)
        for channel in [*stream.channels]:
            self._unsubscribe(stream, channel)
        self._by_user[stream.user].remove(stream)
        if not self._by_user[stream.user]:
            del self._by_user[stream.user]

    def _receive(self, stream: AppStream, text: str) -> None:
        try:
            wish = msgspec.json.decode(text, type=_Wish)
            channel = channel_of(stream.signed, wish.stream, wish.tag)
            if wish.type == "subscribe":
                self._subscribe(stream, channel)
            elif wish.type == "unsubscribe":
                self._unsubscribe(stream, channel)
        except (msgspec.DecodeError, RecursionError) as error:
            stream.connection.write(msgspec.json.encode({"error": str(error), "status": 400}))
        except Problem as problem:
            stream.connection.write(msgspec.json.encode({"error": problem.detail, "status": problem.status}))

    def _subscribe(self, stream: AppStream, channel: Channel) -> None:
        if channel in stream.channels or not stream.is_open:
            return
        if len(stream.channels) == CHANNELS_MAX:
            raise Problem(
                "invalid_field", f"a connection has at most {CHANNELS_MAX} streams; leave one first"
            )
        stream.channels.append(channel)
        if channel.name in (*PUBLIC, *HASHTAG):
            self._by_tag.setdefault(tag_rule_commands.tag_named(channel.tag), {})[stream, channel] = None

    def _unsubscribe(self, stream: AppStream, channel: Channel) -> None:
        if channel not in stream.channels:
            return
        stream.channels.remove(channel)
        if channel.name in (*PUBLIC, *HASHTAG):
            tag = tag_rule_commands.tag_named(channel.tag)
            del self._by_tag[tag][stream, channel]
            if not self._by_tag[tag]:
                del self._by_tag[tag]

    # --- tokens ----------------------------------------------------------------------------------------
    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """Note the connected users among the owners of these rows, because a token may have ended."""
        if self._by_user:
            self._changed_users |= {int.from_bytes(key[_USER_IN_KEY]) for key in keys} & self._by_user.keys()
            if self._changed_users:
                self._arrived.set()

    async def run(self) -> None:
        """Run until cancelled."""
        async with trio.open_nursery() as self._tasks:
            await self._end_with_tokens()

    async def _end_with_tokens(self) -> None:
        while True:
            await self._arrived.wait()
            self._arrived = trio.Event()
            while self._changed_users:
                with errors_logged(), self._node.database.read() as rows:
                    for stream in [*self._by_user.get(self._changed_users.pop(), ())]:
                        _check(rows, stream)
                await trio.lowlevel.checkpoint()

    # --- events ----------------------------------------------------------------------------------------
    async def changed(self, change: Any) -> None:
        if not self._by_user:
            return
        match change:
            case changes.Published():
                await self._send_post("update", change.author, change.post)
            case changes.Edited():
                await self._send_post("status.update", change.author, change.post)
            case changes.PostGone():
                self._gone[partition_of(change.post)] = change
            case changes.Withdrawn():
                gone = self._gone.pop(partition_of(change.post), None)
                if gone is not None and gone.post == change.post:
                    await self._send_deletion(gone, change.published)
            case changes.Liked():
                await self._notify(change.author, change.version)
            case changes.Commented():
                await self._notify(change.author, change.comment)
            case changes.Notified():
                await self._notify(change.user, change.notification)
            case changes.Followed() if change.author in self._by_user:
                with self._node.database.read() as rows:
                    event_id = follow_event_id(rows, change.author, change.viewer)
                await self._notify(change.author, event_id)
            case changes.MessageSent():
                await self._send_message(change)
            case changes.MessageWithdrawn():
                await self._send_withdrawal(change)

    async def _send_post(self, event: str, author: int, post_id: int) -> None:
        receivers = self._of_users(await self._live.connected_followers(author), USER)
        with self._node.database.read() as rows:
            post, account = POSTS.get(rows, PostKey(post_id)), USERS.get(rows, UserKey(author))
            if account is None or not is_for_readers(post):
                return
            if visibility.is_for_all_members(post, account) and not visibility.is_remote(account):
                tags = (
                    tag
                    for tag in post.hashtags
                    if tag_rule_commands.rule_of(rows, tag) != tag_rule_commands.BANNED
                )
                receivers += [pair for tag in ("", *tags) for pair in self._by_tag.get(tag, ())]

        def render(rendering: Rendering) -> Any:
            return next(iter(suggested_statuses(rendering, [post_id])), None)

        await self._send(receivers, event, render)

    async def _send_deletion(self, gone: changes.PostGone, status_id: int) -> None:
        """Notify those who could see the post. Its hashtags are deleted, so all such streams get the id."""
        receivers = self._of_users(await self._live.connected_followers(gone.author), USER)
        with self._node.database.read() as rows:
            is_remote = bool(visibility.remote_among(rows, [gone.author]))
        if not (gone.audience or gone.closed or is_remote):
            receivers += [pair for pairs in self._by_tag.values() for pair in pairs]

        def render(rendering: Rendering) -> int | None:
            rows, viewer = rendering.rows, rendering.viewer
            is_addressed = gone.audience in visibility.audiences(rows, gone.author, viewer)
            return (
                status_id
                if is_addressed and not visibility.hidden_between(rows, gone.author, viewer)
                else None
            )

        await self._send(receivers, "delete", render)

    async def _notify(self, user: int, event_id: int) -> None:
        def render(rendering: Rendering) -> Any:
            event = find_event(rendering.rows, rendering.viewer, event_id)
            return notification(rendering, event) if event else None

        receivers = self._of_users([user], USER, NOTIFICATIONS)
        allowed = [pair for pair in receivers if allows(pair[0].signed, "read:notifications")]
        await self._send(allowed, "notification", render)

    async def _send_withdrawal(self, withdrawn: changes.MessageWithdrawn) -> None:
        def render(rendering: Rendering) -> int | None:
            """The same change is announced when moderators restore the message."""
            rows, viewer, message = rendering.rows, rendering.viewer, withdrawn.message
            is_known = has_message(rows, viewer, withdrawn.conversation, message)
            return message if is_known and not locate_message(rows, viewer, message) else None

        await self._send(
            self._of_users(self._members(withdrawn.conversation), USER, DIRECT), "delete", render
        )

    def _members(self, conversation_id: int) -> list[int]:
        with self._node.database.read() as rows:
            conversation = CONVERSATIONS.get(rows, ConversationKey(conversation_id))
        return [member.user for member in conversation.members] if conversation else []

    async def _send_message(self, sent: changes.MessageSent) -> None:
        members = self._members(sent.conversation)
        render = partial(conversation_update, sent.conversation)
        await self._send(self._of_users(members, DIRECT), "conversation", render)
        for member in members:
            if member != sent.sender:
                await self._notify(member, sent.message)

    def _of_users(self, users: Iterable[int], *names: str) -> list[tuple[AppStream, Channel]]:
        streams = (stream for user in users for stream in self._by_user.get(user, ()))
        return [
            (stream, channel) for stream in streams for channel in stream.channels if channel.name in names
        ]

    async def _send(self, receivers: list[tuple[AppStream, Channel]], event: str, render: Render) -> None:
        for at in range(0, len(receivers), RECIPIENTS_PER_TURN):
            with self._node.database.read() as rows:
                for stream, channel in receivers[at : at + RECIPIENTS_PER_TURN]:
                    try:
                        if stream.waiting is not None or (
                            not self._try_to_send(rows, stream, channel, event, render) and event in MAY_LAG
                        ):
                            self._postpone(stream, channel, event, render)
                    except UNREADABLE as error:
                        self._live.leave_out([stream], error)
            await trio.lowlevel.checkpoint()

    def _try_to_send(
        self, rows: Snapshot, stream: AppStream, channel: Channel, event: str, render: Render
    ) -> bool:
        """Return False if the stream is open, but the event has no payload."""
        if _check(rows, stream):
            if (payload := render(Rendering(self._node, rows, stream.user, stream.root))) is None:
                return False
            stream.send(channel, event, msgspec.json.encode(payload))
        return True

    def _postpone(self, stream: AppStream, channel: Channel, event: str, render: Render) -> None:
        assert self._tasks is not None
        if stream.waiting is None:
            stream.waiting = deque()
            self._tasks.start_soon(self._send_waiting, stream, stream.waiting)
        stream.waiting.append((channel, event, render))
        if len(stream.waiting) > WAITING_MAX:
            stream.end()

    async def _send_waiting(self, stream: AppStream, waiting: deque[tuple[Channel, str, Render]]) -> None:
        """The stream ends if no leader confirms the rows in time."""
        with errors_logged(stream):
            while waiting and stream.is_open:
                await self._send_when_confirmed(stream, *waiting.popleft())
        stream.waiting = None

    async def _send_when_confirmed(
        self, stream: AppStream, channel: Channel, event: str, render: Render
    ) -> None:
        database, confirmed = self._node.database, set[int]()
        while channel in stream.channels:
            with own_footprint() as footprint:
                footprint.watch()
                with database.read() as rows:
                    if self._try_to_send(rows, stream, channel, event, render) or event not in MAY_LAG:
                        return
            if not (unconfirmed := (footprint.partitions or set()) - confirmed):
                return
            await database.require_current(*unconfirmed)
            confirmed |= unconfirmed


def _check(rows: Reader, stream: AppStream) -> bool:
    """Return whether the stream is open, after ending it if its token has ended."""
    if stream.is_open and check_session(rows, stream.user, stream.session, now_ms()) is None:
        stream.end()
    return stream.is_open
