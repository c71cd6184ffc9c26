"""An edge node in a real cluster: it serves and receives photos, but only keeps a cache of them."""

import pytest
import trio

from cluster.peers import certificates
from node.blobs import prefetch_queue
from node.membership import member
from node.membership.join_state import CannotJoin, check_has_cluster
from node.runtime.tokens import EDGE_SECRET_BYTES
from storage.ids import partition_of
from tests.node.blobs.test_cluster_media import hash_of, session_at
from tests.node.cluster_fixture import READY_S, Member, invited, ready, running_cluster
from tests.node.features.booking.test_api import EVENTS, new_event
from tests.node.node_fixture import PARTITIONS, picture, running
from tests.node.operations.admin.test_layout import applied, planned
from tests.node.test_cluster import ends_with, see, well


def cached(member):
    return {path.name.partition(".")[0] for path in (member.data / "cache").glob("??/??/*")}


@pytest.mark.slow
async def test_an_edge_node_makes_larger_sizes_for_the_owners(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        url = (await ada.post_photo(picture(size=(1500, 900))))["media"][0]["urls"]["xlarge"]["jpeg"]
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as node:
            e = Member(node, tmp_path / "e")
            await ready(node)
            with trio.fail_after(READY_S):
                while (answer := await node.http.get(url)).headers["Cache-Control"] == "no-store":
                    await trio.sleep(0.05)
            file = answer.headers["Location"]
            assert (await node.http.get(file)).status_code == 200
            assert hash_of(file) in a.blobs() and hash_of(file) not in e.blobs()


@pytest.mark.slow
async def test_an_edge_node_serves_photos_from_its_cache(tmp_path, monkeypatch):
    monkeypatch.setattr(prefetch_queue, "FOLLOWERS_MIN", 0)
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        ada = await a.node.sign_up("ada")
        old = await ada.post_photo(picture((9, 9, 9)))
        token = await invited(a)
        async with running(tmp_path / "e", "cluster.edge=true", token=token) as node:
            e = Member(node, tmp_path / "e")
            await ready(node)
            me = (await see(e, "status"))["node_id"]
            for _ in range(2):
                answer = await node.http.get(old["photo_url"])
                assert answer.status_code == 200 and answer.content[:3] == b"\xff\xd8\xff"
            # It has no secret with which it could certify new nodes.
            assert len((e.data / "keys" / "cluster.secret").read_bytes()) == EDGE_SECRET_BYTES
            assert hash_of(old["photo_url"]) in cached(e) and not e.blobs()

            # An upload is stored by the owners, and not kept here.
            new = await session_at(ada, e).post_photo(picture((1, 2, 3)))
            everything = a.blobs() | b.blobs() | c.blobs()
            assert hash_of(new["photo_url"]) in everything
            await e.until(lambda: not e.blobs())
            for holder in (a, b, c):
                await holder.until(lambda holder=holder: everything <= holder.blobs())

            # New photos are fetched before anybody asks for them.
            shown = hash_of(new["media"][0]["urls"]["medium"]["webp"])
            await e.until(lambda: shown in cached(e))

            found = await well(a, 4)
            (seen,) = [member for member in found["members"] if member["edge"]]
            assert (seen["node_id"], seen["votes"], seen["learns"]) == (me, 0, PARTITIONS + 1)
            assert seen["cache"]["hits"] >= 1 and seen["cache"]["misses"] >= 1
            assert found["copies"]["partitions_lacking"] == 0
            (planned_edge,) = [n for n in (await planned(a))["plan"]["nodes"] if n["node_id"] == me]
            assert "edge node" in planned_edge["why_nothing"]
            await applied(a)
            assert {n["node_id"] for n in (await see(a, "layout"))["nodes"] if n["edge"]} == {me}

            # The file of a deleted photo goes soon, and is not served before that.
            await ada.call("DELETE", f"/v1/posts/{old['id']}")
            with trio.fail_after(READY_S):
                while (await node.http.get(old["photo_url"])).status_code != 404:
                    await trio.sleep(0.05)
            await e.until(lambda: hash_of(old["photo_url"]) not in cached(e))

        # Without it, nobody lacks votes or copies.
        found = await see(a, "status")
        assert found["writes"] == "taken" and found["copies"]["partitions_lacking"] == 0
        await ada.post_photo(picture((3, 2, 1)))

        async with running(tmp_path / "e") as node:  # it remains an edge node without the setting
            e = Member(node, tmp_path / "e")
            await ready(node)
            assert (await node.http.get(new["photo_url"])).status_code == 200
            assert not e.blobs()


@pytest.mark.slow
async def test_other_nodes_renew_the_certificate_of_an_edge_node(tmp_path, monkeypatch):
    monkeypatch.setattr(member, "CERTIFICATE_CHECK_INTERVAL_S", 0.2)
    async with (
        running_cluster(tmp_path, "a") as (a,),
        running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as node,
    ):
        await ready(node)
        e = Member(node, tmp_path / "e")
        chain = e.data / "keys" / "node.pem"
        before = chain.read_bytes()
        monkeypatch.setattr(certificates, "renew_at", lambda _: 0)
        await e.until(lambda: chain.read_bytes() != before)
        # Invitations that an edge node makes name the nodes that can admit others.
        async with running(tmp_path / "b", token=await invited(e)) as joined:
            await ready(joined)


async def test_a_normal_node_cannot_become_an_edge_node(tmp_path):
    async with running_cluster(tmp_path, "a"):
        pass
    message = await ends_with(CannotJoin, tmp_path / "a", "cluster.edge=true")
    assert "did not join as an edge node" in message
    with pytest.raises(CannotJoin, match="--join TOKEN"):
        check_has_cluster(tmp_path / "new")
    assert not (tmp_path / "new").exists()


@pytest.mark.proof
async def test_an_edge_node_that_is_switched_off_is_no_problem(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as node:
            await ready(node)
        with trio.fail_after(READY_S):
            while (found := await well(a, 2))["heard"] == 2:
                await trio.sleep(0.1)
        assert any(warning.startswith("edge node") for warning in found["warnings"])


@pytest.mark.proof
async def test_a_disconnected_edge_node_serves_what_it_has(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        post = await ada.post_photo(picture((9, 9, 9)))
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as node:
            await ready(node)
            assert (await node.http.get(post["photo_url"])).status_code == 200
            a.node.stop.set()
            b.node.stop.set()
            with trio.fail_after(READY_S):
                while "Heliograph-Stale" not in (answer := await node.http.get(post["photo_url"])).headers:
                    await trio.sleep(0.1)
            assert answer.status_code == 200
            other = post["media"][0]["urls"]["thumbnail"]["jpeg"]
            assert (await node.http.get(other)).status_code == 503


@pytest.mark.proof
async def test_a_token_covers_what_a_read_without_a_leader_must_show(tmp_path):
    async with (
        running_cluster(tmp_path, "a") as (a,),
        running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge,
    ):
        await ready(edge)
        ada, bob = await a.node.sign_up("ada"), await a.node.sign_up("bob")
        event = await ada.call("POST", EVENTS, json=new_event(seats=2))
        path, earlier = f"{EVENTS}/{event['id']}/reservations", {"Heliograph-Token": "1>0:1"}
        answer = await bob.ask("POST", path, json={"count": 1}, headers=earlier)
        assert answer.status_code == 201, answer.text
        (token,) = answer.headers.get_list("Heliograph-Token")
        places = {mark.partition(":")[0] for mark in token.split(",")}
        assert places == {"1>0", *(str(partition_of(int(one))) for one in (event["id"], bob.id))}
