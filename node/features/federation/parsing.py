"""Reads ActivityStreams as plain JSON, and never fetches a context; pure.

Any property may be missing, null, one value or an array, and a reference may be a string or an object. What
these functions return is bounded, and contains neither HTML nor URLs that cannot be requested.
"""

import re
from base64 import b64encode
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple
from urllib.parse import urlsplit

import msgspec

from node.features.federation.addresses import PUBLIC, host_of, origin_of, same_origin, stored_handle
from node.features.federation.media_commands import NewFile
from node.features.federation.remote_text import plain, shortened, text_of
from node.features.federation.rows import PublicKey, RemoteAccount
from node.features.posts.commands import ALBUM_MAX, LOCATION_MAX
from node.social.media import ALT_MAX
from node.social.validation import BIO_MAX, DISPLAY_NAME_MAX

Json = dict[str, Any]

DOCUMENT_BYTES_MAX: Final = 1 << 20
DEPTH_MAX: Final = 24  # of arrays and objects
VALUES_MAX: Final = 20_000  # of a document
LISTED_MAX: Final = 200  # values of one property that are read
KEYS_MAX: Final = 4  # of an actor
ALIASES_MAX: Final = 20
PEM_MAX: Final = 2000  # characters
WARNING_MAX: Final = 500
SIDE_MAX: Final = 30_000  # pixels
VIDEO_BYTES_MAX: Final = 100 << 20  # that are downloaded, as on Mastodon
ACTOR_TYPES: Final = frozenset({"Person", "Service", "Application", "Group", "Organization"})
NOTE_TYPES: Final = frozenset({"Note", "Image", "Video", "Article", "Page", "Question", "Event", "Audio"})
_PUBLIC: Final = frozenset({PUBLIC, "as:Public", "Public"})
_PREFIXES: Final = ("as:", "https://www.w3.org/ns/activitystreams#")
_PHOTO: Final = re.compile(r"\.(?:jpe?g|png|webp|gif|avif|heic|jxl)$", re.IGNORECASE)
_VIDEO: Final = re.compile(r"\.(?:mp4|m4v|webm|mov)$", re.IGNORECASE)
_PAGE_TYPES: Final = frozenset({"Link", "Page", "Article"})
_PLAYABLE: Final = ("video/mp4", "video/webm")
_BLURHASH: Final = re.compile(r"[0-9A-Za-z#$%*+,.:;=?@\[\]^_{|}~-]{6,166}")
_DURATION: Final = re.compile(r"PT(?:([0-9]{1,2})H)?(?:([0-9]{1,4})M)?(?:([0-9]{1,5}(?:\.[0-9]{1,9})?)S)?")
_BASE58: Final = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
_ED25519_DER: Final = bytes.fromhex("302a300506032b6570032100")  # what precedes such a key


class Malformed(Exception):
    """The other server is at fault; the message says what is wrong."""


class Actor(NamedTuple):
    account: RemoteAccount
    acct: str  # `name@server`, as WebFinger expects it
    display_name: str
    bio: str
    avatar: str
    published_ms: int
    on_web: str  # as in `UserMore`

    @property
    def handle(self) -> str:
        return stored_handle(self.acct)


class RemoteNote(NamedTuple):
    id: str
    author: str
    page: str
    warning: str
    text: str  # may be longer than ours
    location: str
    files: tuple[NewFile, ...]
    is_sensitive: bool
    is_public: bool  # also if it is unlisted
    is_unlisted: bool
    audience: tuple[str, ...]
    mentions: tuple[str, ...]
    in_reply_to: str
    replies: str
    published_ms: int  # 0 if unknown
    updated_ms: int
    comments_off: bool
    reposts_off: bool
    likes_off: bool
    # The actors and collections for which these are not off.
    commenters: tuple[str, ...]
    reposters: tuple[str, ...]
    likers: tuple[str, ...]


def decode(body: bytes) -> Json:
    """Raises Malformed."""
    try:
        document = msgspec.json.decode(body.removeprefix(b"\xef\xbb\xbf"))
    except (ValueError, RecursionError, msgspec.DecodeError) as error:
        raise Malformed(f"not JSON: {str(error)[:100]}") from None
    if not isinstance(document, dict):
        raise Malformed("not a JSON object")
    level: list[Any] = [document]
    count = 0
    for _ in range(DEPTH_MAX):
        if (count := count + sum(map(len, level))) > VALUES_MAX:
            raise Malformed(f"more than {VALUES_MAX} values")
        inner = (value for outer in level for value in (outer.values() if isinstance(outer, dict) else outer))
        if not (level := [value for value in inner if isinstance(value, dict | list)]):
            return document
    raise Malformed(f"more than {DEPTH_MAX} levels")


