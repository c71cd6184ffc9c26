"""Finds the people whom a form's field names, by username or by full name (`people_field` in pages).

A full name finds only accounts that the reader could find in the search: public ones, and those whom they
follow. It must be unique among them, because a guess would show somebody's photos to a stranger.
Spaces separate usernames only if none of these begins with a capital letter.
"""

import re
from collections.abc import Callable, Mapping
from functools import partial
from itertools import chain, pairwise
from types import MappingProxyType
from typing import Final, NamedTuple

import trio

from node.features.accounts.directory import SEARCH_MAX, find_followed, find_people
from node.features.follows.reads import LIMIT_MAX, plain_name
from node.runtime.node import Node
from node.social.visibility import account_access
from node.web.i18n import Words
from storage.rows import Reader

SEPARATORS: Final = re.compile(r"[,;\n]")
PAGES_MAX: Final = 10  # of the directory for one name; with more, the name does not count as unique
NAME_WORDS_MAX: Final = 10  # on average, which bounds the usernames that are looked up
NAMESAKES_SHOWN: Final = 5

Accepts = Callable[[Reader, int], bool]


class TypedPeople(NamedTuple):
    """Either all people of the field, or nobody and the reason."""

    user_ids: list[int]
    error: str = ""


class SortedNames(NamedTuple):
    """The people whom a field names for certain, and its other parts with the reason."""

    user_ids: list[int]
    rest: list[str]
    error: str = ""


class _Meaning(NamedTuple):
    """The people whom one part of the field may mean."""

    words: list[str]  # empty if the part cannot be a list of usernames
    by_word: dict[str, int]  # the words that are usernames
    namesakes: dict[int, str]  # the usernames of those who have the part as their full name
    is_complete: bool = True  # whether these are all


async def typed_people(
    node: Node, viewer: int, typed: str, t: Words, *, most: int = 1, accepts: Accepts | None = None
) -> TypedPeople:
    """Commas, semicolons and lines separate names. `accepts` decides who may be named: by default, everybody
    whose account the viewer sees."""
    user_ids, _, error = await sort_names(node, viewer, typed, t, most=most, accepts=accepts)
    return TypedPeople([] if error else user_ids, error)


def typed_parts(typed: str) -> list[str]:
    return list(dict.fromkeys(filter(None, (" ".join(part.split()) for part in SEPARATORS.split(typed)))))


async def sort_names(
    node: Node, viewer: int, typed: str, t: Words, *, most: int, accepts: Accepts | None = None,
    known: Mapping[str, set[int]] = MappingProxyType({}),
) -> SortedNames:  # fmt: skip
    """Like `typed_people`, but an unclear name does not affect the others. `known` has further people by
    their `plain_name`, whom the search does not find. No error names their usernames."""
    accepts = accepts or (lambda rows, user: account_access(rows, user, viewer).account)
    parts = typed_parts(typed)
    too_many = SortedNames([], parts, t("picker_too_many", count=most))
    if len(parts) > most or sum(part.count(" ") for part in parts) > most * NAME_WORDS_MAX:
        return too_many
    named: dict[str, list[int]] = {}  # by part
    unknown, errors = list[str](), list[str]()
    for part in parts:
        await trio.lowlevel.checkpoint()
        words, by_word, listed, is_complete = await node.database.with_rows(
            partial(_meaning, node, viewer, part, accepts)
        )
        namesakes = listed.keys() | known.get(plain_name(part), set())
        is_list = bool(words) and by_word.keys() == set(words)
        if is_list and namesakes <= (set(by_word.values()) if len(words) == 1 else set()):
            named[part] = list(by_word.values())
        elif not namesakes:
            unknown += [word for word in words if word not in by_word] if by_word and most > 1 else [part]
        elif len(namesakes) == 1 and is_complete and not is_list:
            named[part] = list(namesakes)
        elif namesakes - listed.keys():
            errors.append(t("picker_namesakes_unlisted", name=part))
        else:
            usernames = dict.fromkeys((*(words if is_list else ()), *listed.values()))
            shown = ", ".join(f"@{name}" for name in list(usernames)[:NAMESAKES_SHOWN])
            errors.append(t("picker_namesakes", name=part, usernames=shown))
    if unknown or not parts:
        errors.append(t("picker_unknown", names=", ".join(unknown)) if unknown else t("picker_nobody"))
    # In "Müller, Anna", the second part is half of a name, even if the username anna exists.
    for pair in pairwise(parts):
        if all(part[0].isupper() for part in pair) and any(part in unknown for part in pair):
            named = {part: users for part, users in named.items() if part not in pair or " " in part}
    user_ids = list(dict.fromkeys(chain(*named.values())))
    rest = [part for part in parts if part not in named]
    return too_many if len(user_ids) > most else SortedNames(user_ids, rest, " ".join(errors))


def _meaning(node: Node, viewer: int, part: str, accepts: Accepts, rows: Reader) -> _Meaning:
    words = part.split()
    # "Greta Lena" is somebody's name, even if nobody has it, and the usernames greta and lena exist.
    if len(words) > 1 and any(word[0].isupper() for word in words):
        words = []
    users = {word: node.find_user(rows, word.removeprefix("@")) for word in words}
    by_word = {word: user for word, user in users.items() if user and accepts(rows, user)}
    name = plain_name(part).strip()
    if part.startswith("@") or not 0 < len(name) <= SEARCH_MAX:
        return _Meaning(words, by_word, {})
    people, after = find_followed(node, rows, viewer, part, LIMIT_MAX), None
    for _ in range(PAGES_MAX):
        page = find_people(node, rows, viewer, part, after, LIMIT_MAX)
        people += page.users
        if (after := page.after) is None:
            break
    namesakes = {
        int(user.id): user.username
        for user in people
        if plain_name(user.display_name) == name and accepts(rows, int(user.id))
    }
    return _Meaning(words, by_word, namesakes, is_complete=after is None)
