"""Decides which record of a webhook is sent next, and when another attempt is made. Pure.

Records with the same key form a *chain*: only the first one is sent, and the others wait for it. So they stay
in order, and a record that the receiver rejects holds up no other keys.

    add ──▶ ready ──start──▶ sending ──delivered──▶ the next record of the chain
              ▲                 │
              └── time passes ──┴──failed──▶ waits, longer after each attempt; given up after a day

If attempts fail one after the other, the receiver is probably down. Then a single record is tried now and
then, until one arrives; after days without success, the webhook is paused.
"""

from collections import deque
from collections.abc import Iterable, Sequence
from heapq import heappop, heappush
from typing import Final, NamedTuple

import msgspec

from node.features.webhooks.commands import FAILING, GIVEN_UP_MAX, SAVED_MAX, UNDELIVERED_MAX, GivenUp
from node.runtime.backoff import Backoff
from node.social.webhook_rows import Undelivered, WebhookState

PARALLEL_MAX: Final = 8  # records of one webhook that are sent at the same time
RETRY: Final = Backoff(first_ms=5000, max_ms=4 * 3_600_000, factor=4)
POSTPONE_MS: Final = 30_000  # before another attempt to read a record
GIVE_UP_MS: Final = 24 * 3_600_000  # after the first attempt
DOWN_AFTER: Final = 5  # failures in a row
PROBE_MS_MAX: Final = 15 * 60_000  # between two attempts while the receiver is down
PAUSE_MS: Final = 3 * 24 * 3_600_000  # without success


class RecordPosition(NamedTuple):
    """Where a record is in its topic."""

    log: int
    offset: int


class _Chain:
    """Records of a log with the same key, in order. The other fields are about the first one."""

    __slots__ = ("attempts", "due_ms", "places", "since_ms")

    def __init__(self) -> None:
        self.places: deque[RecordPosition] = deque()
        self.begin()

    def begin(self) -> None:
        self.attempts = self.since_ms = self.due_ms = 0


class Saved(msgspec.Struct, frozen=True):
    """What must be in the rows, as differences to what is there."""

    positions: tuple[int, ...]
    put: tuple[tuple[int, int, Undelivered], ...]
    done: tuple[tuple[int, int], ...]
    given_up: tuple[GivenUp, ...]


_Name = tuple[int, int]  # of a chain: log and key


