"""Simulated users who mention each other, read their notifications, and have devices that get push messages;
and what must be true afterwards.

`workload.py` calls `notify_somebody` for one of several things that a user can do.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from cluster.partition.commands import Accepted
from cluster.simulation.traffic import Read, Write
from node.features.accounts.push_subscription_commands import (
    ClaimPush,
    ReportPush,
    Subscribe,
    subscriptions_of,
)
from node.features.accounts.session_commands import OpenSession
from node.features.notifications.read_mark_commands import ReadNotifications
from node.features.notifications.reads import ABOUT_COMMENTS
from node.features.posts import comment_commands
from node.simulation.generator_client import Life
from node.simulation.ledger import Ledger, Person, SocialUser
from node.social.keys import CommentPostKey, CountsKey, CredentialKey
from node.social.records import COMMENT_POSTS, COUNTS, CREDENTIALS, SESSIONS, Credential
from node.social.session_details import PUSH_SUBSCRIPTIONS
from node.social.state_machine import encode
from node.social.stored_notifications import READ_STATES, STORED_NOTIFICATIONS, ReadStateKey
from storage.ids import partition_of
from storage.rows import Reader

_decode_added = msgspec.msgpack.Decoder(comment_commands.Added).decode
_decode_claimed = msgspec.msgpack.Decoder(bool).decode
KEY: Final = bytes(65)
AUTH: Final = bytes(16)
FOREVER_MS: Final = 1 << 50
PUSHED: Final = 2  # users with devices: few, so that several nodes try to send at the same time


def notify_somebody(life: SocialUser, me: Person) -> Life:
    random, ledger = life.random, life.ledger
    kind = random.random()
    if kind < 0.35 and ledger.posts:
        yield from _mention(life, me)
    elif kind < 0.55:
        # Any id of the user's partition is a place in the list.
        up_to = random.choice((me.user, *(post for post, by in ledger.posts.items() if by == me.user)))
        command = ReadNotifications(me.user, up_to, 0)
        outcome = yield life.write("read notifications", partition_of(me.user), command, me.user)
        if isinstance(outcome, Accepted):
            ledger.notified_up_to[me.user] = max(up_to, ledger.notified_up_to.get(me.user, 0))
    else:
        yield from _push(life, random.choice(list(ledger.people)[:PUSHED]))


def _mention(life: SocialUser, me: Person) -> Life:
    ledger = life.ledger
    post, other = life.random.choice(list(ledger.posts)), life.random.choice(list(ledger.people))
    command = comment_commands.AddComment(me.user, post, "Look!", mentions=(other,))
    outcome = yield life.write("mention", partition_of(post), command, me.user)
    if not isinstance(outcome, Accepted):
        return
    comment = _decode_added(outcome.result).comment
    is_deleted = life.random.random() < 0.3
    if other not in (me.user, ledger.posts[post]) and not is_deleted:
        ledger.mentions[comment] = post, me.user, other
    if is_deleted:
        deletion = comment_commands.DeleteComment(me.user, comment)
        yield life.write("delete comment", partition_of(comment), deletion, me.user)


def _push(life: SocialUser, user: int) -> Life:
    """Act as a node that believes to lead the user's partition: others may do the same."""
    home = partition_of(user)
    state = yield Read(home, lambda rows: _device(rows, user), f"device of {user}")
    if not isinstance(state, tuple):
        if isinstance(state, Credential):
            opening = OpenSession(user, state.changed_ms, b"token", FOREVER_MS)
            yield Write(home, encode(opening), 0, "sign in")
        return
    session, device = state
    if device is None:
        command: msgspec.Struct = Subscribe(user, session, "https://push.example/", KEY, AUTH, "en")
        yield Write(home, encode(command), 0, "subscribe")
        return
    outcome = yield Write(home, encode(ClaimPush(user, session, device.claims, 0)), 0, "claim push")
    if not isinstance(outcome, Accepted) or not _decode_claimed(outcome.result):
        return
    claim = user, session, device.made_ms, device.claims
    life.ledger.claims[claim] = life.ledger.claims.get(claim, 0) + 1
    report = ReportPush(user, session, device.claims + 1, "sent", 0, ())
    yield Write(home, encode(report), 0, "report push")


def _device(rows: Reader, user: int) -> Any:
    devices = [(key.session, subscription) for key, subscription in subscriptions_of(rows, user)]
    sessions = [(key.session, None) for key, _ in SESSIONS.scan(rows, user)]
    return next(iter((*devices, *sessions)), CREDENTIALS.get(rows, CredentialKey(user)))


def check_notifications(ledger: Ledger, rows: Reader) -> Iterator[tuple[str, str]]:
    """Check that each mention is notified once, and not after its comment was deleted; that nothing read
    becomes unread; and that only one node got each claim."""
    for claim, count in ledger.claims.items():
        if count > 1:
            yield "push messages are sent once", f"{count} nodes claimed device {claim}"
    for user in ledger.people:
        stored = [notification for _, notification in STORED_NOTIFICATIONS.scan(rows, user)]
        state = READ_STATES.get(rows, ReadStateKey(user))
        if len(stored) != (state.stored if state else 0):
            yield "notifications are counted", f"{user} has {len(stored)}: {state}"
        if (state.up_to if state else 0) < ledger.notified_up_to.get(user, 0) and COUNTS.has(
            rows, CountsKey(user)
        ):
            yield "what was read stays read", f"{user}: {state}"
        subjects = [row.subject for row in stored if row.subject and row.kind in ABOUT_COMMENTS]
        if len(set(subjects)) != len(subjects):
            yield "mentions are notified once", f"{user}: {sorted(subjects)}"
        if gone := [subject for subject in subjects if not COMMENT_POSTS.has(rows, CommentPostKey(subject))]:
            yield "mentions are notified once", f"{user} is notified of comments {gone}, which are deleted"
        if not COUNTS.has(rows, CountsKey(user)) and (
            stored or next(PUSH_SUBSCRIPTIONS.scan(rows, partition_of(user), user), None)
        ):
            yield "deleted accounts leave nothing", f"{user} has notifications"
    yield from _lost_mentions(ledger, rows)


def _lost_mentions(ledger: Ledger, rows: Reader) -> Iterator[tuple[str, str]]:
    for comment, (post, author, other) in ledger.mentions.items():
        people = (author, other, ledger.posts[post])
        if any(ledger.people[user].gone for user in people if user in ledger.people):
            continue
        if post in ledger.deleted or not COMMENT_POSTS.has(rows, CommentPostKey(comment)):
            continue
        if not any(
            notification.subject == comment for _, notification in STORED_NOTIFICATIONS.scan(rows, other)
        ):
            yield "mentions are notified once", f"{other} is not notified of comment {comment}"
