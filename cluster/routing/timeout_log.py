"""Explains commands that have timed out, in log lines of a limited rate.

A line has the state of the group on this node, and nothing of the command. Only the leader knows the progress
of the followers, so it also logs the commands of other nodes that it has not completed in time.
"""

from math import inf
from typing import Final

import structlog
import trio

from cluster.raft.ready import RaftStatistics
from cluster.replication.engine import Engine

log = structlog.stdlib.get_logger("heliograph.router")

LOG_INTERVAL_S: Final = 5.0  # between two lines, because an outage fails the commands of many partitions


class TimeoutLog:
    """All methods must be called in the event loop."""

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._logged_at = -inf
        self._unlogged = 0  # timeouts since the last line

    def note(self, partition: int, stage: str, waited_ms: int) -> None:
        """Count a timeout, and log it if that is due. `stage`: for what the command was waiting. The line is
        written when the Raft thread has described the group."""
        engine, now = self._engine, trio.current_time()
        if now - self._logged_at < LOG_INTERVAL_S:
            self._unlogged += 1
            return
        self._logged_at, unlogged, self._unlogged = now, self._unlogged, 0
        status, voters = engine.leader_status(partition), engine.configuration(partition).voters
        is_absent, backlog_bytes = partition in engine.holdings.absent, engine.backlog_bytes

        def write(group: RaftStatistics) -> None:
            log.warning(
                "command_timed_out",
                partition=partition,
                stage=stage,
                waited_ms=waited_ms,
                leader=status.leader.hex() if status.leader else None,
                term=status.term,
                role="absent" if is_absent else status.role.value,
                quiet=group.quiet,
                last=group.last,
                commit=group.commit,
                applied=group.applied,
                backlog_bytes=backlog_bytes,
                voters=[node.hex() for node in voters],
                followers={
                    node.hex(): f"{flow} {match}" for node, (flow, match, _) in group.followers.items()
                },
                unlogged=unlogged,
            )

        engine.describe_group(partition, write)
