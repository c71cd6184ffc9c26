"""Archives of Heliograph itself (`archives/documents.py`); pure."""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from typing import Any, Final, get_args

import msgspec

from node.features.albums.commands import TITLE_MAX
from node.features.archives.documents import SOURCE, ArchivedMedium, ArchivedPost, Index, import_mark
from node.features.imports.commands import COMMENTS_MAX
from node.features.imports.formats.planned import (
    GUESTS_WAIT,
    IN_TRASH,
    LIKES,
    NO_MEDIA,
    NOT_CROPPED,
    OLDER_COMMENTS,
    QUOTED,
    UNKNOWN_AUDIENCE,
    UNREADABLE,
    AlbumPath,
    CollectedPost,
    FollowedPerson,
    Name,
    Planned,
    PlannedCaptions,
    PlannedChange,
    PlannedCollection,
    PlannedFile,
    PlannedGuestPhoto,
    PlannedPost,
    PlannedProfile,
    PlannedSettings,
    PlannedTexts,
    PostChoices,
    SkippedItem,
    Unguarded,
    convert,
    has_flag,
    name_of,
    settings,
)
from node.features.imports.formats.quotes import own_comments
from node.features.posts.commands import CAPTION_MAX
from node.social.audiences import AudienceName
from node.social.entry_photos import EntryTexts
from node.social.records import PhotoEdit
from node.social.validation import IMPORT_MARK_BYTES, is_day

_KEY: Final = re.compile(f"[0-9a-f]{{{2 * IMPORT_MARK_BYTES}}}")
_SETTINGS: Final = (
    "audience", "license", "show_facts", "original_download", "downloads", "keep_credits", "search_engines",
    "federates", "read_receipts", "members_only", "picture_search", "embedding",
)  # fmt: skip
_FOR_AUTHOR: Final = {"audience": "me", "hidden": True}


class _Followed(msgspec.Struct):
    username: str
    state: str = "following"


class _Switches(msgspec.Struct):
    post: str
    comments_off: bool = False
    reposts_off: bool = False


class _Entry(msgspec.Struct):
    post: str
    title: str = ""
    description: str = ""


class _Listed(msgspec.Struct):
    post: str
    by: str = ""
    number: int | None = None  # older archives only list a post once for each of its photos
    cover: bool = False
    name: str = ""
    full_size: bool = False
    guest: str | None = None


class _Album(msgspec.Struct):
    title: str
    photos: list[_Listed]
    owner: str = ""
    text: str = ""
    audience: AudienceName | None = None  # None: it is somebody else's
    open: bool = False
    order: str = ""
    date: Any = None
    path: Any = None


class _Highlight(msgspec.Struct):
    title: str
    stories: list[str]
    cover: str = ""


