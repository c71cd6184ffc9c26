"""Uploads large files with tus 1.0 (docs/developers/api.md), which continue after every interruption.

A command waits until the node is back, for GIVE_UP_S at most. If the node stays away, the command continues
at another one that it has announced. The addresses of uploads are stored next to the sign-ins until a post
has their files, so the same command continues when it is started again.
"""

import os
import time
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, BinaryIO, Final, NamedTuple

import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient
from cli.client.credentials import CredentialStore
from cli.client.output import UNREACHABLE, Failure, note
from storage.directory import write_durably

PATH: Final = "/v1/uploads"
TUS: Final = {"Tus-Resumable": "1.0.0"}
FILE: Final = "uploads.json"
RESUMABLE_BYTES: Final = 8 << 20  # a smaller file is sent again from its start
REQUEST_BYTES: Final = 64 << 20  # some proxies limit the size of requests
BLOCK_BYTES: Final = 256 << 10  # read at once
RETRY_DELAY_S: Final = 0.5  # before the first retry; doubles with each
RETRY_DELAY_S_MAX: Final = 15.0
GIVE_UP_S: Final = 600.0  # without progress
ELSEWHERE_S: Final = 10.0  # without progress, before another node is tried: a restart takes less
GONE: Final = (404, 410)
BUSY: Final = (408, 409, 423, 429)  # worth a retry, like errors of the server
DENIED: Final = (401, 403)  # the upload can continue after another sign-in
UPLOADS_MAX: Final = 100  # remembered; the oldest are dropped

Move = Callable[[int], None]


class NewUpload(NamedTuple):
    mark: str  # the same again if the same file is uploaded again
    name: str
    size: int
    alt: str
    content_type: str


class UnfinishedUploads:
    """The addresses of uploads that no post has yet, by user and file, without their nodes."""

    def __init__(self, home: CredentialStore) -> None:
        self._home = home
        self._path = home.folder / FILE

    def load(self) -> dict[str, str]:
        try:
            return msgspec.json.decode(self._path.read_bytes(), type=dict[str, str])
        except (OSError, msgspec.DecodeError):
            return {}  # then the upload begins again

    def keep(self, mark: str, address: str | None) -> None:
        """Store an address; None deletes it."""
        with self._home.locked():
            kept = {name: value for name, value in self.load().items() if name != mark}
            if address is not None:
                kept[mark] = address
            self._write(kept)

    def forget(self, media: Iterable[str]) -> None:
        """Delete the addresses of these media: a post has them, or they cannot be used."""
        ends = tuple(f"/{medium}" for medium in media)
        if any(address.endswith(ends) for address in self.load().values()):
            with self._home.locked():
                self._write({name: at for name, at in self.load().items() if not at.endswith(ends)})

    def _write(self, kept: dict[str, str]) -> None:
        newest = dict(list(kept.items())[-UPLOADS_MAX:])
        try:
            write_durably(self._path, msgspec.json.encode(newest))
        except OSError as error:
            note(f"this upload cannot continue if the command ends: {error}")


class Patience:
    """Waits between retries, longer each time, and gives up after GIVE_UP_S without progress. With an `api`,
    retries go to other nodes after ELSEWHERE_S."""

    def __init__(self, api: ApiClient | None = None) -> None:
        self._api = api
        self._at = api.at if api else ""  # where the last try was sent
        self.progressed()

    def progressed(self) -> None:
        self._delay_s = RETRY_DELAY_S
        self._since = time.monotonic()

    def wait(self, reason: Failure) -> None:
        """Raises Failure if it is time to give up."""
        if time.monotonic() > self._since + GIVE_UP_S:
            end = "" if reason.message.endswith((".", "?")) else "."
            raise Failure(f"{reason.message}{end} Run the same command again to continue", reason.exit_code)
        if self._delay_s == RETRY_DELAY_S:
            note(f"the transfer was interrupted, and will continue: {reason.message}")
        time.sleep(self._delay_s)
        self._delay_s = min(RETRY_DELAY_S_MAX, 2 * self._delay_s)
        if self._api:
            if time.monotonic() > self._since + ELSEWHERE_S and self._api.move_on(self._at):
                note(f"trying {self._api.at}")
            self._at = self._api.at


