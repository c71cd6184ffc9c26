"""Finds out through the buckets whether another node with this one's identity is running.

A snapshot of a running node starts exactly as that node does after a crash. So both write a random question,
`?TEXT`, into an object that a running node polls and replaces with the answer, `!TEXT`. Nodes that start
together share the question that is open. Each copy of a site has an object of its own.
"""

import secrets
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Final

from node.buckets.errors import BucketError

if TYPE_CHECKING:
    from node.buckets.client import Bucket
    from node.features.offload.store import ObjectStore

QUESTION: Final = "?"
ANSWER: Final = "!"
TEXT_BYTES_MAX: Final = 64


class RollCall:
    """The roll call in one bucket. Methods raise BucketError."""

    def __init__(self, store: ObjectStore, bucket: int, name: Callable[[], str]) -> None:
        self.silent_polls = 0  # since this node's question was written
        self._store = store
        self._number = bucket
        self._bucket = store.buckets[bucket]
        self._name = name
        self._question = ""

    async def poll(self) -> bool:
        """Write a question unless one is open. Return whether another node has answered."""
        text = await self._read()
        if self._question and text == ANSWER + self._question[1:]:
            return True
        if not text.startswith(QUESTION):
            text = QUESTION + secrets.token_hex(16)
            await self._write(text)
        self.silent_polls = self.silent_polls + 1 if text == self._question else 0
        self._question = text
        return False

    async def end(self) -> None:
        await self._store.call(self._number, partial(self._bucket.delete, self._name()))

    async def is_open(self) -> bool:
        return (await self._read()).startswith(QUESTION)

    async def answer(self) -> None:
        if (text := await self._read()).startswith(QUESTION):
            await self._write(ANSWER + text[1:])

    async def _read(self) -> str:
        return await self._store.call(self._number, partial(read_text, self._bucket, self._name()))

    async def _write(self, text: str) -> None:
        await self._store.call(self._number, partial(self._bucket.put, self._name(), text.encode()))


def read_text(bucket: Bucket, name: str) -> str:
    """Return the text of a small object; empty if it is missing or damaged. Blocks."""
    try:
        return bucket.get(name, TEXT_BYTES_MAX).decode("ascii", "ignore")
    except BucketError as error:
        if error.cause not in ("missing", "damaged"):
            raise
        return ""
