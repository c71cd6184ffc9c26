"""The API client of the user commands: sends requests to a node's public listener, as the signed-in user.

A request without a response is sent once more: POSTs carry an `Idempotency-Key`, so that nothing happens
twice. The consistency marks in responses to writes (`Heliograph-Token`) are sent with later requests, so that
a command sees its own writes on any node. Unknown fields in responses are ignored, because newer nodes may
send more.
"""

import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import wraps
from importlib.metadata import version
from ipaddress import ip_address
from platform import system
from types import TracebackType
from typing import Any, Final, cast
from uuid import uuid4

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.credentials import CredentialStore, StoredSession, find_store, find_url
from cli.client.output import DENIED, NOT_FOUND, UNREACHABLE, USAGE, Failure, called
from cli.client.trust import verification
from node.images.probe import VIDEO
from node.runtime.public_urls import alternatives

HTTP_ACCEPTED: Final = 202  # the account waits for a moderator, or the sign-in for its approval
RESPONSE_TIMEOUT_S: Final = 60.0  # seconds without a byte: hashing a password may have to queue
EXPIRY_MARGIN_S: Final = 30.0  # an access token that expires this soon is refreshed before use
ID_DIGITS_MAX: Final = 20
MARKS: Final = "Heliograph-Token"
DEVICE: Final = "Heliograph-Device"
COMMENT_MARK: Final = "#comment-"  # in a comment's link, before its id


class ShortUser(msgspec.Struct, frozen=True):
    id: str
    username: str
    display_name: str = ""


class Users(msgspec.Struct, frozen=True):
    """A page of users."""

    users: tuple[ShortUser, ...]
    next_cursor: str | None = None


class PlayableVideo(msgspec.Struct, frozen=True):
    hls: str | None = None
    mp4: str | None = None  # only of short videos


class Medium(msgspec.Struct, frozen=True):
    id: str
    alt: str = ""
    type: str = ""  # MIME
    video: PlayableVideo | None = None

    @property
    def is_video(self) -> bool:
        return self.type.startswith(VIDEO)


class PostView(msgspec.Struct, frozen=True):
    """The fields of the API's post that the commands need."""

    id: str
    user: ShortUser
    caption: str
    location: str
    media: tuple[Medium, ...]
    photo_url: str | None
    upload_status: str
    failure: str | None
    like_count: int
    comment_count: int
    liked_by_me: bool
    published_at: str | None


class Tokens(msgspec.Struct, frozen=True):
    """The response to sign-up, sign-in and refresh; a refresh returns no user."""

    access_token: str
    refresh_token: str
    expires_in: float  # seconds
    user: ShortUser | None = None


class Addresses(msgspec.Struct, frozen=True):
    urls: tuple[str, ...]


