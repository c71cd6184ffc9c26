"""The settings of topics under the names that Kafka gives them."""

import re
from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec

from node.features.kafka.calls import Call, KafkaServer, pause_at
from node.features.kafka.errors import EXPECTED, Code, append_code, one_write
from node.features.kafka.messages import (
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
    CreatableTopic,
    DescribeConfigsRequest,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResource,
)
from node.features.topics import actions
from node.features.topics.actions import DEFAULTS
from node.features.topics.state.rows import OWNER, TopicSettings
from node.features.topics.state.topics import KEEP_BYTES_MAX, KEEP_MS_MAX

TOPIC: Final = 2  # the kind of resource that has settings
LONG, LIST = 5, 7  # kinds of settings
SET, RESET = 0, 1  # operations; the others are for lists
SHOWN_MAX: Final = 100  # characters of an invalid setting in its error
_NUMBER: Final = re.compile(r"-?[0-9]{1,19}")  # with up to 64 bits
_DEFAULTS: Final = {
    "cleanup.policy": "delete",
    "retention.ms": str(DEFAULTS["keep_ms"]),
    "retention.bytes": str(DEFAULTS["keep_bytes"]),
}

replace = msgspec.structs.replace


class InvalidConfig(Exception):
    """A setting of a topic that does not exist here, or has no valid value."""


def settings_of(topic: CreatableTopic) -> TopicSettings:
    """Return the settings of a new topic, which only its owner can use. Raises InvalidConfig."""
    settings = TopicSettings(OWNER, OWNER, (), (), DEFAULTS["keep_ms"], DEFAULTS["keep_bytes"], False)
    for config in topic.configs:
        settings = _with(settings, config.name, config.value)
    return settings


def _with(settings: TopicSettings, name: str, value: str | None) -> TopicSettings:
    """Raises InvalidConfig."""
    value = value or ""
    number = int(value) if _NUMBER.fullmatch(value) else None
    if name == "cleanup.policy" and value in ("delete", "compact"):
        return replace(settings, is_compacted=value == "compact")
    if name == "retention.ms" and number is not None:  # -1 stands for no limit
        return replace(settings, keep_ms=KEEP_MS_MAX if number < 0 else min(number, KEEP_MS_MAX))
    if name == "retention.bytes" and number is not None and number >= 0:
        return replace(settings, keep_bytes=min(number, KEEP_BYTES_MAX))
    detail = "want cleanup.policy (delete or compact), retention.ms or retention.bytes"
    raise InvalidConfig(f"{name}={value}"[:SHOWN_MAX] + f": {detail}")


# --- reading -------------------------------------------------------------------------------------------
async def describe_configs(
    server: KafkaServer, call: Call, request: DescribeConfigsRequest
) -> DescribeConfigsResponse:
    """Return the settings of topics. Nodes have none that clients could see."""
    topics = await server.find_all(
        [resource.resource_name for resource in request.resources], call.user, writes=True
    )
    results = []
    for place, requested in enumerate(request.resources):
        await pause_at(place)
        code, configs = Code.NONE, tuple[DescribeConfigsResourceResult, ...]()
        if requested.resource_type == TOPIC and requested.resource_name in topics:
            configs = tuple(_configs(topics[requested.resource_name].settings, requested.configuration_keys))
        elif requested.resource_type == TOPIC:
            code = topics.absence(Code.REQUEST_TIMED_OUT)
        results.append(
            DescribeConfigsResult(code, None, requested.resource_type, requested.resource_name, configs)
        )
    return DescribeConfigsResponse(0, tuple(results))


def _configs(settings: TopicSettings, names: Sequence[str] | None) -> Iterator[DescribeConfigsResourceResult]:
    """Yield the settings with these names, or all without `names`."""
    policy = "compact" if settings.is_compacted else "delete"
    for name, value, kind in (
        ("cleanup.policy", policy, LIST),
        ("retention.ms", str(settings.keep_ms), LONG),
        ("retention.bytes", str(settings.keep_bytes), LONG),
    ):
        if not names or name in names:
            yield DescribeConfigsResourceResult(name, value, config_type=kind)


# --- changing ------------------------------------------------------------------------------------------
async def alter_configs(
    server: KafkaServer, call: Call, request: AlterConfigsRequest
) -> AlterConfigsResponse:
    """Settings that a request does not name get their defaults."""

    def change(settings: TopicSettings, resource: AlterConfigsResource) -> TopicSettings:
        given = {**_DEFAULTS, **{config.name: config.value for config in resource.configs}}
        for name, value in given.items():
            settings = _with(settings, name, value)
        return settings

    return await _alter(server, call, request.resources, change, request.validate_only)


async def incremental_alter_configs(
    server: KafkaServer, call: Call, request: IncrementalAlterConfigsRequest
) -> AlterConfigsResponse:
    def change(settings: TopicSettings, resource: IncrementalAlterConfigsResource) -> TopicSettings:
        for config in resource.configs:
            if config.config_operation not in (SET, RESET):
                raise InvalidConfig(f"{config.name[:SHOWN_MAX]}: this setting can only be replaced")
            value = config.value if config.config_operation == SET else _DEFAULTS.get(config.name)
            settings = _with(settings, config.name, value)
        return settings

    return await _alter(server, call, request.resources, change, request.validate_only)


async def _alter[R: (AlterConfigsResource, IncrementalAlterConfigsResource)](
    server: KafkaServer,
    call: Call,
    resources: Sequence[R],
    change: Callable[[TopicSettings, R], TopicSettings],
    validate_only: bool,
) -> AlterConfigsResponse:
    topics = await server.find_all([resource.resource_name for resource in resources], call.user, writes=True)
    results = []
    for target in resources:
        await server.pace("writes", f"user:{call.user}")
        code, detail, topic = Code.NONE, None, topics.get(target.resource_name)
        if target.resource_type != TOPIC:
            code, detail = Code.INVALID_REQUEST, "only topics have settings that clients can change"
        elif topic is None:
            code = topics.absence(Code.REQUEST_TIMED_OUT)
        else:
            try:
                settings = change(topic.settings, target)
                if not validate_only:
                    with one_write():
                        await actions.change_topic(server.caller(call), topic, topic.description, settings)
            except InvalidConfig as error:
                code, detail = Code.INVALID_CONFIG, str(error)
            except EXPECTED as error:
                code, detail = append_code(error), str(error)
        results.append(AlterConfigsResourceResponse(code, detail, target.resource_type, target.resource_name))
    return AlterConfigsResponse(0, tuple(results))
