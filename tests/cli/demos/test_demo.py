"""`heliograph demo`: twelve users with photos, and no data left afterwards."""

import json
import os
import signal
import socket
import subprocess

import httpx
import pytest

from cli.demos.activity import PASSWORD, PEOPLE
from cli.demos.cluster import show_accounts
from cli.demos.single_node import PHOTOS_MAX, drawn, found_in
from cli.drawings import SIZES, landscape
from node.features.sign_in.demo_accounts import demo_accounts
from node.images.probe import JPEG, sniff
from tests.cli.live import HELIOGRAPH, environment
from tests.hangs import killed_if_late
from tests.node.images.sample_images import sample


@pytest.fixture
def photos(tmp_path):
    folder = tmp_path / "photos"
    folder.mkdir()
    (folder / "a_bridge.jpg").write_bytes(landscape(0))
    (folder / "cut.JPG").write_bytes(landscape(1)[:5000])
    (folder / "page.png").write_text("<html>")
    (folder / "the hills.jpeg").write_bytes(landscape(2))
    (folder / "words.txt").write_text("not a photo")
    return folder


@pytest.fixture
def temporary(tmp_path):
    folder = tmp_path / "temporary"
    folder.mkdir()
    return folder


def start(temporary, *words):
    return subprocess.Popen(
        [*HELIOGRAPH, "demo", *map(str, words)],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env=environment(TMPDIR=str(temporary)),
    )


def until(process, last):
    """Return the output up to the line `last`."""
    lines = []
    with killed_if_late(process):
        for line in process.stdout:
            lines.append(line)
            if line.rstrip() == last:
                break
    return "".join(lines)


@pytest.mark.slow
def test_the_demo_has_twelve_users_until_it_is_interrupted(photos, temporary):
    process = start(temporary, "--photos", photos, "--http", "127.0.0.1:0", "--json")
    try:
        made = json.loads(until(process, "}"))
        assert [one["username"] for one in made["people"]] == list(PEOPLE)
        assert made["posts"] == 2
        with httpx.Client(base_url=made["url"]) as client:
            page = client.get("/sign-in").text
            assert all(text in page for text in (*PEOPLE, PASSWORD, "The admin is “ada”."))
            for post in published(client, made["people"]):
                assert post["upload_status"] == "complete"
                assert post["like_count"] >= 2
                assert post["media"][0]["alt"] in ("a bridge", "the hills")
        assert len(list(temporary.iterdir())) == 1
        process.send_signal(signal.SIGINT)
        _, output = process.communicate(timeout=30)
    finally:
        process.kill()
        process.wait()
    assert process.returncode == 0, output
    assert "not posted: cut.JPG: " in output and "not posted: page.png: " in output
    assert "Traceback" not in output
    assert list(temporary.iterdir()) == []


def published(client, people):
    """Return all posts that one of the users finds in the feed and the grids."""
    wanted = {"username": people[0]["username"], "password": PASSWORD}
    token = client.post("/v1/sessions", json=wanted).raise_for_status().json()["access_token"]
    feed = client.get("/v1/feed", headers={"Authorization": f"Bearer {token}"}).json()["posts"]
    grids = [post for one in people for post in client.get(f"/v1/users/{one['id']}/photos").json()["photos"]]
    assert {post["id"] for post in feed} <= {post["id"] for post in grids}
    assert len(grids) == 2
    return grids


@pytest.mark.proof
@pytest.mark.release
def test_two_of_three_demo_nodes_continue_after_one_is_killed(photos, temporary, fewer_partitions):
    process = start(temporary, "--photos", photos, "--nodes", 3, "--http", "127.0.0.1:0", "--json")
    try:
        made = json.loads(until(process, "}"))
        nodes = made["nodes"]
        assert len(nodes) == 3 and made["posts"] == 2
        os.kill(nodes[2]["pid"], signal.SIGKILL)
        for node in nodes[:2]:
            with httpx.Client(base_url=node["url"], timeout=60) as client:
                assert PASSWORD in client.get("/sign-in").text
                signed_in = client.post("/v1/sessions", json={"username": PEOPLE[0], "password": PASSWORD})
                assert signed_in.json()["user"]["role"] == "admin"
                for post in published(client, made["people"]):
                    assert post["upload_status"] == "complete"
                    assert client.get(post["photo_url"]).status_code == 200
        process.send_signal(signal.SIGINT)
        _, output = process.communicate(timeout=60)
    finally:
        process.kill()
        process.wait()
    assert process.returncode == 0, output
    assert "Traceback" not in output and list(temporary.iterdir()) == []
    for node in nodes:
        with pytest.raises(ProcessLookupError):
            os.kill(node["pid"], 0)


