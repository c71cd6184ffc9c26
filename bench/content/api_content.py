"""Creates users, follows, posts and likes through the HTTP API, which nodes of all versions have."""

import http.client
import random
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final

import msgspec

from bench.content.bench_data import WORDS
from bench.content.pictures import BOUNDARY, multipart, photograph_of, unlike

USERS: Final = 40
FOLLOWS: Final = 30  # by each user
POSTS: Final = 10  # by each user, all with the same photo
LIKES: Final = 10  # by each user
PHOTO_BYTES: Final = 60_000
PHOTO_SIZE: Final = (640, 480)
PAGE_POSTS: Final = 20
CLIENTS: Final = 8
TIMEOUT_S: Final = 60.0
SEED: Final = 17
PASSWORD: Final = "a password of the benchmark"


class Content(msgspec.Struct, frozen=True):
    tokens: list[str]  # access tokens of all users
    posts: list[str]


class User(msgspec.Struct, frozen=True):
    id: str
    token: str


def call(port: int, method: str, path: str, token: str = "", body: bytes = b"", form: bool = False) -> Any:
    """Send a request, and return the decoded response. Raises RuntimeError for an error status."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    headers = {"authorization": f"Bearer {token}"} if token else {}
    if body:
        headers["content-type"] = f"multipart/form-data; boundary={BOUNDARY}" if form else "application/json"
    connection.request(method, path, body or None, headers)
    response = connection.getresponse()
    content = response.read()
    connection.close()
    if response.status // 100 != 2:
        raise RuntimeError(f"{method} {path}: {response.status} {content[:500]!r}")
    return msgspec.json.decode(content) if content else None


def sign_up(port: int, number: int) -> User:
    body = {"username": f"bench_{number:03}", "password": PASSWORD}
    answer = call(port, "POST", "/v1/users", body=msgspec.json.encode(body))
    return User(answer["user"]["id"], answer["access_token"])


def post_photo(port: int, user: User, photo: bytes, caption: str) -> Any:
    """Upload a new copy of the photo, and return its post once that is published."""
    upload = call(port, "POST", "/v1/photos", user.token, multipart(unlike(photo), caption), form=True)
    path = f"/v1/posts/{upload['photo_id']}"
    return wait_until(
        lambda: call(port, "GET", path, user.token), lambda post: post["upload_status"] == "complete"
    )


def create(port: int, tiny: bool = False) -> Content:
    """Create the content, and wait until all feeds show it. `tiny`: with a tenth of the follows and likes."""
    follows, likes = (FOLLOWS // 10, LIKES // 10) if tiny else (FOLLOWS, LIKES)
    randomness = random.Random(SEED)
    photo = photograph_of(PHOTO_BYTES, PHOTO_SIZE)

    def post(user: User, captions: list[str]) -> list[str]:
        shown = post_photo(port, user, photo, captions[0])
        bodies = [{"caption": caption, "media_ids": [shown["media"][0]["id"]]} for caption in captions[1:]]
        albums = [call(port, "POST", "/v1/posts", user.token, msgspec.json.encode(body)) for body in bodies]
        return [shown["id"], *(album["id"] for album in albums)]

    def follow(user: User, others: list[User]) -> None:
        for other in others:
            body = msgspec.json.encode({"followed_id": other.id})
            call(port, "POST", "/v1/follows", user.token, body)

    def like(user: User, posts: list[str]) -> None:
        for liked in posts:
            call(port, "POST", f"/v1/posts/{liked}/like", user.token)

    def wait_for_feed(user: User) -> None:
        path = f"/v1/feed?limit={PAGE_POSTS}"
        wait_until(lambda: call(port, "GET", path, user.token), lambda page: len(page["posts"]) == PAGE_POSTS)

    with ThreadPoolExecutor(CLIENTS) as pool:
        users = list(pool.map(partial(sign_up, port), range(USERS)))
        captions = [
            [" ".join(randomness.choices(WORDS, k=randomness.randint(3, 24))) for _ in range(POSTS)]
            for _ in users
        ]
        posts = [created for of_user in pool.map(post, users, captions) for created in of_user]
        followed = [
            randomness.sample([other for other in users if other is not user], follows) for user in users
        ]
        _run(pool.map(follow, users, followed))
        _run(pool.map(like, users, [randomness.sample(posts, likes) for _ in users]))
        _run(pool.map(wait_for_feed, users))
    return Content([user.token for user in users], posts)


def wait_until[T](
    read: Callable[[], T], is_done: Callable[[T], bool], timeout_s: float = TIMEOUT_S, interval_s: float = 0.1
) -> T:
    """Return the first result of `read` for which `is_done`. Raises RuntimeError after the timeout."""
    deadline = time.monotonic() + timeout_s
    while not is_done(value := read()):
        if time.monotonic() > deadline:
            raise RuntimeError(f"still after {timeout_s:.0f} s: {str(value)[:500]}")
        time.sleep(interval_s)
    return value


def _run(results: Iterable[None]) -> None:
    """Wait for the calls of a pool, and raise their errors."""
    for _ in results:
        pass
