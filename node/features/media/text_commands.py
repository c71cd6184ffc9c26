"""The keywords of media, and the texts of their files that posts publish.

A medium's keywords are private. A post publishes them if it has an entry for the medium in
`PostMore.keywords`, even an empty one: the entry follows later changes, and is filled once the file is read.

A command passes as many media as one apply can, and returns an `Outcome` for each. A medium with many posts
may need several commands. Refusing one rolls nothing back, so each step checks before it writes.
"""

from collections.abc import Callable, Iterable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import put_mention_times
from node.features.media.edit_commands import own_medium
from node.social import changes, legal_copies
from node.social import media as media_rows
from node.social.album_uses import guest_of, note_edit
from node.social.entry_photos import require_unlocked_medium
from node.social.keys import JobKey, PostKey
from node.social.legal_rows import CHANGED
from node.social.library_rows import mark_post
from node.social.media import NO_MORE, READY, has_room, replace
from node.social.media_jobs import CompleteJob, complete_job
from node.social.post_states import is_deleted, is_draft, is_gone
from node.social.publication import published_keywords, with_keywords
from node.social.published_texts import Published, PublishedProse
from node.social.records import JOBS, POSTS, Media, Post
from node.social.text_links import possible_mentions
from node.social.visibility import require_active_user, story_of
from storage.rows import Reader

ITEMS_MAX: Final = 200  # media of one command
OUTDATED: Final = "the photo was changed at the same time; try again"
BEFORE_ALL_NAMES_MS: Final = 1  # as the time of a mention, it means no account


class FileTexts(msgspec.Struct, array_like=True, frozen=True):
    caption: PublishedProse = ""  # for posts that have none
    keywords: tuple[Published, ...] = ()


class NewKeywords(msgspec.Struct, array_like=True, frozen=True):
    media: int
    keywords: tuple[str, ...]
    is_checked: bool  # Posts may publish them.


class NewTexts(msgspec.Struct, array_like=True, frozen=True):
    media: int
    texts: FileTexts | None  # None withdraws the keywords
    is_ready: bool  # the medium was, when `texts` were taken from it


class Outcome(msgspec.Struct, array_like=True, frozen=True):
    code: str = ""  # of the problem, if the medium was refused
    detail: str = ""


class SetKeywords(msgspec.Struct, array_like=True, frozen=True, tag=3130):
    """Sets the keywords of media, and of the posts that publish them. Returns outcomes."""

    owner: int
    items: tuple[NewKeywords, ...]


class PublishFileTexts(msgspec.Struct, array_like=True, frozen=True, tag=3131):
    """Has the posts of media publish their texts, or withdraw their keywords. Returns outcomes."""

    owner: int
    items: tuple[NewTexts, ...]
    post: int  # only this one; 0: all
    is_edit: bool  # False: the post was made a moment ago


class CompleteDescribedJob(msgspec.Struct, array_like=True, frozen=True, tag=3132):
    """Like `CompleteJob`, for a file with texts. Posts that wait for them get them before they appear."""

    job: CompleteJob
    texts: FileTexts  # without those that the checks do not allow


def described_medium(rows: Reader, owner: int, media_id: int) -> Media:
    """Return a medium whose texts its owner may change. Raises Refused `not_found`, `conflict`."""
    medium = own_medium(rows, owner, media_id)
    if media_rows.is_apart(medium):
        raise Refused("conflict", f"medium {media_id} belongs to a guest or a message")
    require_unlocked_medium(rows, medium)
    return medium


def _posts_of(rows: Reader, medium: Media) -> dict[int, Post]:
    posts = ((post_id, POSTS.get(rows, PostKey(post_id))) for post_id in medium.posts)
    return {post_id: post for post_id, post in posts if post and not is_deleted(post)}


def publishing_posts(rows: Reader, media_id: int, medium: Media) -> dict[int, Post]:
    """Return the posts that publish the medium's keywords, also those in the trash."""
    return {id: post for id, post in _posts_of(rows, medium).items() if media_id in published_keywords(post)}


def is_from_guest(rows: Reader, medium: Media) -> bool:
    return any(guest_of(rows, post_id) is not None for post_id in medium.posts)


def own_files(rows: Reader, post: Post) -> list[int]:
    """Return the media of a post whose files' texts its author may publish."""
    media = {entry.media: media_rows.get(rows, post.author, entry.media) for entry in post.media}
    return [media_id for media_id, medium in media.items() if medium and not is_from_guest(rows, medium)]


