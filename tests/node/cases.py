"""For tests that try several cases with one node, because starting a node takes longer than a case."""

from contextlib import contextmanager


@contextmanager
def case(value):
    """Name the case in the report of a failure."""
    try:
        yield
    except Exception as error:
        error.add_note(f"in the case {value!r:.200}")
        raise
