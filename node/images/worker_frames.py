"""The messages between the pool and its workers.

A frame is a length of four bytes, big-endian, and as many bytes of msgpack.
"""

from functools import cache
from pathlib import Path
from typing import Any

import msgspec

FRAME_BYTES_MAX = 64 * 1024  # an answer needs about one kilobyte
LENGTH_BYTES = 4
EXIT_MEMORY = 3  # exit status: the job needed more memory than the limit
EXIT_HINDERED = 4  # exit status: the system denied a file or a library, whatever the image


class Limits(msgspec.Struct, frozen=True):
    """The limits of a worker: address space in bytes, CPU seconds per job, open files, bytes per file it
    writes."""

    parent_pid: int
    memory_bytes: int
    cpu_s: int
    open_files: int
    file_bytes: int
    nice: int
    policy: int  # of sched(7), such as os.SCHED_BATCH


class Ready(msgspec.Struct, frozen=True, tag="ready"):
    """Reports that the worker has started and accepts its first job."""


class Done[R](msgspec.Struct, frozen=True, tag="done"):
    """Reports that the files are written. `cpu_s`: CPU seconds of this job."""

    result: R
    cpu_s: float


class Refused(msgspec.Struct, frozen=True, tag="refused"):
    """Reports that the original is at fault; `reason` is that of ImageRefused."""

    reason: str
    cpu_s: float


Answer = Done[Any] | Refused


Said = Ready | Answer


def _path_to_wire(value: Any) -> str:
    if isinstance(value, Path):
        return str(value)
    raise NotImplementedError(f"{type(value).__name__} has no form on the wire")


def path_from_wire(kind: type, value: Any) -> Any:
    if kind is Path and isinstance(value, str):
        return Path(value)
    raise NotImplementedError(f"{kind.__name__} has no form on the wire")


_encoder = msgspec.msgpack.Encoder(enc_hook=_path_to_wire)


def frame(message: msgspec.Struct) -> bytes:
    """Return a job, or what a worker says, with its length before it. Raises ValueError above
    FRAME_BYTES_MAX."""
    body = _encoder.encode(message)
    if len(body) > FRAME_BYTES_MAX:
        raise ValueError(f"a frame of {len(body)} bytes; at most {FRAME_BYTES_MAX}")
    return len(body).to_bytes(LENGTH_BYTES, "big") + body


def said_in(body: bytes, result: Any) -> Said:
    """Decode a frame about a job whose result has the type `result`. Raises msgspec.DecodeError."""
    said: Said = _decoder(result).decode(body)
    return said


@cache
def _decoder(result: Any) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(Ready | Done[result] | Refused, dec_hook=path_from_wire)
