"""Publishing, editing and deleting posts, likes and comments, with all rules that apply to them.

The actions raise Refused and Problem. They return when the write is committed; call `require_visible` for the
post's partition before reading it.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

import msgspec

from cluster.partition.commands import Refused
from node.blobs.receiver import Received, UploadReceiver
from node.features.accounts import mention_reads
from node.features.album_access.actions import IN_ALBUM, album_after, find_album, own_album_of
from node.features.checks.edit_locks import require_unlocked
from node.features.checks.publishing import allowed_text
from node.features.media.actions import (
    Promise,
    declared_upload,
    name_medium,
    review_descriptions,
    set_alt,
    upload_lifetime_ms,
    wait_for_media,
)
from node.features.media.edit_commands import own_medium
from node.features.media.upload_commands import Promised
from node.features.posts import preference_commands
from node.features.posts.choices import NONE, Choices, checked_facts, checked_license
from node.features.posts.commands import (
    Created,
    CreatePhoto,
    CreatePost,
    DeleteHeldPost,
    DeletePost,
    EditHeldPost,
    EditPost,
    PromisePost,
    RetractPost,
)
from node.features.posts.comment_commands import (
    COMMENT_MAX,
    NEEDS_ALBUM,
    AddComment,
    Added,
    DeleteAlbumComment,
    DeleteComment,
    DeleteTakenAlbumComment,
)
from node.features.posts.like_commands import Like, Likes, Unlike, UnlikeHidden
from node.features.posts.preference_commands import Preferences, SetPreferences
from node.features.posts.recall_commands import ResendPost
from node.features.posts.text_actions import publish_with_upload, wants_file_texts
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.remote_lookup import require_opt_in, resolve_mentions
from node.social import media as media_rows
from node.social import records
from node.social.audiences import EVERYONE, ME, InAlbum
from node.social.custody import acting_author
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.hiding import REVIEW
from node.social.keys import LikeKey, PostKey
from node.social.medium_uses import needs_trash
from node.social.mentions import MENTIONS_MAX
from node.social.post_states import is_draft, why_hidden
from node.social.text_links import Mention, find_links
from node.social.validation import is_blank
from node.social.visibility import find_post, require_own_post, story_of
from storage.ids import partition_of

MENTION_SIGNS: Final = "@＠"


class AddedComment(NamedTuple):
    id: int
    created_ms: int
    thread: int  # the comment below which it is shown; 0 if it is no reply
    is_held: bool  # others see it once a moderator has read it
    audience: str
    album: int = 0  # in which it was written


# --- posts ---------------------------------------------------------------------------------------------
async def publish_media(
    caller: Caller,
    media: Sequence[int],
    *,
    caption: str = "",
    location: str = "",
    choices: Choices = NONE,
    file_texts: bool | None = None,
) -> Created:
    """Create a post of one or more media that the caller has uploaded. It appears once they are processed."""
    file_texts = wants_file_texts(caller, file_texts)
    review = await review_descriptions(caller, media)
    command = CreatePost(caller.user, caption, location, hashtags(caption), tuple(media), choices, review)
    command = await _prepare(caller, command)
    created = await caller.do(caller.home, command, Created, checked=command)
    if file_texts:
        await publish_with_upload(caller, created.post, created.media, is_new=True)
    return created


async def publish_photo(
    caller: Caller,
    photo: Received,
    *,
    caption: str = "",
    location: str = "",
    alt: str = "",
    choices: Choices = NONE,
    file_texts: bool | None = None,
) -> Created:
    """Create a post of a photo that has arrived. Abandon its staged file afterwards, whatever the outcome."""
    if photo.type is None:
        raise Problem("unsupported_media", photo.refusal)
    file_texts = wants_file_texts(caller, file_texts)
    checked = await _prepare(caller, CreatePhoto(
        caller.user, caption, location, hashtags(caption), alt, photo.hash, photo.type.mime, photo.size,
        provisional=0, choices=choices,
    ))  # fmt: skip
    receiver = caller.node.get(UploadReceiver)
    stored = await receiver.store(photo, caller.user)
    command = msgspec.structs.replace(checked, hash=stored.hash, provisional=stored.media)
    limited = receiver.quota.limited(caller.user, command)
    created = await caller.do(caller.home, limited, Created, checked=checked, step=CreatePhoto.__name__)
    if file_texts:
        await publish_with_upload(caller, created.post, created.media, is_new=True)
    await name_medium(caller, created.media[0], photo.name)
    return created


async def promise_post(
    caller: Caller,
    content_type: str,
    size: int,
    *,
    caption: str = "",
    location: str = "",
    alt: str = "",
    choices: Choices = NONE,
    name: str = "",
    file_texts: bool | None = None,
) -> Promise:
    """Create a post whose only file is sent next, with `receive_upload`."""
    content_type, size = declared_upload(caller.node, content_type, size)
    file_texts = wants_file_texts(caller, file_texts)
    command = PromisePost(
        caller.user, caption, location, hashtags(caption), alt, content_type, size,
        upload_lifetime_ms(caller.node), choices,
    )  # fmt: skip
    command = await _prepare(caller, command)
    promised = await caller.do(caller.home, command, Promised, checked=command)
    if file_texts:
        await publish_with_upload(caller, promised.post, [promised.media], is_new=True)
    await name_medium(caller, promised.media, name)
    return Promise(promised, content_type, size)


async def edit_post(
    caller: Caller,
    post: int,
    *,
    caption: str | None = None,
    location: str | None = None,
    alts: Mapping[int, str] | None = None,
    media: Sequence[int] | None = None,
    choices: Choices = NONE,
    step: str = "",
) -> None:
    """Change a post, or publish a draft. None leaves a part unchanged. `alts` has descriptions by medium, and
    `media` are all media of the post, in their new order. `step` is that of `Caller.do`."""
    if media is not None:
        await wait_for_media(caller.node, caller.user, media)
    alts = dict(sorted((alts or {}).items()))
    caller.require_accepted_texts()
    review = await review_descriptions(caller, _added_media(caller, post, {*(media or ())} - {*alts}))
    with caller.node.database.read() as rows:
        is_known = partition_of(post) < caller.node.partitions
        is_held = is_known and acting_author(rows, post, caller.user) != caller.user
    if is_held and (media is not None or choices != NONE):
        raise Problem(
            "forbidden", "of a guest's photo that came with an album, only the texts can be changed"
        )
    command = (EditHeldPost if is_held else EditPost)(
        caller.user, post, caption, () if caption is None else hashtags(caption), location,
        tuple(alts.items()), None if media is None else tuple(media), choices, review,
    )  # fmt: skip
    command = await _prepare(caller, command, edited=post)
    if await _changes_what_moderators_judge(caller, command) or await _hides_typed_facts(caller, command):
        await require_unlocked(caller, (post,))
    if media is not None and caller.node.database.level < Level.VERSION_1_4:
        await _refuse_last_uses(caller, post, media)
    delivered_to = None if media is None else ALL_DESTINATIONS  # the post's albums
    await caller.do(partition_of(post), command, checked=command, step=step, delivered_to=delivered_to)


async def _refuse_last_uses(caller: Caller, post_id: int, kept: Collection[int]) -> None:
    """Older nodes would delete the original of a photo that leaves its last post."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        for entry in require_own_post(rows, post_id, caller.user).media:
            medium = None if entry.media in kept else media_rows.get(rows, caller.user, entry.media)
            if medium and needs_trash(rows, entry.media, medium, post_id):
                caller.node.database.require_level(Level.VERSION_1_4)


