"""Posts: created in three ways, edited and deleted, all in the author's partition.

    PromisePost   for a photo that is uploaded afterwards; the post is `pending` until then
    CreatePost    for an album of media, which may still be uploaded or processed
    CreatePhoto   for a stored photo; creates post, medium and job in one command

Any of them can be a draft, which its author or its time publishes (`draft_commands.py`).

The command itself hides a deleted post; work then deletes its likes and comments, and finally its row.
"""

from collections.abc import Callable, Container
from itertools import islice
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.accounts.mention_rows import bind_mentions, forget_mentions
from node.features.album_access.reaction_rows import forget_reactions
from node.features.album_access.rows import is_waiting
from node.features.media.edit_commands import put_temporary
from node.features.media.upload_commands import UPLOAD_PROMISE_MS, Promised, promise, store
from node.features.posts.choices import Choices, changed_more, new_more
from node.features.posts.comment_commands import end_comments
from node.features.posts.draft_commands import plan, planned
from node.features.posts.guest_consent_rows import keep_earlier_reach
from node.features.posts.like_commands import end_likes
from node.features.posts.recall_commands import send_for_audience, withdraw_from_servers
from node.features.posts.reposter_rows import forget_reposters
from node.features.posts.switch_rows import put_switches, switches_of
from node.features.posts.warning_rows import covered, forget_cover, is_covered_by_moderators
from node.social import (
    album_uses,
    changes,
    entry_photos,
    grids,
    guest_links,
    guest_photos,
    legal_copies,
    mentions,
    newcomers,
    story_rows,
    trash_rows,
)
from node.social import findings as checks
from node.social import media as media_rows
from node.social.alt_texts import described, shown_in
from node.social.audiences import audience_of, is_wider
from node.social.custody import acting_author
from node.social.feature_levels import Level
from node.social.findings import Review
from node.social.hashtags import HASHTAG_MAX, HASHTAGS_MAX
from node.social.held_uploads import is_held_medium
from node.social.keys import PostKey, UserKey
from node.social.legal_rows import CHANGED, DELETED
from node.social.library_rows import mark_post
from node.social.mark_rows import Switches
from node.social.media import (
    ALT_MAX,
    FAILED,
    MEDIA_PER_PIECE,
    POSTS_PER_MEDIUM_MAX,
    READY,
    UNFINISHED_POSTS_PER_MEDIUM_MAX,
    check_text,
    has_room,
    replace,
    with_more,
)
from node.social.medium_uses import Step, end_uses
from node.social.post_kinds import is_upload
from node.social.post_states import is_draft, is_trashed, trash_stamp
from node.social.publication import (
    NO_POST_MORE,
    Album,
    add_post,
    change_audience,
    change_media,
    pending_post,
    withdraw,
    write_media,
)
from node.social.published_texts import Published, PublishedProse
from node.social.records import DRAFTS, IMPORTS, POSTS, TIMELINES, UNFINISHED, USERS, Post, Retracted
from node.social.state_machine import encode
from node.social.upload_marks import pass_mark_on
from node.social.visibility import is_known_abroad, require_active_user, require_own_post, story_of

CAPTION_MAX: Final = 2200  # characters
LOCATION_MAX: Final = 100
ALBUM_MAX: Final = 20  # media of a post
OLD_ALBUM_MAX: Final = 10  # below `Level.STRICT`
OBJECTS_PER_PIECE: Final = 200  # likes or comments that one piece of work deletes


