"""Accounts move between two installations, and from a Pixelfed server, with `heliograph export` and `import`.

Nodes, commands and the other server run in the process of the test.
"""

import json
import zipfile

import pytest
import trio

from cli.user import export as archive
from cli.user import linked_posts
from node.features.archives import builder
from node.features.imports import imported_media
from tests.cli.live import Person
from tests.node.features.guests.test_pages import add, shared
from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import PASSWORD, picture, running
from tests.node.web.visitors import Visitor
from tests.node.web_server import web_server

LATER = "2096-05-04T12:00:00.000Z"


@pytest.fixture(autouse=True)
def soon(monkeypatch):
    monkeypatch.setattr(imported_media, "IDLE_INTERVAL_S", 0.1)
    monkeypatch.setattr(imported_media, "BUSY_INTERVAL_S", 0.05)
    monkeypatch.setattr(imported_media, "RUNNING_MS", 0)
    monkeypatch.setattr(imported_media, "JOBS_MIN", 20)
    monkeypatch.setattr(builder, "PAGE_POSTS", 2)
    monkeypatch.setattr(archive, "POLL_INTERVAL_S", 0.05)
    monkeypatch.setattr(linked_posts, "POLL_INTERVAL_S", 0.05)


async def typed(person, *words, **options):
    """The JSON that a command prints. The log of the nodes is between its lines."""
    result = await trio.to_thread.run_sync(lambda: person.type(*words, "--json", **options))
    return json.JSONDecoder().raw_decode(result.stdout, result.stdout.index("{"))[0]


async def at_terminal(user, home):
    person = Person(user.node.url, home)
    await trio.to_thread.run_sync(
        lambda: person.type("login", user.name, "--password-stdin", stdin=PASSWORD + "\n")
    )
    return person


async def processed(user):
    """Return when all imported photos have their sizes."""
    await user.node.settled()
    with trio.fail_after(20):
        while True:
            page = await user.call("GET", f"/v1/users/{user.id}/photos")
            if all(post["upload_status"] == "complete" for post in page["photos"]):
                return
            await trio.sleep(0.05)


def archived(path):
    """What an archive says, without what belongs to the installation: ids, names of files, likes, when a post
    was stored there, and the order of drafts."""
    with zipfile.ZipFile(path) as found:
        assert found.testzip() is None
        index = json.loads(found.read("heliograph.json"))
        posts = [post for name in index["documents"] for post in json.loads(found.read(name))["posts"]]

        def content(medium):
            texts = [{**text, "file": found.read(text["file"])} for text in medium.get("captions", ())]
            return {**medium, "file": found.read(medium["file"]), "captions": texts}

        profile = {name: index["profile"][name] for name in ("display_name", "bio", "picture")}
        profile["picture"] = found.read(profile["picture"])
        for post in posts:
            for name in ("id", "like_count", "created_at"):
                del post[name]
            for comment in post["comments"]:
                if comment.get("own"):
                    del comment["username"]  # that of the account
            for name in ("media", "guest_photos"):
                post[name] = [content(medium) for medium in post[name]]
        order = [post["key"] for post in posts if not post["draft"]]
        return profile, {post["key"]: post for post in posts}, order


async def furnished(node):
    """An account with everything that an archive has, except albums and videos."""
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    face = await ada.post_photo(picture((1, 2, 3)), caption="Me", license="CC-BY-4.0")
    await ada.call(
        "PATCH",
        "/v1/users/me",
        json={"display_name": "Ada L.", "bio": "Hills", "avatar_media_id": face["media"][0]["id"]},
    )
    sea = await ada.post_photo(picture((4, 5, 6)), caption="The sea\n#kiel", alt="Waves", location="Kiel")
    await ada.call("PATCH", f"/v1/media/{sea['media'][0]['id']}", json={"focus": {"x": 20, "y": 80}})
    await ada.call("PATCH", f"/v1/posts/{face['id']}", json={"date": "1954-07"})
    for user, text in ((ben, "Nice"), (ada, "Thanks")):
        await user.call("POST", f"/v1/posts/{sea['id']}/comments", json={"text": text})
    await ben.call("POST", f"/v1/posts/{sea['id']}/like")
    await ada.call("POST", f"/v1/users/{ben.id}/follow")
    async with Visitor(node) as guest:
        await add(guest, await shared(ada, sea, may_add=True), picture((7, 8, 9)), name="Eve")
    for number, options in enumerate(({"publish_at": LATER}, {"draft": "true"})):
        files = {"photo": ("x.jpg", picture((99, number, 0)), "image/jpeg")}
        await ada.call("POST", "/v1/photos", files=files, data={"caption": f"Later {number}", **options})
    await node.settled()
    return ada


