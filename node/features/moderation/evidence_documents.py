"""The JSON documents of an evidence package: everything that a legal hold keeps, and what exists; pure.

An entry says how something is (`present`), or how it was until it was `changed` or `deleted`. Profiles also
have entries `since`. The names of people who reported something are left out.
"""

from collections.abc import Iterator
from itertools import chain
from typing import Any, Final

import msgspec

from node.features.accounts import export
from node.features.archives.documents import EXTENSIONS, START, OriginalFile, PostCursor, next_posts
from node.features.mail.export import mail_address
from node.features.moderation import case_commands, legal_hold_commands
from node.features.moderation.decision_log_commands import LOGGED
from node.features.moderation.legal_hold_commands import LOGGED_STREAMS
from node.features.sign_in.export import sessions
from node.social import audit, legal_copies
from node.social.conversation_rows import MEMBERSHIPS, MESSAGES_SENT
from node.social.findings import COMMENT, MESSAGE, POST, REPORT, USER
from node.social.guest_photos import photos_of
from node.social.keys import SITE_PARTITION, CommentKey, CommentPostKey, HeldCommentKey, PostKey, UserKey
from node.social.legal_rows import HOLD_USES, KEPT, PRESENT_STATE, Hold, HoldUseKey, Kept
from node.social.people import rfc3339
from node.social.post_states import is_deleted, trash_stamp
from node.social.records import (
    COMMENT_POSTS,
    COMMENTS,
    COMMENTS_MADE,
    HELD_COMMENTS,
    POSTS,
    USERS,
    Comment,
)
from node.social.trash_rows import TRASH
from storage.ids import time_of
from storage.rows import Reader

POSTS_AT_ONCE: Final = 100  # read from the list of an account
NAME_DIGITS: Final = 32  # of a file: the beginning of its hash, so one that occurs twice is stored once


class EvidenceFile(msgspec.Struct, frozen=True):
    file: str  # its path in the package
    type: str
    alt: str


