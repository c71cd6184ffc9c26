"""Reads domains as admins type them, and lists of them: Mastodon's CSV, or one domain per line."""

import csv
import re
from itertools import dropwhile
from typing import Final

import idna

from node.features.federation import policy
from node.features.federation.addresses import host_of
from node.features.federation.remote_text import plain
from node.features.federation.rows import ServerRule

COMMENT_MAX: Final = 300  # characters
_LEVELS: Final = {
    "suspend": policy.BLOCK, "silence": policy.LIMIT, "noop": policy.NO_LEVEL,
    **{level: level for level in (policy.ALLOW, policy.LIMIT, policy.BLOCK, policy.NO_LEVEL)},
}  # fmt: skip
_COLUMNS: Final = ("domain", "severity", "reject_media", "reject_reports", "public_comment")
_TRUE: Final = ("true", "1", "yes", "t", "x", "wahr")


def domain_of(text: str) -> str:
    """Return the domain in a name, a handle or a URL. Raises ValueError."""
    scheme, _, rest = text.strip().rpartition("://")
    name, colon, port = rest.partition("/")[0].rpartition("@")[2].removeprefix("*.").strip(".").partition(":")
    if "*" in name:
        raise ValueError("a part of the name is hidden")
    try:
        name = name if name.isascii() else idna.encode(name, uts46=True).decode()
    except idna.IDNAError:
        name = ""
    host = host_of(f"{scheme or 'https'}://{name}{colon}{port}")
    if not host or ".." in host or host.count(".") >= policy.LABELS_MAX:
        raise ValueError("want a domain such as photos.example")
    return host


def read_list(text: str, level: str) -> tuple[dict[str, ServerRule], list[str]]:
    """Return the rules by domain, and the lines that have none. `level` is for lines without a severity.
    Raises csv.Error."""
    lines = text.splitlines(keepends=True)
    first = next(dropwhile(lambda line: not line.strip() or line.startswith(("# ", "sep=")), lines), "")
    reader = csv.reader(lines, delimiter=max(",;\t", key=first.count))
    rules, skipped, columns = dict[str, ServerRule](), [], list(_COLUMNS)
    for cells in reader:
        names = [cell.strip().lstrip("#").lower() for cell in cells]
        if "domain" in names and not rules:
            columns = names
        elif any(names) and not re.match("#|sep=", cells[0].strip()):
            row = {name: cell.strip() for name, cell in zip(columns, cells, strict=False)}
            try:
                severity = row.get("severity", "").lower() or level
                if severity not in _LEVELS:
                    raise ValueError(f"want one of these severities: {', '.join(_LEVELS)}")
                switches = (row.get(name, "").lower() in _TRUE for name in ("reject_media", "reject_reports"))
                comment = plain(row.get("public_comment", ""), COMMENT_MAX, lines=False)
                rules[domain_of(row.get("domain", ""))] = ServerRule(
                    _LEVELS[severity], next(switches), next(switches), comment
                )
            except ValueError as error:
                skipped.append(f"line {reader.line_num}: {plain(cells[0], 60, lines=False)}: {error}")
    return rules, skipped
