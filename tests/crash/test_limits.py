"""Other limits of storage: the map size in the settings, and a quota of the operating system.

Each has the effect of a full disk: writes get 507, reads and deletes work, the log names the limit, and new
posts are accepted within a minute after others are deleted.
"""

import signal
import subprocess
import time
from random import Random

import httpx
import pytest
import trio

from storage.space import is_out_of_space, release_reserve
from tests.chaos.processes import free_port
from tests.crash.disks import MIB, btrfs, fill
from tests.crash.load_clients import LoadClients
from tests.crash.node_process import NodeProcess

pytestmark = pytest.mark.proof

DELETE_TIMEOUT_S = 60.0
POSTS_MAX = 2000
IN_QUOTA = (f"storage.reserve_bytes={64 * MIB}", "storage.segment_bytes=8388608")


def limit_subvolume(disk):
    """Make the folder `own`, with a quota."""
    for command in (
        ["subvolume", "create", disk / "own"],
        ["quota", "enable", disk],
        ["qgroup", "limit", str(250 * MIB), disk / "own"],
    ):
        subprocess.run(["btrfs", *command], check=True, capture_output=True)


async def post_until_full(person):
    """Post large photos, and return how many were accepted."""
    rng = Random(5)
    for number in range(POSTS_MAX):
        operation = person.post(None)
        # the additional bytes follow the end of the picture
        data = operation.request["files"]["photo"][1] + rng.randbytes(2 * MIB)
        operation.request["files"]["photo"] = ("photo.jpg", data, "image/jpeg")
        answer = await person.ask(operation.method, operation.path, **operation.request)
        if answer.status_code == 507:
            assert answer.json()["code"] == "storage_full"
            return number
        assert answer.status_code == 201, answer.text
    raise AssertionError("the limit was not reached")