def posts_with_texts(
    rows: Reader, media_id: int, medium: Media, texts: FileTexts | None, only: int = 0
) -> dict[int, tuple[Post, Post]]:
    """Return the posts that change by `PublishFileTexts`, before and after. Raises Refused `conflict`."""
    posts = {id: post for id, post in _posts_of(rows, medium).items() if only in (0, id)}
    if texts is not None:
        posts = {id: post for id, post in posts.items() if not is_gone(post) and story_of(post) is None}
        if not posts or is_from_guest(rows, medium):
            raise Refused("conflict", "only your own posts and uploads can publish the texts of a file")
    pairs = {id: (post, _with_texts(post, media_id, texts)) for id, post in posts.items()}
    return {id: (before, after) for id, (before, after) in pairs.items() if before != after}


def _with_texts(post: Post, media_id: int, texts: FileTexts | None) -> Post:
    if texts is None:
        return with_keywords(
            post, {id: kept for id, kept in published_keywords(post).items() if id != media_id}
        )
    post = with_keywords(post, published_keywords(post) | {media_id: texts.keywords})
    return replace(post, caption=post.caption or texts.caption)


def _write(apply: Apply, post_id: int, before: Post, after: Post, *, is_edit: bool) -> None:
    """A file's caption was not written for this site, so it gets neither hashtags nor mentions."""
    is_captioned = after.caption != before.caption
    if is_captioned:
        put_mention_times(
            apply, post_id, dict.fromkeys(possible_mentions(after.caption), BEFORE_ALL_NAMES_MS)
        )
    is_seen = is_captioned or _shown_keywords(before) != _shown_keywords(after)
    if is_edit and is_seen:
        (legal_copies.keep_post if is_captioned else legal_copies.keep_facts)(apply, post_id, before, CHANGED)
        after = replace(after, edited_ms=0 if is_draft(after) else apply.now)
    POSTS.put(apply, PostKey(post_id), after)
    mark_post(apply, after)
    if is_seen:
        note_edit(apply, post_id, before, after)
    if after.published and is_seen:
        changes.announce(apply, changes.Edited(after.author, post_id))


def _shown_keywords(post: Post) -> list[tuple[int, tuple[str, ...]]]:
    return [entry for entry in published_keywords(post).items() if entry[1]]


def _write_all(apply: Apply, posts: dict[int, tuple[Post, Post]], *, is_edit: bool) -> bool:
    """Returns False if the apply is full."""
    for post_id, (before, after) in posts.items():
        if not has_room(apply):
            return False
        if before != after:
            _write(apply, post_id, before, after, is_edit=is_edit)
    return True


def _pass[Item](
    apply: Apply, owner: int, items: Iterable[Item], step: Callable[[Item], bool]
) -> list[Outcome]:
    require_active_user(apply, owner)
    outcomes = []
    for item in items:
        try:
            if not has_room(apply) or not step(item):
                break
            outcomes.append(Outcome())
        except Refused as refusal:
            outcomes.append(Outcome(refusal.code, refusal.detail))
    return outcomes


def set_keywords(apply: Apply, command: SetKeywords) -> list[Outcome]:
    def step(item: NewKeywords) -> bool:
        medium = described_medium(apply, command.owner, item.media)
        posts = publishing_posts(apply, item.media, medium)
        if posts and not item.is_checked:
            raise Refused("conflict", OUTDATED)
        if (after := media_rows.with_more(medium, keywords=item.keywords)) != medium:
            media_rows.put(apply, command.owner, item.media, medium, after)
        texts = FileTexts(keywords=item.keywords)
        pairs = {id: (post, _with_texts(post, item.media, texts)) for id, post in posts.items()}
        return _write_all(apply, pairs, is_edit=True)

    return _pass(apply, command.owner, command.items[:ITEMS_MAX], step)


def publish_file_texts(apply: Apply, command: PublishFileTexts) -> list[Outcome]:
    def step(item: NewTexts) -> bool:
        medium = described_medium(apply, command.owner, item.media)
        if item.texts is not None and item.is_ready != (medium.state == READY):
            raise Refused("conflict", OUTDATED)
        posts = posts_with_texts(apply, item.media, medium, item.texts, command.post)
        return _write_all(apply, posts, is_edit=command.is_edit)

    return _pass(apply, command.owner, command.items[:ITEMS_MAX], step)


def complete_described_job(apply: Apply, command: CompleteDescribedJob) -> None:
    """An unfinished medium has few posts. If the job is refused, nothing is written."""
    media_id, job = command.job.media, JOBS.get(apply, JobKey(command.job.media))
    medium = media_rows.get(apply, job.owner, media_id) if job else None
    if (
        medium and (medium.more or NO_MORE).keywords is None
    ):  # Otherwise its owner or an import has set texts.
        for post_id, post in publishing_posts(apply, media_id, medium).items():
            _write(apply, post_id, post, _with_texts(post, media_id, command.texts), is_edit=False)
    complete_job(apply, command.job)


COMMANDS: Final[dict[type, Callable[..., Any]]] = {
    SetKeywords: set_keywords,
    PublishFileTexts: publish_file_texts,
    CompleteDescribedJob: complete_described_job,
}
