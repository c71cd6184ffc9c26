"""Installs and removes the model of a data directory, also while its node runs.

All work happens in the folder `unfinished`. One rename publishes the model, after it was checked and synced.
"""

import fcntl
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

import msgspec

from node.features.picture_search.model.files import (
    FORMAT,
    MANIFEST,
    MODEL_FILES,
    Manifest,
    has_files,
    installed_model,
    model_folder,
    sha256_of,
)
from node.features.picture_search.model.release import Release, SourceFile
from storage import presence
from storage.directory import PICTURE_SEARCH, require_data_directory, sync_directory, write_durably
from storage.ownership import give_back
from storage.space import measure, mib
from storage.system_entries import contents

UNFINISHED: Final = "unfinished"
DOWNLOAD, CONVERTED, REPLACED = "download", "converted", "replaced"  # within UNFINISHED
POINTER_BYTES_MAX: Final = 1024  # of the file that Git leaves in place of a large one

Advance = Callable[[int], None]  # gets the bytes that were processed since its last call
BeginStep = Callable[[str, int], Advance]  # gets the name of a step and its bytes; 0: unknown
Download = Callable[[Release, Path, Advance], None]  # puts the release's files into the folder


class InstallFailed(Exception):
    """The model was not changed. The message tells the operator why."""


def install(
    data: Path, release: Release, source: Path | Download, begin: BeginStep, *, reserve_bytes: int
) -> bool:
    """Install the release, unless it is installed and undamaged; return whether anything changed.

    `reserve_bytes` stay free, so that the node keeps accepting writes. Raises InstallFailed,
    DirectoryForeign, OSError, and the errors of the download."""
    if isinstance(source, Path) and source.resolve().is_relative_to(data.resolve() / PICTURE_SEARCH):
        raise InstallFailed(f"the installation would delete {source}; move it elsewhere")
    with _locked(data) as work:
        if _is_intact(data, release):
            return False
        download_bytes = 0 if isinstance(source, Path) else release.source_bytes
        _require_space(data, download_bytes + release.converted_bytes, reserve_bytes)
        work.mkdir(mode=0o700)
        if isinstance(source, Path):
            folder = _snapshot_in(source, release)
        else:
            folder = work / DOWNLOAD
            source(release, folder, begin("downloading", download_bytes))
        advance = begin("verifying", release.source_bytes)
        for file in release.files:
            _verify(folder / file.name, file, release, advance)
        converted = work / CONVERTED
        _convert_and_check(folder, converted, release, begin)
        _write_manifest(converted, release)
        give_back(converted, data.stat())
        with suppress(FileNotFoundError):
            model_folder(data).rename(work / REPLACED)
        converted.rename(model_folder(data))
        sync_directory(work.parent)
    return True


def remove(data: Path) -> bool:
    """Delete the model, and the files of a killed installation. Returns whether there was a model. Raises
    InstallFailed, DirectoryForeign, OSError."""
    if not presence.exists(data / PICTURE_SEARCH):
        return False
    with _locked(data) as work:
        # A full disk may have no room for a new folder, so the model itself becomes the work folder.
        with suppress(FileNotFoundError):
            model_folder(data).rename(work)
            sync_directory(work.parent)
        return presence.exists(work)


