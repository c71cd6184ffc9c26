"""The JSON documents of an archive, which docs/developers/archives.md describes; pure.

Later versions may add fields. A change that older readers would misunderstand raises VERSION.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final, NamedTuple

import msgspec
from blake3 import blake3

from node.features.album_access.reads import closed_comments
from node.features.album_access.rows import ALBUMS, may_see
from node.features.albums.reads import upload_details
from node.features.messages.reads import kept_messages
from node.features.posts import views as post_views
from node.features.posts.choices import ALL_RIGHTS_RESERVED
from node.features.posts.draft_commands import drafts
from node.features.posts.guest_consent_rows import FOR_FOLLOWERS, is_given_for, reach_of
from node.features.posts.reads import visible_users
from node.features.posts.switch_rows import switches_of
from node.features.posts.warning_rows import split_caption
from node.images.probe import HEIC, JXL, RAW_TYPES, TIFF_RAW_TYPES
from node.social import blob_references, grids, guest_photos
from node.social.album_uses import ALBUM_USES, AlbumKey
from node.social.audiences import COMMENT_AUDIENCES, NAMES, AudienceName, audience_of
from node.social.custody import holder_of
from node.social.former_readers import former_of
from node.social.grids import Place
from node.social.held_uploads import is_held_upload
from node.social.keys import CommentAudienceKey, CommentKey, MediaKey, PostKey, UserKey
from node.social.media import (
    NO_MORE,
    ORIGINAL,
    derived_blobs,
    edit_of,
    focus_of,
    is_photo,
    message_of,
    typed_facts_of,
    with_more,
)
from node.social.media import get as get_medium
from node.social.people import rfc3339, usernames
from node.social.photo_sizes import LARGER
from node.social.post_kinds import is_album_only
from node.social.post_states import is_gone, is_trashed, why_hidden
from node.social.publication import is_imported, published_keywords
from node.social.records import (
    COMMENTS,
    LATER_FACTS,
    MEDIA,
    POSTS,
    UNCROPPED,
    USERS,
    Media,
    PhotoEdit,
    PhotoFacts,
    Post,
    User,
)
from node.social.sections import POST_TEXTS
from node.social.story_rows import every_story
from node.social.trash_rows import TRASH, TrashKey, is_withheld
from node.social.validation import IMPORT_MARK_BYTES
from node.social.visibility import NOBODY, is_closed, is_members_only, may_federate
from node.social.websites import website_of
from storage.ids import ID_MAX, time_of
from storage.rows import Reader

SOURCE: Final = "heliograph"  # of posts, for `import_mark`
FORMAT: Final = "heliograph-archive"
VERSION: Final = 1
INDEX: Final = "heliograph.json"
TRASH_FOLDER: Final = "trash/"  # has the `media/` and `comments/` of trashed posts
POSTS_PER_DOCUMENT: Final = 500
# Of a post, the newest. A longer list is in a document of its own, so that memory use has a limit.
COMMENTS_MAX: Final = 1000
NAMES_AT_ONCE: Final = 200  # authors of comments that are read together
PREVIEWED: Final = frozenset(kind.mime for kind in (HEIC, JXL, *RAW_TYPES, *TIFF_RAW_TYPES.values()))
EXTENSIONS: Final = {**post_views.EXTENSIONS, "image/jpeg": "jpg"}


class CaptionFile(msgspec.Struct, frozen=True):
    language: str  # BCP 47
    label: str
    file: str  # WebVTT


class ArchivedMedium(msgspec.Struct, frozen=True):
    file: str | None  # its path in the archive; null if it was never uploaded
    type: str = ""
    width: int = 0
    height: int = 0
    alt: str = ""
    focus: tuple[int, int] | None = None  # what crops must show: percent from the left and from the top
    captions: tuple[CaptionFile, ...] = ()
    preview: str | None = None  # a JPEG file, of photos that browsers do not show, and of edited ones
    added_by: str = ""  # the name of the guest who added it
    edit: PhotoEdit | None = None  # what others saw of `file`, which is the whole original
    accepted: bool | None = None  # of a guest's photo: all readers of the post see it. Null in older archives
    facts: PhotoFacts | None = None  # of a post's photo, in place of those in `file`. Null in older archives
    name: str = ""  # of the uploaded file
    keywords: tuple[str, ...] | None = None  # as the author has set them; null: those in `file`
    published_keywords: tuple[str, ...] | None = None  # null unless the post publishes the file's texts
    sidecar_caption: str = ""  # in place of the caption in `file`; private


class ArchivedComment(msgspec.Struct, frozen=True, omit_defaults=True):
    username: str
    text: str
    created_at: str
    own: bool = False  # by the author of the post
    audience: AudienceName | None = None  # if it was not written for everyone
    restricted_text: str = ""  # in place of `text`, in a post's `comments`


class ArchivedPost(msgspec.Struct, frozen=True):
    key: str  # 32 hexadecimal digits that identify the post in all archives, whoever imported it
    id: str  # where the archive was made
    published_at: str | None  # null for a draft, and while it is processed
    created_at: str
    media: tuple[ArchivedMedium, ...]
    caption: str = ""
    location: str = ""
    date: str | None = None  # its own date: "1954", "1954-07", "1954-07-12T18:30"
    license: str = ALL_RIGHTS_RESERVED
    show_facts: tuple[str, ...] = ()
    original_download: bool = False
    draft: bool = False
    story: bool = False  # it is a draft, too, so that an import does not publish it
    publish_at: str | None = None
    sensitive: bool = False
    audience: AudienceName = "everyone"
    local_only: bool = False
    like_count: int = 0
    comments: tuple[ArchivedComment, ...] = ()  # the newest COMMENTS_MAX of them, the oldest first
    comment_count: int = 0
    all_comments: str | None = None  # the path of a document with all of them, if there are more
    guest_photos: tuple[ArchivedMedium, ...] = ()
    warning: str = ""  # of a sensitive post: the first paragraph of its caption
    comments_off: bool = False
    reposts_off: bool = False
    hidden: bool = False  # by moderators, or until they have seen it
    # What else kept people from seeing it. Each post has these, because documents can be imported one by one.
    private: bool = False  # only accepted followers saw the account's posts
    members_only: bool = False  # visitors saw nothing of the site, or of the account
    federates: bool = True  # False: the account kept away from other servers
    account_members_only: bool = False  # versions that do not know this make the account private instead
    all_show_facts: tuple[str, ...] = ()  # in place of `show_facts`, if that leaves some out
    title: str = ""  # this and the next: of an entry in a contest
    description: str = ""
    albums: tuple[str, ...] = ()  # the titles of the albums that have its photos, and that the author sees
    texts_restricted: bool = False  # an upload with texts for a place that an import does not restore


class PostsDocument(msgspec.Struct, frozen=True):
    posts: tuple[ArchivedPost, ...]


class Profile(msgspec.Struct, frozen=True):
    username: str
    display_name: str = ""
    bio: str = ""
    private: bool = False
    created_at: str = ""
    picture: str | None = None  # a path in the archive
    website: str = ""


class Index(msgspec.Struct, frozen=True):
    format: str
    version: int
    made_at: str
    site: str  # its name
    profile: Profile
    documents: tuple[str, ...]  # paths of the documents with posts
    missing: tuple[str, ...] = ()  # paths of files that could not be read


class PostCursor(NamedTuple):
    """A place in the list of all posts: published and unfinished ones first, then drafts, then stories."""

    grid: Place | None
    draft: int | None
    story: int | None = None  # the last one


START: Final = PostCursor(grids.TOP, None)


class OriginalFile(NamedTuple):
    """A blob of an account, and its path in the archive."""

    path: str
    blob: bytes


def import_mark(source: str, identity: str) -> bytes:
    """Return the mark of a post, by the network that it comes from and its id there
    (`imports/commands.py`)."""
    return blake3(f"{source}\0{identity}".encode()).digest(length=IMPORT_MARK_BYTES)


def key_of(post_id: int, post: Post) -> str:
    mark = post.more.imported if post.more else b""
    return (mark or import_mark(SOURCE, str(post_id))).hex()


# --- reading rows --------------------------------------------------------------------------------------
def next_posts(
    rows: Reader, owner: int, place: PostCursor, limit: int
) -> tuple[list[int], PostCursor | None]:
    """Ids of up to `limit` posts, in the order of the profile, then drafts and stories; and where the next
    ones begin."""
    if place.grid is not None:
        entries = list(islice(grids.places(rows, owner, place.grid, own=True), limit))
        ids = [post for _, post in entries]
        if len(entries) == limit:
            return ids, PostCursor(entries[-1][0], None)
        return ids, PostCursor(None, None)
    if place.story is None:
        ids = drafts(rows, owner, place.draft, limit)
        return ids, PostCursor(None, ids[-1]) if len(ids) == limit else PostCursor(None, None, 0)
    ids = [story for story in every_story(rows, owner) if story > place.story][:limit]
    return ids, PostCursor(None, None, ids[-1]) if len(ids) == limit else None


def skip_to_post(rows: Reader, owner: int, place: PostCursor | None) -> PostCursor | None:
    """Return the place if posts follow, or that of the drafts; None if there is nothing more."""
    while place is not None:
        ids, following = next_posts(rows, owner, place, 1)
        if ids:
            return place
        place = following
    return None


def read_posts(rows: Reader, ids: list[int]) -> Iterator[tuple[ArchivedPost, list[OriginalFile]]]:
    """Yield the posts that still exist, with the files that they need."""
    posts = POSTS.get_many(rows, [PostKey(post) for post in ids])
    for post_id in ids:
        post = posts.get(PostKey(post_id))
        if post is not None and not is_gone(post) and not is_held_upload(rows, post_id, post):
            yield _archived(rows, post_id, post)


def next_trashed(rows: Reader, owner: int, after: int, limit: int) -> tuple[list[int], int | None]:
    """Return the posts among the next `limit` items of the trash, and the stamp after which more follow."""
    entries = list(islice(TRASH.scan(rows, owner, beyond=TrashKey(owner, after) if after else None), limit))
    ids = [entry.id for _, entry in entries if not entry.is_album]
    return ids, entries[-1][0].stamp if len(entries) == limit else None


def read_trashed(rows: Reader, post_id: int) -> tuple[ArchivedPost, list[OriginalFile]] | None:
    """Return a post in the trash, with its files in TRASH_FOLDER."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not is_trashed(post) or is_withheld(rows, post_id, post):
        return None
    return _archived(rows, post_id, post, TRASH_FOLDER)


