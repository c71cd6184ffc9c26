"""Copies that were lost with a node are restored as soon as other nodes can take them. The meta group is a
real one in memory; the test plays the other nodes."""

from contextlib import contextmanager
from types import SimpleNamespace

import msgspec
import trio

from cluster.members import layout_rows, meta
from cluster.members.layout_commands import ApplyLayout
from cluster.members.meta_rows import layout_version
from cluster.members.substitutes import with_substitutes
from cluster.peers.errors import PeerSilent
from cluster.peers.messages import Status
from cluster.status import NodeReport
from node.membership.copy_restorer import CopyRestorer
from tests.cluster.members.test_layout_commands import (
    ADA,
    BOB,
    CAM,
    DAN,
    apply,
    group,  # noqa: F401
    valid,
)


class Others:
    """The links to Bob, Cam and Dan (`cluster.peers.links.Links`), and the router to their meta group."""

    def __init__(self, group):  # noqa: F811
        self.group = group
        self.unreachable = {DAN}
        self.silent = set()
        self.full = set()
        self.lacking = set()

    def reachable(self, node):
        return node not in self.unreachable

    async def call(self, node, request, *, deadline_s):
        if node in self.silent:
            raise PeerSilent("busy")
        return Status(msgspec.json.encode(self.report(node)))

    def report(self, node):
        version, _ = layout_rows.applied(self.group.rows)
        return NodeReport(
            node.hex(),
            layout=version,
            full="no space" if node in self.full else "",
            blobs_wanted=int(node in self.lacking),
        )

    async def own_report(self):
        return self.report(ADA)

    @contextmanager
    def read(self):
        yield self.group.rows

    async def execute(self, partition, command, *, grows):
        assert self.group.do(meta._decode(command)) == "ok"

    def replaced(self):
        """Return the number of partitions of Dan, and how many of them have a substitute."""
        layout = valid(self.group)
        lost = [number for number, owners in enumerate(layout.owners) if DAN in layout.named(owners)]
        return len(lost), sum(bool(layout.substitutes_of(number)) for number in lost)


async def at_once(function, *arguments):
    """Replaces threads, because the clock would jump while they compute."""
    await trio.lowlevel.checkpoint()
    return function(*arguments)


async def test_copies_are_restored_although_a_node_is_busy_or_full_at_first(
    group,  # noqa: F811
    autojump_clock,
    monkeypatch,
):
    monkeypatch.setattr(trio.to_thread, "run_sync", at_once)
    apply(group)
    others = Others(group)
    engine = SimpleNamespace(peers=(BOB, CAM, DAN), leads=lambda partition: True)
    restorer = CopyRestorer(ADA, engine, others, others.own_report)
    restorer.attach(others)
    async with trio.open_nursery() as nursery:
        others.silent = {CAM}
        nursery.start_soon(restorer.run)
        await trio.sleep(100)
        wanted, found = others.replaced()
        assert 0 < found < wanted
        others.silent, others.full = set(), {CAM}
        await trio.sleep(100)
        assert others.replaced()[1] < wanted
        others.full = set()
        await trio.sleep(100)
        assert others.replaced()[1] == wanted

        others.unreachable, others.lacking = set(), {DAN}
        await trio.sleep(100)
        assert others.replaced()[1] == wanted  # Dan has not fetched everything yet
        others.lacking = set()
        await trio.sleep(100)
        assert others.replaced()[1] == 0
        nursery.cancel_scope.cancel()


async def test_a_node_that_has_returned_releases_its_own_substitutes(group, autojump_clock, monkeypatch):  # noqa: F811
    """It may lead the meta group again, and then nobody else does this."""
    monkeypatch.setattr(trio.to_thread, "run_sync", at_once)
    apply(group)
    layout = with_substitutes(valid(group), {ADA}, {BOB, CAM, DAN})
    assert layout.substitutes and group.do(ApplyLayout(layout_version(group.rows), layout)) == "ok"
    others = Others(group)
    others.unreachable, others.lacking = set(), {ADA}
    engine = SimpleNamespace(peers=(BOB, CAM, DAN), leads=lambda partition: True)
    restorer = CopyRestorer(ADA, engine, others, others.own_report)
    restorer.attach(others)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(restorer.run)
        await trio.sleep(100)
        assert valid(group).substitutes
        others.lacking = set()
        await trio.sleep(100)
        assert not valid(group).substitutes
        nursery.cancel_scope.cancel()
