"""A snapshot of a running node leaves the bucket to that node, and a node that has crashed keeps it."""

import shutil
from contextlib import asynccontextmanager

import pytest
from msgspec.structs import replace

from node.features.offload import ownership
from storage import origin
from tests.buckets import error
from tests.node.cluster_fixture import ready, running_cluster
from tests.node.features.copies.test_copies import adopt, evidence
from tests.node.features.mail.test_api import ADDRESS
from tests.node.features.offload.test_offload import AT_ONCE, files, names, path_of, sweep, until
from tests.node.features.offload.test_offload import store as store
from tests.node.features.sign_in.test_second_factors_api import PATH
from tests.node.mail_server import mail_server
from tests.node.node_fixture import picture, running
from tests.node.test_cluster import stopped, well

pytestmark = pytest.mark.slow
NEVER = 10**6


@pytest.fixture
def start(store, monkeypatch):
    """Return a function that runs a node. Only an answer ends its roll call, and no timer renews a mark."""
    for name in ("ANSWER_POLL_S", "QUESTION_POLL_S", "TRUSTED_S"):
        monkeypatch.setattr(ownership, name, 0.05)
    for name in ("SILENT_POLLS", "EARLIER_SILENT_POLLS", "TICK_S"):
        monkeypatch.setattr(ownership, name, NEVER)
    return lambda data, *flags: running(data, *store.flags, *AT_ONCE, *flags)


async def posted(start, data):
    async with start(data) as node:
        await evidence(node)
        post = await (await node.sign_up("ada")).post_photo()
        await until(lambda: not files(node))
    return post


@asynccontextmanager
async def with_snapshot(start, data, **changes):
    """Run the node, and yield it with a snapshot that has its current mark. The shards are copied first,
    because opening them a second time would release this process's locks."""
    snapshot = shutil.copytree(data, data.with_name("snapshot"), ignore=shutil.ignore_patterns("stopped"))
    async with start(data) as node:
        await sweep(node)
        origin.save(snapshot, replace(origin.load(data), **changes))
        yield node, snapshot


async def delete(node, post):
    await (await node.sign_in("ada")).call("DELETE", f"/v1/posts/{post['id']}")
    await node.settled()


async def refusal_of_sweep(node, monkeypatch):
    with monkeypatch.context() as patch:
        for name in ("ROLL_CALL_TIMEOUT_S", "EARLIER_ROLL_CALL_TIMEOUT_S"):
            patch.setattr(ownership, name, 0.5)
        answer = await node.admin.post("/v1/admin/storage/sweep", json={})
    assert answer.status_code == 503
    return answer.text


def hides_roll_calls(request):
    return error(403, "AccessDenied") if "roll-calls" in request.path else None


@pytest.mark.parametrize("of_a_copy", [False, True])
async def test_a_snapshot_becomes_the_copy_and_deletes_nothing(tmp_path, store, start, of_a_copy):
    data = tmp_path / "site"
    if of_a_copy:  # which has no mark
        async with running(tmp_path / "first"):
            pass
        shutil.copytree(tmp_path / "first", data)
    post = await posted(start, data)
    objects = names(store)
    async with with_snapshot(start, data) as (live, snapshot), start(snapshot) as clone:
        await delete(clone, post)
        assert (await sweep(clone))["kept"] == len(objects)
        assert "has used the bucket" in await evidence(clone)
        assert (await sweep(live))["missing"] == 0 and "bucket" not in await evidence(live)
        assert (await live.http.get(path_of(post["photo_url"]))).status_code == 200


async def test_the_doubt_outlasts_a_clean_restart_and_no_upload_is_lost(tmp_path, store, start, monkeypatch):
    post = await posted(start, tmp_path / "site")
    objects = names(store)
    async with with_snapshot(start, tmp_path / "site") as (live, snapshot):
        store.fault = hides_roll_calls
        async with start(snapshot) as clone:
            await delete(clone, post)
            own = await (await clone.sign_in("ada")).post_photo(picture((1, 2, 3)))
            await until(lambda: len(names(store)) == 2 * len(objects))
        async with start(snapshot) as clone:
            assert "may be a snapshot" in await refusal_of_sweep(clone, monkeypatch)
            await sweep(live)
            assert objects <= names(store) and await evidence(live) == ""
            store.fault = lambda request: None
            await sweep(clone)
            await until(lambda: not files(clone))
            assert (await clone.http.get(path_of(own["photo_url"]))).status_code == 200


async def test_a_snapshot_of_an_earlier_version_waits_for_its_next_mark(tmp_path, start, monkeypatch):
    monkeypatch.setattr(ownership, "SILENT_POLLS", 1)
    monkeypatch.setattr(ownership, "ANSWER_POLL_S", NEVER)
    post = await posted(start, tmp_path / "site")
    site = with_snapshot(start, tmp_path / "site", answers=False)
    async with site as (live, snapshot), start(snapshot) as clone:
        assert (await sweep(clone))["listed"]
        await delete(clone, post)
        assert "may be a snapshot" in await refusal_of_sweep(clone, monkeypatch)
        for node in (live, clone, live):
            assert (await sweep(node))["missing"] == 0
        assert await evidence(clone) and not await evidence(live)


@pytest.mark.parametrize("end", ["silence", "adoption"])
async def test_after_a_crash_mail_is_sent_at_once_and_deleting_resumes(
    tmp_path, store, start, monkeypatch, end
):
    post = await posted(start, tmp_path / "site")
    (tmp_path / "site/stopped").unlink()
    with mail_server() as server:
        async with start(tmp_path / "site", *server.settings) as node:
            await (await node.sign_in("ada")).call("PUT", f"{PATH}/address", json={"address": ADDRESS})
            await server.next(ADDRESS)
            await delete(node, post)
            assert "may be a snapshot" in await refusal_of_sweep(node, monkeypatch)
            if end == "silence":
                monkeypatch.setattr(ownership, "SILENT_POLLS", 3)
            else:
                await adopt(node.data)
            await sweep(node)
            assert not names(store) and await evidence(node) == ""


async def test_a_snapshot_from_just_after_an_adoption_is_a_copy_too(tmp_path, start):
    await posted(start, tmp_path / "site")
    async with start(tmp_path / "site") as node:
        await adopt(node.data)
    site = with_snapshot(start, tmp_path / "site", adoption="")
    async with site as (live, snapshot), start(snapshot) as clone:
        for node in (clone, live):
            await sweep(node)
        assert await evidence(clone) and not await evidence(live)


async def test_the_doctor_names_a_roll_call_that_cannot_end(tmp_path, store, start, monkeypatch):
    await posted(start, tmp_path / "site")
    (tmp_path / "site/stopped").unlink()
    monkeypatch.setattr(ownership, "FIRST_CHECK_S_MAX", 0)
    store.fault = lambda request: error(507, "Full") if request.method == "PUT" else None
    async with start(tmp_path / "site") as node:
        assert "wait for a roll call" in (await node.admin.get("/v1/admin/diagnosis")).text
        await adopt(node.data)
        await sweep(node)


async def test_one_member_with_an_old_mark_makes_no_copy_of_its_cluster(tmp_path, store):
    async with running_cluster(tmp_path, "abc", *store.flags) as (a, b, c):
        await well(a, 3)
        for member in (a, b, c):
            await sweep(member.node)
        await stopped(c)
        origin.save(c.data, replace(origin.load(c.data), marks={1: ("outdated",)}))
        async with running(c.data, *store.flags) as node:
            await ready(node)
            for _ in range(2):
                await sweep(node)
            assert await evidence(node) == "" == await evidence(a.node)
