"""Finds the people in a table: the character set, the separator, the headings and the lines that count.

Nothing is guessed silently. Each line that gives no account is reported with the reason, and the result names
the character set and the meaning of each column.
"""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final
from unicodedata import normalize

import msgspec

from cluster.partition.commands import Refused
from node.features.sign_up.imported_account_commands import GROUP_MAX
from node.features.sign_up.lists import columns
from node.features.sign_up.lists.columns import Columns, columns_of
from node.features.sign_up.lists.decoding import decode_table
from node.features.sign_up.lists.errors import Finding, NotAList
from node.features.sign_up.lists.names import is_label, split_at_capitals, split_by_order, split_name
from node.features.sign_up.lists.writing import unguarded
from node.runtime.csv_rows import OpenQuote, read_rows
from node.social import validation
from node.social.feature_levels import Level
from node.social.validation import DISPLAY_NAME_MAX

BYTES_MAX: Final = 2 << 20  # of a file
PEOPLE_MAX: Final = 5000  # in a file: more than any school has
HEADING_ROWS: Final = 20  # the headings are among the first rows; titles may precede them
SAMPLE_ROWS: Final = 60  # that show whether a column has names
CELL_MAX: Final = 1000  # characters; more are a quotation mark that is not closed
FORMULA_TEXT: Final = re.compile(r'="([^"]*)"')  # how some programs keep the zeros of a number
LOST: Final = re.compile("[?\ufffd]")  # in place of letters that a program could not save
# How spreadsheets write a number again: with separators, with decimals, or without its last digits.
GROUPED: Final = re.compile(r"[0-9]{1,3}(?:([.,'’ ])[0-9]{3})(?:\1[0-9]{3})*")
WITH_DECIMALS: Final = re.compile(r"([0-9]+)[.,]0+")
ROUNDED: Final = re.compile(r"[0-9](?:[.,][0-9]+)?E\+?[0-9]+", re.IGNORECASE)
POINTS: Final = re.compile(r"[0-9]+[.,][0-9]+ ?%?")
LETTER: Final = re.compile(r"[^\W\d_]")
NAME: Final = re.compile(r"[^\d@]+")  # no date, number or address
INVISIBLE: Final = re.compile("[\u00ad\u200b\u200e\u200f\u2028-\u202e\u2060\ufeff]")
# People and formulas write these in place of an empty cell, such as "-", "#NV" and "#REF!".
PLACEHOLDER: Final = re.compile(
    r"[\W_]+|0|#(?:nv|n/[a-z]|\S+[!?])|(?:err|fehler): ?\d+|[nk][./] ?[anv]\.?"
    r"|null|nan|none|no|unknown|tbd|keine?|nein|ohne|unbekannt",
    re.IGNORECASE,
)
LINES_NAMED_MAX: Final = 20  # in one finding; most of a school may be in no choir


class Person(msgspec.Struct, frozen=True):
    line: int
    first: str
    last: str
    display_name: str
    username: str  # empty if the list has none
    group: str
    identity: str  # what the same person has in the next list
    other_identities: tuple[str, ...] = ()  # what earlier lists may have had, with other columns
    member_groups: tuple[str, ...] = ()  # from the column that the admin has chosen
    other_names: tuple[tuple[str, str], ...] = ()  # first and last, as an earlier import may have read them


class PeopleList(msgspec.Struct, frozen=True):
    text: str
    encoding: str
    headings: tuple[tuple[str, str], ...]  # each with its meaning; empty for columns that are not used
    people: tuple[Person, ...]
    findings: tuple[Finding, ...]  # in the order of the lines


class _Row(msgspec.Struct, frozen=True):
    line: int
    cells: list[str]  # without empty ones at the end
    width: int  # with them
    wrapped: dict[int, str] = {}  # the cells that have several lines, with commas between these