@pytest.mark.proof
@pytest.mark.release
def test_the_live_demo_names_only_its_organiser(temporary, fewer_partitions):
    with start(temporary, "--live", "--http", "127.0.0.1:0", "--json") as process:
        try:
            for node in json.loads(until(process, "}"))["nodes"]:
                page = httpx.get(f"{node['url']}/sign-in", timeout=60, trust_env=False).text
                assert PASSWORD in page and "The admin is “ada”." in page and PEOPLE[1] not in page
        finally:
            process.send_signal(signal.SIGINT)
            with killed_if_late(process):
                process.communicate()


@pytest.mark.slow
def test_a_port_in_use_is_reported_in_one_line(photos, temporary):
    with socket.create_server(("127.0.0.1", 0)) as used_port:
        process = start(temporary, "--photos", photos, "--http", f"127.0.0.1:{used_port.getsockname()[1]}")
        _, output = process.communicate(timeout=30)
    assert process.returncode == 1
    assert "in use" in output and "--http" in output and len(output.splitlines()) == 1
    assert list(temporary.iterdir()) == []


@pytest.mark.slow
def test_a_demo_cluster_does_not_start_if_a_port_is_in_use(photos, temporary):
    with socket.create_server(("127.0.0.1", 0)) as used_port:
        port = used_port.getsockname()[1]
        process = start(temporary, "--photos", photos, "--nodes", 3, "--http", f"127.0.0.1:{port - 1}")
        _, output = process.communicate(timeout=30)
    assert process.returncode == 1
    assert "in use" in output and "--http selects others" in output and "Traceback" not in output
    assert list(temporary.iterdir()) == []


@pytest.mark.parametrize("words", [["--http", "nowhere"], ["--http", "127.0.0.1:http"]])
def test_invalid_addresses_are_rejected(temporary, words):
    process = start(temporary, *words)
    _, output = process.communicate(timeout=30)
    assert process.returncode == 2 and "--http" in output


def test_a_folder_without_photos_is_rejected(temporary):
    process = start(temporary, "--photos", temporary)
    _, output = process.communicate(timeout=30)
    assert process.returncode == 2 and "no photos" in output


@pytest.mark.slow
def test_the_photos_of_a_folder_are_used(photos):
    pictures = found_in(photos)
    assert [picture.title for picture in pictures] == ["a bridge", "cut", "page", "the hills"]
    assert pictures[0].read() == landscape(0)


def test_subfolders_are_searched_without_hidden_files_sidecars_and_second_formats(tmp_path):
    posted = ["z.png", "2024/IMG_1.JPG", "2024/IMG_2.NEF", "2024/May/IMG_1.HEIC"]
    ignored = ["._z.png", ".trash/a.jpg", "2024/@eaDir/a.jpg", "2024/IMG_1.CR2", "2024/IMG_1.JPG.xmp"]
    for name in posted + ignored:
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "2024" / "loop").symlink_to(tmp_path)
    assert [picture.source for picture in found_in(tmp_path)] == posted


def test_too_many_photos_are_reported(tmp_path, capsys):
    for number in range(PHOTOS_MAX + 1):
        (tmp_path / f"{number}.jpg").touch()
    assert len(found_in(tmp_path)) == PHOTOS_MAX
    assert f"posts the first {PHOTOS_MAX}" in capsys.readouterr().err


@pytest.mark.slow
def test_heic_files_with_names_in_latin_1_fill_the_demo(tmp_path, temporary):
    for number in range(6):  # enough for videos
        (tmp_path / os.fsdecode(b"caf\xe9 %d.HEIC" % number)).write_bytes(sample("heic"))
    process = start(temporary, "--photos", tmp_path, "--http", "127.0.0.1:0", "--json", "--once")
    with killed_if_late(process):
        result, output = process.communicate()
    assert process.returncode == 0, output
    assert json.loads(result)["posts"] == 6


@pytest.mark.slow
def test_the_demo_ends_with_the_reasons_if_no_photo_can_be_posted(tmp_path, temporary):
    (tmp_path / "a.jpg").touch()
    process = start(temporary, "--photos", tmp_path, "--http", "127.0.0.1:0")
    with killed_if_late(process):
        _, output = process.communicate()
    assert process.returncode == 1 and "a.jpg: " in output and "empty" in output and "Traceback" not in output


def test_a_demo_that_other_machines_can_reach_names_no_admin(tmp_path):
    show_accounts(tmp_path, "0.0.0.0", PEOPLE, PASSWORD)
    assert demo_accounts(tmp_path).admin is None


@pytest.mark.slow
def test_drawn_pictures_differ_and_are_reproducible():
    pictures = drawn()
    assert len(pictures) == 36
    picture = pictures[len(SIZES)].read()
    assert picture == landscape(len(SIZES))
    assert picture != pictures[0].read()
    assert sniff(picture) == JPEG