def posts(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        audience = item.get("audience") if isinstance(item, dict) else None
        has_audience = audience in get_args(AudienceName)
        # An audience of a later version is narrower than "everyone", so no choice publishes the post.
        is_later = audience is not None and not has_audience
        archived = convert(item | _FOR_AUTHOR if is_later else item, ArchivedPost)
        if archived is None or not _KEY.fullmatch(archived.key):
            yield SkippedItem("", UNREADABLE)
            continue
        files = tuple(_files(archived.media))
        caption = _entry_caption(archived, archived.caption) if archived.title else archived.caption
        name = name_of(caption, list(files))
        if not files:
            yield SkippedItem(name, NO_MEDIA)
            continue
        shows = archived.all_show_facts or archived.show_facts
        comments = own_comments(archived.comments)
        is_draft = archived.draft or archived.story or archived.hidden
        unguarded = Unguarded(is_draft, None if archived.hidden else archived.publish_at)
        is_guarded = _is_cropped(archived) or any(photo.accepted is False for photo in archived.guest_photos)
        yield PlannedPost(
            key=archived.key,
            name=name,
            created_at=archived.published_at or archived.created_at,
            files=files,
            caption=caption,
            location=archived.location,
            date=archived.date,
            license=archived.license,
            show_facts=shows,
            original_download=archived.original_download,
            draft=is_draft or is_guarded,
            sensitive=archived.sensitive,
            post_id=archived.id if archived.key == import_mark(SOURCE, archived.id).hex() else None,
            audience=archived.audience,
            local_only=archived.local_only,
            publish_at=None if is_guarded else unguarded.publish_at,
            unpublished=archived.draft and archived.published_at is None,
            comments=comments[-COMMENTS_MAX:],
            guest_photos=tuple(
                PlannedGuestPhoto(photo.file, photo.added_by, not photo.accepted)
                for photo in archived.guest_photos
                if photo.file
            ),
            notes=(*_notes(archived, len(comments)), *(() if has_audience else (UNKNOWN_AUDIENCE,))),
            source_id=None if archived.hidden else archived.id,  # so that no album or highlight shows it
            choices=PostChoices(
                archived.warning,
                archived.comments_off,
                archived.reposts_off,
                archived.private,
                archived.federates,
                bool(shows) and any(file.facts is not None for file in files),
                members_only=archived.account_members_only,
                texts=_texts(archived.media),
                texts_restricted=archived.texts_restricted,
            ),
            members_only=archived.members_only and not archived.account_members_only,
            unguarded=unguarded,
            needs_privacy_of="" if has_flag(item, "private") else SOURCE,
        )


def trash(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        title = item.get("title") if isinstance(item, dict) else None
        yield SkippedItem(name_of(title if isinstance(title, str) else "", []), IN_TRASH)


def _entry_caption(entry: ArchivedPost | _Entry, caption: str = "") -> str:
    """The contest stays behind, so the photo keeps the texts of its entry as a caption."""
    return EntryTexts(entry.title, entry.description).as_caption(caption)[:CAPTION_MAX]


def _files(media: Iterable[ArchivedMedium]) -> Iterator[PlannedFile]:
    for medium in media:
        if medium.file:
            captions = tuple(
                PlannedCaptions(text.file, text.language, text.label) for text in medium.captions
            )
            edit = medium.edit or PhotoEdit()
            yield PlannedFile(
                medium.file, medium.alt, focus=medium.focus, captions=captions, edit=edit, facts=medium.facts
            )


def _texts(media: Iterable[ArchivedMedium]) -> tuple[PlannedTexts, ...]:
    """Texts that no node has written are left out, so that they do not fail their post."""
    texts = []
    for medium in (medium for medium in media if medium.file):
        is_published = medium.published_keywords is not None
        keywords = medium.published_keywords if is_published else medium.keywords
        fields = {"name": medium.name, "keywords": keywords, "is_published": is_published}
        fields["caption"] = medium.sidecar_caption
        texts.append(convert(fields, PlannedTexts) or PlannedTexts())
    return tuple(texts) if any(each != PlannedTexts() for each in texts) else ()


def _is_cropped(archived: ArchivedPost) -> bool:
    """Return whether the files show what readers did not see, or show it turned."""
    edits = (medium.edit for medium in archived.media if medium.edit)
    return any(edit != PhotoEdit(credits=edit.credits) for edit in edits)


def _notes(archived: ArchivedPost, comments: int) -> Iterator[str]:
    if _is_cropped(archived):
        yield NOT_CROPPED
    if any(not photo.accepted for photo in archived.guest_photos):
        yield GUESTS_WAIT
    if archived.like_count:
        yield LIKES
    if any(not comment.own for comment in archived.comments):
        yield QUOTED
    # Clients leave comments out if the post would be too large with them.
    if len(archived.comments) < archived.comment_count or comments > COMMENTS_MAX:
        yield OLDER_COMMENTS


def index(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        account = convert(item, Index)
        if account is not None:
            profile = account.profile
            picture = PlannedFile(profile.picture) if profile.picture else None
            yield PlannedProfile(
                profile.display_name, profile.bio, picture, PlannedSettings(private=profile.private),
                profile.website or msgspec.UNSET,
            )  # fmt: skip


def states_privacy(item: Any) -> bool:
    return convert(item, Index) is not None and has_flag(item["profile"], "private")


def following(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        followed = convert(item, _Followed)
        if followed is not None and followed.username:
            yield FollowedPerson(followed.username)


# --- settings ------------------------------------------------------------------------------------------
def account_settings(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield the choices in any document with settings. No two of them use the same name."""
    for item in items:
        if isinstance(item, dict):
            yield from settings(
                **{name: item[name] for name in _SETTINGS if name in item},
                approve_tags=item.get("approve_first"),
                ranked_feed=item.get("feed_order") == "ranked",
            )


def blocks(_document: str, items: list[Any]) -> Iterator[Planned]:
    return settings(blocked=_values(items, "username"))


def mutes(_document: str, items: list[Any]) -> Iterator[Planned]:
    return settings(muted=_values(items, "username"))


def hashtags(_document: str, items: list[Any]) -> Iterator[Planned]:
    return settings(hashtags=_values(items, "hashtag"))


def _values(items: list[Any], name: str) -> list[str]:
    return [value for item in items if isinstance(item, dict) and (value := convert(item.get(name), Name))]


# --- what names posts of other documents ---------------------------------------------------------------
def switches(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Older archives have the switches only here."""
    for item in items:
        if chosen := convert(item, _Switches):
            choices = PostChoices(comments_off=chosen.comments_off, reposts_off=chosen.reposts_off)
            yield PlannedChange(_source_id(chosen.post), choices)


def entries(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Older archives have the texts of entries only here."""
    for item in items:
        if entry := convert(item, _Entry):
            yield PlannedChange(_source_id(entry.post), PostChoices(caption=_entry_caption(entry)))


def pins(_document: str, items: list[Any]) -> Iterator[Planned]:
    if pinned := [CollectedPost(_source_id(post)) for post in _values(items, "post")]:
        yield PlannedCollection("pins", tuple(pinned))


def albums(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield the person's own albums, with their own photos, and for each album of others a private one with
    what they uploaded to it. The oldest comes first, unlike in archives."""
    older = defaultdict[str, list[set[tuple[str, int]]]](list)  # the photos of the albums with a title
    places = Counter[str]()
    for item in reversed(items):
        album = convert(item, _Album)
        if album is not None and album.audience is None:  # only one's own uploads have names there
            uploads = [photo for photo in album.photos if photo.name]
            album = (
                _Album(album.title, uploads, uploads[0].by, audience="me", date=album.date)
                if uploads
                else None
            )
        if album is None or album.audience is None:
            continue
        seen, photos = Counter[str](), list[CollectedPost]()
        for photo in album.photos:
            if photo.by == album.owner:
                number = seen[photo.post] if photo.number is None else photo.number
                upload = photo.name[:TITLE_MAX], photo.full_size, photo.guest and photo.guest[:TITLE_MAX]
                photos.append(CollectedPost(_source_id(photo.post), number, photo.cover, *upload))
                seen[photo.post] += 1
        own = {(photo.post, photo.number) for photo in photos}
        namesakes = sum(not own or not own.isdisjoint(other) for other in older[album.title])
        older[album.title].append(own)
        place = repr((album.title, album.date, album.path))
        if not own and isinstance(album.date, str) and is_day(album.date):  # Only its place identifies it.
            namesakes = places[place]
        places[place] += 1
        yield PlannedCollection(
            "album", tuple(photos), album.title, album.text, album.audience, album.open,
            album.order == "newest_first", namesakes,
            album.date if isinstance(album.date, str) and is_day(album.date) else msgspec.UNSET,
            convert(album.path, AlbumPath) or msgspec.UNSET,
        )  # fmt: skip


def highlights(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        if highlight := convert(item, _Highlight):
            stories = tuple(
                CollectedPost(story, cover=story == highlight.cover) for story in highlight.stories
            )
            yield PlannedCollection("highlight", stories, highlight.title)


def _source_id(link: str) -> str:
    return link.rpartition("/")[2]
