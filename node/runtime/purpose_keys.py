"""A separate, replaceable key for each purpose: API keys, links, authenticator apps and so on.

A key follows from the cluster's secret, its purpose and the salt of its generation. Edge nodes lack that
secret and request the keys from their peers (`key_service.py`). Something that has an id is valid
only under the generation that was in force when the id was made. So an old key cannot forge what was issued
after it was replaced, and what it signed keeps working until an admin ends it.
"""

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final, NoReturn

import msgspec

from cluster.clock import now_ms
from node.runtime.database import Behind, Reads
from node.runtime.logs import get_logger
from node.runtime.tokens import EDGE_SECRET_BYTES, Signer, derive, webhook_secret
from node.social.key_generations import generations
from node.social.keys import SITE_PARTITION

log = get_logger("node")

API_KEYS: Final = "api-keys"
WEBHOOKS: Final = "webhooks"
# The purposes that admins name, each with the uses that callers of `Signer` name. All other uses are digests
# for finding rows, or need a secret that is not in any row; their key never changes.
PURPOSES: Final = {
    API_KEYS: ("api key",),
    "authenticators": ("authenticator app",),
    "password-links": ("account link",),
    "guest-links": ("guest link", "opened guest link", "judge link"),
    "invitations": ("sign-up invitation", "personal invitation", "one-time password"),
    "tickets": ("ticket", "booking place"),
    WEBHOOKS: (WEBHOOKS,),
    "sign-in": ("second step", "passkey", "decisions", "device", "sealed value", "terminal sign-in"),
    "sessions": ("csrf", "refresh"),
    "urls": ("media", "upload", "imported file"),
}
# An edge node needs these to serve pages after a start without peers. It keeps the others only in memory.
STORED_ON_EDGES: Final = ("sessions", "urls")
EDGE_KEYS: Final = "edge.keys"  # in keys/
_PURPOSE_OF: Final = {use: purpose for purpose, uses in PURPOSES.items() for use in uses}

KeyEntry = tuple[str, bytes, bytes]  # purpose, salt, key


def _not_received() -> NoReturn:
    raise Behind(SITE_PARTITION)


class PurposeSigner(Signer):
    """Signs with the keys of the purposes. If an edge node lacks a key, its methods call `on_missing`, which
    raises."""

    def __init__(
        self, secret: bytes, database: Reads, keys: Path, on_missing: Callable[[], NoReturn] = _not_received
    ) -> None:
        super().__init__(derive(secret, "urls"))
        self.is_edge = len(secret) == EDGE_SECRET_BYTES
        self.edge_file = keys / EDGE_KEYS
        self._cluster_secret = secret
        self._database = database
        self._on_missing = on_missing
        self._version = -1
        self._salts: dict[str, list[tuple[int, bytes]]] = {}  # by purpose: (from_ms, salt), the newest first
        self._known: dict[tuple[str, bytes], bytes] = {}

    def keys_for(self, use: str, issued_ms: int | None = None) -> Iterator[bytes]:
        purpose = _PURPOSE_OF.get(use)
        if purpose is None:
            return iter((self._secret,))
        salts = self.salts().get(purpose) or [(0, b"")]
        if len(salts) == 1:  # A page of an album signs 150 URLs, and generators are slow.
            return iter((self.key(purpose, salts[0][1]),))
        return self._generations(purpose, salts, issued_ms)

    def _generations(
        self, purpose: str, salts: list[tuple[int, bytes]], issued_ms: int | None
    ) -> Iterator[bytes]:
        at_ms = now_ms() if issued_ms is None else issued_ms
        # After the generation of that time was ended, the oldest remaining one takes its place.
        in_force = next((salt for from_ms, salt in salts if from_ms <= at_ms), salts[-1][1])
        yield self.key(purpose, in_force)
        if issued_ms is None:
            yield from (self.key(purpose, salt) for _, salt in salts if salt != in_force)

    def starts_between(self, use: str, after_ms: int, until_ms: int) -> list[int]:
        salts = self.salts().get(_PURPOSE_OF[use], ())
        return [from_ms for from_ms, _ in salts if after_ms < from_ms <= until_ms]

    def salts(self) -> dict[str, list[tuple[int, bytes]]]:
        """Return the generations of each purpose that this node knows, the newest first."""
        version = self._database.version(SITE_PARTITION)
        if version != self._version:
            salts: dict[str, list[tuple[int, bytes]]] = {}
            with self._database.read() as rows:
                for from_ms, generation in reversed(generations(rows).items()):
                    for purpose in generation.purposes:
                        salts.setdefault(purpose, []).append((from_ms, generation.salt))
            self._version, self._salts = version, salts
        return self._salts

    def key(self, purpose: str, salt: bytes) -> bytes:
        if not salt:
            return webhook_secret(self._cluster_secret) if purpose == WEBHOOKS else self._secret
        if (purpose, salt) not in self._known:
            if not self.is_edge:
                self._known[purpose, salt] = derive(self._cluster_secret, f"{purpose} {salt.hex()}")
            elif purpose in STORED_ON_EDGES:
                self._read_edge_file()
        if (purpose, salt) not in self._known:
            self._on_missing()
        return self._known[purpose, salt]

    def needed(self) -> list[tuple[str, bytes]]:
        """Purpose and salt of all keys that an edge node gets from its peers."""
        return [(purpose, salt) for purpose, salts in self.salts().items() for _, salt in salts if salt]

    def lacks_keys(self) -> bool:
        return self.is_edge and any(name not in self._known for name in self.needed())

    def add(self, entries: Sequence[KeyEntry]) -> None:
        self._known.update(((purpose, salt), key) for purpose, salt, key in entries)

    def _read_edge_file(self) -> None:
        try:
            self.add(msgspec.msgpack.decode(self.edge_file.read_bytes(), type=list[KeyEntry]))
        except (OSError, msgspec.DecodeError) as error:  # the keys are requested again
            log.debug("edge_keys_unreadable", reason=str(error))
