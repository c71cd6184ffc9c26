"""Requests between simulated nodes. Each request gets one response or one error."""

from functools import partial
from typing import Any, Final

from cluster.simulation.forwarded_command import LinkLost, Unreachable
from cluster.simulation.interfaces import Done, Failed, NodeView
from cluster.simulation.scheduler import MS

BREAK_MS: Final = (50, 900)  # until the caller notices that a request was lost
CALL_TIMEOUT_MS: Final = 6_000


class Calls:
    """The requests that a node sends from one start until it stops. The method `Service.serve_…` of the peer
    answers them."""

    def __init__(self, node: NodeView) -> None:
        self._node = node
        self._waiting: dict[int, tuple[int, Done, Failed]] = {}  # by number: peer, callbacks
        self._called = 0

    def call(self, to: bytes, what: str, arguments: tuple[Any, ...], done: Done, failed: Failed) -> None:
        """Call `done` or `failed` once, unless this node is killed first."""
        self._node.beat.call(partial(self._send, to, what, arguments, done, failed))

    def _send(self, to: bytes, what: str, arguments: tuple[Any, ...], done: Done, failed: Failed) -> None:
        node, network, scheduler = self._node, self._node.world.network, self._node.scheduler
        peer = node.world.node(to)
        reachable = peer is not None and peer.alive and network.connected(node.number, peer.number)
        if peer is None or (not reachable and scheduler.chance(0.5)):
            node.after(MS, failed, Unreachable())
            return
        self._called += 1
        number = self._called
        self._waiting[number] = (peer.number, done, failed)
        call = partial(self._on_peer, peer, number, node.life, what, arguments)
        if network.call(node.number, peer.number, call) and reachable:
            node.after(CALL_TIMEOUT_MS * MS, self._broken, number)
        else:
            self._break(number)

    def _break(self, number: int) -> None:
        self._node.after(self._node.scheduler.between(*BREAK_MS) * MS, self._broken, number)

    def _broken(self, number: int) -> None:
        waiting = self._waiting.pop(number, None)
        if waiting is not None:
            waiting[2](LinkLost())

    def peer_lost(self, peer: int) -> None:
        """Fail the requests to a peer whose links broke."""
        for number in [number for number, (to, _, _) in self._waiting.items() if to == peer]:
            self._broken(number)

    def _on_peer(self, peer: NodeView, number: int, life: int, what: str, arguments: tuple[Any, ...]) -> None:
        if not peer.alive or not peer.service.membership.admits(self._node):
            self._answer_lost(life, number)
            return
        peer.world.invariants.heard(peer, self._node)
        peer_life = peer.life

        def answer(ok: bool, value: Any) -> None:
            peer.beat.call(partial(respond, ok, value))

        def respond(ok: bool, value: Any) -> None:
            if self._node.life != life:
                return
            network = self._node.world.network
            if peer.life != peer_life or not network.call(
                peer.number, self._node.number, self._answered, life, number, ok, value
            ):
                self._answer_lost(life, number)

        peer.after(0, getattr(peer.service, "serve_" + what), self._node, *arguments, answer)

    def _answer_lost(self, life: int, number: int) -> None:
        if self._node.life == life and number in self._waiting:
            self._break(number)

    def _answered(self, life: int, number: int, ok: bool, value: Any) -> None:
        if self._node.life != life:
            return
        waiting = self._waiting.pop(number, None)
        if waiting is not None:
            _, done, failed = waiting
            (done if ok else failed)(value)
