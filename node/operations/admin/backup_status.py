"""The state of automatic backups, for `backup status`, `doctor`, alerts and metrics."""

from collections.abc import Iterator

from prometheus_client.core import GaugeMetricFamily, Metric

from cluster.clock import now_ms
from node.features.backup_schedule.commands import Schedule, read_schedule
from node.operations.admin.actions import last_backup_ms
from node.operations.backups.schedule import due_ms, is_leased, is_overdue
from node.operations.maintenance.diagnosis import BackupStatus
from node.runtime.node import Node
from node.social.people import rfc3339
from storage.rows import Reader


def problem_of(schedule: Schedule, now: int) -> tuple[str, str]:
    """Return the cause and the description of the present problem; both are empty if there is none."""
    if is_overdue(schedule, now) and not (schedule.failures and schedule.cause):
        last = (
            f"the last good one began at {rfc3339(schedule.last_ms)}" if schedule.last_ms else "there is none"
        )
        node = schedule.node[:8]
        return "overdue", f"a backup is overdue; {last}. Check node {node} and {schedule.destination}"
    return schedule.cause, schedule.detail


def read_status(node: Node, rows: Reader) -> BackupStatus:
    schedule, now = read_schedule(rows), now_ms()
    cause, detail = problem_of(schedule, now)
    is_running = is_leased(schedule, now)
    if not schedule.node:
        state = "waiting" if node.settings.backup.destination else "off"
    elif is_running:
        state = "checking" if schedule.unchecked else "running"
    else:
        state = "failing" if cause else "scheduled"
    return BackupStatus(
        state=state,
        node_id=schedule.node or None,
        destination=schedule.destination or None,
        every_hours=schedule.every_ms / 3_600_000 or None,
        last_backup=schedule.last or None,
        last_backup_at=_time(schedule.last_ms),
        last_trial_restore_at=_time(schedule.trial_ms),
        next_at=_time(due_ms(schedule, now)) if schedule.node and not is_running else None,
        failures=schedule.failures,
        overdue=is_overdue(schedule, now),
        cause=cause or None,
        problem=detail or None,
    )


def _time(at_ms: int) -> str | None:
    return rfc3339(at_ms) if at_ms else None


class BackupCollector:
    """A collector for prometheus-client's registry. All nodes report the same values."""

    def __init__(self, node: Node) -> None:
        self._database = node.database

    def describe(self) -> Iterator[Metric]:
        return iter(())  # registering must not read rows

    def collect(self) -> Iterator[Metric]:
        with self._database.read() as rows:
            schedule, last_ms = read_schedule(rows), last_backup_ms(rows)
        for name, meaning, value in (
            ("scheduled", "1 if automatic backups are on", bool(schedule.node)),
            ("failing", "1 if the last automatic backup had a problem", bool(schedule.cause)),
            ("overdue", "1 if an automatic backup is overdue", is_overdue(schedule, now_ms())),
            ("last_timestamp_seconds", "Time of the last backup, also by hand", last_ms / 1000),
            ("trial_timestamp_seconds", "Time of the last good trial restore", schedule.trial_ms / 1000),
        ):
            yield GaugeMetricFamily(f"heliograph_backup_{name}", meaning, float(value))