class Schedule:
    def __init__(self, state: WebhookState, undelivered: Iterable[tuple[int, int, Undelivered]]) -> None:
        self.next = list(state.positions)  # of each log, the offset up to which records were added
        self.failures = state.failures
        self.failing_ms = state.failing_ms
        self.delivered_count = state.delivered
        self.paused = ""
        self._probe_ms = 0  # no attempt before this time while the receiver is down
        self._chains: dict[_Name, _Chain] = {}
        self._of: dict[RecordPosition, _Name] = {}  # all records
        self._ready: deque[_Name] = deque()
        self._later: list[tuple[int, _Name]] = []  # a heap by time
        self._sending: set[_Name] = set()
        self._rows: dict[RecordPosition, Undelivered] = {}  # as they are stored
        self._given_up: list[GivenUp] = []
        for log, offset, row in sorted(undelivered, key=lambda entry: entry[:2]):
            place = RecordPosition(log, offset)
            self._rows[place] = row
            self._append(place, row.key)
        for name, chain in self._chains.items():
            first = self._rows[chain.places[0]]
            chain.attempts, chain.since_ms, chain.due_ms = first.attempts, first.since_ms, first.due_ms
            heappush(self._later, (chain.due_ms, name))

    # --- new records -----------------------------------------------------------------------------------
    @property
    def room(self) -> int:
        """Return how many records can be added."""
        return UNDELIVERED_MAX - len(self._of)

    def add(self, place: RecordPosition, key: int) -> None:
        """Add the next record of a log. After a change of the leader, some are known already."""
        if place not in self._of and self._append(place, key):
            self._ready.append((place.log, key))

    def _append(self, place: RecordPosition, key: int) -> bool:
        """Returns whether the chain is new."""
        name = (place.log, key)
        chain = self._chains.get(name)
        if is_new := chain is None:
            chain = self._chains[name] = _Chain()
        chain.places.append(place)
        self._of[place] = name
        return is_new

    # --- sending ---------------------------------------------------------------------------------------
    @property
    def is_down(self) -> bool:
        """Return whether the receiver seems to accept nothing at all."""
        return self.failures >= DOWN_AFTER

    @property
    def is_sending(self) -> bool:
        return bool(self._sending)

    def start(self, now: int) -> RecordPosition | None:
        """Return the next record to send, if there is one now."""
        if self.paused or len(self._sending) >= (1 if self.is_down else PARALLEL_MAX):
            return None
        if self.is_down and now < self._probe_ms:
            return None
        if self.is_down and self._later:  # the same few records, until one arrives
            self._ready.appendleft(heappop(self._later)[1])
        while self._later and self._later[0][0] <= now:
            self._ready.append(heappop(self._later)[1])
        if not self._ready:
            return None
        name = self._ready.popleft()
        self._sending.add(name)
        return self._chains[name].places[0]

    def next_ms(self) -> int | None:
        """Return when `start` has something to do, unless something happens before; None: never."""
        if self.paused or not (self._ready or self._later):
            return None
        if len(self._sending) >= (1 if self.is_down else PARALLEL_MAX):
            return None
        if self.is_down:
            return self._probe_ms
        return 0 if self._ready else self._later[0][0]

    def delivered(self, place: RecordPosition) -> None:
        if self.is_down:  # it is back, so nothing has to wait any longer
            self._ready.extend(name for _, name in sorted(self._later))
            self._later.clear()
        self.failures = self.failing_ms = self._probe_ms = 0
        self.delivered_count += 1
        self._finish(place)

    def pause(self, why: str) -> None:
        """Send nothing more."""
        self.paused = why

    def start_again(self, positions: Sequence[int]) -> None:
        """Forget all records, because the topic was deleted and made again. Call this before `start`."""
        self.next = list(positions)
        self._chains.clear()
        self._of.clear()
        self._ready.clear()
        self._later.clear()

    def drop(self, place: RecordPosition) -> None:
        """Leave out a record that does not exist any more, or that the owner may not read any more."""
        self._finish(place)

    def postpone(self, place: RecordPosition, now: int) -> None:
        """Try again later, because this node could not read the record. The receiver did not fail."""
        name = self._of[place]
        chain = self._chains[name]
        chain.due_ms = now + POSTPONE_MS
        self._sending.discard(name)
        heappush(self._later, (chain.due_ms, name))

    def failed(self, place: RecordPosition, now: int, reason: str, wait_ms: int = 0) -> bool:
        """Note a failed attempt. `wait_ms`: what the receiver asked for. Returns whether the record was given
        up."""
        name = self._of[place]
        chain = self._chains[name]
        self.failures += 1
        self.failing_ms = self.failing_ms or now
        chain.since_ms = chain.since_ms or now
        chain.attempts += 1
        if self.is_down:
            # As long as it has been down already, so the pauses double.
            pause_ms = max(RETRY.first_ms, now - self.failing_ms, wait_ms)
            self._probe_ms = now + min(pause_ms, PROBE_MS_MAX)
        if now - self.failing_ms >= PAUSE_MS:
            self.paused = FAILING
        if now - chain.since_ms >= GIVE_UP_MS:
            self._given_up.append(GivenUp(place.log, place.offset, name[1], reason))
            self._finish(place)
            return True
        chain.due_ms = now + RETRY.delay_ms(chain.attempts, wait_ms)
        self._sending.discard(name)
        heappush(self._later, (chain.due_ms, name))
        return False

    def _finish(self, place: RecordPosition) -> None:
        name = self._of.pop(place)
        chain = self._chains[name]
        chain.places.popleft()
        chain.begin()
        self._sending.discard(name)
        if chain.places:
            self._ready.append(name)
        else:
            del self._chains[name]

    # --- saving ----------------------------------------------------------------------------------------
    def to_save(self) -> Saved:
        """Return the rows for the records that failed, and for those behind them. Before all others, the
        saved positions stop."""
        current = self._wanted_rows()
        positions = list(self.next)
        for place in self._of:
            if place not in current:
                positions[place.log] = min(positions[place.log], place.offset)
        put = [
            (place.log, place.offset, row) for place, row in current.items() if self._rows.get(place) != row
        ]
        done = [(place.log, place.offset) for place in self._rows if place not in current]
        # What does not fit into one command is saved by the next. Positions must not pass rows that are not
        # stored yet.
        for log, offset, _ in put[SAVED_MAX:]:
            if RecordPosition(log, offset) not in self._rows:
                positions[log] = min(positions[log], offset)
        given_up = tuple(self._given_up[:GIVEN_UP_MAX])
        return Saved(tuple(positions), tuple(put[:SAVED_MAX]), tuple(done[:SAVED_MAX]), given_up)

    def saved(self, what: Saved) -> None:
        """Note that this was stored."""
        for log, offset, row in what.put:
            self._rows[RecordPosition(log, offset)] = row
        for log, offset in what.done:
            del self._rows[RecordPosition(log, offset)]
        del self._given_up[: len(what.given_up)]

    def _wanted_rows(self) -> dict[RecordPosition, Undelivered]:
        rows: dict[RecordPosition, Undelivered] = {}
        for (_, key), chain in self._chains.items():
            for number, place in enumerate(chain.places):
                if number == 0 and chain.attempts:
                    rows[place] = Undelivered(key, chain.attempts, chain.since_ms, chain.due_ms)
                elif chain.attempts or place in self._rows:
                    rows[place] = Undelivered(key)
        return rows
