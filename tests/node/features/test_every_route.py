"""Sends every route what is most likely to hurt: no session, nothing, and its largest lists and texts.

No request may cause a server error, and none may keep the event loop busy for long. Work is counted in calls
of functions between two turns of the loop, so the result does not depend on the machine.
"""

import json
import re
import sys
from functools import cache

import msgspec.inspect as types
import pytest
import trio

from node.http.request_checks import WEB
from node.http.routes import PARAMETER
from tests.node.all_routes import API, WEB_APP
from tests.node.node_fixture import PASSWORD, picture

ROUTES = list(
    {
        (route.method, route.path): route for routes in (*API, *WEB_APP) for route, _ in routes.handlers
    }.values()
)
BODY_BYTES = 1_000_000  # just below `http.json_bytes_max`
CALLS_MAX = 150_000  # in one turn; about 30 ms
THREAD_CALLS_MAX = 1_500_000  # for one request, in threads: they take turns with the loop
# Everything that a text can cause: hashtags, mentions, links, markup, and letters that must be normalised.
WORDS = "#tag{0} @bob https://a{0}.example/ <b>e\u0301</b> "
ENDLESS = "^/v1/events$|/stream$"
# These never end, or end the session, the account or the node.
LEFT_OUT = re.compile(f"{ENDLESS}|sign-out|sessions/|/delete$|/suspend$|/admin/(cluster|keys|backup)")


class Work(trio.abc.Instrument):
    """Counts calls: the most in one step of a task, and all in threads that the node starts for a request."""

    def __init__(self):
        self.calls = self.most = self.in_threads = 0

    def count(self, _frame, event, _argument):
        self.calls += event in ("call", "c_call")

    def count_in_thread(self, _frame, event, _argument):
        self.in_threads += event in ("call", "c_call")

    def before_task_step(self, _task):
        self.calls = 0
        sys.setprofile(self.count)

    def after_task_step(self, _task):
        sys.setprofile(None)
        self.most = max(self.most, self.calls)

    async def of(self, request, patch):
        """Return the response to a request, which is counted."""
        run_sync = trio.to_thread.run_sync

        async def counted(function, *arguments, **options):
            def run():
                sys.setprofile(self.count_in_thread)
                try:
                    return function(*arguments)
                finally:
                    sys.setprofile(None)

            return await run_sync(run, **options)

        self.most = self.in_threads = 0
        with patch.context() as changes:
            changes.setattr(trio.to_thread, "run_sync", counted)
            trio.lowlevel.add_instrument(self)
            try:
                return await request
            finally:
                trio.lowlevel.remove_instrument(self)
                sys.setprofile(None)


