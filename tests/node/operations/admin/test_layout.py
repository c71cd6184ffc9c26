"""Layouts in a real cluster: changes are staged, planned and applied. Groups and photos follow them."""

from collections import Counter

import pytest
import trio

from cluster.blob_replication import repair, surplus
from node.membership.join_state import Expelled
from node.operations.maintenance.check import check
from tests.node.blobs.test_cluster_media import session_at
from tests.node.cluster_fixture import READY_S, invited, running_cluster
from tests.node.node_fixture import PARTITIONS, picture
from tests.node.operations.backups.test_backup import back_up
from tests.node.test_cluster import ends_with, order, see, well


async def planned(member):
    return await see(member, "layout/plan")


async def applied(member):
    """Apply the next layout, and return its number."""
    return (await order(member, "layout/apply", version=(await planned(member))["version"]))["version"]


async def votes(member):
    """The number of partitions in which each node votes, without the meta group."""
    partitions = (await see(member, "partitions"))["partitions"][:PARTITIONS]
    voters = [node for one in partitions for node in one["voters"]]
    return {node: voters.count(node) for node in sorted(voters)}


@pytest.mark.slow
async def test_changes_wait_until_an_admin_applies_them(tmp_path):
    async with running_cluster(tmp_path, "abcd") as (a, b, c, d):
        await well(a, 4)
        cam, dan = [(await see(member, "status"))["node_id"] for member in (c, d)]
        assert (await see(b, "layout"))["mode"] == "automatic"
        first = await planned(b)
        assert first["plan"]["moved_bytes"] == 0 and first["plan"]["problems"] == []
        assert len(first["plan"]["nodes"]) == 4

        await order(a, f"layout/nodes/{dan}", code=204, leaving="drain")
        assert any("staged changes" in note for note in (await see(a, "status"))["notes"])
        await order(b, "layout/apply", code=409, version=first["version"])
        await order(b, "layout/revert", code=204)
        assert not any(node["staged"] for node in (await see(b, "layout"))["nodes"])

        await order(b, f"layout/nodes/{dan}", code=204, leaving="drain")
        await order(b, f"layout/nodes/{cam}", code=204, weight=300, zone="attic")
        version = await applied(c)
        with trio.fail_after(READY_S):
            while dan in (found := await votes(a)) or set(found.values()) != {PARTITIONS}:
                await trio.sleep(0.1)
        found = await well(a, 4)
        assert [note for note in found["notes"] if cam[:8] in note and "'attic' in the layout" in note]
        layout = await see(d, "layout")
        assert (layout["version"], layout["mode"]) == (version, "applied")
        assert {node["node_id"]: node["leaving"] for node in layout["nodes"]}[dan] == "drain"
        (past,) = (await see(a, "layout/history"))["layouts"]
        assert (past["version"], past["cause"]) == (version, "applied")


async def test_invalid_changes_are_refused(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        node = (await see(a, "status"))["node_id"]
        await order(a, "layout/nodes/ab", code=404, weight=1)
        await order(a, f"layout/nodes/{'ab' * 16}", code=404, weight=1)
        await order(a, f"layout/nodes/{node}", code=422, weight=0)
        await order(a, f"layout/nodes/{node}", code=422, leaving="soon")
        await order(a, f"layout/nodes/{node}", code=204, leaving="drain")
        answer = await a.node.admin.get("/v1/admin/cluster/layout/plan")
        assert answer.status_code == 409 and "no node would be left" in answer.json()["detail"]
        await order(a, "layout/apply", code=409, version="1")


# --- photographs -------------------------------------------------------------------------------------
@pytest.fixture
def quick(monkeypatch):
    """Let nodes move blobs at once."""
    monkeypatch.setattr(surplus, "KEPT_S", 0.0)
    monkeypatch.setattr(surplus, "START_DELAY_S", 0.2)
    monkeypatch.setattr(surplus, "UNCONFIRMED_INTERVAL_S", 0.3)
    monkeypatch.setattr(surplus, "INTERVAL_S", 0.5)
    monkeypatch.setattr(repair, "START_DELAY_S", 0.1)


async def until_stored(members, copies):
    """Return when each blob has so many copies, and is on no more nodes."""
    with trio.fail_after(READY_S):
        while set(found := Counter(digest for member in members for digest in member.blobs())):
            if set(found.values()) == {copies}:
                return set(found)
            await trio.sleep(0.1)


@pytest.mark.proof
@pytest.mark.release
async def test_each_photo_is_stored_by_three_nodes_and_served_by_all(tmp_path, quick):
    async with running_cluster(tmp_path, "abcd") as members:
        a, _, _, d = members
        await well(a, 4)
        ada = await a.node.sign_up("ada")
        posts = [await ada.post_photo(picture((number, 200, 7))) for number in range(2)]
        everything = await until_stored(members, 4)
        await applied(a)
        assert await until_stored(members, 3) == everything
        posts.append(await session_at(ada, d).post_photo(picture((9, 9, 9))))
        assert everything < await until_stored(members, 3)
        for member in members:
            for post in posts:
                answer = await member.node.http.get(post["photo_url"])
                assert answer.status_code == 200 and answer.content[:3] == b"\xff\xd8\xff"

        dan = (await see(d, "status"))["node_id"]
        await order(a, f"layout/nodes/{dan}", code=204, leaving="drain")
        plan = (await planned(a))["plan"]
        assert plan["moved_bytes"] > 0 and plan["problems"] == []
        await applied(a)
        await d.until(lambda: not d.blobs())
        await until_stored(members[:3], 3)
        with trio.fail_after(READY_S):
            while not any("is drained" in note for note in (await see(a, "status"))["notes"]):
                await trio.sleep(0.1)
        assert (await d.node.http.get(posts[0]["photo_url"])).status_code == 200
        made = (await back_up(d.node, tmp_path / "backups"))[-1]
        assert (made["blobs"], made["missing_count"]) == (len(await until_stored(members[:3], 3)), 0)
        await d.until(lambda: not d.blobs())
    assert check(d.data, lambda *_: None).damage == ()
    lost = a.files_of(min(a.blobs()))[0]
    lost.unlink()
    (missing,) = check(a.data, lambda *_: None).damage
    assert lost.name.partition(".")[0] in missing


@pytest.mark.slow
async def test_a_removed_node_gives_its_photos_away_before_it_leaves(tmp_path, quick):
    async with running_cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        token = await invited(a)

        async def depart():
            assert "has left the cluster" in await ends_with(Expelled, tmp_path / "c", token=token)

        nursery.start_soon(depart)
        await well(a, 3)
        ada = await a.node.sign_up("ada")
        await ada.post_photo(picture())
        (cam,) = {one["node_id"] for one in (await see(a, "members"))["members"]} - {
            (await see(member, "status"))["node_id"] for member in (a, b)
        }
        await order(a, f"layout/nodes/{cam}", code=204, leaving="remove")
        await applied(a)
        await well(a, 2)
        await until_stored((a, b), 2)
        with trio.fail_after(READY_S):
            while (found := (await see(a, "layout/history"))["layouts"])[0]["cause"] != "restored":
                await trio.sleep(0.1)
        assert len(found[0]["nodes"]) == 2
