"""Instagram's "Download your information" in JSON; pure.

| layout | documents |
|---|---|
| since 2023 | `your_instagram_activity/media/posts_1.json` or `…/content/…`, `reels.json`, `stories.json` |
| since 2025, also | `posts.json` and `other_content.json`, whose fields are lists of `label_values` |
| 2020 to 2023 | `content/posts_1.json`, … |
| before | `media.json` with `photos`, `videos`, `stories` and `profile`; `profile.json`, `connections.json` |

Texts are UTF-8 whose bytes were written as Latin-1 characters. The caption of a single photo is with the
photo, that of an album with the post. What was not on the profile becomes a draft: stories, archived posts
and other content. What was deleted is not read. An archive can describe a post in two documents, and a list
with a single post can be that post.

Labels are in the person's language, so only captions and places are found by them. An album has its cover
before its photos, which are a level deeper.
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import groupby
from typing import Any, Final

import msgspec

from node.features.imports.formats.activity_streams import with_servers
from node.features.imports.formats.planned import (
    NAMES_MAX,
    UNREADABLE,
    FollowedPerson,
    Planned,
    PlannedCaptions,
    PlannedFile,
    PlannedProfile,
    PlannedSettings,
    SkippedItem,
    convert,
    has_flag,
    iso_ms,
    post,
    settings,
    unix_ms,
)

SITE: Final = "https://instagram.com"  # where the people are whom texts mention
SOURCE: Final = "instagram"
# The beginnings of documents' names.
NOT_ON_PROFILE: Final = ("stories", "archived_posts", "other_content")
HIDDEN_FOLDER: Final = re.compile("(^|/)media/(stories|archived_posts|recently_deleted)/")
# The first document also has posts that were not on the profile, which only the others reveal.
ALL_POSTS: Final = "posts.json"
HIDING: Final = rf"(^|/)({'|'.join(NOT_ON_PROFILE)})(_[0-9]+)?\.json$"
DEPTH_MAX: Final = 6  # of label values; photos of albums are two levels deep
CAPTIONS: Final = frozenset(
    {
        *("caption", "title", "text", "untertitel", "bildunterschrift", "titel", "légende", "titre"),
        *("pie de foto", "descripción", "título", "didascalia", "titolo", "bijschrift", "legenda"),
    }
)
PLACES: Final = frozenset(
    {"place", "location", "ort", "standort", "lieu", "lugar", "luogo", "plaats", "local"}
)
NAMES: Final = frozenset({"name", "nom", "nombre", "nome", "naam"})
BIOS: Final = frozenset(
    {"bio", "steckbrief", "biografie", "biographie", "biografía", "biografia", "presentación"}
)
# Parts of the label "Private Account", and its values. Any other value makes the account private, but
# leaves the audience unknown.
PRIVATE: Final = re.compile(
    "pr[iy][vw]|yksityi|gizli|soukrom|закрыт|приват|ιδιωτικ|非公開|不公開|私密|비공개|خاص|פרטי|pribadi"
)
ACCOUNT: Final = re.compile(
    "account|[ck]ont[oa]?\\b|compte|cuenta|p[er]+o?fil|tili|hesap|účet|fiók|akun|ак+аунт|запис|λογαριασμ"
    "|アカウント|[帳帐账]|계정|حساب|חשבון"
)
NO: Final = frozenset(
    {
        *("false", "falsch", "faux", "falso", "onwaar", "niet waar", "falsk", "falskt", "fałsz", "yanlış"),
        *("no", "nein", "non", "não", "nee", "nej", "nei", "nie", "ne", "ei", "hayır", "tidak"),
        *("ложь", "нет", "ні", "όχι", "いいえ", "否", "아니요", "거짓", "لا", "לא"),
    }
)
YES: Final = frozenset(
    {
        *("true", "wahr", "richtig", "vrai", "verdadero", "verdadeiro", "vero", "waar", "sant", "prawda"),
        *("yes", "ja", "oui", "sí", "sì", "sim", "tak", "ano", "kyllä", "doğru", "evet", "ya"),
        *("истина", "правда", "да", "так", "ναι", "はい", "是", "예", "참", "نعم", "כן"),
    }
)
METADATA_DEPTH_MAX: Final = 4
SUBTITLES: Final = (".srt", ".vtt")
UNKNOWN_LANGUAGE: Final = "und"  # of subtitles (ISO 639-2)
_BYTES: Final = re.compile("[\x80-\xff]+")
_MONTH: Final = re.compile("/((?:19|20)[0-9]{2})(0[1-9]|1[0-2])[0-9]{0,2}/")


class _Medium(msgspec.Struct):
    uri: str = ""
    creation_timestamp: float = 0
    title: str = ""
    media_metadata: Any = None


class _Post(_Medium):
    media: list[Any] = []  # of `_Medium`, or lists of them; a story is a medium itself
    timestamp: float = 0
    label_values: list[Any] | None = None  # then it has no other fields


class _Label(msgspec.Struct, rename={"inner": "dict"}):
    label: str = ""
    title: str = ""  # of `inner`
    value: Any = None
    media: list[Any] = []
    inner: list[Any] = []


class _OldMedium(msgspec.Struct):
    path: str
    taken_at: str
    caption: str = ""
    location: str = ""
    is_active_profile: bool = False


class _OldProfile(msgspec.Struct):
    username: str
    name: str = ""
    biography: str = ""
    private_account: bool = False


class _OldConnections(msgspec.Struct):
    following: dict[str, Any] = {}  # by username
    blocked_users: dict[str, Any] = {}


class _Link(msgspec.Struct):
    value: str = ""
    href: str = ""


class _Followed(msgspec.Struct):
    string_list_data: list[_Link]
    title: str = ""


class _Profile(msgspec.Struct):
    string_map_data: dict[str, _Link] = {}
    media_map_data: dict[str, _Medium] = {}


def repaired(text: str) -> str:
    """Return the text as it was typed. Characters that are no escaped bytes stay, such as half an emoji at
    the end of a text that was cut."""
    return _BYTES.sub(_decoded, text)


def _decoded(match: re.Match[str]) -> str:
    try:
        return match[0].encode("latin-1").decode()
    except UnicodeDecodeError as error:
        start = error.start
        return match[0][:start].encode("latin-1").decode() + match[0][start:] if start else match[0]


def posts(document: str, items: list[Any]) -> Iterator[Planned]:
    hidden = document.rpartition("/")[2].startswith(NOT_ON_PROFILE)
    for item in items:
        parsed = convert(item, _Post)
        location = ""
        if parsed and parsed.label_values is not None:
            parsed, location = _labelled(parsed)
        media = _media(parsed) if parsed else None
        if parsed is None or media is None:
            yield SkippedItem("", UNREADABLE)
            continue
        title = parsed.title or next((medium.title for medium in media if medium.title), "")
        files = [
            PlannedFile(repaired(medium.uri), captions=tuple(_captions(medium)))
            for medium in media
            if medium.uri
        ]
        path = files[0].path if files else ""
        at = parsed.creation_timestamp or next(
            (medium.creation_timestamp for medium in media if medium.creation_timestamp), month_in(path)
        )
        yield from post(
            SOURCE, f"{path.rpartition('/')[2]} {at:.0f}", unix_ms(at), files,
            with_servers(repaired(title), SITE), repaired(location), has_own_files=True,
            draft=hidden or bool(HIDDEN_FOLDER.search(path)), other_identity=identity_in_html(path),
            needs_privacy_of=SOURCE,
        )  # fmt: skip


def identity_in_html(path: str) -> str:
    """Return what identifies a post in an archive in HTML, which has no exact times: the name of its first
    file."""
    return f"{path.rpartition('/')[2]} html"


def month_in(path: str) -> int:
    """Return the beginning of the month in a path such as media/posts/202109/1.jpg, in seconds; 0 without
    one."""
    month = _MONTH.search(path)
    return int(datetime(int(month[1]), int(month[2]), 1, tzinfo=UTC).timestamp()) if month else 0


def _captions(medium: _Medium) -> Iterator[PlannedCaptions]:
    """Yield the subtitles of a video. Its metadata name the file, but not the language."""
    for path in _paths(medium.media_metadata, METADATA_DEPTH_MAX):
        if path.endswith(SUBTITLES):
            yield PlannedCaptions(repaired(path), UNKNOWN_LANGUAGE, "CC")
            return


def _paths(metadata: Any, depth: int) -> Iterator[str]:
    for name, value in metadata.items() if isinstance(metadata, dict) else ():
        if name == "uri" and isinstance(value, str):
            yield value
        elif depth:
            yield from _paths(value, depth - 1)


def _media(post: _Post) -> list[_Medium] | None:
    if post.uri:
        return [post]
    flat = [medium for entry in post.media for medium in (entry if isinstance(entry, list) else [entry])]
    return convert(flat, list[_Medium])


def _labelled(post: _Post) -> tuple[_Post, str]:
    """Return a post with `label_values` as one with fields, and its place."""
    labels = convert(post.label_values, list[_Label]) or []
    top = [medium for label in labels for medium in label.media]
    inner = [medium for label in labels for medium in _inner_media(label.inner, 1)]
    known = {medium.get("uri") for medium in inner if isinstance(medium, dict)}
    cover = top[0] if inner and top else None
    if isinstance(cover, dict) and cover.get("uri") not in known:
        top = top[1:]
    first = {medium.get("uri") for medium in top if isinstance(medium, dict)}
    media = [
        *top,
        *(medium for medium in inner if not isinstance(medium, dict) or medium.get("uri") not in first),
    ]
    place = next(
        (text for label in labels if _is(label.title, PLACES) for text in _texts(label.inner, 1)), ""
    )
    caption = next(
        (
            label.value
            for label in labels
            if _is(label.label, CAPTIONS) and label.value and isinstance(label.value, str)
        ),
        "",
    )
    return _Post(media=media, title=caption, creation_timestamp=post.timestamp), place


def _is(label: str, known: frozenset[str]) -> bool:
    return repaired(label).casefold() in known


def _inner_media(entries: list[Any], depth: int) -> Iterator[Any]:
    for label in convert(entries, list[_Label]) or []:
        yield from label.media
        if depth < DEPTH_MAX:
            yield from _inner_media(label.inner, depth + 1)


def _texts(entries: list[Any], depth: int) -> Iterator[str]:
    for label in convert(entries, list[_Label]) or []:
        if isinstance(label.value, str) and label.value:
            yield label.value
        if depth < DEPTH_MAX:
            yield from _texts(label.inner, depth + 1)


def old_media(document: str, items: list[Any], *, hidden: bool = False) -> Iterator[Planned]:
    """Yield the photos of an album follow each other, with the same time and caption."""
    media = [medium for item in items if (medium := convert(item, _OldMedium)) is not None]
    if len(media) < len(items):
        yield SkippedItem(document, UNREADABLE)
    for (at, caption, location), album in groupby(
        media, lambda medium: (medium.taken_at, medium.caption, medium.location)
    ):
        files = [PlannedFile(medium.path) for medium in album]
        identity = f"{files[0].path.rpartition('/')[2]} {at}"
        text, place = repaired(caption), repaired(location)
        yield from post(
            SOURCE, identity, iso_ms(at), files, with_servers(text, SITE), place, draft=hidden,
            needs_privacy_of=SOURCE,
        )  # fmt: skip


def old_stories(document: str, items: list[Any]) -> Iterator[Planned]:
    return old_media(document, items, hidden=True)


def old_picture(_document: str, items: list[Any]) -> Iterator[Planned]:
    pictures = [picture for item in items if (picture := convert(item, _OldMedium)) is not None]
    if pictures:
        newest = max(pictures, key=lambda picture: (picture.is_active_profile, picture.taken_at))
        yield PlannedProfile(picture=PlannedFile(newest.path))


def old_profile(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield the profile. Other programs may write a document of this name, too."""
    for item in items:
        account = convert(item, _OldProfile)
        if account is not None and ("biography" in item or "private_account" in item):
            bio, chosen = (
                with_servers(repaired(account.biography), SITE),
                PlannedSettings(account.private_account),
            )
            yield PlannedProfile(repaired(account.name), bio, None, chosen)


