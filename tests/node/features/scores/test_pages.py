"""The live page without scripts, and who may see it."""

import json

from node.features.scores.pages import allow_connections
from node.http.request import Response
from tests.node.web.visitors import Elements, Visitor

RECORDS = "/v1/topics/{}/records"


async def create(user, name, *values, **fields):
    await user.call("POST", "/v1/topics", json={"name": name, "partitions": 3, **fields})
    for value in values:
        records = {"records": [{"key": "final", "value": value}]}
        await user.call("POST", RECORDS.format(name), json=records)


async def test_the_page_shows_the_newest_state_of_each_match(node):
    ada = await node.sign_up("ada")
    first = {"title": "Ada & <i>Bob</i>", "score": "0:0", "clock": "0:00", "text": "Kick-off"}
    others = ({"score": "1:0", "clock": "12:30", "text": "Goal <script>"}, {"clock": 13}, ["no object"], None)
    await create(ada, "cup", first, *others, readers="everyone")
    await create(ada, "private", {"title": "Secret"})
    async with Visitor(node) as visitor:
        page = (await visitor.get("/live?topic=cup")).text
        assert "Ada &amp; &lt;i&gt;Bob" in page and "Goal &lt;script&gt;" in page
        [live] = Elements(page).named("live-matches")
        state = json.loads(live["data-state"])
        [match] = state["matches"]
        assert (match["score"], match["clock"]) == ("1:0", "13")
        assert [one["text"] for one in match["entries"]] == ["Goal <script>", "Kick-off"]
        records = (await visitor.http.get(RECORDS.format("cup"), params={"from": state["next"]})).json()
        assert records["records"] == []
        assert "Secret" not in (await visitor.get("/live?topic=private", status=404)).text
        await visitor.get("/live/state?topic=private", status=404)
        assert ">cup<" not in (await visitor.get("/live")).text  # anybody can create topics
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "moderator"})
        names = (await visitor.get("/live")).text
        assert ">cup<" in names and ">private<" not in names
        await visitor.sign_in("ada")
        assert "Secret" in (await visitor.get("/live?topic=private")).text
        await visitor.get("/live?topic=network", status=404)  # its positions are secret


def test_the_page_may_only_connect_to_addresses_of_nodes():
    policy = ("Content-Security-Policy", "default-src 'none'; connect-src 'self'; base-uri 'none'")
    urls = ("https://b.example/photos", "http://[::1]:8001", "https://a;script-src *", "https://c d")
    found = allow_connections(Response(200, b"", [policy]), urls).headers
    allowed = "connect-src 'self' https://b.example http://[::1]:8001;"
    assert found == [(policy[0], policy[1].replace("connect-src 'self';", allowed))]
