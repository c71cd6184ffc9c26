"""`heliograph import` with archives of each network, built as these networks build them."""

import io
import json
import os
import tarfile
import threading
import zipfile
from contextlib import chdir
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cli.user import import_archive
from tests.cli.live import Person, running
from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import small_landscape

PUBLIC = "https://www.w3.org/ns/activitystreams#Public"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running(tmp_path_factory.mktemp("node") / "data") as url:
        yield url


def packed(path, files):
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content if isinstance(content, bytes) else json.dumps(content))
    return path


@pytest.mark.slow
def test_an_account_moves_to_another_installation(node, tmp_path):
    ada = Person(node, tmp_path / "ada").sign_up("ada")
    for number in range(3):
        (tmp_path / f"{number}.jpg").write_bytes(small_landscape(number))
    ada.json(
        "post", tmp_path / "0.jpg", tmp_path / "1.jpg", "--caption", "Two\nhills", "--alt", "ä", "--alt", "b"
    )
    ada.json("post", tmp_path / "2.jpg", "--caption", "One")
    ada.json("export", "--output", tmp_path / "ada.zip")
    again = ada.json("import", tmp_path / "ada.zip")
    assert (again["imported"], again["exists"]) == (0, 2)
    with running(tmp_path / "other") as url:
        eve = Person(url, tmp_path / "eve").sign_up("eve")
        result = eve.json("import", tmp_path / "ada.zip")
        assert (result["imported"], result["exists"]) == (2, 0)
        assert eve.json("import", tmp_path / "ada.zip")["exists"] == 2
        eve.json("export", "--output", tmp_path / "eve.zip")
    mine, copy = (archived(tmp_path / name) for name in ("ada.zip", "eve.zip"))
    assert copy == mine


def archived(path):
    """What an archive says about its posts, with the bytes of the photos, but without what belongs to the
    installation."""
    with zipfile.ZipFile(path) as archive:
        posts = json.loads(archive.read("posts/0001.json"))["posts"]
        kept = ("key", "caption", "location", "license", "draft")
        return [
            {name: post[name] for name in kept}
            | {"at": post["published_at"] or post["created_at"]}
            | {"media": [(one["alt"], archive.read(one["file"])) for one in post["media"]]}
            for post in posts
        ]


@pytest.mark.slow
def test_instagram_in_two_parts(node, tmp_path, monkeypatch):
    bob = Person(node, tmp_path / "bob").sign_up("bob")
    media = [
        {"uri": f"media/posts/202001/{number}.jpg", "creation_timestamp": 1_580_000_000 + number, "title": ""}
        for number in range(12)
    ]
    posts = [
        {"media": media, "title": "Caf\u00c3\u00a9", "creation_timestamp": 1_580_000_100},
        {"media": [{"uri": "media/posts/201901/x.jpg", "creation_timestamp": 1_546_300_800, "title": "x"}]},
        {"media": [{"uri": "media/posts/201901/y.jpg", "creation_timestamp": 1_546_300_900, "title": "bad"}]},
    ]
    files = {one["uri"]: small_landscape(number) for number, one in enumerate(media)}
    # A second description of a post, whose labels are in a language that is not known.
    again = (
        {"label": "캡션", "value": "x"},
        {"label": "미디어", "media": [{"uri": "media/posts/201901/x.jpg"}]},
    )
    activity = "your_instagram_activity/media"
    documents = {f"{activity}/posts.json": {"timestamp": 1_546_300_801, "media": [], "label_values": again}}
    first = packed(tmp_path / "1.zip", documents | {f"{activity}/posts_1.json": posts})
    second = packed(
        tmp_path / "2.zip",
        files
        | {"../../media/posts/201901/x.jpg": small_landscape(50), "media/posts/201901/y.jpg": b"<html>"},
    )
    alone = bob.type("import", first, code=1)
    assert "4 items could not be imported" in alone.stderr
    monkeypatch.setattr(import_archive, "RESUMABLE_BYTES", 0)
    monkeypatch.setattr(import_archive, "BATCH_BYTES", 0)
    result = bob.type("import", first, second, "--json", code=1)
    found = json.loads(result.stdout)
    assert (found["imported"], found["failed"], found["missing"]) == (3, 1, 0)
    [bad] = [item for item in found["items"] if item["state"] == "failed"]
    assert (bad["name"], "y.jpg" in bad["reason"]) == ("bad", True)
    names = {item["name"] for item in found["items"] if item["state"] == "imported"}
    assert names == {"Café", "Café (2/2)", "x"}
    again = json.loads(bob.type("import", second, first, "--json", code=1).stdout)
    assert (again["imported"], again["exists"]) == (0, 3)


