"""`heliograph album`, with a node in a process of its own or of the test."""

import json
import os
from contextlib import contextmanager

import httpx
import pytest
import trio
from PIL import Image
from structlog.testing import capture_logs

from cli.user.albums import command
from cli.user.albums.file_texts import sidecar_fields
from cli.user.albums.folder_scan import scan
from cli.user.albums.report import Report
from node.features.albums import actions, commands
from node.features.folders import api, reads
from storage.part_list import PART_BYTES
from tests.cli.live import Person, running
from tests.cli.user.folders import files_in, folder_with, live_export
from tests.node import node_fixture
from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import large_picture, picture

SIDECAR = """<?xpacket begin="\ufeff"?><x:xmpmeta xmlns:x="adobe:ns:meta/">
<rdf:RDF xmlns:rdf="http://www.w3.org/1999/02/22-rdf-syntax-ns#">
<rdf:Description xmlns:dc="http://purl.org/dc/elements/1.1/" xmlns:exif="http://ns.adobe.com/exif/1.0/"
 exif:DateTimeOriginal="2004-05-06T07:08:09.00+02:00">
<dc:description><rdf:Alt><rdf:li xml:lang="x-default">Gänse</rdf:li></rdf:Alt></dc:description>
<dc:subject><rdf:Bag><rdf:li>bird</rdf:li><rdf:li>lake</rdf:li></rdf:Bag></dc:subject>
</rdf:Description></rdf:RDF></x:xmpmeta>"""


def photos(*names, first=0):
    return {name: picture(size=(20 + number, 20)) for number, name in enumerate(names, first)}


def reasons(result):
    return {left["path"]: left["reason"] for left in result["left_out"]}


def tree_of(person):
    return {"/".join(album["titles"]): album for album in person.json("album", "list")["albums"]}


def call(person, method, path, **request):
    headers = {"Authorization": f"Bearer {person.kept['access_token']}"}
    answer = httpx.request(method, person.url + path, headers=headers, trust_env=False, **request)
    assert answer.is_success, answer.text
    return answer.content and answer.json()


@contextmanager
def member(tmp_path, *settings):
    with running(tmp_path / "data", *settings) as url:
        yield Person(url, tmp_path / "ada").sign_up("ada")


def test_a_scan_stays_in_the_tree_and_names_all_that_it_skips(tmp_path):
    kept = ["2.JPG", "10", "a/JPEG/5.jpg", "b/1.nef"]
    skipped = {
        "a/RAW/5.dng": "raw", "._2.JPG": "ignored", "Thumbs.db": "ignored", "2.xmp": "sidecar",
        "3.xmp": "ignored",
    }  # fmt: skip
    folders = ["@eaDir", "#recycle", ".thumbnails", "Cat Previews.lrdata", "A.photoslibrary/resources"]
    root = folder_with(tmp_path / "tree", photos(*kept, *skipped, *(f"{name}/1.jpg" for name in folders)))
    outside = folder_with(tmp_path / "outside", photos("secret.jpg", "10.xmp"))
    links = {"out": outside, "out.jpg": outside / "secret.jpg", "10.xmp": outside / "10.xmp"}
    for name, target in (links | {"b/loop": root, "b/in.jpg": "../2.JPG", "lost.jpg": "nowhere"}).items():
        (root / name).symlink_to(target)
    (root / "notes.txt").write_text("text")
    os.mkfifo(root / "pipe.jpg")
    report = Report(root)
    files = [file for files in scan(root, report, lambda _: None).values() for file in files]
    assert [str(file.path.relative_to(root)) for file in files] == [*kept, "b/in.jpg"]
    assert [file.sidecar for file in files[:2]] == [root / "2.xmp", None]
    assert {str(path.relative_to(root)): left.reason for path, left in report.left_out.items()} == {
        **skipped, **dict.fromkeys(folders, "ignored_folder"), **dict.fromkeys(links, "link"),
        "b/loop": "folder_link", "lost.jpg": "failed", "notes.txt": "other", "pipe.jpg": "other",
    }  # fmt: skip


@pytest.mark.parametrize(
    ("old", "new", "with_time", "without_time"),
    [
        ("", "", "2004-05-06T07:08:09", "2004-05-06T07:08:09"),
        ("DateTimeOriginal", "DateTimeDigitized", None, "2004-05-06T07:08:09"),
        ("2004-05-06", "1970-01-01", None, "1970-01-01T07:08:09"),
    ],
)
def test_only_a_real_time_of_a_sidecar_replaces_that_of_the_camera(
    tmp_path, old, new, with_time, without_time
):
    exif = Image.Exif()
    exif.get_ifd(0x8769)[0x9003] = "2003:01:02 03:04:05"
    Image.new("RGB", (8, 8)).save(tmp_path / "timed.jpg", exif=exif)
    folder_with(tmp_path, {"a.jpg": picture(), "a.xmp": SIDECAR.replace(old, new).encode("cp1252", "ignore")})
    fields = [sidecar_fields(tmp_path / name, tmp_path / "a.xmp") for name in ("timed.jpg", "a.jpg")]
    assert [each.get("taken") for each in fields] == [with_time, without_time]
    assert fields[0]["caption"] == "Gänse"


