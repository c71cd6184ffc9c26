"""Posts to be imported, as all formats describe them; pure."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime
from typing import Annotated, Any, Final, Literal

import msgspec
from msgspec import Meta

from node.features.album_access.tree_rows import DEPTH_MAX
from node.features.albums.commands import PHOTOS_MAX, TEXT_MAX, TITLE_MAX
from node.features.archives.documents import import_mark
from node.features.imports.formats.quotes import PlannedComment
from node.features.media.rights_commands import Downloads
from node.features.posts.commands import CAPTION_MAX, LOCATION_MAX, OLD_ALBUM_MAX
from node.runtime.text_input import cut
from node.social.audiences import AudienceName
from node.social.people import rfc3339
from node.social.records import PhotoEdit, PhotoFacts

MILLISECONDS_FROM: Final = 10**11  # a larger number cannot be seconds since 1970
LATEST_MS: Final = 253_402_300_799_000  # the last second of the year 9999
NAME_MAX: Final = 60  # characters of a post's name in reports
# Of the id of a post, such as an address. Each part of a large album has a mark that is computed from it.
IDENTITY_MAX: Final = 2000

# Why an item is not imported. Clients have texts for these words.
NO_MEDIA: Final = "no_media"  # only text
SHARED: Final = "shared"  # somebody else's post
DIRECT: Final = "direct"  # a message to single people
UNREADABLE: Final = "unreadable"
IN_TRASH: Final = "in_trash"  # when the archive was made
NO_ADDRESS: Final = "no_address"  # a line in a list of accounts
BLOCKED_SERVER: Final = "blocked_server"  # only admins block whole servers
UNKNOWN_BLOCKED: Final = "unknown_blocked"  # an account that this site does not know, or does not show
UNKNOWN_MUTED: Final = "unknown_muted"
REFUSED_HASHTAG: Final = "refused_hashtag"  # this site has banned it, or the account follows too many

# What an imported post lacks or has differently. Clients have texts for these words, too.
NOT_CROPPED: Final = "not_cropped"  # so it is a draft
GUESTS_WAIT: Final = "guests_wait"  # photos of guests must be accepted again
LIKES: Final = "likes"  # they stay behind
QUOTED: Final = "quoted"  # comments of others are quoted by the importer
OLDER_COMMENTS: Final = "older_comments"  # are left out
SHORTENED: Final = "shortened"  # the text
SPLIT: Final = "split"  # the album has more files than one post may have
DRAFT: Final = "draft"  # others saw it, or some of them; here only its author does
UNKNOWN_AUDIENCE: Final = "unknown_audience"  # the archive does not say who saw it, so it is a draft
# Only clients without `comment_audiences` get this note, and they show the word itself.
NO_RESTRICTED_COMMENTS: Final = "no_restricted_comments"

NAMES_MAX: Final = 200  # of one list in settings: as many as a request to plan has items
NULLS_DEPTH_MAX: Final = 6  # no field that is read is deeper

Name = Annotated[str, Meta(max_length=400)]
Names = Annotated[tuple[Name, ...], Meta(max_length=NAMES_MAX)]


class PlannedCaptions(msgspec.Struct, frozen=True):
    """Subtitles."""

    path: str
    language: str
    label: str = ""


class PlannedFile(msgspec.Struct, frozen=True):
    path: str  # in the archive, maybe below another folder
    alt: str = ""
    url: str = ""  # where the other network has it, if it may not be in the archive
    focus: tuple[int, int] | None = None  # percent from the left and from the top
    captions: tuple[PlannedCaptions, ...] = ()
    edit: PhotoEdit | None = None  # what others saw of the file; None: unknown
    facts: PhotoFacts | None = None  # in place of those in the file


class PlannedGuestPhoto(msgspec.Struct, frozen=True):
    path: str
    name: str  # of the guest who added it
    waiting: bool = False  # until the author accepts it


Keywords = Annotated[tuple[Annotated[str, Meta(max_length=64)], ...], Meta(max_length=50)]


class PlannedTexts(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """The name and the keywords of a file."""

    name: Annotated[str, Meta(max_length=200)] = ""
    keywords: Keywords | None = None  # None: those in the file
    is_published: bool = False
    caption: Annotated[str, Meta(max_length=2200)] = ""  # of its sidecar


class PostChoices(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """Further choices for a post. Clients send them back as they are, so a new one needs no new client."""

    warning: Annotated[str, Meta(max_length=CAPTION_MAX)] = ""  # the first paragraph of a sensitive caption
    comments_off: bool = False
    reposts_off: bool = False
    private: bool = False  # it becomes a draft unless the account is private
    federates: bool = True  # False: it is local-only unless the account has opted out
    has_facts: bool = False  # it shows the `facts` of its files, or none if the client does not send them
    members_only: bool = False  # it becomes a draft unless the account is for members only
    caption: Annotated[str, Meta(max_length=CAPTION_MAX)] = ""  # if the post has none. Only from level 13 on
    # Of all files, in their order. They are ignored if the client leaves a file out. Only from level 13 on.
    texts: Annotated[tuple[PlannedTexts, ...], Meta(max_length=20)] = ()
    texts_restricted: bool = False  # they follow an upload into no album that others see


NO_CHOICES: Final = PostChoices()


class Unguarded(msgspec.Struct, frozen=True):
    """The state of a post that is a draft only because a client or cluster may lose a part of it."""

    draft: bool
    publish_at: str | None


class PlannedPost(msgspec.Struct, frozen=True):
    """A post to be created. Clients upload its files, and send the other fields back with them."""

    key: str  # as in `documents.ArchivedPost`
    name: str  # for reports
    created_at: str
    files: tuple[PlannedFile, ...]
    caption: str = ""
    location: str = ""
    date: str | None = None
    license: str | None = None  # None: the author's preference, as below
    show_facts: tuple[str, ...] | None = None
    original_download: bool | None = None
    draft: bool = False  # nobody else could see it, or not on the profile
    for_followers: bool = (
        False  # only they could see it; it becomes a draft in an account that is not private
    )
    sensitive: bool = False
    post_id: str | None = None  # the post, if it exists already
    audience: AudienceName | None = None
    local_only: bool = False
    publish_at: str | None = None  # of a draft
    draft_without_audience: bool = False  # no draft for clients that send `audience` back
    unpublished: bool = False  # a draft that was never published
    comments: tuple[PlannedComment, ...] = ()
    guest_photos: tuple[PlannedGuestPhoto, ...] = ()
    notes: tuple[str, ...] = ()  # what will be different: words such as LIKES
    # Another post with one of its files is the same one, from another document of the archive.
    has_own_files: bool = False
    other_key: str | None = None  # that of the same post in another format: it exists if either does
    source_id: str | None = None  # by which other documents name the post
    choices: PostChoices = NO_CHOICES
    members_only: bool = False  # visitors could not see it
    unguarded: Unguarded | None = None  # only between a format and the plan
    # The audience depends on whether the account in this network was private, which another document says.
    needs_privacy_of: str = ""


class PlannedChange(msgspec.Struct, frozen=True):
    """Choices for a post of another document."""

    source_id: str
    choices: PostChoices


class CollectedPost(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    post: Annotated[str, Meta(max_length=20)]  # its `source_id`, which clients replace by its id here
    number: Annotated[int, Meta(ge=0)] = 0  # of a photo among the media of the post
    cover: bool = False
    # Of an upload to an album:
    name: Annotated[str, Meta(max_length=TITLE_MAX)] = ""
    full_size: bool = False
    guest: Annotated[str, Meta(max_length=TITLE_MAX)] | None = None


class PlannedAncestor(msgspec.Struct, frozen=True):
    title: Annotated[str, Meta(max_length=TITLE_MAX)]
    date: Annotated[str, Meta(max_length=10)]
    namesakes: Annotated[int, Meta(ge=0)] = 0  # earlier albums with the same parent, title and date


AlbumPath = Annotated[tuple[PlannedAncestor, ...], Meta(max_length=DEPTH_MAX - 1)]


class PlannedCollection(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An album, a highlight, or the pinned posts. Clients send it back after the posts."""

    kind: Literal["album", "highlight", "pins"]
    items: Annotated[
        tuple[CollectedPost, ...], Meta(max_length=PHOTOS_MAX)
    ]  # in the order in which they are shown
    title: Annotated[str, Meta(max_length=TITLE_MAX)] = ""
    text: Annotated[str, Meta(max_length=TEXT_MAX)] = ""
    audience: AudienceName = "me"
    open: bool = False
    newest_first: bool = False
    namesakes: Annotated[int, Meta(ge=0)] = 0  # older albums of the archive that could be taken for this one
    date: Annotated[str, Meta(max_length=10)] | msgspec.UnsetType = msgspec.UNSET  # of an album
    path: AlbumPath | msgspec.UnsetType = msgspec.UNSET  # the albums above it, the top first


