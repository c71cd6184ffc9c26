"""Real clients of Kafka against a real node."""

import subprocess
import time
from functools import partial

import pytest
import trio
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    OffsetSpec,
)

from tests.node.features.kafka.clients import CLIENTS, KCAT, WAIT_S, Confluent, Site
from tests.node.node_fixture import running
from tests.node.server.test_server import make_certificate

KAFKA = ("kafka.enabled=true", "kafka.port=0")
COMPRESSIONS = ("none", "gzip", "snappy", "lz4", "zstd")
LACKING = {"kafka-python": ("snappy", "lz4", "zstd")}  # which need libraries that are not installed
needs_kcat = pytest.mark.skipif(not KCAT, reason="kcat is not installed; `make proofs` installs it")


async def in_thread(function, *arguments, **named):
    with trio.fail_after(3 * WAIT_S):
        return await trio.to_thread.run_sync(partial(function, *arguments, **named), abandon_on_cancel=True)


async def site_of(node, name="ada", **more):
    user = await node.sign_up(name)
    made = await user.call("POST", "/v1/api-keys", json={"name": "kafka"})
    return user, Site(node.addresses.kafka, name, made["key"], **more)


async def write_and_read(name, user, site):
    """Write in every compression, with all kinds of acknowledgement. The API reads and writes the same."""
    client = CLIENTS[name]
    await user.call("POST", "/v1/topics", json={"name": name, "partitions": 2})
    written = []
    for place, compression in enumerate(COMPRESSIONS):
        if compression not in LACKING.get(name, ()):
            records = [(f"{compression}-{i}".encode(), b"x" * 200) for i in range(20)]
            acks = ("all", "1", "0", "all", "1")[place]
            await in_thread(client.write, site, name, records, compression=compression, acks=acks)
            written += records
    await in_thread(client.write, site, name, [(b"once", b"x")], idempotent=True)
    written.append((b"once", b"x"))
    body = {"records": [{"key": "api", "value": {"goals": 1}}]}
    await user.call("POST", f"/v1/topics/{name}/records", json=body)
    found = await in_thread(client.read, site, name, len(written) + 1)
    assert sorted(found) == sorted([*written, (b"api", b'{"goals":1}')]), name
    keys, place = [], "first"
    while len(keys) < len(found):
        page = await user.call("GET", f"/v1/topics/{name}/records", params={"from": place, "limit": 1000})
        keys += [one["key"].encode() for one in page["records"]]
        place = page["next"]
    assert sorted(keys) == sorted(key for key, _ in found), name


@pytest.mark.parametrize(
    "names", [set(CLIENTS) - {"kcat"}, pytest.param({"kcat"}, marks=[pytest.mark.proof, needs_kcat])]
)
async def test_clients_write_and_read_over_tls(tmp_path, names):
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    make_certificate(cert, key)
    tls = f"kafka.tls_cert={cert}", f"kafka.tls_key={key}"
    async with running(tmp_path / "node", *KAFKA, *tls) as node:
        ada, site = await site_of(node, protocol="SASL_SSL", ca=str(cert))
        async with trio.open_nursery() as nursery:
            for name in names:
                nursery.start_soon(write_and_read, name, ada, site)


@pytest.mark.slow
async def test_groups_and_tools(tmp_path):
    async with running(tmp_path / "node", *KAFKA) as node:
        ada, site = await site_of(node)
        await in_thread(manage_topics, site)
        await in_thread(find_offsets, site)
        await in_thread(refuse_transactions, site)
        await in_thread(share_partitions, site)
        await in_thread(keep_names, site)
        await in_thread(keep_order, site)
        page = await ada.call("GET", "/v1/topics/ordered/records", params={"from": "first", "limit": 1000})
        assert [one["value"] for one in page["records"]] == list(range(1000))
        await in_thread(reject_wrong_key, site)


def manage_topics(site):
    admin = AdminClient(site.librdkafka)
    made = admin.create_topics(
        [NewTopic("matches", 4, config={"retention.ms": "60000"}), NewTopic("ordered", 1)]
    )
    for done in made.values():
        done.result(WAIT_S)
    found = admin.list_topics(timeout=WAIT_S).topics
    assert {name: len(topic.partitions) for name, topic in found.items()} == {"matches": 4, "ordered": 1}
    for topic in (NewTopic("matches", 1), NewTopic("no/name", 1), NewTopic("x", 1, config={"a": "b"})):
        with pytest.raises(KafkaException):
            next(iter(admin.create_topics([topic]).values())).result(WAIT_S)
    admin.create_topics([NewTopic("short", 1)])["short"].result(WAIT_S)
    change_settings(admin)
    admin.delete_topics(["short"])["short"].result(WAIT_S)
    assert "short" not in admin.list_topics(timeout=WAIT_S).topics


