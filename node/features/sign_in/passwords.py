"""Hashes and checks passwords with Argon2id, in a limited number of worker threads.

A hash takes 0.1 s of CPU time and 64 MiB, so an attacker could exhaust a small machine with sign-ins.
Therefore both the number of parallel hashes and the queue are bounded. A sign-in with an unknown username
takes as long as one with a known username, so that response times do not reveal which accounts exist.

Passwords are normalized before they are hashed (`runtime/opaque_strings.py`). Earlier versions hashed them as
typed, so a check tries up to three spellings. Their number depends only on the typed text, never on the
account, and most passwords have one spelling.
"""

from collections.abc import Callable
from enum import Enum
from typing import Final

import trio
from argon2 import PasswordHasher
from argon2.exceptions import InvalidHashError, VerificationError

from node.runtime.opaque_strings import normalised, spellings
from node.runtime.problems import CodedError
from node.runtime.settings import Accounts

PASSWORD_MIN: Final = 8
PASSWORD_MAX: Final = 1024
SALT_CHARACTERS: Final = 22  # base64 of 16 bytes
HASH_CHARACTERS: Final = 43  # of 32 bytes


class Busy(CodedError):
    """The queue of passwords to hash is full."""

    code = "unavailable"


class Match(Enum):
    """The result of checking a password."""

    NONE = "none"
    NORMALISED = "normalised"
    OTHER_SPELLING = "other spelling"  # correct, but the hash is from another spelling and should be replaced


class Passwords:
    def __init__(self, settings: Accounts) -> None:
        self._hasher = PasswordHasher(
            settings.argon2_passes, settings.argon2_memory_kib, settings.argon2_lanes
        )
        # A hash that matches no known password, and takes as long to check as a real one.
        self._decoy = (
            f"$argon2id$v=19$m={settings.argon2_memory_kib},t={settings.argon2_passes}"
            f",p={settings.argon2_lanes}${'A' * SALT_CHARACTERS}${'A' * HASH_CHARACTERS}"
        )
        self._slots = trio.CapacityLimiter(settings.argon2_parallel_max)
        self._queue_max = settings.argon2_queue_max
        self._waiting = 0

    async def hash(self, password: str) -> str:
        """Return the encoded Argon2id hash of the normalised password. Raises Busy."""
        return await self._run(self._hasher.hash, normalised(password))

    async def check(self, encoded: str | None, password: str) -> Match:
        """Compare a typed password with a hash. `encoded` is None if there is no such account; this takes as
        long as a wrong password. Raises Busy."""
        for number, spelling in enumerate(spellings(password)):
            matches = await self._run(self._verify, encoded or self._decoy, spelling)
            if matches and encoded is not None:
                return Match.OTHER_SPELLING if number else Match.NORMALISED
        return Match.NONE

    def _verify(self, encoded: str, password: str) -> bool:
        try:
            return self._hasher.verify(encoded, password)
        except (VerificationError, InvalidHashError):
            return False

    async def _run[T](self, function: Callable[..., T], *arguments: str) -> T:
        if self._waiting >= self._queue_max:
            raise Busy(f"{self._waiting} sign-ins are waiting")
        self._waiting += 1
        try:
            return await trio.to_thread.run_sync(function, *arguments, limiter=self._slots)
        finally:
            self._waiting -= 1
