"""A proxy in front of a node that simulates a bad network or an overloaded node."""

import socket
import ssl
import struct
import threading
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

OPEN, BUSY, SILENT, CUT, HELD = "open", "busy", "silent", "cut", "held"
CUT_BYTES = 2000  # of a response: its headers and the beginning of its body
CHUNK = 1 << 16
REFUSAL = (
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/problem+json\r\nContent-Length: 22\r\n"
    b'Connection: close\r\n\r\n{"code":"unavailable"}'
)


class Gate:
    """Forwards bytes to the node at `url`. After `turn(BUSY)` it refuses requests with 503. SILENT never
    responds, CUT breaks responses off, and HELD delays them until the next change of mode. Each change closes
    the open connections.

    A node with TLS needs its `certificate`. Only for BUSY and CUT the gate decrypts, and speaks HTTP/1.1.
    """

    def __init__(self, url, certificate=None):
        self._node = urlsplit(url)
        self._certificate = certificate
        self._mode = OPEN
        self._held = set()
        self._turned = threading.Event()  # replaced by a new event at each change of mode
        self._lock = threading.Lock()
        self._door = socket.create_server(("127.0.0.1", 0))
        self.url = f"{self._node.scheme}://127.0.0.1:{self._door.getsockname()[1]}"
        threading.Thread(target=self._serve, daemon=True).start()

    def lead_to(self, url):
        """Forward new connections to another node."""
        self._node = urlsplit(url)

    def turn(self, mode):
        with self._lock:
            self._mode = mode
            held, self._held = self._held, set()
            turned, self._turned = self._turned, threading.Event()
        turned.set()
        for one in held:
            with suppress(OSError):
                # Without a reset, a client that has filled its window would wait for minutes.
                one.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                one.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._door.close()
        self.turn(SILENT)

    def _serve(self):
        with suppress(OSError):
            while True:
                there, _ = self._door.accept()
                with self._lock:
                    state = self._mode, self._turned
                threading.Thread(target=self._connection, args=(there, *state), daemon=True).start()

    def _connection(self, browser, mode, turned):
        with browser, suppress(OSError):
            if mode == HELD:
                turned.wait()
            self._hold(browser)
            if mode == SILENT:
                while browser.recv(CHUNK):
                    pass
            elif mode == BUSY:
                with self._decrypted(browser, is_server=True) as client:
                    client.recv(CHUNK)
                    client.sendall(REFUSAL)
            else:
                with socket.create_connection((self._node.hostname, self._node.port)) as node:
                    self._hold(node)
                    if mode == CUT:
                        self._cut(browser, node)
                    else:
                        threading.Thread(target=_pump, args=(browser, node), daemon=True).start()
                        _pump(node, browser)

    def _cut(self, browser, node):
        """Forward one request without a body, and the beginning of its response."""
        with self._decrypted(browser, is_server=True) as client, self._decrypted(node) as server:
            server.sendall(client.recv(CHUNK).replace(b"Connection: keep-alive", b"Connection: close"))
            _pump(server, client, CUT_BYTES)

    def _decrypted(self, connection, is_server=False):
        """Return another socket of this connection, which reads and writes HTTP/1.1."""
        if self._certificate is None:
            return connection.dup()
        if not is_server:
            trusted = ssl.create_default_context(cafile=self._certificate.path)
            return trusted.wrap_socket(connection.dup(), server_hostname=self._node.hostname)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self._certificate.path, self._certificate.key)
        return context.wrap_socket(connection.dup(), server_side=True)

    def _hold(self, one):
        with self._lock:
            self._held.add(one)


def _pump(source, sink, most=None):
    with suppress(OSError):
        while data := source.recv(CHUNK if most is None else most):
            sink.sendall(data)
            if most is not None and (most := most - len(data)) <= 0:
                break
    for one in (source, sink):
        with suppress(OSError):
            one.shutdown(socket.SHUT_RDWR)


@contextmanager
def gate_to(url, certificate=None):
    gate = Gate(url, certificate)
    try:
        yield gate
    finally:
        gate.close()


def reload_without(page, script):
    """Reload the page while the request for a script is held. Return its route, which the test continues."""
    held = []
    page.route(f"**/{script}", lambda route: held.append(route))
    page.reload(wait_until="load")  # it cannot be ready without the script
    return held[0]
