"""The ids of our actors and objects, and the parts of other servers' URLs; pure."""

import re
from functools import lru_cache
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from blake3 import blake3

from node.features.federation.rows import SITE_ACTOR, Mark
from node.social.text_links import ascii_host

URL_MAX: Final = 2048  # characters
PUBLIC: Final = "https://www.w3.org/ns/activitystreams#Public"
KEY_ENDING: Final = "#main-key"
ORIGINS_KEPT: Final = 512  # the checks of one activity ask about the same few URLs many times
MARK_BYTES: Final = 16
_URL: Final = re.compile(
    r"(https?)://([a-z0-9](?:[a-z0-9.-]{0,252}))(?::([0-9]{1,5}))?(?:[/?#][^\x00-\x20\x7f\\]*)?", re.I | re.A
)
_OWN: Final = re.compile(
    r"/(ap/users|ap/posts|ap/comments|p)/([1-9][0-9]{0,17}|[1-8][0-9]{18})(?:/[0-9]{1,20})?"
)
_HANDLE: Final = re.compile(r"(?:acct:)?@?([^\s@/:]{1,64})@([^\s@/:]{1,253})((?::[0-9]{1,5})?)")
_KINDS: Final = {"ap/users": "user", "ap/posts": "post", "p": "post", "ap/comments": "comment"}
_STANDARD_PORTS: Final = {"https": 443, "http": 80}


def origin_of(url: str) -> str:
    """Return scheme, host and port in one spelling; empty if this is not the URL of a server."""
    return _origin_of(url) if len(url) <= URL_MAX else ""


@lru_cache(ORIGINS_KEPT)
def _origin_of(url: str) -> str:
    match = _URL.fullmatch(url)
    if match is None or int(match[3] or 1) not in range(1, 65536):
        return ""
    scheme, host = match[1].lower(), match[2].lower().rstrip(".")
    is_standard = not match[3] or int(match[3]) == _STANDARD_PORTS[scheme]
    return f"{scheme}://{host}" if is_standard else f"{scheme}://{host}:{int(match[3])}"


def host_of(url: str) -> str:
    """Return the host as handles have it, with its port if that is unusual."""
    return origin_of(url).partition("://")[2]


def same_origin(*urls: str) -> bool:
    origins = {origin_of(url) for url in urls}
    return len(origins) == 1 and "" not in origins


def typed_url(text: str) -> str:
    """Return an address with its host in ASCII; empty if the text is not an address."""
    match = re.fullmatch(r"(https?://)([^/:?#]{1,253})(.*)", text, re.IGNORECASE)
    url = (match[1] + (ascii_host(match[2]) or "")).lower() + match[3] if match else ""
    return url if origin_of(url) else ""


def typed_handle(text: str) -> str:
    """Return a handle as WebFinger expects it, with its domain in ASCII; empty for other texts."""
    match = _HANDLE.fullmatch(text)
    host = host_of(typed_url(f"https://{match[2]}{match[3]}")) if match else ""
    return f"{match[1]}@{host}" if match and host else ""


def stored_handle(handle: str) -> str:
    """Return a handle with codes in place of the characters that our names cannot have."""
    name, _, host = handle.rpartition("@")
    return re.sub(r"[^A-Za-z0-9_.-]", lambda match: f"_{ord(match[0]):x}", name)[:64] + f"@{host}"


def registered_domain(host: str) -> str:
    """Return what somebody has to register to get any number of hosts. Without a list of public suffixes,
    short labels below a country, as in `co.uk`, count as part of the suffix."""
    labels = host.partition(":")[0].split(".")
    if labels[-1].isdecimal():
        return host
    is_second_level = len(labels) > 2 and len(labels[-1]) == 2 and len(labels[-2]) <= 3
    return ".".join(labels[-3 if is_second_level else -2 :])


def mark_of(url: str, key: bytes, partitions: int) -> Mark:
    digest = blake3(b"remote " + url.encode(), key=key).digest(MARK_BYTES)
    return Mark(int.from_bytes(digest[:4], "big") % partitions, digest)


class Own(NamedTuple):
    kind: str  # "user" | "post" | "comment"
    id: int


class Addresses:
    """The ids of this site. They contain numbers and no names, because names change."""

    def __init__(self, base: str) -> None:
        self.base = base
        self.host = host_of(base)
        self.path = urlsplit(base).path
        self.shared_inbox = f"{base}/ap/inbox"

    def actor(self, user: int) -> str:
        return f"{self.base}/ap/actor" if user == SITE_ACTOR else f"{self.base}/ap/users/{user}"

    def key(self, user: int) -> str:
        return self.actor(user) + KEY_ENDING

    def followers(self, user: int) -> str:
        return f"{self.actor(user)}/followers"

    def post(self, post: int, generation: int = 0) -> str:
        return f"{self.base}/ap/posts/{post}" + (f"/{generation}" if generation else "")

    def comment(self, comment: int, generation: int = 0) -> str:
        return f"{self.base}/ap/comments/{comment}" + (f"/{generation}" if generation else "")

    def message(self, conversation: int, message: int) -> str:
        return f"{self.base}/ap/messages/{conversation}/{message}"

    def activity(self, user: int, *parts: object) -> str:
        """Return the id of an activity. The same parts give the same id, so a repeated delivery is
        harmless."""
        return f"{self.actor(user)}/activities/" + "-".join(map(str, parts))

    def is_own(self, url: str) -> bool:
        return host_of(url) == self.host

    def parse(self, url: str) -> Own | None:
        """Return what one of our ids, or the address of a post's page, names."""
        match = _OWN.fullmatch(url, len(self.base)) if url.startswith(self.base) else None
        return Own(_KINDS[match[1]], int(match[2])) if match else None