class PromisePost(msgspec.Struct, array_like=True, frozen=True, tag=100):
    """Returns `Promised` with the post's id."""

    author: int
    caption: PublishedProse
    location: Published
    hashtags: tuple[str, ...]  # of the caption: `hashtags.hashtags`
    alt: Published
    mime: str  # type, declared
    size: int  # bytes, declared
    lives_ms: int = UPLOAD_PROMISE_MS  # how long the promise is valid
    choices: Choices | None = None  # only from CHOICES_LEVEL on, as in the commands below
    review: Review | None = None  # why a moderator must see it first; only from `Level.MODERATION` on

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class CreatePost(msgspec.Struct, array_like=True, frozen=True, tag=101):
    """Returns `Created`. Refused `invalid_field` for media that are not the author's or are listed twice,
    `conflict` for failed ones."""

    author: int
    caption: PublishedProse
    location: Published
    hashtags: tuple[str, ...]
    media: tuple[int, ...]  # 1 to ALBUM_MAX, in order
    choices: Choices | None = None
    review: Review | None = None

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class CreatePhoto(msgspec.Struct, array_like=True, frozen=True, tag=102):
    """Creates a post from bytes that are stored, and `Reference`d under a provisional number. Returns
    `Created`."""

    author: int
    caption: PublishedProse
    location: Published
    hashtags: tuple[str, ...]
    alt: Published
    hash: bytes
    mime: str  # type, detected from the content
    size: int
    provisional: int
    choices: Choices | None = None
    review: Review | None = None

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class Created(msgspec.Struct, array_like=True, frozen=True):
    post: int
    media: tuple[int, ...]
    status: str


class EditPost(msgspec.Struct, array_like=True, frozen=True, tag=103):
    """Changes a post; None leaves a field unchanged. Refused `not_found`, `forbidden`, `invalid_field`, and
    `conflict` for new media that are not ready, and for the schedule of a post that is not a draft."""

    actor: int
    post: int
    caption: PublishedProse | None
    hashtags: tuple[str, ...]  # of the new caption
    location: Published | None
    alts: tuple[tuple[int, Published], ...]  # (medium, its alt in this post)
    media: tuple[int, ...] | None = None  # all of them, in order; only from CHOICES_LEVEL on, like `choices`
    choices: Choices | None = None
    review: Review | None = None


class EditHeldPost(EditPost, frozen=True, tag=3091):
    """Changes only the texts of a guest's upload that a custodian stores for the actor."""


class DeletePost(msgspec.Struct, array_like=True, frozen=True, tag=104):
    """Refused `not_found`, `forbidden`."""

    actor: int
    post: int


class DeleteHeldPost(DeletePost, frozen=True, tag=3088):
    """Deletes a guest's upload that a custodian stores for the actor."""


class RetractPost(msgspec.Struct, array_like=True, frozen=True, tag=2250):
    """Like `DeletePost`, but the post's media become temporary uploads, which can be posted again."""

    actor: int
    post: int


class EndPost(msgspec.Struct, array_like=True, frozen=True, tag=100):
    """Work: delete the likes, comments and guests' photos of a deleted post, then its row."""

    post: int


# --- creating ------------------------------------------------------------------------------------------
def _new(
    apply: Apply, author: int, caption: str, location: str, hashtags: tuple[str, ...], choices: Choices | None
) -> Post:
    check_text("caption", caption, CAPTION_MAX)
    check_text("location", location, LOCATION_MAX)
    _check_hashtags(hashtags)
    more = new_more(apply, author, choices)
    if choices is not None:
        more = planned(apply, more, choices, is_new=True)
    return pending_post(
        author=author, caption=caption, location=location, hashtags=hashtags, created_ms=apply.now, more=more
    )


def _check_hashtags(tags: tuple[str, ...]) -> None:
    if tags and (len(tags) > HASHTAGS_MAX or any(len(tag) > 3 * HASHTAG_MAX for tag in tags)):
        raise Refused("invalid_field", "hashtags: not such as the rule makes of a caption")


def _make(
    apply: Apply, new: Post, album: Album, review: Review | None, choices: Choices | None
) -> tuple[int, Post]:
    user = require_active_user(apply, new.author)
    grids.start(apply)
    post_id = apply.mint()
    new = _with_cover(apply, post_id, new, choices)
    if choices is not None and apply.level >= Level.VERSION_1_4:
        switches = Switches(comments_off=choices.comments_off, reposts_off=choices.reposts_off)
        put_switches(apply, post_id, switches)
    choose_local(apply, post_id, new, choices)
    why = checks.reasons(apply, review, album)
    if choices is not None and choices.mentions:
        mentions.set_mentions(apply, post_id, choices.mentions)
    if not is_draft(new) and story_of(new) is None:
        changes.announce(apply, changes.Posted(new.author, post_id))
    post = add_post(apply, user, post_id, checks.in_review(new) if why else new, album)
    checks.hold_post(apply, post_id, why)
    return post_id, post


