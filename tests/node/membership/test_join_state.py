"""The files in which a member stores its certificates and the state of its join."""

import pytest
import trio

from cluster.members.meta_rows import Cluster as ClusterRow
from cluster.peers import certificates
from node.app import run_node
from node.membership import join_state
from node.membership.join_state import CannotJoin, JoinState
from node.operations.maintenance.startup import StoppedEarly
from node.runtime.settings_sources import load
from storage.directory import DataDirectory, cluster_file
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.node_fixture import SMALL, running

NOW = 1_800_000_000_000
DAY_MS = 24 * 3600 * 1000
SECRET = b"s" * 32
CLUSTER = b"c" * 16


@pytest.fixture
def directory(tmp_path):
    with DataDirectory.open(tmp_path / "node", now=NOW / 1000) as made:
        yield made


def row(cluster=CLUSTER):
    authority = certificates.make_authority(cluster, NOW)
    return ClusterRow(
        cluster, authority.certificate, certificates.seal_key(authority, SECRET), b"f" * 16, NOW
    )


def test_a_member_creates_its_certificate_and_renews_it_in_time(directory):
    mine = row()
    assert not join_state.is_certified(directory, mine, NOW)
    join_state.certify(directory, mine, SECRET, NOW)
    assert join_state.is_certified(directory, mine, NOW + 19 * DAY_MS)
    assert not join_state.is_certified(directory, mine, NOW + 21 * DAY_MS), (
        "the certificate must be renewed days before it expires"
    )
    key = (directory.keys / join_state.KEY).read_bytes()
    join_state.certify(directory, mine, SECRET, NOW + 21 * DAY_MS)
    assert join_state.is_certified(directory, mine, NOW + 21 * DAY_MS)
    assert (directory.keys / join_state.KEY).read_bytes() == key
    shown = join_state.credentials(directory, CLUSTER)
    assert certificates.verify(shown.chain.read_bytes(), mine.ca, NOW + 22 * DAY_MS).node == directory.node_id


def test_damaged_certificates_and_those_of_another_cluster_are_replaced(directory):
    mine = row()
    join_state.certify(directory, mine, SECRET, NOW)
    assert not join_state.is_certified(directory, row(), NOW), "another CA of the same name"
    (directory.keys / join_state.CHAIN).write_bytes(b"-----BEGIN CERTIFICATE-----\n")
    assert not join_state.is_certified(directory, mine, NOW)
    with pytest.raises(certificates.BadCertificate):
        join_state.certify(directory, mine, b"x" * 32, NOW)


def test_a_join_state_says_whether_the_node_is_the_founder(directory):
    assert join_state.is_founder(directory) and not join_state.has_cluster(directory)
    join_state.write_state(directory, JoinState(CLUSTER.hex(), "a token"))
    assert not join_state.is_founder(directory) and join_state.has_cluster(directory)
    join_state.write_state(directory, JoinState(CLUSTER.hex(), founder=True))
    assert join_state.is_founder(directory)
    kept = join_state.decode_state(cluster_file(directory.path))
    assert kept == JoinState(CLUSTER.hex(), founder=True) and kept.cluster_id == CLUSTER


@pytest.mark.parametrize("raw", [b"{", b'{"cluster": "ab"}', b'{"cluster": "xx"}', b"[]"])
def test_a_damaged_join_state_is_named(raw):
    with pytest.raises(CannotJoin, match=r"cluster\.json"):
        join_state.decode_state(raw)
    assert join_state.decode_state(b"") is None


@pytest.mark.slow
async def test_a_node_that_waits_for_its_turn_can_be_stopped_and_joins_later(tmp_path, monkeypatch):
    data, settings = tmp_path / "b", load(flags=SMALL, environment={})

    async def stop_when(is_due):
        stop = trio.Event()

        def admits(*_):
            if stop.is_set() or not is_due():
                return True
            stop.set()
            return False

        monkeypatch.setattr("cluster.peers.server.RateLimit.admits", admits)
        with pytest.raises(StoppedEarly, match="while it joined"):
            await run_node(data, settings, stop, token)

    def state():
        return join_state.decode_state(cluster_file(data))

    async with running_cluster(tmp_path, "a") as (first,):
        token = await invited(first)
        await stop_when(lambda: True)  # it requests the cluster's description
        assert state() is None
        await stop_when(state)  # it requests its admission
        assert state().token == token
        async with running(data) as second:
            await ready(second)
        assert not state().token