class ApiClient:
    """The public listener of a node. Every call raises Failure with the matching exit code. Threads may
    share it."""

    def __init__(self, url: str, home: CredentialStore) -> None:
        import httpx

        self.url = url  # to which the session belongs
        self.home = home
        self._httpx = httpx
        self.has_answered = False  # whether any node has responded
        self._marks = ""
        self._moving = threading.Lock()
        # By URL. All stay open until the end, because other threads may still use the earlier ones.
        self._clients: dict[str, Any] = {}
        self._connect(url)

    def _connect(self, url: str) -> None:
        self.at = url  # where requests are sent
        if url not in self._clients:
            with self._connection_errors():
                # Connects to this machine directly, whatever proxy the environment sets.
                self._clients[url] = self._httpx.Client(
                    base_url=url,
                    timeout=RESPONSE_TIMEOUT_S,
                    trust_env=not is_loopback(url),
                    verify=verification(url),
                    headers={"User-Agent": f"heliograph/{version('heliograph')} ({system()})"},
                )
        self._client = self._clients[url]

    def __enter__(self) -> ApiClient:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for client in self._clients.values():
            client.close()

    @property
    def user_id(self) -> str:
        """Return the id of the signed-in user."""
        return self._stored_session().user_id

    def call[T](self, method: str, path: str, kind: type[T], **request: Any) -> T:
        """Send a request as the signed-in user; return the response as `kind` (None if it has no body)."""
        return decoded(self.answer(method, path, **request), kind)

    def answer(self, method: str, path: str, **request: Any) -> Any:
        """Send a request as the signed-in user; return the response, whatever its status. The other arguments
        are those of `_send`."""
        sign_in = self._current_session()
        headers = {"Idempotency-Key": str(uuid4())} if method == "POST" else {}
        headers |= request.pop("headers", {})
        for last in (False, True):
            headers["Authorization"] = f"Bearer {sign_in.access_token}"
            answer = self._send(method, path, headers=headers, **request)
            if answer.status_code != 401 or last:
                break
            sign_in = self._refresh(sign_in)  # the clocks differ, or the keys have changed
        return answer

    @contextmanager
    def stream(self, path: str, headers: dict[str, str]) -> Iterator[Any]:
        """A response to the signed-in user, whose body is read piece by piece."""
        from cli.client.plain_download import downloading, has_proxy

        token = self._current_session().access_token
        headers = {**headers, "Authorization": f"Bearer {token}"}
        if is_loopback(self.at) or not has_proxy():
            with downloading(self.at, path, headers, RESPONSE_TIMEOUT_S) as plain:
                yield plain
            return
        with self._connection_errors(), self._client.stream("GET", path, headers=headers) as answer:
            yield answer

    def call_unsigned[T](self, method: str, path: str, kind: type[T], **request: Any) -> T:
        """Send a request without a session: for sign-in, and for signed URLs."""
        return decoded(self._send(method, path, **request), kind)

    def user_named(self, name: str) -> ShortUser:
        from urllib.parse import quote

        bare = name.removeprefix("@")
        try:
            return self.call("GET", f"/v1/users/by-name/{quote(bare, safe='')}", ShortUser)
        except Failure as error:
            # Replaces the general text that nodes send for any address.
            if error.message.endswith("(not_found)"):
                raise Failure(f"there is no user named {bare} (not_found)", NOT_FOUND) from None
            raise

    # --- other URLs of the site ------------------------------------------------------------------------
    def learn_others(self) -> None:
        """Store at which other URLs this client can continue if the node stops answering. Nodes of older
        releases announce none."""
        with suppress(Failure):
            announced = self.call("GET", "/v1/site/addresses", Addresses).urls
            with self.home.locked():
                self.home.keep_others(self.url, alternatives(self.url, announced))

    def move_on(self, lost: str) -> bool:
        """Send further requests to the next URL that the node has announced. Returns False if there is none,
        or if another thread has already moved on from `lost`."""
        with self._moving:
            urls = (self.url, *alternatives(self.url, self.home.load().others.get(self.url, ())))
            if len(urls) == 1 or self.at != lost:
                return False
            self._connect(urls[(urls.index(self.at) + 1) % len(urls)] if self.at in urls else self.url)
            return True

    def link(self, post: str) -> str:
        """Return the URL of a post for browsers."""
        return f"{self.at}/p/{post}"

    def blocked_user(self, name: str) -> ShortUser:
        """Find a user among those whom the signed-in user blocks, since other lookups hide them."""
        bare, cursor = name.removeprefix("@"), None
        while True:
            page = self.call("GET", "/v1/blocks", Users, params={"cursor": cursor} if cursor else {})
            for user in page.users:
                if user.username.lower() == bare.lower():
                    return user
            cursor = page.next_cursor
            if cursor is None:
                raise Failure(f"you do not block a user named {bare} (not_found)", NOT_FOUND)

    def absolute(self, url: str) -> str:
        """Make a URL of a response absolute; it may be a path on this node."""
        return self.at + url if url.startswith("/") else url

    # --- signing in ------------------------------------------------------------------------------------
    def texts_version(self) -> int:
        """Return the number with which a new user accepts the site's texts."""
        return int(decoded(self._send("GET", "/v1/site"), dict).get("texts_version", 0))

    def sign_in(self, path: str, body: dict[str, Any], ask_code: Callable[[], str]) -> StoredSession | None:
        """Sign in or up, and store the session. `ask_code` is called if the account has a second factor.
        Returns None if somebody has to approve the new account or the sign-in first."""
        with self.home.locked():
            answer = self._send_with_device("POST", path, json=body)
        if answer.status_code == 401 and (token := _second_step(answer.content)):
            path, body = "/v1/sessions/second-step", {"token": token, "code": ask_code()}
            with self.home.locked():
                answer = self._send_with_device("POST", path, json=body)
        if answer.status_code == HTTP_ACCEPTED:
            return None
        with self.home.locked():
            tokens = decoded(answer, Tokens)
            assert tokens.user is not None
            return self._keep(tokens, tokens.user.username, tokens.user.id, current=True)

    def sign_out(self) -> None:
        """End the session on the node, and delete it here."""
        sign_in = self._stored_session()
        headers = {"Authorization": f"Bearer {sign_in.access_token}"}
        answer = self._send("DELETE", "/v1/sessions", headers=headers)
        if answer.status_code == 401:  # expired, or already ended: only a new token can tell
            headers = {"Authorization": f"Bearer {self._refresh(sign_in).access_token}"}
            answer = self._send("DELETE", "/v1/sessions", headers=headers)
        decoded(answer, type(None))
        with self.home.locked():
            self.home.forget(self.url)

    def _current_session(self) -> StoredSession:
        sign_in = self._stored_session()
        if sign_in.expires_at - time.time() > EXPIRY_MARGIN_S:
            return sign_in
        return self._refresh(sign_in)

    def _stored_session(self) -> StoredSession:
        sign_in = self.home.load().by_url.get(self.url)
        if sign_in is None:
            raise Failure(
                f"you are not signed in at {self.url}; run {called()} login --url {self.url}", DENIED
            )
        return sign_in

    def _refresh(self, stale: StoredSession) -> StoredSession:
        with self.home.locked():
            kept = self._stored_session()
            if kept.access_token != stale.access_token:
                return kept  # another command has already refreshed it
            body = {"refresh_token": kept.refresh_token}
            answer = self._send_with_device("POST", "/v1/sessions/refresh", json=body)
            if answer.status_code == 401:
                self.home.forget(self.url)
                why = failure(answer.status_code, answer.content).message
                raise Failure(
                    f"your session at {self.url} has ended: {why}. Run {called()} login --url {self.url}",
                    DENIED,
                )
            tokens = decoded(answer, Tokens)
            return self._keep(tokens, kept.username, kept.user_id)

    def _keep(self, tokens: Tokens, username: str, user_id: str, *, current: bool = False) -> StoredSession:
        expires_at = time.time() + tokens.expires_in
        sign_in = StoredSession(username, user_id, tokens.access_token, tokens.refresh_token, expires_at)
        self.home.keep(self.url, sign_in, current=current)
        return sign_in

    # --- requests --------------------------------------------------------------------------------------
    def _send_with_device(self, method: str, path: str, **request: Any) -> Any:
        """Send a request with this device's mark, so that other people's wrong passwords do not lock it
        out."""
        known = self.home.load().devices.get(self.url, "")
        answer = self._send(method, path, headers={DEVICE: known} if known else {}, **request)
        self.home.keep_device(self.url, answer.headers.get(DEVICE, ""))
        return answer

    def _send(self, method: str, path: str, *, is_repeatable: bool = True, **request: Any) -> Any:
        """Send a request, and return the response, whatever its status. Raises Failure if there is none.
        Without `is_repeatable`, the request is sent only once."""
        if self._marks:
            request["headers"] = {**request.get("headers", {}), MARKS: self._marks}
        with self._connection_errors():
            try:
                answer = self._client.request(method, path, **request)
            except (
                self._httpx.ReadError,
                self._httpx.WriteError,
                self._httpx.RemoteProtocolError,
            ):
                if not is_repeatable:
                    raise
                answer = self._client.request(method, path, **request)
        self._marks = answer.headers.get(MARKS, self._marks)
        self.has_answered = True
        return answer

    @contextmanager
    def _connection_errors(self) -> Iterator[None]:
        try:
            yield
        except (self._httpx.InvalidURL, self._httpx.UnsupportedProtocol) as error:
            raise Failure(f"{self.at!r} is not a valid URL: {error}", USAGE) from None
        except self._httpx.TimeoutException:
            raise Failure(
                f"{self.at} did not answer within {RESPONSE_TIMEOUT_S:.0f} s", UNREACHABLE
            ) from None
        except self._httpx.TransportError as error:
            reason = str(error).rstrip(".")
            words = f"no answer from {self.at}: {reason}. Is the node running, and is --url correct?"
            raise Failure(words, UNREACHABLE) from None


