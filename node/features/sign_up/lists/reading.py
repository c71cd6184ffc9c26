"""Finds the people in a table: the character set, the separator, the headings and the lines that count.

Nothing is guessed silently. Each line that gives no account is reported with the reason, and the result names
the character set and the meaning of each column.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final
from unicodedata import normalize

import msgspec

from cluster.partition.commands import Refused
from node.features.sign_up.imported_account_commands import GROUP_MAX
from node.features.sign_up.lists import columns
from node.features.sign_up.lists.columns import Columns, columns_of, earlier_columns_of
from node.features.sign_up.lists.decoding import decode_table
from node.features.sign_up.lists.errors import Finding, NotAList
from node.features.sign_up.lists.names import has_capitals, is_label, split_by_order, split_name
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


class PeopleList(msgspec.Struct, frozen=True):
    text: str
    encoding: str
    headings: tuple[tuple[str, str], ...]  # each with its meaning; empty for columns that are not used
    people: tuple[Person, ...]
    findings: tuple[Finding, ...]  # in the order of the lines
    earlier_people: tuple[Person, ...] = ()  # the same lines as version 1.2 read them, unless all are alike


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
    at = _find_headings(rows)
    head = rows[at] if rows else _Row(1, [], 0)
    body = [row for row in rows[at + 1 :] if row.cells != head.cells]  # headings recur after page breaks
    layout = columns_of(head.cells, [row.cells for row in body[:SAMPLE_ROWS]])
    if not layout.has_people:
        raise NotAList("no_headings", head.line, found=", ".join(filter(None, head.cells))[:100])
    findings: list[Finding] = []
    if reading.doubt:
        word, other = reading.doubt
        line = text.count("\n", 0, max(0, text.find(word))) + 1
        findings.append(Finding(line, "doubtful_letters", {"name": word, "other": other}))
    chosen = _columns_named(head, group_column) if group_column else []
    findings += _check_whole_names(head, body[:SAMPLE_ROWS], layout.with_groups(chosen))
    layout, earlier_layout = (
        # Next to a known column of groups, namesakes keep their identities whichever column is chosen.
        known if columns.GROUP in known.meanings else known.with_groups(chosen)
        for known in (layout, earlier_columns_of(head.cells))
    )
    meanings = (layout.spares.get(number, meaning) for number, meaning in enumerate(layout.meanings))
    headings = tuple(zip(head.cells, meanings, strict=True))
    usable, ignored = _without_unusable_cells(body, layout, earlier_layout)
    parsed = list(_people(usable, layout, head.width, chosen))
    people = [one for one in parsed if isinstance(one, Person)]
    findings += (one for one in parsed if isinstance(one, Finding))
    lines = {person.line for person in people}
    findings += (finding for finding in ignored if finding.line in lines)
    if len(people) > PEOPLE_MAX:
        raise NotAList("too_many", people[PEOPLE_MAX].line, count=str(PEOPLE_MAX))
    people, earlier = _told_apart(people), _earlier_people(body, earlier_layout, head.width)
    is_alike = earlier == [msgspec.structs.replace(person, member_groups=()) for person in people]
    people, doubles = _distinct(people)
    if chosen:
        findings += _check_groups(people)
    if not people and not findings:
        raise NotAList("nobody")
    return PeopleList(
        reading.text, reading.encoding, headings, tuple(people),
        tuple(sorted((*findings, *doubles), key=lambda finding: finding.line)),
        () if is_alike else tuple(earlier),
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


def _find_headings(rows: Sequence[_Row]) -> int:
    """Return the row that names most columns; 0 if none has people. A title such as "Pupils" comes last."""
    candidates = [
        (layout.known, earlier_columns_of(row.cells).known, -at)
        for at, row in enumerate(rows[:HEADING_ROWS])
        if (layout := columns_of(row.cells)).has_people
    ]
    return -max(candidates)[-1] if candidates else 0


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


def _without_unusable_cells(
    rows: list[_Row], layout: Columns, earlier_layout: Columns
) -> tuple[list[_Row], list[Finding]]:
    """Empty the cells under further headings that identify nobody: placeholders, and usernames that are
    invalid or that several people have. Such a column may mean something else, and must cost no account."""
    further = {columns.ID, columns.EMAIL, columns.USERNAME} - set(earlier_layout.meanings)
    if not {columns.FIRST, columns.LAST, columns.FULL} & set(layout.meanings):
        return rows, []
    owners: dict[str, set[str]] = {}
    for row in rows:
        name = " ".join(layout.cell(row.cells, part) for part in (columns.FIRST, columns.LAST, columns.FULL))
        owners.setdefault(layout.cell(row.cells, columns.USERNAME).casefold(), set()).add(name.casefold())
    usable, findings = list[_Row](), list[Finding]()
    for row in rows:
        cells = list(row.cells)
        for at, (cell, meaning) in enumerate(zip(row.cells, layout.meanings, strict=False)):
            if not cell or meaning not in further:
                continue
            is_username = meaning == columns.USERNAME and "@" not in cell
            if PLACEHOLDER.fullmatch(cell) or (is_username and len(owners[cell.casefold()]) > 1):
                cells[at] = ""
            elif is_username and not _is_username(cell.removeprefix("#")):
                cells[at] = ""
                findings.append(Finding(row.line, "bad_username", {"name": cell[:40]}))
        usable.append(msgspec.structs.replace(row, cells=cells))
    return usable, findings


def _people(rows: list[_Row], layout: Columns, width: int, chosen: list[int]) -> Iterator[Person | Finding]:
    full_names = [name for row in rows[:SAMPLE_ROWS] for name in layout.cells(row.cells, columns.FULL)]
    split = partial(split_name, family_words=layout.family_words, has_capitals=has_capitals(full_names))
    for row in rows:
        one = _check_is_person(row, layout) or _person(row, layout, width, split)
        if isinstance(one, Finding):
            yield one
            continue
        yield msgspec.structs.replace(one, member_groups=_group_names(row, chosen))
        if LOST.search(one.display_name):
            yield Finding(one.line, "lost_letters", {"name": one.display_name})
        if ROUNDED.fullmatch(number := layout.cell(row.cells, columns.ID)):
            yield Finding(one.line, "lost_digits", {"name": one.display_name, "number": number})


def _earlier_people(rows: list[_Row], layout: Columns, width: int) -> list[Person]:
    """Return the people as version 1.2 read them, with the lines that it took for repetitions."""

    def split(full: str, _first: str, _last: str) -> tuple[str, str]:
        return split_by_order(full, layout.family_words)

    parsed = (_person(row, layout, width, split) for row in rows)
    return _told_apart([one for one in parsed if isinstance(one, Person)])


def _person(
    row: _Row, layout: Columns, width: int, split: Callable[[str, str, str], tuple[str, str]]
) -> Person | Finding:
    """Return the person of a row, or why it has none. `width`: cells of the row with the headings. `split`
    gets a whole name and the halves from other columns, and returns the first and the last name."""
    line, cells = row.line, row.cells
    if len(cells) > width:
        return Finding(line, "too_many_cells", {"cell": cells[-1][:40]}, is_skipped=True)
    first, last = layout.name(cells, columns.FIRST), layout.name(cells, columns.LAST)
    full = layout.cell(cells, columns.FULL)
    username = layout.cell(cells, columns.USERNAME).removeprefix("#")  # as Brightspace marks them
    email = layout.cell(cells, columns.EMAIL)
    if "@" in username:  # as other services name their users
        email, username = email or username, ""
    if full and not (first and last):
        first, last = split(full, first, last)
    elif not (first or last or username) or (layout.has_full_names and bool(first) != bool(last)):
        return Finding(line, "no_name", {"found": (first or last)[:40]}, is_skipped=True)
    name = " ".join(filter(None, (first, last))) or username
    if not username and (not LETTER.search(name) or (layout.known > 1 and _is_remark(cells))):
        return Finding(line, "no_name", {"found": name[:40]}, is_skipped=True)
    if len(name) > DISPLAY_NAME_MAX or validation.has_control(name):
        return Finding(line, "long_name", {"name": name[:40]}, is_skipped=True)
    if username and not _is_username(username):
        return Finding(line, "bad_username", {"name": username[:40]}, is_skipped=True)
    group = ", ".join(dict.fromkeys(layout.cells(cells, columns.GROUP)))[:GROUP_MAX]
    identity, *others = _identities(layout.cell(cells, columns.ID), username, email, name, group)
    return Person(line, first, last, name, username, group, identity, tuple(others))


def _is_username(text: str) -> bool:
    try:
        validation.check_new_username(text, Level.SITE)
    except Refused:
        return False
    return True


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


def has_own_key(person: Person) -> bool:
    """Return whether a line has a number or a username. An address may be that of either parent."""
    return bool(person.username) or person.identity.startswith(f"{columns.ID}:")


def _is_remark(cells: Sequence[str]) -> bool:
    """Return whether a row is a line such as "As of 1.9." or "# Choir" below or between the people."""
    filled = [cell for cell in cells if cell]
    return len(filled) == 1 and (filled[0][0] == "#" or any(letter.isdigit() for letter in filled[0]))


def _check_is_person(row: _Row, layout: Columns) -> Finding | None:
    """Report a row with a program's label, or with points but not the number and the group of a person."""
    first, last = layout.name(row.cells, columns.FIRST), layout.name(row.cells, columns.LAST)
    full = layout.cell(row.cells, columns.FULL)
    name = f"{first} {last}" if first and last else " ".join(filter(None, (first, full, last)))
    keys = (columns.ID, columns.GROUP, columns.USERNAME, columns.EMAIL)
    has_only_points = (
        {columns.ID, columns.GROUP} <= set(layout.meanings)
        and any(map(POINTS.fullmatch, row.cells))
        and not any(layout.cell(row.cells, key) for key in keys)
    )
    if is_label(name) or (name and has_only_points):
        return Finding(row.line, "no_person", {"name": name[:40]}, is_skipped=True)
    return None


