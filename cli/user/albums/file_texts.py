"""Reads XMP sidecars, and the day of a photo, with the node's own parsers."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from node.images.capture_times import read_time
from node.images.descriptions import read_description
from node.images.metadata.blocks import FILE_XMP_BYTES_MAX, Metadata
from node.images.photo_facts import read_photo
from node.images.probe import SNIFF_BYTES, sniff

PHOTO_BYTES_MAX: Final = 128 << 20  # that are read to find a day


def sidecar_fields(sidecar: Path | None) -> dict[str, str]:
    """Return the fields of an import that a sidecar has. Raises OSError."""
    if sidecar is None:
        return {}
    metadata = Metadata()
    with sidecar.open("rb") as file:
        metadata.add_xmp(file.read(FILE_XMP_BYTES_MAX))
    described = read_description(metadata)
    fields = {
        "caption": described.caption or described.title,
        "keywords": "\n".join(described.keywords),
        "taken": read_time(metadata, by_camera=False)[0],
    }
    return {name: value for name, value in fields.items() if value}


def day_of(photo: Path, sidecar: Path | None) -> str:
    """Return the day on which a photo was taken, or the first of its month or year; "" if it is unknown."""
    taken = ""
    with suppress(OSError), photo.open("rb") as file:
        taken = sidecar_fields(sidecar).get("taken", "")
        if not taken and (kind := sniff(head := file.read(SNIFF_BYTES))):
            taken = read_photo(head + file.read(PHOTO_BYTES_MAX), kind).facts.taken
    return taken and f"{taken}-01-01"[: len("2019-07-12")]
