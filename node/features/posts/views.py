"""Renders posts as JSON: the one rendering that feed, grid and post pages share.

The structs declare the shape (the OpenAPI description is generated from them). A post is encoded once and
cached in pieces, between which its user and `liked_by_me` are inserted, so a page of a feed is a join of
bytes. A cached post is used only while the row's bytes are unchanged, so it is never stale: a like changes
the row.

Only this module cuts and joins that JSON. Others pass it values: to the `Renderer` for posts and pages, and
to `with_fields` for the fields that only some lists have.

URLs are relative to the root, or absolute under the public URL of the settings. Those of media that not
everyone may see carry a signature for their viewer; so do originals, which only their owner may see. The
expiry times of signatures are rounded, so that a browser gets the same URL for a while and can use its cache.
"""

from collections.abc import Callable, Iterable
from functools import partial
from itertools import chain, repeat
from typing import Any, Final, TypedDict, Unpack

import msgspec

from cluster.row_cache.exactness import exactness
from node.features.accounts.mention_reads import FindUser, Written, no_user, of_caption, unlinked
from node.features.media.detail_views import FactsView, Focus, facts_view, focus_view
from node.features.posts.detail_views import LicenseView, details_of
from node.features.posts.reads import CommentView
from node.features.posts.video_views import VideoView, view_video
from node.features.video.playlists import PLAYLISTS
from node.images.probe import JXL, RAW_TYPES, TIFF_RAW_TYPES
from node.runtime.byte_cache import ByteCache
from node.social import avatars
from node.social.audiences import NAMES, AudienceName, audience_of
from node.social.keys import FollowerKey, PostKey, UserKey
from node.social.media import ORIGINAL, signed_until
from node.social.people import ShortUser, rfc3339
from node.social.photo_sizes import LARGER, exact_size, files_of, has_size
from node.social.post_states import is_for_readers
from node.social.publication import is_imported
from node.social.records import (
    POSTS,
    USERS,
    VARIANTS,
    Post,
    PostMedia,
    ShownMore,
    User,
    Video,
)
from node.social.visibility import has_signed_files, offers_originals, story_of
from storage.ids import time_of
from storage.rows import Reader

POSTS_BYTES_MAX: Final = 64 << 20  # rendered posts: about 25,000
AUTHORS_BYTES_MAX: Final = 16 << 20  # about 16,000
EXTENSIONS: Final = {
    "image/jpeg": "jpeg",
    "image/png": "png",
    "image/webp": "webp",
    "image/avif": "avif",
    "image/gif": "gif",
    "image/heic": "heic",
    **{kind.mime: kind.extension for kind in (JXL, *RAW_TYPES, *TIFF_RAW_TYPES.values())},
    "video/mp4": "mp4",
    "video/quicktime": "mov",
    "video/x-matroska": "mkv",
    "video/webm": "webm",
    "video/x-msvideo": "avi",
    "video/3gpp": "3gp",
    "video/mp2t": "mts",
    "video/mpeg": "mpg",
    "video/x-ms-wmv": "wmv",
    "video/x-flv": "flv",
}

# Maps (viewer, file name, expiry in seconds since 1970) to the query string that gives the viewer access to
# the file.
Sign = Callable[[int, str, int], str]


