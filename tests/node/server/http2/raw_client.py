"""A server with direct routes and TLS, and a client that sends any frames to it."""

import socket
import ssl
from collections import defaultdict
from contextlib import asynccontextmanager
from types import SimpleNamespace

import hpack
import trio

from node.http import bodies
from node.http.files import answer_file
from node.http.request import Request, Response
from node.http.routes import Routes
from node.runtime.problems import Problem
from node.server import websockets
from node.server.event_streams import EventBody
from node.server.http2 import frames
from node.server.listener_routes import ListenerRoutes
from tests.node.server.servers import make_settings, running_server
from tests.node.server.test_server import make_certificate

WIDE = 2**30  # a window that is never used up
FILE = bytes(range(256)) * 32_768  # 8 MiB


def frame(kind, flags=0, number=0, payload=b""):
    return frames.HEAD.pack(len(payload) << 8 | kind, flags, number) + payload


def make_routes(state):
    routes = Routes("test")

    @routes.add("GET", "/bytes/<id:count>", "So many bytes")
    def some(count: int):
        state.answered += 1
        return Response(200, b"x" * count)

    @routes.add("GET", "/file", "A large file")
    def file(request: Request):
        return answer_file(request, state.file.open("rb", buffering=0), etag="e", headers={})

    @routes.add("GET", "/slow", "Waits")
    async def slow():
        state.waiting += 1
        await state.release.wait()
        return Response(200, b"slowly")

    @routes.add("PUT", "/count", "Reads a body once it is released")
    async def count(request: Request):
        await state.release.wait()
        state.counted.append(sum([len(part) async for part in request.body]))
        return Response(200, b"%d" % state.counted[-1])

    @routes.add("PUT", "/upload", "Reads a body as the product's routes do")
    async def upload(request: Request):
        return Response(200, b"%d" % len(await bodies.read_whole(request, len(FILE))))

    @routes.add("PUT", "/problem/<code>", "Answers without reading the body")
    async def problem(code: str):
        raise Problem(code)

    @routes.add("GET", "/events", "Events", answers={websockets.SWITCHING: None})
    def events(request: Request):
        def begin(stream, _last_id=""):
            state.streams.append(stream)
            return lambda text: stream.write(text.upper().encode())

        if request.is_socket:
            return websockets.accept(request, websockets.SocketBody(begin))
        return Response(200, EventBody(SimpleNamespace(begin=begin), 1, 1, ""))

    return routes


@asynccontextmanager
async def tls_server(folder, **settings):
    """When the block ends, all its clients leave, and nothing of them may remain."""
    cert, key, file = folder / "cert.pem", folder / "key.pem", folder / "file"
    make_certificate(cert, key)
    file.write_bytes(FILE)
    state = SimpleNamespace(file=file, release=trio.Event(), answered=0, waiting=0, counted=[], streams=[])
    app = ListenerRoutes(make_settings(**settings))
    app.serve(make_routes(state), {})
    async with running_server(app, tls_cert=str(cert), tls_key=str(key), **settings) as running:
        running.state, running.cert, running.key, running.clients = state, cert, key, []
        with trio.fail_after(30):
            yield running
            state.release.set()
            for client in running.clients:
                client.transport_stream.socket.close()
            server = running.server
            await until(lambda: not server.statistics().connections)
            await until(lambda: not any(stream.is_open for stream in state.streams))
        serving = server._serving
        assert server.statistics().failed_total == server.load.running == server.load.waiting == 0
        assert serving.http2_requests == serving.http2_listeners == 0


async def until(condition):
    while not condition():
        await trio.sleep(0.005)


async def tls_stream(running, protocol, *, is_narrow=False):
    """`is_narrow`: the kernel takes few bytes that the client has not read, as on a slow line."""
    sock = trio.socket.socket()
    if is_narrow:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16_384)
    await sock.connect((running.address.host, running.address.port))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(running.cert)
    context.set_alpn_protocols([protocol])
    stream = trio.SSLStream(trio.SocketStream(sock), context, server_hostname="127.0.0.1")
    running.clients.append(stream)
    await stream.do_handshake()
    return stream


