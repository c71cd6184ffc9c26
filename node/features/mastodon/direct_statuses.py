"""Renders messages as direct statuses. A conversation is one thread: each message replies to the one before.

A private reply from another server replies to its post or comment. Lines about a group and deleted messages
are no statuses.
"""

from collections.abc import Callable, Iterator
from heapq import merge
from itertools import islice
from operator import itemgetter
from typing import Any, Final

from msgspec import Raw

from cluster.clock import now_ms
from node.features.accounts import mention_reads
from node.features.mastodon.entities import Status, StatusMention
from node.features.mastodon.paging import Entry
from node.features.mastodon.rendering import Answered, Rendering
from node.features.messages.attachments import view_attachment
from node.features.messages.reads import (
    Allowance,
    Listed,
    Located,
    commented_item,
    conversations_of,
    find_readable,
    is_visible,
    likers,
    photos_of,
    readable_messages,
    unread_messages,
)
from node.features.posts.reply_photos import any_sensitive
from node.social.conversation_rows import (
    DECLINED,
    MESSAGE_MARKS,
    POST,
    Message,
    MessageMarks,
    MessageMarksKey,
    is_covered,
    marks_of,
)
from node.social.people import rfc3339
from node.social.text_links import Mention, find_links
from storage.ids import time_of

AROUND_MAX: Final = 100  # messages of a context, in each direction; opening the outermost one shows more
PASSED_MAX: Final = 500  # likewise, with those that the reader does not see


class Thread:
    """A conversation of the reader, for one snapshot."""

    def __init__(self, rendering: Rendering, listed: Listed) -> None:
        self._rendering = rendering
        self._listed = listed
        self._members = rendering.accounts(
            [member.user for member in listed.conversation.members], lists=False
        )

    def status(self, located: Located) -> Status:
        """The status mentions all other members, so that apps address their replies to them."""
        rendering, (listed, message_id, message) = self._rendering, located
        node, rows, viewer = rendering.node, rendering.rows, rendering.viewer
        url, marks = f"{rendering.base}/messages/{listed.id}", marks_of(rows, listed.id, message_id)
        previous = next(readable_messages(rows, listed, message_id), None)
        answered = Answered(previous.id, previous.message.sender) if previous else None
        if commented := self._commented(located):
            answered = commented[-1]
        unlinked = mention_reads.in_fixed_text(rows, node.find_user, message_id, message.text)
        mentions = tuple(
            StatusMention(member.id, member.username, member.acct, member.url)
            for member in self._members
            if member.id != str(message.sender)
        )
        photos = photos_of(rows, message_id, message)
        return Status(
            id=str(message_id), uri=rendering.origin(rows, message_id, f"{url}#{message_id}").id, url=url,
            created_at=rfc3339(time_of(message_id)), visibility="direct",
            edited_at=rfc3339(marks.edited_ms) if marks.edited_ms else None,
            content=rendering.html(message.text, (), unlinked) + self._shared_link(message),
            in_reply_to_id=str(answered.status) if answered else None,
            in_reply_to_account_id=str(answered.author) if answered else None,
            replies_count=int(any(readable_messages(rows, listed, message_id, are_later=True))),
            account=Raw(rendering.author(message.sender)), mentions=mentions,
            media_attachments=rendering.photos(message_id, photos),
            sensitive=any_sensitive(photos.values()) or is_covered(rows, listed.id, message_id),
            favourites_count=len(likers(rows, viewer, marks)), favourited=viewer in marks.liked_by,
            bookmarked=viewer in marks.saved_by, reblogged=False, muted=listed.me.muted_until_ms > now_ms(),
        )  # fmt: skip

    def _commented(self, located: Located) -> list[Answered]:
        """Return the post of a private reply, and the answered comment, as far as the reader sees them."""
        rendering, shared = self._rendering, located.message.attachment
        item = commented_item(rendering.rows, located.listed.id, located.id, located.message)
        if not (item and shared and rendering.visible_post(shared.id)):
            return []
        post, comment = rendering.encoded(shared.id), rendering.visible_comment(shared.id, item)
        return [Answered(post.id, post.author), *([Answered(item, comment.author)] if comment else [])]

    def _shared_link(self, message: Message) -> str:
        """Return a link to the attached post or story, if the reader may see it."""
        rendering, shared = self._rendering, message.attachment
        if (
            shared is None
            or not view_attachment(rendering.node, rendering.rows, rendering.viewer, shared).user
        ):
            return ""
        return rendering.html(f"{rendering.base}/{'p' if shared.kind == POST else 'stories'}/{shared.id}")

    def redraft_text(self, text: str) -> str:
        """Return a text that mentions exactly the other members, because its mentions address the redraft. A
        message from the web app may mention anybody, or nobody."""
        viewer = str(self._rendering.viewer)
        members, named = {member.acct.lower() for member in self._members}, mention_reads.names_in(text)
        for link in reversed([*find_links(text)]):
            if isinstance(link, Mention) and link.name.lower() not in members:
                text = text[: link.start] + text[link.start + 1 :]
        others = (member.acct for member in self._members if member.id != viewer)
        return "".join(f"@{name} " for name in others if name.lower() not in named) + text

    def context(self, opened: Located) -> dict[str, list[Any]]:
        def around(are_later: bool) -> list[Status]:
            messages = readable_messages(self._rendering.rows, self._listed, opened.id, are_later=are_later)
            statuses = []
            for located in islice(messages, AROUND_MAX):
                statuses.append(self.status(located))
                if abs(located.message.number - opened.message.number) >= PASSED_MAX:
                    break
            return statuses

        if (post := opened.message.attachment) and (commented := self._commented(opened)):
            above = (self._rendering.comment(post.id, comment.status) for comment in commented[1:])
            return {"ancestors": [self._rendering.post(post.id), *above], "descendants": around(True)}
        return {"ancestors": around(False)[::-1], "descendants": around(True)}

    def conversation(self, allowance: Allowance | None = None) -> dict[str, Any]:
        rows, listed = self._rendering.rows, self._listed
        last, allowance = next(readable_messages(rows, listed), None), allowance or Allowance()
        return {
            "id": str(listed.id),
            "unread": any(unread_messages(rows, listed.me.user, listed, allowance, of_muted=True)),
            "accounts": [other for other in self._members if other.id != str(listed.me.user)]
            or self._members,
            "last_status": self.status(last) if last else None,
        }