@pytest.mark.slow
def test_the_sidecar_of_any_copy_counts(tmp_path):
    one, two = photos("1", "2").values()
    copies = {"a/1.jpg": one, "b/1.jpg": one, "a/2.jpg": two, "a/3.jpg": two}
    root = folder_with(tmp_path / "Club", copies | dict.fromkeys(("b/1.xmp", "a/3.xmp"), SIDECAR.encode()))
    with member(tmp_path) as ada:
        assert ada.json("album", "import", root)["added"] == 3
        assert len(call(ada, "GET", "/v1/library?q=gänse")["photos"]) == 2


@pytest.mark.slow
def test_an_import_or_a_link_declares_an_album_as_shared_with_guests(tmp_path):
    with member(tmp_path) as ada:
        ada.type("album", "import", folder_with(tmp_path / "Trip", photos("1.jpg")), "--shared-with-guests")
        other = ada.json("album", "import", folder_with(tmp_path / "Club", photos("2.jpg")))["album_id"]
        assert tree_of(ada)["Trip"]["shared_with_guests"] and not tree_of(ada)["Club"]["shared_with_guests"]
        ada.type("share", "--profile", "--shared-with-guests", code=2)
        ada.type("share", "--album", other, "--shared-with-guests")
        assert tree_of(ada)["Club"]["shared_with_guests"]


@pytest.mark.slow
def test_a_link_includes_the_albums_below_on_request(tmp_path):
    with member(tmp_path) as ada:
        top = call(ada, "POST", "/v1/albums", json={"title": "Club"})["id"]
        call(ada, "POST", "/v1/albums", json={"title": "Spring", "parent_id": top})
        ada.type("share", "--profile", "--albums-below", code=2)
        links = [ada.json("share", "--album", top, *flags)["url"] for flags in ((), ("--albums-below",))]
        assert ["Spring" in httpx.get(link, trust_env=False).text for link in links] == [False, True]


@pytest.mark.slow
def test_a_scan_skips_the_same_clips_as_the_upload_page(tmp_path):
    folder, kept, clips = live_export(tmp_path)
    report = Report(folder)
    assert sorted(file.path.name for file in scan(folder, report, lambda _: None)[folder]) == kept
    assert sorted(path.name for path in report.left_out) == clips


@pytest.mark.slow
def test_a_tree_goes_in_and_comes_back(tmp_path):
    files = photos(
        "cover.jpg", "2004/Zürich/IMG_2.JPG", "2004/Zürich/IMG_10.jpeg", "2005/1.jpg", "2005/1.png"
    )
    files |= {"2005/again.jpg": files["cover.jpg"], "2005/large.jpg": large_picture(PART_BYTES + 1000)}
    files["2005/film.mp4"] = video(tmp_path / "film.mp4", (32, 32), 1, 2, sound=None).read_bytes()
    extra = {"2004/Zürich/IMG_2.xmp": SIDECAR.encode("utf-16"), "2005/film.mp4.xmp": SIDECAR.encode()}
    extra |= {"2005/cut.jpg": b"\xff\xd8\xff\xe0 cut short", "2005/empty.jpg": b""}
    root = folder_with(tmp_path / "Club", files | extra | {"z/copy.jpg": files["cover.jpg"]})
    with member(tmp_path) as ada:
        planned = ada.type("album", "import", root, "--dry-run")
        assert "2 files for the new album Club / 2004 / Zürich" in planned.stderr and not tree_of(ada)
        result = ada.json("album", "import", root, code=1)
        assert result["added"] == len(files) + 1
        assert reasons(result) == {name: "sidecar" if "xmp" in name else "failed" for name in extra}
        tree = tree_of(ada)
        assert list(tree) == ["Club", "Club/2004", "Club/2004/Zürich", "Club/2005", "Club/z"]
        assert {album["audience"] for album in tree.values()} == {"me"}
        assert tree["Club/2004"]["date"] == "2004-05-06" and tree["Club"]["id"] == result["album_id"]
        assert "Club / 2004 / Zürich" in ada.type("album").stdout
        library = call(ada, "GET", "/v1/library?q=gänse+lake")["photos"]
        assert [photo["taken"] for photo in library] == ["2004-05-06T07:08:09"] * 2

        out = folder_with(tmp_path / "out", {"cover.jpg": b"mine"})
        assert ada.json("album", "download", result["album_id"], out)["saved"] == len(files) + 1
        others = {"cover.jpg": b"mine", "cover (2).jpg": files["cover.jpg"], "z/copy.jpg": files["cover.jpg"]}
        assert files_in(out) == files | others
        (out / "2005/1.png").unlink()
        repeated = ada.json("album", "download", f"{ada.url}/albums/{result['album_id']}", out)
        assert (repeated["saved"], repeated["present"]) == (1, len(files)) and files_in(out) == files | others


