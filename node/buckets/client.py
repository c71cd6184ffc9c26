"""A client for one bucket. Its methods block, are thread-safe, and raise BucketError.

It sends only what all providers understand: whole objects with `Content-MD5` and a signed hash. It follows no
redirects, and gets keys and proxies from nowhere but its arguments. Threads suit it better than the event
loop, because hashes and sockets release the interpreter's lock.
"""

import hashlib
import time
from base64 import b64encode
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any, Final, NamedTuple
from urllib.parse import quote, unquote, urlsplit
from xml.etree import ElementTree

import urllib3

from node.buckets.errors import PASSING, BucketError, of_response
from node.buckets.retries import ATTEMPTS, Retries
from node.buckets.signature import AccessKey, signed
from node.runtime.guarded_client import retry_after_s
from node.runtime.own_authorities import allow_own_authorities
from node.runtime.settings import SettingsError

NAMESPACE: Final = "http://s3.amazonaws.com/doc/2006-03-01/"
CONNECT_TIMEOUT_S: Final = 5.0
SILENCE_TIMEOUT_S: Final = 15.0
SLOW_BYTES_PER_S: Final = 64 << 10  # a slower response counts as a failure
CONNECTIONS_KEPT_MAX: Final = 32
READ_BYTES: Final = 1 << 20
SEND_BYTES: Final = 128 << 10  # a socket's timeout limits a whole call, however much it sends
DOCUMENT_BYTES_MAX: Final = 4 << 20  # of a listing or an error
MESSAGE_LENGTH_MAX: Final = 200
# With one of these labels after its first one, a host probably begins with the bucket's name (AWS, B2,
# Hetzner). Rows name buckets by the result, so it must not change.
_ENDPOINT_LABELS: Final = ("s3", "fsn1", "nbg1", "hel1")


class Listed(NamedTuple):
    name: str  # without the prefix of the bucket's URL
    size: int
    modified_s: float
    storage_class: str


class Style(NamedTuple):
    """One way to read a URL's path."""

    path: str  # of the bucket; empty if its name is in the host
    prefix: str  # of all names


