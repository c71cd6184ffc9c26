"""Delays what a node does after it has answered: messages between partitions, long work, the search index.

A test that expects such an effect at once would fail only on a busy machine. With the delay it fails every
time, and must wait (`Node.settled`, or a `Heliograph-Token`). All quick tests run in this mode; proofs and
browser tests do not. `LATE_MS=0 make test` switches it off, and a larger number makes it stricter.
"""

import os

import trio

from cluster.partition.commands import Continue, Deliver
from cluster.replication.leader_task_runner import LeaderTaskRunner
from node.features.discovery import index

DELAY_MS = os.environ.get("LATE_MS", "40")  # several times what a request takes
IN_FORCE = "LATE_MS_IN_FORCE"  # in the environment, which the nodes that tests start inherit
REST_S = index.REST_S


def delay_s():
    return int(os.environ.get(IN_FORCE, 0)) / 1000


def switch(is_on):
    os.environ[IN_FORCE] = DELAY_MS if is_on else "0"
    index.REST_S = REST_S + 2 * delay_s()


class LateEngine:
    """The engine as the tasks of leaders see it."""

    def __init__(self, engine, runner):
        self._engine, self._runner = engine, runner

    def __getattr__(self, name):
        return getattr(self._engine, name)

    def submit(self, partition, command, *callbacks):
        async def submit_later():
            await trio.sleep(delay_s())
            self._engine.submit(partition, command, *callbacks)

        if delay_s() and isinstance(command, Deliver | Continue):
            self._runner._nursery.start_soon(submit_later)
        else:
            self._engine.submit(partition, command, *callbacks)


def install():
    initialise, deliver_elsewhere = LeaderTaskRunner.__init__, LeaderTaskRunner._deliver_elsewhere

    def initialise_late(runner, tasks, engine, *others):
        initialise(runner, tasks, LateEngine(engine, runner), *others)

    async def deliver_late(runner, *arguments):
        await trio.sleep(delay_s())
        await deliver_elsewhere(runner, *arguments)

    LeaderTaskRunner.__init__, LeaderTaskRunner._deliver_elsewhere = initialise_late, deliver_late
    index.REST_S = REST_S + 2 * delay_s()