def choose_local(apply: Apply, post_id: int, post: Post, choices: Choices | None) -> None:
    """Raises Refused `conflict`."""
    if choices is None or choices.stays_local is None or apply.level < Level.STRICT:
        return
    switches = switches_of(apply, post_id)
    if switches.stays_local != choices.stays_local and (post.published or (post.more and post.more.place)):
        raise Refused("conflict", "local_only: this cannot be changed after a post was published")
    put_switches(apply, post_id, replace(switches, stays_local=choices.stays_local))


def _with_cover(apply: Apply, post_id: int, post: Post, choices: Choices | None) -> Post:
    if choices is None or choices.is_covered is None or apply.level < Level.STRICT:
        return post
    check_text("warning", choices.warning, CAPTION_MAX)
    return covered(apply, post_id, post, choices.is_covered, choices.warning)


def promise_post(apply: Apply, command: PromisePost) -> Promised:
    author = command.author
    new = _new(apply, author, command.caption, command.location, command.hashtags, command.choices)
    lives_ms = command.lives_ms
    media_id, medium = promise(apply, author, command.mime, command.size, command.alt, lives_ms)
    album: Album = {media_id: (None, medium)}
    post_id, _ = _make(apply, new, album, command.review, command.choices)
    write_media(apply, author, album)
    return Promised(media_id, medium.expires_ms, post_id)


def create_photo(apply: Apply, command: CreatePhoto) -> Created:
    author = command.author
    new = _new(apply, author, command.caption, command.location, command.hashtags, command.choices)
    media_id, medium = store(apply, author, command.hash, command.mime, command.size, command.alt)
    album: Album = {media_id: (None, medium)}
    post_id, post = _make(apply, new, album, command.review, command.choices)
    write_media(apply, author, album, command.provisional)
    return Created(post_id, (media_id,), post.status)


def create_post(apply: Apply, command: CreatePost) -> Created:
    author = command.author
    new = _new(apply, author, command.caption, command.location, command.hashtags, command.choices)
    post_id, post = make_post(apply, new, command.media, command.review, command.choices)
    return Created(post_id, command.media, post.status)


def make_post(
    apply: Apply,
    new: Post,
    media: tuple[int, ...],
    review: Review | None,
    choices: Choices | None = None,
) -> tuple[int, Post]:
    """Create a post from media of its author. Raises Refused `invalid_field`, `conflict`."""
    album = _album(apply, new.author, media, None)
    others = (post_id for _, medium in album.values() for post_id in medium.posts)
    if apply.level >= Level.VERSION_1_3 and any(is_covered_by_moderators(apply, other) for other in others):
        new = replace(new, more=replace(new.more or NO_POST_MORE, sensitive=True))
    post_id, post = _make(apply, new, album, review, choices)
    write_media(apply, new.author, album)
    return post_id, post


def album_max(level: int) -> int:
    return ALBUM_MAX if level >= Level.STRICT else OLD_ALBUM_MAX