async def post_album(person, folder):
    """Post two photos, and a video with subtitles."""
    names = [folder / name for name in ("a.jpg", "b.jpg", "c.mp4")]
    for number, name in enumerate(names[:2]):
        name.write_bytes(picture((50, number, 0)))
    video(names[2], (160, 90), 1, 10)
    (folder / "c.srt").write_text("1\n00:00:00,000 --> 00:00:01,000\nHallo\n")
    texts = ("--caption", "Trip", "--alt", "Tent", "--alt", "", "--alt", "Waves", "--license", "CC-BY-SA-4.0")
    await typed(person, "post", *names, *texts, "--captions", f"3:de={folder / 'c.srt'}")


@pytest.mark.slow
async def test_an_account_moves_to_another_installation_and_further(tmp_path):
    async with running(tmp_path / "one") as one, running(tmp_path / "two") as two:
        ada = await furnished(one)
        await two.sign_up("ben")
        person = await at_terminal(ada, tmp_path / "ada")
        await post_album(person, tmp_path)
        await typed(person, "export", "--output", tmp_path / "0.zip")
        for number, name in enumerate(("eve", "fay"), 1):
            user = await two.sign_up(name)
            person = await at_terminal(user, tmp_path / name)
            result = await typed(person, "import", tmp_path / f"{number - 1}.zip")
            assert (result["imported"], result["failed"]) == (5, 0)
            assert result["people"] == (["ben"] if number == 1 else [])  # follows are only suggested
            assert result["profile"] == {
                "taken": ["display_name", "bio", "picture"],
                "kept": [],
                "failed": None,
            }
            notes = {item["name"]: item.get("notes", []) for item in result["items"]}
            assert notes["The sea #kiel"] == (["likes", "quoted"] if number == 1 else [])
            await processed(user)
            again = await typed(person, "import", tmp_path / f"{number - 1}.zip")
            assert (again["imported"], again["exists"], again["profile"]["taken"]) == (0, 5, [])
            await typed(person, "export", "--output", tmp_path / f"{number}.zip")
    before, moved, further = (archived(tmp_path / f"{number}.zip") for number in range(3))
    assert moved == further
    [sea] = [post for post in before[1].values() if post["caption"] == "The sea\n#kiel"]
    assert (sea["media"][0]["focus"], [one["added_by"] for one in sea["guest_photos"]]) == ([20, 80], ["Eve"])
    [trip] = [post for post in before[1].values() if post["caption"] == "Trip"]
    assert [one["alt"] for one in trip["media"]] == ["Tent", "", "Waves"]
    assert b"Hallo" in trip["media"][2]["captions"][0]["file"]
    day = sea["comments"][0]["created_at"]
    sea["comments"][0] = {"text": f"ben, {day[:10]}: “Nice”", "created_at": day, "own": True}
    assert moved == before


