"""Runs a cluster in virtual time: the production cores on a simulated network, clock and disk.

    history, digest = simulate(seed, application)        # raises Violation if an invariant is broken

The nodes run production code: all Raft cores (`cluster.replication.multiraft`), partitions and mailboxes, the
background tasks of leaders, and the states of forwarded commands. This package simulates threads, disks, the
network and clients. Each seed produces one history: the same events, and so the same hash of the trace.
"""

from cluster.simulation.build import PRODUCTION as PRODUCTION
from cluster.simulation.build import Build as Build
from cluster.simulation.history import History as History
from cluster.simulation.history import Violation as Violation
from cluster.simulation.history import insufficient_coverage as insufficient_coverage
from cluster.simulation.options import Options as Options
from cluster.simulation.scheduler import Trace
from cluster.simulation.traffic import Application as Application
from cluster.simulation.world import World as World


def simulate(
    seed: int,
    application: Application,
    options: Options | None = None,
    build: Build = PRODUCTION,
    trace: Trace | None = None,
) -> tuple[History, str]:
    """Return the statistics of the history and the hash of its trace. Raises Violation, and AssertionError
    from the cores."""
    world = World(seed, application, options, build, trace)
    return world.run(), world.scheduler.digest()
