"""What the site keeps about people, and for how long: addresses, log entries, decisions."""

import pytest

from node.features.moderation import case_commands as cases
from node.features.moderation import decision_log_commands as decision_log
from node.features.moderation import legal_retention_commands as legal_retention
from node.features.moderation.decision_commands import find_notice
from node.features.moderation.legal_retention_commands import ApplyRetention
from node.social.audit import AUDIT, AUDIT_HEADS, STREAMS, AuditEntry, Periods, Recorded, RecordEvents
from node.social.findings import Finding
from node.social.keys import SITE_PARTITION
from tests.node.features.moderation.test_legal_holds import hold
from tests.node.social.media_fixture import DAY_MS
from tests.node.social.moderation_fixture import decide, report


def apply_all(network, periods):
    """Propose the command as long as something is due, as the leader does."""
    commands = 0
    while legal_retention.is_due(network.rows, periods, network.now, network.level):
        network.run_in(SITE_PARTITION, ApplyRetention(*periods))
        commands += 1
    network.settle()
    return commands


@pytest.mark.parametrize("log_days", [0, 30])
def test_old_entries_lose_their_addresses_and_are_deleted_if_the_site_wants_that(network, log_days):
    def record(count):
        entry = AuditEntry("sign_up", network.now, 0, "ann", "", "192.0.2.7", 1)
        for _ in range(count // 100):
            events = tuple(Recorded(number, entry) for number in STREAMS.values() for _ in range(50))
            network.run_in(SITE_PARTITION, RecordEvents(events))

    record(1200)
    network.now += 31 * DAY_MS
    record(100)
    periods = Periods(2 * DAY_MS, log_days * DAY_MS, 0)
    assert apply_all(network, periods) == (4 if log_days else 2)
    rows = [entry for _, entry in AUDIT.scan(network.rows, SITE_PARTITION)]
    assert len(rows) == (150 if log_days else 1950)
    assert sum(bool(entry.address) for entry in rows) == 150
    heads = [head.entries for _, head in AUDIT_HEADS.scan(network.rows, SITE_PARTITION)]
    assert sum(heads) == len(rows)
    network.now += 3 * DAY_MS
    apply_all(network, periods)
    assert not any(entry.address for _, entry in AUDIT.scan(network.rows, SITE_PARTITION))


@pytest.mark.parametrize("level", [12, 13])
def test_decisions_in_force_do_not_keep_later_ones(network, ann, bob, monkeypatch, level):
    monkeypatch.setattr(legal_retention, "DECISIONS_SCANNED_MAX", 1)
    network.level = level
    suspended, warned = decide(network, ann, "suspend"), decide(network, bob, "warn")
    network.settle()
    network.now += 100 * DAY_MS
    apply_all(network, Periods(7 * DAY_MS, 0, 90 * DAY_MS))
    left = {decision for decision, _ in decision_log.log(network.rows, None, 100)}
    assert left == ({suspended} if level == 13 else {suspended, warned})


def test_old_decisions_are_forgotten_unless_they_are_in_force_or_held(network, ann, bob, cat):
    posts = {user: network.post(user) for user in (ann, bob)}
    report(network, *[Finding("post", post, user, "report", "spam", by=cat) for user, post in posts.items()])
    old = {user: decide(network, user, "hide", ("post", post)) for user, post in posts.items()}
    suspended = decide(network, cat, "suspend")
    network.settle()
    hold(network, "user", bob, bob)
    network.now += 100 * DAY_MS
    newest = decide(network, ann, "warn")
    network.settle()
    assert apply_all(network, Periods(7 * DAY_MS, 0, 90 * DAY_MS)) == 1
    left = {decision for decision, _ in decision_log.log(network.rows, None, 100)}
    assert left == {old[bob], suspended, newest}
    assert cases.counts(network.rows).logged == 3 and cases.counts(network.rows).decided == 0
    assert find_notice(network.rows, ann, old[ann]) is None and find_notice(network.rows, bob, old[bob])
    network.check()
