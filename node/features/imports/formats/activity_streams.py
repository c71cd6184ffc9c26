"""Archives of Mastodon and other networks that speak ActivityPub, such as Pixelfed's outbox; pure.

`outbox.json` is a collection of activities. `Create` has a post of the person, `Announce` one of somebody
else. Attachments name their files in the archive, or their addresses. The lists `to` and `cc` say who could
see a post.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from html import unescape
from itertools import islice
from typing import Any, Final

import msgspec

from node.features.imports.formats.planned import (
    BLOCKED_SERVER,
    DIRECT,
    NAME_MAX,
    NAMES_MAX,
    NO_ADDRESS,
    SHARED,
    UNREADABLE,
    FollowedPerson,
    Planned,
    PlannedFile,
    PlannedProfile,
    PlannedSettings,
    PostChoices,
    SkippedItem,
    convert,
    has_flag,
    iso_ms,
    name_of,
    post,
    settings,
    texts,
)
from node.features.posts.commands import CAPTION_MAX
from node.social.text_links import Mention, find_links
from node.social.validation import HANDLE_MAX

SOURCE: Final = "activitypub"  # ids are addresses, so they are unique among all servers
PUBLIC: Final = ("https://www.w3.org/ns/activitystreams#Public", "as:Public", "Public")
POSTS: Final = frozenset({"Note", "Question", "Article", "Page", "Image", "Video"})
FOLDER: Final = "media_attachments/"  # of Mastodon's files; some servers write a longer path before it
HTML_MAX: Final = 100_000  # characters of a text that are read; the longest caption has 2,200 without tags
# These patterns read texts of users, so their time must not grow with the square of the length: a match ends
# where the next one could begin.
BREAK: Final = re.compile(r"<br\b[^<>]*>", re.IGNORECASE)
PARAGRAPH: Final = re.compile(r"<(?:p|div|li|blockquote)\b[^<>]*>", re.IGNORECASE)
TAG: Final = re.compile(r"<[a-zA-Z/!?][^<>]*>")
ADDRESS: Final = re.compile(r"[^\s\"',;|@]{1,64}@[^\s\"',;|@.]+(?:\.[^\s\"',;|@.]+)+")
DOMAIN: Final = re.compile(r"(?:\*\.|@)?[\w-]+(?:\.[\w-]+)+(?![^\s\"',;|])")  # as a line's first cell
# The first line of a list of accounts or of servers.
HEADINGS: Final = re.compile(r"sep=|(?:^|[,;\t|])\W*(?:account|(?:account )?address|domain)\"?(?:[,;\t|]|$)")
LINE_MAX: Final = 1000  # characters of a line in which addresses are looked for
LINK: Final = re.compile(r"<a\s([^<>]*)>((?:</?span[^<>]*>|[^<>]){1,200})</a>", re.IGNORECASE)
HOST: Final = re.compile(r"https?://([\w.-]{1,253})", re.IGNORECASE)
SHORT_NAME: Final = re.compile(r"@\w[\w.-]*")
KEPT_MAX: Final = CAPTION_MAX + 300  # characters in which mentions are looked for; the rest is cut later
MENTIONS_MAX: Final = 100  # of a post
EMPTY_LINES: Final = re.compile(r"\n{3,}")


class _Attachment(msgspec.Struct):
    url: Any = ""  # an address, or links
    name: str | None = None  # the description
    mediaType: Any = ""
    focalPoint: Any = None  # from -1 to 1, to the right and upwards


class _Note(msgspec.Struct):
    id: str
    published: str = ""
    content: str | None = None
    summary: str | None = None  # a content warning
    sensitive: bool | None = None
    attachment: list[_Attachment] | _Attachment | None = None
    to: Any = ()
    cc: Any = ()
    location: Any = None
    tag: Any = ()
    commentsEnabled: Any = None
    localOnly: Any = None


class _Activity(msgspec.Struct):
    type: str = ""
    object: Any = None
    published: str = ""


class _Icon(msgspec.Struct):
    url: str = ""


class _Actor(msgspec.Struct):
    id: Any = ""
    name: str | None = None
    summary: str | None = None
    icon: Any = None
    manuallyApprovesFollowers: Any = None
    indexable: Any = None


def outbox(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        activity = convert(item, _Activity)
        if activity is not None and activity.type == "Announce":
            yield SkippedItem("", SHARED)
            continue
        is_post = activity is not None and activity.type in POSTS
        note = convert(item if is_post else activity.object, _Note) if activity else None
        if activity is None or note is None:
            yield SkippedItem("", UNREADABLE)
            continue
        yield from _post(note, activity.published)


def _post(note: _Note, published: str) -> Iterator[Planned]:
    attached = note.attachment or []
    files = [
        file_at(_address(attachment.url), attachment.name or "", attachment.focalPoint)
        for attachment in (attached if isinstance(attached, list) else [attached])
        if _address(attachment.url) and not str(attachment.mediaType).startswith("audio/")
    ]
    tags = note.tag if isinstance(note.tag, list) else [note.tag]
    mentioned = [tag for tag in tags if isinstance(tag, dict) and tag.get("type") == "Mention"]
    names = texts([mention.get("name") for mention in mentioned])
    caption = "\n\n".join(filter(None, (note.summary, plain_text(note.content or "", names))))
    caption = with_servers(caption, note.id, names)
    audience = [*_names(note.to), *_names(note.cc)]
    is_public = any(recipient in PUBLIC for recipient in audience)
    for_followers = not is_public and any(recipient.endswith("/followers") for recipient in audience)
    # A post without recipients may have been a direct message, so no choice publishes it.
    has_audience = note.to == [] or is_public or any("/" in recipient for recipient in audience)
    if has_audience and not (is_public or for_followers):
        yield SkippedItem(name_of(caption, files), DIRECT)
        return
    place = note.location.get("name") if isinstance(note.location, dict) else None
    at_ms = iso_ms(note.published or published)
    warning = with_servers(note.summary or "", note.id, names)
    choices = PostChoices(warning, comments_off=note.commentsEnabled is False)
    yield from post(
        SOURCE, note.id, at_ms, files, caption, place if isinstance(place, str) else "",
        for_followers=for_followers, sensitive=bool(note.sensitive or note.summary), choices=choices,
        local_only=note.localOnly is True, draft=not has_audience, has_audience=has_audience,
        needs_privacy_of=SOURCE if for_followers else "",
    )  # fmt: skip


def file_at(address: str, alt: str, point: Any = None) -> PlannedFile:
    """Return a file that an archive names by its path or its address. `point` is what crops must show."""
    _, is_mastodon, after = address.partition(FOLDER)
    if is_mastodon:
        path = FOLDER + after
    elif "://" in address:
        path = address.partition("?")[0].rpartition("/")[2]
    else:
        path = address.lstrip("/")
    return PlannedFile(path, alt, address if "://" in address else "", focus_at(point))


def focus_at(point: Any) -> tuple[int, int] | None:
    """Return a focal point in percent from the left and from the top; None for the centre."""
    coordinates = convert(point, tuple[float, float])
    if coordinates is None or not all(-1 <= part <= 1 for part in coordinates):
        return None
    x, y = coordinates
    focus = round(50 + 50 * x), round(50 - 50 * y)
    return None if focus == (50, 50) else focus


def _address(url: Any) -> str:
    if isinstance(url, list):
        url = url[0] if url else ""
    if isinstance(url, dict):
        url = url.get("href", "")
    return url if isinstance(url, str) else ""


def _names(audience: Any) -> list[str]:
    return texts(audience if isinstance(audience, list) else [audience])


def actor(_document: str, items: list[Any]) -> Iterator[Planned]:
    for item in items:
        person = convert(item, _Actor)
        if person is not None:
            icon = convert(person.icon, _Icon)
            picture = file_at(icon.url, "") if icon and icon.url else None
            bio = with_servers(
                plain_text(person.summary or ""), person.id if isinstance(person.id, str) else ""
            )
            chosen = PlannedSettings(
                private=person.manuallyApprovesFollowers is True, search_engines=person.indexable is not False
            )
            yield PlannedProfile(person.name or "", bio, picture, chosen)


def states_privacy(item: Any) -> bool:
    return has_flag(item, "manuallyApprovesFollowers") and convert(item, _Actor) is not None


def follows(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield the lines of `following_accounts.csv`, each with an address such as ada@photos.example, wherever
    spreadsheets have put it."""
    return _accounts(items, lambda addresses: map(FollowedPerson, addresses))