def read_people(data: bytes, group_column: str = "") -> PeopleList:
    """`group_column` is the heading of the columns with `member_groups`. Raises NotAList."""
    reading = decode_table(data)
    text = reading.text.replace("\r\n", "\n").replace("\r", "\n")
    if not text.strip():
        raise NotAList("empty")
    rows = list(_rows(text))
    layout, at = _find_headings(rows)
    if not layout.has_people:
        start = rows[0] if rows else _Row(1, [], 0)
        raise NotAList("no_headings", start.line, found=", ".join(filter(None, start.cells))[:100])
    people: list[Person] = []
    findings: list[Finding] = []
    if reading.doubt:
        word, other = reading.doubt
        line = text.count("\n", 0, max(0, text.find(word))) + 1
        findings.append(Finding(line, "doubtful_letters", {"name": word, "other": other}))
    chosen = _columns_named(rows[at], group_column) if group_column else []
    grouped = layout.with_groups(chosen)
    findings += _check_whole_names(rows[at], rows[at + 1 : at + SAMPLE_ROWS], grouped)
    if columns.GROUP not in layout.meanings:  # Otherwise, namesakes keep the identities of earlier imports.
        layout = grouped
    meanings = (layout.spares.get(number, meaning) for number, meaning in enumerate(layout.meanings))
    headings = tuple(zip(rows[at].cells, meanings, strict=True))
    has_capitals = _has_capitals(rows[at + 1 : at + SAMPLE_ROWS], layout)
    for row in rows[at + 1 :]:
        if row.cells == rows[at].cells:
            continue  # the headings again, after a page break
        parsed = _person(row, layout, rows[at].width, has_capitals=has_capitals)
        if isinstance(parsed, Person):
            people.append(msgspec.structs.replace(parsed, member_groups=_group_names(row, chosen)))
            if LOST.search(parsed.display_name):
                findings.append(Finding(parsed.line, "lost_letters", {"name": parsed.display_name}))
            if ROUNDED.fullmatch(number := layout.cell(row.cells, columns.ID)):
                findings.append(
                    Finding(parsed.line, "lost_digits", {"name": parsed.display_name, "number": number})
                )
        else:
            findings.append(parsed)
    if len(people) > PEOPLE_MAX:
        raise NotAList("too_many", people[PEOPLE_MAX].line, count=str(PEOPLE_MAX))
    people, doubles = _distinct(people)
    if chosen:
        findings += _check_groups(people)
    if not people and not findings:
        raise NotAList("nobody")
    return PeopleList(
        reading.text, reading.encoding, headings, tuple(people),
        tuple(sorted((*findings, *doubles), key=lambda finding: finding.line)),
    )  # fmt: skip


# --- rows ------------------------------------------------------------------------------------------------
def _rows(text: str) -> Iterator[_Row]:
    """Yield the rows that are not empty. Raises NotAList for a quotation mark that is not closed."""
    try:
        for line, cells in read_rows(text, _is_heading):
            if any(len(cell) > CELL_MAX for cell in cells):
                raise OpenQuote(line)
            clean = [_clean(cell) for cell in cells]
            while clean and not clean[-1]:
                clean.pop()
            if clean:
                wrapped = {
                    at: ", ".join(filter(None, map(_clean, cell.splitlines())))
                    for at, cell in enumerate(cells)
                    if len(cell.splitlines()) > 1
                }
                yield _Row(line, clean, len(cells), wrapped)
    except OpenQuote as error:
        raise NotAList("open_quote", error.line) from None


def _is_heading(cell: str) -> bool:
    return bool(cell) and len(cell) <= CELL_MAX and columns_of([_clean(cell)]).known > 0


def _clean(cell: str) -> str:
    if quoted := FORMULA_TEXT.fullmatch(cell.strip()):
        cell = quoted[1]
    return unguarded(" ".join(INVISIBLE.sub("", normalize("NFC", cell)).split()))


def _find_headings(rows: Sequence[_Row]) -> tuple[Columns, int]:
    """Return the columns, and the row that names most of them."""
    candidates = [(columns_of(row.cells), at) for at, row in enumerate(rows[:HEADING_ROWS])]
    with_people = [candidate for candidate in candidates if candidate[0].has_people]
    return max(
        with_people, key=lambda candidate: (candidate[0].known, -candidate[1]), default=(Columns(()), 0)
    )


def _columns_named(headings: _Row, heading: str) -> list[int]:
    """Raises NotAList if no column has this heading."""
    chosen = _clean(heading).casefold()
    numbers = [number for number, cell in enumerate(headings.cells) if cell and cell.casefold() == chosen]
    if not numbers:
        found = ", ".join(filter(None, headings.cells))[:200]
        raise NotAList("no_such_column", headings.line, name=heading[:60], found=found)
    return numbers


def _group_names(row: _Row, chosen: list[int]) -> tuple[str, ...]:
    cells = (row.wrapped.get(at, cell) for at, cell in enumerate(row.cells) if at in chosen)
    return tuple(cell for cell in cells if cell and not PLACEHOLDER.fullmatch(cell))


