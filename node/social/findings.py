"""What checks have found in posts, comments and profiles, and its consequences.

A node checks texts and pictures before it proposes the command that publishes them, and puts the result
into the command. A post with a finding is hidden until a moderator shows it (`hiding.py`); the moderators
get the finding in their queue. Findings of the classifier come after the publication, and hide nothing.

A picture on a list is marked, so that it cannot be published in another way, until a moderator has shown a
post with it.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, NamedTuple

import msgspec

from cluster.partition.apply import Apply
from node.social import checked_media, guest_photos, story_rows
from node.social import media as media_rows
from node.social.feature_levels import Level
from node.social.hiding import REVIEW, hide_post
from node.social.keys import SITE_PARTITION, PostKey
from node.social.post_states import is_deleted, why_hidden
from node.social.publication import NO_POST_MORE
from node.social.records import POSTS, Media, Post
from node.social.state_machine import encode

WORDS: Final = "words"
PICTURES: Final = "pictures"
CLASSIFIER: Final = "classifier"
FINDINGS_MAX: Final = 5  # of a classification

replace = msgspec.structs.replace
TEXT_MAX: Final = 1000  # characters of a finding; longer ones are cut
# Kinds of items. Their ids are all minted, so none occurs twice in a case.
POST: Final = "post"
COMMENT: Final = "comment"
USER: Final = "user"  # the account itself, with its profile
GROUP: Final = "group"  # of accounts; only flood detection and moderators make them
MESSAGE: Final = "message"  # to one or more people, of whom one reported it
GUEST_PHOTO: Final = "guest_photo"  # that a guest added to a post of the account
DECISION: Final = "decision"  # that the person appeals
EVENT: Final = "event"  # that people can book
ALBUM: Final = "album"  # only from level 11 on
TOPIC: Final = "topic"  # only moderators name one; nobody can report it
# Categories, and the hours in which one report by a new reporter should be decided. Most serious first.
CATEGORIES: Final[Mapping[str, int]] = {
    "child_safety": 1,
    "self_harm": 1,
    "violence": 6,
    "flood": 6,
    "illegal": 12,
    "hate": 24,
    "harassment": 24,
    "privacy": 24,
    "nudity": 48,
    "impersonation": 48,
    "copyright": 72,
    "appeal": 72,
    "spam": 72,
    "other": 96,
}
OTHER: Final = "other"
REPORT: Final = "report"
# The source of a report of a contest's entry. Its reporter gets no answer, because a decision is about an
# account: its id and its time would reveal the author.
ENTRY: Final = "entry"
FLOOD: Final = "flood"
APPEAL: Final = "appeal"
UNKNOWN: Final = "classifier"  # stands for sources that only later versions know


class Review(msgspec.Struct, array_like=True, frozen=True):
    """Why a moderator must see something first."""

    source: str  # a key of `SOURCES`
    category: str  # a key of `CATEGORIES`
    text: str


class PictureChecks(msgspec.Struct, array_like=True, frozen=True):
    """The results of comparing a photo or video with lists, as a part of the command that publishes it."""

    category: str = ""  # of the list that has it; empty: none does
    text: str = ""  # for the moderators
    classify: bool = False  # the classifier should look at it


class Classified(msgspec.Struct, array_like=True, frozen=True, tag=357):
    """Sent to the partition of a medium: the classifier's findings, or none."""

    media: int
    findings: tuple[Review, ...]


def report(apply: Apply, kind: str, subject: int, author: int, why: Review) -> None:
    """Send a finding to the moderators."""
    category = why.category if why.category in CATEGORIES else OTHER
    if kind == POST:
        story_rows.note_report(apply, subject)
    send_finding(apply, Finding(kind, subject, author, why.source, category, why.text))


# --- posts ---------------------------------------------------------------------------------------------
def reasons(apply: Apply, text: Review | None, media: Iterable[int]) -> list[Review]:
    """Return why a moderator must see a post first: because of its texts, or of media that were marked
    earlier."""
    marks = [mark for media_id in media if (mark := checked_media.listed_category(apply, media_id))]
    of_pictures = [
        Review(PICTURES, mark, "a photo that was on a list of forbidden ones") for mark in marks[:1]
    ]
    return [*([text] if text else []), *of_pictures]


