"""Reads a whole shard and reports damage. Runs in a process of its own: `python -m storage.shard_check PATH`.

LMDB has no checksums, and some damaged pages kill a process that reads them (SIGABRT, SIGSEGV, SIGBUS). So a
node runs the check in another process. This checks the pages without LMDB (`lmdb.verify`), and then reads all
rows through LMDB. Four things must be true:

- every record matches its checksum, which covers its key;
- keys are in strict order from the first page to the last;
- every page is either free or in use exactly once;
- lookups find every key. The keys are looked up in ascending and in descending order. LMDB searches from the
  root only when it enters another page, so this checks the first and the last key of each page.

If all records exist although something else is wrong, the shard can be rebuilt from them
(`CheckResult.is_complete`).
"""

import os
import resource
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from itertools import islice
from operator import lt
from pathlib import Path
from typing import Any, Final, Protocol

import lmdb
import msgspec
from lmdb.verify import VerifyError, verify

from storage import presence
from storage.records import is_intact
from storage.rows import Reader
from storage.shard import LMDB_ENGINE, UNREADABLE, Shard, read_through, size_with_growth

PACKAGES: Final = Path(__file__).resolve().parents[1]  # working directory of the process, for its imports
ROWS_AT_ONCE: Final = 2000
NICE: Final = 10  # requests have priority
# Signals that damaged pages cause; any other signal came from outside.
FATAL: Final = (signal.SIGABRT, signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE, signal.SIGILL)
DAMAGED: Final = (*UNREADABLE, lmdb.BadValsizeError, lmdb.PanicError, lmdb.ProblemError)
# Findings of `lmdb.verify` with which a node may continue: reads detect keys that are out of order, and do
# not use counters.
HARMLESS: Final = ("keys out of order", ", record says ")
LEAK: Final = "a leak"  # pages that can no longer be used, which harms nothing
_verify: Final[Callable[[str], list[str]]] = verify


class CheckResult(msgspec.Struct, frozen=True):
    """The result. The shard is intact if neither `records_damaged` nor `structure` is set."""

    rows: int = 0
    records_damaged: int = 0  # records that do not match their checksums
    structure: str = ""  # what is wrong with the pages: lookups may miss records
    is_complete: bool = False  # … but all records exist, in order
    is_usable: bool = True  # reads detect the damage, and writes do not increase it

    @property
    def finding(self) -> str:
        """The damage, for people; empty for an intact shard."""
        damaged = (
            f"{self.records_damaged} records do not match their checksums" if self.records_damaged else ""
        )
        return "; ".join(filter(None, (self.structure, damaged)))


class CheckFailed(Exception):
    """The process was killed from outside or could not start, so nothing is known about the shard."""


class _Pages(msgspec.Struct, frozen=True):
    """Problems of the pages, as described by `lmdb.verify`."""

    findings: tuple[str, ...] = ()

    @property
    def reason(self) -> str:
        """The most serious finding; empty if there is none."""
        harmful = [finding for finding in self.findings if not _is_harmless(finding)]
        return next(iter((*harmful[-1:], *self.findings)), "")

    @property
    def is_usable(self) -> bool:
        return all(map(_is_harmless, self.findings))

    @property
    def is_free_list_damaged(self) -> bool:
        return any(finding.startswith("freeDB") for finding in self.findings)

    @property
    def may_lack_records(self) -> bool:
        """Whether a page is used twice, or is in use although it is listed as free. Then it may have been
        overwritten, and its records are lost."""
        return any("reachable" in finding for finding in self.findings)


def _is_harmless(finding: str) -> bool:
    return any(words in finding for words in HARMLESS)


def check_pages(path: Path) -> _Pages:
    """Check the pages without LMDB. If there is a finding, check again: the node may have been writing a meta
    page while it was read."""
    findings: Sequence[str] = ()
    for _ in range(2):
        try:
            findings = [finding for finding in _verify(os.fspath(path)) if LEAK not in finding]
        except VerifyError as error:
            findings = [str(error)]
        if not findings:
            break
    return _Pages(tuple(findings))


class Observer(Protocol):
    """Receives all rows during the check."""

    def begin(self, rows: Reader) -> None:
        """`rows` is the snapshot that is going to be read."""
        ...

    def take(self, rows: Sequence[tuple[bytes, bytes]]) -> None: ...


