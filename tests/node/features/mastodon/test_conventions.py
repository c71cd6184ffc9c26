"""What all routes for apps have in common: errors, origins, cookies, parameters and pages."""

import random

import msgspec
import pytest

from node.features.mastodon.paging import Paging, read_page, slice_of
from node.features.mastodon.parameters import read_parameters
from node.http.request import Request
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_responses_follow_the_conventions_of_apps(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(caption="<b> #Sea @ada")
    answer = await ada.ask("GET", f"/api/v1/statuses/{post['id']}/")
    assert answer.headers["Access-Control-Allow-Origin"] == "*"
    assert answer.headers["X-RateLimit-Reset"].endswith(".000Z")
    status = answer.json()
    assert int(status["id"]) > int(post["id"]) and status["content"].startswith("<p>&lt;b&gt; <a href=")
    assert await ada.call("GET", f"/api/v1/statuses/{status['id']}") == status
    for path in ("/api/v1/statuses/1", "/api/v1/nothing"):
        answer = await node.http.get(path)
        assert answer.status_code == 404 and answer.json()["error"]
    asking = {"Origin": "https://app.example", "Access-Control-Request-Method": "POST"}
    answer = await node.http.options("/api/v1/statuses", headers=asking)
    assert answer.headers["Access-Control-Allow-Origin"] == "*"
    assert not any(
        path.startswith("/api/") for path in (await node.http.get("/openapi.json")).json()["paths"]
    )


async def test_the_session_cookie_opens_nothing(node):
    await node.sign_up("ada")
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        await browser.get("/settings/apps")
        for path in ("accounts/verify_credentials", "streaming/user"):
            await browser.get(f"/api/v1/{path}", 401)


class Described(msgspec.Struct, frozen=True):
    id: str
    text: str = ""


class Asked(Paging, frozen=True):
    ids: tuple[str, ...] = ()
    locked: bool | None = None
    media: tuple[Described, ...] = ()


async def test_forms_and_json_give_the_same_parameters():
    async def parsed(kind, body):
        async def chunks():
            yield body

        headers = [(b"content-type", kind)]
        request = Request("POST", query_string=b"limit=3&x=1", headers=headers, body=chunks())
        return await read_parameters(request, Asked)

    expected = Asked(limit=3, ids=("1", "2"), locked=True, media=(Described("1", "a"), Described("2")))
    for media in (
        b"media[][id]=1&media[][text]=a&media[][id]=2",
        b"media[0][id]=1&media[0][text]=a&media[1][id]=2",
    ):
        assert (
            await parsed(b"application/x-www-form-urlencoded", b"ids[]=1&ids[]=2&locked=on&" + media)
            == expected
        )
    body = b'{"ids":[1,"2"],"locked":true,"max_id":null,"media":[{"id":1,"text":"a"},{"id":"2"}]}'
    assert await parsed(b"application/json", body) == expected


async def test_min_id_returns_what_is_directly_above_it():
    rng = random.Random(1)
    ids = sorted({*rng.sample(range(1, 1 << 60), 100), *range(500, 560)}, reverse=True)

    async def read(before, count):
        return slice_of(
            ((number, number if number % 3 else None) for number in ids if number < before), count
        )

    for after in (0, 499, 530, *ids[::7], *(number - 1 for number in ids[::11])):
        above = [number for number in ids if number > after and number % 3]
        for count in (1, 20):
            for paging, expected in (
                (Paging(min_id=str(after)), above[-count:]),
                (Paging(since_id=str(after)), above[:count]),
            ):
                assert [number for number, _ in (await read_page(paging, read, count)).entries] == expected


@pytest.mark.slow
async def test_an_app_on_another_origin_can_read_avatars(node):
    ada = await node.sign_up("ada")
    account = await ada.call("PATCH", "/api/v1/accounts/update_credentials", files={"avatar": picture()})
    for url in (account["avatar"], account["header"]):
        answer = await node.http.get(url, headers={"Origin": "https://app.example"})
        assert (answer.status_code, answer.headers["Access-Control-Allow-Origin"]) == (200, "*")


async def test_a_text_that_is_too_long_because_of_its_link_is_refused_with_that_reason(node):
    ada = await node.sign_up("ada")
    answer = await ada.ask("POST", "/api/v1/statuses", json={"status": "https://example.org/" + "a" * 2200})
    assert answer.status_code == 422 and "whole length" in answer.json()["error"]
