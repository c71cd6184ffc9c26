"""Measures what it costs to deliver one post to 1,000 servers, while 100 more hang.

The node runs in this process, and the servers in another. Each has one follower. They use plain HTTP on
loopback, so the figure lacks the cost of DNS and of TLS handshakes.
"""

import shutil
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.content.pictures import photograph
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers.in_process import services_of
from bench.servers.inboxes import Inboxes, InboxesConfig
from bench.servers.server_process import run_server
from cluster.clock import now_ms
from node.blobs.receiver import UploadReceiver
from node.features.accounts.commands import SignedUp, SignUp
from node.features.federation.activation import Activation
from node.features.federation.actor_commands import RemoteFollow, StoreActor
from node.features.federation.rows import RemoteAccount
from node.features.posts.actions import publish_photo
from node.features.site.actions import change_settings
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.site_settings import SiteChanges
from node.social.feature_levels import Level
from storage.ids import partition_of

CPU_S_MAX: Final = 10.0
TIMEOUT_S: Final = 120.0
PHOTO_SIZE: Final = (640, 480)
CHECK_S: Final = 0.1
AT_ONCE: Final = 100  # follows


def measure(run: Run) -> list[Row]:
    data, config = run.folder / "deliveries", InboxesConfig(*run.size((1000, 100), quick=(200, 20)))
    try:
        with run_server("bench.servers.inboxes", config) as servers:
            return trio.run(_measure, run, data, config, servers.port)
    finally:
        shutil.rmtree(data, ignore_errors=True)


async def _inboxes(port: int) -> Inboxes:
    async with await trio.open_tcp_stream("127.0.0.1", port) as stream:
        return msgspec.json.decode(b"".join([chunk async for chunk in stream]), type=Inboxes)


async def _measure(run: Run, data: Path, config: InboxesConfig, port: int) -> list[Row]:
    hosts = [f"127.0.0.1:{inbox}" for inbox in (await _inboxes(port)).ports]
    flags = ["http.public_url=https://photos.example", f"outgoing.allowed_hosts={','.join(hosts)}"]
    photo = photograph(PHOTO_SIZE)
    async with services_of(data, flags) as node:
        with trio.fail_after(TIMEOUT_S):
            while node.database.level < Level.STRICT:
                await trio.sleep(CHECK_S)
            await change_settings(Caller(node, is_operator=True), SiteChanges(federation="open"))
            sign_up = SignUp("ada", "Ada", "", b"", 0)
            author = (await node.database.do(node.partition_of_name("ada"), sign_up, SignedUp)).result.user
            for first in range(0, len(hosts), AT_ONCE):
                async with trio.open_nursery() as nursery:
                    for host in hosts[first : first + AT_ONCE]:
                        nursery.start_soon(_follow, node, author, host)
            sender = (await node.get(Activation).load()).deliveries.sender
            while sender.counts["delivered"] < len(hosts):  # the answers to the follows
                await trio.sleep(CHECK_S)
            began_cpu, began = time.process_time(), time.perf_counter()
            await _publish(node, author, photo)
            while len((await _inboxes(port)).reached) < config.healthy:
                await trio.sleep(CHECK_S)
            cpu_s, took_s = time.process_time() - began_cpu, time.perf_counter() - began
    what = f"a post reaches {config.healthy:,} servers while {config.hanging} hang: CPU time"
    return [Row(run.benchmark, what, "s", cpu_s, at_most(CPU_S_MAX), f"the last one after {took_s:.1f} s")]


async def _publish(node: Node, author: int, photo: bytes) -> None:
    async def chunks() -> AsyncIterator[bytes]:
        yield photo

    received = await node.get(UploadReceiver).receive(chunks(), len(photo))
    await publish_photo(Caller.on_behalf_of(node, author), received, caption="A bridge at dusk")


async def _follow(node: Node, author: int, host: str) -> None:
    actor, inbox, handle = f"http://{host}/users/sam", f"http://{host}/inbox", f"sam@{host}"
    mark = (await node.get(Activation).load()).actors.mark(actor)
    account = RemoteAccount(
        actor,
        inbox,
        page=actor,  # an account without one counts as suspended
        marks=(mark,),
        handle=handle,
        handle_partition=node.partition_of_name(handle),
    )
    store = StoreActor(account, "Sam", "", "", now_ms(), "", None)
    viewer = (await node.database.do(mark.partition, store, int)).result
    follow = RemoteFollow(author, viewer, f"{actor}/follow", actor, inbox, False)
    await node.database.do(partition_of(author), follow)
