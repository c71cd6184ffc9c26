"""The messages of Kafka's protocol about the settings of topics (`messages.py` has the others); pure."""

from typing import Annotated

from node.features.kafka.wire import (
    Bool,
    Int8,
    Int16,
    Int32,
    Message,
    NullableString,
    String,
    Versions,
    since,
)


class DescribeConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configuration_keys: tuple[String, ...] | None = None  # None: all


class DescribeConfigsRequest(Message, frozen=True):
    resources: tuple[DescribeConfigsResource, ...]
    include_synonyms: Annotated[Bool, since(1)] = False
    include_documentation: Annotated[Bool, since(3)] = False


class DescribeConfigsSynonym(Message, frozen=True):
    name: String
    value: NullableString
    source: Int8


class DescribeConfigsResourceResult(Message, frozen=True):
    name: String
    value: NullableString
    read_only: Bool = False
    is_default: Annotated[Bool, Versions(0, 0)] = False
    config_source: Annotated[Int8, since(1)] = 1  # a setting of the topic
    is_sensitive: Bool = False
    synonyms: Annotated[tuple[DescribeConfigsSynonym, ...], since(1)] = ()
    config_type: Annotated[Int8, since(3)] = 0
    documentation: Annotated[NullableString, since(3)] = None


class DescribeConfigsResult(Message, frozen=True):
    error_code: Int16
    error_message: NullableString
    resource_type: Int8
    resource_name: String
    configs: tuple[DescribeConfigsResourceResult, ...] = ()


class DescribeConfigsResponse(Message, frozen=True):
    throttle_time_ms: Int32
    results: tuple[DescribeConfigsResult, ...]


class AlterableConfig(Message, frozen=True):
    name: String
    value: NullableString


class AlterConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configs: tuple[AlterableConfig, ...]


class AlterConfigsRequest(Message, frozen=True):
    resources: tuple[AlterConfigsResource, ...]
    validate_only: Bool


class IncrementalConfig(Message, frozen=True):
    name: String
    config_operation: Int8
    value: NullableString


class IncrementalAlterConfigsResource(Message, frozen=True):
    resource_type: Int8
    resource_name: String
    configs: tuple[IncrementalConfig, ...]


class IncrementalAlterConfigsRequest(Message, frozen=True):
    resources: tuple[IncrementalAlterConfigsResource, ...]
    validate_only: Bool


class AlterConfigsResourceResponse(Message, frozen=True):
    error_code: Int16
    error_message: NullableString
    resource_type: Int8
    resource_name: String


class AlterConfigsResponse(Message, frozen=True):
    throttle_time_ms: Int32
    responses: tuple[AlterConfigsResourceResponse, ...]
