"""Reads text files as editors and spreadsheets save them."""

from itertools import islice
from pathlib import Path
from typing import Final

from cli.client.output import Failure, note
from node.runtime.text_encodings import Reading, read_text
from node.runtime.text_input import NotText

SHOWN_MAX: Final = 5  # lines of a file whose encoding is a guess
LINE_SHOWN_MAX: Final = 100  # characters


def read_file(path: Path) -> str:
    """Return the text of a file. If its encoding is a guess, shows lines that depend on it. Raises
    Failure."""
    try:
        reading = read_text(path.read_bytes())
    except OSError as error:
        raise Failure(f"{path} cannot be read: {error.strerror}") from None
    except NotText as error:
        raise Failure(f"{path}: {error}") from None
    show_guess(path, reading)
    return reading.text


def show_guess(path: Path, reading: Reading) -> None:
    """If the encoding of a file is a guess, print it with lines that depend on it."""
    if reading.is_guess:
        note(f"{path} is read as {reading.encoding}. If these letters are wrong, save it as UTF-8:")
        for line in islice((line for line in reading.text.splitlines() if not line.isascii()), SHOWN_MAX):
            note(f"  {line.strip()[:LINE_SHOWN_MAX]}")
