"""A node without a connection to its cluster serves its last state, marks it as stale, and forbids caches to
store it."""

import pytest
import trio

from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import picture, running
from tests.node.test_any_node import STALE
from tests.node.test_cluster import stopped

pytestmark = pytest.mark.proof


def is_uncertain(answer):
    return answer.headers.get(STALE) == "true" and answer.headers["Cache-Control"] == "no-store"


@pytest.mark.release
async def test_a_disconnected_node_lets_no_cache_store_data_that_may_be_deleted(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        ada = await a.node.sign_up("ada")
        post = await ada.post_photo(picture())
        image = post["media"][0]["urls"]["large"]["jpeg"]
        paths = (
            *(f"/v1/posts/{post['id']}", f"/v1/posts/{post['id']}/comments", f"/v1/posts/{post['id']}/likes"),
            *(f"/v1/users/{ada.id}", f"/v1/users/{ada.id}/photos", f"/v1/users/{ada.id}/followers"),
            *("/v1/users/by-name/ada", "/v1/users", "/", "/people", f"/p/{post['id']}", "/@ada"),
            *("/manifest.webmanifest", image),
        )
        with trio.fail_after(READY_S):
            for path in paths:  # until the node has the post and its leader
                while (answer := await c.node.http.get(path)).status_code != 200 or STALE in answer.headers:
                    await trio.sleep(0.05)
        etag = answer.headers["ETag"]
        assert "max-age=86400" in answer.headers["Cache-Control"]
        await stopped(c)
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        await stopped(a)
        await stopped(b)
        async with running(tmp_path / "c") as alone:
            for path in paths:
                for headers in ({}, {"Origin": "https://elsewhere.example"}, {"If-None-Match": etag}):
                    answer = await alone.http.get(path, headers=headers)
                    assert answer.status_code == 200 and is_uncertain(answer), (path, answer.headers)
                assert is_uncertain(await alone.http.head(path)), path
            part = await alone.http.get(image, headers={"Range": "bytes=0-9"})
            assert part.status_code == 206 and is_uncertain(part)
            gone = await alone.http.get("/v1/users/by-name/nobody")
            assert gone.status_code == 404 and is_uncertain(gone)  # the user may exist by now
            for path in ("/assets/x/app.js", "/healthz"):
                assert STALE not in (await alone.http.get(path)).headers


async def test_responses_of_a_single_node_are_never_stale(tmp_path):
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        for path in ("/", "/@ada", "/v1/users", f"/v1/users/{ada.id}"):
            answer = await node.http.get(path)
            assert answer.status_code == 200 and STALE not in answer.headers
