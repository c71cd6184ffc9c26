"""The contents of a contest's ZIP files."""

import re
from collections import Counter
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Final
from unicodedata import normalize

from blake3 import blake3

from node.features.archives.album_downloads import safe_name
from node.features.archives.bundle import BundledFile
from node.features.archives.downloads import bundled_blob
from node.features.booking.guest_list import Form
from node.features.contests.access import ContestAccess
from node.features.contests.entry_views import named_entries
from node.features.contests.marking_views import MarkSheet
from node.features.contests.photo_files import contest_blob
from node.features.contests.score_sheets import write_score_sheet
from node.features.contests.sheet_imports import whole_sheet
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.web.i18n import Words
from node.web.rendering import Pages
from storage.rows import Reader

FILE_TIME: Final = datetime(2000, 1, 1, tzinfo=UTC)  # of all files, because upload times identify authors
PART_BYTES_MAX: Final = 120  # of a title or a name in a path; Windows allows 260 characters in all
SLIDESHOW_ASSETS: Final = ("contest_projection.css", "contest_slideshow.js")
_DEVICE: Final = re.compile(r"(?i)^(?=(con|prn|aux|nul|com\d|lpt\d) *(\.|$))")  # names that Windows reserves


async def night_files(
    node: Node, pages: Pages, access: ContestAccess, t: Words, form: Form
) -> list[BundledFile]:
    """Organisers get the score sheet of each judge, and a judge only their own."""
    sheet, entries = await whole_sheet(node, access)
    digits = max(len(str(len(sheet.order))), 3)
    photos = {f"photos/{entry.number:0{digits}}_{_part(entry.title)}.jpg": entry for entry in entries}
    slideshow = pages.environment.get_template("contest_slideshow.html")
    texts = {
        "slideshow.html": slideshow.render(t=t, theme=access.contest.terms.theme, photos=photos).encode()
    }
    texts |= {f"slideshow/{name}": pages.assets[name].plain for name in SLIDESHOW_ASSETS}
    if access.is_organiser and len(access.contest.judges) > 1:
        for position, judge in enumerate(access.contest.judges, 1):
            table = write_score_sheet(*await whole_sheet(node, access, judge.id), t, form)
            texts[f"score-sheet-{position}-{_part(judge.name)}.csv"] = table
    else:
        texts["score-sheet.csv"] = write_score_sheet(sheet, entries, t, form)
    files = [
        BundledFile(name, FILE_TIME, blake3(text).digest(), len(text), parts=(), head=text)
        for name, text in texts.items()
    ]
    return files + await _photo_files(node, sheet, {name: int(entry.id) for name, entry in photos.items()})


async def author_files(node: Node, access: ContestAccess) -> list[BundledFile]:
    """Return the competing photos as DiCentra imports them: `Author/01_Title.jpg`, numbered by priority."""
    sheet, _ = await whole_sheet(node, access)
    entries = await node.database.with_rows(lambda rows: named_entries(node, rows, access, sheet.entries))
    folders = {
        entry.author.username: _part(entry.author.display_name) or _part(entry.author.username)
        for entry in entries
    }
    namesakes = Counter(folder.casefold() for folder in folders.values())
    entry_ids = {}
    for entry in entries:
        assert entry.details is not None  # for organisers
        folder = folders[entry.author.username]
        if namesakes[folder.casefold()] > 1:
            folder += f" ({entry.author.username})"
        entry_ids[f"{_DEVICE.sub('_', folder)}/{entry.details.priority:02}_{_part(entry.title)}.jpg"] = int(
            entry.id
        )
    return await _photo_files(node, sheet, dict(sorted(entry_ids.items())))


def _part(text: str) -> str:
    return safe_name(normalize("NFC", text), PART_BYTES_MAX)


async def _photo_files(node: Node, sheet: MarkSheet, entry_ids: Mapping[str, int]) -> list[BundledFile]:
    """`entry_ids` are by file name. Raises Problem unavailable rather than leave a photo out."""
    digests = {
        name: await contest_blob(node, sheet.access.contest.terms, sheet.entries[entry_id].entry)
        for name, entry_id in entry_ids.items()
    }

    def read(rows: Reader) -> list[BundledFile | None]:
        return [bundled_blob(rows, name, FILE_TIME, digest) for name, digest in digests.items()]

    files = [file for file in await node.database.with_rows(read) if file]
    if len(files) < len(digests):
        raise Problem("unavailable", "a photo is not ready yet; try again", {"Retry-After": "2"})
    return files
