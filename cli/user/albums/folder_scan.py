"""Lists the photos and videos of a tree of folders. It skips what the upload page skips
(`node/web/static/upload_files.js`), and reads nothing outside of the tree."""

import os
import re
import stat
import unicodedata
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from blake3 import blake3

from cli.user.albums.live_photos import HEIC, live_clips
from cli.user.albums.report import Report
from node.features.albums.upload_names import IGNORED_NAMES
from node.images.probe import SNIFF_BYTES, sniff, sniff_video
from storage import presence
from storage.part_list import PART_BYTES, Part, PartList, list_name

RAW: Final = re.compile(
    r"\.(3fr|arw|cr[23w]|dng|erf|gpr|iiq|mef|mos|mrw|nef|nrw|orf|ori|pef|raf|raw|rw[2l]|sr[2fw]|x3f)$", re.I
)
JPEG: Final = re.compile(r"\.jpe?g$", re.I)
OTHER_MEDIA: Final = re.compile(
    r"\.(avif|gif|jxl|png|tiff?|webp|3gp|avi|flv|m2?ts|m4v|mkv|mov|mp4|mpe?g|webm|wmv)$", re.I
)
FORMAT_FOLDER: Final = re.compile(r"raws?|jpe?gs?", re.I)  # some people keep the two files of a photo apart
# The folders of Apple's libraries that have no originals.
APPLE_COPIES: Final = re.compile(r"\.(photos?|ap)library/(resources|thumbnails|previews|private)$", re.I)
DEPTH_MAX: Final = 64  # names in a path of the API
STAMP_BYTES: Final = 8


@dataclass(slots=True, eq=False)
class LocalFile:
    path: Path
    size: int
    stamp: str  # changes with the file's name, size and time
    sidecar: Path | None = None
    raw: LocalFile | None = None  # is sent if this file is refused
    rank: int = 0  # in its folder
    blob: str = ""  # once it was read

    def read_blob(self) -> str:
        """Return the name that a node gives to the file. Raises OSError."""
        if not self.blob:
            with self.path.open("rb") as file:
                self.blob = blob_name(file.read)
        return self.blob


def blob_name(read: Callable[[int], bytes]) -> str:
    parts = [Part(blake3(piece).digest(), len(piece)) for piece in iter(lambda: read(PART_BYTES), b"")]
    return (parts[0].hash if len(parts) == 1 else list_name(PartList(parts).encode())).hex()


def text_of(name: str) -> str:
    """Return a name as text. Old disks have names that are not UTF-8."""
    try:
        name.encode()
    except UnicodeEncodeError:
        name = os.fsencode(name).decode("cp1252", "replace")
    return unicodedata.normalize("NFC", name)


def scan(root: Path, report: Report, on_progress: Callable[[int], None]) -> dict[Path, list[LocalFile]]:
    """Return the files to import by their folders, both in the order of their names."""
    files, sidecars, folders = dict[Path, LocalFile](), dict[tuple[Path, str], Path](), [root]
    while folders:
        folder = folders.pop()
        try:
            entries = sorted(folder.iterdir(), key=_natural)
        except OSError as error:
            report.fail(folder, error)
            continue
        inner = []
        for path in entries:
            try:
                status = path.stat() if _is_inside(path, root) else None
                if status is None:
                    report.skip(path, "link")
                elif stat.S_ISDIR(status.st_mode):
                    inner += [path] if _is_entered(path, root, report) else []
                elif stat.S_ISREG(status.st_mode) and path.suffix.lower() == ".xmp" and path.name[0] != ".":
                    sidecars[folder, text_of(path.stem).lower()] = path
                elif IGNORED_NAMES.search(path.name):
                    report.skip(path, "ignored")
                elif stat.S_ISREG(status.st_mode) and _is_medium(path):
                    facts = os.fsencode(f"{text_of(path.name)}/{status.st_size}/{status.st_mtime_ns}")
                    files[path] = LocalFile(path, status.st_size, blake3(facts).hexdigest(STAMP_BYTES))
                else:
                    report.skip(path, "other")
            except OSError as error:
                report.fail(path, error)
        folders += reversed(inner)
        on_progress(len(files))
    _find_sidecars(files, sidecars, report)
    return _without_twins(files, report)


def _natural(path: Path) -> list[str | int]:
    parts = re.split(r"([0-9]+)", text_of(path.name).casefold())
    return [int(part) if place % 2 else part for place, part in enumerate(parts)]


def _is_inside(path: Path, root: Path) -> bool:
    return not presence.is_symlink(path) or Path(os.path.realpath(path)).is_relative_to(root)


def _is_entered(folder: Path, root: Path, report: Report) -> bool:
    if presence.is_symlink(folder):  # It could form a loop, and its files are imported where they are.
        report.skip(folder, "folder_link")
    elif IGNORED_NAMES.search(folder.name) or APPLE_COPIES.search(folder.as_posix()):
        report.skip(folder, "ignored_folder")
    elif len(folder.relative_to(root).parts) >= DEPTH_MAX:
        report.fail(folder, f"it is more than {DEPTH_MAX} folders deep")
    else:
        return True
    return False


def _is_medium(path: Path) -> bool:
    """The node explains what is wrong with a file that is named like a photo."""
    if any(kind.search(path.name) for kind in (JPEG, HEIC, RAW, OTHER_MEDIA)):
        return True
    with path.open("rb") as file:
        head = file.read(SNIFF_BYTES)
    return bool(
        sniff(head) or (sniff_video(head) and not re.search(r"\.(m4[abp]|aac|mka)$", path.name, re.I))
    )


def _find_sidecars(
    files: dict[Path, LocalFile], sidecars: dict[tuple[Path, str], Path], report: Report
) -> None:
    """darktable and digiKam name a sidecar `IMG_1.jpg.xmp`, and Lightroom `IMG_1.xmp`."""
    for path, file in files.items():
        names = (text_of(name).lower() for name in (path.name, path.stem))
        file.sidecar = next(filter(None, (sidecars.get((path.parent, name)) for name in names)), None)
    used = {file.sidecar for file in files.values()}
    for path in sidecars.values():
        report.skip(path, "sidecar" if path in used else "ignored")


def _without_twins(files: dict[Path, LocalFile], report: Report) -> dict[Path, list[LocalFile]]:
    """Leave out the raw files and the clips of photos."""
    stems = {path: _stem(path) for path in files}
    photos = {stems[path]: path for path in files if JPEG.search(path.name) or HEIC.search(path.name)}
    clips, by_folder = set(live_clips(stems, photos)), dict[Path, list[LocalFile]]()
    for path, file in files.items():
        if RAW.search(path.name) and stems[path] in photos:
            photo = files[photos[stems[path]]]
            photo.raw, photo.sidecar = file, photo.sidecar or file.sidecar
            report.skip(path, "raw")
        elif path in clips:
            report.skip(path, "live")
        else:
            file.rank = len(by_folder.setdefault(path.parent, []))
            by_folder[path.parent].append(file)
    return by_folder


def _stem(path: Path) -> str:
    folder = path.parent.parent if FORMAT_FOLDER.fullmatch(path.parent.name) else path.parent
    return text_of(f"{folder}/{path.stem}").lower()