def direct_status(rendering: Rendering, located: Located) -> Status:
    return Thread(rendering, located.listed).status(located)


def is_listed(rendering: Rendering, listed: Listed) -> bool:
    """Apps open a conversation through its last status, so it needs one."""
    return (
        listed.me.request_state != DECLINED
        and is_visible(rendering.rows, rendering.viewer, listed.conversation)
        and any(readable_messages(rendering.rows, listed))
    )


def favourites(rendering: Rendering, before: int) -> Iterator[Entry]:
    return _marked(rendering, before, lambda marks: marks.liked_by)


def bookmarks(rendering: Rendering, before: int) -> Iterator[Entry]:
    return _marked(rendering, before, lambda marks: marks.saved_by)


def _marked(
    rendering: Rendering, before: int, users_of: Callable[[MessageMarks], tuple[int, ...]]
) -> Iterator[Entry]:
    """Yield the messages that the reader likes or has saved, by their own ids, the newest first."""
    rows, viewer = rendering.rows, rendering.viewer

    def of_conversation(listed: Listed) -> Iterator[tuple[int, Listed, bool]]:
        for key, marks in MESSAGE_MARKS.scan(rows, listed.id, beyond=MessageMarksKey(listed.id, before)):
            yield key.message, listed, viewer in users_of(marks)

    scans = map(of_conversation, conversations_of(rows, viewer))
    for message_id, listed, is_own in merge(*scans, key=itemgetter(0), reverse=True):
        located = find_readable(rows, viewer, listed.id, message_id) if is_own else None
        yield message_id, direct_status(rendering, located) if located else None
