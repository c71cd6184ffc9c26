"""Whatever arrives at the port of Kafka's clients: it is refused, or the connection ends, and others go
on."""

import hashlib
import hmac
import random
from base64 import b64decode, b64encode

import msgspec
import pytest
import trio

from cluster.partition.commands import COMMAND_BYTES_MAX
from node.features.kafka.connection import PRODUCE_BYTES_MAX, STRANGER_BYTES_MAX
from node.features.kafka.errors import Code
from node.features.kafka.messages import (
    APIS,
    JoinGroupRequest,
    JoinGroupRequestProtocol,
    MetadataRequest,
    MetadataRequestTopic,
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    PartitionProduceData,
    ProduceRequest,
    SaslAuthenticateRequest,
    SaslHandshakeRequest,
    SyncGroupRequest,
    SyncGroupRequestAssignment,
    TopicProduceData,
)
from node.features.kafka.offsets import pieces
from node.features.kafka.wire import Source, codec, read_message
from node.features.topics.batches import Record
from node.features.topics.kafka_batches import RECORD_BYTES_MAX, encode
from node.features.topics.state.offsets import OFFSETS_MAX, LogOffset
from tests.node.features.kafka.test_batches import made, record
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.node_fixture import running

KEYS = {api.request: api for api in APIS.values()}
OLD = {8: 2, 17: 1}  # the oldest versions here: those before lack fields that these tests need


def version_of(api):
    return max(api.first, OLD.get(api.key, 0))


class Client:
    """Sends requests in an old version of the protocol."""

    def __init__(self, stream):
        self.stream = stream

    async def send(self, data):
        await self.stream.send_all(len(data).to_bytes(4, "big") + data)

    async def answer(self):
        """The next answer without its number; None if the connection has ended."""
        with trio.fail_after(20):
            size = int.from_bytes(await self._receive(4), "big")
            return (await self._receive(size))[4:] if size else None

    async def _receive(self, size):
        data = b""
        while len(data) < size and (more := await self.stream.receive_some(size - len(data))):
            data += more
        return data

    def request(self, message):
        api, out = KEYS[type(message)], []
        codec(api.request, version_of(api), False).write(message, out)
        head = api.key.to_bytes(2, "big") + version_of(api).to_bytes(2, "big") + bytes(4) + b"\xff\xff"
        return head + b"".join(out)

    async def ask(self, message):
        await self.send(self.request(message))
        api = KEYS[type(message)]
        return read_message(api.response, version_of(api), False, Source(await self.answer()))

    async def sign_in(self, site):
        """SCRAM-SHA-256 from the other side."""

        async def exchange(message):
            return await self.ask(SaslAuthenticateRequest(message))

        await self.ask(SaslHandshakeRequest("SCRAM-SHA-256"))
        await self.prove(site, exchange)

    async def prove(self, site, exchange):
        bare = f"n={site.username},r=abc"
        first = bytes((await exchange(f"n,,{bare}".encode())).auth_bytes).decode()
        nonce, salt, rounds = (part[2:] for part in first.split(","))
        salted = hashlib.pbkdf2_hmac("sha256", site.key.encode(), b64decode(salt), int(rounds))
        key = hmac.digest(salted, b"Client Key", "sha256")
        last = f"c=biws,r={nonce}"
        said = f"{bare},{first},{last}".encode()
        signature = hmac.digest(hashlib.sha256(key).digest(), said, "sha256")
        proof = b64encode(bytes(a ^ b for a, b in zip(key, signature, strict=True))).decode()
        answer = await exchange(f"{last},p={proof}".encode())
        expected = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), said, "sha256")
        assert bytes(answer.auth_bytes) == b"v=" + b64encode(expected), answer.error_message