async def deleting_makes_room(person):
    posts = await person.pages(f"/v1/users/{person.id}/photos", "photos")
    deadline = time.monotonic() + DELETE_TIMEOUT_S
    for post in posts[: len(posts) // 2]:
        while (answer := await person.ask("DELETE", f"/v1/posts/{post['id']}")).status_code == 507:
            assert time.monotonic() < deadline, answer.text
            await trio.sleep(0.2)
        assert answer.status_code in (204, 404), answer.text  # 404: a restart took the first answer
    while True:
        operation = person.post(None)
        answer = await person.ask(operation.method, operation.path, **operation.request)
        if answer.status_code == 201:
            return
        assert answer.status_code == 507, answer.text
        assert time.monotonic() < deadline, answer.text
        await trio.sleep(0.5)


async def fill_and_delete(node, limit, before=None):
    clients = LoadClients(1, seed=7)
    (ada,) = clients.people

    async def use():
        await clients.sign_up()
        if before is not None:
            await before(ada)
        earlier = node.words().count("storage_full")
        assert await post_until_full(ada) > 5
        while node.words().count("storage_full") == earlier:  # the node checks once per second
            await trio.sleep(0.1)
            await post_until_full(ada)
        assert limit in node.said("storage_full")["reason"]
        await deleting_makes_room(ada)

    await clients.connected(node.url, use)
    assert node.process.poll() is None


@pytest.mark.release
async def test_deletes_free_space_when_the_configured_quota_is_reached(tmp_path):
    with NodeProcess(tmp_path / "node", f"storage.quota_bytes={60 * MIB}") as node:
        await fill_and_delete(node, "storage.quota_bytes")


@pytest.mark.release
async def test_a_quota_of_the_operating_system_has_the_effect_of_a_full_disk(tmp_path):
    """If a quota group has no page left, btrfs answers a write to LMDB's mapped lock file with SIGBUS. The
    node then has to come back by itself, although the quota is still used up."""
    with btrfs(tmp_path, 768 * MIB) as disk:
        limit_subvolume(disk)
        address = ("--http", f"127.0.0.1:{free_port()}")
        with NodeProcess(disk / "own" / "node", *IN_QUOTA, words=address, log=tmp_path / "node.log") as node:

            async def another_program_fills_it(person):
                ask = person.ask

                async def ask_until_answered(*request, **parts):
                    with trio.fail_after(DELETE_TIMEOUT_S):
                        while True:
                            try:
                                answer = await ask(*request, **parts)
                                if "is repairing its data" not in answer.text:  # as it does while it restarts
                                    return answer
                            except httpx.TransportError:
                                assert node.process.poll() is None, node.words()[-2000:]
                            await trio.sleep(0.1)

                person.ask = ask_until_answered
                await person.get("/v1/feed")
                node.process.send_signal(signal.SIGSTOP)
                await trio.to_thread.run_sync(fill, disk / "own" / "ballast")
                node.process.send_signal(signal.SIGCONT)
                await person.get(f"/v1/users/{person.id}/photos")
                (disk / "own" / "ballast").unlink()
                await deleting_makes_room(person)  # there is nothing to delete, so it only waits

            await fill_and_delete(node, "EDQUOT", another_program_fills_it)


@pytest.mark.release
async def test_photos_do_not_take_the_place_of_a_reserve_that_a_quota_has_no_room_for(tmp_path):
    """A node that restarts at its quota is in this state. The disk's free space does not show it."""
    with btrfs(tmp_path, 768 * MIB) as disk:
        limit_subvolume(disk)
        (disk / "own" / "ballast").write_bytes(Random(1).randbytes(200 * MIB))
        with NodeProcess(disk / "own" / "node", *IN_QUOTA, log=tmp_path / "node.log") as node:
            assert node.metric("heliograph_storage_full") == 1
            reason = node.said("storage_full")["reason"]
            assert "EDQUOT" in reason and "128 MiB" in reason
            (disk / "own" / "ballast").unlink()
            with trio.fail_after(DELETE_TIMEOUT_S):
                while node.metric("heliograph_storage_full"):
                    await trio.sleep(0.2)
            assert (disk / "own" / "node" / "reserve").stat().st_size == 64 * MIB


def test_a_start_releases_the_reserve_if_a_quota_leaves_too_little_for_the_journal(tmp_path):
    with btrfs(tmp_path, 768 * MIB) as disk:
        for command in (["quota", "enable", disk], ["qgroup", "limit", str(3 * MIB), disk]):
            subprocess.run(["btrfs", *command], check=True, capture_output=True)
        (disk / "reserve").touch()
        assert not is_out_of_space(disk)
        release_reserve(disk / "reserve", 192 * MIB)
        assert not (disk / "reserve").exists()


@pytest.mark.release
async def test_a_full_map_has_the_effect_of_a_full_disk(tmp_path):
    """Uses the smallest allowed map, and fills it with comments."""
    with NodeProcess(tmp_path / "node", f"storage.map_bytes={16 * MIB}", "storage.shards=1") as node:
        clients = LoadClients(8, seed=8)
        refused = []

        async def comment(person, post):
            path = f"/v1/posts/{post.id}/comments"
            while not refused:
                answer = await person.ask("POST", path, json={"text": "\N{CAMERA}" * 900})
                if answer.status_code == 507:
                    refused.append(answer)
                    return
                assert answer.status_code == 201, answer.text

        async def use():
            await clients.sign_up()
            person = clients.people[0]
            person.pending = person.post(None)
            await person.carry_on()
            (post,) = clients.facts.posts.values()
            await trio.to_thread.run_sync(node.settle)  # until then, only its author sees the post
            async with trio.open_nursery() as nursery:
                for one in clients.people:
                    nursery.start_soon(comment, one, post)
            assert "storage.map_bytes (shard 00)" in node.said("storage_full")["reason"]
            assert (await person.get(f"/v1/posts/{post.id}"))["id"] == post.id
            assert (await person.ask("DELETE", f"/v1/posts/{post.id}")).status_code == 204

        await clients.connected(node.url, use)
        assert node.process.poll() is None
