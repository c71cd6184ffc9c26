"""Finds a running node, sends it admin requests, and turns the responses into results or failures."""

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.installed_service import configured_data, installation_root, service_data
from cli.client.output import DENIED, FAILED, NOT_FOUND, UNREACHABLE, USAGE, Failure
from cli.client.trust import verification
from node.runtime.text_input import decode
from storage import presence

DATA: Final = "heliograph-data"  # the default data directory
RESPONSE_TIMEOUT_S: Final = 60.0  # seconds to wait for a response: hashing a password may have to queue
READY_TIMEOUT_S: Final = 5.0  # for `/readyz`, which is answered at once
CODES: Final = {401: DENIED, 403: DENIED, 404: NOT_FOUND}  # HTTP status → exit code; any other is FAILED


class Target(msgspec.Struct, frozen=True):
    """The node that a command is for."""

    data: Path
    admin: str | None
    token_file: Path | None


def _default_data() -> str:
    """Return the data directory of a command without `--data`: that of the service, if there is no other."""
    if "HELIOGRAPH_DATA" in os.environ:
        return os.environ["HELIOGRAPH_DATA"]
    if click.get_current_context().command.name == "run" or os.path.exists(DATA):
        return DATA
    return str(service_data(installation_root()) or configured_data(installation_root()) or DATA)


def data_option[F: Callable[..., Any]](command: F) -> F:
    """Adds `--data DIR`, as the parameter `data`."""
    return click.option(
        "--data",
        type=click.Path(path_type=Path),
        default=_default_data,
        help=f"The node's data directory. Default: HELIOGRAPH_DATA, else ./{DATA} if it exists, "
        "else the installed service's (not for `node run`).",
    )(command)


def target_options(command: Callable[..., Any]) -> Callable[..., Any]:
    """Adds `--data`, `--admin` and `--token-file`, as one parameter `target`."""

    def with_target(data: Path, admin_url: str | None, token_file: Path | None, **arguments: Any) -> Any:
        return command(target=Target(data, admin_url, token_file), **arguments)

    with_target.__name__ = command.__name__
    with_target.__doc__ = command.__doc__
    with_target.__click_params__ = getattr(command, "__click_params__", [])  # type: ignore[attr-defined]
    options = [
        data_option,
        click.option(
            "--admin",
            "admin_url",
            metavar="URL",
            help="The node's admin address. Default: read from the data directory.",
        ),
        click.option(
            "--token-file",
            type=click.Path(path_type=Path),
            help="A file with the admin token. Default: read from the data directory.",
        ),
    ]
    decorated: Callable[..., Any] = with_target
    for option in options:
        decorated = option(decorated)
    return decorated