async def describe_medium(caller: Caller, media: int, alt: str, *, refuses_published: bool = False) -> None:
    """Describe a medium for later posts, and in its drafts and scheduled posts. Published posts change only
    by an edit. With `refuses_published`, raises Problem conflict if only these show it, with another
    description."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        shown_in = own_medium(rows, caller.user, media).posts
        posts = {post_id: post for post_id in shown_in if (post := find_post(rows, post_id, caller.user))}
    outdated = [
        post_id
        for post_id, post in posts.items()
        if any(entry.media == media and entry.alt != alt for entry in post.media)
    ]
    if refuses_published and outdated and not any(map(_awaits_publication, posts.values())):
        raise Problem("conflict", "This medium is published. Edit its post to change the description.")
    await set_alt(caller, media, alt)
    for post_id in outdated:
        if _awaits_publication(posts[post_id]):
            await edit_post(caller, post_id, alts={media: alt}, step=f"alt {media} in {post_id}")
    await caller.node.database.require_visible(caller.home)


def _awaits_publication(post: records.Post) -> bool:
    """Return whether a post is a draft, or waits for its files. Stories and hidden posts have no `published`
    either."""
    return is_draft(post) or not (post.published or why_hidden(post) or story_of(post))


async def _prepare[PostCommand: (CreatePost, CreatePhoto, PromisePost, EditPost)](
    caller: Caller, command: PostCommand, edited: int = 0
) -> PostCommand:
    """Check the command, and add its mentions. In this order, a refused caption causes no requests to other
    servers. `edited` is the post that the command changes."""
    command = await caller.check(command)
    await resolve_mentions(caller, command.caption)
    unlinked = await _unlinked_before(caller.node, edited, command.caption) if edited else ()
    choices = _with_mentions(caller.node, command.choices or NONE, command.caption, unlinked)
    return msgspec.structs.replace(command, choices=choices)


def _added_media(caller: Caller, post: int, media: Iterable[int]) -> list[int]:
    """Return those of the media that the post does not show yet."""
    with caller.node.database.read() as rows:
        stored = {medium: media_rows.get(rows, caller.user, medium) for medium in media}
    return [medium for medium, row in stored.items() if row is None or post not in row.posts]


async def _changes_what_moderators_judge(caller: Caller, edit: EditPost) -> bool:
    """Return whether the edit adds a photo, or a text that a moderator must read, to a held post."""
    node, partition = caller.node, partition_of(edit.post)
    if (edit.media is None and edit.review is None) or partition >= node.partitions:
        return False
    await node.database.require_current(partition)
    with node.database.read() as rows:
        post = require_own_post(rows, edit.post, caller.user)
    if why_hidden(post) != REVIEW:
        return False
    alts = {entry.media: entry.alt for entry in post.media}
    old_texts = {post.caption, post.location, *alts.values()}
    new_texts = {edit.caption, edit.location, *dict(edit.alts).values()} - old_texts
    adds_photo = any(medium not in alts for medium in edit.media or ())
    return adds_photo or any(text and not allowed_text(node, text) for text in new_texts)


async def _hides_typed_facts(caller: Caller, edit: EditPost) -> bool:
    """Return whether the post would stop showing a text that its author typed as a fact of a photo."""
    node, partition = caller.node, partition_of(edit.post)
    shows = edit.choices.shows if edit.choices else None
    if shows is None or partition >= node.partitions:
        return False
    await node.database.require_current(partition)
    with node.database.read() as rows:
        post = require_own_post(rows, edit.post, caller.user)
        return any(
            name in records.TEXT_FACTS and name not in shows and getattr(shown.facts, name)
            for entry, shown in zip(post.media, post.more.media if post.more else (), strict=False)
            if shown.facts
            for name in media_rows.typed_facts_of(media_rows.get(rows, post.author, entry.media))
        )


async def delete_post(caller: Caller, post: int, *, keeps_media: bool = False) -> None:
    command = (RetractPost if keeps_media else DeletePost)(caller.user, post)
    try:
        await caller.do(partition_of(post), command, grows=False)
    except Refused as refusal:
        if refusal.code != "not_found" or keeps_media or partition_of(post) >= caller.node.partitions:
            raise
        with caller.node.database.read() as rows:
            if acting_author(rows, post, caller.user) == caller.user:
                raise
        await caller.do(partition_of(post), DeleteHeldPost(caller.user, post), grows=False)


async def resend_post(caller: Caller, post: int) -> None:
    """Have other servers delete a post with its history, and send it to them as a new one."""
    caller.node.database.require_level(Level.VERSION_1_1)
    await caller.do(partition_of(post), ResendPost(caller.user, post), grows=False)


async def change_preferences(caller: Caller, choices: Choices, file_texts: bool | None = None) -> None:
    """Make these choices of licence, facts, originals and audience the defaults of the caller's new posts."""
    _require_known_facts(caller.node, choices)
    with caller.node.database.read() as rows:
        before = preference_commands.read(rows, caller.user)
    after = Preferences(
        before.license if choices.license is None else checked_license(choices.license),
        before.shows if choices.shows is None else checked_facts(choices.shows, caller.node.database.level),
        before.offers_original if choices.offers_original is None else choices.offers_original,
        before.audience if choices.audience is None else choices.audience,
        wants_file_texts(caller, file_texts),
    )
    await caller.do(caller.home, SetPreferences(caller.user, after))
    await caller.node.database.require_visible(caller.home)


