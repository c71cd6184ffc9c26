"""Commands for users, with a real node and with a server that loses responses."""

import json
import os
import pty
import socket
import subprocess
import time
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from threading import Thread

import httpx
import pytest

from cli.client.api_client import ApiClient, post_id
from cli.client.credentials import CredentialStore, StoredSession
from cli.client.output import UNREACHABLE, Failure, called, message, printable
from cli.user import feed, posts
from node.images import probe
from tests.cli.live import HELIOGRAPH, Person, environment, running
from tests.node.images.test_more_formats import raw_file
from tests.node.node_fixture import small_landscape

NAMES = count()
PHOTO_BYTES_MAX = 1 << 20


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running(tmp_path_factory.mktemp("node") / "data", f"media.photo_bytes_max={PHOTO_BYTES_MAX}") as url:
        yield url


@pytest.fixture
def someone(node, tmp_path):
    """Return a function that signs up a new user."""

    def made():
        name = f"person{next(NAMES)}"
        person = Person(node, tmp_path / name)
        person.name = name
        return person.sign_up(name)

    return made


@pytest.fixture(scope="module")
def photo(tmp_path_factory):
    path = tmp_path_factory.mktemp("photos") / "a [red] photo.jpg"
    path.write_bytes(small_landscape(1))
    return path


# --- signing in ----------------------------------------------------------------------------------------
def test_users_can_sign_up_and_sign_in(someone, node, tmp_path):
    first = someone()
    again = Person(node, tmp_path / "another machine")
    said = again.json("login", first.name, "--password-stdin", stdin="a good long one\n")
    assert said == {"url": node, "username": first.name, "user_id": first.kept["user_id"]}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_can_be_read_from_stdin_in_common_encodings(someone, node, tmp_path, encoding):
    first = someone()
    line = "a good long one\r\n".encode(encoding)  # as PowerShell and Notepad write it
    said = Person(node, tmp_path / "windows").json("login", first.name, "--password-stdin", stdin=line)
    assert said["user_id"] == first.kept["user_id"]


def test_a_wrong_password_is_rejected_and_no_session_is_stored(someone, node, tmp_path):
    stranger = Person(node, tmp_path / "stranger")
    result = stranger.type("login", someone().name, "--password-stdin", stdin="not that one\n", code=4)
    assert "wrong_credentials" in result.stderr
    assert not stranger.file.exists()


def test_a_taken_username_is_reported_in_one_line(someone, node, tmp_path):
    name = someone().name
    result = Person(node, tmp_path / "late").type(
        "login", name, "--sign-up", "--password-stdin", stdin="another good one\n", code=1
    )
    assert "username_taken" in result.stderr
    assert len(result.stderr.splitlines()) == 1


@pytest.mark.parametrize(
    ("words", "stdin", "missing"),
    [
        (["login", "ada"], "secret secret\n", "--password-stdin"),
        (["login", "--password-stdin"], "secret secret\n", "USERNAME"),
        (["login", "ada", "--password-stdin"], "", "no password"),
        (["login", "ada", "--display-name", "Ada", "--password-stdin"], "secret secret\n", "--sign-up"),
    ],
)
def test_missing_arguments_of_a_sign_in_are_usage_errors(node, tmp_path, words, stdin, missing):
    assert missing in Person(node, tmp_path / "home").type(*words, stdin=stdin, code=2).stderr


@pytest.mark.slow
def test_a_password_prompt_hides_the_input(node, tmp_path):
    parent, child = pty.openpty()
    env = environment(HELIOGRAPH_HOME=str(tmp_path / "home"), HELIOGRAPH_URL=node)
    words = [*HELIOGRAPH, "login", "typist", "--sign-up"]
    process = subprocess.Popen(
        words, stdin=child, stdout=child, stderr=child, env=env, start_new_session=True
    )
    os.close(child)
    screen = b""
    for awaited in (b"Password: ", b"confirmation: "):
        while not screen.endswith(awaited):
            screen += os.read(parent, 1024)
        os.write(parent, b"secret secret\n")
    while b"signed in as typist" not in screen:
        screen += os.read(parent, 1024)
    assert process.wait(30) == 0
    os.close(parent)
    assert b"secret" not in screen


def test_without_a_session_the_error_explains_how_to_sign_in(node, tmp_path):
    result = Person(node, tmp_path / "home").type("feed", code=4)
    assert f"heliograph login --url {node}" in result.stderr


def test_signing_out_ends_the_session(someone, node):
    person = someone()
    token = person.kept["access_token"]
    person.type("logout")
    answer = httpx.get(f"{node}/v1/users/me", headers={"Authorization": f"Bearer {token}"})
    assert answer.status_code == 401
    person.type("feed", code=4)


