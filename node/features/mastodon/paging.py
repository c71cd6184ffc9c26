"""Pages that are bounded by ids, and their `Link` header.

Bounds are only compared, never looked up, so they may be ids of deleted things. Our lists are read downwards.
For `min_id`, the range above it is halved until one read reaches its lower end.
"""

from collections.abc import Awaitable, Callable, Iterable
from functools import lru_cache
from itertools import islice
from typing import Any, Final, NamedTuple
from urllib.parse import parse_qsl, quote, urlencode

import msgspec
import trio

from node.http.request import Request, Response, render
from node.runtime.problems import Problem

TOP: Final = (1 << 63) - 1  # above every id
LIMIT: Final = 20
LIMIT_MAX: Final = 40
PASSED_MAX: Final = 1000  # entries of one read, with hidden ones; then it ends short
READS_MAX: Final = 10  # of a page whose entries are mostly hidden; then it ends short
EMPTY_READS_MAX: Final = 100  # of a page without entries, which many apps take for the end despite its link
HALVING_READS_MAX: Final = 128  # two for each bit of an id
KEPT_ADDRESS_MAX: Final = 200  # characters of a page whose links are cached
BOUNDS: Final = ("max_id", "min_id", "since_id")

Entry = tuple[int, Any]  # an id, and what the response has for it


class Paging(msgspec.Struct, frozen=True):
    """The base of the parameters of lists."""

    max_id: str = ""
    since_id: str = ""
    min_id: str = ""
    limit: int = 0

    @property
    def before(self) -> int:
        """All ids of the page are below this one."""
        return _bound("max_id", self.max_id) if self.max_id else TOP

    @property
    def after(self) -> int:
        """All ids of the page are above this one."""
        if self.min_id:
            return _bound("min_id", self.min_id)
        return _bound("since_id", self.since_id) if self.since_id else 0

    def require_downwards(self) -> None:
        """Raises Problem for a lower bound, which lists without a link to newer entries cannot obey."""
        if self.after:
            raise Problem("invalid_field", "This list has no since_id or min_id; follow its Link header.")

    def count(self, usual: int = LIMIT, most: int = LIMIT_MAX) -> int:
        return min(self.limit, most) if self.limit > 0 else usual


class Slice(NamedTuple):
    """The newest entries below a bound."""

    entries: list[Entry]  # newest first
    next: int | None  # the last id that was passed; None at the end of the list


Read = Callable[[int, int], Awaitable[Slice]]  # takes the bound, and the number of entries


def _bound(name: str, text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise Problem("invalid_field", f"{name}: expected an id, which has only digits")
    return TOP if len(text) > len(str(TOP)) else min(int(text), TOP)


def slice_of(entries: Iterable[Entry], count: int) -> Slice:
    """Return the first entries of a list, without those whose content is None."""
    shown: list[Entry] = []
    for passed, entry in enumerate(islice(entries, PASSED_MAX), 1):
        if entry[1] is not None:
            shown.append(entry)
        if len(shown) == count or passed == PASSED_MAX:
            return Slice(shown, entry[0])
    return Slice(shown, None)


async def read_page(paging: Paging, read: Read, count: int = 0) -> Slice:
    """Return the page that the parameters select, newest first. `count` replaces the usual size."""
    after, before, count = paging.after, paging.before, count or paging.count()
    if before <= after + 1:
        return Slice([], None)
    if paging.min_id:
        return Slice(await _directly_above(read, after, before, count), None)
    entries: list[Entry] = []
    for reads in range(1, EMPTY_READS_MAX + 1):
        newest, last = await read(before, count)
        entries += [entry for entry in newest if entry[0] > after] if after else newest
        if last is None or last <= after + 1 or len(entries) >= count:
            return Slice(entries[:count], None)
        before = last
        if entries and reads >= READS_MAX:
            break
        await trio.lowlevel.checkpoint()
    return Slice(entries, before)


async def _directly_above(read: Read, after: int, before: int, count: int) -> list[Entry]:
    entries: list[Entry] = []  # Invariant: these are all entries from the page's lower bound up to `after`.
    bounds = [before]
    for _ in range(HALVING_READS_MAX):
        newest, last = await read(bounds[-1], count)
        if last is not None and last > after + 1:
            bounds += [last, (after + last) // 2 + 1]  # The slice above `last` needs only one more read.
            await trio.lowlevel.checkpoint()
            continue
        entries = [entry for entry in newest if entry[0] > after] + entries
        after = bounds.pop() - 1
        if len(entries) >= count or not bounds:
            break
    return entries[-count:]


def _link_start(base: str, path: str, query: bytes) -> str:
    arguments = parse_qsl(query.decode(errors="replace"))
    kept = urlencode([pair for pair in arguments if pair[0] not in (*BOUNDS, "access_token")])
    return f"<{base}{quote(path)}?{kept}{'&' if kept else ''}"


_kept_link_start: Final = lru_cache(maxsize=256)(_link_start)


def add_link(request: Request, base: str, oldest: int | None, newest: int | None) -> None:
    """Name the pages below `oldest` and above `newest` in the response. `base` is the site's address."""
    address = base, request.path, request.query_string
    is_short = len(base) + len(request.path) + len(request.query_string) <= KEPT_ADDRESS_MAX
    start = _kept_link_start(*address) if is_short else _link_start(*address)
    links = [f'{start}max_id={oldest}>; rel="next"'] if oldest else []
    links += [f'{start}min_id={newest}>; rel="prev"'] if newest else []
    if links:
        request.answer_headers["Link"] = ", ".join(links)


def render_page(request: Request, base: str, page: Slice) -> Response:
    """Return a result of `read_page` with its links."""
    entries = page.entries
    oldest, newest = (entries[-1][0], entries[0][0]) if entries else (None, None)
    add_link(request, base, page.next or oldest, newest)
    return render([content for _, content in entries])
