"""Invariants of messages after a simulated history: two people have one conversation, with each message once
and in one order for both; no acknowledged message is lost; and unread counts are right."""

from collections.abc import Iterator

from node.simulation.ledger import Ledger
from node.social.conversation_rows import (
    CONVERSATIONS,
    MEMBERSHIPS,
    MESSAGES_SENT,
    Conversation,
    ConversationKey,
    MembershipKey,
    last_shown,
    unread,
)
from storage.rows import Reader

Broken = Iterator[tuple[str, str]]


def messages(ledger: Ledger, rows: Reader) -> Broken:
    talks: dict[frozenset[int], int] = {}
    for talk, people in ledger.talks.items():
        conversation = CONVERSATIONS.get(rows, ConversationKey(talk))
        if any(ledger.people[user].gone for user in people):
            continue  # the conversation may have ended
        if conversation is None:
            yield "nothing acknowledged is lost", f"conversation {talk} of {people}"
            continue
        if talks.setdefault(frozenset(people), talk) != talk:
            yield "one conversation", f"{people} have {talk} and {talks[frozenset(people)]}"
        yield from _in_order(rows, talk, conversation)
        yield from _members(ledger, rows, talk, conversation)
    yield from _acknowledged(ledger, rows)


def _in_order(rows: Reader, talk: int, conversation: Conversation) -> Broken:
    law = "messages once and in order"
    messages = [(key.message, message) for key, message in MESSAGES_SENT.scan(rows, talk, reverse=True)]
    if [message.number for _, message in messages] != list(range(1, conversation.number + 1)):
        numbers = [message.number for _, message in messages]
        yield law, f"conversation {talk} has the messages {numbers}, and counts {conversation.number}"
    if messages and messages[-1][0] != conversation.newest:
        yield law, f"conversation {talk}: the newest message is {messages[-1][0]}, not {conversation.newest}"
    texts = [message.text for _, message in messages]
    if len(texts) != len(set(texts)):
        yield law, f"conversation {talk} has a message twice: {texts}"


def _members(ledger: Ledger, rows: Reader, talk: int, conversation: Conversation) -> Broken:
    """Nobody's own messages are unread, and what somebody has read stays read."""
    for member in conversation.members:
        if not MEMBERSHIPS.has(rows, MembershipKey(member.user, talk)):
            yield "exactly once", f"{member.user} has no record of conversation {talk}"
        new = [
            message
            for _, message in MESSAGES_SENT.scan(rows, talk)
            if message.number > max(member.read, member.hidden)
        ]
        shown = sum(message.number <= last_shown(conversation, member) for message in new)
        if shown != unread(conversation, member) or any(message.sender == member.user for message in new):
            yield "unread messages", f"{member.user} in {talk}: {member}, {shown} are new"
        if member.read < ledger.read.get((talk, member.user), 0):
            yield "unread messages", f"{member.user} had read more of {talk}: {member}"


def _acknowledged(ledger: Ledger, rows: Reader) -> Broken:
    for message, (talk, sender, text) in ledger.messages.items():
        if any(ledger.people[user].gone for user in ledger.talks[talk]):
            continue
        row = MESSAGES_SENT.get(rows, MESSAGES_SENT.key(talk, message))
        if row is None or (row.sender, row.text) != (sender, text):
            yield "nothing acknowledged is lost", f"message {message} of {talk}: {row}"
