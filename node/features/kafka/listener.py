"""Accepts Kafka's clients, if `kafka.enabled` is set."""

from functools import partial
from typing import Any, Final

import trio
from prometheus_client import Gauge

from cluster.connection_errors import ConnectionErrors
from cluster.tls import TlsStream
from node.features.kafka.brokers import Brokers
from node.features.kafka.calls import KafkaServer
from node.features.kafka.connection import Connection
from node.features.kafka.sign_in import SignIn, Verifiers
from node.features.topics.state.kafka_listeners import KafkaListener
from node.runtime.listeners import open_listeners
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.rate_limits import ConnectionLimiter, Proxies
from node.runtime.settings import FROM_ACME, Kafka
from node.server.certificate import Certificate, CertificateFiles

HANDSHAKE_S: Final = 10.0  # for TLS
FINISH_S: Final = 2.0  # for requests that were received before the node stops
ADDRESS_SHARE: Final = 2  # an address may have half of the connections, so that others can still connect
log = get_logger("kafka")


async def run_kafka(
    node: Node,
    settings: Kafka,
    stop: trio.Event,
    *,
    task_status: trio.TaskStatus[KafkaListener] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve Kafka's clients until `stop` is set. Reports the address that clients see.
    Raises CannotListen, and SettingsError for unusable TLS files."""
    tls = _certificate(node, settings)
    tcp = await open_listeners(settings.host, settings.port)
    own = _advertised(settings, tcp[0].socket.getsockname())
    listener = Listener(node, Brokers(node, own), settings, tls)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(listener.brokers.announce)
        if tls is not None:
            nursery.start_soon(tls.watch)
        async with trio.open_nursery() as connections:
            async with trio.open_nursery() as accepting:
                accepting.start_soon(
                    partial(trio.serve_listeners, listener.serve, tcp, handler_nursery=connections)
                )
                log.info("kafka_serving", host=own.host, port=own.port, tls=tls is not None)
                task_status.started(own)
                await stop.wait()
                accepting.cancel_scope.cancel()
            listener.end()
            connections.cancel_scope.deadline = trio.current_time() + FINISH_S
        nursery.cancel_scope.cancel()


def _certificate(node: Node, settings: Kafka) -> Certificate | None:
    if settings.tls_cert == FROM_ACME:
        return node.get(Certificate)
    return CertificateFiles("kafka", settings.tls_cert, settings.tls_key) if settings.tls_cert else None


def _advertised(settings: Kafka, bound: tuple[Any, ...]) -> KafkaListener:
    if settings.advertise:
        host, _, port = settings.advertise.rpartition(":")
        return KafkaListener(host.strip("[]"), int(port))
    return KafkaListener(settings.host, bound[1])


class Listener:
    def __init__(self, node: Node, brokers: Brokers, settings: Kafka, tls: Certificate | None) -> None:
        self.brokers = brokers
        self._node = node
        self._server = KafkaServer(node, brokers)
        self._verifiers = Verifiers(node)
        self._connections_max = settings.connections_max
        self._addresses = ConnectionLimiter(-(-settings.connections_max // ADDRESS_SHARE), Proxies(()))
        self._count = 0  # of connections, also those without TLS yet
        self._tls = tls
        self._errors = ConnectionErrors("kafka")
        self._open: set[Connection] = set()
        registry = node.metrics.registry
        gauge = Gauge(
            "heliograph_kafka_connections", "Open connections of Kafka's clients", registry=registry
        )
        gauge.set_function(lambda: self._count)

    def end(self) -> None:
        """Let all connections end after the requests that they have received."""
        for connection in list(self._open):
            connection.end("the node stops")

    async def serve(self, tcp: trio.SocketStream) -> None:
        """Serve one client. An error ends only its own connection."""
        with self._errors.contained():
            await self._admit(tcp)

    async def _admit(self, tcp: trio.SocketStream) -> None:
        try:
            host = str(tcp.socket.getpeername()[0])
        except OSError:  # it has left
            await trio.aclose_forcefully(tcp)
            return
        if self._count >= self._connections_max or not self._addresses.enter(host):
            log.warning("kafka_connection_rejected", address=host, connections=self._count)
            await trio.aclose_forcefully(tcp)
            return
        self._count += 1
        try:
            await self._serve(tcp, host)
        finally:
            self._count -= 1
            self._addresses.leave(host)

    async def _serve(self, tcp: trio.SocketStream, host: str) -> None:
        stream: Any = tcp
        try:
            if self._tls is not None:
                stream = TlsStream(tcp, self._tls.context, server_side=True)
                with trio.fail_after(HANDSHAKE_S):
                    await stream.do_handshake()
        except (OSError, trio.BrokenResourceError, trio.TooSlowError) as error:
            log.debug("kafka_client_left_early", reason=str(error))
            await trio.aclose_forcefully(tcp)
            return
        sign_in = SignIn(self._node, self._verifiers, has_tls=self._tls is not None, host=host)
        connection = Connection(self._server, stream, sign_in, host)
        self._open.add(connection)
        try:
            await connection.run()
        finally:
            self._open.discard(connection)
            if connection.reason:
                log.info("kafka_connection_ended", address=host, reason=connection.reason)