@cache
def text(length):
    return "".join(WORDS.format(number) for number in range(length // len(WORDS) + 1))[:length]


def plain(kind):
    """The type without annotations and without null."""
    if isinstance(kind, types.Metadata):
        return plain(kind.type)
    if isinstance(kind, types.UnionType):
        return plain(next(member for member in kind.types if not isinstance(member, types.NoneType)))
    return kind


def value(kind, name, ids, room=0, number=0):
    """A valid value if there is no `room`; otherwise the largest that the type allows within these bytes."""
    match kind := plain(kind):
        case types.StructType():
            fields = [field for field in kind.fields if field.required or room]
            share = room // max(1, sum(map(can_grow, fields)))
            return {field.encode_name: value(field.type, field.name, ids, share, number) for field in fields}
        case types.CollectionType():
            count = min(kind.max_length or room, room // 24) or kind.min_length or 1
            return [value(kind.item_type, name, ids, room // count, item) for item in range(count)]
        case types.StrType() if known := ids.get(name.removesuffix("s")):
            return known
        case types.StrType():
            length = min(kind.max_length or room, room * 4 // 5)
            return f"{number}{text(length)}"[:length] or "a" * (kind.min_length or 12)
        case types.LiteralType():
            return kind.values[0]
        case types.IntType() | types.FloatType():
            return kind.ge or 1
        case types.DateTimeType():
            return "2099-01-01T00:00:00Z"
        case types.AnyType() | types.RawType():
            return [[]] * (room // 4)
    return {types.BoolType: False, types.DictType: {}}.get(type(kind), "")


def can_grow(field):
    growing = types.StrType | types.CollectionType | types.StructType | types.AnyType | types.RawType
    return isinstance(plain(field.type), growing)


def large_bodies(kind, ids):
    """For each list and text of a body, the smallest valid body in which that field is as large as it may."""
    kind = plain(types.type_info(kind))
    for field in filter(can_grow, kind.fields):
        large = value(field.type, "", ids, BODY_BYTES), value(field.type, field.name, ids, BODY_BYTES)
        for content in {json.dumps(value(kind, "", ids) | {field.encode_name: one}) for one in large}:
            yield field.name, content


def unbounded_lists(kind, name):
    match kind := plain(kind):
        case types.StructType():
            for field in kind.fields:
                yield from unbounded_lists(field.type, f"{kind.cls.__name__}.{field.name}")
        case types.CollectionType():
            if kind.max_length is None:
                yield name
            yield from unbounded_lists(kind.item_type, name)


def test_every_list_in_a_body_has_a_limit():
    """The decoder then refuses longer ones. Counting calls would miss a search of one list in another."""
    bodies = (types.type_info(route.body) for route in ROUTES if route.body)
    assert {name for body in bodies for name in unbounded_lists(body, "")} == set()


async def populated(node):
    """Return an admin, and ids of things that she may change, by the names of parameters and fields."""
    made = {"username": "ada", "password": PASSWORD, "role": "admin"}
    assert (await node.admin.post("/v1/admin/accounts", json=made)).status_code == 201
    ada, bob = await node.sign_in("ada"), await node.sign_up("bob")
    post = await ada.post_photo()
    event = {"title": "Walk", "starts_at": "2099-01-01T00:00:00Z", "seats": 5}
    await ada.call("POST", "/v1/topics", json={"name": "tides"})
    conversation = await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id]})
    return ada, {
        **dict.fromkeys(("user_id", "followed_id", "reader_id", "writer_id"), bob.id),
        **dict.fromkeys(("post_id", "id"), post["id"]),
        "media_id": await ada.upload(picture((1, 2, 3))),
        "event_id": (await ada.call("POST", "/v1/booking/events", json=event))["id"],
        "conversation_id": conversation["id"],
        "username": "bob",
        "name": "tides",
        "starts_at": event["starts_at"],
    }


def path_of(route, ids):
    return PARAMETER.sub(lambda match: ids.get(match[2], "1"), route.path)


@pytest.mark.slow
async def test_no_route_fails_without_a_session_or_without_a_body(node):
    ada, ids = await populated(node)
    failed = []
    for route in sorted(ROUTES, key=lambda route: route.method == "DELETE"):
        for ask in (node.http.request, ada.ask)[: 1 if LEFT_OUT.search(route.path) else 2]:
            is_visitor = ask == node.http.request
            if is_visitor and re.search(ENDLESS, route.path):
                continue
            is_rejected = is_visitor and route.sign_in == "required" and route.tag != WEB  # before its body
            bodies = ({}, {"data": {"csrf": "x"}}, {"json": {}})
            for body in bodies[: 1 if route.method == "GET" or is_rejected else None]:
                answer = await ask(route.method, path_of(route, ids), **body)
                if answer.status_code == 500:
                    failed.append(f"{route.method} {route.path}")
    assert failed == []


@pytest.mark.slow
async def test_the_largest_lists_and_texts_cause_little_work(node, monkeypatch):
    ada, ids = await populated(node)
    work, wrong, accepted = Work(), [], 0
    for route in ROUTES:
        if route.body is None or LEFT_OUT.search(route.path):
            continue
        for field, content in large_bodies(route.body, ids):
            headers = {"Content-Type": "application/json"}
            request = ada.ask(route.method, path_of(route, ids), content=content, headers=headers)
            status = (await work.of(request, monkeypatch)).status_code
            accepted += status < 300
            if status == 500 or work.most > CALLS_MAX or work.in_threads > THREAD_CALLS_MAX:
                wrong.append(f"{route.method} {route.path} {field}: {status} {work.most} {work.in_threads}")
    assert not wrong, "\n".join(wrong)
    assert accepted > 20, "too few requests reached their handlers"
