"""Compares the time until a post is complete while members fill albums with that on an idle node."""

import shutil
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from bench.content.api_content import User, call, post_photo, sign_up, wait_until
from bench.content.pictures import multipart, photograph_of, unlike
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node

UPLOADERS: Final = 2
CONNECTIONS_EACH: Final = 6


def measure(run: Run) -> list[Row]:
    data, posts = run.folder / "album-uploads", run.size(15, quick=5)
    photo = photograph_of(200_000, (640, 480)) if run.tiny else photograph_of(3 << 20)
    stop, added = threading.Event(), list[str]()

    def fill(user: User) -> None:
        album = call(node.port, "POST", "/v1/albums", user.token, b'{"title": "Outing"}')
        path = f"/v1/albums/{album['id']}/uploads"
        while not stop.is_set():
            added.append(
                call(node.port, "POST", path, user.token, multipart(unlike(photo), ""), form=True)["id"]
            )

    def post_s() -> float:
        start = time.perf_counter()
        post_photo(node.port, author, photo, "")
        return time.perf_counter() - start

    with single_node.running(data) as node, ThreadPoolExecutor(UPLOADERS * CONNECTIONS_EACH) as threads:
        author, *uploaders = (sign_up(node.port, number) for number in range(1 + UPLOADERS))
        post_s()  # starts a worker
        idle_s = statistics.median(post_s() for _ in range(posts))
        senders = [threads.submit(fill, user) for user in uploaders * CONNECTIONS_EACH]
        try:
            wait_until(lambda: added, bool)
            busy_s = statistics.median(post_s() for _ in range(posts))
        finally:
            stop.set()
        for sender in senders:
            sender.result()
    shutil.rmtree(data)
    name = "time until a post is complete during uploads to albums, relative to idle"
    details = f"{1000 * busy_s:.0f} and {1000 * idle_s:.0f} ms; {len(added)} photos were added"
    return [Row(run.benchmark, name, "×", busy_s / idle_s, at_most(2), details)]