class RawClient:
    """Keeps what it has received by stream: `headers`, `bodies`, `resets` with their codes, and `ended`."""

    def __init__(self, stream):
        self.stream = stream
        self.headers, self.bodies, self.resets, self.ended = {}, defaultdict(bytearray), {}, set()
        self.go_away = None  # the last stream, and the code
        self.pings, self.pongs = [], 0  # of the server
        self.is_closed = False
        self._encoder, self._decoder = hpack.Encoder(), hpack.Decoder()
        self._number, self._received = -1, b""

    @classmethod
    async def connect(cls, running, *, window=WIDE, is_narrow=False):
        client = cls(await tls_stream(running, "h2", is_narrow=is_narrow))
        await client.greet(window)
        return client

    async def greet(self, window=WIDE):
        settings = frame(frames.SETTINGS, payload=frames.SETTING.pack(frames.INITIAL_WINDOW, window))
        await self.send(frames.PREFACE + settings + frame(frames.WINDOW_UPDATE, payload=WIDE.to_bytes(4)))

    async def send(self, data):
        """Stops if the server closes the connection."""
        try:
            await self.stream.send_all(data)
        except trio.BrokenResourceError:
            self.is_closed = True

    def head(self, path, method="GET", headers=()):
        """Return the number of a new stream, and its frames."""
        self._number += 2
        pseudo = [(":method", method), (":scheme", "https"), (":authority", "x"), (":path", path)]
        block, data = self._encoder.encode([*pseudo, *headers], huffman=False), b""
        kind, flags = frames.HEADERS, frames.END_STREAM if method in ("GET", "HEAD") else 0
        while len(block) > frames.FRAME_BYTES:
            data += frame(kind, flags, self._number, block[: frames.FRAME_BYTES])
            kind, flags, block = frames.CONTINUATION, 0, block[frames.FRAME_BYTES :]
        return self._number, data + frame(kind, flags | frames.END_HEADERS, self._number, block)

    async def request(self, *request, **more):
        number, data = self.head(*request, **more)
        await self.send(data)
        return number

    async def get(self, *request, **more):
        return await self.response(await self.request(*request, **more))

    async def response(self, number):
        await self.read_until(lambda: number in self.ended)
        return int(self.headers[number][":status"]), bytes(self.bodies[number])

    async def round_trip(self):
        """Wait until the server has seen all that was sent."""
        before = self.pongs
        await self.send(frame(frames.PING, payload=bytes(8)))
        await self.read_until(lambda: self.pongs > before)

    async def answer_ping(self):
        await self.read_until(lambda: self.pings)
        await self.send(frame(frames.PING, frames.ACK, 0, self.pings.pop()))

    async def read_until(self, condition):
        while not condition():
            assert not self.is_closed, f"the connection has ended: {self.go_away}, {self.resets}"
            await self.read()

    async def closed(self):
        """Read until the server has closed the connection in order. Returns the code of its GOAWAY."""
        while not self.is_closed:
            if self.pings:
                await self.send(frame(frames.PING, frames.ACK, 0, self.pings.pop()))
            await self.read()
        return self.go_away[1]

    async def read(self):
        data = await self.stream.receive_some(65_536)
        self.is_closed, self._received = not data, self._received + data
        while len(self._received) >= 9:
            first, flags, number = frames.HEAD.unpack_from(self._received)
            if len(self._received) < (end := 9 + (first >> 8)):
                break
            kind, payload, self._received = first & 0xFF, self._received[9:end], self._received[end:]
            if kind == frames.HEADERS:
                self.headers[number] = dict(self._decoder.decode(payload))
            elif kind == frames.DATA:
                self.bodies[number] += payload
            elif kind == frames.RST_STREAM:
                self.resets[number] = int.from_bytes(payload)
            elif kind == frames.PING and flags & frames.ACK:
                self.pongs += 1
            elif kind == frames.PING:
                self.pings.append(payload)
            elif kind == frames.GOAWAY:
                self.go_away = int.from_bytes(payload[:4]), int.from_bytes(payload[4:8])
            if kind in (frames.HEADERS, frames.DATA) and flags & frames.END_STREAM:
                self.ended.add(number)
