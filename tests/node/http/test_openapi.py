"""Routes that describe themselves, the OpenAPI document made from them, and the page that shows it."""

import re
from typing import Annotated

import httpx
import pytest
from msgspec import Meta, Struct, defstruct

from node.http.app_paths import APP_TAG, SERVER_TAG
from node.http.openapi import STATIC, docs, document
from node.http.problems import Body
from node.http.request import Request, render
from node.http.routes import Routes, bind
from node.runtime.problems import Problem
from node.server.application import make_application
from node.server.endpoints import check_nothing
from tests.node.all_routes import API
from tests.node.server.servers import make_settings, running_server


class NewNote(Body):
    text: Annotated[str, Meta(min_length=1, max_length=20)]


class Note(Struct):
    id: str
    text: str


class Page(Body):
    limit: Annotated[int, Meta(ge=1, le=100)] = 10
    cursor: str | None = None


def make_app(check=check_nothing):
    app = make_application(make_settings())
    routes = Routes("notes")

    @routes.add(
        "POST", "/v1/pads/<id:pad_id>/notes", "Write a note",
        body=NewNote, answers={201: Note}, limit="writes", problems=("not_found",), idempotent_by_key=True,
    )  # fmt: skip
    async def write(pad_id, body):
        return render(Note(str(pad_id), body.text), 201)

    @routes.add("GET", "/v1/notes", "List notes", query=Page, answers={200: list[Note]}, sign_in="optional")
    def list_notes(query):
        return render([Note("1", "x")] * query.limit)

    app.serve(routes, {}, check)
    app.serve(docs(lambda: [route for route, _ in routes.handlers], version="1.2"), {})
    return app


async def test_a_route_is_checked_before_its_handler_runs():
    checked = []

    async def check(route, request):
        checked.append(route)
        if route.sign_in == "required" and request.header("authorization") is None:
            raise Problem("unauthenticated")
        request.answer_headers["RateLimit-Remaining"] = "5"

    app = make_app(check)
    async with running_server(app) as running, httpx.AsyncClient(base_url=running.url) as client:
        refused = await client.post("/v1/pads/5/notes", json={"text": "a"})
        assert refused.status_code == 401
        made = await client.post("/v1/pads/5/notes", json={"text": "a"}, headers={"Authorization": "x"})
        assert (made.status_code, made.json()) == (201, {"id": "5", "text": "a"})
        assert made.headers["RateLimit-Remaining"] == "5"
        assert [route.limit for route in checked] == ["writes", "writes"]
        headers = {"Authorization": "x", "Idempotency-Key": "two words"}
        refused = await client.post("/v1/pads/5/notes", json={"text": "a"}, headers=headers)
        assert (refused.status_code, refused.json()["code"]) == (400, "malformed_request")
        assert len((await client.get("/v1/notes?limit=3")).json()) == 3
        refused = {"limit=0": "invalid_field", "limit=x": "invalid_field", "lmit=1": "unknown_field"}
        for query, code in {**refused, "cursor=%00": "invalid_field"}.items():
            answer = await client.get("/v1/notes?" + query)
            assert (answer.status_code, answer.json()["code"]) == (422, code), query


async def test_the_document_contains_the_declarations_of_the_routes():
    app = make_app()
    async with running_server(app) as running, httpx.AsyncClient(base_url=running.url) as client:
        api = (await client.get("/openapi.json")).json()
    assert api["openapi"] == "3.1.0" and api["info"]["version"] == "1.2"
    write = api["paths"]["/v1/pads/{pad_id}/notes"]["post"]
    assert write["security"] == [{"bearer": []}]
    assert [one["name"] for one in write["parameters"]] == [
        "pad_id",
        "Idempotency-Key",
        "Heliograph-Token",
    ]
    assert write["requestBody"]["content"]["application/json"]["schema"] == {
        "$ref": "#/components/schemas/NewNote"
    }
    assert write["responses"]["201"]["content"]["application/json"]["schema"]["$ref"].endswith("/Note")
    assert {"400", "401", "404", "413", "415", "422", "429", "500", "503"} <= set(write["responses"])
    listing = api["paths"]["/v1/notes"]["get"]
    # the token is optional, but must be valid if it is sent
    assert listing["security"] == [{}, {"bearer": []}]
    assert "401" in listing["responses"] and "507" not in listing["responses"]
    assert {one["name"]: one["in"] for one in listing["parameters"]} == {
        "limit": "query",
        "cursor": "query",
        "Heliograph-Token": "header",
        "Heliograph-Consistency": "header",
    }
    schemas = api["components"]["schemas"]
    assert schemas["NewNote"]["properties"]["text"]["maxLength"] == 20
    assert schemas["NewNote"]["additionalProperties"] is False
    names = set(re.findall(r'"\$ref": ?"#/components/schemas/(\w+)"', str(api).replace("'", '"')))
    assert names <= set(schemas)


