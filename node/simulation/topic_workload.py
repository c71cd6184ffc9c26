"""Simulated writers and readers of topics, on the real state machine.

Writers append batches in each of the ways that the API and Kafka's clients have: sent once, sent again until
there is a response, numbered by the producer, or only after a certain record. Readers follow partitions on
any node. Topics are created, changed and deleted meanwhile. `topic_ledger.py` checks what they see.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial
from random import Random
from typing import Any, Final

import msgspec
from blake3 import blake3

from cluster.partition.commands import Accepted
from cluster.simulation.history import Violation
from cluster.simulation.traffic import Client, Read, Step, Write
from node.features.accounts.commands import SignedUp, SignUp
from node.features.topics import batches
from node.features.topics.batches import PACKED, Record, Stored
from node.features.topics.keyed import log_of
from node.features.topics.log_reads import read_batches
from node.features.topics.state import logs, topics
from node.features.topics.state.groups import Joined
from node.features.topics.state.rows import LOGS, MEMBERS, LogKey, TopicSettings
from node.simulation.generator_client import UNSETTLED, GeneratorClient, Life, retry_scope
from node.simulation.group_traffic import consume, sweep, work
from node.simulation.topic_ledger import CONDITION, LOST, ONCE, KnownTopic, TopicLedger
from node.simulation.workload import SocialApplication
from node.social.state_machine import encode
from storage.ids import compose, partition_of
from storage.rows import Reader

NAMES: Final = 4  # of topics; few, so that everybody uses the same ones
LOGS_MAX: Final = 3  # of a topic
KEYS: Final = 6
RECORDS_MAX: Final = 4  # in a batch
PAGE_BYTES: Final = 100  # of a reader, so that most reads stop in the middle of a log
PAGES_MAX: Final = 4  # that a reader gets in a row
TOPICS_MAX: Final = 1000  # of an account; no limit here
EPOCH_ENDS: Final = 0.1  # share of the batches before which a producer starts anew
RESPONSES_LOST: Final = 0.2  # share of the batches that producers send again although they were appended
IN_GROUPS: Final = 0.4  # share of what clients do as members of groups, and as workers
KEEP_MS: Final = 365 * 24 * 60 * topics.MINUTE_MS

Sending = Generator[Step, Any, Any]

_decode_user = msgspec.msgpack.Decoder(SignedUp).decode
_decode_id = msgspec.msgpack.Decoder(int).decode
_decode_appended = msgspec.msgpack.Decoder(logs.Appended).decode


class TopicApplication(SocialApplication):
    def traffic(self, random: Random, partitions: int, clients: int) -> TopicTraffic:  # type: ignore[override]
        return TopicTraffic(random, partitions, clients)


class TopicTraffic:
    """`cluster.simulation.traffic.Traffic`."""

    def __init__(self, random: Random, partitions: int, clients: int) -> None:
        self.random = random
        self.partitions = partitions
        self.ledger = TopicLedger()
        self.clients: Sequence[Client] = [self._client(number) for number in range(clients)]

    def _client(self, number: int) -> Client:
        return GeneratorClient(lambda client: TopicLife(self, number, client).live())

    def wrong(self, rows: Reader, partitions: int) -> Iterator[tuple[str, str]]:
        return self.ledger.check(rows)


class _Producer:
    """The numbers of a client's batches for one log."""

    def __init__(self) -> None:
        self.epoch = self.next = 0


