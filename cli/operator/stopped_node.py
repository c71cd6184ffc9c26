"""Errors of commands that use the data directory of a stopped node."""

from collections.abc import Iterator
from contextlib import contextmanager

from cli.client.output import fail


@contextmanager
def stopped_node(*errors: type[Exception]) -> Iterator[None]:
    """Turn errors of the directory and its files into failures with one line, and these `errors` too."""
    from storage.directory import DirectoryDamaged, DirectoryForeign, DirectoryInUse, DirectoryTooNew
    from storage.shard import UNREADABLE

    expected: tuple[type[Exception], ...] = (
        *(DirectoryDamaged, DirectoryForeign, DirectoryTooNew),
        *(OSError, *UNREADABLE, *errors),
    )
    try:
        yield
    except DirectoryInUse as error:
        fail(f"{error}; stop it first")
    except expected as error:
        fail(str(error))
