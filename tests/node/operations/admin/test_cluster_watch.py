"""The problems of the cluster reach `doctor`, `/admin`, the metrics and the admins."""

import socket

import pytest
import trio

from cluster.members import meta_rows
from cluster.peers import dial_back, invitations, join
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import Join
from node.membership import join_state
from node.membership.join_state import CannotJoin
from node.operations.admin import cluster_watch
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.features.notifications.test_admin_alerts import Visitor, news, sign_up_admin
from tests.node.node_fixture import running

pytestmark = pytest.mark.slow


async def until(condition):
    with trio.fail_after(READY_S):
        while not await condition():
            await trio.sleep(0.05)


async def findings(node):
    diagnosis = (await node.admin.get("/v1/admin/diagnosis")).json()
    return [finding for finding in diagnosis["findings"] if finding["check"] == "cluster"]


@pytest.mark.parametrize("level", [12, 13])
async def test_an_unreachable_node_is_reported_everywhere(tmp_path, monkeypatch, level):
    monkeypatch.setattr(cluster_watch, "WATCH_INTERVAL_S", 0.1)
    monkeypatch.setattr(cluster_watch, "ALERT_AFTER_S", 1e6)
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: level)
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await sign_up_admin(a.node, "ada")
        async with running(tmp_path / "b", token=await invited(a)) as b:
            await ready(b)

            async def is_fine():
                return [one["found"] for one in await findings(a.node)] == ["2 of 2 nodes are reachable"]

            await until(is_fine)

        async def is_counted():
            metrics = (await a.node.admin.get("/metrics")).text
            return 'heliograph_cluster_problem{kind="unreachable"} 1.0' in metrics

        await until(is_counted)
        assert "cluster_failed" not in await news(ada), "the problem has not lasted yet"
        monkeypatch.setattr(cluster_watch, "ALERT_AFTER_S", 0.0)
        first, *_ = await findings(a.node)
        assert not first["ok"] and "is unreachable" in first["found"] and first["advice"]
        async with Visitor(a.node) as visitor:
            await visitor.sign_in("ada")
            assert "is unreachable" in (await visitor.get("/admin")).text

            async def is_alerted():
                return "is unreachable" in (await visitor.get("/notifications")).text

            if level == 13:
                await until(is_alerted)
        assert (await news(ada)).count("cluster_failed") == (level == 13), "older nodes cannot show it"


async def test_a_lost_majority_is_in_the_metrics_and_findings(tmp_path, monkeypatch):
    monkeypatch.setattr(cluster_watch, "WATCH_INTERVAL_S", 0.1)
    async with running_cluster(tmp_path, "ab") as (a, b):
        a.node.stop.set()

        async def is_counted():
            metrics = (await b.node.admin.get("/metrics")).text
            return 'heliograph_cluster_problem{kind="no_majority"} 1.0' in metrics

        await until(is_counted)
        problems = [finding["found"] for finding in await findings(b.node) if not finding["ok"]]
        assert any("reachable leader" in problem for problem in problems)


async def test_a_node_that_cannot_be_reached_is_not_admitted(tmp_path, monkeypatch):
    monkeypatch.setattr(join_state, "ADMISSION_RETRY_DELAYS_S", (0.01, 0.01))
    async with running_cluster(tmp_path, "a") as (a,):
        token = await invited(a)
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            wrong = f"cluster.advertise=127.0.0.1:{closed.getsockname()[1]}"
            with pytest.RaisesGroup(
                pytest.RaisesExc(CannotJoin, match="cannot connect to this node.*token is still valid"),
                flatten_subgroups=True,
                allow_unwrapped=True,
            ):
                async with running(tmp_path / "b", wrong, token=token):
                    pass
        assert (await a.node.admin.get("/v1/admin/cluster/status")).json()["nodes"] == 1
        async with running(tmp_path / "b", token=token) as b:
            await ready(b)


async def test_only_a_valid_invitation_makes_a_member_dial_back(tmp_path, monkeypatch):
    monkeypatch.delattr(dial_back, "check")
    async with running_cluster(tmp_path, "a") as (a,):
        invitation = invitations.read(await invited(a))
        address, described = await join.described(invitation)
        name = join_state.Name(described.cluster, b"n" * 16)
        csr = join_state.certificates.request(join_state.certificates.new_key(), name)
        request = Join(invitation.invitation, bytes(32), name.node, csr, address, "", 13)
        with pytest.raises(PeerRefused, match="invitation_unknown"):
            await join.join(invitation, address, described, request)


async def test_links_never_name_a_wildcard(tmp_path):
    async with running(tmp_path, "http.host=0.0.0.0", "cluster.advertise=a.test:8002") as node:
        assert node.addresses.setup.startswith(f"http://a.test:{node.addresses.http.port}/setup/")
