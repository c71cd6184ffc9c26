"""Locks the backups in a bucket without conditional writes, which some servers ignore.

A contender writes an object of its own into `locks/`, and then lists that folder. It has the lock if it sees
no other live object. Of two contenders, at least the later one sees the other, because listings show all
finished writes. The lock is in the bucket because commands use it without a node, and sites may share it.

The holder writes its object again and again. Others delete the object after EXPIRY_S by the bucket's own
clock, or at once if they can see that its process has ended. After a failure to write it for HOLD_S, the
holder contends again. It continues only if its old object is still there, which shows that nobody else has
had the lock.
"""

import hashlib
import os
import random
import re
import secrets
import threading
import time
from functools import partial
from pathlib import Path
from typing import Final

from node.buckets.errors import BucketError
from node.operations.backups.backup_format import DestinationBusy
from node.operations.backups.locations import BucketPath
from node.runtime.logs import get_logger

log = get_logger("backups")

LOCKS: Final = "locks"
RENEWAL_S: Final = 10.0
HOLD_S: Final = 60.0
EXPIRY_S: Final = 180.0  # leaves time for the retries of the holder's last requests
ATTEMPTS: Final = 3  # contenders that see each other all withdraw
DELAY_S_MAX: Final = 0.3
WATCH_INTERVAL_S: Final = 0.5
_HOLDER: Final = re.compile(r"(\w+)-([0-9]{1,9})-\w+")

_held: set[str] = set()  # names of the objects that this process uses


class BucketLock:
    """Held until `release`. Raises DestinationBusy, BucketError."""

    def __init__(self, root: BucketPath) -> None:
        self._bucket = root.bucket
        self._prefix = (root / LOCKS).key + "/"
        self._machine = _machine()
        self._released = threading.Event()
        self._regaining = threading.Lock()
        for attempt in range(ATTEMPTS):
            time.sleep(random.uniform(0, DELAY_S_MAX) if attempt else 0)
            if self._acquire():
                self._renewer = threading.Thread(target=self._renew, name="backup lock", daemon=True)
                self._renewer.start()
                return
        raise _busy(root)

    def _acquire(self, former: str = "") -> bool:
        # Each attempt has its own name, because others may still be deleting the earlier one.
        name = f"{self._prefix}{self._machine}-{os.getpid()}-{secrets.token_hex(8)}"
        _held.add(name)
        until_s, is_alone = _now_s() + HOLD_S, False
        try:
            self._bucket.put(name, b"lock")
        except BaseException:
            _held.discard(name)
            raise
        try:
            is_alone = self._is_alone(name, former)
        finally:
            if not is_alone:
                self._withdraw(name)
        if is_alone:
            self._name, self._until_s = name, until_s
        return is_alone

    def _is_alone(self, own: str, former: str) -> bool:
        written_s = {lock.name: lock.modified_s for lock in self._bucket.list(self._prefix)}
        now_s = written_s.pop(own, None)
        if now_s is None:
            raise BucketError(self._bucket.url, "damaged", "its listing lacks the lock that was written")
        if former and written_s.pop(former, None) is None:
            return False
        for name, at_s in written_s.items():
            if _is_live(name, now_s - at_s):
                return False
            if _HOLDER.fullmatch(name.removeprefix(self._prefix)):
                self._bucket.delete(name)
        return True

    def _renew(self) -> None:
        while not self._released.wait(RENEWAL_S):
            with self._regaining:
                name, began_s = self._name, _now_s()
            try:
                self._bucket.put(name, b"lock", partial(self._require_held, name))
                self._require_held(name)  # after a gap, somebody else may have had the lock
            except BucketError as error:
                log.warning("backup_lock_not_renewed", reason=str(error))
            else:
                self._until_s = max(self._until_s, began_s + HOLD_S)

    def _require_held(self, name: str) -> None:
        if self._released.is_set() or name != self._name or _now_s() >= self._until_s:
            raise self._lapsed()

    def _lapsed(self) -> BucketError:
        reason = f"the lock on its backups could not be renewed for {HOLD_S:.0f} s; try again"
        return BucketError(self._bucket.url, "slow", reason)

    def check(self) -> None:
        """Raise BucketError unless the lock is held. Call this before each attempt of a change."""
        with self._regaining:
            for _ in range(ATTEMPTS):  # the bucket may delay an attempt for longer than HOLD_S
                if self._released.is_set() or _now_s() < self._until_s:
                    break
                former = self._name
                if not self._acquire(former):
                    self._released.set()
                    break
                self._withdraw(former)
            self._require_held(self._name)

    def confirm(self) -> None:
        """Like `check`, but also ask the bucket."""
        self.check()
        if self._name not in self._bucket.children(self._prefix):
            raise BucketError(self._bucket.url, "missing", "the lock on its backups was removed; try again")

    def release(self) -> None:
        self._released.set()
        self._renewer.join()
        self._withdraw(self._name)

    def _withdraw(self, name: str) -> None:
        _held.discard(name)
        try:
            self._bucket.delete(name)
        except BucketError as error:  # it expires
            log.warning("backup_lock_not_deleted", reason=str(error))


class LockWatch:
    """Stands in for the lock in a bucket that is too full for its object. It keeps nobody out, but raises
    DestinationBusy as soon as it sees somebody else's lock."""

    def __init__(self, root: BucketPath) -> None:
        self._root = root
        self.confirm()

    def check(self) -> None:
        if _now_s() >= self._until_s:
            self.confirm()

    def confirm(self) -> None:
        locks = (self._root / LOCKS).objects()
        if any(
            _is_live(f"{(self._root / LOCKS).key}/{it.name}", time.time() - it.modified_s) for it in locks
        ):
            raise _busy(self._root)
        self._until_s: float = _now_s() + WATCH_INTERVAL_S

    def release(self) -> None:
        """Do nothing."""


def _busy(root: BucketPath) -> DestinationBusy:
    return DestinationBusy(
        f"another backup is being made in {root}, or old ones are being deleted. "
        f"If it was killed, its lock expires within {EXPIRY_S:.0f} s"
    )


def _is_live(name: str, age_s: float) -> bool:
    holder = _HOLDER.fullmatch(name.partition(f"/{LOCKS}/")[2])
    if holder is None or age_s >= EXPIRY_S:
        return False
    return holder[1] != _machine() or _is_in_use(name, int(holder[2]))


def _now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # also counts while the machine is suspended


def _machine() -> str:
    """Return a name that only processes share that see the same process ids."""
    try:
        boot = Path("/proc/sys/kernel/random/boot_id").read_text()
        identity = f"{boot} {os.readlink('/proc/self/ns/pid')} {os.uname().nodename}"
    except OSError:  # then locks only expire
        return secrets.token_hex(8)
    return hashlib.sha256(identity.encode()).hexdigest()[:16]


def _is_in_use(name: str, process: int) -> bool:
    if process == os.getpid():
        return name in _held
    try:
        os.kill(process, 0)
    except OSError as error:
        return not isinstance(error, ProcessLookupError)
    return True
