"""Finds the installed model in a data directory. This needs none of the optional packages."""

import hashlib
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

import msgspec

from node.features.picture_search.model.release import TOKENIZER
from storage.directory import PICTURE_SEARCH

FORMAT: Final = 1  # of the converted files; a model in another format counts as not installed
MANIFEST: Final = "manifest.json"
TEXT_GRAPH: Final = "text.onnx"
VISION_GRAPH: Final = "vision.onnx"
TOKEN_VECTORS: Final = "tokens.bin"  # one row of `vectors.row_type` for each token
VISION_FILES: Final = (VISION_GRAPH, "vision.bin")
MODEL_FILES: Final = (MANIFEST, TOKENIZER, TOKEN_VECTORS, TEXT_GRAPH, "text.bin", *VISION_FILES)
READ_BYTES: Final = 4 << 20


class Manifest(msgspec.Struct, frozen=True):
    format: int
    repository: str
    revision: str
    digests: dict[str, str]  # SHA-256 of all other files, by name


def model_folder(data: Path) -> Path:
    """Invariant: this folder is complete or absent."""
    return data / PICTURE_SEARCH / "model"


def installed_model(data: Path) -> Manifest | None:
    """Return the manifest; None if it is missing, unreadable or of another format."""
    try:
        manifest = msgspec.json.decode((model_folder(data) / MANIFEST).read_bytes(), type=Manifest)
    except (OSError, ValueError):
        return None
    return manifest if manifest.format == FORMAT else None


def has_files(data: Path, digests: Iterable[tuple[str, str]]) -> bool:
    """Return whether the installed files with these names have these checksums."""
    try:
        return all(sha256_of(model_folder(data) / name) == digest for name, digest in digests)
    except OSError:
        return False


def sha256_of(path: Path, advance: Callable[[int], None] = lambda _: None) -> str:
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while chunk := file.read(READ_BYTES):
            digest.update(chunk)
            advance(len(chunk))
    return digest.hexdigest()
