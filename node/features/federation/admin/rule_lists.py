"""Reads domains as admins type them, and lists of them: Mastodon's CSV, or one domain per line.

A line with an unknown value is skipped and named. An unknown column is named, and the list is refused if
the values in that column look like severities or switches.
"""

import re
from typing import Final, NamedTuple
from unicodedata import normalize

import idna

from node.features.federation import policy
from node.features.federation.addresses import host_of
from node.features.federation.admin.views import Remark
from node.features.federation.remote_text import plain
from node.features.federation.rows import ServerRule
from node.runtime.csv_rows import Row, read_rows

COMMENT_MAX: Final = 300  # characters
_LEVELS: Final = {
    "suspend": policy.BLOCK, "silence": policy.LIMIT, "noop": policy.NO_LEVEL,
    **{level: level for level in (policy.ALLOW, policy.LIMIT, policy.BLOCK, policy.NO_LEVEL)},
}  # fmt: skip
# Values that begin like these show that an unknown column has severities.
_LEVEL_STEMS: Final = (*_LEVELS, "mute", "ban", "deny", "reject", "defederate", "sperr", "gesperrt", "stumm")
# The columns in Mastodon's order, with their headings as `_word` writes them.
_HEADINGS: Final = {
    "domain": "domain domains domainname host hostname server instance instanz",
    "severity": "severity level schweregrad stufe",
    "reject_media": "rejectmedia rejectsmedia",
    "reject_reports": "rejectreports rejectsreports",
    "public_comment": "publiccomment comment reason note notes kommentar grund notiz",
    "unused": "obfuscate privatecomment id digest date createdat updatedat",
}
_COLUMNS: Final = {word: column for column, words in _HEADINGS.items() for word in words.split()}
_SWITCHES: Final = ("reject_media", "reject_reports")
_BOOLEANS: Final = {
    **dict.fromkeys(("true", "1", "yes", "y", "t", "x", "on", "wahr", "ja"), True),
    **dict.fromkeys(("false", "0", "no", "n", "f", "", "-", "off", "falsch", "nein"), False),
}


class RuleList(NamedTuple):
    rules: dict[str, ServerRule]  # by domain
    skipped: list[Remark]  # columns and lines, each with the reason


class Unreadable(ValueError):
    """A line or a list is not understood."""

    def __init__(self, detail: str, code: str, name: str = "", line: int = 0) -> None:
        super().__init__(detail)
        self.remark = Remark(detail, code, name, line)


def domain_of(text: str) -> str:
    """Return the domain in a name, a handle or a URL. Raises ValueError."""
    scheme, _, rest = text.strip().rpartition("://")
    name, colon, port = rest.partition("/")[0].rpartition("@")[2].removeprefix("*.").strip(".").partition(":")
    if "*" in name:
        raise Unreadable("a part of the name is hidden", "domain", _short(text))
    try:
        name = name if name.isascii() else idna.encode(name, uts46=True).decode()
    except idna.IDNAError:
        name = ""
    host = host_of(f"{scheme or 'https'}://{name}{colon}{port}")
    if not host or ".." in host or host.count(".") >= policy.LABELS_MAX:
        raise Unreadable("want a domain such as photos.example", "domain", _short(text))
    return host


def read_list(text: str, level: str) -> RuleList:
    """`level` is for lines without a severity. Raises ValueError if the list as a whole is not understood."""
    text = re.sub("[\ufeff\u200b]", "", text)
    if re.match(r"\s*(\[\s*)?\{", text):
        raise Unreadable("this is JSON; export the list as CSV or as text", "format")
    result, lines = RuleList({}, []), dict[str, int]()
    # Lists that were pasted one after the other each have their own headings.
    tables: list[tuple[Row | None, list[Row]]] = [(None, [])]
    for row in read_rows(text, _is_known):
        if _is_comment(row):
            continue
        if _is_headings(row):
            tables.append((row, []))
        else:
            tables[-1][1].append(row)
    _skip_titles(tables[0][1], result.skipped)
    for headings, table in tables:
        rows = [row for row in table if not _is_prose(row)]
        columns = _columns(headings, rows, result.skipped) if headings else list(_HEADINGS)
        for line, cells in rows:
            values = dict(zip(columns, cells, strict=False))
            try:
                if extra := next(filter(None, cells[len(columns) :]), ""):
                    raise Unreadable(f"“{_short(extra)}” has no heading", "value", _short(extra))
                domain, rule = _rule(values, level)
            except ValueError as error:
                name = _short(values.get("domain") or cells[0])
                remark = error.remark if isinstance(error, Unreadable) else Remark("", "domain", name)
                result.skipped.append(Remark(f"line {line}: {name}: {error}", remark.code, remark.name, line))
                continue
            if result.rules.get(domain, rule) != rule:
                detail = f"line {lines[domain]}: {domain}: line {line} has another rule for it"
                result.skipped.append(Remark(detail, "repeated", domain, lines[domain]))
            result.rules[domain], lines[domain] = rule, line
    return result


def _is_comment(row: Row) -> bool:
    """Headings may begin with "#", too. A lone "# Domains" is a comment, because severities may follow."""
    first = row.cells[0]
    return first.startswith("sep=") or (first.startswith("#") and (not any(row.cells[1:]) or "." in first))