@pytest.mark.slow
def test_a_repetition_adds_only_new_files_and_asks_about_wider_albums(tmp_path, monkeypatch):
    root = folder_with(tmp_path / "Club", photos("a/1.jpg", "a/2.jpg", "a/3.jpg", "b/4.jpg", "c/5.jpg"))
    with member(tmp_path) as ada:
        assert ada.json("album", "import", root)["added"] == 5
        a, b, c = (tree_of(ada)[f"Club/{name}"]["id"] for name in "abc")
        first, second, _ = call(ada, "GET", f"/v1/albums/{a}/photos")["photos"]
        ada.type("trash", "add", first["post_id"], "--album", b)
        call(ada, "DELETE", f"/v1/albums/{a}/photos/{second['id']}")
        call(ada, "PATCH", f"/v1/albums/{c}", json={"audience": "followers", "title": "Renamed"})
        (root / "a/3.jpg").rename(root / "a/three.jpg")
        folder_with(root, photos("a/6.jpg", "b/d/7.jpg", "c/8.jpg", first=10))
        moved = root.rename(folder_with(tmp_path / "disk", {"x": b""}) / "Club")
        result = ada.json("album", "import", moved, code=1)
        left = {
            "a/1.jpg": "in_trash",
            "a/2.jpg": "removed",
            "b/4.jpg": "album_gone",
            "b/d/7.jpg": "album_gone",
        }
        assert (result["added"], result["present"], reasons(result)) == (1, 2, left | {"c/8.jpg": "wider"})

        monkeypatch.setattr(command, "has_terminal", lambda: True)
        declined = ada.type("album", "import", moved, stdin="n\n", code=1)
        assert "Add 1 file to them?" in declined.stderr and "skipped c/8.jpg: more people" in declined.stdout
        assert "1 file added" in ada.type("album", "import", moved, stdin="y\n").stderr
        ada.type("trash", "empty", "--all", "--yes")
        result = ada.json("album", "import", moved)
        assert (result["added"], reasons(result)) == (0, left | {"a/1.jpg": "removed"})
        assert ada.json("album", "import", moved, "--again")["added"] == 4
        counts = {path: album["photo_count"] for path, album in tree_of(ada).items()}
        assert counts == {"Club": 0, "Club/a": 4, "Club/b": 1, "Club/b/d": 1, "Club/Renamed": 2}


@pytest.mark.slow
def test_the_quota_is_checked_first_and_limits_are_waited_for(tmp_path):
    files = {f"{seed}.jpg": large_picture(100_000, seed=seed) for seed in range(3)}
    root = folder_with(tmp_path / "Club", files | {"copy/0.jpg": files["0.jpg"], "same.jpg": files["1.jpg"]})
    limits = ("media.account_bytes_max=250000", "limits.imports_count=2", "limits.imports_window_s=1")
    with member(tmp_path, *limits) as ada:
        assert "nothing was imported" in ada.type("album", "import", root, code=1).stderr and not tree_of(ada)
        (root / "2.jpg").unlink()
        done = ada.type("album", "import", root, "--json")
        result = json.loads(done.stdout)
        assert result["added"] == 3 and list(reasons(result).values()) == ["duplicate"]
        assert ada.json("album", "import", root.rename(tmp_path / "Other"))["added"] == 3


@pytest.mark.slow
async def test_large_and_deep_folders_are_split(tmp_path, monkeypatch):
    for module in (api, reads, actions, commands):
        monkeypatch.setattr(module, "PHOTOS_MAX", 2)
    old_name = os.fsdecode("Köln".encode("cp1252"))
    files = photos("1.jpg", "2.jpg", "3.jpg", "2/3/4/5/6/7/8/9/1.jpg", f"{old_name}/{old_name}.jpg", "r.NEF")
    root = folder_with(tmp_path / "Club", files | {f"{old_name}/r.jpg": b"text"})
    (root / "r.NEF").rename(root / old_name / "r.NEF")

    def use(url):
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        assert reasons(ada.json("album", "import", root, code=1)) == {"K\\udcf6ln/r.jpg": "failed"}
        folder_with(root, photos("0.jpg", "4.jpg", first=10))
        result = ada.json("album", "import", root)
        assert (result["added"], reasons(result)["K\\udcf6ln/r.jpg"]) == (2, "raw_imported")
        ada.type("album", "download", result["album_id"], tmp_path / "out")
        assert {"3.jpg", "4.jpg", "2/3/4/5/6/7/8/9/1.jpg", "Köln/Köln.jpg"} < files_in(
            tmp_path / "out"
        ).keys()
        ada.type("album", "import", root, "--group", "Choir", code=3)
        return {path: album["photo_count"] for path, album in tree_of(ada).items() if album["photo_count"]}

    async with node_fixture.running(tmp_path / "data") as node:
        with capture_logs():  # the node's log would get into the commands' output
            counts = await trio.to_thread.run_sync(use, node.url)
    assert counts == {
        "Club": 2, "Club/Club (2)": 2, "Club/Club (3)": 1, "Club/2/3/4/5/6/7/8 / 9": 1, "Club/Köln": 2,
    }  # fmt: skip