# --- properties ----------------------------------------------------------------------------------------
def values(value: Any) -> list[Any]:
    return [one for one in (value[:LISTED_MAX] if isinstance(value, list) else [value]) if one is not None]


def objects(value: Any) -> list[Json]:
    return [one for one in values(value) if isinstance(one, dict)]


def first_object(value: Any) -> Json:
    return next(iter(objects(value)), {})


def string(value: Any) -> str:
    texts = (one.get("@value") if isinstance(one, dict) else one for one in values(value))
    return next((text for text in texts if isinstance(text, str)), "")


def _references(value: Any, *names: str) -> Iterator[str]:
    for one in values(value):
        yield (
            next(filter(None, (string(one.get(name)) for name in names)), "")
            if isinstance(one, dict)
            else string(one)
        )


def ids(value: Any) -> list[str]:
    return [url for url in _references(value, "id", "@id", "href") if origin_of(url)]


def id_of(value: Any) -> str:
    return next(iter(ids(value)), "")


def types(document: Json) -> set[str]:
    names = (name for name in values(document.get("type") or document.get("@type")) if isinstance(name, str))
    return {name.removeprefix(_PREFIXES[0]).removeprefix(_PREFIXES[1]) for name in names}


def _link(value: Any) -> str:
    """Return the address of a `url`, an `icon` or a `Link`."""
    for one in values(value):
        candidates = (one.get("href"), *values(one.get("url"))) if isinstance(one, dict) else (one,)
        if url := next((url for url in _references(list(candidates), "href") if origin_of(url)), ""):
            return url
    return ""


def natural(document: Json, name: str) -> str:
    """Return a text that may be only in its map of languages."""
    by_language = first_object(document.get(f"{name}Map"))
    return string(document.get(name)) or string(list(by_language.values()))


def time_ms(value: Any) -> int:
    try:
        moment = datetime.fromisoformat(string(value)[:40].upper())
        return max(0, int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp() * 1000))
    except (ValueError, OverflowError):
        return 0


def _is_number(value: Any, lowest: int, highest: int) -> bool:
    return isinstance(value, int | float) and lowest <= value <= highest


def items(collection: Json) -> list[Any]:
    return values(collection.get("orderedItems") or collection.get("items"))


# --- actors --------------------------------------------------------------------------------------------
def parse_actor(document: Json, own_host: str, key_document: Json | None = None) -> Actor:
    """`key_document` was fetched from the id of a key, and counts if the actor names that id. Raises
    Malformed."""
    actor, inbox = id_of(document), id_of(document.get("inbox"))
    if not actor or not inbox or not types(document) & ACTOR_TYPES:
        raise Malformed("an actor needs an id, an inbox, and a type such as Person")
    host = host_of(actor)

    def foreign(reference: Any) -> str:
        """Inboxes and collections may be on any host but ours."""
        return url if host_of(url := id_of(reference)) != own_host and url != PUBLIC else ""

    if not foreign(inbox):
        raise Malformed("the inbox is an address of this site")
    shared_inbox = first_object(document.get("endpoints")).get("sharedInbox")
    account = RemoteAccount(
        actor, inbox, _keys(document, actor, key_document), foreign(shared_inbox),
        foreign(document.get("outbox")), foreign(document.get("followers")),
        "" if document.get("suspended") is True else _link(document.get("url")) or actor,
        tuple(ids(document.get("alsoKnownAs"))[:ALIASES_MAX]), id_of(document.get("movedTo")),
        updated_ms=time_ms(document.get("updated")),
    )  # fmt: skip
    name = natural(document, "preferredUsername") or urlsplit(actor).path.rstrip("/").rpartition("/")[2]
    name = name[:64].lstrip("@") or "actor"
    bio = shortened(text_of(natural(document, "summary"), host, own_host), BIO_MAX)
    avatar = _link(document.get("icon"))
    return Actor(
        account, f"{name}@{host}", plain(natural(document, "name"), DISPLAY_NAME_MAX, lines=False), bio,
        avatar if host_of(avatar) != own_host else "", time_ms(document.get("published")), _on_web(document),
    )  # fmt: skip


def _on_web(actor: Json) -> str:
    if actor.get("hidesToPublicFromUnauthedWeb") is True:
        return "none"
    return "listed" if actor.get("hidesCcPublicFromUnauthedWeb") is True else "all"


def is_restricted(actor: Json) -> bool:
    return actor.get("suspended") is True or _on_web(actor) != "all"