def old_states_privacy(item: Any) -> bool:
    return has_flag(item, "private_account") and convert(item, _OldProfile) is not None


def old_following(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        connections = convert(item, _OldConnections) or _OldConnections()
        yield from map(FollowedPerson, connections.following)
        names = list(connections.blocked_users)
        for start in range(0, len(names), NAMES_MAX):
            yield from settings(blocked=names[start : start + NAMES_MAX])


def following(_document: str, items: list[Any]) -> Iterator[Planned]:
    return map(FollowedPerson, _usernames(items))


def blocks(_document: str, items: list[Any]) -> Iterator[Planned]:
    return settings(blocked=list(_usernames(items)))


def _usernames(items: list[Any]) -> Iterator[str]:
    for item in items:
        followed = convert(item, _Followed)
        if followed is not None and followed.string_list_data:
            link = followed.string_list_data[0]
            if name := link.value or followed.title or link.href.rstrip("/").rpartition("/")[2]:
                yield name


def profile(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        account = convert(item, _Profile)
        if account is None:
            continue
        texts = {
            repaired(label).casefold(): repaired(entry.value)
            for label, entry in account.string_map_data.items()
        }
        picture = next((medium.uri for medium in account.media_map_data.values() if medium.uri), "")
        yield PlannedProfile(
            next((text for label, text in texts.items() if label in NAMES), ""),
            with_servers(next((text for label, text in texts.items() if label in BIOS), ""), SITE),
            PlannedFile(picture) if picture else None,
            PlannedSettings(private=any(says_private(label, text) for label, text in texts.items())),
        )


def says_private(label: str, value: str) -> bool:
    """Return whether this line of a profile means that the account is private."""
    return bool(PRIVATE.search(label.casefold())) and value.strip().casefold() not in {"", *NO}


def is_privacy(label: str, value: str) -> bool:
    """Return whether this line of a profile says beyond doubt whether the account is private."""
    label = label.casefold()
    return bool(PRIVATE.search(label) and ACCOUNT.search(label)) and value.strip().casefold() in YES | NO


def states_privacy(item: Any) -> bool:
    lines = (convert(item, _Profile) or _Profile()).string_map_data.items()
    return any(is_privacy(repaired(label), repaired(entry.value)) for label, entry in lines)


def profile_photos(_document: str, items: list[Any]) -> Iterator[Planned]:
    photos = [photo for item in items if (photo := convert(item, _Medium)) and photo.uri]
    if photos:
        yield PlannedProfile(picture=PlannedFile(max(photos, key=lambda photo: photo.creation_timestamp).uri))
