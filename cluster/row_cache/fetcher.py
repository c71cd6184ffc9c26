"""Keeps the copies of absent partitions current, and fetches rows from their holders."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import Final

import structlog
import trio
from msgspec.structs import replace

from cluster.partition.change_stream import StreamRecord
from cluster.partition.outbox_relay import MessageId
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.messages import Done, FetchRows, Notices
from cluster.peers.row_messages import Found, Notice, Wanted
from cluster.portals import without_portal
from cluster.replication.holdings import Holdings, Leader
from cluster.routing.forwarding import Peers, Unavailable
from cluster.routing.shared_requests import SharedRequests
from cluster.row_cache.copies import Copies, Copy

log = structlog.stdlib.get_logger("heliograph.rows")

STALE_S: Final = 1.5  # without a notice; pages then say that they may be old
FIRST_TIMEOUT_S: Final = 0.5  # for each holder, before the next one is asked; doubles with each turn
FETCH_TIMEOUT_S: Final = 3.0  # for all of them
# Both are this many times longer for the response to a write, whose outcome would otherwise be unknown. The
# next holder may not have the moment of the rows that were already read.
PATIENCE: Final = 4
RETRY_DELAY_S: Final = 0.05
KEYS_MAX: Final = 4000  # of a partition in one request, and an eighth as many ranges
EXPECTED_MAX: Final = 16  # keys of a partition that wait for a confirmation


class NoHolder(Unavailable):
    def __init__(self, partition: int) -> None:
        super().__init__(partition, 0, settled=False)

    def __str__(self) -> str:
        return f"no node that holds partition {self.partition} answers; try again later"


class Fetcher:
    def __init__(self, me: bytes, holdings: Holdings, bytes_max: int) -> None:
        self.links: Peers | None = None
        self.copies = Copies(bytes_max)
        self.requests = self.resets = 0
        self._me = me
        self._holdings = holdings
        self._sources: dict[int, bytes] = {}  # the nodes that have announced the indexes of the copies
        self._advanced_at: dict[int, float] = {}
        self._expected: defaultdict[int, dict[bytes, None]] = defaultdict(dict)  # keys, by partition
        self._next_offsets = holdings.stream_ends
        self._current_at: dict[int, float] = {}
        self._behind: dict[int, int] = {}  # copies that have missed a notice, with its index
        self._woken = trio.Event()
        self._confirmations = SharedRequests(self._confirm_at)
        holdings.leader_listeners.append(self._leader_changed)
        holdings.on_change(self._holdings_changed)
        self._holdings_changed(holdings.absent)

    def _holdings_changed(self, moved: frozenset[int]) -> None:
        for partition in moved:
            self._current_at.pop(partition, None)
            self._next_offsets.pop(partition, None)
            if self.copies.pop(partition, None) is None and partition in self._holdings.absent:
                self.copies[partition] = Copy()

    def _leader_changed(self, partition: int) -> None:
        self._confirmations.leader_changed(partition, self._holdings.leader_status(partition).leader)

    def forget(self) -> None:
        """Empty all copies, because they may be ahead of the holders that survive a lost majority."""
        for partition in list(self.copies):
            self.copies[partition] = Copy()
            self._current_at.pop(partition, None)
            self._holdings.reset(partition)

    def index(self, partition: int) -> int:
        copy = self.copies.get(partition)
        return 0 if copy is None else copy.index

    def is_current(self, partition: int) -> bool:
        return trio.current_time() - self._current_at.get(partition, -STALE_S * 1e9) < STALE_S

    # --- notices ---------------------------------------------------------------------------------------
    def receive(self, sender: bytes, message: Notices) -> Done:
        # After a gap, the holder is asked first: it may remember what this copy lacks.
        self._advance(sender, (n for n in message.notices if not 0 < self.index(n.partition) < n.since))
        for partition, term, index in message.leading:
            if partition in self.copies:
                self._holdings.note_leader(partition, Leader(term, sender))
                if self.index(partition) >= index:
                    self._current_at[partition] = trio.current_time()
                else:
                    self._behind[partition] = index
                    self._woken.set()
        return Done()

    @without_portal
    async def run(self) -> None:
        """Fetch the notices that were missed, until cancelled."""
        while True:
            await self._woken.wait()
            self._woken, behind, self._behind = trio.Event(), self._behind, {}
            began = trio.current_time()
            try:
                await self.fetch(
                    [Wanted(p, self.index(p), reaches=i) for p, i in behind.items() if self.index(p) < i]
                )
            except NoHolder as error:
                log.info("notices_missed", reason=str(error))
            self._current_at.update((p, began) for p, index in behind.items() if self.index(p) >= index)

    def _advance(self, source: bytes, notices: Iterable[Notice]) -> None:
        keys: list[bytes] = []
        records: list[StreamRecord] = []
        missed = []
        for notice in notices:
            partition, copy = notice.partition, self.copies.get(notice.partition)
            if copy is None or notice.index <= copy.index:
                continue
            if notice.since > copy.index or not copy.index:
                missed.append(partition)
                self._next_offsets[partition] = notice.stream_next
            elif new := [record for record in notice.records if record[0] >= self._next_offsets[partition]]:
                records += [StreamRecord(partition, *record) for record in new]
                self._next_offsets[partition] = new[-1][0] + 1
            self.copies.advance(notice)
            self._sources[partition], self._advanced_at[partition] = source, trio.current_time()
            keys += notice.written
            keys += [key for key, _ in notice.carried]
        self.resets += len(missed)
        for partition in missed:
            self._holdings.reset(partition)
        self._holdings.row_listeners.notify((keys,))
        for listener in self._holdings.change_listeners if records else ():
            listener(records)

    # --- waiting for writes; these raise NoHolder --------------------------------------------------------
    async def reached(self, partition: int, index: int) -> None:
        if self.index(partition) < index:
            await self.fetch([Wanted(partition, self.index(partition), reaches=index)])

    async def taken(self, message: MessageId) -> None:
        source, partition, sequence = message
        await self.fetch([Wanted(partition, self.index(partition), receives=(source, sequence))])

    def expect(self, partition: int, keys: Iterable[bytes]) -> None:
        """Have the next confirmation of the partition bring those of these rows that its copy lacks."""
        if (copy := self.copies.get(partition)) is not None and len(self._expected[partition]) < EXPECTED_MAX:
            self._expected[partition].update((key, None) for key in keys if copy.find(key) is None)

    async def confirm(self, partitions: Collection[int], timeout_s: float) -> None:
        """A cancellation can be late, because other readers share the request."""
        attempt, first = 0, min(partitions)
        leader = self._holdings.leader_status(first).leader
        # A partition without notices may lack a majority, and would delay the answer for all others.
        if leader and len(partitions) == 1 and self.is_current(first):
            if (await self._confirmations.ask(leader, partitions, timeout_s)).get(first):
                return
            attempt = int(self._candidates(first)[:1] == [leader])
        await self.fetch(self._newest(partitions), attempt=attempt, with_neighbours=True)

    def _newest(self, partitions: Iterable[int]) -> list[Wanted]:
        expected = {partition: list(self._expected.pop(partition, ())) for partition in partitions}
        return [
            Wanted(partition, self.index(partition), keys, confirms=True)
            for partition, keys in expected.items()
        ]

    async def _confirm_at(self, node: bytes, partitions: tuple[int, ...], timeout_s: float) -> list[int]:
        answers = await self._ask(node, FetchRows(self._newest(partitions), with_neighbours=True), timeout_s)
        return [found.index for found in answers]

    # --- fetching --------------------------------------------------------------------------------------
    async def fetch(
        self,
        wanted: Sequence[Wanted],
        *,
        is_patient: bool = False,
        attempt: int = 0,
        contacted: list[bytes] | None = None,
        with_neighbours: bool = False,
    ) -> list[tuple[Wanted, Found]]:
        """Return an answer for each partition, with one request to each node. `attempt`: how many holders
        have failed already. Raises NoHolder.

        `contacted` is for readers that accept a later moment, and has the nodes of their earlier rounds. They
        ask as few nodes as they can, because a request costs more than a hundred rows."""
        pending = {
            one.partition: replace(one, keys=one.keys[:KEYS_MAX], ranges=one.ranges[: KEYS_MAX // 8])
            for one in wanted
        }
        answers: list[tuple[Wanted, Found]] = []
        attempts = dict.fromkeys(pending, attempt)
        first = {} if contacted is None else self._among_few(pending, contacted)
        # If such a node fails, the partition's source is still to be tried.
        out_of_turn = {
            partition for partition, node in first.items() if node != self._sources.get(partition, node)
        }

        @without_portal
        async def ask(node: bytes, group: list[Wanted], timeout_s: float) -> None:
            found = await self._ask(node, FetchRows(group, with_neighbours), timeout_s)
            for one, answer in zip(group, found or [Found(0)] * len(group), strict=False):
                if answer.index:
                    answers.append((pending.pop(one.partition), answer))
                    continue
                if contacted and node in contacted:
                    contacted.remove(node)  # later rounds would wait for it again
                if one.partition not in out_of_turn:
                    attempts[one.partition] += 1
                out_of_turn.discard(one.partition)

        patience = PATIENCE if is_patient else 1
        with trio.move_on_after(patience * FETCH_TIMEOUT_S):
            while pending:
                groups: defaultdict[bytes, list[Wanted]] = defaultdict(list)
                turn = 0
                for partition, one in pending.items():
                    if node := first.pop(partition, None):
                        groups[node].append(one)
                        continue
                    if not (nodes := self._candidates(partition)):
                        raise NoHolder(partition)
                    groups[nodes[attempts[partition] % len(nodes)]].append(one)
                    turn = max(turn, attempts[partition] // len(nodes))
                if turn:
                    await trio.sleep(RETRY_DELAY_S)
                timeout_s = patience * FIRST_TIMEOUT_S * 2 ** min(turn, 2)
                if len(groups) == 1:
                    await ask(*groups.popitem(), timeout_s)
                    continue
                async with trio.open_nursery() as nursery:
                    for node, group in groups.items():
                        nursery.start_soon(ask, node, group, timeout_s)
        if pending:
            raise NoHolder(min(pending))
        return answers

    def _among_few(self, partitions: Iterable[int], contacted: list[bytes]) -> dict[int, bytes]:
        """Return a holder for each partition that has one, and add new ones to `contacted`. The partition
        that has changed last chooses first, because its other holders may lag."""
        chosen: dict[int, bytes] = {}
        for partition in sorted(partitions, key=lambda number: -self._advanced_at.get(number, 0.0)):
            holders = self._holdings.holders.get(partition, ())
            if node := next((node for node in contacted if node in holders), None):
                chosen[partition] = node
            elif nodes := self._candidates(partition):
                chosen[partition] = nodes[0]
                contacted.append(nodes[0])
        return chosen

    def _candidates(self, partition: int) -> list[bytes]:
        """Return the reachable holders. Only the source of a copy is sure to have a view at its index."""
        links, holdings = self.links, self._holdings
        leader = holdings.leaders.get(partition)
        nodes = (self._sources.get(partition), leader and leader.node, *holdings.holders.get(partition, ()))
        if links is None:
            return []
        return [node for node in dict.fromkeys(nodes) if node and node != self._me and links.reachable(node)]

    async def _ask(self, node: bytes, request: FetchRows, timeout_s: float) -> list[Found]:
        assert self.links is not None
        self.requests += 1
        try:
            found: list[Found] = (await self.links.call(node, request, deadline_s=timeout_s)).found
        except (PeerUnreachable, PeerSilent, PeerRefused) as error:
            log.debug("rows_not_fetched", peer=node.hex(), reason=str(error))
            return []
        self._advance(node, (answer.notice for answer in found if answer.notice is not None))
        for one, answer in zip(request.wanted, found, strict=False):
            if answer.index:
                self.copies.add(one, answer)
        return found
