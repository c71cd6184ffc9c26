"""Saves an album and those in it as folders. A repetition adds what is missing, and overwrites nothing."""

import re
from collections.abc import Iterator
from email.message import Message
from itertools import count
from pathlib import Path
from typing import Any, Final, NamedTuple

from cli.client.admin_client import failure
from cli.client.api_client import ApiClient
from cli.client.output import UNREACHABLE, Failure, ProgressBar
from cli.client.retries import resuming
from cli.user.albums.folder_plan import pages
from cli.user.albums.folder_scan import blob_name
from cli.user.albums.report import Report
from cli.user.albums.time_left import TimeLeft
from cli.user.export import download
from node.runtime.text_input import without_middle
from storage import presence

NAME_BYTES_MAX: Final = 235  # File systems allow 255; the rest is for a number and for ".part".
LIMIT: Final = 100  # items in a page of the API
UNSAFE: Final = re.compile(r'[<>:"/\\|?*\x00-\x1f]')  # as on Windows, because disks move between systems
NO_BAR: Final = ProgressBar(lambda _what, _done, _total: None)


class Listed(NamedTuple):
    album_id: str
    folder: Path
    photos: list[dict[str, Any]]


def safe_name(text: str) -> str:
    name = without_middle(UNSAFE.sub("_", text), NAME_BYTES_MAX, lambda part: len(part.encode()))
    return name if name.strip(". ") else "_"


def list_tree(api: ApiClient, album: dict[str, Any], folder: Path, bar: ProgressBar) -> Iterator[Listed]:
    """Folders that an import has split or flattened get their old form."""
    bar.update(f"listing {folder.name}", 0, 0)
    photos = pages(api, f"/v1/albums/{album['id']}/photos", "photos", limit=LIMIT)
    yield Listed(album["id"], folder, [photo for photo in photos if photo["state"] != "hidden"])
    if "parent_id" not in album:  # The site is older than albums in albums.
        return
    taken = set[str]()
    children = pages(api, f"/v1/albums/{album['id']}/albums", "albums", limit=LIMIT)
    for child in sorted(children, key=lambda each: int(each["id"])):  # so that each keeps its name
        path = "/".join(map(safe_name, child["title"].split(" / ")))
        name = next(name for name in _names(path, "") if name.casefold() not in taken)
        taken.add(name.casefold())
        is_part = re.fullmatch(rf"{re.escape(album['title'])} \(\d+\)", child["title"])
        yield from list_tree(api, child, folder if is_part else folder / name, bar)


def _names(stem: str, suffix: str) -> Iterator[str]:
    yield stem + suffix
    yield from (f"{stem} ({number}){suffix}" for number in count(2))


def save_tree(api: ApiClient, albums: list[Listed], report: Report, bar: ProgressBar) -> None:
    time_left = TimeLeft(bar, [0] * sum(len(album.photos) for album in albums))
    taken = {str(album.folder).casefold() for album in albums}
    for album in albums:
        try:
            album.folder.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise Failure(f"{album.folder}: {error.strerror}") from None
        for photo in album.photos:
            _save(api, album, photo, taken, report)
            time_left.advance(0)


def _save(api: ApiClient, album: Listed, photo: dict[str, Any], taken: set[str], report: Report) -> None:
    url = f"/v1/albums/{album.album_id}/photos/{photo['id']}/download"
    label = album.folder / safe_name(f"{photo['name']} (photo {photo['id']})".lstrip())
    if not photo["may_download"] and photo["state"] == "shown":
        return report.skip(label, "not_offered")
    answer = resuming(api, "HEAD", url, on_limit=lambda _: None)
    if not answer.is_success:  # Only the response to a GET says why.
        answer = resuming(api, "GET", url, headers={"Range": "bytes=0-0"})
        return report.fail(label, failure(answer.status_code, answer.content).message)
    size, is_own = int(answer.headers["Content-Length"]), (photo["user"] or {}).get("id") == api.user_id
    original = answer.headers["ETag"].strip('"') if is_own else ""
    name = Path(
        safe_name(photo["name"] if is_own and photo["name"] else _offered_name(answer, photo["name"]))
    )
    for path in (album.folder / each for each in _names(name.stem, name.suffix)):
        is_missing = not (presence.exists(path) or presence.is_symlink(path))
        if str(path).casefold() not in taken and (is_missing or _is_same(path, size, original)):
            break
    taken.add(str(path).casefold())
    try:
        if is_missing:
            download(api.stream, url, size, path, NO_BAR)
        report.counts["saved" if is_missing else "present"] += 1
    except Failure as error:
        if error.exit_code == UNREACHABLE:
            raise
        report.fail(label, error.message)


def _offered_name(answer: Any, uploaded_name: str) -> str:
    """Others get a file of another format than was uploaded."""
    headers = Message()
    headers["Content-Disposition"] = answer.headers["Content-Disposition"]
    offered = headers.get_filename("photo")
    return uploaded_name.rpartition(".")[0] + Path(offered).suffix if "." in uploaded_name[1:] else offered


def _is_same(path: Path, size: int, original: str) -> bool:
    try:
        with path.open("rb") as file:
            return path.stat().st_size == size and (not original or blob_name(file.read) == original)
    except OSError:
        return False
