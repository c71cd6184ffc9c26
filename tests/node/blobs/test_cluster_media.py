"""Blobs and media jobs in a cluster: blobs are stored on all nodes, and missing ones are fetched again."""

import base64
import random

import pytest
import trio

from cluster.clock import now_ms
from node.blobs import gc
from node.features.topics.state import upkeep
from tests.node.cluster_fixture import READY_S, Member, invited, ready, running_cluster
from tests.node.node_fixture import User, picture, running


def session_at(user, member):
    """Return the same session at another node."""
    signed_in = {
        "user": {"id": user.id, "username": user.name},
        "access_token": user.access_token,
        "refresh_token": user.refresh_token,
    }
    return User(member.node, signed_in)


def hash_of(url):
    return url.rpartition("/")[2].partition(".")[0]


async def read_old_records(writer, ada, reader):
    """Fill a segment at one node, and read it at another one, which has lost the file."""
    before, source = reader.blobs(), random.Random(1)
    await ada.call("POST", "/v1/topics", json={"name": "goals"})
    values = [base64.b64encode(source.randbytes(900)).decode() for _ in range(300)]
    for start in range(0, len(values), 100):
        records = [{"value": value} for value in values[start : start + 100]]
        await ada.call("POST", "/v1/topics/goals/records", json={"records": records})
    await reader.until(lambda: reader.blobs() > before)
    for digest in reader.blobs() - before:
        for path in reader.files_of(digest):
            path.unlink()
    found, position = [], "first"
    while len(found) < len(values):
        page = await session_at(ada, reader).call("GET", f"/v1/topics/goals/records?from={position}&wait=5")
        found += page["records"]
        position = page["next"]
    assert [record["value"] for record in found] == values
    await writer.until(lambda: writer.blobs() > before)  # a majority had the file before


@pytest.mark.slow
async def test_every_node_stores_and_serves_all_photos_and_old_records(tmp_path, monkeypatch):
    monkeypatch.setattr(upkeep, "SEGMENT_BYTES", 100_000)
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        ada = await a.node.sign_up("ada")
        posts = [await ada.post_photo(picture((9, 9, 9)))]
        for number, member in enumerate((b, c)):
            posts.append(await session_at(ada, member).post_photo(picture((number, 200, 7))))
        shown = {hash_of(post["photo_url"]) for post in posts}
        for member in (a, b, c):
            await member.until(lambda member=member: shown <= member.blobs())
            for post in posts:
                answer = await member.node.http.get(post["photo_url"])
                assert answer.status_code == 200 and answer.content[:3] == b"\xff\xd8\xff"
        lost = hash_of(posts[0]["photo_url"])
        for path in c.files_of(lost):
            path.unlink()
        answer = await c.node.http.get(posts[0]["photo_url"])
        assert answer.status_code == 200 and len(c.files_of(lost)) == 1
        await read_old_records(a, ada, c)


@pytest.mark.slow
async def test_any_node_makes_larger_sizes_also_at_the_same_time(tmp_path):
    async with running_cluster(tmp_path, "abc") as members:
        ada = await members[0].node.sign_up("ada")
        url = (await ada.post_photo(picture(size=(1500, 900))))["media"][0]["urls"]["xlarge"]["webp"]
        files = {}

        async def ask(member):
            with trio.fail_after(READY_S):
                while (answer := await member.node.http.get(url)).headers["Cache-Control"] == "no-store":
                    await trio.sleep(0.05)
            files[member.data] = answer.headers["Location"]

        async with trio.open_nursery() as nursery:
            for member in members:
                nursery.start_soon(ask, member)
        assert len(set(files.values())) == 1
        for member in members:
            assert (await member.node.http.get(files[member.data])).status_code == 200
            letters = (await member.node.admin.get("/v1/admin/dead-letters")).json()["letters"]
            assert not letters


@pytest.mark.slow
async def test_the_steps_of_an_upload_can_use_different_nodes(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        ada = await a.node.sign_up("ada")
        for number, (first, second, third) in enumerate([(a, b, c), (b, c, a), (c, a, b)]):
            data = picture((number, 2, 3))
            wanted = {"content_type": "image/jpeg", "size": len(data)}
            promised = await session_at(ada, first).call("POST", "/v1/posts", json=wanted)
            path = promised["upload_url"].partition("/v1/")[2]
            put = await second.node.http.put("/v1/" + path, content=data)
            assert put.status_code == 200, put.text
            asked = session_at(ada, third)
            with trio.fail_after(30):
                while (post := await asked.call("GET", f"/v1/posts/{promised['post_id']}"))[
                    "upload_status"
                ] != "complete":
                    assert post["upload_status"] in ("pending", "processing")  # this node may lag
                    await trio.sleep(0.02)


@pytest.mark.proof
@pytest.mark.release
async def test_a_node_that_was_offline_gets_new_blobs_and_deletes_collected_ones(tmp_path, monkeypatch):
    monkeypatch.setattr(gc, "ROUND_INTERVAL_S", 0.3)
    ahead = [0]
    for place in ("cluster.routing.router", "node.blobs.gc"):
        monkeypatch.setattr(f"{place}.now_ms", lambda: now_ms() + ahead[0])
    async with running_cluster(tmp_path, "ab") as (a, b):
        token = await invited(a)
        ada = await a.node.sign_up("ada")
        async with running(tmp_path / "c", token=token) as node:
            c = Member(node, tmp_path / "c")
            await ready(node)
            old = await ada.post_photo(picture((1, 1, 1)))
            everything = a.blobs()
            await c.until(lambda: everything <= c.blobs())
        away = await ada.post_photo(picture((2, 2, 2)))
        missed = {hash_of(away["photo_url"]), hash_of(away["media"][0]["urls"]["small"]["webp"])}
        await ada.call("DELETE", f"/v1/posts/{old['id']}")
        await b.until(lambda: missed <= b.blobs())
        with trio.fail_after(READY_S):
            while any(everything & member.blobs() for member in (a, b)):
                ahead[0] += 25 * 3600 * 1000  # the first photo has had no reference for a day
                await trio.sleep(1)
        async with running(tmp_path / "c") as node:
            c = Member(node, tmp_path / "c")
            await c.until(lambda: missed <= c.blobs() and not everything & c.blobs())
            for path in c.data.glob("blobs/*/*/*"):
                path.unlink()
            ordered = await a.node.admin.post("/v1/admin/cluster/repair", json={})
            assert ordered.status_code == 200, ordered.text
            await c.until(lambda: b.blobs() <= c.blobs())