def change_settings(admin):
    def settings(**wanted):
        """Change some, and return all."""
        changed = ConfigResource(ConfigResource.Type.TOPIC, "short")
        for name, value in wanted.items():
            entry = ConfigEntry(name.replace("_", "."), value, incremental_operation=AlterConfigOpType.SET)
            changed.add_incremental_config(entry)
        if wanted:
            next(iter(admin.incremental_alter_configs([changed]).values())).result(WAIT_S)
        described = admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, "short")])
        found = next(iter(described.values())).result(WAIT_S)
        return {name: entry.value for name, entry in found.items()}

    before = settings()
    after = {**before, "retention.ms": "60000", "cleanup.policy": "compact"}
    assert settings(retention_ms="60000", cleanup_policy="compact") == after
    for name, value in (("retention.ms", "soon"), ("min.insync.replicas", "2")):
        with pytest.raises(KafkaException, match="want cleanup"):
            settings(**{name: value})
    old = ConfigResource(ConfigResource.Type.TOPIC, "short", {"cleanup.policy": "compact"})
    with pytest.deprecated_call():
        next(iter(admin.alter_configs([old]).values())).result(WAIT_S)
    assert settings() == {**before, "cleanup.policy": "compact"}  # the others have their defaults again


def find_offsets(site):
    Confluent.write(site, "matches", [(b"a", b"1")] * 5)
    time.sleep(0.01)
    between = int(time.time() * 1000)
    Confluent.write(site, "matches", [(b"a", b"2")] * 3)
    admin = AdminClient(site.librdkafka)
    partition = next(
        one for one in range(4) if _offset(admin, one, OffsetSpec.latest()) > 0
    )  # that of the key
    found = [
        _offset(admin, partition, spec)
        for spec in (OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.for_timestamp(between))
    ]
    assert found == [0, 8, 5]


def _offset(admin, partition, spec):
    wanted = admin.list_offsets({TopicPartition("matches", partition): spec})
    return next(iter(wanted.values())).result(WAIT_S).offset


def keep_names(site):
    """A member that starts again takes its old place at once, although it has not left the group. It also
    takes that of a client that still runs, which then ends."""
    settings = {**site.librdkafka, "group.id": "named", "group.instance.id": "scoreboard"}
    consumers = [Consumer({**settings, "session.timeout.ms": 5000 * WAIT_S}) for _ in range(3)]
    try:
        for number, consumer in enumerate(consumers):
            consumer.subscribe(["matches"])
            _until(consumer, lambda one=consumer: len(one.assignment()) == 4)
            if number == 0:
                consumer.close()
        polls = (consumers[1].poll(0.1) for _ in range(10 * WAIT_S))
        assert any(found and found.error() and found.error().name() == "_FATAL" for found in polls)
    finally:
        for consumer in consumers[1:]:
            consumer.close()


def refuse_transactions(site):
    producer = Producer({**site.librdkafka, "transactional.id": "t"})
    with pytest.raises(KafkaException, match="Transactional Id"):
        producer.init_transactions(WAIT_S)


def share_partitions(site):
    """A member that is killed loses its partitions after its session, and the commits of the others stay."""
    settings = {"session.timeout.ms": 2000, "heartbeat.interval.ms": 300, "auto.offset.reset": "earliest"}
    options = [part for pair in site.librdkafka.items() for part in ("-X", "=".join(pair))]
    options += [part for name, value in settings.items() for part in ("-X", f"{name}={value}")]
    other = subprocess.Popen(
        [KCAT, *options, "-G", "shared", "matches"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    consumer = Consumer(
        {**site.librdkafka, **settings, "group.id": "shared", "partition.assignment.strategy": "range"}
    )
    try:
        consumer.subscribe(["matches"])
        _until(consumer, lambda: len(consumer.assignment()) == 2)
        other.kill()
        _until(consumer, lambda: len(consumer.assignment()) == 4)
        admin = AdminClient(site.librdkafka)
        group = admin.describe_consumer_groups(["shared"])["shared"].result(WAIT_S)
        assert (group.state.name, len(group.members)) == ("STABLE", 1)
        consumer.commit(offsets=[TopicPartition("matches", 0, 2)], asynchronous=False)
    finally:
        other.kill()
        other.wait()
        consumer.close()
    again = Consumer({**site.librdkafka, "group.id": "shared"})
    assert again.committed([TopicPartition("matches", 0)], WAIT_S)[0].offset == 2
    again.close()
    admin.delete_consumer_groups(["shared"])["shared"].result(WAIT_S)


def _until(consumer, condition):
    deadline = time.monotonic() + 2 * WAIT_S
    while not condition():
        assert time.monotonic() < deadline
        consumer.poll(0.1)


def keep_order(site):
    """Each record is a request of its own, and many are under way."""
    records = [(None, str(number).encode()) for number in range(1000)]
    Confluent.write(site, "ordered", records, **{"linger.ms": 0, "batch.num.messages": 1})


def reject_wrong_key(site):
    errors = []
    wrong = {**site.librdkafka, "sasl.password": "hgk_wrong", "error_cb": errors.append}
    with pytest.raises(KafkaException):
        AdminClient(wrong).list_topics(timeout=1)
