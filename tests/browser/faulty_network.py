"""A proxy in front of a node that simulates a bad network or an overloaded node."""

import socket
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
    the open connections."""

    def __init__(self, url):
        self._node = urlsplit(url)
        self._mode = OPEN
        self._held = set()
        self._turned = threading.Event()  # replaced by a new event at each change of mode
        self._lock = threading.Lock()
        self._door = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._door.getsockname()[1]}"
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
                browser.recv(CHUNK)
                browser.sendall(REFUSAL)
            else:
                with socket.create_connection((self._node.hostname, self._node.port)) as node:
                    self._hold(node)
                    threading.Thread(target=_pump, args=(browser, node), daemon=True).start()
                    _pump(node, browser, CUT_BYTES if mode == CUT else None)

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
def gate_to(url):
    gate = Gate(url)
    try:
        yield gate
    finally:
        gate.close()


def reload_without(page, script):
    """Reload the page while the request for a script is held. Return its route, which the test continues."""
    held = []
    page.route(f"**/{script}", lambda route: held.append(route))
    page.reload()
    return held[0]