def _archived(
    rows: Reader, post_id: int, post: Post, folder: str = ""
) -> tuple[ArchivedPost, list[OriginalFile]]:
    files: list[OriginalFile] = []
    more, switches = post.more, switches_of(rows, post_id)
    author = USERS.get(rows, UserKey(post.author))
    published = post.published or (more.place if more else 0)  # a hidden post has a place
    published_ms = time_of(published) if published else 0
    if published and is_imported(post):
        published_ms = post.created_ms
    shows = more.shows if more else ()
    # Older nodes refuse the later names, and would show the file's values in place of typed ones.
    guarded = set(LATER_FACTS)
    media = []
    for entry in post.media:
        medium = get_medium(rows, post.author, entry.media)
        if medium is not None:
            kept = _as_cropped(rows, medium) if holder_of(rows, post.author) else medium
            file = archived_medium(entry.media, kept, entry.alt, files, folder)
            name = upload.name if (upload := upload_details(rows, post_id, entry.media)) else ""
            own = medium.more or NO_MORE
            file = msgspec.structs.replace(
                file, facts=_facts(medium), name=own.name or name, keywords=own.keywords,
                published_keywords=published_keywords(post).get(entry.media), sidecar_caption=own.caption,
            )  # fmt: skip
            media.append(file)
            guarded.update(typed_facts_of(medium))
    newest_comments = list(islice(comments_of(rows, post_id), COMMENTS_MAX))
    texts = next(filter(None, (find(rows, post.author, post_id) for find in POST_TEXTS)), None)
    archived = ArchivedPost(
        key=key_of(post_id, post),
        id=str(post_id),
        published_at=rfc3339(published_ms) if published_ms else None,
        created_at=rfc3339(post.created_ms),
        media=tuple(media),
        caption=post.caption,
        location=post.location,
        date=(more.date or None) if more else None,
        license=(more.license if more else "") or ALL_RIGHTS_RESERVED,
        show_facts=tuple(name for name in shows if name not in guarded),
        all_show_facts=() if guarded.isdisjoint(shows) else shows,
        original_download=bool(more and more.offers_original),
        draft=bool(more and (more.draft or more.story)),
        story=bool(more and more.story),
        publish_at=rfc3339(more.publish_at_ms) if more and more.publish_at_ms else None,
        sensitive=bool(more and more.sensitive),
        audience=NAMES[audience_of(post)],
        local_only=switches.stays_local,
        like_count=post.likes,
        comments=tuple(map(_guarded, reversed(newest_comments))),
        comment_count=post.comments,
        all_comments=f"{folder}comments/{post_id}.json" if post.comments > COMMENTS_MAX else None,
        guest_photos=_guest_photos(rows, post_id, post, files, folder),
        warning=split_caption(rows, post_id, post)[0],
        comments_off=switches.comments_off,
        reposts_off=switches.reposts_off,
        hidden=bool(why_hidden(post)),
        private=author is None or is_closed(author),
        federates=may_federate(author),
        account_members_only=author is not None and is_members_only(author),
        title=texts.title if texts else "",
        description=texts.description if texts else "",
        albums=_album_titles(rows, post_id, post.author),
        texts_restricted=texts is not None or _has_restricted_texts(rows, post_id, post),
    )
    return archived, files


