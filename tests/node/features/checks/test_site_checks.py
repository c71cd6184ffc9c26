"""A running node compares what people publish with its lists, and asks the site's classifier."""

import json
import random
from contextlib import asynccontextmanager
from functools import partial
from hashlib import md5
from io import BytesIO

import pytest
import trio
from PIL import Image

from node.images.list_matching import perceptual_hashes
from tests.node.cluster_fixture import running_cluster
from tests.node.features.checks.onnx_model import colour_model
from tests.node.node_fixture import picture, running, small_landscape

HASHES, WORDS = "/v1/admin/hash-lists", "/v1/admin/forbidden-words"
TIMEOUT_S = 60


async def eventually(check):
    """Return the first true result."""
    with trio.fail_after(TIMEOUT_S):
        while not (found := await check()):
            await trio.sleep(0.05)
    return found


async def queue(node):
    """The open cases with their items."""
    await node.settled()
    cases = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    return [(await node.admin.get(f"/v1/admin/cases/{one['id']}")).json() for one in cases]


async def import_list(node, text, **query):
    answer = await node.admin.post(HASHES, params={"name": "a list", **query}, content=text.encode())
    assert answer.status_code == 200, answer.text
    found = answer.json()
    if found["list"]:  # photos are compared with it once its index is made
        folder = node.data / "cache" / "hash-lists"

        async def is_indexed():
            has_file = (folder / f"{found['list']['id']}.index").exists()
            return has_file and "heliograph_hash_lists_waiting 0.0" in (await node.admin.get("/metrics")).text

        await eventually(is_indexed)
    return found