def upload(
    api: ApiClient, path: Path, file: BinaryIO, alt: str, content_type: str, move: Move, copy: int = 0
) -> str:
    """Upload an open file, and return the id of its medium. `move` gets the number of sent bytes. `copy`: how
    often the command has already uploaded this file. Raises Failure.

    Call `UnfinishedUploads.forget` when there is a post with it. Until then, the same medium is returned."""
    status = os.fstat(file.fileno())
    mark = f"{api.user_id} {path.resolve()} {status.st_size} {status.st_mtime_ns}"
    mark += f" {copy}" if copy else ""
    new = NewUpload(mark, path.name, status.st_size, alt, content_type)
    return upload_marked(api, new, file, move)


def upload_marked(api: ApiClient, new: NewUpload, file: BinaryIO, move: Move) -> str:
    """Like `upload`, for a file that can be read again."""
    mark, size = new.mark, new.size
    unfinished = UnfinishedUploads(api.home)
    address, offset = unfinished.load().get(mark), None
    patience = Patience(api)
    api.learn_others()
    while True:
        try:
            if address is None:
                address, offset = _begin(api, new), 0
                unfinished.keep(mark, address)
            if offset is None:
                offset = _offset_in(api.answer("HEAD", address, headers=TUS))
                move(offset)
            if offset >= size:
                break
            before, offset = offset, None
            offset = _send(api, address, file, before, min(size, before + REQUEST_BYTES), move)
            patience.progressed()
        except _Rejected as rejected:
            if address is not None and rejected.status in GONE:  # it has expired, or its medium was deleted
                unfinished.keep(mark, None)
                address = None
            elif rejected.status < 500 and rejected.status not in BUSY:
                if rejected.status not in DENIED:
                    unfinished.keep(mark, None)
                raise rejected.failure from None
            offset = None
            patience.wait(rejected.failure)
        except Failure as error:
            if error.exit_code != UNREACHABLE:
                raise
            offset = None
            patience.wait(error)
    return address.rpartition("/")[2]


class Span:
    """Bytes of a file, as a body that can be sent again."""

    def __init__(self, file: BinaryIO, start: int, end: int, move: Move) -> None:
        self._file = file
        self._start = start
        self._end = end
        self._move = move

    def __iter__(self) -> Iterator[bytes]:
        at = self._start
        self._file.seek(at)
        while block := self._file.read(min(BLOCK_BYTES, self._end - at)):
            yield block
            at += len(block)
            self._move(at)


class _Rejected(Exception):
    """An error response."""

    def __init__(self, answer: Any) -> None:
        super().__init__(answer.status_code)
        self.status = int(answer.status_code)
        self.failure = failure(answer.status_code, answer.content)


def _begin(api: ApiClient, new: NewUpload) -> str:
    metadata = {"filename": new.name, "filetype": new.content_type, "alt": new.alt}
    pairs = [f"{key} {b64encode(value.encode()).decode()}" for key, value in metadata.items() if value]
    headers = {**TUS, "Upload-Length": str(new.size), "Upload-Metadata": ",".join(pairs)}
    location = str(_accepted(api.answer("POST", PATH, headers=headers)).headers["Location"])
    return f"{PATH}/{location.rpartition('/')[2]}"  # without the path below which the site may be


def _send(api: ApiClient, address: str, file: BinaryIO, start: int, end: int, move: Move) -> int:
    """Send these bytes, and return how many bytes of the file are stored."""
    headers = {
        **TUS,
        "Upload-Offset": str(start),
        "Content-Type": "application/offset+octet-stream",
        "Content-Length": str(end - start),
    }
    return _offset_in(
        api.answer(
            "PATCH", address, content=Span(file, start, end, move), headers=headers, is_repeatable=False
        )
    )


def _offset_in(answer: Any) -> int:
    return int(_accepted(answer).headers["Upload-Offset"])


def _accepted(answer: Any) -> Any:
    if not answer.is_success:
        raise _Rejected(answer)
    return answer