def _require_known_facts(node: Node, choices: Choices) -> None:
    if choices.shows and any(name in records.LATER_FACTS for name in choices.shows):
        node.database.require_level(Level.VERSION_1_1)


# --- likes and comments --------------------------------------------------------------------------------
async def like(caller: Caller, post: int, *, early: bool = False) -> Likes:
    """Like a post. `early` is that of `Database.do`."""
    caller.require_accepted_texts()
    require_opt_in(caller, post=post)
    home = partition_of(post)
    try:
        return await caller.do(home, Like(caller.user, post), Likes, delivered_to=caller.home, early=early)
    except Refused as refusal:
        command = Like(caller.user, post, await album_after(refusal, caller, post))
    return await caller.do(home, command, Likes, step=IN_ALBUM, delivered_to=caller.home)


async def unlike(caller: Caller, post: int, *, early: bool = False) -> Likes:
    """Take a like back, also of a post that is hidden from the caller by now. Its count is then 0."""
    home, command = partition_of(post), Unlike(caller.user, post)
    try:
        return await caller.do(home, command, Likes, grows=False, delivered_to=caller.home, early=early)
    except Refused as refusal:
        if refusal.code != "not_found" or home >= caller.node.partitions:
            raise
        if album := await find_album(caller, post):
            command = Unlike(caller.user, post, album)
            return await caller.do(home, command, Likes, step=IN_ALBUM, grows=False, delivered_to=caller.home)
        with caller.node.database.read() as rows:
            if not records.LIKES.has(rows, LikeKey(post, caller.user)):
                raise
    await caller.do(home, UnlikeHidden(caller.user, post), grows=False, delivered_to=caller.home)
    return Likes(0, False)


