"""Imports through the API: a plan, files, and posts that exist once."""

import json

import pytest
import trio

from node.features.archives.documents import SOURCE, import_mark
from node.features.imports import imported_media
from tests.node.features.answers import problem
from tests.node.features.archives.test_api import (
    made,
    opened,
    quick,  # noqa: F401  (a fixture)
)
from tests.node.node_fixture import picture, running


@pytest.fixture(autouse=True)
def soon(monkeypatch):
    monkeypatch.setattr(imported_media, "IDLE_INTERVAL_S", 0.1)
    monkeypatch.setattr(imported_media, "RUNNING_MS", 0)


def item(name, at=1_600_000_000, title="Old"):
    return {"media": [{"uri": f"media/posts/{name}.jpg", "creation_timestamp": at, "title": title}]}


async def planned(client, items, path="content/posts_1.json", name="", **more):
    return await client.call(
        "POST", "/v1/imports/plan", json={"path": path, "list": name, "items": items, **more}
    )


async def stored(client, content):
    return await client.ask("POST", "/v1/imports/files", content=content)


def new(post, *tokens):
    fields = ("key", "created_at", "caption", "location", "draft", "sensitive")
    files = [{"file": token, "alt": file["alt"]} for token, file in zip(tokens, post["files"], strict=True)]
    return {name: post[name] for name in fields} | {"files": files}


async def created(client, *posts):
    return (await client.call("POST", "/v1/imports/posts", json={"posts": posts}))["results"]


async def test_posts_are_imported_once_with_their_dates(node):
    ada = await node.sign_up("ada")
    plan = await planned(ada, [item("a"), {"media": []}])
    [post], [skipped] = plan["posts"], plan["skipped"]
    assert (post["post_id"], post["caption"], skipped["reason"]) == (None, "Old", "no_media")
    token = (await stored(ada, picture())).json()["file"]
    [result] = await created(ada, new(post, token))
    assert result["state"] == "imported"
    shown = await ada.call("GET", f"/v1/posts/{result['post_id']}")
    assert shown["created_at"].startswith("2020-09-13T12:26:40")
    [again] = await created(ada, new(post, token))
    assert (again["state"], again["post_id"]) == ("exists", result["post_id"])
    [known] = (await planned(ada, [item("a")]))["posts"]
    assert known["post_id"] == result["post_id"]