class Bucket:
    """`url` has the bucket's name in its host or as the first segment of its path. Further segments are a
    prefix of all names. Raises SettingsError for another URL.

    Objects have the same address in both styles. The first listing finds out which one the server uses."""

    def __init__(self, url: str, region: str, key: AccessKey, retries: Retries | None = None) -> None:
        self.url = url.strip().rstrip("/")
        self.requests: Counter[str] = Counter()  # by method, including repeated ones
        self.retries = retries or Retries()
        self._region = region
        self._key = key
        self._host, path, prefix = split_url(self.url)
        self._styles = _styles(Style(path, prefix))  # those that are still possible, the likelier first
        self._pool = urllib3.connection_from_url(
            self.url,
            maxsize=CONNECTIONS_KEPT_MAX,
            retries=False,
            timeout=urllib3.Timeout(connect=CONNECT_TIMEOUT_S, read=SILENCE_TIMEOUT_S),
            **_tls_options(self.url),
        )

    def close(self) -> None:
        self._pool.close()

    @property
    def prefix(self) -> str:
        """What the bucket's own names have before ours. Certain after a listing."""
        return self._styles[0].prefix

    def put(self, name: str, body: bytes, before: Callable[[], None] | None = None) -> None:
        self.request("PUT", name, body=body, before=before)

    def get(self, name: str, bytes_max: int, *, attempts: int = ATTEMPTS) -> bytes:
        """The caller verifies the bytes. A longer object counts as damaged."""
        return self.request("GET", name, bytes_max=bytes_max, attempts=attempts).body

    def delete(self, name: str, before: Callable[[], None] | None = None) -> None:
        """Delete the object, if it exists."""
        try:
            self.request("DELETE", name, before=before)
        except BucketError as error:
            if error.cause != "missing":
                raise

    def restore(self, name: str, days: int) -> None:
        """Ask for a copy of an archived object that can be read for so many days."""
        body = f'<RestoreRequest xmlns="{NAMESPACE}"><Days>{days}</Days></RestoreRequest>'
        try:
            self.request("POST", name, {"restore": ""}, body=body.encode())
        except BucketError as error:
            if error.code != "RestoreAlreadyInProgress":
                raise

    def list(self, prefix: str = "") -> Iterator[Listed]:
        """Yield the objects whose names begin with `prefix`, in any order."""
        for page in self._pages(prefix, {}):
            try:
                listed = [self._listed(entry) for entry in page.iterfind("{*}Contents")]
            except ValueError as error:
                raise BucketError(self.url, "damaged", f"its listing is invalid: {error}") from None
            yield from listed

    def children(self, prefix: str) -> Iterator[str]:
        """Yield the names that begin with `prefix`. Those with another slash end there, and come once."""
        for page in self._pages(prefix, {"delimiter": "/"}):
            for name in (*page.iterfind("{*}Contents/{*}Key"), *page.iterfind("{*}CommonPrefixes/{*}Prefix")):
                yield (name.text or "").removeprefix(self.prefix)

    def _pages(self, prefix: str, query: dict[str, str]) -> Iterator[ElementTree.Element]:
        while True:
            page = self._page(prefix, query)
            yield page
            if page.findtext("{*}IsTruncated") != "true":
                return
            token = page.findtext("{*}NextContinuationToken")
            if not token or token == query.get("continuation-token"):
                raise BucketError(self.url, "damaged", "its listing does not continue")
            query["continuation-token"] = token

    def _page(self, prefix: str, query: dict[str, str]) -> ElementTree.Element:
        errors = []
        for style in self._styles:
            try:
                full = {**query, "list-type": "2", "prefix": style.prefix + prefix}
                page = self._document(style.path, full, "ListBucketResult")
            except BucketError as error:
                errors.append(error)
                if error.cause in PASSING:
                    raise
            else:
                self._styles = (style,)
                return page
        raise errors[0]

    def _listed(self, entry: ElementTree.Element) -> Listed:
        name, size, modified, storage_class = (
            entry.findtext("{*}" + field, "") for field in ("Key", "Size", "LastModified", "StorageClass")
        )
        modified_s = datetime.fromisoformat(modified).timestamp()
        return Listed(name.removeprefix(self.prefix), int(size), modified_s, storage_class or "STANDARD")

    def document(self, query: Mapping[str, str], root: str) -> ElementTree.Element:
        """Return the XML with which the bucket itself answers this query. `root` names its outer element."""
        return self._document(self._own_path(), query, root)

    def _document(self, path: str, query: Mapping[str, str], root: str) -> ElementTree.Element:
        element = _parsed(self._request("GET", path or "/", query).body)
        if element is None or element.tag.rpartition("}")[2] != root:
            raise BucketError(self.url, "other", "it does not answer as S3 does; check its URL")
        return element

    def _own_path(self) -> str:
        if len(self._styles) > 1:
            with suppress(BucketError):  # the caller's request reports it
                self._page("", {"max-keys": "1"})
        return self._styles[0].path

    def request(
        self, method: str, name: str | None, query: Mapping[str, str] | None = None, **options: Any
    ) -> Answer:
        """Send a request for an object, or with None for the bucket. Passing failures are retried."""
        path, prefix = self._styles[0]
        target = (self._own_path() or "/") if name is None else f"{path}/{quote(prefix + name)}"
        return self._request(method, target, query, **options)

    def _request(
        self,
        method: str,
        target: str,
        query: Mapping[str, str] | None,
        *,
        body: bytes = b"",
        bytes_max: int = DOCUMENT_BYTES_MAX,
        attempts: int = ATTEMPTS,
        before: Callable[[], None] | None = None,
    ) -> Answer:
        """`before` is called before each attempt, and may raise."""
        if query:
            target += "?" + "&".join(f"{key}={quote(value, safe='')}" for key, value in sorted(query.items()))
        headers = {"host": self._host, "x-amz-content-sha256": hashlib.sha256(body).hexdigest()}
        if body:
            headers["content-md5"] = b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()
            headers["content-type"] = "application/octet-stream"
        send = partial(self._send, method, target, headers, body, bytes_max)
        return self.retries.run(method, send, attempts, before)

    def _send(
        self, method: str, target: str, headers: dict[str, str], body: bytes, bytes_max: int
    ) -> Answer:
        self.requests[method] += 1
        sent = signed(self._key, self._region, method, target, headers, time.time())
        if body:
            sent["content-length"] = str(len(body))
        slices = (body[start : start + SEND_BYTES] for start in range(0, len(body), SEND_BYTES))
        try:
            response = self._pool.urlopen(
                method, target, slices if body else None, sent, redirect=False, assert_same_host=False,
                preload_content=False, decode_content=False,
            )  # fmt: skip
            data = self._read(response, max(bytes_max, 64 << 10))
        except urllib3.exceptions.ReadTimeoutError:
            raise BucketError(self.url, "slow", f"it was silent for {SILENCE_TIMEOUT_S:.0f} s") from None
        except (urllib3.exceptions.HTTPError, OSError) as error:
            reason = f"it cannot be reached: {error.__cause__ or error}"
            raise BucketError(self.url, "unreachable", reason) from None
        # S3 can report an error with status 200.
        error_document = _parsed(data) if b"<Error" in data[:200] else None
        if response.status >= 300 or error_document is not None:
            failure = self._error(response.status, error_document)
            failure.retry_after_s = retry_after_s(response.headers, time.time())
            raise failure
        return Answer(response.status, response.headers, data)

    def _read(self, response: urllib3.BaseHTTPResponse, bytes_max: int) -> bytes:
        """Read the body. The connection is used again only if that succeeds."""
        chunks, size, began = [], 0, time.monotonic()
        try:
            while chunk := response.read1(READ_BYTES):
                chunks.append(chunk)
                size += len(chunk)
                if size > bytes_max:
                    raise BucketError(self.url, "damaged", f"it sent more than {bytes_max} bytes")
                if time.monotonic() - began > SILENCE_TIMEOUT_S + size / SLOW_BYTES_PER_S:
                    raise BucketError(self.url, "slow", f"it sends less than {SLOW_BYTES_PER_S >> 10} KiB/s")
        except BaseException:
            response.close()
            raise
        finally:
            response.release_conn()
        return b"".join(chunks)

    def _error(self, status: int, document: ElementTree.Element | None) -> BucketError:
        def text(field: str) -> str:
            words = "" if document is None else document.findtext("{*}" + field, "")
            words = words.replace(self._key.secret, "…").replace(self._key.id, "…")  # servers may quote them
            return "".join(filter(str.isprintable, words[:MESSAGE_LENGTH_MAX]))

        return of_response(self.url, status, text("Code"), text("Message"))


