"""Drafts: posts that only their author sees, until the author publishes them or their time has come.

The leader of a partition proposes `PublishScheduled` when a time has come (`feature.py`). The
command publishes what is due and removes it from the schedule in the same apply, so each post is published
once, whoever proposes it and however often.
"""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.posts.choices import Choices
from node.social.keys import DraftKey, PostKey, UserKey
from node.social.media import MEDIA_PER_PIECE, has_room
from node.social.post_states import is_draft
from node.social.publication import NO_POST_MORE, release, schedule
from node.social.records import DRAFTS, POSTS, SCHEDULED, USERS, Post, PostMore
from node.social.visibility import is_retired, require_active_user
from storage.rows import Reader

PAST_MS: Final = 60_000  # a time that passed while the request was on its way is accepted

replace = msgspec.structs.replace


class PublishScheduled(msgspec.Struct, array_like=True, frozen=True, tag=106):
    """Publishes the drafts whose time has come, up to MEDIA_PER_PIECE media. Returns how many."""


def planned(apply: Apply, more: PostMore, choices: Choices, *, is_new: bool) -> PostMore:
    """Return the draft's state and time after these choices. Raises Refused `invalid_field`, `conflict`."""
    draft, at_ms = choices.draft, choices.publish_at_ms
    if at_ms and draft is False:
        raise Refused("invalid_field", "publish_at: only a draft has one")
    if at_ms and at_ms < apply.now - PAST_MS:
        raise Refused("invalid_field", "publish_at: this time is over")
    if is_new:
        is_held = draft or bool(at_ms)
        return replace(more, draft=is_held, publish_at_ms=at_ms or 0)
    if not more.draft and (draft or at_ms):
        raise Refused("conflict", "the post is not a draft any more")
    return more if at_ms is None else replace(more, publish_at_ms=at_ms)


def plan(apply: Apply, post_id: int, post: Post, choices: Choices) -> None:
    """Publish a draft, or change its time."""
    before = post.more or NO_POST_MORE
    after = planned(apply, before, choices, is_new=False)
    if before.draft and choices.draft is False:
        release(apply, require_active_user(apply, post.author), post_id, post)
    elif after != before:
        schedule(apply, post_id, before, after)
        POSTS.put(apply, PostKey(post_id), replace(post, more=after))


def publish_scheduled(apply: Apply, _: PublishScheduled) -> int:
    due: list[tuple[int, Post]] = []
    room = MEDIA_PER_PIECE
    for key, _present in SCHEDULED.scan(apply, apply.partition):
        post = POSTS.get(apply, PostKey(key.post))
        if post is None or not is_draft(post):
            raise AssertionError(f"scheduled post {key.post} is not a draft")
        room -= len(post.media)
        if key.at_ms > apply.now or (due and room < 0):
            break
        due.append((key.post, post))
    for number, (post_id, post) in enumerate(due):
        if not has_room(apply):
            return number
        user = USERS.get(apply, UserKey(post.author))
        if user is not None and user.state == "active" and not is_retired(user):
            release(apply, user, post_id, post)
            continue
        # A suspended or retired author cannot post. The draft stays, without a time.
        more = post.more or NO_POST_MORE
        kept = replace(more, publish_at_ms=0)
        schedule(apply, post_id, more, kept)
        POSTS.put(apply, PostKey(post_id), replace(post, more=kept))
    return len(due)


def next_scheduled_ms(rows: Reader, partition: int) -> int | None:
    """Return the time of the partition's next scheduled post; None without one."""
    for key, _ in SCHEDULED.scan(rows, partition):
        return key.at_ms
    return None


def drafts(rows: Reader, author: int, after: int | None, limit: int) -> list[int]:
    """Ids of the author's drafts, newest first, after the draft `after`."""
    beyond = None if after is None else DraftKey(author, after)
    scan = DRAFTS.scan(rows, author, beyond=beyond)
    return [key.post for _, (key, _present) in zip(range(limit), scan, strict=False)]


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {PublishScheduled: publish_scheduled}