def _same_number(text: str) -> str:
    """Return a number in one spelling, whatever a spreadsheet made of it: 0042, 42.0 and 42 are the same."""
    plain = normalize("NFKC", text).removeprefix("#")
    if GROUPED.fullmatch(plain):
        plain = re.sub("[^0-9]", "", plain)
    elif decimal := WITH_DECIMALS.fullmatch(plain):
        plain = decimal[1]
    return (plain.lstrip("0") or "0") if plain.isascii() and plain.isdecimal() else text


def _told_apart(people: list[Person]) -> list[Person]:
    """Tell people who only share their name apart by their groups."""
    groups: dict[str, set[str]] = {}
    names = Counter(person.display_name.casefold() for person in people)
    for one in people:
        groups.setdefault(one.identity, set()).add(one.group)
    told = []
    for one in people:
        if is_only_a_name(one.identity) and len(groups[one.identity]) > 1:
            one = msgspec.structs.replace(one, identity=f"{one.identity}\n{one.group}")
        if names[one.display_name.casefold()] > 1:  # a name alone would mix them up
            by_id = tuple(other for other in one.other_identities if other.startswith(f"{columns.ID}:"))
            one = msgspec.structs.replace(one, other_identities=by_id)
        told.append(one)
    return told


def _distinct(people: list[Person]) -> tuple[list[Person], list[Finding]]:
    """Leave out lines that repeat a person. A family that shares a number is told apart by its names."""
    kept: dict[tuple[str, str], Person] = {}
    usernames: set[str] = set()
    findings: list[Finding] = []
    for one in people:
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
