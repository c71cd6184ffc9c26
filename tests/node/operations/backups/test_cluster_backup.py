"""Backups in a cluster whose nodes store only some of the photos, and restores onto several nodes."""

import json

import pytest
import trio

from cluster.blob_replication.fetching import Fetching
from cluster.clock import now_ms
from cluster.peers.errors import PeerRefused
from node.blobs import collection_pause, gc
from node.operations.backups import backup
from node.operations.backups.restore import restore
from node.operations.backups.sites import find_backup
from node.operations.backups.verification import verify
from tests.node.blobs.test_cluster_media import session_at
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import picture
from tests.node.operations.admin.test_layout import applied, quick, until_stored
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent
from tests.node.test_cluster import order, stopped, well

__all__ = ["quick"]  # a fixture
DAY_MS = 24 * 3600 * 1000


async def distributed(members, posts=3):
    """Publish photos and store each on two of the three nodes. Returns the user, the posts and the blobs."""
    a = members[0]
    await well(a, 3)
    await order(a, "settings", code=204, name="replication_factor", value="1")
    ada = await a.node.sign_up("ada")
    made = [await ada.post_photo(picture((number, 200, 7), (640, 480))) for number in range(posts)]
    await applied(a)
    return ada, made, await until_stored(members, 2)


@pytest.fixture
def at_the_blobs(monkeypatch):
    """Backups wait before they copy blobs: `reached` is set then, and `go_on` lets them continue."""
    reached, go_on, process_some = trio.Event(), trio.Event(), backup.process_some

    async def wait_first(items, process):
        reached.set()
        await go_on.wait()
        return await process_some(items, process)

    monkeypatch.setattr(backup, "process_some", wait_first)
    return reached, go_on


@pytest.mark.proof
@pytest.mark.release
async def test_blobs_of_other_nodes_are_streamed_and_a_failing_source_is_replaced(
    tmp_path, quick, monkeypatch
):
    send, lacking, failing_sources = Fetching._send, set(), {}

    async def send_half(self, sender, request):
        """The node that gets the first request for a lacking blob can never send that blob."""
        digest = request.hash.hex()
        if digest not in lacking or failing_sources.setdefault(digest, self) is not self:
            async for chunk in send(self, sender, request):
                yield chunk
            return
        yield b"half of the bytes"
        raise PeerRefused("unavailable", "the disk has failed")

    monkeypatch.setattr(Fetching, "_send", send_half)
    async with running_cluster(tmp_path, "abc") as members:
        _, _, blobs = await distributed(members)
        # The shares depend on random node ids, and one node may have all blobs.
        a, b, c = sorted(members, key=lambda member: len(member.blobs()), reverse=True)
        lacking.update(blobs - c.blobs())
        made = (await back_up(c.node, tmp_path / "backups"))[-1]
        assert (made["blobs"], made["missing_count"]) == (len(blobs), 0)
        assert made["blobs_streamed"] == len(lacking) > 0 and failing_sources.keys() == lacking
        assert blobs - c.blobs() == lacking  # nothing was stored here
        assert verify(find_backup(tmp_path / "backups"), silent, PASSPHRASE).damage_count == 0

        monkeypatch.setattr(backup, "RETURN_TIMEOUT_S", 0.1)
        others = [(await see_status(member))["node_id"] for member in (a, b)]
        for member in (a, b):
            await stopped(member)
        made = (await back_up(c.node, tmp_path / "incomplete"))[-1]
        assert (made["type"], made["blobs"]) == ("made", len(blobs - lacking))
        assert made["missing_count"] == len(lacking) and set(made["unreachable"]) == set(others)
        assert {photo["username"] for photo in made["missing"]} == {"ada"}
        assert all(photo["posts"] for photo in made["missing"])


async def see_status(member):
    return (await member.node.admin.get("/v1/admin/cluster/status")).json()


@pytest.mark.proof
async def test_photos_deleted_on_another_node_during_a_backup_are_in_it(
    tmp_path, quick, at_the_blobs, monkeypatch
):
    monkeypatch.setattr(gc, "ROUND_INTERVAL_S", 0.2)
    monkeypatch.setattr(gc, "SHORT_ROUND_INTERVAL_S", 0.1)
    ahead, checks, is_active = [0], [], collection_pause.CollectionPause.is_active
    for place in ("cluster.routing.router", "node.blobs.gc", "node.blobs.receiver"):
        monkeypatch.setattr(f"{place}.now_ms", lambda: now_ms() + ahead[0])

    async def noted(self):
        checks.append((self._name, await is_active(self)))
        return checks[-1][1]

    monkeypatch.setattr(collection_pause.CollectionPause, "is_active", noted)
    reached, go_on = at_the_blobs
    async with running_cluster(tmp_path, "abc") as members:
        a, b, c = members
        ada, posts, blobs = await distributed(members)
        made = []

        async def make():
            made.extend(await back_up(c.node, tmp_path / "backups"))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(make)
            await reached.wait()
            for post in posts:
                await session_at(ada, a).call("DELETE", f"/v1/posts/{post['id']}")
            await a.node.settled()
            ahead[0] = 2 * DAY_MS
            await b.until(lambda: len({name for name, _ in checks}) >= 2)  # these want to collect them
            assert all(paused for _, paused in checks)
            go_on.set()
        assert (made[-1]["blobs"], made[-1]["missing_count"]) == (len(blobs), 0)
        for member in members:
            await member.until(lambda member=member: not member.blobs())


async def restored(member, path):
    """Return the lines of the response, decoded."""
    body = {"backup": str(path), "passphrase": PASSPHRASE}
    answer = await member.node.admin.post("/v1/admin/backups/restore-photos", json=body)
    assert answer.status_code == 200, answer.text
    return [json.loads(line) for line in answer.text.splitlines()]


@pytest.mark.proof
@pytest.mark.release
async def test_a_backup_is_restored_onto_several_machines(tmp_path, quick, monkeypatch):
    backups = tmp_path / "backups"
    async with running_cluster(tmp_path / "old", "abc") as members:
        _, posts, blobs = await distributed(members)
        assert (await back_up(members[0].node, backups))[-1]["missing_count"] == 0
    (tmp_path / "new").mkdir()
    made = restore(
        find_backup(backups),
        tmp_path / "new" / "a",
        PASSPHRASE,
        now=NOW,
        on_progress=silent,
        with_photos=False,
    )
    assert (made.blobs, made.missing_count) == (0, 0)
    async with running_cluster(tmp_path / "new", "abc") as members:
        a, b, c = members
        assert not any(member.blobs() for member in members)
        await applied(a)
        with trio.move_on_after(0.5):  # interrupted
            await restored(b, backups)
        results = []
        async with trio.open_nursery() as nursery:  # on two machines at once
            for member in (b, c):

                async def run(member=member):
                    results.append((await restored(member, backups))[-1])

                nursery.start_soon(run)
        for result in results:
            assert (result["type"], result["missing_count"], result["failed"]) == ("restored", 0, 0), result
        assert await until_stored(members, 2) == blobs
        for member in members:
            for post in posts:
                assert (await member.node.http.get(post["photo_url"])).status_code == 200
        again = (await restored(a, backups))[-1]
        assert (again["restored"], again["present"]) == (0, len(blobs))
