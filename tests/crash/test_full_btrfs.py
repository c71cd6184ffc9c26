"""A node on a full copy-on-write file system, where allocated blocks do not guarantee that a write
succeeds."""

import os
import signal
import time
from contextlib import closing, suppress

import pytest
import trio

from storage.shard import Shard, ShardFull
from storage.space import disable_copy_on_write
from tests.crash.disks import MIB, btrfs, fill
from tests.crash.load_clients import LoadClients
from tests.crash.node_process import NodeProcess
from tests.crash.test_disk import deletes_and_reads_go_on

pytestmark = pytest.mark.proof

DISK_BYTES = 768 * MIB
FLAGS = (f"storage.reserve_bytes={96 * MIB}", "storage.segment_bytes=8388608", "logs.level=info")
FULL_TIMEOUT_S = 20.0


@pytest.fixture
def disk(tmp_path):
    with btrfs(tmp_path, DISK_BYTES) as path:
        yield path


async def refused(person):
    """Post until the node reports that the disk is full."""
    deadline = time.monotonic() + FULL_TIMEOUT_S
    while True:
        operation = person.post(None)
        answer = await person.ask(operation.method, operation.path, **operation.request)
        if answer.status_code == 507:
            assert answer.json()["code"] == "storage_full"
            return
        operation.settle(answer)
        assert time.monotonic() < deadline


@pytest.mark.release
async def test_a_full_btrfs_refuses_writes_and_serves_reads_and_deletes_also_after_a_start(disk, tmp_path):
    clients = LoadClients(1, seed=11)
    (ada,) = clients.people
    node = NodeProcess(disk / "node", *FLAGS, log=tmp_path / "node.log")

    async def use():
        await clients.sign_up()
        for _ in range(12):
            ada.pending = ada.post(None)
            await ada.carry_on()
        # Otherwise the node may release its reserve before the ballast is complete, which then takes it too.
        node.process.send_signal(signal.SIGSTOP)
        await trio.to_thread.run_sync(fill, disk / "ballast")
        node.process.send_signal(signal.SIGCONT)
        await refused(ada)
        await deletes_and_reads_go_on(ada)

    async def go_on():
        await refused(ada)
        await deletes_and_reads_go_on(ada)

    try:
        await clients.connected(node.url, use)
        (mapped,) = (disk / "node").rglob("*-shm")  # a write to it would end in SIGBUS if it needed a block
        with open(mapped, "rb") as file:
            assert disable_copy_on_write(file.fileno()), "SQLite's shared memory is copied on write"
        for kill in (signal.SIGKILL, signal.SIGTERM):
            await trio.to_thread.run_sync(fill, disk / "ballast")
            assert node.process.poll() is None, node.words()[-2000:]
            node.process.send_signal(kill)
            assert node.process.wait(30) in (0, 1, -signal.SIGKILL), node.words()[-2000:]
            await trio.to_thread.run_sync(fill, disk / "ballast")
            node = NodeProcess(disk / "node", *FLAGS, log=tmp_path / "node.log")
            await clients.connected(node.url, go_on)
        assert "storage." in node.said("storage_full")["reason"]  # the setting whose limit was reached
        (disk / "ballast").unlink()
        await trio.to_thread.run_sync(node.settle)
        await clients.connected(node.url, lambda: clients.check(every=True))
        assert node.process.poll() is None
    finally:
        node.kill()


@pytest.mark.release
def test_a_shard_stays_usable_whichever_write_of_a_commit_fills_a_btrfs(tmp_path):
    """In about half of the rounds, the meta page is the first that has no space."""
    committed = {}
    with btrfs(tmp_path, 256 * MIB) as disk, closing(Shard(disk / "shard")) as shard:
        for left_bytes in (4 << 10, 16 << 10, 64 << 10, 128 << 10, MIB) * 3:
            fill(disk / "ballast", leave=left_bytes)
            for number in range(300):
                rows = {os.urandom(8): bytes(10 * number)}
                transaction = shard.begin()
                transaction.write(rows)
                with suppress(ShardFull):
                    transaction.commit()
                    committed |= rows
            os.truncate(disk / "ballast", (disk / "ballast").stat().st_size - 8 * MIB)
            os.sync()
        with shard.reading() as seen:
            assert dict(seen.scan(b"", b"\xff" * 9)) == committed
    assert 0 < len(committed) < 15 * 300
