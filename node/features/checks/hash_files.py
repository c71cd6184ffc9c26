"""Reads lists of hashes of forbidden pictures, as organisations hand them out.

| format | example |
|---|---|
| one hash per line, with comments | `sha256sum`, also with `--tag`; text files |
| CSV, with or without a header, also below a title | `md5,sha1,pdq` or `type,value`; `hashdeep` |
| JSON, also one record per line | a list of hashes; exports of StopNCII, with `signalType` and `hashValue` |
| XML | exports of NCMEC: `fingerprints` with one element per kind |

Withdrawn entries are left out. A line without a usable hash is reported with its number, and the others are
read.
"""

import re
from collections.abc import Iterable, Mapping
from itertools import repeat
from typing import Any, Final
from xml.parsers import expat

import msgspec

from node.images.hash_index import KINDS, PDQ
from node.runtime.csv_rows import DELIMITERS, find_delimiter, split_line

PROBLEMS_MAX: Final = 100  # described; further ones are only counted
LINE_SHOWN_MAX: Final = 40  # characters of a wrong line in its description
# Ones in the hash of a picture with details. Others would match each picture that has none.
PDQ_ONES: Final = range(32, 225)

_HEX: Final = re.compile(r"[0-9a-fA-F]+")
_NAMED: Final = re.compile(r"([A-Za-z][\w-]*)\s*[:=]\s*([0-9a-fA-F]{32,})")
_COMMENTS: Final = ("#", "//", "; ", "%%%% HASHDEEP", "sep=")
_COLUMNS_PREFIX: Final = "%%%%"  # of hashdeep
# File names may contain every separator.
_SUM: Final = re.compile(r"\\?([0-9a-fA-F]{32,64})(?:  | \*).*")  # of sha256sum
# … with --tag, and of openssl and macOS.
_TAGGED_SUM: Final = re.compile(r"([A-Z][\w/-]+) ?\(.*\) ?= ([0-9a-fA-F]{32,64})")
_KINDS_BY_LENGTH: Final = {32: "md5", 40: "sha1"}  # hexadecimal digits; with 64, the length does not tell
_AMBIGUOUS: Final = 64
_UNNAMED: Final = "64 digits can be a PDQ, SHA-256 or BLAKE3 hash; name the type"
_VALUES: Final = ("hashvalue", "hash", "value", "signal", "signalvalue", "indicator")
_TYPES: Final = ("signaltype", "type", "hashtype", "hashname", "kind", "algorithm", "indicatortype")
_LISTS: Final = ("data", "items", "entries", "results", "digests", "fingerprints")
_STATES: Final = ("hashstatus", "status", "state", "action", "operation")
_WITHDRAWN: Final = (
    "withdrawn",
    "deleted",
    "removed",
    "retracted",
    "revoked",
    "inactive",
    "disabled",
    "delete",
    "remove",
    "withdraw",
)  # states, or flags
_DATE: Final = re.compile(r"[0-9]{1,4}[-./][0-9]|[1-9][0-9]{7}")  # of a withdrawal
_DATED: Final = re.compile("^is|(?:at|on|date)$")  # around the name of a flag
_ACTIVE: Final = ("active", "enabled")  # flags
_YES: Final = ("true", "yes", "y", "1", "x")
_NO: Final = ("false", "no", "n", "0")
_JSON_ERRORS: Final = (msgspec.DecodeError, RecursionError)


class LineProblem(msgspec.Struct, frozen=True):
    line: int  # or the number of the record, in a JSON document
    reason: str


