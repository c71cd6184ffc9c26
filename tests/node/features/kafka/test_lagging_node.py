"""A node that lags, while no leader responds, never says that something does not exist: clients would give
up, or begin anew."""

import pytest
import trio

from node.features.kafka import groups
from node.features.kafka.errors import Code
from node.features.kafka.messages import (
    DeleteTopicsRequest,
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeGroupsRequest,
    FetchPartition,
    FetchRequest,
    FetchTopic,
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsTopic,
    MetadataRequest,
    MetadataRequestTopic,
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetFetchRequest,
    OffsetFetchRequestTopic,
    PartitionProduceData,
    ProduceRequest,
    TopicProduceData,
)
from node.runtime.database import Database
from tests.node.features.kafka.test_bad_input import Client
from tests.node.features.kafka.test_clients import KAFKA, site_of
from tests.node.node_fixture import running


@pytest.mark.slow
async def test_nothing_is_missing_for_a_node_that_lags(tmp_path, monkeypatch):
    async with running(tmp_path / "node", *KAFKA) as node:
        _, site = await site_of(node)
        host, _, port = site.address.rpartition(":")
        client = Client(await trio.open_tcp_stream(host, int(port)))
        await client.sign_in(site)

        async def ask_all():
            """The codes for a topic and a group that this node does not know."""
            metadata = await client.ask(MetadataRequest((MetadataRequestTopic("new"),)))
            batch = TopicProduceData("new", (PartitionProduceData(0, b""),))
            produced = await client.ask(ProduceRequest(None, 1, 1000, (batch,)))
            place = FetchTopic("new", (FetchPartition(0, -1, 0, -1, -1, 1 << 20),))
            fetched = await client.ask(FetchRequest(-1, 10, 1, 1 << 20, 0, 0, -1, (place,)))
            wanted = ListOffsetsTopic("new", (ListOffsetsPartition(0, -1, -1),))
            listed = await client.ask(ListOffsetsRequest(-1, 0, (wanted,)))
            offset = OffsetCommitRequestTopic("new", (OffsetCommitRequestPartition(0, 1, -1, -1, ""),))
            committed = await client.ask(OffsetCommitRequest("scores", -1, "", None, -1, (offset,)))
            deleted = await client.ask(DeleteTopicsRequest((), ("new",), 1000))
            described = await client.ask(DescribeConfigsRequest((DescribeConfigsResource(2, "new", None),)))
            return [
                metadata.topics[0].error_code,
                produced.responses[0].partition_responses[0].error_code,
                fetched.responses[0].partitions[0].error_code,
                listed.topics[0].partitions[0].error_code,
                committed.topics[0].partitions[0].error_code,
                deleted.responses[0].error_code,
                described.results[0].error_code,
            ]

        assert set(await ask_all()) == {Code.UNKNOWN_TOPIC}

        async def catch_up(*_):
            return False

        monkeypatch.setattr(groups, "LEADER_WAIT_S", 0.1)
        monkeypatch.setattr(Database, "catch_up", catch_up)
        assert await ask_all() == [
            Code.LEADER_NOT_AVAILABLE,
            *[Code.NOT_LEADER] * 3,
            Code.NOT_COORDINATOR,
            *[Code.REQUEST_TIMED_OUT] * 2,
        ]
        answer = await client.ask(DescribeGroupsRequest(("scores",)))
        assert answer.groups[0].error_code == Code.NOT_COORDINATOR
        request = OffsetFetchRequest("scores", (OffsetFetchRequestTopic("new", (0,)),))
        assert not (await client.ask(request)).topics
        other = Client(await trio.open_tcp_stream(host, int(port)))
        with pytest.raises(TypeError):  # the connection ends without an answer
            await other.sign_in(type(site)(site.address, "bob", site.key))


async def test_positions_have_no_epoch_that_a_new_leader_would_have_to_confirm(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        await ada.call("POST", "/v1/topics", json={"name": "tides", "partitions": 1})
        await ada.call("POST", "/v1/topics/tides/records", json={"records": [{"value": 1}]})
        host, _, port = site.address.rpartition(":")
        client = Client(await trio.open_tcp_stream(host, int(port)))
        await client.sign_in(site)
        place = FetchTopic("tides", (FetchPartition(0, -1, 0, -1, -1, 1 << 20),))
        fetched = await client.ask(FetchRequest(-1, 10, 1, 1 << 20, 0, 0, -1, (place,)))
        assert bytes(fetched.responses[0].partitions[0].records[12:16]) == b"\xff" * 4


async def test_a_node_that_would_miss_the_end_of_a_key_accepts_no_records(tmp_path, monkeypatch):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        await ada.call("POST", "/v1/topics", json={"name": "tides", "partitions": 1})
        host, _, port = site.address.rpartition(":")
        client = Client(await trio.open_tcp_stream(host, int(port)))
        await client.sign_in(site)
        monkeypatch.setattr(Database, "is_reachable", lambda *_: False)
        batch = TopicProduceData("tides", (PartitionProduceData(0, b"never read"),))
        produced = await client.ask(ProduceRequest(None, 1, 1000, (batch,)))
        assert produced.responses[0].partition_responses[0].error_code == Code.NOT_LEADER
