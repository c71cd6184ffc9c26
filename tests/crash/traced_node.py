"""The program that `test_cuts.py` records: a whole node with its listeners, and clients that use it.

    python -m tests.crash.traced_node DIRECTORY SEED OPERATIONS

Each acknowledged write becomes a marker between the file operations in the trace: a JSON list with the
arguments of `load_clients.Facts`. `CRASH_PLANTED` works as in `heliograph.py`.
"""

import json
import os
import sys
from pathlib import Path

import trio


class FinishedOperations(Exception):
    """The clients have sent the requested number of operations."""


def record_workers_too():
    """Record media workers too. They have their own environment, so the recorder's variables must be
    added."""
    from node.images import worker_pool as pool

    clean = pool._environment
    traced = {name: value for name, value in os.environ.items() if name.startswith(("TRACE_", "LD_PRELOAD"))}
    pool._environment = lambda: {**clean(), **traced}


async def main(directory, seed, operations):
    record_workers_too()
    from storage.directory import PARTITION_COUNT  # as in the program that opens the images
    from tests.crash.load_clients import LoadClients
    from tests.node.node_fixture import running

    left = operations
    held = []  # the markers of a response are written together with that of the operation's end
    markers = os.open(os.environ["CRASH_MARKERS"], os.O_WRONLY | os.O_CREAT | os.O_APPEND)

    def tell(*event):
        nonlocal left
        held.append(json.dumps(event).encode() + b"\n")
        if event[0] in ("begins", "ends"):
            os.write(markers, b"".join(held))
            held.clear()
        if event[0] == "ends":
            left -= 1
            if not left:
                raise FinishedOperations

    clients = LoadClients(4, seed, tell)
    flags = (
        "storage.segment_bytes=1048576",
        "accounts.argon2_memory_kib=64",
        "accounts.argon2_passes=1",
        "accounts.argon2_lanes=1",
        "media.photo_wait_s=0.2",
        "logs.level=error",
    )
    async with running(directory, *flags, partitions=PARTITION_COUNT) as node:

        async def act():
            await clients.sign_up()
            try:
                async with trio.open_nursery() as nursery:
                    for person in clients.people:
                        nursery.start_soon(person.live, clients.people)
            except* FinishedOperations:
                os._exit(0)  # as sudden as a power failure

        await clients.connected(node.url, act)


if __name__ == "__main__":
    injected = os.environ.get("CRASH_PLANTED")
    if injected:
        exec(compile(Path(injected).read_text(), injected, "exec"), {"__name__": "injected"})
    trio.run(main, Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
