"""Uploads a large file with tus from its own process: in parallel parts, with connections that break.

The file is never stored: `Content` computes any part of it. Each block is different, so that no two parts are
the same blob.
"""

import http.client
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

import msgspec

from bench.clients.load import request
from bench.machine import CLIENT_CORE, pin

BLOCK_BYTES: Final = 1 << 20
MARK_BYTES: Final = 8  # at the start of each block: its number
VERSION: Final = ("tus-resumable", "1.0.0")
BODY_TYPE: Final = ("content-type", "application/offset+octet-stream")


class Content(msgspec.Struct, frozen=True):
    """A file of `size` bytes with this beginning."""

    size: int
    head: bytes
    noise: bytes  # BLOCK_BYTES

    def pieces(self, start: int, end: int) -> Iterator[bytes | memoryview]:
        """Yield these bytes in order."""
        noise = memoryview(self.noise)
        while start < end:
            number, at = divmod(start, BLOCK_BYTES)
            if start < len(self.head):
                piece: bytes | memoryview = self.head[start:end]
            elif at < MARK_BYTES:
                piece = number.to_bytes(MARK_BYTES, "big")[at : at + end - start]
            else:
                piece = noise[at : min(BLOCK_BYTES, at + end - start)]
            yield piece
            start += len(piece)


class TusUpload(msgspec.Struct, frozen=True):
    port: int
    token: str
    content: Content
    parallel: int
    interruptions: int  # in all


class TusResult(msgspec.Struct, frozen=True):
    seconds: float
    media_id: str
    repeated_bytes: int  # sent again after interruptions


def run(upload: TusUpload) -> TusResult:
    done = subprocess.run(
        [sys.executable, "-m", "bench.clients.tus_load"],
        input=msgspec.msgpack.encode(upload),
        stdout=subprocess.PIPE,
        check=True,
    )
    return msgspec.msgpack.decode(done.stdout, type=TusResult)


def _ask(upload: TusUpload, method: str, path: str, **headers: str) -> dict[str, str]:
    """Send a request without a body, and return the headers of the response in lower case."""
    connection = http.client.HTTPConnection("127.0.0.1", upload.port, timeout=60)
    given = {name.replace("_", "-"): value for name, value in headers.items()}
    authorization = {"authorization": f"Bearer {upload.token}"}
    connection.request(method, path, headers={**authorization, **dict([VERSION]), **given})
    response = connection.getresponse()
    body = response.read()
    connection.close()
    if response.status >= 300:
        raise RuntimeError(f"{method} {path}: {response.status} {body[:200]!r}")
    return {name.lower(): value for name, value in response.getheaders()}


def _send(upload: TusUpload, path: str, start: int, offset: int, end: int, stop: int) -> None:
    """Continue an upload whose first byte is the byte `start` of the file. Break the connection at `stop`."""
    headers = [
        ("authorization", f"Bearer {upload.token}"),
        VERSION,
        BODY_TYPE,
        ("upload-offset", str(offset)),
    ]
    head = request("PATCH", path, [*headers, ("content-length", str(end - start - offset))])
    with socket.create_connection(("127.0.0.1", upload.port)) as connection:
        connection.sendall(head)
        for piece in upload.content.pieces(start + offset, min(stop, end)):
            connection.sendall(piece)
        if stop < end:
            return
        answer = connection.recv(65536)
        if b" 204 " not in answer[:16]:
            raise RuntimeError(answer[:400].decode(errors="replace"))


def _send_part(upload: TusUpload, path: str, start: int, end: int, interruptions: int) -> int:
    """Upload a part of the file. Returns how many bytes were sent more than once."""
    repeated = offset = 0
    for number in range(1, interruptions + 1):
        stop = start + (end - start) * number // (interruptions + 1)
        _send(upload, path, start, offset, end, stop)
        offset = int(_ask(upload, "HEAD", path)["upload-offset"])
        repeated += stop - start - offset
    _send(upload, path, start, offset, end, end)
    return repeated


def _upload(upload: TusUpload) -> TusResult:
    size, count = upload.content.size, upload.parallel
    edges = [size * number // count for number in range(count + 1)]
    spans = list(pairwise(edges))
    repeated: list[int] = []
    began = time.perf_counter()
    paths = [
        _ask(upload, "POST", "/v1/uploads", upload_length=str(end - start), upload_concat="partial")[
            "location"
        ]
        for start, end in spans
    ]

    def work(number: int) -> None:
        breaks = (upload.interruptions + number) // count
        repeated.append(_send_part(upload, paths[number], *spans[number], breaks))

    threads = [threading.Thread(target=work, args=(number,)) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if len(repeated) < count:
        raise RuntimeError("a part could not be uploaded")
    headers = _ask(upload, "POST", "/v1/uploads", upload_concat="final;" + " ".join(paths))
    seconds = time.perf_counter() - began
    return TusResult(seconds, headers["location"].rpartition("/")[2], sum(repeated))


if __name__ == "__main__":
    _given = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=TusUpload)
    pin(CLIENT_CORE)
    os.write(1, msgspec.msgpack.encode(_upload(_given)))