def _check_groups(people: list[Person]) -> Iterator[Finding]:
    """Report people without a group, and namesakes who may be one person with two groups."""
    if lines := [person.line for person in people if not person.member_groups]:
        named = ", ".join(map(str, lines[:LINES_NAMED_MAX])) + (", …" if lines[LINES_NAMED_MAX:] else "")
        yield Finding(lines[0], "without_group", {"count": str(len(lines)), "lines": named})
    first_lines: dict[str, int] = {}
    for person in people:
        line = first_lines.setdefault(person.display_name.casefold(), person.line)
        if line != person.line and is_only_a_name(person.identity):
            yield Finding(person.line, "two_people", {"name": person.display_name, "line": str(line)})


# --- people ----------------------------------------------------------------------------------------------
def _check_whole_names(headings: _Row, rows: Sequence[_Row], layout: Columns) -> list[Finding]:
    """Warn if an unknown column may have the other half of the names. Raises NotAList if usernames would be
    made of one half."""
    unknown = [
        heading
        for at, (heading, meaning) in enumerate(zip(headings.cells, layout.meanings, strict=True))
        if heading
        and not meaning
        and any(NAME.fullmatch(cell) for row in rows for cell in row.cells[at : at + 1])
    ]
    if not unknown or layout.has_full_names:
        return []
    names = ", ".join(unknown)[:100]
    if layout.has_half_names and columns.USERNAME not in layout.meanings:
        raise NotAList("half_names", headings.line, found=names)
    full_names = [name for row in rows for name in layout.cells(row.cells, columns.FULL)]
    are_single = 2 * sum(name.isalpha() for name in full_names) > len(full_names)
    return (
        [Finding(headings.line, "half_names", {"found": names})]
        if layout.has_half_names or are_single
        else []
    )


def _person(row: _Row, layout: Columns, width: int, *, has_capitals: bool) -> Person | Finding:
    """Return the person of a row, or why it has none. `width`: cells of the row with the headings."""
    line, cells = row.line, row.cells
    if len(cells) > width:
        return Finding(line, "too_many_cells", {"cell": cells[-1][:40]}, is_skipped=True)
    first, last = layout.name(cells, columns.FIRST), layout.name(cells, columns.LAST)
    full, other_names = layout.cell(cells, columns.FULL), list[tuple[str, str]]()
    username = layout.cell(cells, columns.USERNAME).removeprefix("#")  # as Brightspace marks them
    email = layout.cell(cells, columns.EMAIL)
    if "@" in username:  # as other services name their users
        email, username = email or username, ""
    written = f"{first} {last}" if first and last else full or first or last
    if _is_no_person(written, cells, layout):
        return Finding(line, "no_person", {"name": written[:40]}, is_skipped=True)
    if full and not (first and last):
        if (first or last) and not re.search("[ ,]", full) and full.casefold() != (first or last).casefold():
            first, last = first or full, last or full  # "Name" has the half that is missing.
        else:
            first, last = split_name(full, layout.family_words, has_capitals=has_capitals)
        readings = dict.fromkeys((split_by_order(full, layout.family_words), (full, "")))
        other_names = [names for names in readings if names != (first, last)]
    elif not (first or last or username) or (layout.has_full_names and bool(first) != bool(last)):
        return Finding(line, "no_name", {"found": (first or last)[:40]}, is_skipped=True)
    name = " ".join(filter(None, (first, last))) or username
    if not username and (not LETTER.search(name) or (layout.known > 1 and _is_remark(cells))):
        return Finding(line, "no_name", {"found": name[:40]}, is_skipped=True)
    if len(name) > DISPLAY_NAME_MAX or validation.has_control(name):
        return Finding(line, "long_name", {"name": name[:40]}, is_skipped=True)
    if username:
        try:
            validation.check_new_username(username, Level.SITE)
        except Refused:
            return Finding(line, "bad_username", {"name": username[:40]}, is_skipped=True)
    group = ", ".join(dict.fromkeys(layout.cells(cells, columns.GROUP)))[:GROUP_MAX]
    number = layout.cell(cells, columns.ID)
    identity, *others = dict.fromkeys(
        text
        for reading in (name, *(" ".join(names).strip() for names in other_names))
        for text in _identities(number, username, email, reading, group)
    )
    return Person(line, first, last, name, username, group, identity, tuple(others), (), tuple(other_names))


