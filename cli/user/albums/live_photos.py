"""Finds the clips of Live Photos and motion photos, by the rules of `node/web/static/live_photos.js`."""

import math
import os
import re
import struct
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import BinaryIO, Final

CLIP_BYTES_MAX: Final = 15_000_000
CLIP_S_MAX: Final = 4  # most have three
MARKED_S_MAX: Final = 10  # an iPhone lengthens the clips of photos that are taken in quick succession
BOXES_MAX: Final = 32  # before the one that is needed
INDEX_BYTES_MAX: Final = 1_000_000
PHOTO_HEAD_BYTES: Final = 128 << 10  # has its EXIF and XMP
IDENTIFIERS_MAX: Final = 16  # of a photo
CLIP: Final = re.compile(r"\.(mov|mp4|mp|mv)$", re.IGNORECASE)
HEIC: Final = re.compile(r"\.(hei[cf]|hif)$", re.IGNORECASE)
CLIP_SUFFIX: Final = re.compile(r"[-_. ]+\(?(hevc|hei[cf]|jpe?g|live([-_ ]?(photo|video))?|motion|mp)\)?")
COPY_NUMBER: Final = re.compile(r" ?\(\d+\)$")  # IMG_1_HEVC(1).MOV belongs to IMG_1(1).HEIC
APPLE_NAME: Final = re.compile(r"(^|/)img_(?=\d[^/]*$)")  # the edited version of IMG_1 is IMG_E1
APPLE_MARK: Final = b"com.apple.quicktime.content.identifier"
MOTION_MARK: Final = re.compile(rb"MotionPhoto|MicroVideo")
IDENTIFIER: Final = re.compile(rb"[\dA-F]{8}(?:-[\dA-F]{4}){3}-[\dA-F]{12}", re.IGNORECASE)

Box = tuple[int, int]  # where its content starts and ends


def live_clips(stems: Mapping[Path, str], photos: Mapping[str, Path]) -> Iterator[Path]:
    """Yield the files that are the clip of one of the photos. A stem is a path in lower case, without its
    extension."""

    @cache
    def identifiers_of_photos() -> set[bytes]:  # only read if a clip was renamed
        return {
            each for photo in photos.values() for each in IDENTIFIER.findall(_head(photo))[:IDENTIFIERS_MAX]
        }

    for path, stem in stems.items():
        if not photos or not CLIP.search(path.name):
            continue
        seconds, identifiers = _inspect(path)
        extension = path.suffix.lower() if path.suffix.lower() in (".mp", ".mv") else ""  # PXL_1.MP.jpg
        is_marked = identifiers is not None or bool(extension)
        if seconds > (MARKED_S_MAX if is_marked else CLIP_S_MAX):
            continue
        named = _namesake(stem + extension, photos)
        if (named and (is_marked or _is_unmarked_clip(*named))) or (
            identifiers and not identifiers_of_photos().isdisjoint(identifiers)
        ):
            yield path


def _head(photo: Path) -> bytes:
    with suppress(OSError), photo.open("rb") as file:
        return file.read(PHOTO_HEAD_BYTES)
    return b""


def _inspect(path: Path) -> tuple[float, list[bytes] | None]:
    """Return how long a video is, and Apple's identifiers if it has the mark of a Live Photo. A file without
    an index has nothing to play. The index of a fragmented one does not have its length."""
    with suppress(OSError), path.open("rb") as file:
        if (size := os.fstat(file.fileno()).st_size) > CLIP_BYTES_MAX:
            return math.inf, None
        index = _box(file, (0, size), b"moov")
        if len(header := _read(file, _box(file, index, b"mvhd"), 32)) < 32:
            return 0, None
        scale, length = struct.unpack_from(*((">20xIQ", header) if header[0] else (">12xII", header)))
        text, is_fragmented = _read(file, index, INDEX_BYTES_MAX), _read(file, _box(file, index, b"mvex"), 1)
        seconds = math.inf if is_fragmented or not scale else length / scale
        return seconds, IDENTIFIER.findall(text) if APPLE_MARK in text else None
    return math.inf, None


def _read(file: BinaryIO, box: Box, bytes_max: int) -> bytes:
    file.seek(min(box))
    return file.read(max(0, min(box[1] - box[0], bytes_max)))


def _box(file: BinaryIO, parent: Box, kind: bytes) -> Box:
    """Return a box of an MP4 or QuickTime file; it is empty if there is none."""
    at, end = parent
    for _ in range(BOXES_MAX):
        if len(head := _read(file, (at, end), 16)) < 16:
            break
        short, name, long = struct.unpack(">I4sQ", head)
        size = long if short == 1 else short or end - at
        if name == kind:
            return at + (16 if short == 1 else 8), min(at + size, end)
        at += size
    return 0, 0


def _namesake(stem: str, photos: Mapping[str, Path]) -> tuple[Path, str] | None:
    """Return the photo with the longest name that begins the clip's, and the rest of the clip's name."""

    def photo_of(name: str) -> Path | None:
        return photos.get(name) or photos.get(APPLE_NAME.sub(r"\g<0>e", name))

    number = match[0] if (match := COPY_NUMBER.search(stem)) else ""
    for end in range(len(stem), stem.rfind("/") + 1, -1):
        if stem[end : end + 1] in ("", *"-_. ("):
            if number and (photo := photo_of(stem[:end] + number)):
                return photo, stem[end : -len(number)]
            if photo := photo_of(stem[:end]):
                return photo, stem[end:]
    return None


def _is_unmarked_clip(photo: Path, suffix: str) -> bool:
    """Return whether a short video without Apple's mark belongs to the photo that it is named after."""
    if suffix and not re.fullmatch(r"\(\d+\)", suffix):
        return bool(CLIP_SUFFIX.fullmatch(suffix))
    is_named = (not suffix and HEIC.search(photo.name)) or photo.name.upper().startswith("MVIMG_")
    return bool(is_named or MOTION_MARK.search(_head(photo)))
