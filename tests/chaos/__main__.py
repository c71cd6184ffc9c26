"""`make chaos MINUTES=30`: runs five nodes under load, with one fault after another.

    python -m tests.chaos --minutes 30 --nodes 5 --seed 1 [--only kill_and_restart --only one_way]
    [--distributed] [--bucket]

The cluster begins with one node and grows. After every tenth fault, the digests of all nodes are compared; at
the end, all acknowledged writes and the feeds of every node are checked. The program prints how long writes
and reads took during each fault. It exits with 1 if an invariant is violated or too few requests succeeded.
"""

import argparse
import shutil
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import nullcontext
from itertools import groupby
from pathlib import Path
from random import Random

import trio

from bench.servers.garage import running_garage
from tests.chaos import checks
from tests.chaos.distributed import RowFaults
from tests.chaos.faults import Faults, impact_table, mount_small, unmount
from tests.chaos.load_clients import LoadClients
from tests.chaos.processes import Cluster

AVAILABILITY_MIN = 0.9  # share of the requests to running nodes that must succeed
SMALL_MIB = 400  # size of the file system for the node whose disk is filled
SLOW_S = 5.0  # all attempts of a slower write are printed
COMPARED_EVERY = 10  # number of faults between two comparisons
WRITERS, READERS = 8, 4
ROUND = (
    *("kill_and_restart", "cut_off_one", "stop_and_continue", "one_way", "kill_and_restart"),
    *("cut_one_link", "hold_one", "slow_wires", "wiped_disk", "kill_and_restart", "cut_in_two"),
    *("rolling_restart", "kill_all"),
)


async def run(arguments, folder, flags):
    """Return the exit code."""
    rng = Random(arguments.seed)
    small = folder / "small"
    has_small = mount_small(small, SMALL_MIB)
    if not has_small:
        print("  no tmpfs can be mounted, so the full disk is not tested", flush=True)
    cluster = Cluster(folder, flags)
    clients = LoadClients(cluster, WRITERS, READERS, arguments.seed)
    faults = (RowFaults if arguments.distributed else Faults)(cluster, clients, rng)
    until = time.monotonic() + arguments.minutes * 60
    try:
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.run)
            first = await cluster.found()
            await clients.sign_up()
            async with trio.open_nursery() as people:
                people.start_soon(clients.live)
                if has_small:
                    await cluster.join(first, small / "node")
                while len(cluster.nodes) < arguments.nodes:
                    show(await faults.bring("growth"))
                if arguments.distributed:
                    show(await faults.bring("distribute"))
                await many(faults, clients, arguments, until, has_small)
                clients.end()
            await cluster.healthy()
            await checks.everything(clients, cluster.up)
            checks.no_failed_requests(cluster.up)
            if flags:
                print(await trio.to_thread.run_sync(cluster.up[0].command, "storage", "status"))
            nursery.cancel_scope.cancel()
    finally:
        for node in cluster.nodes.values():
            node.kill()
        if has_small:
            for log in small.glob("*.log"):
                shutil.copy(log, folder)
            unmount(small)
        print(impact_by_kind(faults), flush=True)
        print(impact_table(clients.history, ()), flush=True)
    if clients.history.availability < AVAILABILITY_MIN:
        print(f"  too few requests succeeded: at least {AVAILABILITY_MIN:.0%} are required")
        return 1
    return 0


async def many(faults, clients, arguments, until, has_small):
    names = list(arguments.only or (*ROUND, *(["full_disk"] if has_small else [])))
    number = 0
    while time.monotonic() < until:
        if number % len(names) == 0:
            faults.rng.shuffle(names)
        show(await faults.bring(names[number % len(names)]))
        number += 1
        if number % COMPARED_EVERY == 0:
            await checks.digests_equal(faults.cluster.up)
        if clients.history.violations:
            raise checks.InvariantViolated(clients.history.violations[:5])


def show(impact):
    print(
        f"  {impact.name:20} {impact.lasted_s:7.1f}s {impact.operations:6} operations; "
        f"worst write {impact.write_s:6.2f}s, worst read {impact.read_s:6.2f}s",
        flush=True,
    )
    if impact.write_s > SLOW_S:
        for (node, seconds, words), tries in groupby(impact.trail):
            times = sum(1 for _ in tries)
            print(
                f"      node {node}, {seconds:5.2f}s: {words}" + f" ({times} times)" * (times > 1), flush=True
            )


def impact_by_kind(faults):
    """Return a table of all kinds of faults: how often each occurred, and the median and maximum times of
    writes and reads."""
    kinds = defaultdict(list)
    for impact in faults.impacts:
        kinds[impact.name].append(impact)
    lines = [
        f"\n  {'fault':20} {'times':>5} {'write: median':>14} {'worst':>8} {'read: median':>13} {'worst':>8}"
    ]
    for name, impact in sorted(kinds.items()):
        writes, reads = sorted(one.write_s for one in impact), sorted(one.read_s for one in impact)
        middle = len(impact) // 2
        lines.append(
            f"  {name:20} {len(impact):5} {writes[middle]:13.2f}s {writes[-1]:7.2f}s "
            f"{reads[middle]:12.2f}s {reads[-1]:7.2f}s"
        )
    return "\n".join(lines)


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--minutes", type=float, default=30)
    parser.add_argument("--nodes", type=int, default=5)
    parser.add_argument("--seed", type=int, default=None)
    parser.add_argument("--only", action="append", choices=sorted({*ROUND, "full_disk"}))
    parser.add_argument("--distributed", action="store_true", help="nodes keep only their own partitions")
    parser.add_argument("--bucket", action="store_true", help="photos move to Garage at once")
    arguments = parser.parse_args()
    if arguments.seed is None:
        arguments.seed = time.time_ns() % 10**6
    print(f"  seed {arguments.seed}", flush=True)
    folder = Path(tempfile.mkdtemp(prefix="heliograph-chaos-"))
    try:
        with running_garage(folder / "bucket") if arguments.bucket else nullcontext() as store:
            flags = (*store.flags, "storage.bucket_after_days=0") if store else ()
            code = trio.run(run, arguments, folder, flags)
    except BaseException:
        print(f"  the data and logs of the nodes are in {folder}")
        raise
    shutil.rmtree(folder)
    sys.exit(code)


if __name__ == "__main__":
    main()
