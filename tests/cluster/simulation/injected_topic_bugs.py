"""Bugs injected into topics and their logs."""

from functools import partial

import msgspec

from cluster.simulation.options import Options
from node.features.topics.batches import Stored, decode
from node.features.topics.batches import encode as encode_batch
from node.features.topics.state.groups import GROUP_MEMBERS, MembershipKey, RenewLease
from node.features.topics.state.logs import AppendBatch, ForgetLog
from node.features.topics.state.offsets import CommitOffsets, put_offset
from node.features.topics.state.queues import (
    DONE,
    UNFINISHED_RECORDS,
    FinishRecords,
    TakeRecords,
    UnfinishedKey,
)
from node.features.topics.state.rows import BATCHES, LOGS, BatchKey, LogKey, log_id
from node.features.topics.state.topics import DeleteTopic, MakeLog
from node.simulation.topic_workload import TopicApplication
from node.social.state_machine import encode
from tests.cluster.simulation.injected_bugs import ReadsWithoutWaiting, inject, injected_into
from tests.cluster.simulation.injected_story_bugs import _Machine, is_a

OPTIONS = Options(nodes=3, seconds=20, settle_seconds=15, partitions=3, clients=10, pause_ms=60)
injected = partial(injected_into, options=OPTIONS, application=TopicApplication)
replace = msgspec.structs.replace


class _Appends(_Machine):
    def execute(self, apply, body):
        if not is_a(body, AppendBatch):
            return self._machine.execute(apply, body)
        return self.append(apply, msgspec.msgpack.decode(body, type=AppendBatch))

    def append(self, apply, command):
        return self._machine.execute(apply, encode(command))


@injected("machine", "records are written once")
class IgnoresTheNumbersOfProducers(_Appends):
    """A batch that is sent again is appended again."""

    def append(self, apply, command):
        return super().append(apply, replace(command, sequence=None))


@injected("machine", "conditional appends")
class AppendsWhateverTheLastRecordIs(_Appends):
    def append(self, apply, command):
        return super().append(apply, replace(command, expected_last=None))


@injected("machine", "dense offsets")
class LeavesGapsBetweenOffsets(_Appends):
    def append(self, apply, command):
        result = super().append(apply, command)
        log = LOGS.get(apply, LogKey(command.log))
        LOGS.put(apply, LogKey(command.log), replace(log, next=log.next + 1))
        return result


@injected("machine", "all see the same records", "no acknowledged record is lost")
class ReplacesTheLastBatch(_Appends):
    """A batch of a single record begins at the offset of the one before it."""

    def append(self, apply, command):
        log = LOGS.get(apply, LogKey(command.log))
        if log is not None and log.next and command.count == 1:
            LOGS.put(apply, LogKey(command.log), replace(log, next=log.next - 1))
        return super().append(apply, command)


@injected("machine", "all see the same records")
class ReversesTheRecordsOfABatch(_Appends):
    def append(self, apply, command):
        records = [record for _, record in decode(Stored(0, command.count, 0, command.format, command.data))]
        return super().append(apply, replace(command, data=encode_batch(records[::-1])))


@injected("machine", "all see the same records", "no acknowledged record is lost")
class EmptiesLogsWhenTheirSettingsChange(_Machine):
    def receive(self, apply, source, body):
        if is_a(body, MakeLog):
            message = msgspec.msgpack.decode(body, type=MakeLog)
            LOGS.delete(apply, LogKey(log_id(message.topic, message.number)))
        self._machine.receive(apply, source, body)


@injected("machine", "no acknowledged record is lost", "dense offsets")
class KeepsOnlyThreeBatches(_Appends):
    """The oldest batches of a log disappear."""

    def append(self, apply, command):
        result = super().append(apply, command)
        rows = [key for key, _ in BATCHES.scan(apply, command.log)]
        for key in rows[:-3]:
            BATCHES.delete(apply, BatchKey(command.log, key.first))
        return result


@injected("machine", "deleted topics leave nothing")
class KeepsTheRecordsOfDeletedTopics(_Machine):
    def continue_work(self, apply, work):
        return None if is_a(work, ForgetLog) else self._machine.continue_work(apply, work)


@injected("machine", "exactly once")
class ForgetsToTellTheOwner(_Machine):
    """The account of a deleted topic still lists it."""

    def execute(self, apply, body):
        if not is_a(body, DeleteTopic):
            return self._machine.execute(apply, body)
        send, sent = apply.send, []
        apply.send = lambda to, message: sent.append((to, message))
        try:
            result = self._machine.execute(apply, body)
        finally:
            apply.send = send
        for to, message in sent[:-1]:
            send(to, message)
        return result


# --- groups and queues ---------------------------------------------------------------------------------
@injected("machine", "records are confirmed once", "no record is skipped")
class AcceptsCommitsOfFormerMembers(_Machine):
    def execute(self, apply, body):
        if not is_a(body, CommitOffsets):
            return self._machine.execute(apply, body)
        command = msgspec.msgpack.decode(body, type=CommitOffsets)
        for offset in command.offsets:
            put_offset(apply, command.group, offset, goes_back=True)
        return msgspec.msgpack.encode(None)


@injected("machine", "one member per partition and epoch")
class MovesPartitionsWithinAnEpoch(_Machine):
    def execute(self, apply, body):
        result = self._machine.execute(apply, body)
        if is_a(body, RenewLease):
            key = MembershipKey(msgspec.msgpack.decode(body, type=RenewLease).group)
            found = GROUP_MEMBERS.get(apply, key)
            GROUP_MEMBERS.put(apply, key, replace(found, shares=(*found.shares[1:], found.shares[0])))
        return result


@injected("machine", "one worker at a time")
class GivesOutHeldRecords(_Machine):
    def execute(self, apply, body):
        if is_a(body, TakeRecords):
            group = msgspec.msgpack.decode(body, type=TakeRecords).group
            for key, record in list(UNFINISHED_RECORDS.scan(apply, group)):
                UNFINISHED_RECORDS.delete(apply, key)
                now = UnfinishedKey(group, min(key.at_ms, apply.now), key.log, key.offset)
                UNFINISHED_RECORDS.put(apply, now, record)
        return self._machine.execute(apply, body)


@injected("machine", "no record is skipped")
class ForgetsRecordsThatFailed(_Machine):
    def execute(self, apply, body):
        if is_a(body, FinishRecords):
            body = encode(replace(msgspec.msgpack.decode(body, type=FinishRecords), result=DONE))
        return self._machine.execute(apply, body)


inject(
    "ShowsReadersOldRecords", ("no acknowledged record is lost",), OPTIONS, TopicApplication,
    service=ReadsWithoutWaiting,
)  # fmt: skip
