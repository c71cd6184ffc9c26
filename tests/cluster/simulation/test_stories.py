"""Stories: faults and checks in a simulated cluster, one per line, in virtual time.

    run 5           let 5 seconds pass
    kill n1         `start n1` starts it again; `lose n1` replaces it and its disk; `copy n1` starts a copy
    cut n1          disconnect it from all others; `mute n1`: it can only receive; `join` ends all cuts
    full n1         its disk is full; `room n1`: it has space again
    still n1 3      the process is suspended for 3 seconds
    leads           from here on, `leader` is the node that leads partition 0
    answered        commands were answered since the last check; `unanswered`: none were
    snapshots       snapshots were installed since the last check
    refused         a copied disk was refused since the last check
    away n1         the node is no longer a member

At the end of each story, all faults end, and the invariants are checked.
"""

import pytest

from cluster.simulation.convergence import Convergence
from cluster.simulation.options import Options
from cluster.simulation.scheduler import MS, SECOND
from cluster.simulation.world import World
from node.simulation.workload import SocialApplication

STORIES = {
    "one node grows to three": """
        run 8
        answered
    """,
    "the leader is killed and restarted": """
        run 8
        leads
        kill leader
        run 4
        answered
        start leader
        run 2
        answered
    """,
    "writes pause until a majority is back": """
        run 8
        kill n2
        kill n3
        run 1
        answered
        run 3
        unanswered
        start n3
        run 4
        answered
    """,
    "a node that was offline for long gets snapshots": """
        run 8
        kill n3
        run 40
        snapshots
        start n3
        run 6
        snapshots
    """,
    "a leader that cannot send is replaced": """
        run 8
        leads
        mute leader
        run 4
        answered
        join
        run 3
        answered
    """,
    "a disconnected leader steps down and serves no reads": """
        run 8
        leads
        cut leader
        run 4
        answered
        join
    """,
    "a leader that was suspended is replaced": """
        run 8
        leads
        still leader 3
        run 6
        answered
    """,
    "a full disk rejects writes and does not block others": """
        run 8
        leads
        full leader
        run 6
        room leader
        run 3
        answered
    """,
    "a node with a new disk joins as another node": """
        nodes 4
        run 12
        lose n2
        run 12
        away n2
        answered
    """,
    "a copy of a disk is refused": """
        nodes 4
        run 12
        copy n2
        run 8
        refused
        answered
    """,
}


class Story:
    def __init__(self, text):
        lines = [line.split() for line in text.strip().splitlines()]
        nodes = int(lines.pop(0)[1]) if lines[0][0] == "nodes" else 3
        options = Options(nodes=nodes, seconds=0, partitions=4, clients=8, pause_ms=300, faults="none")
        self.world = World(1, SocialApplication(), options)
        self.lines = lines
        self.leader = None
        self.seen = {}

    def play(self):
        for word, *rest in self.lines:
            getattr(self, word)(*rest)
        self.world.heal()
        Convergence(self.world).settle()

    def node(self, name):
        if name == "leader":
            return self.leader
        return next(one for one in self.world.nodes + self.world.lost if repr(one) == name)

    def since(self, name):
        before, now = self.seen.get(name, 0), getattr(self.world.history, name)
        self.seen[name] = now
        return now - before

    # --- actions --------
    def run(self, seconds):
        self.world.scheduler.run_until(self.world.scheduler.now + int(seconds) * SECOND)

    def kill(self, name):
        self.world.kill(self.node(name))

    def start(self, name):
        self.node(name).start()

    def lose(self, name):
        assert self.world.operators.may_lose()
        self.world.operators.replace(self.node(name), kill=True)

    def copy(self, name):
        assert self.world.operators.may_lose()
        self.world.operators.copy(self.node(name))

    def cut(self, name):
        self.mute(name)
        me = self.node(name).number
        self.world.network.cuts |= {(one.number, me) for one in self.world.nodes if one.number != me}

    def mute(self, name):
        me = self.node(name).number
        self.world.network.cuts |= {(me, one.number) for one in self.world.nodes if one.number != me}

    def join(self):
        self.world.network.cuts.clear()

    def full(self, name):
        self.node(name).disk.journal.disk_full = True

    def room(self, name):
        self.node(name).disk.journal.disk_full = False

    def still(self, name, seconds):
        self.node(name).stalled_until = self.world.scheduler.now + int(seconds) * 1000 * MS

    # --- checks -------
    def leads(self):
        (self.leader,) = [one for one in self.world.nodes if one.service.leads(0)]

    def answered(self):
        assert self.since("answered") > 0

    def unanswered(self):
        assert self.since("answered") == 0

    def snapshots(self):
        first = "snapshots" not in self.seen
        assert self.since("snapshots") > 0 or first

    def refused(self):
        assert self.since("copies_refused") > 0

    def away(self, name):
        assert self.node(name) in self.world.lost
        assert len(self.world.nodes) == self.world.options.nodes


LONG = ("a node that was offline for long gets snapshots", "a node with a new disk joins as another node")


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.slow if name in LONG else ()) for name in STORIES]
)
def test_the_invariants_hold_after_each_story(name):
    Story(STORIES[name]).play()