@contextmanager
def _locked(data: Path) -> Iterator[Path]:
    """Keep other installations out. Yields the path of the work folder, which is deleted before and after."""
    home = data / PICTURE_SEARCH
    if not presence.exists(data):
        data.mkdir(mode=0o700, parents=True, exist_ok=True)
        give_back(data, data.absolute().parent.stat())
    require_data_directory(data)
    if presence.is_symlink(home):  # root must not work where the node's user points it
        raise InstallFailed(f"{home} is a link; to use another disk, mount it there")
    home.mkdir(mode=0o700, exist_ok=True)
    sync_directory(data)
    with ExitStack() as stack:
        lock = os.open(home, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
        stack.callback(os.close, lock)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InstallFailed(f"another command is changing {home}; wait until it ends") from None
        work = home / UNFINISHED
        _require_only(home, (UNFINISHED, model_folder(data).name))
        _require_only(model_folder(data), MODEL_FILES)
        _require_only(work, (DOWNLOAD, CONVERTED, REPLACED, *MODEL_FILES))
        _delete(work)
        stack.callback(_delete, work)
        give_back(home, data.stat())
        yield work


def _require_only(folder: Path, names: tuple[str, ...]) -> None:
    """Refuse a folder with the operator's own files, which would be deleted or change their owner."""
    for path in contents(folder) if presence.is_dir(folder) and not presence.is_symlink(folder) else ():
        if path.name not in names:
            raise InstallFailed(f"{path} is not part of an installed model; move it elsewhere")


def _delete(folder: Path) -> None:
    if presence.is_dir(folder) and not presence.is_symlink(folder):
        shutil.rmtree(folder)
    else:
        folder.unlink(missing_ok=True)


def _is_intact(data: Path, release: Release) -> bool:
    manifest = installed_model(data)
    if manifest is None or manifest.revision != release.revision:
        return False
    return has_files(data, manifest.digests.items())


def _require_space(data: Path, needed_bytes: int, reserve_bytes: int) -> None:
    folder = data / PICTURE_SEARCH
    free_bytes = measure(folder).free_bytes
    if free_bytes < needed_bytes + reserve_bytes:
        advice = (
            ", or `remove` the damaged or outdated model first" if presence.exists(model_folder(data)) else ""
        )
        raise InstallFailed(
            f"the disk of {folder} has {mib(free_bytes)} free, but the installation needs "
            f"{mib(needed_bytes)}, and the node a reserve of {mib(reserve_bytes)}; free some space{advice}"
        )


def _snapshot_in(folder: Path, release: Release) -> Path:
    """Return the folder with the release's files. `hf download` nests it in a cache."""
    parts = ("hub", f"models--{release.repository.replace('/', '--')}", "snapshots", release.revision)
    nested = (folder.joinpath(*parts[depth:]) for depth in range(len(parts)))
    return next(filter(presence.is_dir, nested), folder)


def _verify(path: Path, file: SourceFile, release: Release, advance: Advance) -> None:
    if not presence.is_file(path):
        fault = "is missing"
    elif (size := path.stat().st_size) <= POINTER_BYTES_MAX and b"git-lfs" in path.read_bytes():
        fault = "is only a pointer of Git LFS"
    elif size != file.size:
        fault = f"has {size:,} bytes instead of {file.size:,}"
    elif sha256_of(path, advance) != file.sha256:
        fault = "has the wrong checksum"
    else:
        return
    raise InstallFailed(
        f"{path} {fault}; get the file from {release.repository}, revision {release.revision}"
    )


def _convert_and_check(source: Path, into: Path, release: Release, begin: BeginStep) -> None:
    # These need the optional packages, and `remove` must work without them.
    from node.features.picture_search.model.conversion import convert
    from node.features.picture_search.model.reference import COSINE_MIN, least_cosine

    convert(source, into, begin("converting", release.source_bytes))
    begin("checking the results", 0)
    cosine = least_cosine(into, release.reference)
    if not cosine >= COSINE_MIN:  # also for NaN
        raise InstallFailed(
            f"the model gives wrong results on this machine (cosine {cosine:.4f}, at least {COSINE_MIN} "
            "expected); use the version of onnxruntime in requirements.lock, or another processor"
        )


def _write_manifest(folder: Path, release: Release) -> None:
    """Sync the folder's files, and add their manifest."""
    digests = {}
    for path in contents(folder):
        with path.open("rb") as file:
            os.fsync(file.fileno())
        digests[path.name] = sha256_of(path)
    manifest = Manifest(FORMAT, release.repository, release.revision, digests)
    write_durably(folder / MANIFEST, msgspec.json.encode(manifest))
