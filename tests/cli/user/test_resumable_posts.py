"""`heliograph post` continues to upload a large photo: after a lost node, and when it is started again."""

import json
import subprocess
import time
from contextlib import ExitStack, contextmanager

import httpx
import pytest

from storage.part_list import PART_BYTES
from tests.browser.faulty_network import OPEN, gate_to
from tests.cli.live import HELIOGRAPH, Person, environment, running, url_of
from tests.node.node_fixture import CHEAP_PASSWORDS, large_picture, picture

SIZE = 60_000_000
TIMEOUT_S = 30


@pytest.fixture
def photo(tmp_path):
    path = tmp_path / "large.jpg"
    path.write_bytes(large_picture(SIZE))
    return path


def until(condition):
    end = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def has_parts(data):
    """Whether some parts of the photo are stored."""
    return sum(path.stat().st_size == PART_BYTES for path in data.glob("blobs/*/*/*")) >= 2


@contextmanager
def node_process(data):
    """Start a node that is killed at the end of the block."""
    command = [*HELIOGRAPH, "node", "run", "--data", data, "--http", "127.0.0.1:0", "--admin", "127.0.0.1:0"]
    for setting in ("logs.format=json", *CHEAP_PASSWORDS):
        command += ["--set", setting]
    process = subprocess.Popen(
        [str(word) for word in command], stderr=subprocess.PIPE, text=True, env=environment()
    )
    try:
        yield url_of(process)
    finally:
        process.kill()
        process.wait()
        process.stderr.close()


def posting(person, photo):
    """Start `heliograph post` as a process of its own."""
    env = environment(HELIOGRAPH_URL=person.url, HELIOGRAPH_HOME=str(person.home))
    command = [*HELIOGRAPH, "post", str(photo), "--json"]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, env=env)


def check_posted(post, url, photo):
    original = post["media"][0]["urls"]["original"]
    found = httpx.get(url + original[original.index("/media/") :], trust_env=False, timeout=TIMEOUT_S)
    assert found.content == photo.read_bytes()


@pytest.mark.slow
def test_an_upload_continues_after_the_node_was_killed(tmp_path, photo):
    data = tmp_path / "data"
    with ExitStack() as stack:
        with node_process(data) as url:
            gate = stack.enter_context(gate_to(url))
            ada = Person(gate.url, tmp_path / "ada").sign_up("ada")
            command = posting(ada, photo)
            until(lambda: has_parts(data))
        with node_process(data) as url:
            gate.lead_to(url)
            out, err = command.communicate(timeout=60)
            assert command.returncode == 0, err
            assert "was interrupted, and will continue" in err
            check_posted(json.loads(out), url, photo)


@pytest.mark.slow
def test_finished_uploads_are_not_sent_again_until_there_is_a_post(tmp_path, photo):
    """After a broken file in the same album, and after a refused post."""
    broken = tmp_path / "broken.jpg"
    broken.write_bytes(picture()[:-400])
    small = tmp_path / "small.jpg"
    small.write_bytes(picture())
    with running(tmp_path / "data") as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        said = ada.type("post", photo, broken, small, code=1).stderr
        assert f"{broken}: " in said and "post the others without it" in said and str(photo) not in said
        [address] = json.loads((ada.home / "uploads.json").read_text()).values()
        assert "2200" in ada.type("post", photo, small, "--caption", "a" * 2201, code=1).stderr
        post = ada.json("post", photo, small, photo, "--alt", "Hills")
        first, _, again = post["media"]
        assert first["id"] == address.rpartition("/")[2] != again["id"]
        assert first["alt"] == "Hills" and len(ada.json("feed")["posts"]) == 1
        assert json.loads((ada.home / "uploads.json").read_text()) == {}


@pytest.mark.slow
def test_an_upload_continues_when_the_command_is_started_again(tmp_path, photo):
    data = tmp_path / "data"
    with running(data) as url, gate_to(url) as gate:
        ada = Person(gate.url, tmp_path / "ada").sign_up("ada")
        command = posting(ada, photo)
        until(lambda: has_parts(data))
        command.kill()
        command.communicate()
        [address] = json.loads((ada.home / "uploads.json").read_text()).values()
        gate.turn(OPEN)
        post = ada.json("post", photo)
        assert post["media"][0]["id"] == address.rpartition("/")[2]
        assert json.loads((ada.home / "uploads.json").read_text()) == {}
        check_posted(post, url, photo)


@pytest.mark.parametrize("count", [pytest.param(1, marks=pytest.mark.slow), 2])
def test_small_photos_are_posted_once_although_responses_are_lost(tmp_path, monkeypatch, count):
    small = tmp_path / "small.jpg"
    small.write_bytes(picture())
    send, sent = httpx.Client.request, []

    def lose_half(*arguments, **options):
        answer = send(*arguments, **options)
        sent.append(answer)
        if len(sent) % 4 in (2, 3):
            raise httpx.ReadError("the connection is lost")
        return answer

    with running(tmp_path / "data") as url:
        ada = Person(url, tmp_path / "ada").sign_up("ada")
        monkeypatch.setattr(httpx.Client, "request", lose_half)
        posted = ada.json("post", *[small] * count)
        monkeypatch.undo()
        [post] = ada.json("feed")["posts"]
        assert post["id"] == posted["id"] and len(post["media"]) == count