@pytest.mark.slow
def test_instagram_in_html_and_with_subtitles(node, tmp_path):
    """The same post in JSON is known afterwards. Subtitles that are missing hold no video back."""
    fay = Person(node, tmp_path / "fay").sign_up("fay")
    clip = video(tmp_path / "clip.mp4", (160, 90), 1, 10).read_bytes()
    box = (
        '<div class="pam uiBoxWhite noborder"><h2 class="_3-95 _2pim">Hills</h2>{}<div class="_3-94">{}</div>'
    )
    files = "".join(f'<img src="media/posts/202101/{name}">' for name in ("a.jpg", "b.mp4"))
    pages = {
        "your_instagram_activity\\media\\posts_1.html": box.format(files, "Jan 5, 2021 3:04 pm").encode(),
        "media\\posts\\202101\\a.jpg": small_landscape(60),
        "media\\posts\\202101\\b.mp4": clip,
    }
    assert fay.json("import", packed(tmp_path / "html.zip", pages))["imported"] == 1

    def filmed(name, at):
        subtitles = {"video_metadata": {"subtitles": {"uri": f"media/other/{name}.srt"}}}
        uri = f"media/posts/202101/{name}.mp4"
        return {"media": [{"uri": uri, "creation_timestamp": at, "title": name, "media_metadata": subtitles}]}

    album = {"media": [{"uri": "media/posts/202101/a.jpg", "creation_timestamp": 1_609_859_040}]}
    documents = {
        "content/posts_1.json": album,  # a list with a single post is only that post
        "content/reels.json": {"ig_reels_media": [filmed("c", 1_610_000_000), filmed("d", 1_620_000_000)]},
        "media/posts/202101/c.mp4": clip,
        "media/posts/202101/d.mp4": clip,
        "media/other/c.srt": b"1\n00:00:00,000 --> 00:00:01,000\nHello\n",
    }
    with zipfile.ZipFile(tmp_path / "json.zip", "w") as archive:  # not compressed
        for name, content in documents.items():
            archive.writestr(name, content if isinstance(content, bytes) else json.dumps(content))
    result = fay.json("import", tmp_path / "json.zip")
    assert (result["imported"], result["exists"]) == (2, 1)
    assert "d.srt: not in these files" in next(one["reason"] for one in result["items"] if one["name"] == "d")
    fay.json("export", "--output", tmp_path / "fay.zip")
    with zipfile.ZipFile(tmp_path / "fay.zip") as archive:
        posts = json.loads(archive.read("posts/0001.json"))["posts"]
        [captions] = [text for post in posts for medium in post["media"] for text in medium["captions"]]
        assert b"Hello" in archive.read(captions["file"])
    assert [post["created_at"][:10] for post in posts] == ["2021-05-03", "2021-01-07", "2021-01-05"]
    with zipfile.ZipFile(tmp_path / "json.zip") as archive:
        archive.extractall(tmp_path / "unpacked")
    hal = Person(node, tmp_path / "hal").sign_up("hal")  # imports the folders one by one
    folders = [tmp_path / "unpacked" / name for name in ("content", "media")]
    found = json.loads(hal.type("import", *folders, "--json", code=1).stdout)
    assert (found["imported"], found["missing"]) == (2, 1)  # a.jpg is only in the other archive
    damaged = (tmp_path / "json.zip").read_bytes().replace(clip[-50:], bytes(50))
    (tmp_path / "json.zip").write_bytes(damaged)
    gil = Person(node, tmp_path / "gil").sign_up("gil")
    assert "checksum is wrong" in gil.type("import", tmp_path / "json.zip", code=1).stderr


def test_mastodon_as_tar(node, tmp_path):
    cem = Person(node, tmp_path / "cem").sign_up("cem")
    me = "https://social.example/users/cem"
    path = "/media_attachments/files/109/1/original/a.jpg"
    post = {
        "id": f"{me}/statuses/1",
        "type": "Note",
        "published": "2022-11-05T08:00:00Z",
        "to": [PUBLIC],
        "cc": [f"{me}/followers"],
        "content": "<p>Hi</p>",
        "attachment": [{"type": "Document", "mediaType": "image/jpeg", "url": path, "name": "Hill"}],
    }
    text = post | {"id": "2", "attachment": [], "content": "\0"}
    activities = [{"type": "Create", "object": one, "published": post["published"]} for one in (post, text)]
    documents = {
        "outbox.json": json.dumps({"type": "OrderedCollection", "orderedItems": activities}),
        "actor.json": json.dumps({"type": "Person", "name": "Cem Ö.", "summary": "<p>Bio</p>"}),
    }
    archive = tmp_path / "archive.tar.gz"
    with tarfile.open(archive, "w:gz") as file:
        for name, content in {**documents, path[1:]: small_landscape(3)}.items():
            data = content if isinstance(content, bytes) else content.encode()
            info = tarfile.TarInfo(name)
            info.size = len(data)
            file.addfile(info, io.BytesIO(data))
    result = cem.json("import", archive, "--visibility", "me")
    assert (result["imported"], result["skipped"]) == (1, 1)
    [draft] = cem.json("drafts")["posts"]
    assert (draft["caption"], draft["media"][0]["alt"]) == ("Hi", "Hill")


