"""Requests that connections answer themselves reach the same routes as through the web framework."""

import re
from collections import Counter

import msgspec
import pytest

from node.http.routes import PARAMETER, Routes
from node.server.application import make_application
from node.server.direct_routes import DirectRoutes
from node.server.endpoints import Endpoint
from node.server.http1_parser import RequestHead
from tests.node.all_routes import API, WEB_APP
from tests.node.server.servers import make_settings

TEXTS = ("ada", "ada.b-c", "7", "0", "01", "me", "by-name", "12345678901234567890", "x.webp", "a+b@c")


def head(target, method=b"GET", version="1.1", has_body=False, upgrade=b""):
    return RequestHead(method, target, version, [], True, has_body, False, upgrade)


def all_routes():
    return [route for routes in (*API, *WEB_APP) for route, _ in routes.handlers]


async def nothing(_request):
    raise AssertionError("only the route is looked up")


@pytest.fixture(scope="module")
def reads():
    found = DirectRoutes(make_settings(), lambda *_: None)
    for route in all_routes():
        found.add(Endpoint(route, nothing))
    return found


@pytest.fixture(scope="module")
def framework():
    app = make_application(make_settings())
    for number, route in enumerate(all_routes()):
        app.add_url_rule(route.path, endpoint=str(number), view_func=nothing, methods=[route.method])
    return app.url_map.bind("localhost")


@pytest.mark.slow
def test_every_path_finds_the_route_that_the_framework_finds(reads, framework):
    routes, compared = all_routes(), Counter()
    for route in routes:
        for text in TEXTS:
            path = PARAMETER.sub(text, route.path)
            for asked in (path, path + "/", path + "/more"):
                found = reads.match(route.method.encode(), asked)
                if found is None:
                    continue  # the framework routes it
                number, parameters = framework.match(asked, route.method)
                assert found[0].route is routes[int(number)], asked
                assert found[1] == parameters, asked
                compared[route.method] += 1
    assert compared["GET"] > 300 and compared["POST"] > 100 and compared["DELETE"] > 50


def test_paths_with_other_characters_are_left_to_the_framework(reads):
    for target in (b"/v1//feed", b"/v1/users/by-name/%61da", b"*", b"http://x/v1/feed", b"/v1/none", b"//"):
        assert reads.find(head(target)) is None
    assert reads.find(head(b"/v1/feed?limit=3")).query_string == b"limit=3"


@pytest.mark.parametrize(
    "changes",
    [{"method": b"HEAD"}, {"method": b"OPTIONS"}, {"has_body": True}, {"upgrade": b"x"}],
)
def test_only_plain_reads_are_answered_directly(reads, changes):
    assert reads.find(head(b"/v1/feed", **changes)) is None


def test_writes_with_json_are_answered_directly_and_those_with_forms_are_not(reads):
    assert reads.find(head(b"/v1/follows", b"POST", has_body=True)).endpoint.route.path == "/v1/follows"
    assert reads.find(head(b"/v1/photos", b"POST", has_body=True)) is None
    overridden = msgspec.structs.replace(
        head(b"/v1/follows", b"POST"), headers=[(b"x-http-method-override", b"DELETE")]
    )
    assert reads.find(overridden) is None


def test_reads_with_an_unknown_kind_of_parameter_are_left_to_the_framework():
    routes = Routes("files")

    @routes.add("GET", "/files/<path:name>", "A file")
    def file(name):
        return name

    found = DirectRoutes(make_settings(), lambda *_: None)
    found.add(Endpoint(routes.handlers[0][0], nothing))
    assert found.find(head(b"/files/a/b")) is None
    assert re.search("path:", routes.handlers[0][0].path)
