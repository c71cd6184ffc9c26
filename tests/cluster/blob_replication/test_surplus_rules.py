"""The rules for surplus copies in random interleavings: layouts reach four nodes at different times, and each
question, answer and deletion takes a while. Two copies of each blob must always remain."""

from random import Random
from types import coroutine

import pytest

from cluster.blob_replication.copies import assigned
from cluster.blob_replication.surplus_rules import Copy, SurplusRules
from cluster.peers.errors import PeerRefused
from cluster.peers.messages import ConfirmBlobs

NODES = [letter * 16 for letter in (b"a", b"b", b"c", b"d")]
BLOBS = (b"0" * 32, b"1" * 32)
OWNERS = 2
STEPS = 1_500
SEEDS = 120


@coroutine
def steps(count):
    """Let other tasks continue first."""
    for _ in range(count):
        yield


class Node:
    """One node: its files, the layout that it uses, and the effects of its rules."""

    def __init__(self, me, cluster, rules):
        self.me = me
        self.cluster = cluster
        self.files = set(BLOBS)
        self.version = 1
        self.rules = rules(me, self, self, self)

    def pause(self):
        return steps(self.cluster.random.choice((0, 0, 1, 5)))

    def of(self, partition):
        return assigned(self.version, tuple(self.cluster.layouts[self.version]))

    def home(self, digest):
        return 0

    def reference(self, digest):
        return digest

    def is_reachable(self, node):
        return True

    async def list_files(self, after, count):
        await self.pause()
        return [Copy(digest, 1, 1) for digest in sorted(self.files) if digest > after]

    async def hold(self, blobs):
        await self.pause()
        held = [digest in self.files for digest, _ in blobs]
        await self.pause()
        return held

    async def delete(self, files):
        await steps(self.cluster.random.choice((0, 20)))
        self.files.difference_update(file.digest for file in files)
        await self.pause()
        return files

    async def rest(self, size):
        await self.pause()

    async def ask(self, owner, request):
        await self.pause()
        try:
            response = await self.cluster.nodes[owner].rules.confirm(request)
        except PeerRefused:
            return ()
        await self.pause()
        return response.held


class Cluster:
    def __init__(self, seed, rules):
        self.random = Random(seed)
        self.changing = self.random.choice((0.03, 0.1, 0.3))  # how often a node uses another layout
        self.layouts = {1: NODES[:OWNERS]}
        self.nodes = {node: Node(node, self, rules) for node in NODES}
        self.rounds = {}  # by node: the round in progress
        self.deleted = 0

    def step(self):
        """Continue a round, start one, let a node use a newer layout, or let an owner fetch its blobs."""
        random = self.random
        node = self.nodes[random.choice(NODES)]
        if random.random() < self.changing:
            if random.random() < 0.2:
                self.layouts[len(self.layouts) + 1] = random.sample(NODES, OWNERS)
            node.version = random.choice((node.version, len(self.layouts)))
        elif random.random() < 0.1 and node.me in self.layouts[node.version]:
            node.files.update(BLOBS)
        else:
            if node.me not in self.rounds:
                self.rounds[node.me] = node.rules.run_round()
            task = self.rounds[node.me]
            try:
                task.send(None)
            except StopIteration:
                del self.rounds[node.me]

    def run(self):
        """Return the smallest number of copies that a blob had."""
        fewest = len(NODES)
        for _ in range(STEPS):
            self.step()
            copies = [sum(digest in node.files for node in self.nodes.values()) for digest in BLOBS]
            fewest = min(fewest, *copies)
            if fewest < OWNERS:
                break
        for task in self.rounds.values():
            task.close()
        self.deleted = sum(node.rules.statistics().deleted for node in self.nodes.values())
        return fewest


@pytest.mark.slow
def test_two_copies_always_remain():
    clusters = [Cluster(seed, SurplusRules) for seed in range(SEEDS)]
    assert min(cluster.run() for cluster in clusters) == OWNERS
    assert sum(cluster.deleted for cluster in clusters) > SEEDS


def ended(task):
    """Run a task to its end, and return its result."""
    while True:
        try:
            task.send(None)
        except StopIteration as end:
            return end.value


def test_a_node_does_not_confirm_what_it_deletes():
    """It owns the blob again since it has begun to delete it."""
    cluster = Cluster(0, SurplusRules)
    node = cluster.nodes[NODES[-1]]
    node.pause = lambda: steps(1)
    deleting = node.rules.run_round()
    while not node.rules._deleting:
        deleting.send(None)
    cluster.layouts[2], node.version = [node.me], 2
    request = ConfirmBlobs(2, tuple((digest, 1) for digest in BLOBS))
    assert ended(node.rules.confirm(request)).held == (False, False)
    ended(deleting)
    assert not node.files


def test_a_node_does_not_delete_what_it_confirms():
    """Meanwhile it uses a layout in which it owns the blob no more."""
    cluster = Cluster(0, SurplusRules)
    node = cluster.nodes[NODES[0]]
    node.pause = lambda: steps(1)
    confirming = node.rules.confirm(ConfirmBlobs(1, ((BLOBS[0], 1),)))
    confirming.send(None)
    cluster.layouts[2] = NODES[1:3]
    for other in cluster.nodes.values():
        other.version = 2
    ended(node.rules.run_round())
    assert node.files == {BLOBS[0]}
    with pytest.raises(PeerRefused):
        ended(confirming)


def test_without_known_owners_nothing_is_deleted():
    """A joining node has no rows yet. There is nobody to ask, so nobody could object."""
    cluster = Cluster(0, SurplusRules)
    node = cluster.nodes[NODES[-1]]
    node.pause = lambda: steps(1)
    cluster.layouts[0], node.version = [], 0
    ended(node.rules.run_round())
    assert node.files == set(BLOBS)


def test_lost_owners_with_substitutes_need_not_confirm():
    """Otherwise no node could be drained while another one is lost."""
    a, b, c, d = NODES
    assert assigned(1, (a, b), (c,), lost=(b,)).confirming == (a, c)
    assert assigned(1, (a, b), (), lost=(b,)).confirming == (a, b)  # nobody has its copy
    assert assigned(1, (a, b), (c,), lost=(a, b)).confirming == (b, c)
    cluster = Cluster(0, SurplusRules)
    node = cluster.nodes[d]
    node.of = lambda partition: assigned(1, (a, b), (c,), lost=(b,))
    node.is_reachable = lambda other: other != b
    asked = []

    async def ask(owner, request):
        asked.append(owner)
        return [True] * len(request.blobs)

    node.ask = ask
    ended(node.rules.run_round())
    assert set(asked) == {a, c} and not node.files


class IgnoresTheVersionOfTheLayout(SurplusRules):
    """Two nodes confirm to each other, and then both delete."""

    def _uses(self, version):
        return True


class AsksOnlyOneOwner(SurplusRules):
    async def _release(self, version, owners, files):
        return await super()._release(version, owners[:1], files)


@pytest.mark.slow
@pytest.mark.parametrize("rules", [IgnoresTheVersionOfTheLayout, AsksOnlyOneOwner])
def test_broken_rules_are_found(rules):
    assert any(Cluster(seed, rules).run() < OWNERS for seed in range(SEEDS))