async def add_comment(
    caller: Caller,
    post: int,
    text: str,
    reply_to: int = 0,
    *,
    audience: str = EVERYONE,
    is_unlisted: bool = False,
    album: int = 0,
    early: bool = False,
) -> AddedComment:
    """Comment on a post, or reply to its comment `reply_to`. `audience` and `is_unlisted` are those of
    `AddComment`, and `early` is that of `Database.do`. `album` chooses among those of an upload."""
    if audience or is_unlisted:
        caller.node.database.require_level(Level.VERSION_1_1)
    if is_blank(text):
        raise Problem("invalid_field", f"text: empty, want 1 to {COMMENT_MAX} characters")
    require_opt_in(caller, post=post)
    command = await caller.check(
        AddComment(caller.user, post, text, None, reply_to, (), audience, is_unlisted)
    )
    await resolve_mentions(caller, text)
    command = msgspec.structs.replace(command, mentions=mentioned(caller.node, text))
    if album and not reply_to:
        if (within := await find_album(caller, post, album=album)) is None:
            raise Refused("not_found", f"album {album} has no upload {post}")
        return await _comment_in_album(caller, command, within)
    try:
        added = await caller.do(
            partition_of(post), command, Added, checked=command, delivered_to=caller.home, early=early
        )
    except Refused as refusal:
        if refusal.code != "not_found":
            raise
        within = await find_album(caller, post, comment=reply_to)
        if within is None and refusal.detail != NEEDS_ALBUM:
            raise
        return await _comment_in_album(caller, command, within)
    return AddedComment(
        added.comment, added.created_ms, added.first, command.review is not None, added.audience
    )


