"""Four clients of Kafka with the same functions, which run in a thread:

    client.write(site, "matches", [(b"key", b"value")], compression="zstd", acks="all")
    client.write(site, "matches", records, idempotent=True)  # each once and in order, whatever fails
    client.read(site, "matches", 1)  # [(b"key", b"value")], as a member of a group

Each raises an error if something was not acknowledged or did not arrive.
"""

import asyncio
import logging
import shutil
import ssl
import subprocess
import uuid
from dataclasses import dataclass

WAIT_S = 40  # for clients on a busy machine
KCAT = shutil.which("kcat")


@dataclass(frozen=True)
class Site:
    """Where clients connect, and how they sign in."""

    address: str
    username: str
    key: str
    protocol: str = "SASL_PLAINTEXT"
    mechanism: str = "SCRAM-SHA-256"
    ca: str = ""

    @property
    def librdkafka(self):
        settings = {
            "bootstrap.servers": self.address,
            "security.protocol": self.protocol,
            "sasl.mechanism": self.mechanism,
            "sasl.username": self.username,
            "sasl.password": self.key,
        }
        return settings | ({"ssl.ca.location": self.ca} if self.ca else {})

    @property
    def python(self):
        return {
            "bootstrap_servers": self.address,
            "security_protocol": self.protocol,
            "sasl_mechanism": self.mechanism,
            "sasl_plain_username": self.username,
            "sasl_plain_password": self.key,
            "ssl_context": ssl.create_default_context(cafile=self.ca) if self.ca else None,
        }


def new_group():
    return f"group-{uuid.uuid4()}"


class Confluent:
    @staticmethod
    def write(site, topic, records, compression="none", acks="all", idempotent=False, **more):
        from confluent_kafka import Producer

        problems = []
        settings = {"compression.type": compression, "acks": acks, "enable.idempotence": idempotent}
        producer = Producer({**site.librdkafka, **settings, **more})
        for key, value in records:
            producer.produce(
                topic, value, key, on_delivery=lambda error, _: problems.append(error) if error else None
            )
        assert producer.flush(WAIT_S) == 0 and not problems, problems

    @staticmethod
    def read(site, topic, count, group=""):
        from confluent_kafka import Consumer

        consumer = Consumer(
            {**site.librdkafka, "group.id": group or new_group(), "auto.offset.reset": "earliest"}
        )
        consumer.subscribe([topic])
        found = []
        for _ in range(WAIT_S * 10):
            for record in consumer.consume(count, 0.1):
                assert not record.error(), record.error()
                found.append((record.key(), record.value()))
            if len(found) >= count:
                break
        consumer.close()
        return found


class KafkaPython:
    @staticmethod
    def write(site, topic, records, compression="none", acks="all", idempotent=False):
        from kafka import KafkaProducer

        acks = acks if acks == "all" else int(acks)
        compression = None if compression == "none" else compression
        producer = KafkaProducer(
            **site.python, compression_type=compression, acks=acks, enable_idempotence=idempotent
        )
        sent = [producer.send(topic, value, key) for key, value in records]
        producer.flush(WAIT_S)
        for one in sent:
            one.get(WAIT_S)
        producer.close()

    @staticmethod
    def read(site, topic, count, group=""):
        from kafka import KafkaConsumer

        consumer = KafkaConsumer(
            topic, **site.python, group_id=group or new_group(), auto_offset_reset="earliest",
            consumer_timeout_ms=WAIT_S * 1000,
        )  # fmt: skip
        found = []
        for record in consumer:
            found.append((record.key, record.value))
            if len(found) >= count:
                break
        consumer.close()
        return found


class Aiokafka:
    @staticmethod
    def write(site, topic, records, compression="none", acks="all", idempotent=False):
        from aiokafka import AIOKafkaProducer

        async def write():
            producer = AIOKafkaProducer(
                **site.python,
                compression_type=None if compression == "none" else compression,
                acks=acks if acks == "all" else int(acks),
                enable_idempotence=idempotent,
            )
            async with producer:
                sent = [await producer.send(topic, value, key) for key, value in records]
                await producer.flush()
                await asyncio.gather(*sent)

        asyncio.run(asyncio.wait_for(write(), WAIT_S))

    @staticmethod
    def read(site, topic, count, group=""):
        from aiokafka import AIOKafkaConsumer

        async def read():
            consumer = AIOKafkaConsumer(
                topic, **site.python, group_id=group or new_group(), auto_offset_reset="earliest"
            )
            found = []
            async with consumer:
                async for record in consumer:
                    found.append((record.key, record.value))
                    if len(found) >= count:
                        break
                await consumer.commit()  # finds a coordinator, without which closing would never end
            return found

        return asyncio.run(asyncio.wait_for(read(), WAIT_S))


class Kcat:
    @staticmethod
    def _run(site, *arguments, stdin=b""):
        settings = [part for pair in site.librdkafka.items() for part in ("-X", "=".join(pair))]
        done = subprocess.run(
            [KCAT, *settings, *arguments], input=stdin, capture_output=True, timeout=WAIT_S, check=False
        )
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout

    @classmethod
    def write(cls, site, topic, records, compression="none", acks="all", idempotent=False):
        lines = b"".join(key + b"\t" + value + b"\n" for key, value in records)
        acks = "-1" if acks == "all" else acks
        options = (
            "-z",
            compression,
            "-X",
            f"acks={acks}",
            "-X",
            f"enable.idempotence={str(idempotent).lower()}",
        )
        cls._run(site, "-P", "-t", topic, "-K", "\t", *options, stdin=lines)

    @classmethod
    def read(cls, site, topic, count, group=""):
        """Members of groups print the partitions that they get to stderr."""
        options = ("-X", "auto.offset.reset=earliest", "-c", str(count), "-f", "%k\t%s\n")
        out = cls._run(site, *options, "-G", group or new_group(), topic)
        return [tuple(line.split(b"\t", 1)) for line in out.splitlines()]


for name in ("kafka", "aiokafka"):
    logging.getLogger(name).setLevel(logging.ERROR)
CLIENTS = {"confluent": Confluent, "kafka-python": KafkaPython, "aiokafka": Aiokafka, "kcat": Kcat}
