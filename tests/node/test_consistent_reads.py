"""The writes that every read route must show, at every node of a cluster, with and without a token.

Without a token, a read shows all earlier writes to the reader's own account, by any client and at any node.
With the token of a write, it also shows the effects of that write. An old or invented token never makes a
read show less.
"""

import re
from contextlib import asynccontextmanager

import pytest
import trio
from blake3 import blake3

from node.runtime.tokens import derive, load_secret
from storage.ids import partition_of
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import PARTITIONS, picture
from tests.node.test_any_node import STALE, session_at

ROUNDS = 4  # enough for each node to write at least once
ATTEMPTS = 20  # of a read that returns stale data, because a leader may respond too late on a busy machine


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch):
    """Wait longer for responses of other nodes, which may be slow on a busy machine."""
    monkeypatch.setattr("cluster.routing.router.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.READ_INDEX_TIMEOUT_S", 10.0)
    monkeypatch.setattr("cluster.routing.read_index.SERVE_TIMEOUT_S", 9.0)
    monkeypatch.setattr("node.runtime.database.CATCH_UP_TIMEOUT_S", 10.0)


@asynccontextmanager
async def three_nodes(path):
    async with running_cluster(path, "abc", "media.workers=1") as members:
        yield [member.node for member in members]


def neighbour(node, user, stem):
    """Return a name whose account will be in the same partition as this user."""
    key = derive(load_secret(node.data / "keys" / "cluster.secret"), "names")
    home = partition_of(int(user.id))
    names = (f"{stem}{number}" for number in range(100_000))
    return next(one for one in names if blake3(one.encode(), key=key).digest(8)[-1] == home)


async def read(person, path, token):
    """Return the text of a response that is not marked as stale."""
    headers = {"Heliograph-Token": token} if token else {}
    for _ in range(ATTEMPTS):
        answer = await person.ask("GET", path, headers=headers)
        if answer.status_code == 503 and "more requests" in answer.text:  # a busy machine
            await trio.sleep(float(answer.headers["Retry-After"]))
        elif STALE not in answer.headers:
            return answer.text
    raise AssertionError(f"{path} with the token {token!r} stays stale")


async def check(nodes, person, paths, tokens):
    """Read each path at each node with each token. `paths` maps a path to a pattern and the expected number
    of matches."""

    async def one(node, path, pattern, count, token):
        text = await read(session_at(node, person), path, token)
        assert len(re.findall(pattern, text)) == count, f"{path}, token {token!r}: {pattern} in {text}"

    async with trio.open_nursery() as nursery:
        for node in nodes:
            for token in tokens:
                for path, (pattern, count) in paths.items():
                    nursery.start_soon(one, node, path, pattern, count, token)


async def send_write(person, method, path, **request):
    """Send a write and return its token."""
    answer = await person.ask(method, path, **request)
    assert answer.status_code < 300, answer.text
    return answer.headers["Heliograph-Token"]


