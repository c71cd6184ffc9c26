"""What a receiver gets for a record of a topic. Pure."""

from base64 import b64encode
from typing import Final

import msgspec
from blake3 import blake3

from node.features.topics.batches import Record
from node.social.people import rfc3339
from node.social.webhook_rows import Webhook

TYPE: Final = "type"  # the header of a record that names its type
NO_TYPE: Final = "record"
_KEY_BYTES: Final = 8


class Body(msgspec.Struct, frozen=True, omit_defaults=True):
    """The JSON that is sent. The first three fields are those of Standard Webhooks."""

    type: str
    timestamp: str  # when it happened
    data: msgspec.Raw | None  # the value of the record, if it is JSON
    topic: str
    key: str | None = None
    headers: dict[str, str] | None = None  # without the type
    data_base64: str | None = None  # other values


def type_of(record: Record) -> str:
    header = dict(record.headers).get(TYPE)
    return header.decode("utf-8", "replace") if header else NO_TYPE


def key_of(record: Record) -> str:
    return record.key.decode("utf-8", "replace") if record.key is not None else ""


def is_wanted(webhook: Webhook, record: Record) -> bool:
    if webhook.types and type_of(record) not in webhook.types:
        return False
    return not webhook.keys or key_of(record) in webhook.keys


def order_of(record: Record) -> int:
    """Records of a partition with the same number stay in order: those with the same key, and those without
    one."""
    return int.from_bytes(blake3(record.key or b"").digest(_KEY_BYTES), "big")


def message_id(key: bytes, hook: int, topic: int, log: int, offset: int) -> str:
    """Return the id of a message, the same for each attempt. Nobody can tell the offset from it."""
    return "msg_" + blake3(b"%d/%d/%d/%d" % (hook, topic, log, offset), key=key).hexdigest(12)


def body_of(topic: str, record: Record, appended_ms: int) -> bytes:
    headers = {name: value.decode("utf-8", "replace") for name, value in record.headers if name != TYPE}
    value = record.value
    is_json = value is None or _is_json(value)
    return msgspec.json.encode(
        Body(
            type=type_of(record),
            timestamp=rfc3339(record.at_ms or appended_ms),
            data=msgspec.Raw(value) if value is not None and is_json else None,
            topic=topic,
            key=key_of(record) if record.key is not None else None,
            headers=headers or None,
            data_base64=b64encode(value).decode() if value is not None and not is_json else None,
        )
    )


def _is_json(value: bytes) -> bool:
    try:
        msgspec.json.decode(value)
    except (msgspec.DecodeError, RecursionError):
        return False
    return True