class HashList:
    """The hashes of a list. `kind` is that of hashes with 64 digits whose kind the list does not name."""

    def __init__(self, kind: str = "") -> None:
        self._kind = kind
        self._found: dict[str, set[bytes]] = {name: set() for name in KINDS}
        self.problems: list[LineProblem] = []
        self.wrong = 0  # lines with a problem
        self.withdrawn = 0  # entries

    def digests(self) -> dict[str, bytes]:
        """Return the digests of each kind, sorted and joined."""
        return {kind: b"".join(sorted(digests)) for kind, digests in self._found.items() if digests}

    def read(self, text: str) -> None:
        start = text[:1000].lstrip()[:1]
        if start == "<":
            self._read_xml(text)
        elif start in ("{", "["):
            self._read_json(text)
        else:
            self._read_lines(text)

    def _report(self, line: int, reason: str) -> None:
        self.wrong += 1
        if len(self.problems) < PROBLEMS_MAX:
            self.problems.append(LineProblem(line, reason))

    def _add(self, kind: str, digits: str) -> str:
        """Add a hash. Returns what is wrong with it."""
        if not _HEX.fullmatch(digits) or len(digits) != 2 * KINDS[kind]:
            return f"{digits[:LINE_SHOWN_MAX]!r} is no {kind} hash, which has {2 * KINDS[kind]} digits"
        digest = bytes.fromhex(digits)
        if kind == PDQ and int.from_bytes(digest, "big").bit_count() not in PDQ_ONES:
            return "this PDQ hash is that of an empty picture"
        self._found[kind].add(digest)
        return ""

    # --- lines and CSV ---------------------------------------------------------------------------------
    def _read_lines(self, text: str) -> None:
        columns: list[str] = []
        headings: list[str] = []
        is_first, delimiter = True, ""
        for number, line in enumerate(text.splitlines(), 1):
            line = line.strip()
            if not line or line.startswith(_COMMENTS):
                continue
            fields, delimiter = _fields(line.removeprefix(_COLUMNS_PREFIX), delimiter)
            if not any(fields):
                continue
            is_header = (is_first or len(fields) > 1) and not any(map(_has_digest, fields))
            if is_header and (names := _columns(fields)):
                columns, headings = names, [_plain(field) for field in fields]
            elif len(fields) > 1 and any(map(_has_digest, fields)) and _is_withdrawn(headings, fields):
                self.withdrawn += 1
            elif wrong := self._read_fields(fields, columns):
                self._report(number, wrong)
            is_first = False

    def _read_fields(self, fields: list[str], columns: list[str]) -> str:
        """Add the hashes of a line. Returns what is wrong with it."""
        named = next((kind for field in fields if (kind := kind_of(field))), "")
        is_found, problem = False, ""
        for place, field in enumerate(fields):
            kind = columns[place] if place < len(columns) else ""
            if match := _NAMED.fullmatch(field):
                kind, field = kind_of(match[1]), match[2]
            if not _is_digest(field):
                continue
            kind = kind or _KINDS_BY_LENGTH.get(len(field), named or self._kind)
            if not kind:
                problem = problem or _UNNAMED
            elif wrong := self._add(kind, field):
                problem = problem or wrong
            is_found = True
        return problem if is_found else f"there is no hash in {' '.join(fields)[:LINE_SHOWN_MAX]!r}"

    # --- JSON ------------------------------------------------------------------------------------------
    def _read_json(self, text: str) -> None:
        try:
            self._read_records([msgspec.json.decode(text)], 0)
            return
        except _JSON_ERRORS as error:
            whole = error
        lines = [(number, line) for number, line in enumerate(text.splitlines(), 1) if line.strip()]
        if len(lines) == 1:
            self._report(1, f"this is no JSON: {whole}")
            return
        for number, line in lines:
            try:
                self._read_records([msgspec.json.decode(line)], number)
            except _JSON_ERRORS as error:
                self._report(number, f"this is no JSON: {error}")

    def _read_records(self, pending: list[Any], line: int) -> None:
        """Read all records within a value. `line`: 0 to count the records instead."""
        number = 0
        while pending:
            value = pending.pop()
            if isinstance(value, list) and _is_withdrawn([], value):  # a row of a table
                self.withdrawn += 1
                continue
            if isinstance(value, list):
                pending.extend(
                    {"hash": element} if isinstance(element, str) else element for element in reversed(value)
                )
                continue
            if not isinstance(value, dict):
                continue
            record = {_plain(name): inner for name, inner in value.items()}
            # MISP joins a file name and its hash with a bar.
            texts = {
                name: inner.rpartition("|")[2] for name, inner in record.items() if isinstance(inner, str)
            }
            if _is_withdrawn(list(record), record.values()):
                self.withdrawn += 1
                continue
            if any(_is_digest(inner) for inner in texts.values()):
                number += 1
                if wrong := self._read_record(texts):
                    self._report(line or number, wrong)
            for name, inner in record.items():
                if isinstance(inner, list) and name in _WITHDRAWN:
                    self.withdrawn += len(inner)
                elif isinstance(inner, list):
                    pending.append([_named(element, name, texts) for element in inner])
                elif isinstance(inner, dict):
                    pending.append(inner)

    def _read_record(self, record: Mapping[str, str]) -> str:
        """Add the hashes of a record. Returns what is wrong with it."""
        type_ = next((record[name] for name in _TYPES if name in record), "")
        wrong = ""
        for name, value in record.items():
            kind = kind_of(name)
            if not kind and name in _VALUES and _is_digest(value):
                kind = kind_of(type_) or ("" if type_ else _KINDS_BY_LENGTH.get(len(value), self._kind))
                unknown = f"hashes of the type {type_[:LINE_SHOWN_MAX]!r} are not used" if type_ else _UNNAMED
                wrong = wrong or ("" if kind else unknown)
            if kind:
                wrong = self._add(kind, value) or wrong
        return wrong

    # --- XML -------------------------------------------------------------------------------------------
    def _read_xml(self, text: str) -> None:
        parser = expat.ParserCreate()
        content: list[str] = []
        hashes: list[tuple[int, str, str]] = []  # line, kind, digits; a state may follow its hashes
        starts: list[int] = []  # in `found`, of each open element
        withdrawn: set[int] = set()  # the depths of such elements

        def refuse(*_: object) -> None:
            raise ValueError("a document type is not supported")

        def start(name: str, attributes: dict[str, str]) -> None:
            content.clear()
            starts.append(len(hashes))
            names = [_plain(attribute) for attribute in attributes]
            is_deleted = _local(name).startswith("deleted") or _local(name) in _WITHDRAWN
            if is_deleted or _is_withdrawn(names, attributes.values()):
                withdrawn.add(len(starts))

        def end(name: str) -> None:
            value, kind, depth = "".join(content).strip(), kind_of(_local(name)), len(starts)
            content.clear()
            if kind and value:
                hashes.append((parser.CurrentLineNumber, kind, value))
            first = starts.pop()
            if not kind and depth > 1 and _is_withdrawn([_plain(_local(name))], [value]):
                withdrawn.add(depth - 1)
                withdrawn.discard(depth)
            elif depth in withdrawn:
                withdrawn.remove(depth)
                self.withdrawn += not withdrawn and value.lower() not in _NO
                del hashes[first:]

        parser.StartDoctypeDeclHandler = refuse
        parser.StartElementHandler = start
        parser.EndElementHandler = end
        parser.CharacterDataHandler = content.append
        try:
            parser.Parse(text, True)
        except (expat.ExpatError, ValueError) as error:
            self._report(parser.CurrentLineNumber, f"this is no XML that can be read: {error}")
        for line, kind, digits in hashes[: starts[min(withdrawn) - 1] if withdrawn else None]:
            if wrong := self._add(kind, digits):
                self._report(line, wrong)


