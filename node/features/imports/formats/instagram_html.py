"""Instagram's "Download your information" in HTML, which many people have because it is the default; pure.

Each post is a box with its caption, its files, and a date such as "Nov 20, 2026 10:00 pm". The date is in the
person's language, without a time zone: it is read as UTC. Other importers find the same parts by the same
names of classes, in archives from 2020 on.
"""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Any, Final

from node.features.imports.formats.activity_streams import plain_text, with_servers
from node.features.imports.formats.instagram import (
    NOT_ON_PROFILE,
    SITE,
    SOURCE,
    identity_in_html,
    is_privacy,
    month_in,
    says_private,
)
from node.features.imports.formats.planned import (
    UNREADABLE,
    Planned,
    PlannedFile,
    SkippedItem,
    name_of,
    post,
    settings,
    texts,
)

BOX: Final = '<div class="pam '  # with which each post begins
MEDIA: Final = re.compile(r'(?:src|href)="(?:\.\./)*(media/[^"<>]{1,300})"')
CAPTION: Final = re.compile(r'class="_3-95 _2pim[^"<>]{0,100}">')
DATE: Final = re.compile(r'class="_3-94[^"<>]{0,100}">([^<>]{1,60})<')
PARTS_OF_DATE: Final = re.compile(r"(\S+)\s+(\d{1,2}),?\s+(\d{4}),?\s+(\d{1,2}):(\d{2})(?::\d{2})?\s*(.*)")
CELL: Final = re.compile(r">([^<>]+)(?=<)")
ROW_MAX: Final = 2000  # characters of a row of the profile that are read
OTHER_FILES: Final = (".srt", ".json", ".html")
AFTERNOON: Final = frozenset({"pm", "nachm", "오후", "午後", "下午", "μμ", "em"})  # without dots and spaces
# The beginnings of months in English, German, French, Spanish, Italian, Dutch and Portuguese. If a language
# has others, the folder of the file names the month.
MONTHS: Final = {
    name: number
    for number, names in enumerate(
        (
            "jan ene gen", "feb fev fév", "mar mär mrt maa", "apr abr avr", "may mai mei mag", "jun giu",
            "jul lug", "aug ago aoû", "sep set", "oct okt ott out", "nov", "dec dez dic déc",
        ),
        1,
    )
    for name in names.split()
}  # fmt: skip


def privacy(_document: str, items: list[Any]) -> Iterator[Planned]:
    """Yield that the account is private, if one of these rows of the profile's table says so."""
    return settings(private=any(says_private(*_line(row)) for row in texts(items)))


def states_privacy(item: Any) -> bool:
    return isinstance(item, str) and is_privacy(*_line(item))


def _line(row: str) -> tuple[str, str]:
    """Return the label and the value in a row of the profile's table."""
    cells = [text for text in CELL.findall(row[:ROW_MAX].partition("</tr")[0] + "<") if text.strip()]
    return (plain_text(cells[0]), plain_text(cells[1])) if len(cells) > 1 else ("", "")


def posts(document: str, items: list[Any]) -> Iterator[Planned]:
    hidden = document.rpartition("/")[2].startswith(NOT_ON_PROFILE)
    for box in texts(items):
        paths = [path for path in dict.fromkeys(MEDIA.findall(box)) if not path.endswith(OTHER_FILES)]
        if not paths:
            continue  # a box without a post
        files = [PlannedFile(path) for path in paths]
        date = DATE.search(box)
        if date is None:
            yield SkippedItem(name_of(_caption(box), files), UNREADABLE)
            continue
        yield from post(
            SOURCE, identity_in_html(paths[0]), 1000 * _seconds(date[1], paths[0]), files,
            with_servers(_caption(box), SITE), draft=hidden, has_own_files=True, needs_privacy_of=SOURCE,
        )  # fmt: skip


def _caption(box: str) -> str:
    start = CAPTION.search(box)
    if start is None:
        return ""
    ends = [at for tag in ("</h2", "</div") if (at := box.find(tag, start.end())) >= 0]
    return plain_text(box[start.end() : min(ends, default=len(box))])


def _seconds(date: str, path: str) -> int:
    """Return the time of a post; the month in the path of its first file if the date cannot be read."""
    folder = month_in(path)
    parts = PARTS_OF_DATE.fullmatch(date.strip())
    if parts is None:
        return folder
    name, day, year, hour, minute, half = parts.groups()
    digits = re.match(r"\d{1,2}", name)
    month = int(digits[0]) if digits else MONTHS.get(name[:3].casefold(), 0)
    if not month and folder:
        month = datetime.fromtimestamp(folder, UTC).month
    if half:
        is_afternoon = re.sub(r"[.\s]", "", half).casefold() in AFTERNOON
        hour = int(hour) % 12 + (12 if is_afternoon else 0)
    try:
        return int(datetime(int(year), month, int(day), int(hour), int(minute), tzinfo=UTC).timestamp())
    except ValueError:
        return folder
