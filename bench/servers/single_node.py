"""Runs a complete node in its own process, with one additional route for comparison.

`/bench/constant` returns a constant body, with the same server, access tokens, limits and metrics as other
routes. The difference between it and the feed is the cost of the feed itself.
"""

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from math import inf
from pathlib import Path
from typing import Final

import msgspec
import trio

from bench.content.bench_data import Member, node_id_of
from bench.servers.process_tuning import tune_like_a_node
from bench.servers.server_process import ServerProcess, report_port, run_server, wait_for_end_of_input
from node.app import open_node
from node.features.imports import imported_media
from node.http.request import JSON, Response
from node.http.routes import Routes
from node.operations.readers.supervisor import Readers
from node.public_listener import make_api
from node.runtime.cycle_collector import collect_cycles
from node.runtime.logs import set_up
from node.runtime.settings_sources import load
from node.runtime.tokens import Keyring
from node.server.server import Address, Server
from storage.directory import DataDirectory

# Rate limits are checked as usual, but never reached.
UNLIMITED: Final = (
    *(f"limits.{name}_count=1000000000" for name in ("reads", "writes", "uploads", "sign_in", "sign_up")),
    "moderation.flood_accounts=0",
)
TOKEN_KEYS: Final = "keys/tokens"  # in the data directory
TOKEN_S: Final = 86_400  # longer than any benchmark


class NodeConfig(msgspec.Struct, frozen=True):
    data: str
    flags: list[str]
    constant: str = ""  # body of /bench/constant
    leaves_imported: bool = False  # never makes the variants of imported photos


@contextmanager
def running(
    data: Path,
    core: int | None = None,
    flags: Sequence[str] = (),
    constant: str = "",
    *,
    leaves_imported: bool = False,
) -> Iterator[ServerProcess]:
    """Run a node with the data directory `data`. `core`: pin it to this core. `constant`: body of
    /bench/constant."""
    all_flags = [
        *UNLIMITED,
        f"accounts.access_token_s={TOKEN_S}",
        "http.port=0",
        "logs.level=warning",
        *flags,
    ]
    with run_server(
        "bench.servers.single_node", NodeConfig(str(data), all_flags, constant, leaves_imported), core
    ) as server:
        yield server


def tokens(data: Path, members: Sequence[Member]) -> list[str]:
    """Return valid access tokens of the node with the data directory `data`, for sessions of these users."""
    now = int(time.time())
    keyring = Keyring(data / TOKEN_KEYS, node_id=node_id_of(data), token_s=TOKEN_S, cache_entries=1, now=now)
    return [keyring.issue(member.user, member.session, now) for member in members]


def _constant(body: bytes) -> Routes:
    routes = Routes("bench")

    @routes.add("GET", "/bench/constant", "A constant response", limit="reads")
    def constant() -> Response:
        return Response(200, body, [("Content-Type", JSON)])

    return routes


async def _serve(config: NodeConfig) -> None:
    settings = load(flags=config.flags, environment={})
    set_up(form=settings.logs.format, level=settings.logs.level)
    tune_like_a_node()
    if config.leaves_imported:
        imported_media.IDLE_INTERVAL_S = inf  # type: ignore[misc]
    stop = trio.Event()
    with DataDirectory.open(
        Path(config.data), now=time.time(), shard_count=settings.storage.shards
    ) as directory:
        async with open_node(directory, settings, stop) as services, trio.open_nursery() as nursery:
            server = Server(
                make_api(services, [_constant(config.constant.encode())]),
                settings.http,
                services.get(Readers),
            )

            async def run(task_status: trio.TaskStatus[Address]) -> None:
                await server.run(host="127.0.0.1", port=0, shutdown=stop, task_status=task_status)

            address = await nursery.start(run)
            report_port(address.port)
            async with trio.open_nursery() as collecting:
                collecting.start_soon(collect_cycles)
                await wait_for_end_of_input()
                collecting.cancel_scope.cancel()
            stop.set()


if __name__ == "__main__":
    trio.run(_serve, msgspec.json.decode(sys.argv[1], type=NodeConfig))