def kind_of(name: str) -> str:
    """Return the kind of hash that a column, an element or a type stands for, such as `HASH_PDQ`; else
    empty."""
    plain = _plain(name)
    if len(plain) > LINE_SHOWN_MAX or _is_digest(plain) or "vpdq" in plain:  # vPDQ has a hash for each frame
        return ""
    return next((kind for kind in KINDS if kind in plain), "")


def _is_withdrawn(names: list[str], values: Iterable[object]) -> bool:
    """Return whether the entry with these fields is withdrawn. A line without headings has only its
    values."""
    for name, value in zip(names or repeat(_STATES[0]), values, strict=False):
        text = "" if isinstance(value, dict | list) else str(value).lower()
        flag = _DATED.sub("", name)
        if name in _STATES and text in _WITHDRAWN:
            return True
        if flag in _WITHDRAWN and (text in (*_YES, *_WITHDRAWN) or _DATE.match(text)):
            return True
        if flag in _ACTIVE and text in _NO:
            return True
    return False


def _named(item: object, name: str, record: Mapping[str, str]) -> object:
    """Return an item of the list with this name in a record. A text becomes a record with the same type of
    hash. Lists of other names, such as ids, have no hashes."""
    if not isinstance(item, str):
        return item
    if kind_of(name):
        return {name: item}
    is_hashes = name.removesuffix("s") in _VALUES or name.endswith(("hashes", "list")) or name in _LISTS
    return {"hash": item, **{key: record[key] for key in _TYPES if key in record}} if is_hashes else None


def _plain(name: str) -> str:
    return "".join(filter(str.isalnum, name)).lower()


def _local(name: str) -> str:
    """Return the name of an XML element without its name space."""
    return name.rpartition(":")[2].lower()


def _is_digest(field: str) -> bool:
    return len(field) in (*_KINDS_BY_LENGTH, _AMBIGUOUS) and _HEX.fullmatch(field) is not None


def _has_digest(field: str) -> bool:
    return _is_digest(field) or _NAMED.fullmatch(field) is not None


def _fields(line: str, usual: str) -> tuple[list[str], str]:
    """Return the fields of a line, and its separator. `usual` is that of the lines before: notes may have
    others."""
    if len(line) == _AMBIGUOUS and line.isalnum():  # most lines of most lists
        return [line], usual
    if match := _SUM.fullmatch(line) or _TAGGED_SUM.fullmatch(line):
        return list(match.groups()), usual
    present = [delimiter for delimiter in DELIMITERS if delimiter in line]
    if not present:
        return [field.strip(" '\"") for field in line.partition(" #")[0].split()], usual
    if usual and (any(map(_has_digest, fields := _split(line, usual))) or present == [usual]):
        return fields, usual
    delimiter = find_delimiter([line], _is_known)
    return _split(line, delimiter), delimiter


def _split(line: str, delimiter: str) -> list[str]:
    return [field.strip(" '\"") for field in split_line(line, delimiter)]


def _is_known(cell: str) -> bool:
    return _has_digest(cell.strip(" '\"")) or bool(_columns([cell]))


def _columns(fields: Iterable[str]) -> list[str]:
    """Return the kinds of the columns below a header; none if the line is no header."""
    kinds = [kind_of(field) for field in fields]
    is_header = any(kinds) or any(_plain(field) in (*_VALUES, *_TYPES) for field in fields)
    return kinds if is_header else []