class AdminClient:
    """The admin listener of a node. Every call raises Failure with the matching exit code. `public_url` is
    the node's public listener, if that is known."""

    def __init__(self, url: str, token: str, public_url: str = "") -> None:
        import httpx

        self._httpx = httpx
        self._url = url
        self._public_url = public_url
        headers = {"Authorization": f"Bearer {token}"}
        # Ignores proxies of the environment: the admin listener is on this machine or named explicitly.
        self._client = httpx.Client(
            base_url=url, headers=headers, timeout=RESPONSE_TIMEOUT_S, trust_env=False,
            verify=verification(url),
        )  # fmt: skip

    def close(self) -> None:
        self._client.close()

    def get[T](self, path: str, kind: type[T], **query: Any) -> T:
        return self._ask("GET", path, kind, params={k: v for k, v in query.items() if v is not None})

    def account_named(self, username: str) -> dict[str, Any]:
        """Return the account with this name, which may be written as `@ada` or as the link of a profile."""
        from urllib.parse import quote

        bare = username.strip().rstrip("/").rpartition("/")[2].removeprefix("@")
        return self.get(f"/v1/admin/accounts/by-name/{quote(bare, safe='')}", dict)

    def post[T](self, path: str, kind: type[T], body: Any = None) -> T:
        return self.call("POST", path, kind, body)

    def call[T](self, method: str, path: str, kind: type[T], body: Any = None) -> T:
        content = msgspec.json.encode({} if body is None else body)
        return self._ask(method, path, kind, content=content, headers={"Content-Type": "application/json"})

    def send[T](self, method: str, path: str, kind: type[T], content: bytes, content_type: str) -> T:
        """Send a file. Reading it may take the node minutes."""
        headers = {"Content-Type": content_type}
        return self._ask(method, path, kind, content=content, headers=headers, timeout=None)

    def lines(self, path: str, body: Any, kind: Any) -> Iterator[Any]:
        """Yield the response's lines as they arrive, each decoded as `kind`."""
        content = msgspec.json.encode(body)
        headers = {"Content-Type": "application/json"}
        with (
            self._connection_errors(),
            self._client.stream("POST", path, content=content, headers=headers, timeout=None) as answer,
        ):
            if answer.status_code >= 300:
                answer.read()
                raise failure(answer.status_code, answer.content)
            for line in answer.iter_lines():
                yield msgspec.json.decode(line, type=kind)

    @contextmanager
    def stream(self, path: str, headers: dict[str, str]) -> Iterator[Any]:
        """A response whose body is read piece by piece."""
        with self._connection_errors(), self._client.stream("GET", path, headers=headers) as answer:
            yield answer

    def _ask[T](self, method: str, path: str, kind: type[T], **request: Any) -> T:
        with self._connection_errors():
            answer = self._client.request(method, path, **request)
        if answer.status_code >= 300:
            raise failure(answer.status_code, answer.content)
        return msgspec.json.decode(answer.content or b"null", type=kind)

    @contextmanager
    def _connection_errors(self) -> Iterator[None]:
        try:
            yield
        except self._httpx.InvalidURL as error:
            raise Failure(f"--admin {self._url}: {error}", USAGE) from error
        except self._httpx.TransportError as error:
            words = str(error).rstrip(".")
            reason = self._why_not_ready() or f"no answer from {self._url}: {words}. Is the node running?"
            raise Failure(reason, UNREACHABLE) from error

    def _why_not_ready(self) -> str:
        """Return the public listener's reason for not being ready; empty if there is none. While a node
        repairs its data, its admin listener is closed if it has no fixed port. The request has no token,
        because another program may use the port if the node is stopped."""
        if not self._public_url:
            return ""
        try:
            url = f"{self._public_url}/readyz"
            answer = self._httpx.get(url, timeout=READY_TIMEOUT_S, trust_env=False, verify=verification(url))
            return str(answer.json()["detail"]) if answer.status_code == 503 else ""
        except (self._httpx.TransportError, ValueError, KeyError, TypeError):
            return ""  # another program


@contextmanager
def admin(target: Target) -> Iterator[AdminClient]:
    """Connect to the admin listener of the node that `target` names."""
    keys = target.data / "keys"
    token_file = target.token_file or keys / "admin.token"
    where, public_url = target.admin, ""
    try:
        if where is None:
            addresses = msgspec.json.decode((keys / "addresses.json").read_bytes(), type=dict[str, str])
            where, public_url = addresses["admin"], addresses.get("http", "")
        token = decode(token_file.read_bytes()).strip()
    except FileNotFoundError as missing:
        if presence.exists(target.data / "node.json"):
            raise Failure(f"the node in {target.data} has not started yet", UNREACHABLE) from None
        raise Failure(
            f"{missing.filename} does not exist: no node has used {target.data}. "
            "Give the node's directory with --data or HELIOGRAPH_DATA, or use --admin and --token-file",
            UNREACHABLE,
        ) from None
    except PermissionError as error:
        raise Failure(
            f"you may not read {error.filename}; run this as the node's user, or with sudo", DENIED
        ) from None
    except (OSError, ValueError, KeyError) as error:
        raise Failure(f"the node's address or token cannot be read: {error}") from error
    client = AdminClient(where, token, public_url)
    try:
        yield client
    finally:
        client.close()


def failure(status: int, content: bytes) -> Failure:
    """Turn an error response into a Failure with the text of its problem document and the exit code."""
    try:
        problem = msgspec.json.decode(content, type=dict[str, Any])
        words = f"{problem['detail']} ({problem['code']})"
    except (msgspec.DecodeError, KeyError):
        words = f"HTTP status {status}"
    return Failure(words, CODES.get(status, FAILED))