def _identities(number: str, username: str, email: str, name: str, group: str) -> list[str]:
    """Return the identities of a person, the most exact one first. The next list may have other columns."""
    identities = name_identities(name, group)
    if email:  # brothers and sisters may share the address of their parents
        identities.insert(0, f"{columns.EMAIL}:{email.casefold()}\n{_words(name)}")
    if username:
        identities.insert(0, f"{columns.USERNAME}:{username.casefold()}")
    if number and not ROUNDED.fullmatch(number):  # many people may have the same rounded one
        identities[:0] = (
            f"{columns.ID}:{spelling.casefold()}" for spelling in (_same_number(number), number)
        )
    return list(dict.fromkeys(identities))


def name_identities(name: str, group: str) -> list[str]:
    by_name = f"{columns.FULL}:{_words(name)}"
    return [by_name, f"{by_name}\n{group}"]


def _words(name: str) -> str:
    return " ".join(re.findall(r"\w+", name)).casefold()  # programs change the apostrophe of O'Neil


def is_only_a_name(identity: str) -> bool:
    return identity.startswith(f"{columns.FULL}:")


def _has_capitals(rows: Sequence[_Row], layout: Columns) -> bool:
    """Return whether most whole names have a family name in capitals."""
    full_names = [name for row in rows for name in layout.cells(row.cells, columns.FULL)]
    return 2 * sum(bool(split_at_capitals(name)) for name in full_names) > len(full_names)


def _is_remark(cells: Sequence[str]) -> bool:
    """Return whether a row is a line such as "As of 1.9." or "# Choir" below or between the people."""
    filled = [cell for cell in cells if cell]
    return len(filled) == 1 and (filled[0][0] == "#" or any(letter.isdigit() for letter in filled[0]))


def _is_no_person(name: str, cells: Sequence[str], layout: Columns) -> bool:
    """Return whether a row has a program's label, or points without the number and the group of a person."""
    if is_label(name):
        return True
    meanings = (columns.ID, columns.GROUP, columns.USERNAME, columns.EMAIL)
    if not name or not {columns.ID, columns.GROUP} <= set(layout.meanings):
        return False
    return any(map(POINTS.fullmatch, cells)) and not any(layout.cell(cells, meaning) for meaning in meanings)


def _same_number(text: str) -> str:
    """Return a number in one spelling, whatever a spreadsheet made of it: 0042, 42.0 and 42 are the same."""
    plain = normalize("NFKC", text).removeprefix("#")
    if GROUPED.fullmatch(plain):
        plain = re.sub("[^0-9]", "", plain)
    elif decimal := WITH_DECIMALS.fullmatch(plain):
        plain = decimal[1]
    return (plain.lstrip("0") or "0") if plain.isascii() and plain.isdecimal() else text


def _distinct(people: list[Person]) -> tuple[list[Person], list[Finding]]:
    """Leave out lines that repeat a person. People who only share their name are told apart by their groups,
    and a family that shares a number by its names."""
    groups: dict[str, set[str]] = {}
    names = Counter(person.display_name.casefold() for person in people)
    for one in people:
        groups.setdefault(one.identity, set()).add(one.group)
    kept: dict[tuple[str, str], Person] = {}
    usernames: set[str] = set()
    findings: list[Finding] = []
    for one in people:
        if is_only_a_name(one.identity) and len(groups[one.identity]) > 1:
            one = msgspec.structs.replace(one, identity=f"{one.identity}\n{one.group}")
        if names[one.display_name.casefold()] > 1:  # a name alone would mix them up
            by_id = tuple(other for other in one.other_identities if other.startswith(f"{columns.ID}:"))
            one = msgspec.structs.replace(one, other_identities=by_id)
        key = one.identity, one.display_name.casefold() if one.identity.startswith(f"{columns.ID}:") else ""
        if (before := kept.setdefault(key, one)) is not one:
            further = tuple(name for name in one.member_groups if name not in before.member_groups)
            if further and not is_only_a_name(one.identity) and one.display_name == before.display_name:
                kept[key] = msgspec.structs.replace(before, member_groups=before.member_groups + further)
                continue  # the list has a line for each group of a person
            values = {"name": one.display_name, "line": str(before.line)}
            findings.append(Finding(one.line, "repeated", values, is_skipped=True))
        elif one.username and validation.folded(one.username) in usernames:
            del kept[key]
            findings.append(Finding(one.line, "name_taken", {"name": one.username}, is_skipped=True))
        usernames.add(validation.folded(one.username))
    return list(kept.values()), findings
