"""The social state machine: maps each command, message and piece of work to the function that applies it.

A module of this package that has typed commands exports up to three tables, COMMANDS, MESSAGES and WORK, from
a type to its apply function; `state_machine.py` finds them. A type's integer tag is its name on disk: it is
assigned once and never reused. Apply functions receive `Apply` as their only source of time, ids and rows,
and raise `Refused` to change nothing.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cache, reduce
from operator import or_
from types import ModuleType
from typing import Any

import msgspec

from cluster.partition.apply import Apply
from storage.records import encode_stored

Table = Mapping[type, Callable[..., Any]]


def _join(modules: Iterable[ModuleType], name: str) -> dict[type, Callable[..., Any]]:
    table: dict[type, Callable[..., Any]] = {}
    for module in modules:
        table.update(getattr(module, name, {}))
    return table


@cache  # a decoder for hundreds of types takes tens of milliseconds to build
def _decoder(*types: type) -> msgspec.msgpack.Decoder[Any]:
    return msgspec.msgpack.Decoder(reduce(or_, types) if types else type(None))


class SocialMachine:
    """The application as a partition sees it (`cluster.partition.apply.StateMachine`)."""

    def __init__(self, modules: Iterable[ModuleType]) -> None:
        modules = tuple(modules)
        self._commands = _join(modules, "COMMANDS")
        self._messages = _join(modules, "MESSAGES")
        self._work = _join(modules, "WORK")
        self._decode_command = _decoder(*self._commands).decode
        self._decode_message = _decoder(*self._messages).decode
        self._decode_work = _decoder(*self._work).decode

    def execute(self, apply: Apply, body: bytes) -> bytes:
        command = self._decode_command(body)
        return encode_stored(self._commands[type(command)](apply, command))

    def receive(self, apply: Apply, source: int, body: bytes) -> None:
        message = self._decode_message(body)
        self._messages[type(message)](apply, source, message)

    def continue_work(self, apply: Apply, work: bytes) -> bytes | None:
        piece = self._decode_work(work)
        rest = self._work[type(piece)](apply, piece)
        return None if rest is None else encode_stored(rest)


def encode(command: msgspec.Struct) -> bytes:
    """Return the bytes of a command, message or piece of work."""
    return encode_stored(command)
