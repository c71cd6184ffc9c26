"""Reads passwords and passphrases: typed at a prompt, or the first line of a file or of standard input.

They never come from the command line, which other users of the machine can read.
"""

import sys
from typing import BinaryIO

import click

from node.runtime.text_input import NotText, first_line


def ask(what: str, option: str, file: BinaryIO | None, *, confirm: bool) -> str:
    """Read the secret named `what` from `file`, which `option` gave, or from a prompt. Raises
    click.UsageError."""
    if file is not None:
        try:
            line = first_line(file)
        except NotText as error:
            raise click.UsageError(f"{option}: {error}") from None
        if not line:
            raise click.UsageError(f"{option}: there is no {what} in the first line")
        return line
    if not sys.stdin.isatty():
        raise click.UsageError(f"there is no terminal to ask for the {what}: use {option}")
    typed: str = click.prompt(what.capitalize(), hide_input=True, confirmation_prompt=confirm, err=True)
    return typed


def ask_password(from_stdin: bool, *, confirm: bool = True) -> str:
    """Read a password; with `--password-stdin`, from the first line of standard input."""
    file: BinaryIO | None = sys.stdin.buffer if from_stdin else None
    return ask("password", "--password-stdin", file, confirm=confirm)


def ask_code(from_stdin: bool) -> str:
    """Read a code of the second factor; with `--password-stdin`, from the line after the password."""
    if not from_stdin:
        return ask("code of your second factor", "--password-stdin", None, confirm=False)
    try:
        line = first_line(sys.stdin.buffer)
    except NotText as error:
        raise click.UsageError(f"--password-stdin: {error}") from None
    if not line:
        detail = "this account has a second factor: write a code into the line after the password"
        raise click.UsageError(f"--password-stdin: {detail}")
    return line
