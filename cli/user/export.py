"""`heliograph export`, and the download of archives: it continues after interruptions."""

import os
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from io import FileIO
from pathlib import Path
from typing import Any, Final

import click
import msgspec

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient, api_command
from cli.client.output import UNREACHABLE, Failure, ProgressBar, json_option, print_result, progress
from cli.client.output import size as size_of
from cli.client.plain_download import PlainResponse
from cli.client.resumable import Patience
from storage import presence

POLL_INTERVAL_S: Final = 0.2  # at first; later a twentieth of the time so far
POLL_INTERVAL_S_MAX: Final = 2.0
BLOCK_BYTES: Final = 1 << 20
BUSY: Final = (429, 500, 502, 503, 504)  # worth a retry

Call = Callable[..., Any]  # (method, path, type, json=…) → the response as that type
# (path, headers) → the response, whose body is read piece by piece
Stream = Callable[[str, dict[str, str]], AbstractContextManager[Any]]


class MadeArchive(msgspec.Struct, frozen=True):
    """The fields of the API's archive that the commands need."""

    id: str
    state: str
    created_at: str
    checked: int
    size: int | None = None
    posts: int | None = None
    files: int | None = None
    url: str | None = None
    failure: str | None = None


@click.command("export")
@click.option(
    "--output", type=click.Path(path_type=Path), help="The file to write. Default: its name on the node."
)
@api_command
@json_option
def export(api: ApiClient, output: Path | None, as_json: bool) -> None:
    """Download an archive of your account: originals, texts, comments, likes, follows and settings.

    The ZIP file can be read without Heliograph: open its index.html. If the download is interrupted, run the
    same command again.
    """
    name = api.call("GET", "/v1/users/me", dict)["username"]
    save(api.call, api.stream, "/v1/archives", name, output, as_json)


def save(call: Call, stream: Stream, path: str, name: str, output: Path | None, as_json: bool) -> None:
    """Have an archive made at `path`, wait for it and download it."""
    with progress() as bar:
        archive = _made(call, path, bar)
        target = output or Path(f"{name}-{archive.created_at[:10]}.zip")
        assert archive.url is not None and archive.size is not None
        download(stream, archive.url, archive.size, target, bar)
    result = {"file": str(target), "size": archive.size, "posts": archive.posts, "files": archive.files}
    text = f"{target}: {archive.posts} posts, {archive.files} files, {size_of(archive.size)}"
    print_result(result, text, as_json)


def _made(call: Call, path: str, bar: ProgressBar) -> MadeArchive:
    """Return an archive that is ready. One that is being made is used again, so the command can be
    repeated."""
    archive: MadeArchive = call("POST", path, MadeArchive, json={})
    began = time.monotonic()
    while archive.state == "waiting":
        bar.update("files checked", archive.checked, 0)
        time.sleep(min(POLL_INTERVAL_S_MAX, max(POLL_INTERVAL_S, (time.monotonic() - began) / 20)))
        archive = call("GET", f"{path}/{archive.id}", MadeArchive)
    if archive.state != "ready":
        raise Failure(f"the archive could not be made: {archive.failure}")
    return archive


def download(stream: Stream, url: str, size: int, target: Path, bar: ProgressBar) -> None:
    """Write the file, after what an earlier attempt has written of it."""
    part = target.with_name(target.name + ".part")
    mark = target.with_name(target.name + ".etag")
    patience = Patience()
    try:
        part.touch(0o600)  # others on this machine may not read it
        # Not in append mode, which `os.splice` refuses. Like `cp`, this leaves the sync to the system.
        with part.open("r+b", buffering=0) as file:
            while (done := os.fstat(file.fileno()).st_size) < size:
                try:
                    _continue(stream, url, file, done, mark, lambda at: bar.update("bytes", at, size))
                    patience.progressed()
                except Failure as error:
                    if error.exit_code != UNREACHABLE:
                        raise
                    patience.wait(error)
            if done > size:
                raise Failure(f"{part} does not belong to this archive; delete it")
        part.replace(target)
        mark.unlink(missing_ok=True)
    except OSError as error:
        raise Failure(f"{error.filename or target}: {error.strerror}") from None


def _continue(
    stream: Stream, url: str, file: FileIO, done: int, mark: Path, move: Callable[[int], None]
) -> None:
    """One request, from the byte `done` on. The archive may be another one than before; then the response is
    the whole file."""
    etag = mark.read_text() if done and presence.exists(mark) else ""
    headers = {"Range": f"bytes={done}-", "If-Range": etag} if etag else {}
    with stream(url, headers) as answer:
        if answer.status_code >= 300:
            answer.read()
            if answer.status_code == 429:  # Many downloads in a row reach the limit of reads.
                return time.sleep(float(answer.headers.get("Retry-After", "1")))
            error = failure(answer.status_code, answer.content)
            raise Failure(error.message, UNREACHABLE if answer.status_code in BUSY else error.exit_code)
        if answer.status_code != 206:
            file.truncate(0)
            done = 0
        file.seek(done)
        mark.write_text(answer.headers.get("ETag", ""))
        for count in _written(answer, file):
            done += count
            move(done)


def _written(answer: Any, file: FileIO) -> Iterator[int]:
    """Write the body of a response to a file. Yields the size of each piece."""
    if isinstance(answer, PlainResponse) and answer.can_splice:
        yield from answer.splice_to(file)
        return
    for block in answer.iter_bytes(BLOCK_BYTES):
        rest = memoryview(block)
        while rest:
            rest = rest[file.write(rest) :]
        yield len(block)
