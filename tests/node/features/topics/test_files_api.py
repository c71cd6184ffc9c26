"""Files of topics over HTTP: any bytes, only for those who may read the topic at that moment."""

import random

import pytest

from node.features.topics import files_api as topic_files
from tests.node.features.answers import problem
from tests.node.features.topics.test_api import create
from tests.node.node_fixture import picture

FILES = "/v1/topics/matches/files"


@pytest.mark.slow
async def test_files_are_for_those_who_may_read_the_topic(node, monkeypatch):
    monkeypatch.setattr(topic_files, "FILE_BYTES_MAX", 10 << 20)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await create(ada, readers="members", keep_bytes=20 << 20)
    photo, large = picture(), random.Random(1).randbytes(9 << 20)  # larger ones are stored in parts
    shown = (await ada.post_photo(photo))["media"][0]
    for content in (b"<script>", photo, large):
        made = await ada.call("POST", FILES, content=content, headers={"Content-Type": "text/html"})
        assert made["size"] == len(content) and made["url"].startswith(f"{FILES}/")
        again = await ada.call("POST", FILES, content=content)
        assert again["url"] == made["url"] and again["expires_at"] > made["expires_at"]
        answer = await bob.ask("GET", made["url"])
        assert answer.content == content
        assert answer.headers["Content-Type"] == "application/octet-stream"
        assert answer.headers["Content-Disposition"] == "attachment"
        assert answer.headers["X-Content-Type-Options"] == "nosniff"
        assert "sandbox" in answer.headers["Content-Security-Policy"]
        assert answer.headers["Cache-Control"] == "private, no-store"
        answer = await bob.ask("GET", made["url"], headers={"Range": "bytes=2-4"})
        assert (answer.status_code, answer.content) == (206, content[2:5])
        problem(await node.http.get(made["url"]), 404, "not_found")
    assert (await ada.call("GET", f"/v1/media/{shown['id']}"))["id"] == shown["id"]

    problem(await bob.ask("POST", FILES, content=b"x"), 403, "forbidden")
    problem(await ada.ask("POST", FILES, content=b""), 422, "invalid_field")
    problem(await ada.ask("POST", FILES, content=bytes((10 << 20) + 1)), 413, "too_large")
    problem(await ada.ask("POST", "/v1/topics/network/files", content=b"x"), 403, "forbidden")
    problem(await ada.ask("GET", f"{FILES}/{'0' * 64}"), 404, "not_found")
    problem(await ada.ask("GET", f"{FILES}/x"), 404, "not_found")
    await ada.call("POST", FILES, content=large[1:])
    problem(await ada.ask("POST", FILES, content=large[2:]), 403, "quota_reached")
    key = {"Idempotency-Key": "x"}
    assert await ada.call("POST", FILES, content=b"a", headers=key) == (
        await ada.call("POST", FILES, content=b"a", headers=key)
    )
    problem(await ada.ask("POST", FILES, content=b"b", headers=key), 422, "idempotency_key_reused")

    await ada.call("PATCH", "/v1/topics/matches", json={"readers": "everyone"})
    answer = await node.http.get(made["url"])
    assert answer.content == large and answer.headers["Access-Control-Allow-Origin"] == "*"
    await ada.call("PATCH", "/v1/topics/matches", json={"readers": "owner"})
    problem(await bob.ask("GET", made["url"]), 404, "not_found")
    await ada.call("DELETE", "/v1/topics/matches")
    await create(ada)
    problem(await ada.ask("GET", made["url"]), 404, "not_found")
