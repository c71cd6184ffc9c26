"""Imports a library when it is first used, so that a node starts sooner and needs less memory.

    if TYPE_CHECKING:
        import jwt
    else:
        jwt = LateModule("jwt")

An import blocks its thread, so the event loop leaves those of more than about 20 ms to a worker thread.
`tests/budgets/test_start.py` lists the libraries that a starting node must not load.
"""

from importlib import import_module
from typing import Any


class LateModule:
    """Stands for a module. Any thread may use it."""

    def __init__(self, name: str) -> None:
        self.__name = name

    def __getattr__(self, attribute: str) -> Any:
        if attribute.startswith("__"):  # tools that inspect a module's globals do not use the library
            raise AttributeError(attribute)
        value = getattr(import_module(self.__name), attribute)
        setattr(self, attribute, value)
        return value