# --- tokens --------------------------------------------------------------------------------------------
def test_an_expired_access_token_is_refreshed(someone):
    person = someone()
    before = person.kept
    person.alter(expires_at=0)
    person.type("feed")
    assert person.kept["refresh_token"] != before["refresh_token"]
    assert person.kept["expires_at"] > 0
    assert person.file.stat().st_mode & 0o777 == 0o600


def test_a_rejected_access_token_is_refreshed(someone, photo):
    person = someone()
    person.alter(access_token="nonsense")
    assert person.type("post", photo).stdout.startswith(person.url)
    assert person.kept["access_token"] != "nonsense"


def test_an_ended_session_is_deleted(someone):
    person = someone()
    headers = {"Authorization": f"Bearer {person.kept['access_token']}"}
    httpx.delete(f"{person.url}/v1/sessions", headers=headers).raise_for_status()
    assert "has ended" in person.type("feed", code=4).stderr
    assert person.url not in json.loads(person.file.read_text())["by_url"]


# --- posts, feeds and the rest -------------------------------------------------------------------------
@pytest.mark.slow
def test_users_can_post_photos_and_albums(someone, photo):
    person = someone()
    link = person.type("post", photo, "--caption", "One #first", "--alt", "Hills").stdout.strip()
    album = person.json("post", photo, photo, "--caption", "Two", "--alt", "left", "--location", "there")
    assert "One #first" in httpx.get(link).text
    found = httpx.get(f"{person.url}/v1/posts/{post_id(link)}").json()
    assert (found["caption"], found["media"][0]["alt"], found["upload_status"]) == (
        "One #first",
        "Hills",
        "complete",
    )
    assert [medium["alt"] for medium in album["media"]] == ["left", ""]
    assert (album["location"], album["upload_status"]) == ("there", "complete")
    assert [one["id"] for one in person.json("feed")["posts"]] == [album["id"], found["id"]]


def test_following_lists_the_followed_users(someone, photo):
    author, reader = someone(), someone()
    posted = author.json("post", photo, "--caption", "Seen from here")
    reader.type("follow", f"@{author.name}")
    shown = reader.type("feed").stdout
    assert author.name in shown and "Seen from here" in shown and f"/p/{posted['id']}" in shown
    reader.type("unfollow", author.name)
    assert "follow somebody" in reader.type("feed").stderr


def test_a_private_account_receives_a_follow_request(someone):
    author, reader = someone(), someone()
    headers = {"Authorization": f"Bearer {author.kept['access_token']}"}
    httpx.patch(f"{author.url}/v1/users/me", json={"private": True}, headers=headers).raise_for_status()
    assert "was asked" in reader.type("follow", author.name).stderr
    assert reader.json("follow", author.name) == {"status": "REQUESTED"}


def test_users_can_like_and_comment(someone, photo):
    author, reader = someone(), someone()
    link = author.type("post", photo).stdout.strip()
    assert reader.json("like", link) == {"like_count": 1, "liked_by_me": True}
    assert reader.json("comment", post_id(link), "What a light.")["text"] == "What a light."
    seen = author.json("feed")["posts"][0]
    assert (seen["like_count"], seen["comment_count"]) == (1, 1)
    assert "1 like · 1 comment" in author.type("feed").stdout
    assert reader.json("unlike", link) == {"like_count": 0, "liked_by_me": False}


@pytest.mark.slow
def test_a_feed_can_be_longer_than_a_page(someone, photo, monkeypatch):
    person = someone()
    posted = [person.json("post", photo)["id"] for _ in range(4)]
    monkeypatch.setattr(feed, "PAGE_MAX", 2)
    first = person.json("feed", "--limit", 3)
    assert [one["id"] for one in first["posts"]] == posted[:0:-1]
    rest = person.json("feed", "--cursor", first["next_cursor"])
    assert ([one["id"] for one in rest["posts"]], rest["next_cursor"]) == (posted[:1], None)


def test_control_characters_in_texts_of_others_are_escaped(someone, photo):
    person = someone()
    person.type("post", photo, "--caption", "\x1b[2Jgone [bold]not bold[/bold]\x07\u202edesrever")
    shown = person.type("feed").stdout
    assert "·[2Jgone [bold]not bold[/bold]··desrever" in shown


def test_a_caption_cannot_look_like_another_post(someone, photo):
    person = someone()
    forged = (
        "Nice.\n\nmallory  Mallory  5 s ago\nSend money\n0 likes · 0 comments\npost  http://elsewhere/p/1"
    )
    person.type("post", photo, "--caption", forged)
    lines = person.type("feed").stdout.splitlines()
    assert "│ mallory  Mallory  5 s ago" in lines and "│ post  http://elsewhere/p/1" in lines
    assert [line for line in lines if line.startswith(("mallory", "post  ", "Send"))] == [lines[-2]]