def _album(apply: Apply, author: int, media_ids: tuple[int, ...], post: Post | None) -> Album:
    """Return the media of a new post, or the new media of a post. Raises Refused `invalid_field`,
    `conflict`."""
    if not 1 <= len(media_ids) <= album_max(apply.level):
        raise Refused("invalid_field", f"media_ids: {len(media_ids)}, want 1 to {album_max(apply.level)}")
    present = [entry.media for entry in post.media] if post else []
    album: Album = {}
    for media_id in media_ids:
        medium = media_rows.get(apply, author, media_id)
        is_own = medium and not media_rows.is_apart(medium) and not is_held_medium(apply, media_id, medium)
        if medium is None or media_id in album or not is_own:
            why = "comes twice" if media_id in album else "is not one of yours"
            raise Refused("invalid_field", f"media_ids: {media_id} {why}")
        album[media_id] = (medium, medium)
        if media_id in present:
            continue
        entry_photos.require_unlocked_medium(apply, medium)
        if apply.level >= Level.VERSION_1_3:
            media_rows.require_not_withheld(apply, medium)
            _require_accepted(apply, media_id, medium.posts)
        if medium.state == FAILED:
            raise Refused("conflict", f"medium {media_id} failed: {medium.failure}")
        if post is not None and post.published and medium.state != READY:
            raise Refused("conflict", f"medium {media_id} is {medium.state}; wait until it is ready")
        posts_max = POSTS_PER_MEDIUM_MAX if medium.state == READY else UNFINISHED_POSTS_PER_MEDIUM_MAX
        if len(medium.posts) >= posts_max:
            raise Refused("conflict", f"medium {media_id} is {medium.state} and in {posts_max} posts already")
    return album


def _require_accepted(apply: Apply, media_id: int, post_ids: tuple[int, ...]) -> None:
    of_guests = (post_id for post_id in post_ids if album_uses.guest_of(apply, post_id) is not None)
    uses = [use for post_id in of_guests for use, _ in album_uses.ALBUM_USES.scan(apply, post_id)]
    if any(is_waiting(apply, use.album, media_id) for use in uses):
        raise Refused("conflict", f"medium {media_id} is from a guest; accept it in its album first")


def _check_widening(apply: Apply, post_id: int, post: Post, choices: Choices | None) -> None:
    """Another post must not show more people the photo of one that moderators withhold."""
    if apply.level < Level.VERSION_1_3 or choices is None or choices.audience is None:
        return
    for entry in post.media if is_wider(choices.audience, audience_of(post)) else ():
        if medium := media_rows.get(apply, post.author, entry.media):
            media_rows.require_not_withheld(apply, medium, besides=post_id)


# --- changing ------------------------------------------------------------------------------------------
def edit_post(apply: Apply, command: EditPost, step: Step = "removes") -> None:
    """`step` is for the media that leave the post."""
    post = require_own_post(apply, command.post, command.actor)
    entry_photos.require_unlocked(apply, command.post)
    _check_widening(apply, command.post, post, command.choices)
    edited = post
    if command.caption is not None:
        check_text("caption", command.caption, CAPTION_MAX)
        _check_hashtags(command.hashtags)
        bind_mentions(apply, command.post, post.caption, command.caption)
        edited = replace(edited, caption=command.caption, hashtags=command.hashtags)
    if command.location is not None:
        check_text("location", command.location, LOCATION_MAX)
        edited = replace(edited, location=command.location)
    if command.alts:
        alts = dict(command.alts)
        for media_id, alt in command.alts:
            check_text("alt", alt, ALT_MAX)
            if media_id not in (command.media or [entry.media for entry in post.media]):
                raise Refused("invalid_field", f"alts: post {command.post} does not show medium {media_id}")
        entries = tuple(replace(entry, alt=alts.get(entry.media, entry.alt)) for entry in post.media)
        edited = replace(edited, media=entries)
    if command.choices is not None:
        more = changed_more(post.more or NO_POST_MORE, command.choices, apply.level)
        edited = replace(edited, more=None if more == NO_POST_MORE else more)
    edited = _with_cover(apply, command.post, edited, command.choices)
    choose_local(apply, command.post, post, command.choices)
    media_ids = tuple(entry.media for entry in post.media)
    new_media = media_ids if command.media is None else command.media
    removed = [media_id for media_id in media_ids if media_id not in new_media]
    added = [media_id for media_id in new_media if media_id not in media_ids]
    if added and apply.level >= Level.VERSION_1_4 and album_uses.guest_of(apply, command.post) is not None:
        raise Refused("conflict", "a guest's upload can get no other photos; make a post with them instead")
    if edited != post or new_media != media_ids:
        legal_copies.keep_post(apply, command.post, post, CHANGED)
        if apply.level >= Level.VERSION_1_4:
            end_uses(apply, post.author, command.post, removed, step)
        edited = replace(edited, edited_ms=0 if is_draft(post) else apply.now)
        if not is_draft(post):
            grids.move(apply, command.post, post, edited)
        POSTS.put(apply, PostKey(command.post), edited)
        mark_post(apply, edited)
        album_uses.note_edit(apply, command.post, post, edited)
    if audience_of(edited) != audience_of(post):
        keep_earlier_reach(apply, command.post, post)
    if post.published and audience_of(edited) != audience_of(post):
        change_audience(apply, command.post, post, edited)
        send_for_audience(apply, command.post, post, edited)
    if new_media != media_ids or _shows(edited) != _shows(post):
        user = require_active_user(apply, post.author)
        album = _album(apply, post.author, new_media, post)
        for media_id, alt in command.alts:  # of new media; the others have theirs already
            if media_id not in media_ids:
                album[media_id] = (album[media_id][0], described(album[media_id][1], alt))
        edited = change_media(apply, user, command.post, edited, album)
        if apply.level < Level.VERSION_1_4:
            end_uses(apply, post.author, command.post, removed, "deletes")
        if removed or (added and apply.level >= Level.VERSION_1_4):
            album_uses.follow_photos(apply, command.post, added)
    if why := checks.reasons(apply, command.review, added):
        checks.hold_post(apply, command.post, why)
        edited = POSTS.get(apply, PostKey(command.post)) or edited
    elif post.published and edited != post:
        changes.announce(apply, changes.Edited(post.author, command.post))
    if command.choices is not None:
        plan(apply, command.post, edited, command.choices)
        if command.choices.mentions is not None:
            mentions.set_mentions(apply, command.post, command.choices.mentions)
        mentions.notify_mentioned(apply, command.post, post.author)