def in_review(post: Post) -> Post:
    """Return a new post as one that only its author sees."""
    return replace(post, more=replace(post.more or NO_POST_MORE, hidden=REVIEW))


def hold_post(apply: Apply, post_id: int, why: Iterable[Review]) -> None:
    """Hide a post until a moderator has seen it, and report it, if there is a reason."""
    for reason in why:
        post = POSTS.get(apply, PostKey(post_id))
        if post is None or is_deleted(post):
            return
        if not why_hidden(post):
            hide_post(apply, post_id, post, REVIEW)
        report(apply, POST, post_id, post.author, reason)


# --- photos and videos ---------------------------------------------------------------------------------
def processed(apply: Apply, owner: int, media_id: int, medium: Media, checks: PictureChecks | None) -> None:
    """Note the results for a medium that becomes ready, before its posts are published."""
    if checks is None or apply.level < Level.MODERATION:
        return
    if checks.classify:
        checked_media.request(apply, media_id, owner)
    if not checks.category:
        return
    checked_media.record_listed(apply, media_id, checks.category)
    why = Review(PICTURES, checks.category, checks.text)
    if album := media_rows.album_of(medium):  # the guest may not hide the post with it
        guest_photos.hold(apply, album, media_id)
        report(apply, GUEST_PHOTO, media_id, owner, why)
        return
    for post_id in medium.posts:
        hold_post(apply, post_id, [why])
    if not medium.posts:  # it may become an avatar, or a part of an album
        _report_without_post(apply, owner, medium, why)


def classified(apply: Apply, command: Classified) -> None:
    request = checked_media.take_request(apply, command.media)
    medium = media_rows.get(apply, request.owner, command.media) if request else None
    if request is None or medium is None:
        return  # it was deleted, or another node was faster
    for why in command.findings[:FINDINGS_MAX]:
        if media_rows.album_of(medium):
            report(apply, GUEST_PHOTO, command.media, request.owner, why)
            continue
        for post_id in medium.posts:
            report(apply, POST, post_id, request.owner, why)
        if not medium.posts:
            _report_without_post(apply, request.owner, medium, why)


def _report_without_post(apply: Apply, owner: int, medium: Media, why: Review) -> None:
    """Report the comment that contains a medium, or else its owner."""
    file, comment = media_rows.remote_file(medium), media_rows.message_of(medium)
    kind, subject = (COMMENT, comment) if file and file.is_in_comment and comment else (USER, owner)
    report(apply, kind, subject, owner, why)


class Source(NamedTuple):
    number: int  # on disk
    weight: int  # of one finding, in percent of a report by a new reporter


SOURCES: Final[Mapping[str, Source]] = {
    REPORT: Source(0, 100),  # the reporter's own weight replaces this one
    "words": Source(1, 100),
    "pictures": Source(2, 300),
    "classifier": Source(3, 50),
    FLOOD: Source(4, 100),
    APPEAL: Source(5, 100),
    ENTRY: Source(6, 100),  # like REPORT; only from level 12 on
}


class Finding(msgspec.Struct, array_like=True, frozen=True, tag=300):
    """A report, or what a check has found. Sent to SITE_PARTITION with `send_finding`."""

    kind: str  # "post" | "comment" | "user" | "group" | "message" | "guest_photo" | "decision"
    subject: int  # its id
    author: int  # the accused account
    source: str  # a key of SOURCES
    category: str  # a key of CATEGORIES
    text: str = ""  # why, for the moderators
    by: int = 0  # the reporter; 0: a check


def send_finding(apply: Apply, finding: Finding) -> None:
    """Report something to the moderators, from any partition."""
    if apply.level >= Level.MODERATION:
        apply.send(SITE_PARTITION, encode(replace(finding, text=finding.text[:TEXT_MAX])))


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {Classified: classified}