async def _comment_in_album(caller: Caller, checked: AddComment, album: InAlbum | None) -> AddedComment:
    """Comment for those who see an upload in an album. Outside of the album, the comment is private."""
    post, command = checked.post, msgspec.structs.replace(checked, audience=ME, album=album)
    added = await caller.do(
        partition_of(post), command, Added, checked=checked, step=IN_ALBUM, delivered_to=caller.home
    )
    audience, album_id = (EVERYONE, album.id) if album else (added.audience, 0)
    is_held = command.review is not None
    return AddedComment(added.comment, added.created_ms, added.first, is_held, audience, album_id)


async def delete_comment(caller: Caller, comment: int) -> None:
    """Delete a comment of the caller, one below the caller's post, or one written in the caller's album."""
    home = partition_of(comment)
    try:
        await caller.do(home, DeleteComment(caller.user, comment), grows=False, delivered_to=caller.home)
    except Refused as refusal:
        album = await own_album_of(caller, comment) if refusal.code in ("not_found", "forbidden") else None
        if album is None:
            raise
        caller.node.database.require_level(Level.VERSION_1_2)
        kind = DeleteAlbumComment if partition_of(album) == caller.home else DeleteTakenAlbumComment
        command = kind(caller.user, comment, album)
        await caller.do(home, command, step=IN_ALBUM, grows=False, delivered_to=caller.home)


# --- mentions ------------------------------------------------------------------------------------------
def mentioned(node: Node, text: str, unlinked: Collection[str] = ()) -> tuple[int, ...]:
    """Return up to MENTIONS_MAX accounts that the text mentions. `unlinked` are the names that meant somebody
    else in the text that it replaces."""
    if not any(sign in text for sign in MENTION_SIGNS):
        return ()
    users: dict[int, None] = {}
    with node.database.read() as rows:
        for link in find_links(text):
            if not isinstance(link, Mention) or link.name.lower() in unlinked:
                continue
            if user := node.find_user(rows, link.name):
                users[user] = None
            if len(users) == MENTIONS_MAX:
                break
    return tuple(users)


async def _unlinked_before(node: Node, post_id: int, caption: str | None) -> tuple[str, ...]:
    """Return the unlinked names of a post that is about to get this caption."""
    if not mention_reads.names_in(caption or "") or partition_of(post_id) >= node.partitions:
        return ()
    await node.database.require_current(partition_of(post_id))
    with node.database.read() as rows:
        post = records.POSTS.get(rows, PostKey(post_id))
        return mention_reads.in_caption(rows, node.find_user, post_id, post) if post else ()


def _with_mentions(
    node: Node, choices: Choices, caption: str | None, unlinked: Collection[str] = ()
) -> Choices | None:
    """Return the choices for a command, with the accounts that a new caption mentions; None if it is
    empty."""
    if choices.is_covered is not None or choices.stays_local:
        node.database.require_level(Level.STRICT)
    _require_known_facts(node, choices)
    users = None if caption is None else mentioned(node, caption, unlinked)
    if choices == NONE and not users:
        return None
    return msgspec.structs.replace(choices, mentions=users)
