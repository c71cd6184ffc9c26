"""Archives of accounts: made in the background, downloaded in pieces, readable without the node."""

import re
import zipfile
from io import BytesIO

import msgspec
import pytest
import trio

from node.features.archives import builder, documents
from node.features.archives.documents import FORMAT, Index
from storage.part_list import PART_BYTES
from tests.node.features.answers import problem
from tests.node.node_fixture import large_picture, picture

SECRETS = re.compile(rb"argon2|refresh_hash|password_hash")


@pytest.fixture(autouse=True)
def quick(monkeypatch):
    monkeypatch.setattr(builder, "CHECK_INTERVAL_S", 0.02)
    monkeypatch.setattr(builder, "PAGE_POSTS", 2)
    monkeypatch.setattr(builder, "RECORDED_FILES", 2)


async def made(ask, path, place=None):
    """Request an archive and return it when it is ready. `ask` sends requests."""
    answer = await ask("POST", path, json={"language": "de"})
    assert answer.status_code == 202, answer.text
    archive = answer.json()
    with trio.fail_after(20):
        while archive["state"] == "waiting":
            await trio.sleep(0.05)
            archive = (await ask("GET", f"{path}/{archive['id']}")).json()
    assert archive["state"] == "ready", archive["failure"]
    return archive


async def opened(ask, archive):
    answer = await ask("GET", archive["url"])
    assert (answer.status_code, len(answer.content)) == (200, archive["size"])
    found = zipfile.ZipFile(BytesIO(answer.content))
    assert found.testzip() is None
    return found


@pytest.mark.slow
async def test_an_archive_has_everything_and_opens_from_disk(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    photos = [picture((number, 1, 1)) for number in range(4)] + [large_picture(2 * PART_BYTES + 7)]
    posts = [
        await ada.post_photo(photo, caption=f"<b>No. {number}", alt="Hügel & Tal")
        for number, photo in enumerate(photos)
    ]
    await bob.follow(ada)
    await bob.call("POST", f"/v1/posts/{posts[0]['id']}/comments", json={"text": "<i>schön"})
    await ada.call("POST", f"/v1/posts/{posts[0]['id']}/like")
    await ada.call("PATCH", f"/v1/posts/{posts[1]['id']}", json={"date": "1954"})
    archive = await made(ada.ask, "/v1/archives")
    assert (archive["posts"], archive["files"]) == (5, 5)
    found = await opened(ada.ask, archive)
    index = msgspec.json.decode(found.read("heliograph.json"), type=Index)
    assert (index.format, index.version, index.profile.username) == (FORMAT, 1, "ada")
    listed = [post for name in index.documents for post in msgspec.json.decode(found.read(name))["posts"]]
    assert [post["caption"] for post in listed] == [f"<b>No. {number}" for number in (4, 3, 2, 0, 1)]
    for post in listed:
        [medium] = post["media"]
        assert found.read(medium["file"]) == photos[int(post["caption"][-1])]
        assert found.getinfo(medium["file"]).compress_type == zipfile.ZIP_STORED
        assert medium["alt"] == "Hügel & Tal"
    assert [(one["username"], one["text"]) for one in listed[3]["comments"]] == [("bob", "<i>schön")]
    assert msgspec.json.decode(found.read("data/followers.json"))[0]["username"] == "bob"
    assert "data/sessions.json" not in found.namelist()
    check_pages(found)
    assert "Archiv vom" in found.read("index.html").decode()


def check_pages(found):
    """Follow all links from the first page: they lead to files of the archive, and users' texts are
    escaped."""
    names, seen, waiting = set(found.namelist()), set(), ["index.html"]
    while waiting:
        page = waiting.pop()
        if page in seen:
            continue
        seen.add(page)
        html = found.read(page).decode()
        assert "<b>" not in html and "<i>" not in html and "://" not in html
        for target in re.findall(r'(?:href|src)="([^"]+)"', html):
            path = target.removeprefix("../") if page.startswith("pages/") else target
            assert path in names, target
            if path.endswith(".html"):
                waiting.append(path)
    assert seen == {name for name in names if name.endswith(".html")} and len(seen) == 3


@pytest.mark.slow
async def test_photos_sent_in_messages_are_in_the_archive_of_their_sender_alone(node, monkeypatch):
    monkeypatch.setattr(builder, "MEDIA_AT_ONCE", 1)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    photos = [picture((number, 9, 9)) for number in range(2)]
    await ada.post_photo(picture())
    sent = [await ada.upload(photo) for photo in photos]
    await bob.follow(ada)
    await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"text": "Here", "media_ids": sent})
    found = await opened(ada.ask, await made(ada.ask, "/v1/archives"))
    (message,) = msgspec.json.decode(found.read("data/messages.json"))
    assert [found.read(file) for file in message["photos"]] == photos
    found = await opened(bob.ask, await made(bob.ask, "/v1/archives"))
    (message,) = msgspec.json.decode(found.read("data/messages.json"))
    assert (message["text"], message["photos"]) == ("Here", [])
    assert not [name for name in found.namelist() if name.endswith(".jpg")]


