"""Output of commands: tables, JSON with --json, messages and progress on stderr, exit codes.

Text from users and servers (names, captions, file names) may contain control characters. All of it passes
through `printable`, so that the terminal interprets none of it and it cannot imitate other output.
"""

import re
import sys
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from shutil import which
from typing import Any, Final, NoReturn, TypeVar

import click
import msgspec

from cli.client.streams import is_utf8_expected

FAILED: Final = 1
USAGE: Final = 2
NOT_FOUND: Final = 3
DENIED: Final = 4
UNREACHABLE: Final = 5
JOINERS: Final = "\u200c\u200d"  # harmless: they join emoji and Persian letters
# A character, or a flag that is spelled with tags, as that of Wales is.
SIGN: Final = re.compile("\U0001f3f4[\U000e0020-\U000e007e]{1,8}\U000e007f|.", re.DOTALL)
INDENT: Final = "  "  # before each further line of a message
# Characters above this are emoji or letters, even if they are newer than this version of Python.
EMOJI_FIRST: Final = 0x1F000
EMOJI_END: Final = 0xE0000
PIPED_WIDTH: Final = 1000  # columns without a terminal: lines are not folded
WATCH_INTERVAL_S: Final = 2.0  # between two requests of --watch

F = TypeVar("F", bound=Callable[..., Any])


class Failure(click.ClickException):
    """An error to be printed without a traceback, and the exit code."""

    def __init__(self, message: str, code: int = FAILED) -> None:
        super().__init__(message)
        self.exit_code = code  # type: ignore[misc]  # click reads it from the instance, too

    def show(self, file: Any = None) -> None:
        click.echo(f"{click.style('Error', fg='red')}: {message(self.message)}", err=True)


def fail(message: str, code: int = FAILED) -> NoReturn:
    raise Failure(message, code)


def json_option[F: Callable[..., Any]](command: F) -> F:
    """`--json`, as the parameter `as_json`."""
    return click.option("--json", "as_json", is_flag=True, help="Print JSON to standard output.")(command)


def watch_option[F: Callable[..., Any]](command: F) -> F:
    """`--watch`, as the parameter `watch`."""
    return click.option("--watch", is_flag=True, help="Refresh every two seconds until Ctrl-C.")(command)


def print_json(value: Any) -> None:
    """Print JSON. Characters that a terminal might interpret or hide are escaped, which keeps the values."""
    text = msgspec.json.format(msgspec.json.encode(value), indent=2).decode()
    click.echo("\n".join(_to_escape().sub(_escaped, line) for line in text.split("\n")))


def print_json_line(value: Any) -> None:
    """Print JSON on one line, escaped like `print_json`."""
    click.echo(_to_escape().sub(_escaped, msgspec.json.encode(value).decode()))


def print_result(result: Any, text: str, as_json: bool) -> None:
    """Print the result as JSON to stdout, or the text to stderr."""
    if as_json:
        print_json(result)
    else:
        note(text)


def print_toml(text: str) -> None:
    """Print TOML, escaped like JSON."""
    click.echo("\n".join(_to_escape().sub(_escaped_in_toml, line) for line in text.split("\n")), nl=False)


def print_table(columns: Sequence[str], rows: Iterable[Sequence[Any]], *, empty: str = "none") -> None:
    """Print rows with headings; without rows, print `empty` to stderr."""
    from rich.box import SIMPLE_HEAD
    from rich.table import Table
    from rich.text import Text

    table = Table(box=SIMPLE_HEAD if sys.stdout.isatty() else None, pad_edge=False)
    for place, column in enumerate(columns):
        table.add_column(
            column, overflow="fold", no_wrap=place == 0
        )  # ids stay whole, so that they can be copied
    for row in rows:
        table.add_row(*(Text(printable(_formatted(cell))) for cell in row))
    if table.row_count:
        _console().print(table)
    else:
        note(empty)


def print_fields(fields: dict[str, Any]) -> None:
    """Print one field per line."""
    from rich.table import Table
    from rich.text import Text

    table = Table(box=None, show_header=False, pad_edge=False)
    table.add_column(style="bold")
    table.add_column(overflow="fold")
    for name, value in fields.items():
        table.add_row(name, Text(printable(_formatted(value))))
    _console().print(table)