def _keys(document: Json, actor: str, key_document: Json | None) -> tuple[PublicKey, ...]:
    listed = [*values(document.get("publicKey")), *values(document.get("assertionMethod"))]
    described = objects(listed)
    if key_document is not None and id_of(key_document) in ids(listed):
        described.insert(0, key_document)
    keys: dict[str, PublicKey] = {}
    for key in described:
        pem = string(key.get("publicKeyPem")).strip() or _ed25519_pem(string(key.get("publicKeyMultibase")))
        is_own = same_origin(id_of(key), actor) and owner_of(key) in ("", actor)
        if is_own and 0 < len(pem) <= PEM_MAX:
            keys.setdefault(id_of(key), PublicKey(id_of(key), pem))
    return tuple(keys.values())[:KEYS_MAX]


def owner_of(key: Json) -> str:
    return id_of(key.get("owner") or key.get("controller"))


def _ed25519_pem(multibase: str) -> str:
    if not re.fullmatch(f"z6Mk[{_BASE58}]{{44}}", multibase):
        return ""
    number = sum(_BASE58.index(digit) * 58**place for place, digit in enumerate(reversed(multibase[1:])))
    der = _ED25519_DER + number.to_bytes(35, "big")[3:]
    return f"-----BEGIN PUBLIC KEY-----\n{b64encode(der).decode()}\n-----END PUBLIC KEY-----"


# --- notes ---------------------------------------------------------------------------------------------
def author_of(document: Json) -> str:
    """Return the author on the object's own server. A group may be listed, too."""
    listed = values(document.get("attributedTo") or document.get("actor"))
    people = [one for one in listed if not (isinstance(one, dict) and "Group" in types(one))]
    return next((url for url in ids(people or listed) if same_origin(url, id_of(document))), "")


def audience_of(document: Json) -> list[str]:
    names = ("to", "cc", "bto", "bcc", "audience")
    return [url for name in names for url in _references(document.get(name), "id")]


def is_public(document: Json) -> bool:
    return not _PUBLIC.isdisjoint(audience_of(document))


def is_unlisted(document: Json) -> bool:
    """Return whether anybody may read it, but public timelines must leave it out."""
    return is_public(document) and _PUBLIC.isdisjoint(_references(document.get("to"), "id"))


def parse_note(document: Json, own_host: str) -> RemoteNote:
    """Raises Malformed."""
    url, author, kinds = id_of(document), author_of(document), types(document)
    if not kinds & NOTE_TYPES:
        raise Malformed("objects of this type are not shown")
    if not url or not author:
        raise Malformed("a note needs an id, and an author on the same server")
    host, is_note = host_of(url), bool(kinds & {"Note", "Question"})
    is_file = not is_note and not document.get("attachment") and bool(kinds & {"Image", "Video"})
    files, links = _files([document] if is_file else objects(document.get("attachment")), own_host)
    page = _page(document) if not is_file else url
    summary, content = (text_of(natural(document, name), host, own_host) for name in ("summary", "content"))
    title = "" if is_note else text_of(natural(document, "name"), host, own_host)
    texts = (
        title,
        content if is_note else content or summary,
        *(link for link in links if link not in content),
    )
    warning = plain(summary, WARNING_MAX, lines=False) if is_note else ""
    audience = audience_of(document)
    tags, rules = objects(document.get("tag")), first_object(document.get("interactionPolicy"))
    published_ms = time_ms(document.get("published"))
    edited_ms = time_ms(document.get("updated"))
    mentions = tuple(filter(None, (id_of(tag.get("href")) for tag in tags if "Mention" in types(tag))))
    is_locked = document.get("commentsEnabled") is False
    return RemoteNote(
        id=url,
        author=author,
        page=page,
        warning=warning,
        text="\n\n".join(filter(None, texts)),
        location=plain(natural(first_object(document.get("location")), "name"), LOCATION_MAX, lines=False),
        files=files,
        is_sensitive=document.get("sensitive") is True or bool(warning),
        is_public=is_public(document),
        is_unlisted=is_unlisted(document),
        audience=tuple(filter(origin_of, audience)),
        mentions=mentions,
        in_reply_to=id_of(document.get("inReplyTo")),
        replies=replies if same_origin(replies := id_of(document.get("replies")), url) else "",
        published_ms=published_ms,
        updated_ms=max(published_ms, edited_ms and edited_ms + 1),  # some servers name only the second
        comments_off=is_locked or not _permits(rules.get("canReply"), audience),
        reposts_off=not _permits(rules.get("canAnnounce"), audience),
        likes_off=not _permits(rules.get("canLike"), audience),
        commenters=() if is_locked else (*mentions, *_approved(rules.get("canReply"))),
        reposters=_approved(rules.get("canAnnounce")),
        likers=_approved(rules.get("canLike")),
    )