@pytest.mark.slow
async def test_many_comments_have_a_document_of_their_own(node, monkeypatch):
    monkeypatch.setattr(documents, "COMMENTS_MAX", 2)
    ada = await node.sign_up("ada")
    post = await ada.post_photo()
    for number in range(3):
        await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": f"No. {number}"})
    found = await opened(ada.ask, await made(ada.ask, "/v1/archives"))
    [listed] = msgspec.json.decode(found.read("posts/0001.json"))["posts"]
    assert ([one["text"] for one in listed["comments"]], listed["comment_count"]) == (["No. 1", "No. 2"], 3)
    everything = msgspec.json.decode(found.read(listed["all_comments"]))
    assert [one["text"] for one in everything] == ["No. 2", "No. 1", "No. 0"]


@pytest.mark.slow
async def test_a_download_continues_where_it_was_interrupted(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.post_photo()
    archive = await made(ada.ask, "/v1/archives")
    whole = (await ada.ask("GET", archive["url"])).content
    data, etag = b"", None
    while len(data) < archive["size"]:
        headers = {"Range": f"bytes={len(data)}-{len(data) + 999}", **({"If-Range": etag} if etag else {})}
        answer = await ada.ask("GET", archive["url"], headers=headers)
        assert answer.status_code == 206
        etag, data = answer.headers["ETag"], data + answer.content
    assert data == whole
    problem(await bob.ask("GET", archive["url"]), 404, "not_found")
    problem(await node.http.get(archive["url"]), 401, "unauthenticated")
    assert (await ada.ask("DELETE", f"/v1/archives/{archive['id']}")).status_code == 204
    problem(await ada.ask("GET", archive["url"]), 404, "not_found")
    assert await ada.call("GET", "/v1/archives") == {"archives": []}


@pytest.mark.slow
async def test_a_persons_data_without_the_names_of_others_who_reported_them(node):
    ada = await node.sign_up("ada")
    await ada.post_photo()
    await node.http.post("/v1/sessions", json={"username": "ada", "password": "wrong one"})
    with trio.fail_after(30):
        while "sign_in_failed" not in (await node.admin.get("/v1/admin/log")).text:
            await trio.sleep(0.05)
    archive = await made(node.admin.request, f"/v1/admin/accounts/{ada.id}/archives")
    found = await opened(node.admin.request, archive)
    data = {name: found.read(name) for name in found.namelist() if name.startswith("data/")}
    assert len(msgspec.json.decode(data["data/sessions.json"])) == 1
    events = {entry["event"] for entry in msgspec.json.decode(data["data/log.json"])}
    assert {"sign_up", "sign_in_failed"} <= events
    assert not any(SECRETS.search(text) for text in data.values())
    assert await ada.call("GET", "/v1/archives") == {"archives": []}
    problem(await ada.ask("GET", f"/v1/archives/{archive['id']}/file"), 404, "not_found")
    log = (await node.admin.get("/v1/admin/log", params={"stream": "admin"})).json()["entries"]
    assert {"request_for_person", "download_for_person"} <= {entry["event"] for entry in log}


async def test_a_photo_in_two_posts_is_one_file(node):
    ada = await node.sign_up("ada")
    medium = (await ada.post_photo(picture(1)))["media"][0]["id"]
    await ada.call("POST", "/v1/posts", json={"media_ids": [medium]})
    await node.settled()
    names = (await opened(ada.ask, await made(ada.ask, "/v1/archives"))).namelist()
    assert len([name for name in names if name.startswith("media/")]) == 1