class PlannedSettings(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """Choices for the whole account. Clients send them back before any post. A default changes nothing."""

    private: bool = False
    audience: AudienceName = "everyone"  # this and the next three are the preferences for new posts
    license: Annotated[str, Meta(max_length=40)] | None = None
    show_facts: Annotated[tuple[Name, ...], Meta(max_length=20)] = ()
    original_download: bool = False
    downloads: Downloads = "profile"
    keep_credits: bool = False
    search_engines: bool = True
    federates: bool = True
    approve_tags: bool = False
    read_receipts: bool = True
    ranked_feed: bool = False
    blocked: Names = ()
    muted: Names = ()
    hashtags: Names = ()  # that the person follows
    members_only: bool = False
    picture_search: bool = True
    embedding: bool = True


NO_SETTINGS: Final = PlannedSettings()


class SkippedItem(msgspec.Struct, frozen=True):
    name: str
    reason: str  # one of the words above


class FollowedPerson(msgspec.Struct, frozen=True):
    """Somebody whom the person followed elsewhere. Nobody is followed automatically, because another person
    may have the name here."""

    name: str  # such as ada, or ada@photos.example


class PlannedProfile(msgspec.Struct, frozen=True):
    """The profile in one document. Clients take each field from the first that has it."""

    display_name: str = ""
    bio: str = ""
    picture: PlannedFile | None = None
    settings: PlannedSettings = NO_SETTINGS  # the plan lists them apart
    website: str | msgspec.UnsetType = msgspec.UNSET


Planned = PlannedPost | SkippedItem | FollowedPerson | PlannedProfile | PlannedChange | PlannedCollection


def convert[T](item: Any, kind: type[T]) -> T | None:
    """Return the item as `kind`; None if it has another structure. Fields that are null count as missing."""
    with suppress(msgspec.ValidationError):
        return msgspec.convert(item, kind, strict=False)
    with suppress(msgspec.ValidationError):
        return msgspec.convert(_without_nulls(item, NULLS_DEPTH_MAX), kind, strict=False)
    return None


def _without_nulls(item: Any, depth: int) -> Any:
    if depth and isinstance(item, dict):
        return {name: _without_nulls(value, depth - 1) for name, value in item.items() if value is not None}
    if depth and isinstance(item, list):
        return [_without_nulls(value, depth - 1) for value in item]
    return item


def has_flag(item: Any, name: str) -> bool:
    """Return whether the item has a field of this name that is true or false."""
    return isinstance(item, dict) and isinstance(item.get(name), bool)


def texts(items: list[Any]) -> list[str]:
    """Return the items that are texts."""
    return [item for item in items if isinstance(item, str)]


def post(
    source: str,
    identity: str,
    at_ms: int,
    files: list[PlannedFile],
    caption: str,
    location: str = "",
    *,
    draft: bool = False,
    for_followers: bool = False,
    sensitive: bool = False,
    license: str | None = None,
    has_own_files: bool = False,
    other_identity: str = "",
    choices: PostChoices = NO_CHOICES,
    local_only: bool = False,
    needs_privacy_of: str = "",
    has_audience: bool = True,
) -> Iterator[Planned]:
    """Yield one post, or several for an album with more than OLD_ALBUM_MAX files: as equal as possible, the
    first one on top. `source` and `identity` are for `import_mark`; `other_identity` is that of the same post
    in another format."""
    name = name_of(caption, files)
    if not files:
        yield SkippedItem(name, NO_MEDIA)
        return
    if not 0 < at_ms <= LATEST_MS or len(identity) > IDENTITY_MAX:
        yield SkippedItem(name, UNREADABLE)
        return
    first_line = cut(caption.partition("\n")[0], NAME_MAX)
    count = -(-len(files) // OLD_ALBUM_MAX)
    notes = [SHORTENED] if len(caption) > CAPTION_MAX or len(location) > LOCATION_MAX else []
    notes += [SPLIT] if count > 1 else []
    notes += [] if has_audience else [UNKNOWN_AUDIENCE]
    for number in range(count):
        start, end = (len(files) * boundary // count for boundary in (number, number + 1))
        part = f" ({number + 1}/{count})" if number else ""
        text = caption if not number else (first_line + part).strip()
        suffix = f"#{number}" if number else ""
        yield PlannedPost(
            key=import_mark(source, identity + suffix).hex(),
            other_key=import_mark(source, other_identity + suffix).hex() if other_identity else None,
            name=name + part,
            created_at=rfc3339(max(1, at_ms - number)),
            files=tuple(files[start:end]),
            caption=shortened(text, CAPTION_MAX),
            location=shortened(location, LOCATION_MAX),
            draft=draft,
            for_followers=for_followers,
            sensitive=sensitive,
            license=license,
            notes=tuple(notes),
            has_own_files=has_own_files,
            choices=msgspec.structs.replace(choices, warning="" if number else choices.warning[:CAPTION_MAX]),
            local_only=local_only,
            needs_privacy_of=needs_privacy_of,
        )


def settings(**choices: Any) -> Iterator[Planned]:
    """Yield these fields of `PlannedSettings`, without those that have wrong values."""
    valid = {name: value for name, value in choices.items() if convert({name: value}, PlannedSettings)}
    if (planned := convert(valid, PlannedSettings)) and planned != NO_SETTINGS:
        yield PlannedProfile(settings=planned)


def name_of(caption: str, files: list[PlannedFile]) -> str:
    line = " ".join(caption.split())[:NAME_MAX]
    return line or (files[0].path.rpartition("/")[2] if files else "")


def shortened(text: str, length_max: int) -> str:
    return text if len(text) <= length_max else cut(text, length_max - 1) + "…"


def unix_ms(number: float) -> int:
    """Return a time in seconds or milliseconds since 1970; 0 if it is none."""
    if not 0 < number <= LATEST_MS:
        return 0
    return int(number if number >= MILLISECONDS_FROM else number * 1000)


def iso_ms(text: str) -> int:
    """Return an ISO 8601 time, which is in UTC if it names no zone; 0 if it cannot be read."""
    try:
        at = datetime.fromisoformat(text)
    except ValueError:
        return 0
    at = at if at.tzinfo else at.replace(tzinfo=UTC)
    at_ms = int(at.timestamp() * 1000)
    return at_ms if 0 < at_ms <= LATEST_MS else 0