class VariantUrls(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """One size in all formats. A file that does not exist yet is made by the first request for its URL."""

    webp: str
    jpeg: str
    avif: str | None  # None for the poster of a video


class MediaUrls(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    thumbnail: VariantUrls
    small: VariantUrls
    medium: VariantUrls
    large: VariantUrls
    xlarge: VariantUrls | None  # None if the photo is not larger than the size before
    xxlarge: VariantUrls | None
    original: str | None  # for its owner; for others if the post offers it, without private data


class MediaView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    id: str
    type: str
    width: int
    height: int
    alt: str
    placeholder: str | None  # BlurHash
    urls: MediaUrls | None  # None before they exist; of a video: those of its poster
    video: VideoView | None  # None for photos, and before there is a poster
    facts: FactsView | None = None  # those that the author shows
    focus: Focus | None = None  # None: the centre
    keywords: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET  # absent unless the author publishes them


class FeedReason(msgspec.Struct, frozen=True, omit_defaults=True):
    """The reason for which a feed shows a post whose author the reader does not follow."""

    type: str  # "hashtag": the reader follows it; "repost": the reader follows `user`, who reposted it
    hashtag: str = ""
    user: ShortUser | None = None


class PostAlbum(msgspec.Struct, frozen=True):
    """An album that shows photos of a post."""

    id: str
    title: str
    photo_id: str  # one of these photos


class PostView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The `post` of the API."""

    id: str
    user: ShortUser
    liked_by_me: bool  # at this place, so that everything after it is the same for every reader
    caption: str
    location: str
    hashtags: tuple[str, ...]
    media: tuple[MediaView, ...]
    photo_url: str | None
    upload_status: str
    failure: str | None
    like_count: int
    comment_count: int
    created_at: str
    published_at: str | None
    edited_at: str | None
    date: str | None = None  # its own date, which orders profiles: "1954", "1954-07", "1954-07-12T18:30"
    license: LicenseView | None = None  # None: all rights reserved
    show_facts: tuple[str, ...] = ()  # which facts about its photos it shows
    original_download: bool = False  # others may download the originals, without private data
    draft: bool = False  # only its author sees it
    publish_at: str | None = None  # when a draft will be published
    sensitive: bool = False  # clients cover its pictures until the reader uncovers them
    hidden: str | None = None  # only its author sees it: "moderation", or "review" until a check is done
    audience: AudienceName | None = None  # who may see it; only its author knows
    reason: FeedReason | msgspec.UnsetType = msgspec.UNSET  # absent if there is none
    pinned: bool | msgspec.UnsetType = msgspec.UNSET  # only in the list of pinned posts
    first_comments: tuple[CommentView, ...] | msgspec.UnsetType = msgspec.UNSET  # only in feeds, on request
    # Names in the caption that belong to somebody else by now; absent if there are none.
    unlinked_mentions: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    albums: tuple[PostAlbum, ...] | msgspec.UnsetType = msgspec.UNSET  # absent in lists, and without any


class OptionalFields(TypedDict, total=False):
    """The fields of a `PostView` that `with_fields` can add."""

    reason: FeedReason
    pinned: bool
    first_comments: msgspec.Raw  # an encoded list of CommentView
    unlinked_mentions: tuple[str, ...]


class Author:
    """Precomputed keys of an author, and the author's rendered user from the latest row."""

    __slots__ = (
        "active",
        "follower_prefix",
        "id",
        "post_prefix",
        "private",
        "user_json",
        "user_key",
        "value",
    )

    def __init__(self, author: int) -> None:
        self.id = author
        self.user_key = UserKey(author).encode()
        self.follower_prefix = FollowerKey.prefix(author)  # + viewer, 8 bytes: the follower's edge
        self.post_prefix = PostKey(author).encode()[
            :-8
        ]  # + post, 8 bytes: a post is in its author's partition
        self.value: bytes | None = None  # of the user's row, from which the rest was made
        self.user_json = b""  # JSON of a ShortUser
        self.active = False
        self.private = False  # or limited, or for members only: its media need signed URLs

    def update(self, value: bytes | None, renderer: Renderer) -> None:
        """Update the rendered user from the current row. Raises RecordDamaged."""
        if value is None:
            if exactness.is_guess:  # other requests may be using this object
                return
            self.active = False
        else:
            user = USERS.codec.decode(self.user_key, value)
            self.user_json = _encode(renderer.short_user(self.id, user))
            self.active, self.private = user.state == "active", has_signed_files(user)
        self.value = value


class Authors(ByteCache[Author]):
    """Caches authors by the 8 bytes of their ids, and creates missing ones."""

    def __missing__(self, key: bytes) -> Author:
        try:
            return super().__missing__(key)
        except KeyError:
            author = Author(int.from_bytes(key, "big"))
            self.keep(key, author, _AUTHOR_BYTES)
            return author


class Rendered(msgspec.Struct, frozen=True):
    """A post in pieces: before | user | liked_by_me | after."""

    value: bytes  # of the row from which it was made
    shown: bool  # complete, by its author and not being deleted: others may see it
    before: bytes
    after: bytes
    until_s: int  # expiry of its signatures; 0 without any
    audience: str = ""  # to which it is restricted (`audiences.py`)
    mentions: Written | None = None  # their meaning depends on other rows: see `Renderer.joined`


PagePost = tuple[Rendered, Author, bool] | bytes  # the arguments of `Renderer.joined`, or finished JSON

_LIKED: Final = (b',"liked_by_me":false', b',"liked_by_me":true')
_AUTHOR_BYTES: Final = 1300  # object, keys, JSON and row
_GAP: Final = msgspec.Raw(b"\x00")  # JSON never holds a bare NUL, so a post is cut at its gaps
_RENDERED_BYTES: Final = 450  # objects and key of a rendered post, besides its row and its longest piece
_NOTHING: Final = ShownMore()
_encode: Final = msgspec.json.Encoder().encode
_decode_array: Final = msgspec.json.Decoder(list[msgspec.Raw]).decode


def _no_sign(viewer: int, name: str, until_s: int) -> str:
    raise AssertionError("private media need a function that signs URLs")


class Renderer:
    """Renders posts and their users as JSON. One task owns it."""

    def __init__(
        self,
        sign: Sign = _no_sign,
        public_url: str = "",
        files_url: str = "",
        *,
        find_user: FindUser = no_user,
        posts_bytes: int = POSTS_BYTES_MAX,
        authors_bytes: int = AUTHORS_BYTES_MAX,
    ) -> None:
        """`files_url` begins the URLs of public files, if a CDN serves them."""
        self._sign = sign
        self._find_user = find_user
        self._media_url = public_url.rstrip("/") + "/media/"
        self._files_url = files_url or self._media_url
        self.avatar_url = partial(avatars.avatar_url, self._media_url, self._files_url)
        self.posts: ByteCache[Rendered] = ByteCache(posts_bytes)
        self.authors = Authors(authors_bytes)

    # --- users -----------------------------------------------------------------------------------------
    def short_user(self, user_id: int, user: User) -> ShortUser:
        avatar = self.avatar_url(user) if user.avatar else None
        return ShortUser(str(user_id), user.username, user.display_name, avatar)

    # --- posts -----------------------------------------------------------------------------------------
    def pieces(
        self, post: bytes, key: bytes, value: bytes, viewer: int, author: Author, now_ms: int
    ) -> Rendered:
        """Return the pieces of a post; `post` is its id in 8 bytes, and `author` is up to date. Raises
        RecordDamaged."""
        is_personal = author.private or author.id == viewer
        if not is_personal:
            known = self.posts.find(post)
            if known is not None and known.value == value and not known.audience:
                return known
        personal = post + viewer.to_bytes(8, "big") + (b"private" if author.private else b"own")
        until_s = signed_until(now_ms)
        known = self.posts.find(personal)
        if known is None or known.value != value or known.until_s != until_s:
            known = self._render(key, value, viewer, author, until_s, is_personal=is_personal)
            place = personal if known.until_s else post
            self.posts.keep(place, known, _RENDERED_BYTES + len(value) + len(known.after))
        return known

    def note_audience(self, post: bytes, rendered: Rendered) -> Rendered:
        """Remember the audience of a restricted post, so that it is not rendered for others. Returns what is
        cached instead of its pieces."""
        noted = Rendered(rendered.value, False, b"", b"", 0, rendered.audience)
        self.posts.keep(post, noted, _RENDERED_BYTES + len(rendered.value))
        return noted

    def _render(
        self, key: bytes, value: bytes, viewer: int, author: Author, until_s: int, *, is_personal: bool
    ) -> Rendered:
        """`is_personal`: the pieces are for this viewer only, as those of restricted posts always are."""
        post = POSTS.codec.decode(key, value)
        audience = audience_of(post)
        if not (is_personal or audience):
            until_s = 0
        # Gaps replace a user and a bool only here, and are cut out at once, so the types do not allow them.
        gap: Any = _GAP
        post_id = int.from_bytes(key[-8:], "big")
        view = self._view(post_id, post, gap, gap, viewer, author.private, until_s)
        before, _, after = _encode(view).split(b"\x00")
        shown = is_for_readers(post) and story_of(post) is None and post.author == author.id
        mentions = of_caption(post_id, post)
        return Rendered(value, shown, before, after, until_s, audience, mentions if mentions.names else None)

    def joined(self, rows: Reader, rendered: Rendered, author: Author, is_liked: bool) -> bytes:
        """Return one post as JSON."""
        post = b"".join((rendered.before, author.user_json, _LIKED[is_liked], rendered.after))
        names = unlinked(rows, self._find_user, rendered.mentions) if rendered.mentions else ()
        return with_fields(post, unlinked_mentions=names) if names else post

    def page(self, rows: Reader, posts: Iterable[PagePost]) -> bytes:
        """Return the posts of a feed as a JSON array. It copies most bytes once, which is faster than
        joining each post for `post_array`."""
        parts: list[bytes] = []
        for post in posts:
            if isinstance(post, bytes):
                parts += (b",", post)
                continue
            rendered, author, is_liked = post
            if rendered.mentions:
                parts += (b",", self.joined(rows, *post))
            else:
                parts += (b",", rendered.before, author.user_json, _LIKED[is_liked], rendered.after)
        parts[:1] = [b"["]  # in place of the first comma, if there is one
        parts.append(b"]")
        return b"".join(parts)

    def view(self, post_id: int, post: Post, user: User, viewer: int, liked: bool, now_ms: int) -> PostView:
        """Return the post as a struct; the bytes of the other methods are its encoding."""
        short = self.short_user(post.author, user)
        return self._view(post_id, post, short, liked, viewer, has_signed_files(user), signed_until(now_ms))

    def _view(
        self, post_id: int, post: Post, user: ShortUser, liked: bool, viewer: int, private: bool, until_s: int
    ) -> PostView:
        own = post.author == viewer
        hidden = private or not post.published or bool(audience_of(post))  # then none of its URLs is public
        shown = chain(post.more.media if post.more else (), repeat(_NOTHING))
        offers_original = offers_originals(post)
        media = tuple(
            [
                self._media(post_id, entry, more, viewer, own, offers_original, hidden, until_s)
                for entry, more in zip(post.media, shown, strict=False)
            ]
        )
        if post.more and post.more.keywords:
            keywords = {str(media_id): published for media_id, published in post.more.keywords}
            media = tuple(
                msgspec.structs.replace(medium, keywords=keywords.get(medium.id, msgspec.UNSET))
                for medium in media
            )
        first = media[0].urls if media else None
        return PostView(
            id=str(post_id),
            user=user,
            liked_by_me=liked,
            caption=post.caption,
            location=post.location,
            hashtags=post.hashtags,
            media=media,
            photo_url=first.medium.jpeg if first else None,
            upload_status=post.status,
            failure=post.failure or None,
            like_count=post.likes,
            comment_count=post.comments,
            created_at=rfc3339(post.created_ms),
            published_at=rfc3339(_published_ms(post)) if post.published else None,
            edited_at=rfc3339(post.edited_ms) if post.edited_ms else None,
            audience=NAMES[audience_of(post)] if own else None,
            **(details_of(post.more) if post.more else {}),
        )

    def thumbnail_url(
        self, post: Post, viewer: int, private: bool, now_ms: int, *, uncovered: bool = False
    ) -> str | None:
        """Return the URL of the first photo of a published post, in the one square size; None before it
        exists. Thumbnails have no cover, so others get that of a sensitive post only with `uncovered`."""
        if not post.media or len(post.media[0].variants) != len(VARIANTS):
            return None
        if post.more and post.more.sensitive and viewer != post.author and not uncovered:
            return None
        signed = private or bool(audience_of(post))
        return self._url(post.media[0].variants[0].jpeg, "jpeg", viewer, signed, signed_until(now_ms))

    def _media(
        self,
        post_id: int,
        entry: PostMedia,
        more: ShownMore,
        viewer: int,
        own: bool,
        offers_original: bool,
        private: bool,
        until_s: int,
    ) -> MediaView:
        urls = None
        if len(entry.variants) == len(VARIANTS):
            is_photo = entry.type.startswith("image/")  # the poster of a video has no derived files
            files = files_of(entry.variants, more.derived)
            base, query = f"{self._media_url}{post_id}/{entry.media}/", ""
            if private:
                query = f"?{self._sign(viewer, f'{post_id}/{entry.media}', until_s)}"
            if more.edition:  # browsers keep redirects to the files of the last one
                query += f"{'&' if query else '?'}edition={more.edition}"

            def url(size: str, form: str) -> str:
                blob = files.get(f"{size}.{form}")
                if blob is None:
                    return f"{base}{size}.{form}{query}"
                return self._url(blob, form, viewer, private, until_s)

            def variant(size: str) -> VariantUrls:
                exact = exact_size(size, entry.width, entry.height)  # other sizes have the same AVIF file
                avif = url(exact, "avif") if is_photo else None
                return VariantUrls(url(size, "webp"), url(size, "jpeg"), avif)

            xlarge, xxlarge = (
                variant(size) if is_photo and has_size(size, entry.width, entry.height) else None
                for size in LARGER
            )
            extension = EXTENSIONS.get(entry.type, "bin")
            original = self._url(entry.original, extension, viewer, True, until_s) if own else None
            if offers_original and is_photo and not own:
                original = f"{base}{ORIGINAL}{query}"
            thumbnail, small, medium, large = map(variant, VARIANTS)
            urls = MediaUrls(thumbnail, small, medium, large, xlarge, xxlarge, original)
        video = None
        if more.video is not None:
            video = self._video(post_id, entry, more.video, viewer, private, until_s)
        return MediaView(
            id=str(entry.media),
            type=entry.type,
            width=entry.width,
            height=entry.height,
            alt=entry.alt,
            placeholder=entry.placeholder or None,
            urls=urls,
            video=video,
            facts=facts_view(more.facts),
            focus=focus_view(more.focus),
        )

    def _video(
        self, post_id: int, entry: PostMedia, video: Video, viewer: int, signed: bool, until_s: int
    ) -> VideoView:
        def file_url(blob: bytes, extension: str) -> str:
            return self._url(blob, extension, viewer, signed, until_s)

        name = PLAYLISTS.format(post=post_id, media=entry.media)
        query = f"?{self._sign(viewer, name, until_s)}" if signed else ""
        poster = entry.variants[1].webp if len(entry.variants) > 1 else entry.original
        return view_video(video, poster, file_url, self._media_url + name, query)

    def template(self, post: str, medium: str, viewer: int, signed: bool, now_ms: int) -> str:
        """Return the URL of a photo with `{size}` and `{format}` in place of these."""
        query = f"?{self._sign(viewer, f'{post}/{medium}', signed_until(now_ms))}" if signed else ""
        return f"{self._media_url}{post}/{medium}/{{size}}.{{format}}{query}"

    def file_url(self, blob: bytes, extension: str, viewer: int, signed: bool, now_ms: int) -> str:
        """Return the URL of a file; `signed` if not everybody may see it."""
        return self._url(blob, extension, viewer, signed, signed_until(now_ms))

    def _url(self, blob: bytes, extension: str, viewer: int, signed: bool, until_s: int) -> str:
        name = f"{blob.hex()}.{extension}"
        if not signed:
            # Browsers refuse captions from another origin.
            return (self._media_url if extension == "vtt" else self._files_url) + name
        return f"{self._media_url}{name}?{self._sign(viewer, name, until_s)}"


def _published_ms(post: Post) -> int:
    """Return when the post was published; of an imported post, where it was first."""
    return post.created_ms if is_imported(post) else time_of(post.published)


def with_fields(post: bytes, **fields: Unpack[OptionalFields]) -> bytes:
    """Return the JSON of a post with additional fields, which it must not have yet."""
    return b"%b,%b" % (post[:-1], _encode(fields)[1:]) if fields else post


def covered(post: bytes) -> bytes:
    """Return the JSON of a post with `sensitive` set, so that clients cover its pictures."""
    return _encode(msgspec.structs.replace(decode_post(post), sensitive=True))


def post_array(posts: Iterable[bytes]) -> bytes:
    """Return posts as one JSON array."""
    return b"[%b]" % b",".join(posts)


def split_posts(array: bytes) -> list[bytes]:
    """Return the posts of a JSON array, each with its original bytes."""
    return [bytes(raw) for raw in _decode_array(array)]


class PostList(msgspec.Struct, frozen=True):
    posts: tuple[PostView, ...]
    next_cursor: str | None


decode_post: Final = msgspec.json.Decoder(PostView).decode