class TopicLife:
    def __init__(self, traffic: TopicTraffic, number: int, client: GeneratorClient) -> None:
        self._traffic = traffic
        self.random = traffic.random
        self.ledger = traffic.ledger
        self.client = client
        self.number = number
        self._user = 0
        self._records = 0
        self._offsets: dict[int, int] = {}  # log: where this reader continues
        self._producers: dict[int, _Producer] = {}
        self.members: dict[int, Joined] = {}  # topic: as which this client reads it in a group

    def live(self) -> Life:
        yield from self._sign_up()
        kinds = (*(self._append,) * 8, *(self._read,) * 5, self._create, self._change, self._delete)
        in_groups = (consume, consume, consume, work, work, sweep)
        while True:
            topic = self._topic()
            if topic is not None and self.random.random() < IN_GROUPS:
                yield from self.random.choice(in_groups)(self, topic)
            else:
                yield from self.random.choice(kinds)()

    def write(
        self,
        name: str,
        partition: int,
        command: msgspec.Struct,
        note: Callable[[bytes], None] | None = None,
    ) -> Write:
        """Return a command that is repeated until there is a response. `note` gets its result at once: after
        the end of the history, this client does not continue."""
        if note is not None:
            self.client.note = lambda outcome: isinstance(outcome, Accepted) and note(outcome.result)
        return Write(partition, encode(command), retry_scope(self._user, partition), name)

    def _sign_up(self) -> Life:
        home = self.number % self._traffic.partitions
        name = f"user{self.number}"
        scope = compose(self.number + 1, home, 0)
        outcome = yield Write(home, encode(SignUp(name, name, "hash", b"", 0)), scope, "sign up")
        self._user = _decode_user(outcome.result).user

    # --- topics --------------------------------------------------------------------------------------------
    def _topic(self) -> KnownTopic | None:
        known = [topic for topic in self.ledger.topics.values() if not topic.is_deleted]
        return self.random.choice(known) if known else None

    def _create(self) -> Life:
        number = self.random.randrange(NAMES)
        name = f"topic{number}"
        home = blake3(name.encode()).digest()[0] % self._traffic.partitions
        count = min(LOGS_MAX, self._traffic.partitions - home)  # logs are in successive partitions
        command = topics.CreateTopic(self._user, name, "", count, _settings(0), TOPICS_MAX)
        outcome = yield Write(home, encode(command), retry_scope(self._user, home), f"create {name}")
        if isinstance(outcome, Accepted):
            topic = _decode_id(outcome.result)
            self.ledger.topics[topic] = KnownTopic(topic, name, self._user, count)

    def _change(self) -> Life:
        topic = self._topic()
        if topic is not None:
            settings = _settings(self.random.randrange(topics.MINUTE_MS))
            command = topics.ChangeTopic(topic.owner, topic.topic, "", settings)
            yield Write(partition_of(topic.topic), encode(command), 0, f"change {topic.name}")

    def _delete(self) -> Life:
        topic = self._topic()
        if topic is None or self.random.random() < 0.7:
            return
        topic.is_ending = True
        home = partition_of(topic.topic)
        command = topics.DeleteTopic(topic.owner, topic.topic)
        outcome = yield Write(home, encode(command), retry_scope(self._user, home), f"delete {topic.name}")
        topic.is_deleted |= isinstance(outcome, Accepted)

    # --- writing -------------------------------------------------------------------------------------------
    def _append(self) -> Life:
        topic = self._topic()
        if topic is None:
            yield from self._create()
            return
        number = log_of(self._key(), topic.logs)
        records = list(self._new_records(topic, number))
        command = logs.AppendBatch(
            topic.log(number), self._user, len(records), PACKED, batches.encode(records)
        )
        way = self.random.choice((self._once, self._again, self._numbered, self._after_the_last))
        yield from way(command, records)

    def _key(self) -> bytes:
        return b"key%d" % self.random.randrange(KEYS)

    def _new_records(self, topic: KnownTopic, number: int) -> Iterator[Record]:
        keys = [key for key in (b"key%d" % n for n in range(KEYS)) if log_of(key, topic.logs) == number]
        for _ in range(self.random.randint(1, RECORDS_MAX)):
            self._records += 1
            yield Record(self.random.choice(keys), b"%d-%d" % (self.number, self._records))

    def _send(self, command: logs.AppendBatch, records: list[Record], *, retried: bool) -> Sending:
        """Returns the offset of the first record, None if the batch was refused, or UNSETTLED."""
        home = partition_of(command.log)
        scope = retry_scope(self._user, home) if retried else 0
        first: Any = None

        def note(outcome: Any) -> None:  # at once: others may see the records before this client continues
            nonlocal first
            if outcome is UNSETTLED:
                first = UNSETTLED
                self.ledger.unsettled(records)
            elif isinstance(outcome, Accepted):
                first = _decode_appended(outcome.result).first
                self.ledger.appended(command.log, first, records)
            else:
                self.ledger.refused(records)

        self.client.note = note
        yield Write(home, encode(command), scope, f"append to {command.log}")
        return first

    def _once(self, command: logs.AppendBatch, records: list[Record]) -> Life:
        yield from self._send(command, records, retried=False)

    def _again(self, command: logs.AppendBatch, records: list[Record]) -> Life:
        yield from self._send(command, records, retried=True)

    def _numbered(self, command: logs.AppendBatch, records: list[Record]) -> Life:
        """Send the batch as Kafka's producers do: with the same number until there is a response."""
        producer = self._producers.setdefault(command.log, _Producer())
        if self.random.random() < EPOCH_ENDS:
            producer.epoch, producer.next = producer.epoch + 1, 0
        sequence = logs.Sequence(self.number + 1, producer.epoch, producer.next)
        numbered = msgspec.structs.replace(command, sequence=sequence)
        first, existed = UNSETTLED, not self._is_ending(command.log)
        while first is UNSETTLED:
            first = yield from self._send(numbered, records, retried=False)
        if first is not None:
            producer.next += len(records)
            if self.random.random() < RESPONSES_LOST:
                yield from self._send(numbered, records, retried=False)
        elif existed and not self._is_ending(command.log):  # otherwise, it may have been made meanwhile
            raise Violation(ONCE, f"log {command.log} refuses {sequence}")

    def _is_ending(self, log: int) -> bool:
        """Return whether the log may be deleted, or not yet created."""
        return log not in self.ledger.ends or any(
            topic.is_ending and log in map(topic.log, range(topic.logs))
            for topic in self.ledger.topics.values()
        )

    def _after_the_last(self, command: logs.AppendBatch, records: list[Record]) -> Life:
        last = self.ledger.ends.get(command.log, 0) - 1
        conditional = msgspec.structs.replace(command, expected_last=last)
        first = yield from self._send(conditional, records, retried=True)
        if first is not None and first != last + 1:
            raise Violation(CONDITION, f"log {command.log}: {records} are at {first}, not after {last}")

    # --- reading -------------------------------------------------------------------------------------------
    def read_page(self, log: int, offset: int) -> Sending:
        """Read some records from `offset` on. Returns where to continue."""
        known_end = self.ledger.ends.get(log, 0)
        page = yield Read(partition_of(log), partial(_page, log, offset), f"read {log}")
        if page is None:
            return offset  # deleted, or not yet created
        end, records = page
        if end < known_end:
            raise Violation(LOST, f"log {log} ends at {end}, and had records up to {known_end}")
        return self.ledger.seen(log, offset, records)

    def _read(self) -> Life:
        """Continue with a partition, or replay it from the beginning."""
        topic = self._topic()
        if topic is None:
            return
        log = topic.log(self.random.randrange(topic.logs))
        if self.random.random() < 0.1:
            self._offsets[log] = 0
        for _ in range(PAGES_MAX):
            offset = self._offsets.get(log, 0)
            self._offsets[log] = yield from self.read_page(log, offset)
            if self._offsets[log] == offset:
                return


def _settings(more_ms: int) -> TopicSettings:
    return TopicSettings(MEMBERS, MEMBERS, (), (), KEEP_MS + more_ms, 1 << 30, False)


def _page(log: int, offset: int, rows: Reader) -> tuple[int, list[Stored]] | None:
    known = LOGS.get(rows, LogKey(log))
    if known is None:
        return None
    return known.next, read_batches(rows, log, offset, PAGE_BYTES, batches.stored_bytes).batches
