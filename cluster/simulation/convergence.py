"""Checks the end of a history: after the last fault, the cluster must become idle and its replicas must be
equal."""

from collections.abc import Iterator

from cluster.members.layout_rows import REMOVE
from cluster.partition.keys import INBOX_CURSORS, META_PARTITION, OUTBOX_CURSORS, InboxCursorKey
from cluster.simulation.history import Violation
from cluster.simulation.interfaces import NodeView, WorldView
from cluster.simulation.rows import AllRows
from cluster.simulation.scheduler import SECOND
from storage.rows import Reader


class Convergence:
    def __init__(self, world: WorldView) -> None:
        self._world = world

    def settle(self) -> None:
        """Wait until the cluster is idle, then check its data. Raises Violation."""
        scheduler = self._world.scheduler
        seconds = self._world.options.settle_seconds
        end = scheduler.now + seconds * SECOND
        pending = ["nothing was checked"]
        while pending and scheduler.now < end:
            for node in self._world.nodes:
                if node.alive:  # the delay of trims must not count as a lack of progress
                    node.service.leader_tasks.trim_now()
                    node.after(0, node.service.start_due)
            scheduler.run_until(scheduler.now + SECOND // 2)
            pending = list(self.pending())
        if pending:
            raise Violation("liveness", f"{seconds} s after the last fault: {'; '.join(pending[:5])}")
        self._check_equal()
        rows = self._final_rows()
        self._check_mailboxes(rows)
        for checker, detail in self._world.traffic.wrong(rows, self._world.options.partitions):
            raise Violation(checker, detail)

    def _holders(self, number: int) -> list[NodeView]:
        """Return the nodes that should have the partition."""
        return self._world.nodes

    def _final_rows(self) -> Reader:
        world = self._world
        return AllRows(world.nodes[world.scheduler.between(0, len(world.nodes) - 1)].disk.shards)

    # --- idle ----------------------------------------------------------------------------------------------
    def pending(self) -> Iterator[str]:
        """Yield a sentence for each reason why the cluster is not idle yet."""
        world = self._world
        busy = sum(not session.idle for session in world.sessions)
        if busy:
            yield f"{busy} clients are waiting for responses"
        if world.joining:
            yield f"{world.joining} have not joined yet"
        for node in world.nodes:
            if not node.alive or not node.service.membership.registered:
                yield f"{node} is not registered"
            elif not node.service.leader_tasks.idle:
                yield f"{node} has unfinished background tasks"
            elif node.service.blobs.owners.leaving(node.id) == REMOVE:
                yield f"{node} has not left yet"
        if all(node.alive for node in world.nodes):
            for number in world.partitions:
                yield from self._pending_in(number)
            yield from world.blob_invariants.misplaced()

    def _pending_in(self, number: int) -> Iterator[str]:
        world = self._world
        leaders = [node for node in world.nodes if node.service.leads(number)]
        if len(leaders) != 1:
            yield f"partition {number} has {len(leaders)} active leaders"
            return
        last = leaders[0].groups.raft(number).log.last
        holders = self._holders(number)
        for node in holders:
            if node.shard(number).committed[number] != last:
                at = node.shard(number).committed[number]
                yield f"{node} has applied {at} of {last} in partition {number}"
        if leaders[0].partition(number).head.outbox_rows:
            yield f"partition {number} has undelivered messages"
        layout = world.layout(leaders[0].shard(META_PARTITION).rows)
        if number not in layout.groups:
            yield f"the leader of partition {number} knows no members"
            return
        members, now = sorted(node.id for node in holders), leaders[0].configuration(number)
        voters = layout.of(number).voters
        keeps_vote = len(world.nodes) == 2 and len(now.voters) == len(voters) == 1  # see `reconcile`
        if sorted(now.members) != members or not (keeps_vote or set(now.voters) == set(voters)):
            names = [[world.name(id_) for id_ in part] for part in (now.voters, now.learners)]
            yield f"partition {number} has the members {names}"

    # --- the data ------------------------------------------------------------------------------------------
    def _check_equal(self) -> None:
        for number in self._world.partitions:
            replicas = [(node.partition(number), node.shard(number).rows) for node in self._holders(number)]
            if len({replica.digest(rows) for replica, rows in replicas}) > 1:
                raise Violation("equal digests", f"the replicas of partition {number} differ")

    def _check_mailboxes(self, rows: Reader) -> None:
        """Check that every message was applied exactly once and none was rejected."""
        for number in self._world.partitions:
            for key, sent in OUTBOX_CURSORS.scan(rows, number):
                applied = INBOX_CURSORS.get(rows, InboxCursorKey(key.destination, number))
                if applied is None or applied.sequence != sent.sequence:
                    way = f"{number} to {key.destination}"
                    raise Violation("exactly once", f"{way}: sent {sent.sequence}, applied {applied}")
            dead = self._holders(number)[0].partition(number).head.dead_rows
            if dead:
                raise Violation("exactly once", f"partition {number} has {dead} dead letters")
