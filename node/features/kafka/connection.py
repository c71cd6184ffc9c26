"""The requests of one client, from frames to answers.

Three tasks share the work, so that a slow request does not stop the bytes of others:

    _read      splits the received bytes into frames, and notices when the client has left
    _work      answers one request after the other, as Kafka does; only batches of a producer overlap
    _send      sends the answers in the order of the requests

Whatever is no valid request ends the connection: the protocol has no other answer.
"""

from contextlib import nullcontext
from struct import Struct, error
from typing import Any, Final

import trio

from node.features.kafka.calls import Call, KafkaServer
from node.features.kafka.errors import Code
from node.features.kafka.fetching import fetch
from node.features.kafka.handlers import HANDLERS
from node.features.kafka.memory import Held
from node.features.kafka.messages import (
    API_VERSIONS,
    APIS,
    PRODUCE,
    SASL_AUTHENTICATE,
    SASL_HANDSHAKE,
    Api,
    ApiVersion,
    ApiVersionsResponse,
    FetchRequest,
    JoinGroupRequest,
    ProduceRequest,
    ProduceResponse,
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
    SaslHandshakeResponse,
    SyncGroupRequest,
)
from node.features.kafka.producing import Producer
from node.features.kafka.sign_in import SignIn, Undecided
from node.features.kafka.wire import (
    ELEMENTS_MAX,
    NO_TAGS,
    Malformed,
    Message,
    Parts,
    Source,
    codec,
    read_message,
)
from node.runtime.logs import get_logger

STRANGER_BYTES_MAX: Final = 16 << 10  # of a request before the client has signed in
REQUEST_BYTES_MAX: Final = 2 << 20  # room for the assignments of a large group
PRODUCE_BYTES_MAX: Final = 8 << 20  # producers send batches for several partitions together
RECEIVE_BYTES: Final = 256 << 10
SEND_BYTES: Final = 256 << 10  # per deadline
SIGN_IN_S: Final = 15.0  # from the connection until the client has signed in
IDLE_S: Final = 600.0  # between requests, as Kafka's own default
FRAME_S: Final = 30.0  # for a whole request
SEND_STALL_S: Final = 30.0  # for SEND_BYTES of an answer
APPENDS_MAX: Final = 64  # requests of a producer that overlap
GREETINGS_MAX: Final = 20  # requests for versions or signing in; a client needs three to six
PER_REQUEST: Final = 100  # topics or partitions; a request that names more counts as several
# These wait for others, and end with the connection. All others are carried out: clients leave right after
# them.
LASTING: Final = (FetchRequest, JoinGroupRequest, SyncGroupRequest)
BEFORE_SIGN_IN: Final = (API_VERSIONS, SASL_HANDSHAKE, SASL_AUTHENTICATE)
NOT_SIGNED_IN: Final = "the client could not sign in"
_LENGTH_BYTES: Final = 4
_HEAD: Final = Struct(">hhih")  # API, version, number of the request, length of the client's name

log = get_logger("kafka")

Frame = tuple[memoryview, Held]  # a request and the memory that it uses


class HangUp(Exception):
    """The connection must end. The message says why."""


class Answer:
    """A place among the answers, which are sent in order."""

    __slots__ = ("held", "is_ready", "parts")

    def __init__(self, parts: Parts | None = None, held: Held | None = None) -> None:
        self.parts = parts  # None: the client wants no answer
        self.held = held  # of `Node.responses`
        self.is_ready = trio.Event()