def _shows(post: Post) -> tuple[str, ...]:
    return post.more.shows if post.more else ()


def delete_post(apply: Apply, command: DeletePost) -> None:
    post = require_own_post(apply, command.post, command.actor)
    begin_deletion(apply, command.post, post)


def delete_held_post(apply: Apply, command: DeleteHeldPost) -> None:
    delete_post(apply, replace(command, actor=_custodian(apply, command)))


def edit_held_post(apply: Apply, command: EditHeldPost) -> None:
    edit_post(apply, replace(command, actor=_custodian(apply, command), media=None, choices=None))


def _custodian(apply: Apply, command: DeleteHeldPost | EditHeldPost) -> int:
    author = acting_author(apply, command.post, command.actor)
    if author == command.actor:
        raise Refused("not_found", f"there is no post {command.post}")
    return author


def retract_post(apply: Apply, command: RetractPost) -> None:
    post = require_own_post(apply, command.post, command.actor)
    entry_photos.require_unlocked(apply, command.post)
    more, switches = post.more or NO_POST_MORE, switches_of(apply, command.post)
    retracted = Retracted(more.audience, switches.stays_local, more.license, more.shows, more.offers_original)
    if apply.level >= Level.VERSION_1_4:
        retracted = replace(
            retracted, comments_off=switches.comments_off, reposts_off=switches.reposts_off,
            location=post.location, date=more.date,
        )  # fmt: skip
    kept = []
    for entry in post.media:
        medium = media_rows.get(apply, post.author, entry.media)
        if medium is None or not medium.original:
            continue
        marked = with_more(described(medium, entry.alt), retracted=retracted)
        if medium.posts != (command.post,):  # The library can still use it, for anybody.
            marked = shown_in(apply, post, marked, entry.alt)
        if medium.posts == (command.post,):
            put_temporary(apply, post.author, entry.media, medium, replace(marked, posts=(), shown=False))
            kept.append(entry.media)
        else:
            media_rows.put(apply, post.author, entry.media, medium, marked)
    begin_deletion(apply, command.post, post, kept)