def _has_restricted_texts(rows: Reader, post_id: int, post: Post) -> bool:
    if not is_album_only(post):
        return False
    if keys := [AlbumKey(use.album) for use, _ in ALBUM_USES.scan(rows, post_id)]:
        return all(album.owner != post.author for album in ALBUMS.get_many(rows, keys).values())
    return former_of(rows, post_id) is not None


def _album_titles(rows: Reader, post_id: int, author: int) -> tuple[str, ...]:
    keys = dict.fromkeys(AlbumKey(use.album) for use, _ in ALBUM_USES.scan(rows, post_id))
    albums = ALBUMS.get_many(rows, list(keys)).values()
    return tuple(album.title for album in albums if album.owner == author or may_see(rows, album, author))


def _facts(medium: Media) -> PhotoFacts | None:
    """Return None for videos, and for photos whose facts are not read yet."""
    facts = medium.more.facts if medium.more else None
    if facts is not None:
        return msgspec.structs.replace(facts, typed=(), exact_time=None)
    return PhotoFacts() if is_photo(medium) and medium.variants else None


def _as_cropped(rows: Reader, medium: Media) -> Media:
    """Return a guest's photo without what a former owner has cropped away: as it was made for a download, or
    else in the largest size that exists."""
    edit = edit_of(medium)
    if edit is None or (edit.crop == UNCROPPED and not edit.angle):
        return medium
    derived = derived_blobs(medium)
    sizes = (derived.get(f"{size}.jpeg") for size in reversed(LARGER))
    variant = medium.variants[-1].jpeg if medium.variants else b""
    file = next(filter(None, (derived.get(ORIGINAL), *sizes)), variant)
    blob = blob_references.served(rows, file) if file else None
    return with_more(
        msgspec.structs.replace(medium, original=file, type=blob.type if blob else "image/jpeg"), edit=None
    )


