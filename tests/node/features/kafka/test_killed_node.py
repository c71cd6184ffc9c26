"""Clients of Kafka go on while a node of the cluster dies that leads partitions and coordinates groups. They
find each record once and in its order."""

import time

import pytest
import trio
from confluent_kafka import ConsumerGroupTopicPartitions, TopicPartition
from confluent_kafka.admin import AdminClient

from storage.ids import partition_of
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.features.kafka.clients import CLIENTS, KCAT, WAIT_S, Site
from tests.node.features.kafka.test_clients import KAFKA, in_thread
from tests.node.features.notifications.test_killed_leader import transfer
from tests.node.node_fixture import running

RECORDS = 300  # of each client
PACE_S = 0.01  # between them


class Writer:
    """Writes numbered records for some seconds, during which the node dies."""

    def __init__(self, name, site):
        self.name, self.site, self.begun = name, site, 0

    def run(self):
        CLIENTS[self.name].write(self.site, "matches", self._records(), idempotent=True)

    def _records(self):
        for number in range(RECORDS):
            self.begun = number
            yield self.name.encode(), str(number).encode()
            time.sleep(PACE_S)


def list_groups(site):
    """The client asks all nodes, and only one of them lists a group."""
    admin = AdminClient(site.librdkafka)
    offset = ConsumerGroupTopicPartitions("archive", [TopicPartition("matches", 0, 0)])
    admin.alter_consumer_group_offsets([offset])["archive"].result(WAIT_S)
    found = admin.list_consumer_groups().result(WAIT_S)
    assert [group.group_id for group in found.valid] == ["archive"]


@pytest.mark.proof
async def test_clients_follow_the_leaders(tmp_path):
    life, started = trio.CancelScope(), []

    async def lead(token):
        with life:
            async with running(tmp_path / "c", *KAFKA, token=token) as node:
                started.append(node)
                await trio.sleep_forever()

    async with running_cluster(tmp_path, "ab", *KAFKA) as (a, b), trio.open_nursery() as nursery:
        nursery.start_soon(lead, await invited(a))
        await a.until(lambda: started)
        await ready(started[0])
        ada = await a.node.sign_up("ada")
        key = (await ada.call("POST", "/v1/api-keys", json={"name": "kafka"}))["key"]
        await ada.call("POST", "/v1/topics", json={"name": "matches", "partitions": 4})
        third = (await started[0].admin.get("/v1/admin/cluster/status")).json()["node_id"]
        await transfer(a.node, partition_of(int(ada.id)), third)  # coordinates her groups
        addresses = ",".join(node.addresses.kafka for node in (a.node, b.node, started[0]))
        site = Site(addresses, "ada", key)
        await in_thread(list_groups, site)
        names = [name for name in CLIENTS if name != "kcat" or KCAT]
        writers = [Writer(name, site) for name in names]
        found = {}

        async def read(name):
            found[name] = await in_thread(CLIENTS[name].read, site, "matches", RECORDS * len(names))

        async with trio.open_nursery() as clients:
            for name in names:
                clients.start_soon(read, name)
            for writer in writers:
                clients.start_soon(in_thread, writer.run)
            await a.until(lambda: all(writer.begun > RECORDS // 3 for writer in writers))
            life.cancel()  # the node ends without a word
        for name, records in found.items():
            for writer in names:
                numbers = [int(value) for key, value in records if key == writer.encode()]
                assert numbers == list(range(RECORDS)), (name, writer)
        nursery.cancel_scope.cancel()