@pytest.mark.slow
async def test_photos_on_a_list_wait_for_a_moderator(tmp_path):
    photo, exact = small_landscape(1), picture((1, 2, 3))
    hashes = perceptual_hashes(Image.open(BytesIO(photo)))
    smaller = BytesIO()
    Image.open(BytesIO(photo)).resize((400, 300)).transpose(Image.Transpose.FLIP_LEFT_RIGHT).save(
        smaller, "JPEG"
    )
    async with running(tmp_path / "node") as node:
        ann, bob = await node.sign_up("ann"), await node.sign_up("bob")
        text = f"type,value\nmd5,{md5(exact).hexdigest()}\npdq,{hashes[0].hex()}\nwrong\n"
        made = await import_list(node, text, category="child_safety")
        assert made["list"]["hashes"] == {"pdq": 1, "md5": 1} and made["list"]["complete"]
        assert [one["line"] for one in made["problems"]] == [4]
        held = [await ann.post_photo(data) for data in (exact, smaller.getvalue())]
        fine = await ann.post_photo(small_landscape(2))
        assert [post["hidden"] for post in (*held, fine)] == ["review", "review", None]
        for post in held:
            assert (await bob.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
        assert (await bob.ask("GET", f"/v1/posts/{fine['id']}")).status_code == 200
        [case] = await queue(node)
        assert {item["id"] for item in case["items"]} == {post["id"] for post in held}
        assert "child_safety" in json.dumps(case)
        # A list is removed on all nodes, and photos are not compared with it any more.
        removed = await node.admin.post(f"{HASHES}/{made['list']['id']}/remove")
        assert removed.status_code == 204 and (await node.admin.get(HASHES)).json()["lists"] == []
        assert (await ann.post_photo(small_landscape(1)))["hidden"] is None


@pytest.mark.slow
async def test_moderators_decide_about_the_photo_of_a_guest(tmp_path):
    exact = picture((1, 2, 3))
    async with running(tmp_path / "node") as node:
        ann = await node.sign_up("ann")
        post = await ann.post_photo(small_landscape(2))
        await import_list(node, f"type,value\nmd5,{md5(exact).hexdigest()}\n", category="child_safety")
        link = await ann.call("POST", "/v1/guest-links", json={"post_id": post["id"], "may_add": True})
        path = "/p/" + link["url"].partition("/p/")[2].partition("?")[0]
        files = [("name", (None, "Eve")), ("photo", ("x.jpg", exact, "image/jpeg"))]
        assert (await node.http.post(f"{path}/photos", files=files)).status_code == 303
        [case] = await queue(node)
        [item] = case["items"]
        [photo] = item["guest_photos"]
        assert (item["kind"], item["post"]["id"], photo["state"]) == ("guest_photo", post["id"], "held")
        assert (await node.http.get(photo["large_url"])).status_code == 200
        place = f"/v1/admin/cases/{case['case']['id']}/decide"
        assert (await node.admin.post(place, json={"actions": ["dismiss"]})).status_code == 200
        [photo] = (await node.http.get(f"/v1/posts/{post['id']}/guest-photos")).json()["photos"]
        assert photo["name"] == "Eve" and photo["state"] == "shown"


@pytest.mark.slow
async def test_files_without_hashes_make_no_list(tmp_path):
    async with running(tmp_path / "node") as node:
        for text in ("", "nothing\n", "\0\1\2", "[" * 100_000):
            made = await import_list(node, text)
            assert made["list"] is None and (await node.admin.get(HASHES)).json()["lists"] == [], text[:20]
        answer = await node.admin.post(HASHES, params={"name": "x", "category": "?"}, content=b"0" * 32)
        assert answer.json()["code"] == "invalid_field"


@pytest.mark.slow
async def test_texts_with_forbidden_words(tmp_path):
    words = [{"entry": "bad*"}, {"entry": "worse", "action": "reject", "message": "Please be kind."}]
    async with running(tmp_path / "node") as node:
        ann, bob = await node.sign_up("ann"), await node.sign_up("bob")
        assert (await node.admin.post(WORDS, json={"words": words})).status_code == 204
        post = await ann.post_photo(caption="fine")
        assert (await ann.post_photo(picture((9, 9, 9)), caption="B.A.D"))["hidden"] == "review"
        comments = f"/v1/posts/{post['id']}/comments"
        made = await bob.call("POST", comments, json={"text": "so badly done"})
        assert made["in_review"] and (await bob.call("GET", comments))["comments"] == []
        assert "in_review" not in await bob.call("POST", comments, json={"text": "well done"})
        refused = await bob.ask("POST", comments, json={"text": "w0rse"})
        assert (refused.json()["code"], refused.json()["detail"]) == ("text_not_allowed", "Please be kind.")
        refused = await ann.ask("PATCH", f"/v1/posts/{post['id']}", json={"caption": "worse"})
        assert refused.json()["code"] == "text_not_allowed"
        walk = {"title": "Walk", "starts_at": "2099-01-01T00:00:00Z", "seats": 5}
        event = f"/v1/booking/events/{(await ann.call('POST', '/v1/booking/events', json=walk))['id']}"
        refused = await ann.ask("DELETE", f"{event}?message=worse")
        assert refused.json()["code"] == "text_not_allowed"
        assert (await ann.call("PATCH", "/v1/users/me", json={"bio": "bad"}))["bio"] == ""
        name = {"username": "badger", "password": "correct horse battery"}
        assert (await node.http.post("/v1/users", json=name)).json()["code"] == "text_not_allowed"
        old = {"created_at": "2020-01-01T00:00:00Z", "location": "", "draft": False, "sensitive": False}
        file = await ann.call("POST", "/v1/imports/files", content=picture((5, 5, 5)))
        imported = [
            old | {"key": f"{n:032x}", "caption": text, "files": [{"file": file["file"], "alt": ""}]}
            for n, text in enumerate(("worse", "bad"))
        ]
        results = (await ann.call("POST", "/v1/imports/posts", json={"posts": imported}))["results"]
        assert [one["code"] for one in results] == ["text_not_allowed", None]
        assert (await ann.call("GET", f"/v1/posts/{results[1]['post_id']}"))["hidden"] == "review"
        found = await queue(node)
        assert len(found) == 2
        [profile] = [one for case in found for one in case["items"] if one["kind"] == "user"]
        assert profile["waiting_texts"] == {"display_name": None, "bio": "bad"}
        removed = await node.admin.post(f"{WORDS}/remove", json={"entries": ["bad*", "worse"]})
        assert removed.json() == {"removed": 2}
        assert "in_review" not in await bob.call("POST", comments, json={"text": "bad"})


@pytest.mark.slow
async def test_new_accounts_have_limits_and_invited_ones_do_not(tmp_path):
    limits = [f"moderation.new_account_{kind}=2" for kind in ("posts", "comments", "follows", "links")]
    limits.append("moderation.new_account_days=3")
    async with running(tmp_path / "node", *limits) as node:
        ann, *others = [await node.sign_up(name) for name in ("ann", "bob", "cat", "dan")]
        post, _ = [await ann.post_photo(picture((n, 0, 0))) for n in range(2)]
        files = {"photo": ("photo.jpg", picture((3, 0, 0)), "image/jpeg")}
        key = {"Idempotency-Key": "one"}
        refused = await ann.ask("POST", "/v1/photos", files=files, headers=key)
        assert (refused.status_code, refused.json()["code"]) == (403, "new_account_limit")
        comments = f"/v1/posts/{post['id']}/comments"
        links = "https://a.example https://b.example https://c.example"
        refused = await ann.ask("POST", comments, json={"text": links})
        assert refused.json()["code"] == "new_account_limit"
        for _ in range(3):  # a retry does not count again
            await ann.call("POST", comments, json={"text": "hello"}, headers=key)
        await ann.call("POST", comments, json={"text": "again"})
        assert (await ann.ask("POST", comments, json={"text": "more"})).status_code == 403
        statuses = [
            (await ann.ask("POST", "/v1/follows", json={"followed_id": one.id})).status_code for one in others
        ]
        assert statuses == [200, 200, 403]
        made = (await node.admin.post("/v1/admin/invitations", json={})).json()
        name = {"username": "eva", "password": "correct horse battery", "invitation": made["url"]}
        token = (await node.http.post("/v1/users", json=name)).json()["access_token"]
        for n in range(20):
            files = {"photo": ("photo.jpg", picture((n, 9, 0)), "image/jpeg")}
            headers = {"Authorization": f"Bearer {token}"}
            assert (await node.http.post("/v1/photos", files=files, headers=headers)).status_code == 201


# --- the classifier --------------------------------------------------------------------------------------
@asynccontextmanager
async def hook(answers):
    """A program of the operator that gives these responses in turn. Yields its URL and the pictures that it
    got."""
    received = []

    async def answer(stream):
        async with stream:
            data = b""
            while b"\r\n\r\n" not in data:
                data += await stream.receive_some()
            head, _, body = data.partition(b"\r\n\r\n")
            length = next(
                int(line[15:]) for line in head.split(b"\r\n") if line.lower().startswith(b"content-length:")
            )
            while len(body) < length:
                body += await stream.receive_some()
            received.append(body)
            await stream.send_all(answers.pop(0) if answers else b"")

    async with trio.open_nursery() as nursery:
        listeners = await nursery.start(partial(trio.serve_tcp, answer, 0, host="127.0.0.1"))
        yield f"http://127.0.0.1:{listeners[0].socket.getsockname()[1]}/look", received
        nursery.cancel_scope.cancel()


def response(body, status="200 OK"):
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(data)}\r\nConnection: close\r\n\r\n".encode() + data