@pytest.mark.slow
async def test_an_archive_moves_to_another_account_and_adds_nothing_to_its_own(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    post = await ada.post_photo(picture(), caption="Sea", alt="Waves")
    archive = await made(ada.ask, "/v1/archives")
    with await opened(ada.ask, archive) as file:
        items = json.loads(file.read("posts/0001.json"))["posts"]
        [own] = (await planned(ada, items, "posts/0001.json", "posts"))["posts"]
        assert own["post_id"] == post["id"]
        [found] = (await planned(bob, items, "x/posts/0001.json", "posts", visibility="me"))["posts"]
        assert (found["post_id"], found["draft"]) == (None, True)
        token = (await stored(bob, file.read(found["files"][0]["path"]))).json()["file"]
    [result] = await created(bob, new(found, token))
    copy = await bob.call("GET", f"/v1/posts/{result['post_id']}")
    assert (copy["caption"], copy["media"][0]["alt"]) == ("Sea", "Waves")


async def test_bad_input_is_refused_for_each_post(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    answer = await ada.ask(
        "POST", "/v1/imports/plan", json={"path": "../posts.json", "list": "", "items": []}
    )
    problem(answer, 404, "not_found")
    answer = await ada.ask(
        "POST", "/v1/imports/plan", json={"path": "content/posts_1.json", "list": "", "items": [1] * 201}
    )
    problem(answer, 422, "invalid_field")
    problem(await stored(ada, b"no picture"), 415, "unsupported_media")
    [post] = (await planned(ada, [item("a")]))["posts"]
    token = (await stored(ada, picture())).json()["file"]
    forged = token.replace(" ", "0 ", 1)
    future = new(post, token) | {"created_at": "2999-01-01T00:00:00Z"}
    results = await created(ada, new(post, "x"), new(post, forged), future, new(post, token))
    assert [one["code"] for one in results] == ["invalid_field", "upload_expired", "invalid_field", None]
    [result] = await created(bob, new(post, token))
    assert result["code"] == "upload_expired"  # of somebody else


@pytest.mark.slow
async def test_several_photos_in_one_body(node):
    ada = await node.sign_up("ada")
    photos = [picture((1, 2, 3)), picture((4, 5, 6)), picture((1, 2, 3))]
    posts = (
        await planned(
            ada, [item(str(number), 1_600_000_000 + number) for number in range(3)], visibility="everybody"
        )
    )["posts"]

    async def send(content, sizes):
        headers = {"Heliograph-Sizes": sizes}
        return await ada.ask("POST", "/v1/imports/photos", content=content, headers=headers)

    sizes = ", ".join(str(len(photo)) for photo in photos)
    files = (await send(b"".join(photos), sizes)).json()["files"]
    new_posts = [new(post, file["file"]) for post, file in zip(posts, files, strict=True)]
    results = await created(ada, *new_posts)
    assert [one["state"] for one in results] == ["imported"] * 3
    for result, photo in zip(results, photos, strict=True):
        with trio.fail_after(20):
            while (post := await ada.call("GET", f"/v1/posts/{result['post_id']}"))["published_at"] is None:
                await trio.sleep(0.05)
        assert (await ada.ask("GET", post["media"][0]["urls"]["original"])).content == photo
    problem(await send(photos[0], f"{len(photos[0]) + 1}"), 422, "size_mismatch")
    problem(await send(photos[0] + b"text", f"{len(photos[0])}, 4"), 415, "unsupported_media")
    for sizes in ("", "0", "-1", "1, x", ", ".join(["1"] * 17)):
        problem(await send(b"", sizes), 422, "invalid_field")
    problem(await send(b"", "99999999"), 413, "too_large")


async def test_documents_with_wrong_ids_and_broken_html_are_planned(node):
    ada = await node.sign_up("ada")
    media = {"file": "a.jpg", "type": "image/jpeg", "width": 1, "height": 1, "alt": ""}
    own = {"id": "x", "key": import_mark(SOURCE, "x").hex(), "media": [media]}
    fields = {"created_at": "2020-01-01T00:00:00Z", "caption": "", "location": "", "published_at": None}
    [post] = (await planned(ada, [own | fields], "posts/0001.json", "posts"))["posts"]
    assert post["post_id"] is None
    actor = {"name": "Ada", "summary": "<![ & <p>Hello"}
    assert (await planned(ada, [actor], "actor.json", "."))["profile"]["bio"].endswith("Hello")


async def test_imports_need_accepted_texts_and_count_for_new_accounts(tmp_path):
    limits = ("moderation.new_account_days=3", "moderation.new_account_posts=1")
    async with running(tmp_path / "node", *limits) as node:
        ada = await node.sign_up("ada")
        posts = (await planned(ada, [item(name, 1_600_000_000 + len(name)) for name in ("a", "bb")]))["posts"]
        file = (await stored(ada, picture())).json()["file"]
        first, second = (new(post, file) for post in posts)
        assert [one["state"] for one in await created(ada, first)] == ["imported"]
        results = await created(ada, first, second)  # a repetition does not count
        assert [(one["state"], one["code"]) for one in results] == [
            ("exists", None),
            ("failed", "new_account_limit"),
        ]
        rules = {"text": "Be kind.", "important": True}
        assert (await node.admin.post("/v1/admin/site/texts/rules", json=rules)).is_success
        answer = await ada.ask("POST", "/v1/imports/posts", json={"posts": [first]})
        version = (await node.http.get("/v1/site")).json()["texts_version"]
        problem(answer, 403, "texts_not_accepted")
        await ada.call("PUT", "/v1/site/accepted", json={"texts_version": version})
        assert [one["state"] for one in await created(ada, first)] == ["exists"]


async def test_only_followers_see_what_only_followers_saw(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    me = "https://social.example/users/ada"
    attachment = {
        "type": "Document",
        "mediaType": "image/jpeg",
        "url": "/media_attachments/a.jpg",
        "name": None,
    }
    note = {
        "id": f"{me}/1",
        "published": "2022-11-05T08:00:00Z",
        "to": [f"{me}/followers"],
        "attachment": [attachment],
    }
    activity = {"type": "Create", "object": note}
    [post] = (await planned(ada, [activity], "outbox.json", "orderedItems", visibility="everybody"))["posts"]
    assert post["draft"] and post["draft_without_audience"]  # older clients make a draft of it
    [hidden] = (await planned(ada, [activity], "outbox.json", "orderedItems", visibility="me"))["posts"]
    assert hidden["draft"] and not hidden["draft_without_audience"] and "draft" in hidden["notes"]
    token = (await stored(ada, picture())).json()["file"]
    [result] = await created(ada, new(post, token) | {"draft": False, "audience": post["audience"]})
    problem(await ben.ask("GET", f"/v1/posts/{result['post_id']}"), 404, "not_found")
    shown = await ada.call("GET", f"/v1/posts/{result['post_id']}")
    assert shown["audience"] == "followers"


async def test_operators_can_forbid_to_fetch_photos(tmp_path):
    async with running(tmp_path / "node", "outgoing.fetch_photos=false") as node:
        ada = await node.sign_up("ada")
        assert (await ada.call("GET", "/v1/imports/documents"))["fetches"] is False
        post = {
            "key": "0" * 32,
            "created_at": "2020-01-01T00:00:00Z",
            "files": [{"url": "https://x.example/1.jpg"}],
        }
        [result] = await created(ada, post)
        assert (result["state"], result["code"]) == ("failed", "forbidden")
        url = {"display_name": "Ada", "picture_url": "https://x.example/1.jpg"}
        taken = await ada.call("POST", "/v1/imports/profile", json=url)
        assert taken["taken"] == ["display_name"] and "does not fetch" in taken["failed"]


async def test_items_with_too_many_parts_are_refused_before_they_are_read(node):
    ada = await node.sign_up("ada")
    body = {"path": "content/posts_1.json", "list": "", "items": [{"label_values": [{}] * 50_000}]}
    problem(await ada.ask("POST", "/v1/imports/plan", json=body), 422, "invalid_field")