@pytest.mark.slow
def test_pixelfed_photos_come_only_from_the_named_host(node, tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site/a.jpg").write_bytes(small_landscape(4))

    class Quiet(SimpleHTTPRequestHandler):
        def log_message(self, *_words):
            pass

    server = ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=tmp_path / "site"))
    threading.Thread(target=server.serve_forever).start()
    host = f"127.0.0.1:{server.server_port}"
    status = {
        "id": "1",
        "url": "https://pix.example/p/dan/1",
        "created_at": "2023-02-03T10:00:00.000Z",
        "content_text": "Sea",
        "visibility": "public",
        "media_attachments": [{"url": f"http://{host}/a.jpg", "description": "Waves"}],
    }
    document = tmp_path / "pixelfed-statuses.json"
    document.write_text(json.dumps([{"data": [status]}]), encoding="utf-16")
    dan = Person(node, tmp_path / "dan").sign_up("dan")
    try:
        assert "a.jpg" in dan.type("import", document, code=1).stderr
        dan.type("import", document, "--fetch-from", "pix.example", code=1)
        assert dan.json("import", document, "--fetch-from", host)["imported"] == 1
    finally:
        server.shutdown()
        server.server_close()


@pytest.mark.slow
def test_files_that_are_no_archives(node, tmp_path):
    eli = Person(node, tmp_path / "eli").sign_up("eli")
    (tmp_path / "notes.txt").write_text("hello")
    assert "there are no posts" in eli.type("import", tmp_path / "notes.txt", code=1).stderr
    broken = packed(tmp_path / "broken.zip", {"content/posts_1.json": [], "a": bytes(1000)}).read_bytes()
    (tmp_path / "broken.zip").write_bytes(broken[:40] + broken[60:])
    eli.type("import", tmp_path / "broken.zip", code=1)
    assert "Name the ZIP files" in eli.type("import", tmp_path, code=1).stderr
    (tmp_path / "begun.zip").write_bytes(broken[:80])
    assert "only the beginning" in eli.type("import", tmp_path / "begun.zip", code=1).stderr


@pytest.mark.slow
def test_a_folder_that_cannot_be_listed_is_named(node, tmp_path):
    """Its path is too long, because a permission would not stop root."""
    person = Person(node, tmp_path / "home").sign_up("unlisted")
    deepest = tmp_path / "archive"
    while len(str(deepest)) < os.pathconf("/", "PC_PATH_MAX") - 200:
        deepest /= "a" * 100
    deepest.mkdir(parents=True)
    with chdir(deepest):
        os.mkdir("b" * 200)
    refused = person.type("import", tmp_path / "archive", code=1)
    assert "bbb cannot be read: File name too long" in refused.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("path", "service"), [("photo_1.json", "Flickr"), ("Takeout/Google Fotos/a.jpg.json", "Google Takeout")]
)
def test_archives_of_other_services_are_named(node, tmp_path, path, service):
    person = Person(node, tmp_path / "home").sign_up(service.split()[0].lower() + "_user")
    refused = person.type("import", packed(tmp_path / "a.zip", {path: {}}), code=1)
    assert f"archive of {service}" in refused.stderr


LISTS = {
    "Blocking-2026-07-04.CSV": "pest@photos.example\r\nstranger@far.example\r\nsomebody\r\n",
    "muting (1).csv": "Account address;Hide notifications\nLOUD@Photos.Example;1\nquiet@far.example;1\n;\n",
    "blocked_domains.csv": "far.example\n",
    "following_accounts.csv": "Account address,Show boosts\nowl@near.example,true\n",
    "bookmarks.csv": "https://far.example/1\n",
    "._bookmarks.csv": "hidden",
}


@pytest.mark.slow
def test_the_report_names_all_that_lists_leave_out(tmp_path):
    archive = packed(tmp_path / "lists.zip", {name: text.encode() for name, text in LISTS.items()})
    with running(tmp_path / "data", "http.public_url=http://photos.example") as url:
        lea, *_ = [Person(url, tmp_path / name).sign_up(name) for name in ("lea", "pest", "loud")]
        result, report = lea.json("import", archive), lea.type("import", archive).stderr
        refusal = lea.type("import", packed(archive, {"lists.csv": b"a"}), code=1).stderr
    assert result["settings"] == ["blocks", "mutes"]
    assert {item["name"]: item["reason"] for item in result["items"]} == {
        "stranger@far.example": import_archive.WHY["unknown_blocked"],
        "quiet@far.example": import_archive.WHY["unknown_muted"],
        "somebody": import_archive.WHY["no_address"],
        "far.example": import_archive.WHY["blocked_server"],
    }
    assert (result["unknown_people"], result["unused_files"]) == (["owl@near.example"], ["bookmarks.csv"])
    assert all(name in report for name in ("stranger@", "(far.example)", "owl@", "bookmarks.csv"))
    assert "lists.csv" in refusal
