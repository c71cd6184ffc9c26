"""How many examples an expensive property tries: all in `make fuzz`, a quarter in the quick tests."""

from hypothesis import settings


def examples(count):
    return -(-count // 4) if settings().derandomize else count