def api_command[T](command: Callable[..., T]) -> Callable[..., T]:
    """Adds `--url`, and the parameter `api`: the chosen node."""

    @wraps(command)
    def connected(url: str | None, **arguments: Any) -> T:
        home = find_store()
        with ApiClient(find_url(url, home), home) as api:
            return command(api=api, **arguments)

    option = click.option(
        "--url",
        metavar="URL",
        help="The node's public address. Default: HELIOGRAPH_URL, the node of the last sign-in, or "
        "http://127.0.0.1:8000.",
    )
    return cast(Callable[..., T], option(connected))


def post_id(written: str) -> str:
    """Return the id in a post's id or link. Raises click.UsageError."""
    number = written.rstrip("/").rpartition("/")[2]
    if not number.isascii() or not number.isdigit() or len(number) > ID_DIGITS_MAX:
        raise click.UsageError(f"{written!r} is not a post's id or link")
    return number


def album_id(written: str) -> str:
    """Return the id in an album's id or link. Raises click.UsageError."""
    match = re.fullmatch(rf"(?:.*/albums/)?([0-9]{{1,{ID_DIGITS_MAX}}})/?", written)
    if match is None:
        raise click.UsageError(f"{written!r} is not an album's id or link")
    return match[1]


def comment_id(written: str, *, bare: bool) -> str | None:
    """Return the id in a comment's link, or with `bare` in a plain id; None if the text names a post. Raises
    click.UsageError."""
    _, mark, number = written.rpartition(COMMENT_MARK)
    if not mark and not bare:
        return None
    if not number.isascii() or not number.isdigit() or len(number) > ID_DIGITS_MAX:
        raise click.UsageError(f"{written!r} is not a comment's id or link")
    return number


def _second_step(content: bytes) -> str:
    """Return the token of a problem that asks for a second factor; empty for any other problem."""
    try:
        return str(msgspec.json.decode(content, type=dict[str, Any])["second_step"]["token"])
    except (msgspec.DecodeError, KeyError, TypeError):
        return ""


def decoded[T](answer: Any, kind: type[T]) -> T:
    """Return the body of a response as `kind`. Raises Failure for an error response."""
    if not answer.is_success:
        raise failure(answer.status_code, answer.content)
    try:
        return msgspec.json.decode(answer.content or b"null", type=kind)
    except msgspec.DecodeError as error:
        raise Failure(f"the response of {answer.url} is not from a Heliograph node: {error}") from None


def is_loopback(url: str) -> bool:
    from urllib.parse import urlsplit

    try:
        host = urlsplit(url).hostname or ""
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False
