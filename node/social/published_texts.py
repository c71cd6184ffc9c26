"""Marks the texts of commands that other people will read, so that `Caller.do` can check them.

    class CreateStory(msgspec.Struct, array_like=True, frozen=True, tag=780):
        caption: PublishedProse
        review: Review | None

        COUNTS_AS: ClassVar[str] = newcomers.POSTS  # against the limits of a new account

Some forbidden words reject a text, and others hold it for a moderator. The check writes the reason for
holding into the field `review`. A command without that field cannot hide its texts, so it is rejected.

Marks also work in the tuples and records of a command. They do not change its bytes.
"""

from collections.abc import Callable, Iterator
from functools import cache
from typing import Annotated, Any, NamedTuple, get_args, get_type_hints

import msgspec


class TextMark(NamedTuple):
    counts_links: bool = False  # against the limit of a new account
    is_reviewed: bool = True  # False: the words that hold a text for a moderator pass
    extract: Callable[[Any], str] | None = None  # returns the text, if that is only a part of the value


Published = Annotated[str, TextMark()]
PublishedProse = Annotated[str, TextMark(counts_links=True)]
# For conversations, which moderators do not read in advance, and for uploads that no post shows yet.
Unreviewed = Annotated[str, TextMark(is_reviewed=False)]
UnreviewedProse = Annotated[str, TextMark(counts_links=True, is_reviewed=False)]


class MarkedText(NamedTuple):
    field: str
    mark: TextMark
    text: str


def marked_texts(record: msgspec.Struct) -> list[MarkedText]:
    """Return the marked texts of a command or record that are not blank, without surrounding spaces."""
    texts = []
    pending: list[tuple[str, TextMark | None, object]] = [("", None, record)]
    while pending:
        field, mark, value = pending.pop()
        if mark and mark.extract:
            value = mark.extract(value)
        if isinstance(value, msgspec.Struct):
            for name, inner_mark in reversed(marked_fields(type(value))):
                pending.append((name, inner_mark, getattr(value, name)))
        elif isinstance(value, tuple | list):
            pending += [(field, mark, item) for item in reversed(value)]
        elif mark and isinstance(value, str) and (text := value.strip()):
            texts.append(MarkedText(field, mark, text))
    return texts


@cache
def marked_fields(type_: type) -> tuple[tuple[str, TextMark | None], ...]:
    """Return the marked fields of a type with their marks, and with None those that lead to others."""
    fields = []
    for name, hint in get_type_hints(type_, include_extras=True).items():
        parts = list(_parts(hint))
        mark = next((part for part in parts if isinstance(part, TextMark)), None)
        records = [part for part in parts if isinstance(part, type) and issubclass(part, msgspec.Struct)]
        if mark or hint is Any or any(map(marked_fields, records)):
            fields.append((name, mark))
    return tuple(fields)


def _parts(hint: object) -> Iterator[object]:
    yield hint
    for argument in get_args(hint):
        yield from _parts(argument)