@pytest.mark.slow
async def test_bad_input_harms_nobody(tmp_path):
    rng = random.Random(3)
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        await ada.call("POST", "/v1/topics", json={"name": "matches"})
        host, _, port = site.address.rpartition(":")

        async def connect(signed_in=False):
            client = Client(await trio.open_tcp_stream(host, int(port)))
            if signed_in:
                await client.sign_in(site)
            return client

        metadata = MetadataRequest((MetadataRequestTopic("matches"),))
        strange = [
            b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
            b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(600),  # TLS
            b"\x7f\xff\xff\xff" + bytes(100),
            b"\xff\xff\xff\xff" + bytes(100),
            (STRANGER_BYTES_MAX + 1).to_bytes(4, "big") + bytes(100),
            rng.randbytes(1000),
        ]
        for data in strange:
            client = await connect()
            await client.stream.send_all(data)
            assert await client.answer() is None, data
        client = await connect()  # without signing in
        await client.send(client.request(metadata))
        assert await client.answer() is None

        for _ in range(40):
            client = await connect(signed_in=True)
            whole = bytearray(client.request(metadata))
            for _ in range(rng.randrange(1, 4)):
                whole[rng.randrange(len(whole))] = rng.randrange(256)
            await client.send(bytes(whole[: rng.randrange(10, len(whole) + 1)]))
            await client.stream.send_eof()
            while await client.answer() is not None:
                pass

        client = await connect(signed_in=True)
        good = encode([(0, Record(None, b"x"))], 0, 1, 1)
        damaged = [bytearray(good) for _ in range(20)]
        for batch in damaged:
            batch[rng.randrange(16, len(batch))] ^= 1
        for records in (None, b"", rng.randbytes(200), good + good, *damaged):
            data = TopicProduceData("matches", (PartitionProduceData(0, records),))
            answer = await client.ask(ProduceRequest(None, 1, 1000, (data,)))
            assert answer.responses[0].partition_responses[0].error_code == Code.CORRUPT_MESSAGE
        for records, code in (
            (made(record(0), record(1 << 40)), Code.INVALID_RECORD),
            (made(record(0, 1 << 60)), Code.INVALID_TIME),
            (made(record(0), attributes=4), Code.INVALID_RECORD),  # a thread decompresses it
            (made(record(0, value=bytes(RECORD_BYTES_MAX))), Code.MESSAGE_TOO_LARGE),
        ):
            data = TopicProduceData("matches", (PartitionProduceData(0, records),))
            answer = await client.ask(ProduceRequest(None, 1, 1000, (data,)))
            assert answer.responses[0].partition_responses[0].error_code == code
        await refuse_large_groups(client)
        for acks, number, code in ((7, 0, Code.INVALID_REQUIRED_ACKS), (1, 9, Code.UNKNOWN_TOPIC)):
            data = TopicProduceData("matches", (PartitionProduceData(number, good),))
            answer = await client.ask(ProduceRequest(None, acks, 1000, (data,)))
            assert answer.responses[0].partition_responses[0].error_code == code
        data = TopicProduceData("matches", (PartitionProduceData(0, good),))
        answer = await client.ask(ProduceRequest(None, 1, 1000, (data,)))
        assert answer.responses[0].partition_responses[0].base_offset == 0
        twice = TopicProduceData("matches", (PartitionProduceData(0, good),) * 2)
        other = await connect(signed_in=True)
        await other.send(other.request(ProduceRequest(None, 1, 1000, (twice,))))
        assert await other.answer() is None
        await client.stream.send_all((PRODUCE_BYTES_MAX + 1).to_bytes(4, "big") + bytes(20))
        assert await client.answer() is None


async def refuse_large_groups(client):
    """Requests have room for more than a command. Then the client gets an error, and can go on."""

    async def join(group="scores", member="", *protocols):
        request = JoinGroupRequest(group, 10_000, 10_000, member, None, "consumer", protocols)
        return await client.ask(request)

    wishes = JoinGroupRequestProtocol("range", bytes(1_500_000))
    assert (await join("scores", "", wishes)).error_code == Code.INVALID_GROUP
    fits = JoinGroupRequestProtocol("range", b"")
    assert (await join("s" * 30_000, "", fits)).error_code == Code.INVALID_GROUP
    assert (await join("scores", "m" * 30_000, fits)).error_code == Code.INVALID_GROUP
    joined = await join("scores", "", fits)
    assert joined.error_code == Code.NONE
    shares = tuple(SyncGroupRequestAssignment(f"{at}", bytes(60_000)) for at in range(30))
    request = SyncGroupRequest("scores", joined.generation_id, joined.member_id, None, None, None, shares)
    assert (await client.ask(request)).error_code == Code.INVALID_GROUP
    partition = OffsetCommitRequestPartition(0, 1, -1, -1, "")
    for group, member, code in (
        ("scores", "m" * 30_000, Code.UNKNOWN_MEMBER),
        ("s" * 30_000, "", Code.INVALID_GROUP),
    ):
        topic = OffsetCommitRequestTopic("matches", (partition,))
        answer = await client.ask(OffsetCommitRequest(group, -1, member, None, -1, (topic,)))
        assert answer.topics[0].partitions[0].error_code == code


def test_commits_with_long_notes_are_several_commands():
    offsets = [LogOffset(1, at, at, "\U0001f600" * 1000) for at in range(200)]
    offsets += [LogOffset(1, at, at) for at in range(200, 1000)]
    found = list(pieces(offsets))
    assert [one for piece in found for one in piece] == offsets
    assert max(len(piece) for piece in found) == OFFSETS_MAX
    assert max(len(msgspec.msgpack.encode(piece)) for piece in found) < COMMAND_BYTES_MAX // 2
    assert list(pieces([])) == []


@pytest.mark.slow
async def test_a_deleted_key_ends_the_connection(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        host, _, port = site.address.rpartition(":")
        client = Client(await trio.open_tcp_stream(host, int(port)))
        await client.sign_in(site)
        assert (await client.ask(MetadataRequest(()))).brokers
        assert "heliograph_kafka_connections 1.0" in (await node.admin.get("/metrics")).text
        (key,) = (await ada.call("GET", "/v1/api-keys"))["api_keys"]
        await ada.call("DELETE", f"/v1/api-keys/{key['id']}")
        with trio.fail_after(20):
            while True:
                await client.send(client.request(MetadataRequest(())))
                if await client.answer() is None:
                    return
                await trio.sleep(0.1)