def begin_deletion(apply: Apply, post_id: int, post: Post, kept: Container[int] = ()) -> None:
    """Hide the post from everybody and release its media, except those in `kept`; work deletes likes,
    comments and the row itself."""
    legal_copies.keep_post(apply, post_id, post, DELETED)
    POSTS.put(apply, PostKey(post_id), replace(post, deleting=True))
    withdraw(apply, post_id, post)
    if is_trashed(post):
        trash_rows.remove(apply, post.author, trash_stamp(post))
        album_uses.give_up_place(apply, post_id, post)
    if is_known_abroad(USERS.get(apply, UserKey(post.author))):
        withdraw_from_servers(apply, post_id, post)
    story_rows.release(apply, post_id, post)
    released = [entry.media for entry in post.media if entry.media not in kept]
    end_uses(apply, post.author, post_id, released, "deletes")
    if apply.level >= Level.VERSION_1_4 and is_upload(post):
        pass_mark_on(apply, post)
    guest_links.forget_post(apply, post.author, post_id)
    entry_photos.forget_post(apply, post.author, post_id)
    mentions.tell_tagged_later(apply, post_id)
    apply.add_work(encode(EndPost(post_id)))


def end_post(apply: Apply, work: EndPost) -> EndPost | None:
    if not album_uses.forget_post(apply, work.post):
        return work
    post = POSTS.get(apply, PostKey(work.post))
    if post is not None and not guest_photos.end_photos(apply, work.post, post.author):
        return work
    room = end_likes(apply, work.post, OBJECTS_PER_PIECE)
    if room and end_comments(apply, work.post, room) and mentions.forget_post(apply, work.post):
        forget_cover(apply, work.post)
        forget_mentions(apply, work.post)
        forget_reposters(apply, work.post)
        if post is not None:
            forget_reactions(apply, work.post, post.author)
        POSTS.delete(apply, PostKey(work.post))
        return None
    return work


# --- the end of an account -----------------------------------------------------------------------------
def delete_posts_piece(
    apply: Apply, owner: int, limit: int, passes_on: Callable[[Apply, int, Post], bool]
) -> bool:
    """Delete posts of a deleted account, oldest first, up to `limit` and MEDIA_PER_PIECE media in all; True
    when none is left. `passes_on` may keep a post for another account, which ends the piece."""
    room = MEDIA_PER_PIECE
    post_ids: list[int] = []
    for _, entry in TIMELINES.scan(apply, owner, reverse=True):
        post_ids.append(entry.post)
        if len(post_ids) == limit:
            break
    if len(post_ids) < limit:
        for key, _present in UNFINISHED.scan(apply, owner, reverse=True):
            post_ids.append(key.post)
            if len(post_ids) == limit:
                break
    if len(post_ids) < limit:
        post_ids += [key.post for key, _ in islice(DRAFTS.scan(apply, owner), limit - len(post_ids))]
    trashed = (entry.id for _, entry in trash_rows.TRASH.scan(apply, owner) if not entry.is_album)
    post_ids += islice(trashed, limit - len(post_ids))
    if not post_ids:  # what is left was imported, or is a story, and is in none of these lists
        post_ids = [of.post for _, of in islice(IMPORTS.scan(apply, owner), limit)]
        post_ids = post_ids or list(islice(story_rows.all_stories(apply, owner), limit))
    for number, post_id in enumerate(post_ids):
        post = POSTS.get(apply, PostKey(post_id))
        if post is None:
            raise AssertionError(f"post {post_id} of author {owner} has a place and no row")
        if (number and len(post.media) > room) or not has_room(apply) or passes_on(apply, post_id, post):
            return False
        room -= len(post.media)
        begin_deletion(apply, post_id, post)
    if len(post_ids) == limit or next(IMPORTS.scan(apply, owner), None) is not None:
        return False
    return next(story_rows.all_stories(apply, owner), None) is None


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    PromisePost: promise_post,
    CreatePost: create_post,
    CreatePhoto: create_photo,
    EditPost: edit_post,
    DeletePost: delete_post,
    DeleteHeldPost: delete_held_post,
    EditHeldPost: edit_held_post,
    RetractPost: retract_post,
}
WORK: Final[_Functions] = {EndPost: end_post}
