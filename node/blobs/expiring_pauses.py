"""Decides which pauses are still valid, by how long their values have not changed; pure."""

from collections.abc import Mapping


class ExpiringPauses:
    """The pauses that one node has seen. Each is valid until its value has been the same for `limit_s`
    seconds of this node's own clock."""

    def __init__(self, limit_s: float) -> None:
        self._limit_s = limit_s
        self._seen: dict[str, tuple[str, float]] = {}  # name → value, and when it was first seen
        self.is_any_valid = False

    def observe(self, stored: Mapping[str, str], now: float) -> list[str]:
        """Take note of all stored pauses, name → value. Returns the names of the expired ones."""
        seen = self._seen
        self._seen = {
            name: seen[name] if name in seen and seen[name][0] == value else (value, now)
            for name, value in stored.items()
        }
        expired = [name for name, (_, since) in self._seen.items() if now - since >= self._limit_s]
        self.is_any_valid = len(expired) < len(self._seen)
        return expired
