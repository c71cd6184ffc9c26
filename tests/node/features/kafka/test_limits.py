"""One client or account leaves room for others, and reads only what it may read at that moment."""

import ssl
from dataclasses import replace

import pytest
import trio
import trio.testing

from node.features.kafka.errors import Code
from node.features.kafka.memory import MemoryBudget
from node.features.kafka.messages import (
    CreatableTopic,
    CreateTopicsRequest,
    FetchPartition,
    FetchRequest,
    FetchTopic,
    MetadataRequest,
    MetadataRequestTopic,
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from tests.node.features.kafka.test_bad_input import Client
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.node_fixture import running
from tests.node.server.test_server import make_certificate

SHORT_S = 0.5  # less than a client has to wait here
CONNECTIONS = 8


@pytest.mark.slow
async def test_an_error_before_the_first_request_ends_only_its_connection(tmp_path, monkeypatch):
    async with running(tmp_path / "node", *KAFKA) as node:
        _, site = await site_of(node)
        host, _, port = site.address.rpartition(":")
        monkeypatch.setattr("node.features.kafka.listener.SignIn", None)
        for _ in range(2):
            async with await trio.open_tcp_stream(host, int(port)) as stream:
                assert await stream.receive_some() == b""


@pytest.mark.slow
async def test_one_client_leaves_room_for_others(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.kafka.listener.HANDSHAKE_S", 3600)
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    make_certificate(cert, key)
    tls = f"kafka.tls_cert={cert}", f"kafka.tls_key={key}", f"kafka.connections_max={CONNECTIONS}"
    limits = "limits.sign_in_count=1", "limits.topic_reads_count=20"
    limits += "limits.sign_in_window_s=86400", "limits.topic_reads_window_s=86400"
    async with running(tmp_path / "node", *KAFKA, *tls, *limits) as node:
        _, site = await site_of(node)
        host, _, port = site.address.rpartition(":")

        async def connect():
            context = ssl.create_default_context(cafile=cert)
            tcp = await trio.open_tcp_stream(host, int(port))
            return Client(trio.SSLStream(tcp, context, server_hostname=host, https_compatible=True))

        client = await connect()
        await client.sign_in(site)
        names = MetadataRequest(tuple(MetadataRequestTopic(f"{number}") for number in range(1000)))
        assert len((await client.ask(names)).topics) == 1000
        with trio.move_on_after(SHORT_S) as waiting:  # many names count as several requests
            await client.ask(names)
        assert waiting.cancelled_caught
        await trio.aclose_forcefully(client.stream)

        for _ in range(10):
            client = await connect()
            with pytest.raises(AssertionError, match="wrong username or API key"):
                await client.sign_in(replace(site, key="hgk_wrong"))
            assert await client.answer() is None  # and the connection has ended
        client = await connect()
        with trio.move_on_after(SHORT_S) as waiting:
            await client.sign_in(site)
        assert waiting.cancelled_caught
        await trio.aclose_forcefully(client.stream)

        silent = [await trio.open_tcp_stream(host, int(port)) for _ in range(CONNECTIONS // 2 + 1)]
        with trio.fail_after(30):  # before the time for TLS is over
            assert await silent[-1].receive_some() == b""


@pytest.mark.slow
async def test_rights_are_those_after_waiting(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        _, other = await site_of(node, "bob")
        await ada.call("POST", "/v1/topics", json={"name": "matches", "readers": "members"})
        host, _, port = site.address.rpartition(":")

        async def fetch(site, offset, change):
            """The answer to a request that waits while something changes, and then gets a record."""
            client = Client(await trio.open_tcp_stream(host, int(port)))
            await client.sign_in(site)
            topic = FetchTopic("matches", (FetchPartition(0, -1, offset, -1, -1, 1 << 20),))
            request = FetchRequest(-1, 20_000, 1, 1 << 20, 0, 0, -1, (topic,))
            async with trio.open_nursery() as nursery:

                async def write():
                    await trio.sleep(0.2)  # until the request waits
                    await change()
                    body = {"records": [{"value": "secret"}]}
                    await ada.call("POST", "/v1/topics/matches/records", json=body)

                nursery.start_soon(write)
                await client.send(client.request(request))
                return await client.answer()

        async def nothing():
            pass

        async def close_topic():
            await ada.call("PATCH", "/v1/topics/matches", json={"readers": "owner"})

        async def delete_key():
            (key,) = (await ada.call("GET", "/v1/api-keys"))["api_keys"]
            await ada.call("DELETE", f"/v1/api-keys/{key['id']}")

        assert b"secret" in await fetch(other, 0, nothing)
        answer = await fetch(other, 1, close_topic)
        assert b"secret" not in answer and Code.UNKNOWN_TOPIC.to_bytes(2, "big") in answer
        assert await fetch(site, 2, delete_key) is None


async def test_an_account_has_half_of_the_memory():
    budget = MemoryBudget(100)
    first = await budget.take(30, 1)
    with trio.move_on_after(0) as waiting:
        await budget.take(30, 1)
    assert waiting.cancelled_caught and budget.free == 70
    other = await budget.take(40, 2)
    second = await budget.take(20, 1)
    with trio.move_on_after(0) as waiting:
        await budget.take(20, 3)
    assert waiting.cancelled_caught and budget.free == 10
    async with trio.open_nursery() as nursery:
        nursery.start_soon(budget.take, 50, 3)
        await trio.testing.wait_all_tasks_blocked()
        for held in (first, second, other):
            held.give_back()
    assert budget.free == 50


async def test_nothing_is_written_before_the_texts_are_accepted(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        await ada.call("POST", "/v1/topics", json={"name": "matches"})
        host, _, port = site.address.rpartition(":")
        client = Client(await trio.open_tcp_stream(host, int(port)))
        await client.sign_in(site)
        rules = {"text": "Be kind.", "important": True}
        assert (await node.admin.post("/v1/admin/site/texts/rules", json=rules)).is_success
        data = TopicProduceData("matches", (PartitionProduceData(0, b""),))
        produced = await client.ask(ProduceRequest(None, 1, 1000, (data,)))
        assert produced.responses[0].partition_responses[0].error_code == Code.POLICY_VIOLATION
        creation = CreateTopicsRequest((CreatableTopic("goals", 1, 1, (), ()),), 1000)
        assert (await client.ask(creation)).topics[0].error_code == Code.POLICY_VIOLATION
        version = (await node.http.get("/v1/site")).json()["texts_version"]
        await ada.call("PUT", "/v1/site/accepted", json={"texts_version": version})
        await node.settled()
        assert (await client.ask(creation)).topics[0].error_code == Code.NONE
        await client.stream.aclose()
