"""Reads XMP sidecars, and the day of a photo, with the node's own parsers."""

from contextlib import suppress
from pathlib import Path
from typing import Final

from node.images.capture_times import EPOCHS, OF_CREATION, read_time
from node.images.descriptions import read_description
from node.images.metadata.blocks import FILE_XMP_BYTES_MAX, Metadata
from node.images.photo_facts import read_photo
from node.images.probe import SNIFF_BYTES, sniff
from node.runtime.text_input import NotText, decode

PHOTO_BYTES_MAX: Final = 128 << 20  # that are read to find a day


def sidecar_fields(photo: Path, sidecar: Path | None) -> dict[str, str]:
    """Return the fields of an import that a sidecar has. Raises OSError."""
    if sidecar is None:
        return {}
    metadata = Metadata()
    with sidecar.open("rb") as file:
        packet = file.read(FILE_XMP_BYTES_MAX)
    with suppress(NotText):
        packet = decode(packet, "cp1252").encode()
    metadata.add_xmp(packet)
    described = read_description(metadata)
    fields = {
        "caption": described.caption or described.title,
        "keywords": "\n".join(described.keywords),
        "taken": _time_in_sidecar(metadata, photo),
    }
    return {name: value for name, value in fields.items() if value}


def _time_in_sidecar(metadata: Metadata, photo: Path) -> str:
    """Programs also write when they saved the sidecar, or a filler. The camera's time is better."""
    of_creation = {name: texts for name, texts in metadata.properties.items() if name in OF_CREATION.xmp}
    taken = read_time(Metadata(properties=of_creation), by_camera=False)[0]
    if taken and not taken.startswith(EPOCHS):
        return taken
    weak = read_time(metadata, by_camera=False)[0]
    return weak if weak and not _time_in_file(photo) else ""


def _time_in_file(photo: Path) -> str:
    with photo.open("rb") as file:
        kind = sniff(head := file.read(SNIFF_BYTES))
        return read_photo(head + file.read(PHOTO_BYTES_MAX), kind).facts.taken if kind else ""


def day_of(photo: Path, sidecar: Path | None) -> str:
    """Return the day on which a photo was taken, or the first of its month or year; "" if it is unknown."""
    taken = ""
    with suppress(OSError):
        taken = sidecar_fields(photo, sidecar).get("taken") or _time_in_file(photo)
    return taken and f"{taken}-01-01"[: len("2019-07-12")]
