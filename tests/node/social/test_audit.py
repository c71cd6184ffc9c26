"""The audit log: each stream is limited, entries are read newest first, and addresses are deleted after a
week."""

import pytest

from node.social import audit
from node.social.audit import (
    ADDRESSES_KEPT_MS,
    AUDIT,
    STREAMS,
    AuditEntry,
    ForgetAddresses,
    Recorded,
    RecordEvents,
)
from node.social.keys import SITE_PARTITION
from tests.node.social.social_fixture import SocialNetwork, refused


@pytest.fixture
def network():
    return SocialNetwork()


def record(network, stream, *subjects, address="192.0.2.7"):
    entries = [AuditEntry("sign_up", network.now, 0, subject, "", address, 1) for subject in subjects]
    events = tuple(Recorded(STREAMS[stream], entry) for entry in entries)
    network.run_in(SITE_PARTITION, RecordEvents(events))


ALL_STREAMS = STREAMS.values()


def subjects(network, streams=ALL_STREAMS, after=None, limit=100):
    found, last = audit.entries(network.rows, streams, after, limit)
    return [entry.subject for _, entry in found], last


def test_streams_are_merged_and_paged(network):
    record(network, "sign_ups", "a", "b")
    record(network, "failures", "c")
    record(network, "admin", "d")
    assert subjects(network) == (["d", "c", "b", "a"], None)
    assert subjects(network, [STREAMS["sign_ups"]]) == (["b", "a"], None)
    first, last = subjects(network, limit=3)
    assert first == ["d", "c", "b"] and subjects(network, after=last) == (["a"], None)
    assert subjects(network, limit=4)[1] is None
    refused("invalid_field", record, network, "admin", *map(str, range(201)))


def test_many_entries_in_one_stream_displace_none_of_another(network, monkeypatch):
    monkeypatch.setattr(audit, "ENTRIES_MAX", 5)
    record(network, "admin", "kept")
    for number in range(4):
        record(network, "failures", str(number), f"{number}'")
    assert subjects(network, [STREAMS["failures"]])[0] == ["3'", "3", "2'", "2", "1'"]
    assert subjects(network, [STREAMS["admin"]])[0] == ["kept"]


def test_addresses_are_deleted_after_a_week(network):
    record(network, "sign_ups", "old", "old too")
    record(network, "failures", "old")
    assert not audit.addresses_due(network.rows, network.now)
    network.now += ADDRESSES_KEPT_MS
    record(network, "sign_ups", "new")
    assert audit.addresses_due(network.rows, network.now)
    network.run_in(SITE_PARTITION, ForgetAddresses())
    assert not audit.addresses_due(network.rows, network.now)
    rows = [entry for _, entry in AUDIT.scan(network.rows, SITE_PARTITION)]
    assert {entry.subject for entry in rows if entry.address} == {"new"} and len(rows) == 4