def _formatted(value: Any) -> str:
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)


def note(text: str) -> None:
    """Print a message to stderr: it is not part of the result."""
    click.echo(message(text), err=True)


def printable(text: str) -> str:
    """Return the text on one line. Line ends, tabs and special spaces become spaces; characters that a
    terminal would interpret, reorder or hide become `·`."""
    return "".join(
        sign if sign.isprintable() or len(sign) > 1 else _visible(sign) for sign in SIGN.findall(text)
    )


def message(text: str) -> str:
    """Return a text of several `printable` lines. All but the first are indented, so that quoted text cannot
    imitate another message."""
    return f"\n{INDENT}".join(printable(line) for line in text.split("\n"))


def _visible(letter: str) -> str:
    if letter in JOINERS:
        return letter
    if letter in "\n\r\t" or unicodedata.category(letter) == "Zs":
        return " "
    later = unicodedata.category(letter) == "Cn" and EMOJI_FIRST <= ord(letter) < EMOJI_END
    return letter if later else "·"


# Control characters, those that format or reorder text, line separators, surrogates, private and unassigned.
_UNPRINTABLE: Final = re.compile(
    "[\x00-\x1f\x7f-\xa0\xad\u0600-\u0605\u061c\u06dd\u070f\u0890\u0891\u08e2\u180e\u2000-\u200f\u2028-\u202f"
    "\u205f-\u206f\ud800-\uf8ff\ufeff\ufff0-\uffff\U000110bd\U000110cd\U00013430-\U0001345f"
    "\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U0010ffff]"
)


def _to_escape() -> re.Pattern[str]:
    """JSON and TOML must be UTF-8, so only their ASCII form is right in other encodings too."""
    return _UNPRINTABLE if is_utf8_expected() else re.compile("[^ -~]")


def _escaped(match: re.Match[str]) -> str:
    """RFC 8259 §7: four hexadecimal digits for each UTF-16 code unit."""
    units = match[0].encode("utf-16-be", "surrogatepass").hex()
    return "".join(f"\\u{units[place : place + 4]}" for place in range(0, len(units), 4))


def _escaped_in_toml(match: re.Match[str]) -> str:
    """TOML 1.0, "String": four or eight hexadecimal digits for each code point."""
    code = ord(match[0])
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


def called() -> str:
    """Return the command that starts this program: `heliograph` if that is on the PATH, otherwise its
    path."""
    own, on_path = Path(sys.argv[0]), which("heliograph")
    if own.name != "heliograph" or (on_path and Path(on_path).resolve() == own.resolve()):
        return "heliograph"
    below = Path.cwd()
    return str(own.relative_to(below)) if own.is_absolute() and own.is_relative_to(below) else str(own)


def size(count: int) -> str:
    """Format bytes, for example `1.5 GiB`."""
    value = float(count)
    for unit in ("B", "KiB", "MiB", "GiB"):
        if value < 1024:
            return f"{value:.0f} {unit}" if unit == "B" else f"{value:.1f} {unit}"
        value /= 1024
    return f"{value:.1f} TiB"


class ProgressBar:
    """Shows progress with `update(what, done, total)`; a total of 0 means that it is unknown."""

    def __init__(self, update: Callable[[str, int, int], None]) -> None:
        self.update = update


@contextmanager
def progress() -> Iterator[ProgressBar]:
    """A progress bar on stderr if that is a terminal; otherwise nothing is shown."""
    if not sys.stderr.isatty():
        yield ProgressBar(lambda _what, _done, _total: None)
        return
    from rich.console import Console
    from rich.markup import escape
    from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
    with Progress(*columns, console=Console(stderr=True), transient=True) as bar:
        task = bar.add_task("…", total=None)

        def update(what: str, done: int, total: int) -> None:
            bar.update(task, description=escape(printable(what)), completed=done, total=total or None)

        yield ProgressBar(update)


def _console() -> Any:
    from rich.console import Console

    return Console() if sys.stdout.isatty() else Console(width=PIPED_WIDTH, no_color=True)