class Connection:
    def __init__(self, server: KafkaServer, stream: Any, sign_in: SignIn, host: str) -> None:
        self._server = server
        self._stream = stream
        self._sign_in = sign_in
        self._host = host
        self._producer = Producer(server)
        self._has_left = False  # no answers are wanted, but what was sent before still counts
        self._is_broken = False  # a request made no sense, so those after it are not trusted
        self._reading = trio.CancelScope()
        self._waiting = trio.CancelScope()  # around a request that stores nothing
        self._greetings = 0
        self._expects_token = False  # of a client that signs in as Kafka's first versions did
        self._held: set[Held] = set()  # what its requests and answers use
        self.reason = ""  # why the server ended the connection

    async def run(self) -> None:
        """Returns when the connection has ended and all its batches are stored."""
        frames, received = trio.open_memory_channel[Frame](1)
        answers, ready = trio.open_memory_channel[Answer](APPENDS_MAX)
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._send, ready)
                nursery.start_soon(self._work, received, answers, nursery)
                async with frames:
                    with self._reading:
                        await self._read(frames)
                    self._has_left = True
                    self._waiting.cancel()
        finally:
            for held in self._held:
                held.give_back()
            await trio.aclose_forcefully(self._stream)

    def end(self, reason: str = "") -> None:
        """Read no more requests. Those that were received are still answered."""
        self.reason = self.reason or reason
        self._reading.cancel()

    def _give_back(self, held: Held | None) -> None:
        if held is not None:
            held.give_back()
            self._held.discard(held)

    # --- frames ----------------------------------------------------------------------------------------
    async def _read(self, frames: trio.MemorySendChannel[Frame]) -> None:
        buffer = bytearray()
        sign_in_by = trio.current_time() + SIGN_IN_S
        try:
            while True:
                deadline = trio.current_time() + IDLE_S
                if self._sign_in.account is None:
                    deadline = min(deadline, sign_in_by)
                if not await self._fill(buffer, _LENGTH_BYTES + _HEAD.size, deadline):
                    return
                length = int.from_bytes(buffer[:_LENGTH_BYTES], "big", signed=True)
                if not _HEAD.size <= length <= self._longest(buffer):
                    raise HangUp(f"a request of {length} bytes")
                account = self._sign_in.account
                held = await self._server.requests.take(length, account.user if account else 0)
                self._held.add(held)
                end = _LENGTH_BYTES + length
                if not await self._fill(buffer, end, trio.current_time() + FRAME_S):
                    return
                frame = memoryview(bytes(buffer[_LENGTH_BYTES:end]))
                del buffer[:end]
                await frames.send((frame, held))
        except HangUp as why:
            self.reason = str(why)
        except trio.TooSlowError:
            self.reason = "no request in time"
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            return

    def _longest(self, buffer: bytearray) -> int:
        if self._sign_in.account is None:
            return STRANGER_BYTES_MAX
        is_produce = int.from_bytes(buffer[_LENGTH_BYTES : _LENGTH_BYTES + 2], "big") == PRODUCE
        return PRODUCE_BYTES_MAX if is_produce else REQUEST_BYTES_MAX

    async def _fill(self, buffer: bytearray, size: int, deadline: float) -> bool:
        """Receive until the buffer has this size. Returns False if the client has left."""
        with trio.fail_at(deadline):
            while len(buffer) < size:
                data = await self._stream.receive_some(RECEIVE_BYTES)
                if not data:
                    return False
                buffer += data
        return True

    # --- requests --------------------------------------------------------------------------------------
    async def _work(
        self,
        frames: trio.MemoryReceiveChannel[Frame],
        answers: trio.MemorySendChannel[Answer],
        nursery: trio.Nursery,
    ) -> None:
        async with answers, frames:
            async for frame, held in frames:
                is_append = False
                try:
                    if not self._is_broken:
                        is_append = await self._take(frame, held, answers, nursery)
                except (HangUp, Malformed, Undecided) as why:
                    self._is_broken = True
                    self.end(str(why))
                finally:
                    if not is_append:
                        self._give_back(held)

    async def _take(
        self,
        frame: memoryview,
        held: Held,
        answers: trio.MemorySendChannel[Answer],
        nursery: trio.Nursery,
    ) -> bool:
        """Answer a request. Returns True if a task of its own does so later. Raises HangUp, Malformed."""
        if self._expects_token:
            await self._take_token(frame, answers)
            return False
        try:
            key, version, number, name = _HEAD.unpack_from(frame)
        except error:
            raise HangUp("a request without a head") from None
        api = APIS.get(key)
        if api is None or not api.first <= version <= api.last:
            if key != API_VERSIONS:
                raise HangUp(f"version {version} of the request {key}")
            # The answer that tells clients which versions there are, in the form that all of them know.
            await self._answer(answers, APIS[key], 0, number, _versions(Code.UNSUPPORTED_VERSION))
            return False
        source = Source(frame, _HEAD.size)
        client = str(source.take(max(name, 0)), "utf-8", "replace")
        if version >= api.flexible:
            source.skip_tags()
        request = read_message(api.request, version, version >= api.flexible, source)
        if key in BEFORE_SIGN_IN:
            self._count_greeting()
            with self._until_left():
                greeting = await self._greet(key, request)
                await self._answer(answers, api, version, number, greeting)
                if isinstance(greeting, SaslAuthenticateResponse) and greeting.error_code:
                    raise HangUp(NOT_SIGNED_IN)
                if isinstance(greeting, SaslHandshakeResponse) and not greeting.error_code:
                    self._expects_token = version == 0
            return False
        if not self._sign_in.is_valid() or self._sign_in.account is None:
            raise HangUp("a request without signing in")
        user, signed = self._sign_in.account.user, self._sign_in.signed
        call = Call(user, version, client, self._host, self._sign_in.may_publish(), signed)
        cost = 1 + (ELEMENTS_MAX - source.elements) // PER_REQUEST
        if isinstance(request, ProduceRequest):
            await self._server.pace("topic_writes", f"user:{call.user}", cost)
            answer, turns = Answer(), self._producer.take_turns(request)
            await answers.send(answer)
            nursery.start_soon(self._append, api, call, number, request, turns, answer, held)
            return True
        with self._until_left() if isinstance(request, LASTING) else nullcontext():
            response, occupied = await self._respond(call, request, cost)
            if not self._sign_in.is_valid():
                raise HangUp("the API key was deleted")
            await self._answer(answers, api, version, number, response, occupied)
        return False

    def _count_greeting(self) -> None:
        self._greetings += 1
        if self._greetings > GREETINGS_MAX:
            raise HangUp("too many requests for versions or signing in")

    async def _take_token(self, token: memoryview, answers: trio.MemorySendChannel[Answer]) -> None:
        """After version 0 of the handshake, messages of the mechanism follow without heads. A refusal has no
        form, so the connection ends."""
        self._count_greeting()
        with self._until_left():
            greeting = await self._sign_in.authenticate(SaslAuthenticateRequest(token))
            if greeting.error_code:
                raise HangUp(NOT_SIGNED_IN)
            self._expects_token = self._sign_in.account is None
            length = len(greeting.auth_bytes).to_bytes(_LENGTH_BYTES, "big")
            answer = Answer([length, greeting.auth_bytes])
            answer.is_ready.set()
            await answers.send(answer)

    def _until_left(self) -> trio.CancelScope:
        """Cancels what stores nothing when the client leaves."""
        self._waiting = trio.CancelScope()
        if self._has_left:
            self._waiting.cancel()
        return self._waiting

    async def _respond(self, call: Call, request: Any, cost: int) -> tuple[Message, Held | None]:
        """Return the response, and the memory that it uses."""
        if isinstance(request, FetchRequest):
            await self._server.pace("topic_reads", f"user:{call.user}", cost)
            response, held = await fetch(self._server, call, request)
            self._held.add(held)
            return response, held
        # Counted on their own, because members of groups must not be given up while others read much.
        await self._server.pace("topic_reads", f"user:{call.user}:kafka", cost)
        return await HANDLERS[type(request)](self._server, call, request), None

    async def _greet(self, key: int, request: Any) -> Message:
        if key == API_VERSIONS:
            return _versions(Code.NONE)
        if key == SASL_HANDSHAKE:
            return self._sign_in.handshake(request)
        return await self._sign_in.authenticate(request)

    async def _append(
        self,
        api: Api,
        call: Call,
        number: int,
        request: ProduceRequest,
        turns: Any,
        answer: Answer,
        held: Held,
    ) -> None:
        try:
            response = await self._producer.append(call, request, turns)
        finally:
            self._give_back(held)
        if request.acks:
            answer.parts = encode(api, call.version, number, response)
        elif _failed(response):
            self.end("a batch without acknowledgement was rejected")  # the only way to tell the client
        answer.is_ready.set()

    # --- answers ---------------------------------------------------------------------------------------
    async def _answer(
        self,
        answers: trio.MemorySendChannel[Answer],
        api: Api,
        version: int,
        number: int,
        response: Message,
        held: Held | None = None,
    ) -> None:
        answer = Answer(encode(api, version, number, response), held)
        answer.is_ready.set()
        await answers.send(answer)

    async def _send(self, answers: trio.MemoryReceiveChannel[Answer]) -> None:
        is_open = True
        async with answers:
            async for answer in answers:
                await answer.is_ready.wait()
                try:
                    if answer.parts is not None and is_open:
                        is_open = await self._send_all(b"".join(answer.parts))
                finally:
                    self._give_back(answer.held)

    async def _send_all(self, data: bytes) -> bool:
        """Returns False if the client does not receive it."""
        rest = memoryview(data)
        try:
            for at in range(0, len(data), SEND_BYTES):
                with trio.fail_after(SEND_STALL_S):
                    await self._stream.send_all(rest[at : at + SEND_BYTES])
        except trio.TooSlowError:
            self.end("the client does not receive its answers")
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            self.end()
        else:
            return True
        return False


def encode(api: Api, version: int, number: int, response: Message) -> Parts:
    """Return an answer with its length and head."""
    is_flexible = version >= api.flexible
    out: Parts = [b"", number.to_bytes(4, "big", signed=True)]
    if is_flexible and api.key != API_VERSIONS:  # whose clients do not know yet which versions there are
        out.append(NO_TAGS)
    codec(api.response, version, is_flexible).write(response, out)
    out[0] = sum(map(len, out)).to_bytes(_LENGTH_BYTES, "big")
    return out


def _versions(code: Code) -> ApiVersionsResponse:
    versions = (ApiVersion(api.key, 0 if api.claims_oldest else api.first, api.last) for api in APIS.values())
    return ApiVersionsResponse(code, tuple(versions))


def _failed(response: ProduceResponse) -> bool:
    return any(
        partition.error_code for topic in response.responses for partition in topic.partition_responses
    )