class Entry(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: str  # as in `Kept`
    id: str
    state: str  # "present" | "changed" | "deleted" | "since"
    at: str  # when the package was made, or when the content was changed or deleted
    created_at: str
    user_id: str = ""  # of the author
    username: str = ""  # empty if the account was deleted
    post: str = ""  # that was commented on; of a message: its conversation
    title: str = ""  # the place of a post, the display name of a profile
    text: str = ""
    files: tuple[EvidenceFile, ...] = ()
    trashed_at: str = ""  # of a present post that is in its author's trash


class EvidenceDocuments:
    """Reads the documents from one snapshot. `files` has the files that the documents name."""

    def __init__(self, rows: Reader, hold_id: int, hold: Hold, now: int) -> None:
        self.files: dict[str, OriginalFile] = {}
        self._rows = rows
        self._hold_id = hold_id
        self._hold = hold
        self._now = now
        self._names: dict[int, str] = {}

    def all(self) -> Iterator[tuple[str, Iterator[Any]]]:
        """Yield the name of each document, and its values. Use them up before the next one."""
        author = self._hold.author
        yield "profile", self._profile()
        yield "posts", self._posts()
        yield "comments", self._comments()
        yield "messages", self._messages()
        yield "reports", self._reports()
        yield "decisions", self._decisions()
        yield "log", self._log()
        yield (
            "account",
            chain(export.account(self._rows, author), mail_address(self._rows, author)),
        )
        yield "sessions", sessions(self._rows, author)

    def skipped(self) -> int:
        """Return how many copies and files the hold did not keep, because there were too many."""
        homes = legal_hold_commands.homes(self._hold)
        uses = (HOLD_USES.get(self._rows, HoldUseKey(home, self._hold_id)) for home in homes)
        return sum(use.skipped for use in uses if use)

    # --- content ---------------------------------------------------------------------------------------
    def _entry(self, kept: Kept) -> Entry:
        files = []
        for kept_file in kept.files:
            name = kept_file.blob.hex()[:NAME_DIGITS]
            path = f"files/{name}.{EXTENSIONS.get(kept_file.type, 'bin')}"
            self.files[path] = OriginalFile(path, kept_file.blob)
            files.append(EvidenceFile(path, kept_file.type, kept_file.alt))
        return Entry(
            kind=kept.kind,
            id=str(kept.subject),
            state=kept.why,
            at=rfc3339(kept.at_ms),
            created_at=rfc3339(kept.created_ms),
            user_id=str(kept.author) if kept.author else "",
            username=kept.name or self._name(kept.author),
            post=str(kept.post) if kept.post else "",
            title=kept.title,
            text=kept.text,
            files=tuple(files),
        )

    def _name(self, user: int) -> str:
        if user not in self._names:
            account = USERS.get(self._rows, UserKey(user)) if user else None
            self._names[user] = account.username if account else ""
        return self._names[user]

    def _kept(self, *kinds: str) -> Iterator[Entry]:
        for home in legal_hold_commands.homes(self._hold):
            for _, kept in KEPT.scan(self._rows, home, self._hold_id):
                if kept.kind in kinds:
                    yield self._entry(kept)

    def _profile(self) -> Iterator[Entry]:
        user = self._hold.author
        account = USERS.get(self._rows, UserKey(user))
        if account is not None and account.state != "deleted":
            yield self._entry(
                legal_copies.copy_of_profile(self._rows, user, account, PRESENT_STATE, self._now)
            )
        yield from self._kept(USER)

    def _post_ids(self) -> Iterator[int]:
        """Yield the posts that exist."""
        if self._hold.kind == POST:
            yield self._hold.subject
        elif self._hold.kind == USER:
            place: PostCursor | None = START
            while place is not None:
                ids, place = next_posts(self._rows, self._hold.author, place, POSTS_AT_ONCE)
                yield from ids
            trash = TRASH.scan(self._rows, self._hold.author)
            yield from (entry.id for _, entry in trash if not entry.is_album)

    def _posts(self) -> Iterator[Entry]:
        for post_id in self._post_ids():
            post = POSTS.get(self._rows, PostKey(post_id))
            if post is None or is_deleted(post):
                continue
            entry = self._entry(legal_copies.copy_of_post(post_id, post, PRESENT_STATE, self._now))
            stamp = trash_stamp(post)
            yield msgspec.structs.replace(entry, trashed_at=rfc3339(time_of(stamp)) if stamp else "")
            if facts := legal_copies.copy_of_facts(post_id, post, PRESENT_STATE, self._now):
                yield self._entry(facts)
            for media_id, photo in photos_of(self._rows, post_id):
                yield self._entry(
                    legal_copies.copy_of_guest_photo(
                        self._rows, post_id, post.author, media_id, photo.name, PRESENT_STATE, self._now
                    )
                )
        yield from self._kept(POST, "facts", "guest_photo", "medium")

    def _comments(self) -> Iterator[Entry]:
        """Comments under the held posts, and those that the held account wrote."""
        rows, seen = self._rows, set()
        for post in self._post_ids():
            for key, comment in COMMENTS.scan(rows, post):
                seen.add(key.comment)
                yield self._comment(post, key.comment, comment)
            for held_key, held in HELD_COMMENTS.scan(rows, post):
                seen.add(held_key.comment)
                yield self._comment(post, held_key.comment, held.comment)
        comment_ids: Iterator[int] = iter(())
        if self._hold.kind == USER:
            comment_ids = (key.comment for key, _ in COMMENTS_MADE.scan(rows, self._hold.author))
        elif self._hold.kind == COMMENT:
            comment_ids = iter((self._hold.subject,))
        for comment_id in comment_ids:
            of = COMMENT_POSTS.get(rows, CommentPostKey(comment_id))
            if of is None or comment_id in seen:
                continue
            hidden = HELD_COMMENTS.get(rows, HeldCommentKey(of.post, comment_id))
            stored = hidden.comment if hidden else COMMENTS.get(rows, CommentKey(of.post, comment_id))
            if stored is not None:
                yield self._comment(of.post, comment_id, stored)
        yield from self._kept(COMMENT)

    def _comment(self, post: int, comment_id: int, comment: Comment) -> Entry:
        return self._entry(legal_copies.copy_of_comment(post, comment_id, comment, PRESENT_STATE, self._now))

    def _messages(self) -> Iterator[Entry]:
        """Yield the messages that a held account wrote."""
        author = self._hold.author if self._hold.kind == USER else 0
        for key, _ in MEMBERSHIPS.scan(self._rows, author) if author else ():
            for message_key, message in MESSAGES_SENT.scan(self._rows, key.conversation):
                if message.sender == author and message.text and not message.event:
                    copy = legal_copies.copy_of_message(
                        key.conversation, message_key.message, author, message.text, PRESENT_STATE, self._now
                    )
                    yield self._entry(copy)
        yield from self._kept(MESSAGE)

    # --- what the site knows ---------------------------------------------------------------------------
    def _reports(self) -> Iterator[Any]:
        case = case_commands.case_of(self._rows, self._hold.author)
        present = case_commands.reports(self._rows, case) if case else []
        reports = [(key.item, key.source, report) for key, report in present]
        kept = legal_hold_commands.kept_reports(self._rows, self._hold_id)
        reports += [(key.item, key.source, report) for key, report in kept]
        for item, source, report in reports:
            if self._hold.kind == USER or item == self._hold.subject:
                yield {
                    "subject": str(item),
                    "source": case_commands.SOURCE_NAMES.get(source, REPORT),
                    "category": report.category,
                    "text": report.text,
                    "at": rfc3339(report.at_ms),
                }

    def _decisions(self) -> Iterator[Any]:
        """Decisions about the author, without the moderators' names."""
        for key, logged in LOGGED.scan(self._rows, SITE_PARTITION):
            if logged.user == self._hold.author:
                yield {
                    "id": str(key.decision),
                    "actions": logged.actions,
                    "reason": logged.reason,
                    "at": rfc3339(logged.at_ms),
                    "undone_at": rfc3339(logged.undone_ms) if logged.undone_ms else None,
                }

    def _log(self) -> Iterator[Any]:
        """Sign-ups and failed sign-ins, with the addresses that were known when the hold began."""
        kept = legal_hold_commands.kept_entries(self._rows, self._hold_id)
        for stream in LOGGED_STREAMS:
            for key, entry in audit.AUDIT.scan(self._rows, SITE_PARTITION, audit.STREAMS[stream]):
                if legal_hold_commands.is_about(entry, self._hold):
                    kept.setdefault(key.entry, entry)
        for _, entry in sorted(kept.items()):
            yield {
                "event": entry.event,
                "at": rfc3339(entry.at_ms),
                "subject": entry.subject,
                "address": entry.address,
                "count": entry.count,
            }
