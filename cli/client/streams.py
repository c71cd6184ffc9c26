"""Lets every command work in a locale that is not UTF-8.

ASCII is what a system without any locale reports, so it is treated as UTF-8, as click treats it. With other
encodings, such as Latin-1, a missing character is written as an escape, and a warning says so.
"""

import codecs
import io
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

RESULT_ERRORS: Final = "heliograph-result"  # the error handler of stdout
MESSAGE_ERRORS: Final = "heliograph-message"  # that of stderr
LOOK_ALIKES: Final = str.maketrans({"“": '"', "”": '"', "‘": "'", "’": "'", "–": "-", "…": "...", "→": "->"})


def restart_with_utf8() -> None:
    """Replace the process if Python has started with ASCII for arguments, paths and files, because this
    cannot be changed later."""
    is_repeatable = sys.argv[0] not in ("", "-")  # A program from standard input is not.
    if sys.getfilesystemencoding() == "ascii" and is_repeatable and os.environ.get("PYTHONUTF8") != "1":
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], os.environ | {"PYTHONUTF8": "1"})


@contextmanager
def tolerant_streams() -> Iterator[None]:
    """Make the standard streams accept every character. Warns at the end if the result was changed."""
    is_changed = False

    def replace_in_result(error: UnicodeError) -> tuple[str, int]:
        nonlocal is_changed
        is_changed = True
        return _replace(error)

    codecs.register_error(RESULT_ERRORS, replace_in_result)
    codecs.register_error(MESSAGE_ERRORS, _replace)
    for stream, errors in ((sys.stdin, "strict"), (sys.stdout, RESULT_ERRORS), (sys.stderr, MESSAGE_ERRORS)):
        if isinstance(stream, io.TextIOWrapper) and (name := codecs.lookup(stream.encoding).name) != "utf-8":
            stream.reconfigure(encoding="utf-8" if name == "ascii" else name, errors=errors)
    try:
        yield
    finally:
        if is_changed:
            sys.stderr.write(
                f"Warning: characters that {sys.stdout.encoding} lacks were replaced in the output. "
                "For the exact text, use --json or PYTHONIOENCODING=utf-8.\n"
            )


def is_utf8_expected() -> bool:
    """Return whether the reader of standard output is known to expect UTF-8."""
    return getattr(sys.stdout, "errors", None) != RESULT_ERRORS


def _replace(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    missing = error.object[error.start : error.end].translate(LOOK_ALIKES)
    return missing.encode("ascii", "backslashreplace").decode(), error.end
