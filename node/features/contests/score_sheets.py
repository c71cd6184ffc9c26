"""Writes score sheets and results as CSV, and reads score sheets as spreadsheets save them; pure.

A line names its entry by number. Its title only proves that the sheet has this contest's present numbering.
Its version is a digest of the mark and the comment at the download, and a digit that says which of the mark,
the comment and the hold were set. So an import can tell if the site's are newer, or were cleared.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Final, NamedTuple
from unicodedata import normalize

from blake3 import blake3

from node.features.booking.guest_list import Form, plain, usual_form, write_guest_list
from node.features.contests.entry_views import NamedEntry, ResultGap
from node.features.contests.marking_commands import MarkChange, scale_halves
from node.features.contests.marking_views import MarkedEntry, MarkSheet
from node.features.contests.rows import ENTRIES_MAX, NOTE_MAX, TITLE_MAX
from node.features.sign_up.lists.decoding import decode_table
from node.features.sign_up.lists.errors import NotAList
from node.runtime.csv_rows import OpenQuote, Row, read_rows
from node.runtime.text_encodings import UnknownEncoding, read_text
from node.web.i18n import Words

ROWS_MAX: Final = 2 * ENTRIES_MAX  # with room for notes between the entries
# What people call the columns, folded. Our own headings are the texts `contests_sheet_<column>`.
HEADINGS: Final = {
    "number": "# no nr num entrynumber entryno imagenumber bildnummer bildnr startnummer",
    "title": "imagetitle bildtitel",
    "mark": "marks score points punkte punktzahl bewertung notes notas puntos puntuacion",
    "comment": "comments critique kommentare commentaires comentarios",
    # These are the comments, unless another column has them.
    "remarks": "remarks bemerkung bemerkungen anmerkung remarque remarques observations observaciones",
    "held": "hold held holdback zuruckstellen",
    "judge": "juror jurorin",
}
# The mark in French and Spanish. Next to another column of marks, they head somebody's own notes.
NOTE_HEADINGS: Final = frozenset({"note", "notes", "nota", "notas"})
TRUE: Final = ("true", "wahr", "vrai", "verdadero")  # as spreadsheets write it
FALSE: Final = ("false", "falsch", "faux", "falso")
HELD: Final = dict.fromkeys(("x", "h", "1", "y", "yes", "j", "ja", "oui", "sí", "si", "✓", "✔", *TRUE), True)
RELEASED: Final = dict.fromkeys(("0", "n", "no", "nein", "non", *FALSE), False)
_NUMBER: Final = re.compile(r"['#]?(\d{1,5}|1[.,'\s]\d{3})(?:[.,]0{0,2})?")
_MARK: Final = re.compile(
    r"'?\+?(?=[\d½]|[.,]5)(\d{0,3})(?:([.,]50*|\s*½|\s+1/2)|[.,]0*)?(?:\s*/\s*(\d{1,3}))?"
)
_GUARD: Final = re.compile("""((?:^|[,;|])[\\s"']*)'(?=[=+@\uff1d\uff0b\uff0d\uff20-])""")  # of `plain`
VERSION_BYTES: Final = 6
_VERSION: Final = re.compile(f"v[0-9a-f]{{{2 * VERSION_BYTES}}}[1-7]")  # spreadsheets keep it as text
_VALUE_WORD: Final = re.compile(
    r"(jan|feb|m[aä]r|mrz|apr|ma[iy]|ju[nl]|aug|sep|o[ck]t|nov|de[cz]).{0,6}|[ap]m|[et]"
    r"|févr|avr|juin|juil|août|déc|ene|abr|ago|dic"
)


# --- writing -------------------------------------------------------------------------------------------
def write_score_sheet(sheet: MarkSheet, entries: Sequence[MarkedEntry], t: Words, form: Form) -> bytes:
    """The sheets of a panel name their judge, so that none is imported for another one."""
    panel = sheet.access.contest.judges
    names = [judge.name for judge in panel if judge.id == sheet.marker and len(panel) > 1]
    has_versions = any(map(version_of, entries))
    lines = [
        (str(entry.number), entry.title, entry.class_name, _decimal(entry.mark, t, form), entry.comment,
         "x" * entry.held, *names, *[version_of(entry)] * has_versions)
        for entry in entries
    ]  # fmt: skip
    optional = ["judge"] * len(names) + ["version"] * has_versions
    return _table(["number", "title", "class", "mark", "comment", "held", *optional], lines, t, form)


def version_of(entry: MarkedEntry) -> str:
    """Return "" for an entry that has nothing to replace."""
    bits = (entry.mark is not None) + 2 * bool(entry.comment) + 4 * entry.held
    digest = blake3(f"{entry.id} {entry.mark} {entry.comment}".encode()).hexdigest(VERSION_BYTES)
    return f"v{digest}{bits}" if bits else ""


def set_in_version(version: str) -> tuple[bool, bool, bool]:
    """Return whether the entry had a mark, a comment and a hold."""
    bits = int(version[-1:] or 0)
    return bool(bits & 1), bool(bits & 2), bool(bits & 4)


def write_results(entries: Iterable[NamedEntry | ResultGap], t: Words, form: Form) -> bytes:
    lines = []
    for entry in entries:
        award = "" if entry.award == "none" else t(f"contests_award_{entry.award}")
        score = _decimal(entry.score, t, form)
        if isinstance(entry, ResultGap):
            lines.append((entry.class_name, award, score, "", "", t("contests_former_member"), "", ""))
            continue
        comments = " / ".join(
            f"{comment.judge}: {comment.text}" if comment.judge else comment.text
            for comment in (entry.details.comments if entry.details else ())
        )
        names = entry.author.display_name or entry.author.username, entry.author.username
        lines.append((entry.class_name, award, score, str(entry.number), entry.title, *names, comments))
    return _table(
        ["class", "award", "score", "number", "title", "author", "username", "comment"], lines, t, form
    )


def _table(columns: Iterable[str], lines: Iterable[Sequence[str]], t: Words, form: Form) -> bytes:
    return write_guest_list([[t(f"contests_sheet_{column}") for column in columns], *lines], form)


def _decimal(points: float | None, t: Words, form: Form) -> str:
    """A spreadsheet that expects decimal commas would read 17.5 as a date."""
    has_comma = (usual_form(t.language) if form == "tab" else form) == "semicolon"
    return "" if points is None else f"{points:g}".replace(".", "," if has_comma else ".")


# --- reading -------------------------------------------------------------------------------------------
class SheetFault(Exception):
    """A fault of a line, or of the file if `line` is 0. Its text is `contests_sheet_bad_<cause>`."""

    def __init__(self, line: int, cause: str, **values: object) -> None:
        super().__init__(line, cause)
        self.line, self.cause, self.values = line, cause, values

    def text(self, t: Words) -> str:
        values = {name: str(value)[:TITLE_MAX] for name, value in self.values.items()}
        cause = t(f"contests_sheet_bad_{self.cause}", **values)
        return t("contests_sheet_line", line=self.line, cause=cause) if self.line else cause


class SheetReading(NamedTuple):
    changes: dict[int, MarkChange]  # by line
    skipped: list[int]  # the numbers of entries that no longer compete
    faults: list[SheetFault]
    versions: dict[int, str]  # by entry; empty for a line without one


def read_score_sheet(
    data: bytes, sheet: MarkSheet, entries: Iterable[MarkedEntry], languages: Sequence[Words]
) -> SheetReading:
    """The headings may be in any of the `languages`, of which the first is the sender's."""
    try:
        heading, columns, rows = _read_table(data, languages)
    except SheetFault as fault:
        return SheetReading({}, [], [fault], {})
    reading, by_number = SheetReading({}, [], [], {}), {entry.number: entry for entry in entries}
    titles, first_lines = {entry.title for entry in by_number.values()}, dict[int, int]()
    for row in rows:
        cells = dict.fromkeys(HEADINGS, "") | dict(zip(columns, row.cells, strict=False))
        is_note = not (cells["mark"] or cells["comment"] or cells["held"] or cells["number"][:1].isdecimal())
        if is_note or row.cells == heading.cells:
            continue
        try:
            number = _number(row.line, cells["number"], len(sheet.order))
            if first_lines.setdefault(number, row.line) != row.line:
                raise SheetFault(row.line, "repeated", number=number, first=first_lines[number])
            if (entry := by_number.get(number)) is None:
                reading.skipped.append(number)
                continue
            _check_cells(row, columns)
            if not _is_title(cells["title"], entry.title, titles):
                raise SheetFault(row.line, "title", number=number, title=entry.title, cell=cells["title"])
            if (change := _change(row.line, cells, sheet, entry)) != MarkChange(change.entry):
                reading.changes[row.line] = change
                reading.versions[change.entry] = next(filter(_VERSION.fullmatch, reversed(row.cells)), "")
        except SheetFault as fault:
            reading.faults.append(fault)
    if not reading.changes and not reading.faults:
        reading.faults.append(SheetFault(0, "empty"))
    return reading


def _decode(data: bytes, language: str) -> str:
    try:
        return decode_table(data).text
    except NotAList as error:
        if error.finding.code != "unknown_letters":
            raise SheetFault(0, "workbook" if error.finding.code == "is_workbook" else "file") from None
    try:
        return read_text(data, language).text
    except UnknownEncoding:
        raise SheetFault(0, "file") from None


def _read_table(data: bytes, languages: Sequence[Words]) -> tuple[Row, list[str], list[Row]]:
    """Return the row of headings, the names of its columns ("" for unknown ones), and the rows below it."""
    known = {name: column for column, names in HEADINGS.items() for name in names.split()}
    written = [column for column in HEADINGS if column != "remarks"]
    known |= {_folded(t(f"contests_sheet_{column}")): column for t in languages for column in written}
    notes = NOTE_HEADINGS - {_folded(languages[0]("contests_sheet_mark"))}

    def column_of(cell: str) -> str:
        return known.get(_heading(cell), "")

    try:
        text = _decode(data, languages[0].language)
        rows = list(islice(read_rows(text, lambda cell: bool(column_of(cell))), ROWS_MAX + 1))
    except OpenQuote as error:
        raise SheetFault(error.line, "quote") from None
    if len(rows) > ROWS_MAX:
        raise SheetFault(0, "size")
    for index, row in enumerate(rows):
        columns = [cell and column_of(cell) for cell in row.cells]
        if columns.count("mark") > 1:
            columns = ["" if _heading(cell) in notes else column_of(cell) for cell in row.cells]
        if "number" in columns and "mark" in columns:
            if any(
                {t("contests_sheet_award"), t("contests_sheet_username")} <= {*row.cells} for t in languages
            ):
                raise SheetFault(0, "results")  # their scores and comments are those of all judges
            remarks = "" if "comment" in columns else "comment"
            columns = [remarks if column == "remarks" else column for column in columns]
            for position, column in enumerate(columns):
                if column and (first := columns.index(column)) < position:
                    raise SheetFault(row.line, "columns", first=row.cells[first], cell=row.cells[position])
            return row, columns, rows[index + 1 :]
    raise SheetFault(0, "headings")


def _heading(cell: str) -> str:
    """Return "mark" for "Mark (1-20)", and "no" for "N°"."""
    return _folded(re.split(r"[(\[/]", cell[:TITLE_MAX])[0].replace("°", "o")) or cell


def _number(line: int, cell: str, highest: int) -> int:
    match = _NUMBER.fullmatch(cell)
    number = int(re.sub(r"\D", "", match[1])) if match else 0
    if not 1 <= number <= highest:
        raise SheetFault(line, "number", cell=cell)
    return number


def _check_cells(row: Row, columns: list[str]) -> None:
    """An unquoted 17,5 between commas must not become 17 with the comment "5"."""
    after, is_long = columns.index("mark") + 1, len(row.cells) > len(columns)
    is_split = row.cells[after : after + 1] == ["5"] and (is_long or columns[after])
    if any(row.cells[len(columns) :]) or (is_split and columns[after] not in ("number", "title")):
        raise SheetFault(row.line, "cells")


def _change(line: int, cells: Mapping[str, str], sheet: MarkSheet, entry: MarkedEntry) -> MarkChange:
    """Blank cells change nothing."""
    contest, halves = sheet.access.contest, None
    named = {judge.id for judge in contest.judges if _folded(judge.name) == _folded(cells["judge"])}
    if cells["judge"] and named and sheet.marker not in named:
        raise SheetFault(line, "judge", cell=cells["judge"])
    if cell := cells["mark"]:
        terms, match = contest.terms, _MARK.fullmatch(cell)
        if match and int(match[3] or terms.mark_max) == terms.mark_max:
            halves = 2 * int(match[1] or 0) + bool(match[2])
        if halves not in scale_halves(terms):
            cause = "half_mark" if terms.half_marks else "mark"
            raise SheetFault(line, cause, cell=cell, lowest=terms.mark_min, highest=terms.mark_max)
    held = (HELD | RELEASED).get(cells["held"].casefold())
    if cells["held"] and held is None:
        raise SheetFault(line, "held", cell=cells["held"])
    comment = _unguarded(cells["comment"])
    if len(comment) > NOTE_MAX:
        raise SheetFault(line, "comment", limit=NOTE_MAX)
    is_edited = comment and comment != _unguarded(plain(entry.comment))  # our sheets have it in one line
    return MarkChange(int(entry.id), halves=halves, comment=comment if is_edited else None, held=held)


def _unguarded(cell: str) -> str:
    return _GUARD.sub(r"\1", cell)


def _folded(text: str) -> str:
    return "".join(filter(str.isalnum, normalize("NFKD", text).casefold()))


def _is_title(cell: str, title: str, titles: set[str]) -> bool:
    """Return whether a spreadsheet can have made the cell of this title. `titles` are all entries'."""
    if not cell or cell in titles:
        return cell in ("", title)
    if _folded(cell) == _folded(title) or (_is_value(title) and _is_value(cell)):
        return True
    if title[0] in "=+-@" and (cell.startswith(("#", "Err:")) or _is_value(cell)):  # it lost our apostrophe
        return True
    # An older encoding replaces each character that it lacks, and an emoji with up to two question marks.
    written = plain(title)
    return any(
        len(cell) == len(signs)
        and all(
            old == new or (new.isascii() and not old.isascii()) for old, new in zip(signs, cell, strict=True)
        )
        for signs in (written, re.sub("[^\0-\uffff]", "??", written))
    )


def _is_value(text: str) -> bool:
    """Return whether the text looks like a number, a date, a time or a truth value."""
    words = re.findall(r"[^\W\d_]+", text.casefold())
    return text.casefold() in TRUE + FALSE or (
        any(map(str.isdecimal, text)) and all(map(_VALUE_WORD.fullmatch, words))
    )