def _page(document: Json) -> str:
    links = values(document.get("url"))
    pages = [
        link for link in links if not isinstance(link, dict) or link.get("mediaType") in (None, "text/html")
    ]
    return page if same_origin(page := _link(pages), id_of(document)) else id_of(document)


def _approved(rule: Any) -> tuple[str, ...]:
    granted = first_object(rule)
    return tuple(_references(granted.get("automaticApproval") or granted.get("always"), "id"))


def _permits(rule: Any, audience: list[str]) -> bool:
    """Return whether all readers may do something without approval, which we cannot wait for."""
    granted, allowed = first_object(rule), set(_approved(rule))
    return not granted or not _PUBLIC.isdisjoint(allowed) or (bool(audience) and allowed >= set(audience))


def _files(attachments: list[Json], own_host: str) -> tuple[tuple[NewFile, ...], list[str]]:
    """Return photos and videos, and the addresses of other attachments."""
    files, links = [], []
    for attachment in attachments:
        sources = _sources(attachment)
        choices = [(source, file) for source in sources if (file := _file(attachment, source))]
        source, file = max(choices, key=lambda choice: _merit(*choice)) if choices else ({}, None)
        if file and file.is_video and _size(source) > VIDEO_BYTES_MAX:
            links.append(_link(sources))
            if file.poster and host_of(file.poster) != own_host:
                files.append(NewFile(file.poster, alt=file.alt))
        elif file and host_of(file.url) != own_host:
            files.append(file)
        elif link := _link(sources):
            links.append(link)
    return tuple(files[:ALBUM_MAX]), links[:ALBUM_MAX]


def _sources(attachment: Json) -> list[Json]:
    """Return the links to an attachment's files. PeerTube lists them as the tags of a playlist."""
    listed = [*values(attachment.get("href")), *values(attachment.get("url"))]
    listed += [tag for link in objects(listed) for tag in objects(link.get("tag"))]
    shared = {name: attachment.get(name) for name in ("mediaType", "width", "height", "size")}
    return [shared | (link if isinstance(link, dict) else {"href": link}) for link in values(listed)]


def _size(source: Json) -> int:
    return int(source["size"]) if _is_number(source["size"], 0, 1 << 62) else 0


def _merit(source: Json, file: NewFile) -> tuple[int, ...]:
    """Rank the files of one attachment. A video of height 0 has only sound."""
    mime, size = string(source["mediaType"]).lower(), _size(source)
    if not file.is_video:
        return (bool(mime),)
    return bool(mime), source["height"] != 0, mime.startswith(_PLAYABLE), size <= VIDEO_BYTES_MAX, size


def _file(attachment: Json, source: Json) -> NewFile | None:
    url, mime, kinds = _link(source), string(source["mediaType"]).lower(), types(attachment)
    # The address of a page may end like that of a file, so a link counts only with a media type.
    is_link = bool(kinds & _PAGE_TYPES) or (not kinds and "href" in attachment)
    is_unknown = not is_link and ("/" not in mime or "octet-stream" in mime)
    path = url.partition("#")[0].partition("?")[0]
    is_video = mime.startswith("video/") or (is_unknown and ("Video" in kinds or bool(_VIDEO.search(path))))
    is_photo = mime.startswith("image/") or (is_unknown and ("Image" in kinds or bool(_PHOTO.search(path))))
    if not url or not (is_photo or is_video) or "svg" in mime:
        return None
    width, height = (
        int(side) if _is_number(side, 1, SIDE_MAX) else 0 for side in (source["width"], source["height"])
    )
    point, blurhash = values(attachment.get("focalPoint")), string(attachment.get("blurhash"))
    has_focus = len(point) == 2 and all(_is_number(part, -1, 1) for part in point)
    duration = _DURATION.fullmatch(string(attachment.get("duration")))
    return NewFile(
        url=url,
        is_video=is_video,
        alt=plain(natural(attachment, "name") or natural(attachment, "summary"), ALT_MAX),
        width=width,
        height=height,
        placeholder=blurhash if _BLURHASH.fullmatch(blurhash) else "",
        focus=(round(50 + 50 * point[0]), round(50 - 50 * point[1])) if has_focus else None,
        poster=_link(attachment.get("icon") or attachment.get("preview")) if is_video else "",
        duration_ms=sum(
            int(float(part or 0) * unit)
            for part, unit in zip(duration.groups(), (3_600_000, 60_000, 1000), strict=True)
        )
        if duration
        else 0,
    )
