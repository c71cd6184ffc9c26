"""Knows whether this site is a copy, and changes that."""

import secrets
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Final, NamedTuple

import trio
from msgspec.structs import replace

from cluster.members import lineages, meta
from cluster.members.meta_rows import SETTINGS, SettingKey
from cluster.partition.keys import META_PARTITION
from node.features.copies.reads import COPY
from node.runtime.database import Database
from node.runtime.logs import get_logger
from storage import origin

log = get_logger("node")

ADOPTION: Final = "copy.adopted"  # a setting like COPY: a random name of the last adoption, and the copy's
PAUSED: Final = (
    "It sends no mail, push messages, webhooks, activities or purges, and deletes nothing of the original"
)
ADVICE: Final = "if the original will never run again, run `heliograph node adopt`"
DOUBT: Final = "this node was not stopped cleanly, and may be a snapshot of a running one"
DOUBT_ADVICE: Final = "if no other copy of the site runs, `heliograph node adopt` ends the wait"


class Standing(NamedTuple):
    """What the site's rows say. All fields are empty for a site that has never been copied."""

    copy: str
    evidence: str
    adoption: str
    adopted_copy: str


class Copies:
    """Methods that change the rows raise Refused and Postponed."""

    def __init__(self, database: Database, data: Path) -> None:
        self.origin = origin.load(data)
        self.changed = trio.Event()  # replaced after each change
        self.roll_call_ended = trio.Event()  # or has taken too long; a node with a bucket replaces it
        self.roll_call_ended.set()
        self.is_roll_call_overdue = False
        self.holds_mark = False  # this node has replaced its mark in the bucket since its start
        self.majority_holds_marks: Callable[[], Awaitable[bool]]  # set by the services that know the peers
        self._database = database
        self._data = data
        self._awaits_bucket = False
        self._changing, self._saving = trio.Lock(), trio.Lock()

    def standing(self) -> Standing:
        with self._database.read() as rows:
            stored = (SETTINGS.get(rows, SettingKey(META_PARTITION, name)) for name in (COPY, ADOPTION))
            return Standing(
                *(part for row in stored for part in (row.value if row else "").partition(" ")[::2])
            )

    @property
    def evidence(self) -> str:
        """Why this site is a copy, or may be one; empty for the original."""
        pending = self.origin.pending
        return "" if pending == origin.ADOPTED else pending or self.standing().evidence

    @property
    def advice(self) -> str:
        """The advice for the operator of a copy."""
        sign = {origin.CLONED: "machine", origin.COPIED: "files"}.get(self.evidence)
        if not sign:
            return ADVICE
        ignored = sign if self.origin.ignored in ("nothing", sign) else "both"
        return f"{ADVICE}; add `--ignore {ignored}` if this recurs at each start"

    @property
    def is_decided(self) -> bool:
        """Whether the rows say all that this node can know."""
        return not (self.origin.pending or self._awaits_bucket)

    def await_bucket(self, is_awaited: bool) -> None:
        self._awaits_bucket = is_awaited
        self._notify()

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        if any(COPY.encode() in key for key in keys):
            self._notify()

    def partition_installed(self, partition: int) -> None:
        if partition == META_PARTITION:
            self._notify()

    def _notify(self) -> None:
        self.changed.set()
        self.changed = trio.Event()

    async def wait_until(self, *, is_original: bool) -> None:
        """Wait until the site is the original, or is not. An undecided site is not."""
        while True:
            changed = self.changed
            if (self.is_decided and not self.standing().copy) == is_original:
                return
            await changed.wait()
            await self._database.visible(META_PARTITION)

    # --- changes ---------------------------------------------------------------------------------------
    async def become_copy(self, evidence: str) -> None:
        async with self._changing:
            await self._database.require_current(META_PARTITION)
            with self._database.read() as rows:
                owned = lineages.read(rows).owned
            # First, because a copy deletes what it owns without asking the bucket.
            await self.set_lineages(owned, lineages.INHERITED)
            await self._set(COPY, f"{secrets.token_hex(4)} {evidence}")
            await self.note(may_be_snapshot=False)  # no other node has the new name
            await self.settle()

    async def adopt(self) -> None:
        """Make this site the original."""
        if self.origin.pending not in ("", origin.ADOPTED):
            await self.become_copy(self.origin.pending)
        async with self._changing:
            await self._database.require_current(META_PARTITION)
            before = self.standing()
            await self._set(ADOPTION, f"{secrets.token_hex(8)} {before.copy or before.adopted_copy}")
            await self._set(COPY, "")
            await self.settle()
        log.info("site_adopted")

    async def settle(self) -> None:
        """Forget what the data directory has noted, and report what the rows say."""
        if self.origin.pending:
            await self.note(pending="")
        if evidence := self.evidence:
            log.warning("site_is_a_copy", reason=f"{evidence}. {PAUSED}", advice=self.advice)

    async def note(self, **changes: object) -> bool:
        """Change the file in the data directory. Returns whether that is durable."""
        async with self._saving:
            self.origin = replace(self.origin, **changes)
            self._notify()
            try:
                await trio.to_thread.run_sync(origin.save, self._data, self.origin)
            except OSError as error:
                log.warning("origin_not_saved", reason=str(error))
                return False
            return True

    async def set_lineages(self, numbers: Iterable[int], state: str) -> None:
        for lineage in numbers:
            await self._set(lineages.setting(lineage), state)

    async def _set(self, setting: str, value: str) -> None:
        command = meta.encode(meta.SetSetting(setting, value))
        await self._database.router.execute(META_PARTITION, command, grows=False)
        await self._database.require_visible(META_PARTITION)