async def test_the_documentation_page_loads_nothing_from_other_hosts():
    app = make_app()
    async with running_server(app) as running, httpx.AsyncClient(base_url=running.url) as client:
        page = await client.get("/docs")
        assert page.headers["Content-Type"].startswith("text/html")
        policy = page.headers["Content-Security-Policy"]
        assert "default-src 'none'" in policy and "unsafe" not in policy and "http" not in policy
        linked = re.findall(r'(?:src|href)="([^"]+)"', page.text)
        assert "/docs/docs.js" in linked and "/docs/docs.css" in linked
        for address in linked:
            assert address.startswith("/")
            assert (await client.get(address)).status_code == 200
        assert (await client.get("/docs/other.js")).status_code == 404
        assert (await client.get("/docs/..%2Fserver.py")).status_code == 404
    for file in STATIC.iterdir():
        text = file.read_text()
        assert (
            "://" not in text and "innerHTML" not in text and "style=" not in text and "onclick" not in text
        )


def test_only_published_problem_codes_can_be_declared():
    with pytest.raises(KeyError):
        Routes("x").add("GET", "/", "x", problems=("never_heard_of",))(make_app)


def test_an_application_without_routes_has_a_valid_document():
    assert document([], version="0")["paths"] == {}


@pytest.mark.slow
def test_the_types_and_handlers_of_the_api_have_names_of_their_own():
    described = [routes for routes in API if routes.tag not in (APP_TAG, SERVER_TAG)]
    api = document([route for routes in described for route, _ in routes.handlers], version="0")
    assert api["components"]["schemas"]["LineProblem"]["required"] == ["line", "reason"]


@pytest.mark.parametrize(
    ("names", "shared"),
    [(["Problem"], "Problem"), (["Note", "Note"], "Note"), (["StartResult", "Started"], "Started")],
)
def test_types_that_would_share_a_schema_name_are_rejected(names, shared):
    fields = [(f"field_{n}", defstruct(name, [], module=f"module_{n}")) for n, name in enumerate(names)]
    routes = Routes("notes")
    routes.add("GET", "/v1/notes", "Notes", answers={200: defstruct("Notes", fields)})(make_app)
    with pytest.raises(TypeError, match=shared):
        document([route for route, _ in routes.handlers], version="0")


def test_handlers_that_would_share_an_operation_id_are_rejected():
    routes = Routes("notes")
    for path in ("/v1/notes", "/v1/pads"):
        routes.add("GET", path, "A list")(make_app)
    with pytest.raises(TypeError, match="make_app"):
        document([route for route, _ in routes.handlers], version="0")


async def test_a_handler_can_be_called_without_a_server():
    routes = Routes("notes")

    @routes.add("GET", "/v1/pads/<id:pad_id>", "A page of notes", query=Page)
    def read(store: str, viewer, query, pad_id):
        return render([store, viewer, query.limit, pad_id])

    [(route, handler)] = routes.handlers
    assert handler("rows", 7, Page(), 5).body == b'["rows",7,10,5]'
    answer = bind(route, handler, {str: "rows"})
    request = Request("GET", "/v1/pads/5", query_string=b"limit=3&limit=9", parameters={"pad_id": 5})
    assert (await answer(request)).body == b'["rows",0,3,5]'


@pytest.mark.parametrize("handler", [lambda: None, lambda pad_id, nobody_has_this: None])
def test_a_handler_with_unsuitable_parameters_is_rejected_at_the_start(handler):
    routes = Routes("notes")
    routes.add("GET", "/v1/pads/<id:pad_id>", "A page of notes")(handler)
    with pytest.raises(TypeError, match=r"pad_id|nobody_has_this"):
        bind(*routes.handlers[0], {})


def test_an_async_handler_gets_no_snapshot():
    async def handler(rows):
        pass

    routes = Routes("notes")
    routes.add("GET", "/v1/notes", "Notes")(handler)
    with pytest.raises(TypeError, match="snapshot"):
        bind(*routes.handlers[0], {})