@pytest.mark.proof
async def test_users_see_their_own_writes_at_every_node_with_any_token(tmp_path):
    """Another client of the account sends the writes, so this reader does not have their tokens."""
    async with three_nodes(tmp_path) as nodes:
        ada = await nodes[0].sign_up("ada")
        home = partition_of(int(ada.id))
        bob = await nodes[1].sign_up(neighbour(nodes[0], ada, "bob"))
        assert partition_of(int(bob.id)) == home
        post = (await ada.post_photo(picture()))["id"]
        ancient = await send_write(ada, "PATCH", "/v1/users/me", json={"bio": "first"})
        other_partition = (home + 1) % PARTITIONS
        tokens = (
            ancient,
            f"{home}:1",
            f"{home}:99999999999999999999",  # an index that no command has
            f"{home}>{home}:99999999",  # a sequence that no message has
            f"{other_partition}:7, 8000:1",
        )
        for number in range(ROUNDS):
            writer = session_at(nodes[number % 3], ada)
            follows = number % 2 == 0
            said = f"round-{number}-of-{ROUNDS}"
            await send_write(writer, "PATCH", "/v1/users/me", json={"bio": said})
            await send_write(writer, "PATCH", f"/v1/posts/{post}", json={"caption": said})
            await send_write(writer, "POST", f"/v1/posts/{post}/comments", json={"text": said})
            await send_write(writer, "POST" if follows else "DELETE", f"/v1/posts/{post}/like")
            await send_write(writer, "POST" if follows else "DELETE", f"/v1/users/{bob.id}/follow")
            paths = {
                "/v1/users/me": (said, 1),
                f"/v1/users/{ada.id}": (said, 1),
                "/v1/users/by-name/ada": (said, 1),
                f"/v1/posts/{post}": (said, 1),
                f"/v1/users/{ada.id}/photos": (said, 1),
                f"/v1/posts/{post}/comments": (said, 1),
                f"/v1/posts/{post}/likes": (ada.id, int(follows)),
                f"/v1/users/{ada.id}/following": (bob.id, int(follows)),
                f"/v1/users/{bob.id}": ('"followed_by_me":true', int(follows)),
                f"/v1/users/{bob.id}/followers": (ada.id, int(follows)),
            }
            some = (None, *tokens[number::ROUNDS])
            await check(nodes, ada, paths, some)
            await send_write(writer, "POST" if follows else "DELETE", f"/v1/users/{bob.id}/block")
            await check(nodes, ada, {"/v1/blocks": (bob.id, int(follows))}, some)
            await send_write(writer, "DELETE", f"/v1/users/{bob.id}/block")


@pytest.mark.slow
async def test_the_token_of_a_write_shows_its_effect_on_other_users_at_every_node(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada, bob = await nodes[0].sign_up("ada"), await nodes[1].sign_up("bob")
        post = (await bob.post_photo(picture()))["id"]
        for number in range(ROUNDS):
            writer, does = session_at(nodes[number % 3], ada), number % 2 == 0
            said = f"round-{number}-of-{ROUNDS}"
            token = await send_write(writer, "POST" if does else "DELETE", f"/v1/posts/{post}/like")
            liked = {
                f"/v1/posts/{post}": ('"liked_by_me":true', int(does)),
                f"/v1/posts/{post}/likes": (ada.id, int(does)),
            }
            await check(nodes, ada, liked, (token,))
            token = await send_write(writer, "POST", f"/v1/posts/{post}/comments", json={"text": said})
            await check(nodes, ada, {f"/v1/posts/{post}/comments": (said, 1)}, (token,))
            token = await send_write(writer, "POST" if does else "DELETE", f"/v1/users/{bob.id}/follow")
            followed = {
                f"/v1/users/{bob.id}": (f'"follower_count":{int(does)}', 1),
                f"/v1/users/{bob.id}/followers": (ada.id, int(does)),
                f"/v1/users/{ada.id}/following": (bob.id, int(does)),
                "/v1/feed": (f'"id":"{post}"', int(does)),
            }
            await check(nodes, ada, followed, (token,))


@pytest.mark.slow
async def test_a_new_account_can_be_blocked_at_another_node_at_once(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada = await nodes[0].sign_up("ada")
        for number in range(6):
            stranger = await nodes[number % 3].sign_up(f"stranger{number}")
            await send_write(
                session_at(nodes[(number + 1) % 3], ada), "POST", f"/v1/users/{stranger.id}/block"
            )


@pytest.mark.slow
async def test_an_invalid_token_is_refused(tmp_path):
    async with three_nodes(tmp_path) as nodes:
        ada = await nodes[0].sign_up("ada")
        for token in ("x", "1", "9999:1", "1:1;2:2", "1:1" * 30):
            for node in nodes:
                answer = await session_at(node, ada).ask(
                    "GET", "/v1/feed", headers={"Heliograph-Token": token}
                )
                assert (answer.status_code, answer.json()["code"]) == (400, "invalid_token")