def archived_medium(
    media_id: int, medium: Media, alt: str, files: list[OriginalFile], folder: str = ""
) -> ArchivedMedium:
    """Return a photo or video; its files are added to `files`."""
    if not medium.original:
        return ArchivedMedium(None, medium.type, alt=alt)
    day = rfc3339(medium.created_ms)[:10]
    path = f"{folder}media/{day[:4]}/{day}-{media_id}"
    file = f"{path}.{EXTENSIONS.get(medium.type, 'bin')}"
    files.append(OriginalFile(file, medium.original))
    captions = []
    video = medium.more.video if medium.more else None
    for caption in video.captions if video else ():
        captions.append(CaptionFile(caption.language, caption.label, f"{path}.{caption.language}.vtt"))
        files.append(OriginalFile(captions[-1].file, caption.blob))
    preview = None
    if (medium.type in PREVIEWED or edit_of(medium)) and medium.variants:
        preview = f"{path}-preview.jpg"
        files.append(OriginalFile(preview, medium.variants[-1].jpeg))
    focus = focus_of(medium) if medium.more and medium.more.focus else None
    return ArchivedMedium(
        file,
        medium.type,
        medium.width,
        medium.height,
        alt,
        focus,
        tuple(captions),
        preview,
        edit=edit_of(medium),
    )


