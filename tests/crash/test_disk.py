"""Full and failing disks: a node on a small file system.

On a full disk, writes get 507, while reads and deletes work, no acknowledged write is lost, and writes
succeed again when there is space. If syncs fail, the node stops at once and acknowledges nothing more.
"""

import shutil
import subprocess
import sys
import time
from contextlib import closing, suppress

import httpx
import pytest
import trio
from blake3 import blake3

from storage.shard import Shard, ShardFull
from tests.chaos.processes import free_port
from tests.crash.load_clients import LoadClients, photograph
from tests.crash.node_process import ROOT, NodeEnded, NodeProcess

pytestmark = pytest.mark.proof

DISK_BYTES = 96 << 20
FLAGS = ("storage.segment_bytes=1048576", "storage.reserve_bytes=8388608", "logs.level=info")
PHOTOS_MAX = 2000
TIMEOUT_S = 20.0
NEWCOMER = {"username": "newcomer", "password": "a long enough password"}


@pytest.fixture
def small_disk(tmp_path):
    """A separate file system of DISK_BYTES."""
    path = tmp_path / "disk"
    path.mkdir()
    made = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "tmpfs", path], capture_output=True, text=True
    )
    if made.returncode:
        pytest.skip(f"a small file system cannot be mounted here: {made.stderr.strip()}")
    yield path
    subprocess.run(["umount", path], check=True)


def fill(path, leave=0):
    """Fill the disk from outside the node, except for `leave` bytes."""
    with open(path, "ab", buffering=0) as file:
        free = shutil.disk_usage(path.parent).free - leave
        try:
            while free > 0:
                free -= file.write(bytes(min(free, 1 << 16)))
        except OSError:
            return


async def test_a_full_disk_refuses_writes_and_loses_nothing(small_disk):
    data = small_disk / "node"
    clients = LoadClients(2, seed=3)
    ada, bob = clients.people
    node = NodeProcess(data, *FLAGS, log=small_disk.with_name("node.log"))
    try:

        async def use():
            await clients.sign_up()
            for person, other in ((ada, bob), (bob, ada)):
                person.pending = person.follow([other])
                await person.carry_on()
            for _ in range(5):
                ada.pending = ada.post(None)
                await ada.carry_on()
            fill(small_disk / "ballast")
            await until_full(bob)
            await deletes_and_reads_go_on(ada)
            (small_disk / "ballast").unlink()
            await insist(bob, bob.post(None))
            await clients.carry_on()

        await clients.connected(node.url, use)
        settled = await trio.to_thread.run_sync(node.settle)
        assert settled["dead_letters"] == 0 and not settled["full"]
        await clients.connected(node.url, lambda: clients.check(every=True))
        assert node.process.poll() is None
        fill(small_disk / "ballast")
        node.kill()
        node = NodeProcess(data, *FLAGS, log=small_disk.with_name("node.log"))
        await clients.connected(node.url, clients.check_at_once)
        (small_disk / "ballast").unlink()
        await trio.to_thread.run_sync(node.settle)
        await clients.connected(node.url, lambda: clients.check(every=True))
    finally:
        node.kill()


async def until_full(person):
    """Post until the response is 507 several times. Every request must be either refused or acknowledged."""
    refused = 0
    for _ in range(PHOTOS_MAX):
        data = photograph(person.rng)
        files = {"photo": ("photo.jpg", data, "image/jpeg")}
        answer = await person.ask("POST", "/v1/photos", files=files)
        if answer.status_code == 507:
            assert answer.json()["code"] == "storage_full"
            refused += 1
            if refused == 20:
                return
            continue
        assert answer.status_code == 201, answer.text
        person.pending = None
        person.facts.posted(answer.json()["photo_id"], person.id, blake3(data).hexdigest())
    raise AssertionError("the disk did not become full")


async def deletes_and_reads_go_on(person):
    own = [post for post in person.facts.posts.values() if post.author == person.id]
    for post in own[:3]:
        await insist(person, person.delete(post))
    assert len((await person.get("/v1/feed"))["posts"]) > 0
    assert (await person.get(f"/v1/users/{person.id}/photos"))["photos"]


async def insist(person, operation):
    """Repeat the operation until it succeeds. If a commit is already waiting for space, deletes are refused
    too, until the node releases its reserve after a second or two."""
    deadline = time.monotonic() + TIMEOUT_S
    while (
        answer := await person.ask(operation.method, operation.path, **operation.request)
    ).status_code == 507:
        assert time.monotonic() < deadline, f"{operation.method} {operation.path}: still {answer.text}"
        await trio.sleep(0.2)
    operation.settle(answer)


BROKEN = """
import errno, os
from pathlib import Path
broken = Path({broken!r})
def guard(call):
    def guarded(fd):
        if broken.exists() and {kind!r} in os.readlink(f"/proc/self/fd/{{fd}}"):
            raise OSError(errno.EIO, os.strerror(errno.EIO))
        return call(fd)
    return guarded
os.fsync, os.fdatasync = guard(os.fsync), guard(os.fdatasync)
"""


