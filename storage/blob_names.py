"""The names of blob files, `<hash>.<index>`, and the numbers of their directories `ab/cd`."""

import os
import re
from pathlib import Path

DIGEST_BYTES = 32
_NAME = re.compile(r"[0-9a-f]{64}\.[0-9a-f]{16}")


def leaf_number(digest: bytes) -> int:
    return digest[0] << 8 | digest[1]


def name_of(digest: bytes, reserve_index: int) -> str:
    return f"{digest.hex()}.{reserve_index:016x}"


def index_in(path: Path | os.DirEntry[str]) -> int:
    return int(path.name.rpartition(".")[2], 16)


def digest_in(name: str) -> bytes | None:
    """Return the hash in the name of a file; None if it is not the name of a blob."""
    return bytes.fromhex(name[: 2 * DIGEST_BYTES]) if _NAME.fullmatch(name) else None


def is_hex(text: str, length: int) -> bool:
    return len(text) == length and not text.strip("0123456789abcdef")
