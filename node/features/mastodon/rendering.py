"""Renders statuses for one reader.

Posts and their authors are encoded once and shared by all readers, until a commit writes one of their rows
(`derived_values.py`). What differs between readers is appended, so a timeline is a join of bytes. Posts that
not everybody may see are encoded for each reader, because their URLs name the reader.
"""

from collections.abc import Sequence
from functools import cached_property, partial
from itertools import chain, islice, repeat
from typing import Final, NamedTuple

import msgspec
from msgspec import Raw

from cluster.clock import now_ms
from cluster.row_cache.exactness import exactness
from node.features.accounts import mention_reads
from node.features.album_access.reaction_rows import album_of_comment
from node.features.feeds import tag_rule_commands
from node.features.feeds.repost_commands import UNLISTED, may_repost, repost_reach, reposts_of, shows_repost
from node.features.mastodon.account_rendering import AccountRendering
from node.features.mastodon.attachments import attachment
from node.features.mastodon.entities import Attachment, Status, Visibility
from node.features.mastodon.status_ids import Target, status_id_of
from node.features.pins.commands import PINS, PinsKey
from node.features.posts.comment_mark_rows import COMMENT_LIKES_GIVEN, NO_MARKS, CommentLikeGivenKey
from node.features.posts.reads import visible_users
from node.features.posts.reply_photos import any_sensitive, comment_photos
from node.features.posts.reposter_rows import reposters_of
from node.features.posts.switch_rows import switches_of
from node.features.posts.warning_rows import split_caption
from node.features.saved.rows import SavedKey
from node.http.request import Request
from node.runtime.node import Node
from node.social import media
from node.social.audiences import audience_of
from node.social.keys import CommentKey, LikeGivenKey, PostKey, UserKey
from node.social.mark_rows import COMMENT_MARKS, CommentMarksKey
from node.social.media import signed_until
from node.social.mentions import COMMENT_LINKS, REPLIES, CommentLinksKey, ReplyKey
from node.social.people import NOBODY, rfc3339
from node.social.publication import is_imported
from node.social.records import COMMENTS, POSTS, USERS, Comment, Media, Post, ShownMore
from node.social.visibility import (
    ANY_MEMBER,
    STRANGERS,
    addressed_comment,
    comment_audience,
    find_post,
    hidden_between,
    is_closed,
    is_public,
    is_remote,
    withheld_comments,
)
from node.web.shell import Web
from storage.ids import time_of
from storage.rows import Reader

REPLIES_READ_MAX: Final = 50  # in search of the reply that a comment answers
REPLIES_COUNTED_MAX: Final = 2000  # of a comment: a few milliseconds
_FLAGS: Final = b',"favourited":%b,"reblogged":%b,"bookmarked":%b,"pinned":%b,"muted":false}'
_BOOLEANS: Final = (b"false", b"true")
_encode: Final = msgspec.json.Encoder().encode


class EncodedPost(NamedTuple):
    id: int  # of the status
    author: int
    visibility: Visibility
    mentioned: tuple[int, ...]
    start: bytes  # the JSON up to its account; empty if it must be encoded for each reader


class Answered(NamedTuple):
    status: int
    author: int


def base_of(node: Node, request: Request) -> str:
    """Return the site's address, without a final slash."""
    return node.get(Web).base(request)


def rendering_for(node: Node, rows: Reader, request: Request) -> Rendering:
    return Rendering(node, rows, request.viewer, base_of(node, request))