def blocks(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield the blocked accounts, and report blocked servers. A file's name does not say which it has."""
    return _accounts(items, lambda addresses: settings(blocked=addresses), domain_reason=BLOCKED_SERVER)


def mutes(_document: str, items: list[Any]) -> Iterator[Planned]:
    return _accounts(items, lambda addresses: settings(muted=addresses))


def _accounts(
    items: list[Any], plan: Callable[[list[str]], Iterable[Planned]], domain_reason: str = NO_ADDRESS
) -> Iterator[Planned]:
    """Yield the plan for all addresses in a list, the lines that have none, and the ends of long lines."""
    addresses: list[str] = []
    for line in _entries(items):
        matches, end = list(ADDRESS.finditer(line, 0, LINE_MAX)), LINE_MAX
        if len(line) > LINE_MAX and matches and matches[-1].end() >= LINE_MAX - 1:  # it may be cut off
            end = matches.pop().start()
        in_line = [match[0] for match in matches if len(match[0]) <= HANDLE_MAX]
        addresses += in_line
        if not in_line:
            yield SkippedItem(line[:NAME_MAX], domain_reason if DOMAIN.match(line[:end]) else NO_ADDRESS)
        elif "@" in line[end:]:
            yield SkippedItem(line[end:][:NAME_MAX], UNREADABLE)
    for start in range(0, len(addresses), NAMES_MAX):
        yield from plan(addresses[start : start + NAMES_MAX])


def _entries(items: list[Any]) -> list[str]:
    """Return the lines of a list that are neither empty nor its headings."""
    lines = (line.strip(' \t\r,;|"') for line in texts(items))
    return [line for line in lines if line and ("@" in line or not HEADINGS.search(line[:LINE_MAX].lower()))]


# --- mentions ------------------------------------------------------------------------------------------
def with_servers(text: str, origin: str, mentioned: Sequence[str] = ()) -> str:
    """Return a text whose mentions name their server, because @ada would link to a stranger of this site.
    Those that are not `mentioned` are on the server of the address `origin`."""
    host, servers = HOST.match(origin), _servers(mentioned)
    parts, at = [], 0
    for link in find_links(text[:KEPT_MAX]):
        if (
            isinstance(link, Mention)
            and "@" not in link.name
            and (server := _server(link.name, servers, host[1] if host else ""))
        ):
            parts += [text[at : link.end], f"@{server}"]
            at = link.end
    return "".join(parts) + text[at:]


def _mention(link: re.Match[str], servers: Mapping[str, set[str]]) -> str:
    name, host = TAG.sub("", link[2]), HOST.search(link[1])
    if host is None or not SHORT_NAME.fullmatch(name):
        return link[0]
    return f"{name}@{_server(name[1:], servers, host[1])}"


def _servers(mentioned: Sequence[str]) -> dict[str, set[str]]:
    """Return the servers of the mentioned people, by name; empty where a mention names none."""
    servers: dict[str, set[str]] = {}
    for address in mentioned[:MENTIONS_MAX]:
        name, _, server = address.removeprefix("@").partition("@")
        servers.setdefault(name.lower(), set()).add(server)
    return servers


def _server(name: str, servers: Mapping[str, set[str]], usual: str) -> str:
    """Return the server of this name; `usual` unless the post mentions exactly one such person."""
    named = {server or usual for server in islice(servers.get(name.lower(), ()), 3)}  # two may be the same
    return named.pop() if len(named) == 1 else usual


# --- HTML ----------------------------------------------------------------------------------------------
def plain_text(html: str, mentioned: Sequence[str] = ()) -> str:
    """Return the text that a browser would show, with its line breaks. Links are written with their whole
    address as text, and mentions with their server. `mentioned`: names such as @ada@photos.example."""
    servers = _servers(mentioned)
    text = LINK.sub(lambda link: _mention(link, servers), html[:HTML_MAX])
    text = PARAGRAPH.sub("\n\n", BREAK.sub("\n", text))
    text = TAG.sub("", text)
    with suppress(ValueError):  # the number of a character has thousands of digits
        text = unescape(text)
    return EMPTY_LINES.sub("\n\n", "\n".join(line.strip() for line in text.split("\n"))).strip()