@pytest.mark.slow
async def test_photos_of_pixelfed_come_from_its_server(tmp_path):
    photos = {f"/storage/m/{number}.jpg": picture((number, 50, 50)) for number in range(3)}
    pages = {path: (200, {"Content-Type": "image/jpeg"}, data) for path, data in photos.items()}
    pages["/storage/avatars/ada.png"] = (200, {}, picture((3, 3, 3), form="PNG"))
    async with web_server(pages) as pixelfed:
        site = f"http://127.0.0.1:{pixelfed.port}"
        posts = [
            status(site, number, media)
            for number, media in enumerate([["0.jpg", "1.jpg"], ["2.jpg", "gone.jpg"], ["gone.jpg"]])
        ]
        posts.append(status("http://photos.example", 9, ["0.jpg"]))  # would need HTTPS
        (tmp_path / "pixelfed-statuses.json").write_text(json.dumps(posts))
        async with running(tmp_path / "node", f"outgoing.allowed_hosts=127.0.0.1:{pixelfed.port}") as node:
            ada = await node.sign_up("ada")
            person = await at_terminal(ada, tmp_path / "ada")
            result = await typed(person, "import", tmp_path / "pixelfed-statuses.json", code=1)
            assert (result["imported"], result["failed"], result["missing"]) == (2, 2, 0)
            reasons = {item["name"]: item.get("reason", "") for item in result["items"]}
            assert (
                reasons["Post 0"] == ""
                and "gone.jpg: the server answered with status 404" in reasons["Post 1"]
            )
            assert "only https" in reasons["Post 9"]
            assert result["profile"]["taken"] == ["display_name", "bio", "picture"]
            await processed(ada)
            found = (await ada.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]
            assert [(post["caption"], len(post["media"])) for post in found] == [("Post 1", 1), ("Post 0", 2)]
            page = await ada.call("GET", "/v1/imports/linked", params={"limit": 3})
            assert [item["state"] for item in page["items"]] == ["failed", "failed", "imported"]
            rest = await ada.call("GET", "/v1/imports/linked", params={"cursor": page["next_cursor"]})
            assert [item["state"] for item in rest["items"]] == ["imported"] and rest["fetching"] == 0
            await ada.call("DELETE", "/v1/imports/linked")
            assert (await ada.call("GET", "/v1/imports/linked"))["items"] == []
    assert {headers["host"] for _, _, headers in pixelfed.requests} == {f"127.0.0.1:{pixelfed.port}"}


def status(site, number, media):
    """A post as Pixelfed exports it."""
    account = {
        "username": "ada", "display_name": "Ada", "note": "Hills", "note_text": "Hills",
        "avatar": f"{site}/storage/avatars/ada.png",
    }  # fmt: skip
    attachments = [
        {
            "id": name,
            "type": "image",
            "url": f"{site}/storage/m/{name}",
            "description": "Hill",
            "license": None,
        }
        for name in media
    ]
    return {
        "_v": 1, "id": str(number), "uri": f"{site}/p/ada/{number}", "url": f"{site}/p/ada/{number}",
        "reblog": None, "content": f"Post {number}", "content_text": f"Post {number}",
        "created_at": f"2022-0{number + 1 if number < 9 else 9}-01T10:00:00.000Z", "sensitive": False,
        "spoiler_text": "", "visibility": "public", "pf_type": "photo", "place": None,
        "media_attachments": attachments, "account": account,
    }  # fmt: skip


@pytest.mark.slow
async def test_photos_are_fetched_after_a_restart(tmp_path):
    pages = {"/1.jpg": (200, {}, None)}  # never arrives
    async with web_server(pages) as other:
        allowed = f"outgoing.allowed_hosts=127.0.0.1:{other.port}"
        async with running(tmp_path / "node", allowed) as node:
            ada = await node.sign_up("ada")
            file = {"url": f"http://127.0.0.1:{other.port}/1.jpg"}
            post = {"key": "ab" * 16, "created_at": "2020-01-01T00:00:00Z", "files": [file], "name": "Sea"}
            answer = await ada.call("POST", "/v1/imports/posts", json={"posts": [post]})
            assert answer["results"][0]["state"] == "fetching"
            with trio.fail_after(20):
                while not other.requests:
                    await trio.sleep(0.05)
        pages["/1.jpg"] = (200, {}, picture())
        async with running(tmp_path / "node", allowed) as node:
            ada = await node.sign_in("ada")
            with trio.fail_after(20):
                while (found := await ada.call("GET", "/v1/imports/linked"))["fetching"]:
                    await trio.sleep(0.05)
            assert [(item["name"], item["state"]) for item in found["items"]] == [("Sea", "imported")]