class Answer(NamedTuple):
    status: int
    headers: Mapping[str, str]
    body: bytes


def split_url(url: str) -> tuple[str, str, str]:
    """Return the `Host`, the path of the bucket, and the prefix of its names. Raises SettingsError."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and url.isascii()
    except ValueError:
        is_valid = False
    if not is_valid or "@" in url or parts.query or parts.fragment:
        raise SettingsError(
            "a bucket's URL has the form https://BUCKET.s3.example.org or https://s3.example.org/BUCKET, "
            "without a key"
        )
    segments = [unquote(segment) for segment in parts.path.split("/") if segment]
    later_labels = (parts.hostname or "").split(".")[1:]
    is_in_host = not segments or any(
        label.partition("-")[0] in _ENDPOINT_LABELS for label in later_labels[:-2]
    )
    path = "" if is_in_host else "/" + quote(segments.pop(0))
    return parts.netloc.lower(), path, "".join(f"{segment}/" for segment in segments)


def _tls_options(url: str) -> dict[str, Any]:
    if urlsplit(url).scheme != "https":
        return {}
    context = allow_own_authorities(urllib3.util.create_urllib3_context())
    context.load_default_certs()
    return {"ssl_context": context}


def _styles(likely: Style) -> tuple[Style, ...]:
    if likely.path:
        return likely, Style("", f"{unquote(likely.path[1:])}/{likely.prefix}")
    name, _, prefix = likely.prefix.partition("/")
    return (likely, Style(f"/{quote(name)}", prefix)) if name else (likely,)


def _parsed(data: bytes) -> ElementTree.Element | None:
    try:
        return None if b"<!DOCTYPE" in data else ElementTree.fromstring(data)
    except ElementTree.ParseError:
        return None
