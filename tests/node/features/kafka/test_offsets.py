"""Requests for the offsets of several groups, which new clients send."""

import pytest
import trio

from node.features.kafka import offsets
from node.features.kafka.calls import Call
from node.features.kafka.errors import Code
from node.features.kafka.messages import OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseGroup
from node.features.kafka.wire import Malformed


def request(*names):
    return OffsetFetchRequest("", (), tuple(OffsetFetchRequestGroup(name, None) for name in names))


async def test_one_request_has_limits(monkeypatch):
    codes = {"b": Code.NOT_COORDINATOR}

    async def fetch(_, __, one):
        await trio.sleep(0)
        return OffsetFetchResponseGroup(one.group_id, (), codes.get(one.group_id, Code.NONE))

    monkeypatch.setattr(offsets, "_fetch", fetch)
    call = Call(1, 8, "", "")
    with pytest.raises(Malformed):
        await offsets.offset_fetch(None, call, request("a", "a"))
    found = await offsets.offset_fetch(None, call, request("a", "b", "c"))
    assert [one.error_code for one in found.groups] == [Code.NONE, *[Code.NOT_COORDINATOR] * 2]
    monkeypatch.setattr(offsets, "FETCHED_BYTES_MAX", 0)
    found = await offsets.offset_fetch(None, call, request("a"))
    assert found.groups[0].error_code == Code.MESSAGE_TOO_LARGE