@pytest.mark.parametrize("kind", ["/journal/", "/staging/", "/blobs/"])
async def test_a_node_stops_if_its_disk_cannot_sync(tmp_path, kind):
    data, broken, injected = tmp_path / "node", tmp_path / "broken", tmp_path / "injected.py"
    injected.write_text(BROKEN.format(broken=str(broken), kind=kind))
    clients = LoadClients(1, seed=4)
    (ada,) = clients.people
    node = NodeProcess(data, env={"CRASH_PLANTED": str(injected)})
    try:

        async def use():
            await clients.sign_up()
            for _ in range(3):
                ada.pending = ada.post(None)
                await ada.carry_on()
            broken.touch()
            try:
                while True:
                    files = {"photo": ("photo.jpg", photograph(ada.rng), "image/jpeg")}
                    answer = await ada.ask("POST", "/v1/photos", files=files)
                    assert answer.status_code >= 500, "acknowledged a write that was not synced"
            except httpx.TransportError:
                return

        with trio.fail_after(30):
            await clients.connected(node.url, use)
        assert await trio.to_thread.run_sync(node.process.wait, 30) == 1
        assert "failed and the process must exit" in node.words()
        broken.unlink()
        node = NodeProcess(data)
        await trio.to_thread.run_sync(node.settle)
        await clients.connected(node.url, lambda: clients.check(every=True))
    finally:
        node.kill()


async def test_journal_and_shards_on_a_full_disk_refuse_or_wait(small_disk):
    """There is no reserve and no early warning, so the stores themselves meet the full disk."""
    flags = ("storage.segment_bytes=1048576", "storage.reserve_bytes=0", "logs.level=info")
    node = NodeProcess(small_disk / "node", *flags, log=small_disk.with_name("node.log"))
    clients = LoadClients(4, seed=6)
    refused = 0

    async def write(person):
        """Comment until a request is refused or hangs. This request is repeated when there is space."""
        nonlocal refused
        while True:
            person.pending = person.comment(None)
            operation = person.pending
            with trio.move_on_after(3):
                answer = await person.ask(operation.method, operation.path, **operation.request)
                if answer.status_code == 201:
                    operation.settle(answer)
                    person.pending = None
                    continue
                assert answer.status_code == 507, answer.text
            refused += 1
            return

    async def use():
        await clients.sign_up()
        clients.people[0].pending = clients.people[0].post(None)
        await clients.people[0].carry_on()
        await trio.to_thread.run_sync(node.settle)
        fill(small_disk / "ballast")
        with trio.fail_after(60):
            async with trio.open_nursery() as nursery:
                for person in clients.people:
                    nursery.start_soon(write, person)
        assert len((await clients.people[0].get("/v1/users"))["users"]) == 4
        (small_disk / "ballast").unlink()
        await trio.to_thread.run_sync(node.settle)  # commits that waited for space have finished
        with trio.fail_after(60):
            while node.metric("heliograph_storage_full"):  # the node checks once per second
                await trio.sleep(0.1)
        await clients.carry_on()

    try:
        await clients.connected(node.url, use)
        assert refused == 4
        assert (await trio.to_thread.run_sync(node.settle))["dead_letters"] == 0
        await clients.connected(node.url, lambda: clients.check(every=True))
        assert node.process.poll() is None
    finally:
        node.kill()


READERS_ON_A_FULL_DISK = """
import sys, threading
from pathlib import Path
from storage.shard import Shard
from tests.crash.test_disk import fill
disk = Path(sys.argv[1])
shard = Shard(disk / "shard", map_bytes=1 << 30)
fill(disk / "ballast")
all_read = threading.Barrier(200)
def read():
    rows = shard.read()  # each thread takes a slot of its own in the lock file
    all_read.wait()
    rows.close()
threads = [threading.Thread(target=read) for _ in range(200)]
for thread in threads: thread.start()
for thread in threads: thread.join()
"""


def test_readers_on_a_full_disk_do_not_end_the_process(small_disk):
    subprocess.run([sys.executable, "-c", READERS_ON_A_FULL_DISK, small_disk], check=True, cwd=ROOT)


def test_a_commit_waits_until_the_disk_has_space(small_disk):
    rows = {b"%08d" % number: bytes(1000) for number in range(4000)}
    with closing(Shard(small_disk / "shard", map_bytes=1 << 30)) as shard:
        fill(small_disk / "ballast")
        transaction = shard.begin()
        transaction.write(rows)
        with pytest.raises(ShardFull):
            transaction.commit()
        with pytest.raises(ShardFull):
            transaction.retry().commit()
        with shard.reading() as seen:
            assert seen.get(b"%08d" % 1) is None
        (small_disk / "ballast").unlink()
        transaction.retry().commit()
        with shard.reading() as seen:
            assert dict(seen.scan(b"", b"\xff")) == rows


