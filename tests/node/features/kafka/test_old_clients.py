"""Clients for the first versions of Kafka that had record batches, such as kafka-python 2.0."""

from dataclasses import replace

import pytest
import trio

from node.features.kafka.messages import MetadataRequest, SaslAuthenticateResponse
from tests.node.features.kafka.test_bad_input import Client
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.node_fixture import running


async def test_clients_can_sign_in_without_a_request_for_it(tmp_path):
    """After version 0 of the handshake, the messages of SCRAM have no heads."""
    async with running(tmp_path / "node", *KAFKA) as node:
        _, site = await site_of(node)
        host, _, port = site.address.rpartition(":")

        async def sign_in(site):
            client = Client(await trio.open_tcp_stream(host, int(port)))

            async def exchange(message):
                await client.send(message)
                size = int.from_bytes(await client._receive(4), "big")
                return SaslAuthenticateResponse(auth_bytes=await client._receive(size))

            name = b"SCRAM-SHA-256"
            await client.send(b"\0\x11" + bytes(6) + b"\xff\xff\0" + bytes([len(name)]) + name)
            assert (await client.answer())[:2] == bytes(2)
            await client.prove(site, exchange)
            return client

        client = await sign_in(site)
        assert (await client.ask(MetadataRequest(()))).brokers
        with pytest.raises(AssertionError):
            await sign_in(replace(site, key="hgk_wrong"))
