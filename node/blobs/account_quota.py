"""Applies the quotas of accounts to uploads. `quotas/commands.py` has the rules."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from itertools import islice
from typing import Final

import msgspec

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from cluster.routing.footprint import own_footprint
from node.runtime.database import Database
from node.social.blob_references import blob_partition
from node.social.feature_levels import Level
from node.social.records import BLOB_REFERENCES
from node.social.space_claims import (
    ClaimSpace,
    WithinQuota,
    check_quota,
    claimed_bytes,
    quota_of,
    with_trash_advice,
)
from node.social.trash_rows import whole_total
from storage.ids import partition_of
from storage.rows import Reader

REFERENCES_READ_MAX: Final = 100  # of a blob, to find one of the account


class AccountQuota:
    def __init__(self, database: Database, bytes_max: int) -> None:
        """`bytes_max`: 0 for no limit."""
        self._database = database
        self._bytes_max = bytes_max

    @property
    def _has_claims(self) -> bool:
        return self._database.level >= Level.STRICT

    def limit(self, owner: int) -> int:
        """Return the account's own quota, or else that of the settings; 0 for no limit."""
        with self._database.read() as rows:
            return quota_of(rows, owner, self._bytes_max)

    async def claim(self, owner: int, sizes: Mapping[bytes, int]) -> None:
        """Claim space for blobs before they are stored. Raises Refused `quota_reached`, and the router's
        errors."""
        with self.naming_whole_trash(owner):
            await self._claim(owner, sizes)

    async def _claim(self, owner: int, sizes: Mapping[bytes, int]) -> None:
        if not (bytes_max := self.limit(owner)):
            return
        with self._database.read() as rows:
            # A blob that the account has already needs no more disk space, and a retry would never use it.
            new = {
                blob: size for blob, size in sizes.items() if self._has_claims and not _has(rows, owner, blob)
            }
            if unclaimed := sum(sizes.values()) - sum(new.values()):
                check_quota(rows, owner, unclaimed, bytes_max, now_ms())
        if new:
            claim = ClaimSpace(owner, tuple(new.items()), bytes_max)
            with own_footprint():  # it expires, and a retry uses it
                await self._database.do(partition_of(owner), claim)

    async def check_room(self, owner: int, size: int) -> None:
        """Refuse a long upload before it is received. Raises Refused `quota_reached`, and the router's
        errors."""
        if not (bytes_max := self.limit(owner)):
            return
        await self._database.require_current(partition_of(owner))
        with self.naming_whole_trash(owner), self._database.read() as rows:
            if (
                claimed_bytes(rows, owner, now_ms()) < size
            ):  # otherwise it may be a retry, which has its space
                check_quota(rows, owner, size, bytes_max, now_ms())

    @contextmanager
    def naming_whole_trash(self, owner: int) -> Iterator[None]:
        """Add the trash of the owner's custodians to a refusal, because apply functions cannot read it."""
        try:
            yield
        except Refused as refusal:
            if refusal.code != "quota_reached":
                raise
            with self._database.read() as rows:
                size = whole_total(rows, owner).size
            raise Refused(refusal.code, with_trash_advice(refusal.detail, size)) from None

    def limited(self, owner: int, command: msgspec.Struct) -> msgspec.Struct:
        """Return the command in a form that is refused if it exceeds the quota."""
        bytes_max = self.limit(owner)
        return WithinQuota(owner, command, bytes_max) if bytes_max and self._has_claims else command


def _has(rows: Reader, owner: int, blob: bytes) -> bool:
    references = islice(BLOB_REFERENCES.scan(rows, blob_partition(blob), blob), REFERENCES_READ_MAX)
    return any(reference.owner == owner and reference.confirmed for _, reference in references)