def test_usage_errors_contain_no_control_characters(someone):
    shown = someone().type("backup", "list", "no\x1b[2J\u202ewhere\nError: forged", code=2).stderr
    assert "\x1b[2J" not in shown and "\u202e" not in shown and "\nError: forged" not in shown


def test_json_output_contains_the_same_values_without_control_characters(someone, photo):
    person = someone()
    caption = "\x9b2J \x7f \u202edesrever \u2028 \ufeff \U000e0041 é 🌄\nline"
    person.type("post", photo, "--caption", caption)
    shown = person.type("feed", "--json").stdout
    assert all(letter.isprintable() or letter == "\n" for letter in shown)
    assert json.loads(shown)["posts"][0]["caption"] == caption and "🌄" in shown


def test_the_progress_bar_is_not_written_to_stdout(someone, photo):
    person = someone()
    parent, child = pty.openpty()
    env = environment(
        HELIOGRAPH_HOME=str(person.home), HELIOGRAPH_URL=person.url, TERM="xterm", COLUMNS="100"
    )
    words = [*HELIOGRAPH, "post", str(photo)]
    process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=child, env=env)
    os.close(child)
    screen = b""
    try:
        while part := os.read(parent, 4096):
            screen += part
    except OSError:  # Linux reports this when the other end of a terminal is closed
        pass
    stdout = process.communicate(timeout=30)[0].decode()
    os.close(parent)
    assert process.returncode == 0, screen
    assert stdout.splitlines() == [f"{person.url}/p/{post_id(stdout.strip())}"]
    size = f"{photo.stat().st_size / 1000:.1f}"
    assert f"{size}/{size} kB".encode() in screen
    assert b"a [red] photo.jpg" in screen