class Rendering(AccountRendering):
    """For one snapshot. Methods return None for what the reader may not see, unless they say otherwise."""

    def __init__(self, node: Node, rows: Reader, viewer: int, base: str) -> None:
        super().__init__(node, rows, viewer, base)
        self._stamp = signed_until(now_ms())  # so that URLs get a new key soon after it is in force
        self._posts: dict[int, Post | None] = {}

    # --- statuses --------------------------------------------------------------------------------------
    def target(self, target: Target) -> Raw | None:
        if target.comment:
            return self.comment(target.post, target.comment)
        return self.repost(target.reposter, target.post) if target.reposter else self.post(target.post)

    def visible_post(self, post_id: int) -> Post | None:
        if post_id not in self._posts:
            self._posts[post_id] = find_post(self.rows, post_id, self.viewer)
        return self._posts[post_id]

    def post(self, post_id: int) -> Raw | None:
        """Return a post by its own id."""
        return self.admitted([post_id])[0][1] if self.visible_post(post_id) else None

    def admitted(self, post_ids: Sequence[int]) -> list[tuple[EncodedPost, Raw]]:
        """Return these posts. The caller has checked in this snapshot that the reader may see them."""
        viewer, posts = self.viewer, [self.encoded(post_id) for post_id in post_ids]
        if viewer == NOBODY:
            return [(post, Raw(b"%b%b}" % (post.start, self.author(post.author)))) for post in posts]
        like_prefix, saved_prefix = LikeGivenKey.prefix(viewer), SavedKey.prefix(viewer)
        likes = [like_prefix + post_id.to_bytes(8, "big") for post_id in post_ids]
        saves = [saved_prefix + post_id.to_bytes(8, "big") for post_id in post_ids]
        marks, statuses = self.rows.get_many(likes + saves), []
        reposted, pinned = self._own_lists
        for post_id, post, like, save in zip(post_ids, posts, likes, saves, strict=True):
            flags = _FLAGS % (
                _BOOLEANS[like in marks], _BOOLEANS[post_id in reposted], _BOOLEANS[save in marks],
                _BOOLEANS[post_id in pinned],
            )  # fmt: skip
            statuses.append((post, Raw(b"".join((post.start, self.author(post.author), flags)))))
        return statuses

    @cached_property
    def _own_lists(self) -> tuple[set[int], tuple[int, ...]]:
        """The posts that the reader has reposted, and those that the reader has pinned."""
        pins = PINS.get(self.rows, PinsKey(self.viewer))
        return {post for _, post in reposts_of(self.rows, self.viewer)}, pins.posts if pins else ()

    def encoded(self, post_id: int) -> EncodedPost:
        """Return the cached part of a post that the reader may see."""
        post, viewer = self._cached(post_id, self._stranger), self.viewer
        if post.start and not (
            post.mentioned and any(hidden_between(self.rows, user, viewer) for user in post.mentioned)
        ):
            return post
        return self._cached(post_id, viewer)

    def _cached(self, post_id: int, viewer: int) -> EncodedPost:
        encode = partial(self._encode_post, post_id, viewer)
        return self._derived.get(
            self.rows, ("status", post_id, viewer, self.base), encode, self._stamp, _size
        )

    def _encode_post(self, post_id: int, viewer: int, rows: Reader) -> EncodedPost:
        post = POSTS.get(rows, PostKey(post_id))
        author = USERS.get(rows, UserKey(post.author)) if post else None
        if post is None or author is None:  # only while rows of other nodes are guessed
            return EncodedPost(post_id, NOBODY, "private", (), b"")
        status_id, is_open = status_id_of(post_id, post), is_public(post, author)
        switches = switches_of(rows, post_id)
        visibility = _visibility(bool(audience_of(post)) or is_closed(author), switches.is_unlisted)
        if viewer in STRANGERS and not is_open:
            return EncodedPost(status_id, post.author, visibility, (), b"")
        warning, text = split_caption(rows, post_id, post)
        rules = [tag_rule_commands.rule_of(rows, tag) for tag in post.hashtags]
        origin = self.origin(rows, post_id, f"{self.base}/p/{post_id}")
        unlinked = mention_reads.in_caption(rows, self.node.find_user, post_id, post)
        mentions = self._mentions(rows, post.caption, viewer, unlinked)
        has_own_time = is_imported(post) or is_remote(author)
        status = Status(
            id=str(status_id), uri=origin.id, url=origin.page,
            content=self.html(text, post.hashtags, unlinked),
            visibility=visibility, local_only=switches.stays_local or msgspec.UNSET,
            created_at=rfc3339(post.created_ms if has_own_time else time_of(status_id)),
            edited_at=rfc3339(post.edited_ms) if post.edited_ms else None,
            sensitive=bool(post.more and post.more.sensitive) or tag_rule_commands.SENSITIVE in rules,
            spoiler_text=warning, mentions=mentions, tags=tuple(map(self._tag, post.hashtags)),
            media_attachments=self.attachments(post_id, post, NOBODY if is_open else viewer),
            replies_count=post.comments, reblogs_count=reposters_of(rows, post_id).count,
            favourites_count=post.likes,
        )  # fmt: skip
        mentioned = tuple(int(mention.id) for mention in mentions)
        start = _encode(status)[:-1] + b',"account":'
        return EncodedPost(status_id, post.author, visibility, mentioned, start)

    def attachments(self, post_id: int, post: Post, viewer: int) -> tuple[Attachment, ...]:
        """Return the processed media of a post, with URLs for `viewer`."""
        shown = chain(post.more.media if post.more else (), repeat(ShownMore()))
        return tuple(
            attachment(self.node.signer, self.base, post_id, viewer, entry, more)
            for entry, more in zip(post.media, shown, strict=False)
            if entry.variants
        )

    def photos(self, item: int, photos: dict[int, Media]) -> tuple[Attachment, ...]:
        """Return the processed media of a comment or a message, with URLs for the reader."""
        return tuple(
            attachment(
                self.node.signer, self.base, item, self.viewer, media.embedded(photo, medium, medium.alt),
                media.shown_more(medium),
            )
            for photo, medium in photos.items()
            if medium.variants
        )  # fmt: skip

    # --- reposts ---------------------------------------------------------------------------------------
    def repost(self, user: int, post_id: int) -> Raw | None:
        """Return the repost of a post by this user."""
        post = self.visible_post(post_id)
        if post is None or not may_repost(self.rows, post_id, post, user):
            return None
        if not shows_repost(self.rows, user, post_id, self.viewer):
            return None
        entry = self.wrapped(user, post_id, self.admitted([post_id])[0][1])
        return entry[1] if entry else None

    def wrapped(self, user: int, post_id: int, status: Raw) -> tuple[int, Raw] | None:
        """Return the id and the status of a repost that the reader may see, around that of its post."""
        minted = next((minted for minted, post in reposts_of(self.rows, user) if post == post_id), None)
        if minted is None:
            return None
        url = f"{self.base}/p/{post_id}"
        is_private = not shows_repost(self.rows, user, post_id, ANY_MEMBER)
        visibility = _visibility(is_private, repost_reach(self.rows, user, post_id) == UNLISTED)
        repost = Status(
            id=str(minted), uri=f"{url}#repost-{minted}", url=url, created_at=rfc3339(time_of(minted)),
            content="", visibility=visibility, reblog=status, account=Raw(self.author(user)),
            favourited=False,
            reblogged=self.viewer != NOBODY and post_id in self._own_lists[0], bookmarked=False, muted=False,
        )  # fmt: skip
        return minted, Raw(_encode(repost))

    # --- comments --------------------------------------------------------------------------------------
    def visible_comment(self, post_id: int, comment_id: int) -> Comment | None:
        """Return a comment, even of somebody whom the reader has muted."""
        comment = addressed_comment(self.rows, post_id, comment_id, self.viewer)
        if comment is None or self.visible_post(post_id) is None:
            return None
        return comment if visible_users(self.rows, self.viewer, {comment.author}, self.viewer) else None

    def comment(self, post_id: int, comment_id: int) -> Raw | None:
        comment = self.visible_comment(post_id, comment_id)
        if comment is None and exactness.is_guess:  # it may be visible, so its other rows come with these
            comment = COMMENTS.get(self.rows, CommentKey(post_id, comment_id))
        return None if comment is None else Raw(_encode(self.comment_status(post_id, comment_id, comment)))

    def comment_status(self, post_id: int, comment_id: int, comment: Comment) -> Status:
        """Return a comment that the reader may see. Unless it is restricted, it has its post's visibility."""
        marks = COMMENT_MARKS.get(self.rows, CommentMarksKey(post_id, comment_id)) or NO_MARKS
        answered, url = self.answered(post_id, comment_id), f"{self.base}/p/{post_id}#comment-{comment_id}"
        origin = self.origin(self.rows, comment_id, url)
        unlinked = mention_reads.in_comment(self.rows, self.node.find_user, post_id, comment_id, comment.text)
        like = CommentLikeGivenKey(self.viewer, comment_id)
        of_post = self._cached(post_id, self._stranger).visibility
        photos = comment_photos(self.rows, post_id, comment_id, comment.author) if marks.photos else {}
        is_restricted = of_post == "private" or bool(comment_audience(self.rows, post_id, comment_id))
        if is_restricted and (album := album_of_comment(self.rows, post_id, comment_id)):
            is_restricted = bool(album.audience)
        scan = REPLIES.scan(self.rows, post_id, comment_id)
        replies = {key.comment for key, _ in islice(scan, REPLIES_COUNTED_MAX)}
        return Status(
            id=str(comment_id), uri=origin.id, url=origin.page, created_at=rfc3339(comment.created_ms),
            content=self.html(comment.text, (), unlinked),
            visibility=_visibility(is_restricted, marks.is_unlisted or of_post == "unlisted"),
            media_attachments=self.photos(comment_id, photos), sensitive=any_sensitive(photos.values()),
            edited_at=rfc3339(marks.edited_ms) if marks.edited_ms else None,
            in_reply_to_id=str(answered.status), in_reply_to_account_id=str(answered.author),
            mentions=self.mentions(comment.text, unlinked), favourites_count=marks.likes,
            replies_count=len(replies - withheld_comments(self.rows, post_id, replies, self.viewer)),
            account=Raw(self.author(comment.author)), reblogged=False, bookmarked=False, muted=False,
            favourited=self.viewer != NOBODY and COMMENT_LIKES_GIVEN.has(self.rows, like),
        )  # fmt: skip

    def answered(self, post_id: int, comment_id: int) -> Answered:
        """Return what a comment replies to. If rows name only the thread and the answered person, it is that
        person's last comment in the thread; or the post, if the reader sees none."""
        links = COMMENT_LINKS.get(self.rows, CommentLinksKey(post_id, comment_id))
        if links is not None and links.parent and self.visible_comment(post_id, links.parent):
            return Answered(links.parent, links.answered)
        if links is not None and links.first:
            beyond = ReplyKey(post_id, links.first, comment_id)
            scan = REPLIES.scan(self.rows, post_id, links.first, beyond=beyond, reverse=True)
            for earlier in [*(key.comment for key, _ in islice(scan, REPLIES_READ_MAX)), links.first]:
                comment = COMMENTS.get(self.rows, CommentKey(post_id, earlier))
                if comment and comment.author == links.answered and self.visible_comment(post_id, earlier):
                    return Answered(earlier, comment.author)
        post = self._cached(post_id, self._stranger)
        return Answered(post.id, post.author)


def _visibility(is_restricted: bool, is_unlisted: bool) -> Visibility:
    return "private" if is_restricted else "unlisted" if is_unlisted else "public"


def _size(post: EncodedPost) -> int:
    return len(post.start)
