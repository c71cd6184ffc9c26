"""Questions before commands that cannot be undone, and checks of the ids in their arguments."""

import sys

import click


def has_terminal() -> bool:
    return sys.stdin.isatty()


def confirm(question: str, yes: bool) -> None:
    """Ask on the terminal, unless `yes`. Exits if the answer is no."""
    if yes:
        return
    if not has_terminal():
        raise click.UsageError("there is no terminal for the confirmation; use --yes")
    click.confirm(question, abort=True, err=True)


def number(text: str) -> str:
    """Return an id that can be part of a path. Exits for anything else."""
    if not (text.isascii() and text.isdecimal()):
        raise click.UsageError(f"{text!r}: an id is a decimal number")
    return text
