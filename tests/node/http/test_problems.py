"""Problem responses: the table of codes, strict request bodies, and the conversion of every error of the
application."""

import re
from pathlib import Path

import httpx
import msgspec
import pytest
from quart import request

from node.features.state_machine import MODULES
from node.http import problems
from node.http.bodies import read_json
from node.http.problems import Body, parse
from node.http.request import empty
from node.runtime.problems import CODES, DETAILS, Problem
from node.server.application import make_application
from node.server.quart_adapter import request_of
from tests.node.server.servers import make_settings, running_server


class Inner(Body):
    word: str


class Wanted(Body):
    count: int
    text: str = ""
    inner: list[Inner] = []
    tags: dict[str, str] = {}


def test_the_problem_codes_and_statuses_are_the_published_ones():
    promised = {
        "unauthenticated": 401, "forbidden": 403, "not_found": 404, "username_taken": 409, "conflict": 409,
        "request_in_progress": 409, "upload_mismatch": 409, "upload_expired": 410, "too_large": 413,
        "unsupported_media": 415, "invalid_field": 422, "unknown_field": 422, "idempotency_key_reused": 422,
        "rate_limited": 429, "headers_too_large": 431, "unavailable": 503, "storage_full": 507,
        "invalid_cursor": 400,
        "malformed_json": 400,
    }  # fmt: skip
    assert {code: CODES[code].status for code in promised} == promised
    for code, kind in CODES.items():
        assert code.replace("_", "").islower() and 400 <= kind.status < 600
    assert set(problems.FRAMEWORK_CODES.values()) | set(DETAILS) <= set(CODES)


@pytest.mark.parametrize(
    "raw, code, words",
    [
        (b"", "malformed_json", "empty"),
        (b"{", "malformed_json", ""),
        (b"nonsense", "malformed_json", ""),
        (b'{"count": 1} x', "malformed_json", ""),
        (b'{"count": 1, "text": "\xff\xfe"}', "malformed_json", ""),
        (b'{"count": 1, "text": "\xed\xa0\x80"}', "malformed_json", ""),
        (b'{"count": 1, "text": "\\ud800"}', "malformed_json", ""),
        (b'{"count": 1, "text": "a\x00b"}', "malformed_json", ""),
        (b'{"count": NaN}', "malformed_json", ""),
        (b"[" * 100_000, "invalid_field", "object"),
        (b'{"count": 1, "more": ' + b"[" * 100_000, "unknown_field", "more"),
        (b'{"count": 1, "inner": ' + b"[" * 100_000, "invalid_field", ""),
        (b"[]", "invalid_field", "object"),
        (b"null", "invalid_field", "null"),
        (b"{}", "invalid_field", "count"),
        (b'{"count": "1"}', "invalid_field", "count: expected `int`"),
        (b'{"count": true}', "invalid_field", "count: expected `int`"),
        (b'{"count": 1.5}', "invalid_field", "count: expected `int`"),
        (b'{"count": 1, "more": 2}', "unknown_field", "more"),
        (b'{"count": 1, "inner": [{"word": "a", "x": 1}]}', "unknown_field", "x"),
        (b'{"count": 1, "text": "a\\u0000b"}', "invalid_field", "NUL"),
        (b'{"count": 1, "inner": [{"word": "\\u0000"}]}', "invalid_field", "NUL"),
        (b'{"count": 1, "tags": {"\\u0000": ""}}', "invalid_field", "NUL"),
    ],
)
def test_an_invalid_body_is_explained(raw, code, words):
    with pytest.raises(Problem) as caught:
        parse(Wanted, raw)
    assert caught.value.code == code
    assert words in caught.value.detail


def test_valid_bodies_are_decoded():
    assert parse(Wanted, b'{"count": 1, "text": "\xf0\x9f\x8c\x85 \xd7\xa9"}').text == "🌅 ש"
    assert parse(Wanted, rb'{"count": 1, "text": "a literal \\u0000"}').text == r"a literal \u0000"


def test_body_types_must_forbid_unknown_fields():
    class Loose(msgspec.Struct):
        count: int

    with pytest.raises(TypeError, match="Loose"):
        parse(Loose, b'{"count": 1}')


def test_refusals_of_the_state_machine_become_problems_with_the_same_code():
    assert problems.refusal("username_taken", "x").status == 409
    assert problems.refusal("unknown").code == "internal"
    with pytest.raises(KeyError):
        Problem("unknown")