@pytest.mark.slow
async def test_a_program_of_the_operator_looks_at_new_photos(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.checks.classifier.RETRY_DELAY_MS", 50)
    nudity = {"findings": [{"category": "Nudity", "text": 0.97}]}
    answers = [
        *(response({}, "500 Oops"), response(b"<html>"), b"", response(b"x" * 100_000), response(nudity)),
        response({"findings": None, "took_ms": 3}),
    ]
    async with (
        hook(answers) as (url, received),
        running(tmp_path / "n", f"moderation.classifier_url={url}") as node,
    ):
        ann = await node.sign_up("ann")
        post = await ann.post_photo(picture(size=(640, 480)))
        assert post["hidden"] is None  # it is published meanwhile
        [case] = await eventually(partial(queue, node))
        assert "nudity" in json.dumps(case) and [item["id"] for item in case["items"]] == [post["id"]]
        await ann.post_photo(picture((4, 5, 6)))

        async def is_done():
            return len(received) == 6

        await eventually(is_done)
        assert Image.open(BytesIO(received[0])).size == (640, 480)
        assert len(await queue(node)) == 1


@pytest.mark.slow
async def test_a_local_model_looks_at_new_photos(tmp_path):
    (tmp_path / "model.onnx").write_bytes(colour_model(16))
    settings = (
        f"moderation.classifier_model={tmp_path / 'model.onnx'}",
        "moderation.classifier_labels=red=0.5/violence,green,blue=0.5",
        "moderation.classifier_size=16",
    )
    async with running(tmp_path / "node", *settings) as node:
        ann = await node.sign_up("ann")
        await ann.post_photo(picture((0, 250, 0)))
        post = await ann.post_photo(picture((250, 0, 0)))
        [case] = await eventually(partial(queue, node))
        assert [item["id"] for item in case["items"]] == [post["id"]]
        assert "violence" in json.dumps(case) and "red: 57%" in json.dumps(case)


@pytest.mark.slow
async def test_all_nodes_of_a_cluster_have_the_lists(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        digests = random.Random(1).randbytes(16 * 60_000).hex("\n", 16)  # more than one command has
        made = await import_list(a.node, digests)
        assert made["list"]["hashes"] == {"md5": 60_000}
        indexes = [one.data / "cache" / "hash-lists" / f"{made['list']['id']}.index" for one in (a, b)]
        await a.node.admin.post(WORDS, json={"words": [{"entry": "bad", "action": "reject"}]})
        ann = await b.node.sign_up("ann")

        async def is_known():
            refused = await ann.ask("PATCH", "/v1/users/me", json={"bio": "bad"})
            return refused.status_code == 422 and indexes[1].exists()

        await eventually(is_known)
        assert indexes[0].read_bytes() == indexes[1].read_bytes()