def _is_prose(row: Row) -> bool:
    """Return whether a row looks more like a comment with commas than like unknown headings."""
    has_heading = any(
        cell.startswith("#") or _COLUMNS.get(_word(cell)) in ("severity", *_SWITCHES)
        for cell in row.cells[1:]
    )
    return re.match(r"#+(\s|$)", row.cells[0]) is not None and not has_heading


def _is_known(cell: str) -> bool:
    return _word(cell) in _COLUMNS or cell.lower() in _LEVELS or _is_domain(cell)


def _is_domain(cell: str) -> bool:
    return "." in cell and not re.search(r"[\s,;|]", cell)


def _is_headings(row: Row) -> bool:
    columns = {_COLUMNS.get(_word(cell)) for cell in row.cells}
    may_be_rule = "severity" not in columns and any(_is_domain(cell.rstrip(".")) for cell in row.cells)
    return "domain" in columns and not may_be_rule


def _skip_titles(rows: list[Row], skipped: list[Remark]) -> None:
    """Remove the rows that precede the first rule. Raises ValueError for unknown headings."""
    are_rules = (
        not row.cells[0].startswith("#")
        and any(_is_domain(cell) or cell.lower() in _LEVELS for cell in row.cells)
        for row in rows
    )
    first = next((at for at, is_rule in enumerate(are_rules) if is_rule), len(rows))
    has_columns = any(any(row.cells[1:]) for row in rows[first:] if not _is_prose(row))
    for row in rows[:first]:
        line, names = row.line, [_short(cell) for cell in row.cells if cell]
        if len(names) > 1 and has_columns and not _is_prose(row):
            detail = f"line {line}: none of the columns “{'”, “'.join(names[:10])}” is named domain"
            raise Unreadable(detail, "no_domains", line=line)
        if not names[0].startswith("#"):
            detail = f"line {line}: {names[0]}: want a domain such as photos.example"
            skipped.append(Remark(detail, "domain", names[0], line))
        elif has_columns:
            detail = f"line {line}: {names[0]}: read as a comment, and the columns in Mastodon's order"
            skipped.append(Remark(detail, "comment", names[0], line))
    del rows[:first]


def _columns(headings: Row, rows: list[Row], skipped: list[Remark]) -> list[str]:
    """Return the meaning of each column, which is empty for an unknown one. Raises ValueError."""
    columns = [_COLUMNS.get(_word(cell), "") for cell in headings.cells]
    for column in ("domain", "severity", *_SWITCHES):
        names = [_short(cell) for cell in headings.cells if _COLUMNS.get(_word(cell)) == column]
        if len(names) > 1:
            detail = f"the columns “{names[0]}” and “{names[1]}” both mean {column}; delete one"
            raise Unreadable(detail, "twice", names[1])
    comments = [at for at, column in enumerate(columns) if column == "public_comment"]
    comments.sort(key=lambda at: _word(headings.cells[at]) != "publiccomment")
    for at in comments[1:]:
        columns[at] = "unused"
        name, used = _short(headings.cells[at]), _short(headings.cells[comments[0]])
        skipped.append(Remark(f"column “{name}”: the comments are taken from “{used}”", "twice", name))
    unknown: dict[int, set[str]] = {}
    for row in rows:
        for at, (column, cell) in enumerate(zip(columns, row.cells, strict=False)):
            if cell and not column:
                unknown.setdefault(at, set()).add(cell.lower())
    missing = [column for column in ("severity", *_SWITCHES) if column not in columns]
    for at, values in unknown.items():
        name = f"column “{_short(headings.cells[at])}”" if headings.cells[at] else f"column {at + 1}"
        heading = _short(headings.cells[at]) or str(at + 1)
        has_levels = any(value.startswith(_LEVEL_STEMS) for value in values)
        if ("severity" in missing and has_levels) or (missing and values <= _BOOLEANS.keys()):
            detail = f"{name} is unknown; name it {', '.join(missing)} or comment, or delete it"
            raise Unreadable(detail, "column", heading)
        skipped.append(Remark(f"{name}: its heading is unknown", "column", heading))
    return columns


def _rule(values: dict[str, str], level: str) -> tuple[str, ServerRule]:
    """Return the domain of a line, and its rule. Raises ValueError."""
    name, severity = values.get("domain", ""), values.get("severity") or level
    if re.search(r"[\s,;|]", name):  # after the path of a URL, a severity would go unnoticed
        raise Unreadable("want one domain, and the same separator in all lines", "domain", _short(name))
    domain = domain_of(name)
    if severity.lower() not in _LEVELS:
        detail = f"the severity “{_short(severity)}” is unknown; want one of {', '.join(_LEVELS)}"
        raise Unreadable(detail, "value", _short(severity))
    for column in _SWITCHES:
        if values.get(column, "").lower() not in _BOOLEANS:
            value = _short(values[column])
            raise Unreadable(f"{column} is “{value}”; want true or false", "value", value)
    media, reports = (_BOOLEANS[values.get(column, "").lower()] for column in _SWITCHES)
    comment = plain(values.get("public_comment", ""), COMMENT_MAX, lines=False)
    return domain, ServerRule(_LEVELS[severity.lower()], media, reports, comment)


def _word(heading: str) -> str:
    return re.sub(r"[\s#_:*?'-]", "", normalize("NFKC", heading).casefold())


def _short(cell: str) -> str:
    return plain(cell, 60, lines=False)