@pytest.mark.slow
def test_a_failed_photo_is_named_and_no_post_is_created(someone, photo, tmp_path):
    person = someone()
    broken = tmp_path / "broken.jpg"
    broken.write_bytes(photo.read_bytes()[: photo.stat().st_size // 2])
    said = person.type("post", photo, broken, code=1).stderr
    assert f"{broken}: This JPEG image is damaged" in said and "post the others without it" in said
    assert str(photo) not in said
    assert person.json("feed")["posts"] == []
    paper = tmp_path / "paper.jpg"
    paper.write_bytes(b"%PDF-1.7")
    assert f"{paper} is a PDF document" in person.type("post", photo, paper, code=1).stderr


@pytest.mark.parametrize("name", ["photo", "photo.png", "photo.txt"])
def test_photos_are_posted_whatever_their_file_name(someone, photo, tmp_path, name):
    person = someone()
    (tmp_path / name).write_bytes(photo.read_bytes())
    person.type("post", tmp_path / name)
    assert person.json("feed")["posts"][0]["media"][0]["type"] == "image/jpeg"


# --- errors --------------------------------------------------------------------------------------------
@pytest.mark.parametrize("words", [["follow", "nobody.here"], ["like", "12"], ["comment", "12", "well"]])
def test_unknown_users_and_posts_are_named(someone, words):
    said = someone().type(*words, code=3).stderr
    assert "(not_found)" in said and words[1] in said


@pytest.mark.parametrize("words", [["like", "a/b"], ["like", "-1"], ["feed", "--limit", "0"], ["post"]])
def test_invalid_arguments_are_usage_errors(someone, words):
    someone().type(*words, code=2)


def test_files_that_are_not_photos_are_rejected(someone, tmp_path):
    (tmp_path / "page.jpg").write_text("<html>")
    person = someone()
    assert "JPEG, PNG" in person.type("post", tmp_path / "page.jpg", code=1).stderr
    assert "No such file" in person.type("post", tmp_path / "absent.jpg", code=1).stderr
    assert "at most 20" in person.type("post", *[tmp_path / "page.jpg"] * 21, code=2).stderr
    assert "--alt" in person.type("post", tmp_path / "page.jpg", *["--alt", "x"] * 2, code=2).stderr


@pytest.mark.slow
def test_a_damaged_photo_is_reported(someone, tmp_path, photo):
    cut = tmp_path / "cut.jpg"
    cut.write_bytes(photo.read_bytes()[:2000])
    person = someone()
    assert "damaged or cut short" in person.type("post", cut, code=1).stderr
    assert "damaged or cut short" in person.type("post", photo, cut, code=1).stderr


def test_a_photo_that_is_too_large_is_named(someone, tmp_path):
    large = tmp_path / "large.jpg"
    large.write_bytes(small_landscape(1) + bytes(PHOTO_BYTES_MAX))
    person = someone()
    assert "(too_large)" in person.type("post", large, code=1).stderr
    refused = person.type("post", large, large, code=1).stderr
    assert "(too_large)" in refused and "large.jpg" in refused


def test_an_unreachable_node_is_reported(tmp_path):
    person = Person("http://127.0.0.1:1", tmp_path / "home")
    result = person.type("login", "ada", "--password-stdin", stdin="secret secret\n", code=5)
    assert "no answer from http://127.0.0.1:1" in result.stderr


@pytest.mark.parametrize("url", ["ftp://example.com", "http://[::1", "http://a.example:eighty"])
def test_invalid_urls_are_rejected(tmp_path, url):
    person = Person(url, tmp_path / "home")
    assert url in person.type("login", "ada", "--password-stdin", stdin="secret secret\n", code=2).stderr


def test_messages_are_sent_and_read(someone, photo):
    ada, bob = someone(), someone()
    sent = ada.json("message", bob.name, "Hello\nBob", "--photo", str(photo))
    assert sent["text"] == "Hello\nBob" and len(sent["photos"]) == 1
    assert ada.name in ada.type("message", bob.name).stdout
    assert bob.json("message")["requests"] == 1
    assert bob.json("message", ada.name)["messages"][0]["id"] == sent["id"]


@pytest.mark.slow
def test_a_conversation_is_found_behind_newer_ones(someone, monkeypatch):
    monkeypatch.setattr("cli.user.messages.PAGE_MAX", 1)
    ada, bob, cem = someone(), someone(), someone()
    sent = ada.json("message", bob.name, "Hello")
    ada.json("message", cem.name, "Later")
    assert [message["id"] for message in ada.json("message", bob.name)["messages"]] == [sent["id"]]


def test_posts_can_be_given_by_id_and_by_link():
    assert (
        post_id("http://a.example/p/12/") == post_id("http://a.example/v1/posts/12") == post_id("12") == "12"
    )


@pytest.mark.parametrize(
    ("age", "words"),
    [(0, "0 s ago"), (59, "59 s ago"), (60, "1 min ago"), (7199, "1 h ago"), (6 * 86400, "6 d ago")],
)
def test_recent_times_are_shown_as_ages(age, words):
    now = datetime(2026, 3, 1, 12, tzinfo=UTC)
    assert feed.ago((now - timedelta(seconds=age)).isoformat(), now) == words


def test_old_times_are_shown_as_dates():
    now = datetime(2026, 3, 10, 12, tzinfo=UTC)
    assert feed.ago("2026-03-01T12:00:00.000Z", now) == "2026-03-01"


def test_suggested_commands_can_be_copied(tmp_path, monkeypatch):
    program = tmp_path / "place" / "bin" / "heliograph"
    program.parent.mkdir(parents=True)
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    monkeypatch.setattr("sys.argv", [str(program)])
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    assert called() == "place/bin/heliograph"
    monkeypatch.chdir("/")
    assert called() == str(program.relative_to("/"))
    monkeypatch.chdir(tmp_path / "place")
    assert called() == "bin/heliograph"
    monkeypatch.setenv("PATH", str(program.parent))
    assert called() == "heliograph"


def test_joined_characters_are_kept_together():
    assert (
        printable("\U0001f468\u200d\U0001f469 می\u200cخواهم\x9b\u202e")
        == "\U0001f468\u200d\U0001f469 می\u200cخواهم··"
    )


def test_error_messages_of_a_server_are_escaped():
    assert message("first\nError: second\x1b") == "first\n  Error: second·"
    assert printable("a\nb\tc\u3000d") == "a b c d"


# --- a server that loses responses ---------------------------------------------------------------------
class FaultyServer:
    """A server with a list of responses: (status, body) for each request, or None to close the connection."""

    def __init__(self, script):
        self.seen = []
        self.watch = lambda: None
        wire, steps = self, iter(script)

        class Answer(BaseHTTPRequestHandler):
            def answer(self):
                length = int(self.headers.get("Content-Length", 0))
                wire.seen.append((self.command, self.path, dict(self.headers), self.rfile.read(length)))
                wire.watch()
                step = next(steps)
                if step is None:
                    self.close_connection = True
                    return
                status, body = step
                data = json.dumps(body).encode()
                self.send_response(status)
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            do_GET = do_POST = do_PUT = do_DELETE = answer

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Answer)
        self.url = f"http://127.0.0.1:{self.server.server_port}"


@contextmanager
def wired(script, tmp_path, **sign_in):
    """Return a user who is signed in at a `FaultyServer`."""
    wire = FaultyServer(script)
    thread = Thread(target=wire.server.serve_forever, args=(0.01,))
    thread.start()
    person = Person(wire.url, tmp_path / "home")
    person.home.mkdir()
    kept = {"username": "ada", "user_id": "1", "access_token": "a", "refresh_token": "r", "expires_at": 9e9}
    person.file.write_text(json.dumps({"url": wire.url, "by_url": {wire.url: {**kept, **sign_in}}}))
    try:
        yield wire, person
    finally:
        wire.server.shutdown()
        thread.join()
        wire.server.server_close()


def test_a_request_without_a_response_is_repeated_with_the_same_key(tmp_path):
    liked = {"like_count": 1, "liked_by_me": True}
    with wired([None, (200, liked)], tmp_path) as (wire, person):
        assert person.json("like", "12") == liked
    keys = {headers["Idempotency-Key"] for _, _, headers, _ in wire.seen}
    assert len(wire.seen) == 2 and len(keys) == 1


def test_a_photo_without_a_response_is_sent_again_completely(tmp_path, photo):
    made = {
        "id": "12", "user": {"id": "1", "username": "ada"}, "caption": "", "location": "", "media": [],
        "photo_url": None, "upload_status": "complete", "failure": None, "like_count": 0, "comment_count": 0,
        "liked_by_me": False, "published_at": None,
    }  # fmt: skip
    script = [(200, {"urls": []}), None, None, (201, {"photo_id": "12"}), (200, made)]
    with wired(script, tmp_path) as (wire, person):
        person.type("post", photo)
    assert all(photo.read_bytes() in body for _, _, _, body in wire.seen[1:4])
    assert len({headers["Idempotency-Key"] for _, _, headers, _ in wire.seen[1:4]}) == 1


def test_a_node_that_does_not_respond_twice_is_unreachable(tmp_path):
    with wired([None, None], tmp_path) as (wire, person):
        person.type("like", "12", code=5)
    assert len(wire.seen) == 2


def test_new_tokens_are_stored_before_they_are_used(tmp_path):
    pair = {"access_token": "b", "refresh_token": "s", "token_type": "Bearer", "expires_in": 900}
    page = {"posts": [], "next_cursor": None}
    with wired([(200, pair), (200, page)], tmp_path, expires_at=0) as (wire, person):
        held = []
        wire.watch = lambda: held.append(person.kept["refresh_token"])
        person.type("feed")
    assert held == ["r", "s"]
    assert wire.seen[1][2]["Authorization"] == "Bearer b"


def test_a_server_that_is_no_node_is_reported(tmp_path):
    with wired([(200, ["something", "else"])], tmp_path) as (_, person):
        assert "is not from a Heliograph node" in person.type("feed", code=1).stderr


def test_an_invitation_link_is_printed_without_control_characters(tmp_path):
    made = {"url": "http://node/join/a\x1b[2J\u202eb", "expires_at": "2027-01-15T08:00:00.000Z"}
    (tmp_path / "token").write_text("secret")
    with wired([(200, made), (200, {"sign_up": "invitation"})], tmp_path) as (wire, person):
        shown = person.type("invite", "--admin", wire.url, "--token-file", tmp_path / "token").stdout
    assert shown == "http://node/join/a·[2J·b\n"


def test_requests_to_block_can_be_repeated(photo):
    moved = []
    with photo.open("rb") as file:
        blocks = posts.FileBody(posts.ProgressFile(file, moved.append))
        assert b"".join(blocks) == b"".join(blocks) == photo.read_bytes()
    assert max(moved) == photo.stat().st_size


@pytest.mark.slow
def test_a_post_that_was_accepted_is_not_reported_as_failed(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as closed:
        url = f"http://127.0.0.1:{closed.getsockname()[1]}"
    credentials = CredentialStore(tmp_path)
    credentials.keep(url, StoredSession("ada", "1", "token", "refresh", time.time() + 900))
    with ApiClient(url, credentials) as api, pytest.raises(Failure) as failure:
        posts._wait_until_published(api, "7", [])  # the node ended after it accepted the post
    assert "/p/7 was accepted" in failure.value.message and failure.value.exit_code == UNREACHABLE


@pytest.mark.slow
def test_posting_a_raw_file_warns_of_its_small_preview(someone, tmp_path):
    path = tmp_path / "a.dng"
    path.write_bytes(raw_file(probe.TIFF))
    assert "others get only 400 × 800 pixels" in someone().type("post", str(path)).stderr