def sent_photos(rows: Reader, owner: int, beyond: int, limit: int) -> tuple[list[OriginalFile], int | None]:
    """Photos that the owner sent in messages, of the next `limit` media after `beyond`; and the last medium
    that was read, None at the end."""
    files: list[OriginalFile] = []
    media = list(islice(MEDIA.scan(rows, owner, beyond=MediaKey(owner, beyond) if beyond else None), limit))
    kept = kept_messages(rows, owner, {message_of(medium) for _, medium in media} - {0})
    for key, medium in media:
        if message_of(medium) in kept:
            archived_medium(key.media, medium, medium.alt, files)
    return files, media[-1][0].media if len(media) == limit else None


def _guest_photos(
    rows: Reader, post_id: int, post: Post, files: list[OriginalFile], folder: str
) -> tuple[ArchivedMedium, ...]:
    """Return the photos that guests added, without forbidden ones."""
    photos = []
    for media_id, photo in guest_photos.photos_of(rows, post_id):
        medium = get_medium(rows, post.author, media_id)
        if medium is not None and photo.state != guest_photos.HELD:
            archived = archived_medium(media_id, medium, "", files, folder)
            accepted = photo.state == guest_photos.SHOWN and (
                reach_of(rows, post) == FOR_FOLLOWERS
                or is_given_for(rows, post.author, media_id, photo, NOBODY)
            )
            photos.append(msgspec.structs.replace(archived, added_by=photo.name, accepted=accepted))
    return tuple(photos)


def _guarded(comment: ArchivedComment) -> ArchivedComment:
    """Hide a restricted comment from older nodes, which ignore `audience` but import no empty `text`."""
    if comment.audience is None:
        return comment
    return msgspec.structs.replace(comment, text="", restricted_text=comment.text)


def comments_of(rows: Reader, post_id: int) -> Iterator[ArchivedComment]:
    """Yield the comments of a post that its author sees, the newest first. In place of a custodian, that is
    its holder, for whom not all were written."""
    if (post := POSTS.get(rows, PostKey(post_id))) is None:
        return
    author = holder_of(rows, post.author) or post.author
    scan = COMMENTS.scan(rows, post_id, beyond=CommentKey(post_id, ID_MAX))
    while batch := list(islice(scan, NAMES_AT_ONCE)):
        if author != post.author:
            closed = closed_comments(rows, post_id, [key.comment for key, _ in batch], author)
            batch = [(key, comment) for key, comment in batch if key.comment not in closed]
        names = usernames(
            rows, {author, *visible_users(rows, author, {comment.author for _, comment in batch}, author)}
        )
        kept = COMMENT_AUDIENCES.get_many(
            rows, [CommentAudienceKey(post_id, key.comment) for key, _ in batch]
        )
        restricted = {key.comment: NAMES[row.audience] for key, row in kept.items()}
        for key, stored in batch:
            if stored.author in names:
                at, audience = rfc3339(stored.created_ms), restricted.get(key.comment)
                yield ArchivedComment(
                    names[stored.author], stored.text, at, stored.author == author, audience
                )


def read_profile(rows: Reader, owner: int, user: User) -> tuple[Profile, list[OriginalFile]]:
    files: list[OriginalFile] = []
    if user.avatar:
        medium = get_medium(rows, owner, user.avatar.media)
        if medium is not None:
            archived_medium(user.avatar.media, medium, "", files)
            if edit_of(medium):  # an import publishes the picture, so it must be the cropped one
                del files[0]
    profile = Profile(
        user.username, user.display_name, user.bio, user.private, rfc3339(user.created_ms),
        files[0].path if files else None, website_of(user),
    )  # fmt: skip
    return profile, files[:1]