def read_shard(
    path: Path, observer: Observer | None = None, report: Callable[[_Pages], None] = lambda _: None
) -> CheckResult:
    """Read everything as of the last commit, in one read transaction. `report` gets the findings about the
    pages before LMDB reads them, because that may kill the process. Raises lmdb.Error."""
    data = path / "data.mdb"
    if not presence.is_file(data) or not data.stat().st_size:  # LMDB would report an empty shard
        return CheckResult(structure=f"{data} is missing or empty", is_usable=False)
    with _open(path) as (environment, transaction):  # while it is open, LMDB does not reuse the pages
        pages = check_pages(path)
        report(pages)
        count = transaction.stat(environment.open_db(None, txn=transaction))["entries"]
        if observer is not None:
            observer.begin(read_through(transaction))
        return _check_rows(transaction, pages, count, observer)


@contextmanager
def _open(path: Path) -> Iterator[tuple[Any, Any]]:
    """Open the environment for reading, and begin a transaction."""
    size = size_with_growth(path)
    environment = lmdb.open(
        os.fspath(path), readonly=True, readahead=False, map_size=size, lib_version=LMDB_ENGINE
    )
    with closing(environment), environment.begin() as transaction:
        yield environment, transaction


def copy_rows(path: Path, copy: Shard) -> None:
    """Write all records of a stopped shard to another one, in new pages."""
    with _open(path) as (_, transaction):
        scan = iter(transaction.cursor())
        while batch := dict(islice(scan, ROWS_AT_ONCE)):
            written = copy.begin()
            written.write(dict(batch))
            written.commit()


def _check_rows(transaction: Any, pages: _Pages, expected: int, observer: Observer | None) -> CheckResult:
    counted = damaged = misplaced = 0
    is_ordered, last = True, b""
    with transaction.cursor() as cursor, transaction.cursor() as lookups:
        scan = iter(cursor)
        while batch := list(islice(scan, ROWS_AT_ONCE)):
            keys = [key for key, _ in batch]
            is_ordered = is_ordered and last < keys[0] and all(map(lt, keys, keys[1:]))
            last = keys[-1]
            counted += len(batch)
            damaged += sum(not is_intact(key, value) for key, value in batch)
            if lookups.getmulti(keys) != batch or lookups.getmulti(keys[::-1]) != batch[::-1]:
                misplaced += 1
            if observer is not None:
                observer.take(batch)
            if counted > expected and pages.may_lack_records:
                break  # a damaged branch page may refer to an earlier page, and the scan would never end
    if not is_ordered:
        structure = "records are out of order"
    elif counted != expected:
        structure = f"only {counted} of {expected} records can be reached"
    elif misplaced:
        structure = f"lookups miss records among {min(misplaced * ROWS_AT_ONCE, counted)} of {counted}"
    else:
        structure = pages.reason
    # The list of free pages shows whether records are missing. If it is damaged, only their number can show
    # it.
    has_all = counted == expected if pages.is_free_list_damaged else not pages.may_lack_records
    is_complete = bool(structure) and is_ordered and has_all and not damaged
    return CheckResult(counted, damaged, structure, is_complete, pages.is_usable)


# --- the process -------------------------------------------------------------------------------------
def command(path: Path, program: str = "storage.shard_check") -> list[str]:
    """Return the command line of the check, to be run in `PACKAGES`. `parse_result` interprets its output.
    `program` is a module that calls `run`."""
    return [sys.executable, "-m", program, str(path.absolute())]


def parse_result(status: int, out: bytes, errors: bytes) -> CheckResult:
    """Interpret exit status and output of the process. Raises CheckFailed."""
    lines = out.splitlines()
    if -status in FATAL:
        reason = msgspec.json.decode(lines[0], type=_Pages).reason if lines else ""
        killed = f"reading it kills the process: {signal.strsignal(-status)}"
        return CheckResult(structure=reason or killed, is_usable=False)
    if status:
        last = (errors.decode(errors="replace").strip().splitlines() or ["no output"])[-1]
        raise CheckFailed(f"status {status}: {last}")
    return msgspec.json.decode(lines[1], type=CheckResult)


def check(path: Path) -> CheckResult:
    """Run the check in a process. Blocking. Raises CheckFailed, OSError."""
    done = subprocess.run(command(path), cwd=PACKAGES, capture_output=True, check=False)
    return parse_result(done.returncode, done.stdout, done.stderr)


def run(path: str, observer: Observer | None = None) -> None:
    """Check a shard in this process, and print two lines: the findings about its pages, and the result."""
    os.nice(NICE)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    reported: list[_Pages] = []

    def report(pages: _Pages) -> None:
        reported.append(pages)
        print_line(pages)

    try:
        result = read_shard(Path(path), observer, report)
    except lmdb.Error as error:
        if not reported:
            report(check_pages(Path(path)))
        if not isinstance(error, DAMAGED) and not reported[0].findings:
            raise
        result = CheckResult(structure=reported[0].reason or str(error), is_usable=False)
    if not reported:
        report(_Pages())
    print_line(result)


def print_line(value: Any) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(value) + b"\n")
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    run(sys.argv[1])