def make_app(**changes):
    app = make_application(make_settings(**changes))

    @app.post("/json")
    async def json():
        return str((await read_json(request_of(request, {}), Wanted)).count)

    @app.get("/bug")
    async def bug():
        raise RuntimeError("with a secret inside")

    @app.get("/limited")
    async def limited():
        raise Problem("rate_limited", "slowly", {"Retry-After": "7"})

    @app.get("/things/<id:thing>")
    async def thing(thing):
        return str(thing)

    @app.delete("/things/<id:thing>")  # an invalid id is "not found", not "method not allowed"
    async def no_thing(thing):
        return str(thing)

    @app.get("/empty")
    async def nothing():
        request_of(request, {}).answer_headers["Heliograph-Token"] = "1:2"
        return empty()

    @app.get("/secret")
    async def secret():
        raise Problem("unauthenticated")

    return app


async def test_every_error_becomes_a_problem_with_a_request_id():
    async with running_server(make_app()) as running, httpx.AsyncClient(base_url=running.url) as client:
        json_type = {"Content-Type": "application/json"}
        answers = [
            (await client.get("/nowhere"), "not_found"),
            (await client.delete("/bug"), "method_not_allowed"),
            (await client.get("/bug"), "internal"),
            (await client.get("/limited"), "rate_limited"),
            (await client.get("/secret"), "unauthenticated"),
            (await client.get("/things/x"), "not_found"),
            (await client.get("/things/-1"), "not_found"),
            (await client.get("/things/007"), "not_found"),
            (await client.get(f"/things/{10**19}"), "not_found"),
            (await client.post("/json", content=b"{", headers=json_type), "malformed_json"),
            (await client.post("/json", content=b'{"count":1,"x":1}', headers=json_type), "unknown_field"),
            (
                await client.post("/json", content=b"count=1", headers={"Content-Type": "text/x"}),
                "unsupported_media",
            ),
            (await client.post("/json", content=b" " * (2**20 + 1), headers=json_type), "too_large"),
            (await client.request("BREW", "/json"), "method_not_allowed"),
        ]
        identities = set()
        for response, code in answers:
            assert response.headers["Content-Type"] == "application/problem+json", code
            problem = response.json()
            assert set(problem) == {"type", "title", "status", "detail", "code"}
            assert (problem["code"], problem["status"]) == (code, response.status_code)
            assert "secret inside" not in response.text
            identities.add(response.headers["X-Request-Id"])
        assert len(identities) == len(answers)
        assert answers[1][0].headers["Allow"] == "GET, HEAD, OPTIONS"
        assert answers[3][0].headers["Retry-After"] == "7"
        assert answers[4][0].headers["WWW-Authenticate"] == "Bearer"
        assert (await client.get(f"/things/{2**63 - 1}")).text == str(2**63 - 1)
        good = await client.post("/json", content=b'{"count":5}')
        assert good.text == "5" and "X-Request-Id" in good.headers
        nothing = await client.get("/empty")
        assert nothing.status_code == 204 and nothing.headers["Heliograph-Token"] == "1:2"
        assert "Content-Type" not in nothing.headers


async def test_cors_is_allowed_only_for_configured_origins():
    asks = {"Origin": "https://a.example", "Access-Control-Request-Method": "POST"}
    async with (
        running_server(make_app(), cors_origins=("https://a.example",)) as running,
        httpx.AsyncClient(base_url=running.url) as client,
    ):
        asked = await client.options("/json", headers=asks)
        assert asked.status_code == 204
        assert asked.headers["Access-Control-Allow-Origin"] == "https://a.example"
        assert "Idempotency-Key" in asked.headers["Access-Control-Allow-Headers"]
        problem = await client.get("/nowhere", headers={"Origin": "https://a.example"})
        assert problem.headers["Access-Control-Allow-Origin"] == "https://a.example"
        assert "X-Request-Id" in problem.headers["Access-Control-Expose-Headers"]
        other = await client.get("/nowhere", headers={"Origin": "https://b.example"})
        assert "Access-Control-Allow-Origin" not in other.headers and other.headers["Vary"] == "Origin"
    async with running_server(make_app()) as running, httpx.AsyncClient(base_url=running.url) as client:
        assert "Access-Control-Allow-Origin" not in (await client.options("/json", headers=asks)).headers
    async with (
        running_server(make_app(), cors_origins=("*",)) as running,
        httpx.AsyncClient(base_url=running.url) as client,
    ):
        assert (await client.get("/nowhere", headers=asks)).headers["Access-Control-Allow-Origin"] == "*"


def test_every_refusal_that_clients_can_get_is_in_the_table():
    """A code outside the table would become an internal server error. Clients cannot cause the three
    exceptions."""
    among_ourselves = {"reference_missing", "reservation_expired", "stale_attempt"}
    sources = [Path(module.__file__) for module in MODULES]
    raised = {code for file in sources for code in re.findall(r'Refused\(\s*"([a-z_]+)"', file.read_text())}
    assert len(raised) > 8
    assert raised - set(CODES) == among_ourselves
