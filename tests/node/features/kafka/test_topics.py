"""The settings with which Kafka's clients create topics."""

import pytest

from cluster.partition.commands import Refused
from cluster.replication.waiters import Overloaded, Stopped
from cluster.routing.footprint import note_command
from node.features.kafka.configs import InvalidConfig, settings_of
from node.features.kafka.errors import EXPECTED, Code, append_code, one_write
from node.features.kafka.messages import CreatableTopic, CreatableTopicConfig
from node.features.topics.state.topics import KEEP_BYTES_MAX, KEEP_MS_MAX
from node.runtime.database import Behind


def settings(name, value):
    return settings_of(CreatableTopic("matches", 1, 1, (), (CreatableTopicConfig(name, value),)))


def test_no_limit_is_the_largest_one():
    for value in ("-1", str(2**63 - 1)):
        assert settings("retention.ms", value).keep_ms == KEEP_MS_MAX
    assert settings("retention.bytes", str(10**19 - 1)).keep_bytes == KEEP_BYTES_MAX
    assert settings("retention.ms", "60000").keep_ms == 60_000


def test_invalid_settings_are_named_in_a_short_error():
    for name, value in (("retention.ms", "--5"), ("retention.bytes", "1" * 20), ("x" * 100_000, None)):
        with pytest.raises(InvalidConfig) as error:
            settings(name, value)
        assert len(str(error.value)) < 300


@pytest.mark.parametrize("error", [Overloaded("busy"), Behind(1), Refused("unavailable", "being created")])
def test_no_code_denies_a_change_that_was_made(error):
    def code(commands):
        with pytest.raises(EXPECTED) as failure, one_write():
            for outcome in commands:
                note_command(outcome)
            raise error
        return append_code(failure.value)

    assert code([]) == code([Refused("conflict", "")]) != Code.REQUEST_TIMED_OUT
    assert code([None]) == code([Stopped()]) == Code.REQUEST_TIMED_OUT
