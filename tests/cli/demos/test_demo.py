"""`heliograph demo`: twelve users with photos, and no data left afterwards."""

import json
import os
import signal
import socket
import subprocess

import httpx
import pytest

from cli.demos.activity import PASSWORD, PEOPLE
from cli.demos.single_node import drawn, found_in
from cli.drawings import SIZES, landscape
from node.images.probe import JPEG, sniff
from tests.cli.live import HELIOGRAPH, environment
from tests.hangs import killed_if_late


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
    assert "not posted: cut: " in output and "not posted: page: " in output and "Traceback" not in output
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
def test_two_of_three_demo_nodes_continue_after_one_is_killed(photos, temporary):
    process = start(temporary, "--photos", photos, "--nodes", 3, "--http", "127.0.0.1:0", "--json")
    try:
        made = json.loads(until(process, "}"))
        nodes = made["nodes"]
        assert len(nodes) == 3 and made["posts"] == 2
        os.kill(nodes[2]["pid"], signal.SIGKILL)
        for node in nodes[:2]:
            with httpx.Client(base_url=node["url"]) as client:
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


@pytest.mark.slow
def test_drawn_pictures_differ_and_are_reproducible():
    pictures = drawn()
    assert len(pictures) == 36
    picture = pictures[len(SIZES)].read()
    assert picture == landscape(len(SIZES))
    assert picture != pictures[0].read()
    assert sniff(picture) == JPEG
