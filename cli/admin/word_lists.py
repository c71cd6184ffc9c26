"""Reads lists of forbidden words: one per line, CSV as spreadsheets save it, or JSON, also that of
`heliograph moderation words list --json`."""

import re
from typing import Final

import msgspec

from node.runtime.csv_rows import OpenQuote, read_rows

ACTIONS: Final = ("hold", "reject")
HEADINGS: Final = {
    **dict.fromkeys(("word", "words", "phrase", "entry", "wort", "wörter"), "entry"),
    **dict.fromkeys(("term", "terms", "keyword", "keywords", "phrases", "begriff", "begriffe"), "entry"),
    **dict.fromkeys(("action", "aktion"), "action"),
    **dict.fromkeys(("message", "nachricht"), "message"),
}
HEADING_ROWS: Final = 20  # that are searched for headings
JSON_START: Final = re.compile(r"""\s*(?:\{\s*["'}]|\[\s*["'{\[\]])""")  # a phrase may begin with a bracket
JSON_FORM: Final = 'Write JSON as ["word", …] or [{"entry": "word", "action": "reject"}, …]'
OTHER_FORM: Final = re.compile(r"\s*(?:<[?!]?\w[^>]*>\s*<|\{\\rtf|(?:---\s+)?(?:\w+:\s+)?- \S|\w+ ?[=:] ?\[)")


class Word(msgspec.Struct, frozen=True):
    entry: str
    action: str = ""  # empty: the one of the command
    message: str = ""


class WordList(msgspec.Struct, frozen=True):
    words: tuple[Word, ...]
    problems: tuple[str, ...]  # each with its line


def read_words(text: str) -> WordList:
    if OTHER_FORM.match(text):
        return WordList((), ("1: this is XML, YAML or a document. Write one word per line, CSV or JSON",))
    given = None
    if JSON_START.match(text):
        try:
            given = _words_in(msgspec.json.decode(text))
        except (msgspec.DecodeError, RecursionError) as error:
            return WordList((), (f"1: {error}. {JSON_FORM}",))
    try:
        rows = list(enumerate(given, 1)) if given is not None else _read_lines(text)
    except OpenQuote as error:
        return WordList((), (f"{error.line}: a quotation mark is not closed",))
    words, problems = [], []
    for number, word in rows:
        if word.action and word.action not in ACTIONS:
            problems.append(f"{number}: {word.action[:40]!r} is neither hold nor reject")
        elif "\n" in word.entry:
            problems.append(f"{number}: a quotation mark is not closed")
        elif word.entry.isascii() and not any(map(str.isalnum, word.entry)):
            problems.append(f"{number}: {word.entry[:40]!r} is no word, and would be found in most texts")
        else:
            words.append(word)
    return WordList(tuple(words), tuple(problems))


def _words_in(value: object) -> list[Word]:
    """Return the words of a list, also of the only one in an object. Raises msgspec.ValidationError."""
    if isinstance(value, dict):
        lists = {name: inner for name, inner in value.items() if isinstance(inner, list)}
        if lists and lists.keys() <= set(ACTIONS):
            return [
                msgspec.structs.replace(word, action=name)
                for name in lists
                for word in _words_in(lists[name])
            ]
        if len(lists) != 1:
            raise msgspec.ValidationError(f"the object has {len(lists)} lists")
        (value,) = lists.values()
    items = [
        {HEADINGS.get(name.lower(), name): inner for name, inner in item.items()}
        if isinstance(item, dict)
        else item
        for item in msgspec.convert(value, list[object])
    ]
    return [
        Word(item) if isinstance(item, str) else item for item in msgspec.convert(items, list[str | Word])
    ]


def _read_lines(text: str) -> list[tuple[int, Word]]:
    """Raises OpenQuote."""
    rows = list(read_rows("\n".join(text.splitlines()), lambda cell: cell.lower() in (*ACTIONS, *HEADINGS)))
    names, begin = _headings([cells for _, cells in rows])
    words = []
    for number, cells in rows[begin:]:
        given = dict(zip(names, cells, strict=False))
        if given.get("entry") and not given["entry"].startswith("#"):
            words.append(
                (number, Word(given["entry"], given.get("action", "").lower(), given.get("message", "")))
            )
    return words


def _headings(rows: list[list[str]]) -> tuple[list[str], int]:
    """Return the meaning of each column, and the first row below the headings, which may follow a title."""
    for number, cells in enumerate(rows[:HEADING_ROWS]):
        names = [HEADINGS.get(cell.lower(), "") for cell in cells]
        if "entry" in names and ("action" in names or not any(rows[:number])):
            return names, number + 1
    return ["entry", "action", "message"], 0
