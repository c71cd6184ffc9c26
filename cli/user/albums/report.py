"""The outcome of an import or a download of albums, with each file that was left out."""

from collections import Counter
from pathlib import Path
from typing import Any, Final, NamedTuple

import click

from cli.client.output import print_json, printable

REASONS: Final = {
    "ignored": "a hidden file, a sidecar, or a file of a system or a program",
    "ignored_folder": "a hidden folder, or one with thumbnails or the files of a system",
    "sidecar": "a sidecar; its photo gets its caption, keywords and date",
    "other": "neither a photo nor a video",
    "link": "a link that leads out of the tree",
    "folder_link": "a link to another folder of the tree",
    "raw": "the raw file of a JPEG or HEIC",
    "raw_imported": "an earlier import has added its raw file; --again adds both",
    "live": "the clip of a Live Photo",
    "duplicate": "its album has the same file under another name",
    "in_trash": "it is in your trash; restore it, or use --again",
    "removed": "it was removed or replaced after an earlier import; --again brings it back",
    "album_gone": "its album was trashed, deleted or handed over; restore it, or use --again",
    "wider": "more people may see its album than --audience says; --yes adds it anyway",
    "not_offered": "its author offers no download",
}
FAILED: Final = "failed"


class LeftOut(NamedTuple):
    reason: str  # a key of REASONS, or FAILED
    detail: str


class Report:
    """Threads may share it, if they count under a lock."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.counts = Counter[str]()
        self.left_out: dict[Path, LeftOut] = {}

    def skip(self, path: Path, reason: str) -> None:
        self.left_out[path] = LeftOut(reason, REASONS[reason])

    def fail(self, path: Path, cause: str | OSError) -> None:
        self.left_out[path] = LeftOut(
            FAILED, cause if isinstance(cause, str) else cause.strerror or str(cause)
        )

    def count(self, reason: str) -> int:
        return sum(left.reason == reason for left in self.left_out.values())

    def show(self, fields: dict[str, Any], as_json: bool) -> None:
        """Print the files that were left out. Failures come last, where people see them."""
        entries = sorted(self.left_out.items(), key=lambda entry: (entry[1].reason == FAILED, *entry[::-1]))
        named = [(self._name(path), left) for path, left in entries]
        if as_json:
            left_out = [{"path": name, **left._asdict()} for name, left in named]
            return print_json({**fields, "left_out": left_out})
        for name, left in named:
            click.echo(printable(f"{'failed' if left.reason == FAILED else 'skipped'} {name}: {left.detail}"))

    def _name(self, path: Path) -> str:
        return str(path.relative_to(self.root)).encode(errors="backslashreplace").decode()