NO_SPACE_FOR_A_META_PAGE = """
import os
from pathlib import Path
from storage.shard import WriteTransaction
from tests.crash.disks import deny_meta_pages
trigger, commit, copies = Path(os.environ["TRIGGER"]), WriteTransaction.commit, []
def commit_on_full_disk(transaction):
    try:
        trigger.unlink()
    except FileNotFoundError:
        return commit(transaction)
    if os.environ["COPY"]:
        copies.append(transaction._shard.freeze())
    deny_meta_pages(transaction._shard.path)
    commit(transaction)
WriteTransaction.commit = commit_on_full_disk
"""


@pytest.mark.parametrize(
    "is_at_start", [False, pytest.param(True, marks=pytest.mark.release)], ids=["serving", "starting"]
)
@pytest.mark.parametrize("is_copied", [False, True], ids=["reopens", "restarts during a copy"])
async def test_a_node_goes_on_if_there_was_no_space_for_a_meta_page(tmp_path, is_at_start, is_copied):
    planted, trigger = tmp_path / "planted.py", tmp_path / "trigger"
    planted.write_text(NO_SPACE_FOR_A_META_PAGE)
    if is_at_start:
        trigger.touch()
    clients = LoadClients(1, seed=5)
    (ada,) = clients.people
    env = {"CRASH_PLANTED": str(planted), "TRIGGER": str(trigger), "COPY": "yes" if is_copied else ""}
    address = ("--http", f"127.0.0.1:{free_port()}")
    with NodeProcess(tmp_path / "node", "logs.level=info", env=env, words=address) as node:

        def has_recovered():
            assert node.process.poll() is None, node.words()[-2000:]
            _, restart, later = node.words().partition("restarting_to_reopen_shards")
            return '"serving"' in later if is_copied else not restart and not trigger.exists()

        async def post():
            await insist(ada, ada.post(None))

        await clients.connected(node.url, clients.sign_up)
        await clients.connected(node.url, post)
        if not is_at_start:
            trigger.touch()
            with suppress(httpx.TransportError):
                httpx.post(f"{node.url}/v1/users", json=NEWCOMER, trust_env=False, timeout=TIMEOUT_S)
        with trio.fail_after(TIMEOUT_S):
            while not has_recovered():
                await trio.sleep(0.05)
        await clients.connected(node.url, post)
        await clients.connected(node.url, lambda: clients.check(every=True))
        assert has_recovered()
        assert node.stop() == 0


NO_SPACE_FOR_A_RESTART = """
from cli.operator import serve
from tests.crash.test_disk import fill
run_node = serve.run_node
async def run_node_on_full_disk(data, *arguments, **options):
    if copies:
        copies.clear()
        for reserve in data.glob("reserve*"):
            reserve.unlink()
        fill(data.with_name("ballast"))
    await run_node(data, *arguments, **options)
serve.run_node = run_node_on_full_disk
"""


@pytest.mark.release
@pytest.mark.parametrize("is_stopped", [False, True], ids=["until there is space", "until it is stopped"])
async def test_a_restart_waits_if_the_reserve_is_used_up(small_disk, tmp_path, is_stopped):
    planted, trigger = tmp_path / "planted.py", tmp_path / "trigger"
    planted.write_text(NO_SPACE_FOR_A_META_PAGE + NO_SPACE_FOR_A_RESTART)
    clients = LoadClients(1, seed=5)
    (ada,) = clients.people
    env = {"CRASH_PLANTED": str(planted), "TRIGGER": str(trigger), "COPY": "yes"}
    address = ("--http", f"127.0.0.1:{free_port()}")
    with NodeProcess(small_disk / "node", *FLAGS, env=env, words=address, log=tmp_path / "log") as node:

        async def logged(event, times):
            with trio.fail_after(TIMEOUT_S):
                while node.words().count(f'"{event}"') < times:
                    assert node.process.poll() is None, node.words()[-2000:]
                    await trio.sleep(0.05)

        await clients.connected(node.url, clients.sign_up)
        await clients.connected(node.url, lambda: insist(ada, ada.post(None)))
        trigger.touch()
        with suppress(httpx.TransportError):
            httpx.post(f"{node.url}/v1/users", json=NEWCOMER, trust_env=False, timeout=TIMEOUT_S)
        await logged("restart_waits_for_space", 2)
        if not is_stopped:
            (small_disk / "ballast").unlink()
            await logged("serving", 2)
            await clients.connected(node.url, lambda: clients.check(every=True))
        assert node.stop() == 0


def test_a_node_reports_that_the_disk_is_too_full_to_start(small_disk):
    (small_disk / "node").mkdir()
    fill(small_disk / "ballast", leave=64 << 10)
    with pytest.raises(NodeEnded, match=r"No space left|no space"):
        NodeProcess(small_disk / "node", *FLAGS, log=small_disk.with_name("node.log"))
    (small_disk / "ballast").unlink()
    NodeProcess(small_disk / "node", *FLAGS, log=small_disk.with_name("node.log")).kill()
