"""Times one request that trashes or restores many photos of an album, until the album has followed."""

import itertools
import shutil
import time
from typing import Any, Final

import msgspec

from bench.content.api_content import call, post_photo, sign_up, wait_until
from bench.content.pictures import multipart, numbered, photograph_of
from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import single_node

GOAL_S: Final = 5


def measure(run: Run) -> list[Row]:
    data, photo = run.folder / "trash", photograph_of(20_000, (160, 120))
    count, rows = run.size(1000, quick=100, tiny=5), list[Row]()
    numbers = itertools.count()
    with single_node.running(data) as node:
        user = sign_up(node.port, 0)

        def ask(method: str, path: str, **body: object) -> Any:
            return call(node.port, method, path, user.token, msgspec.json.encode(body) if body else b"")

        def upload(album: str) -> str:
            form = multipart(numbered(photo, next(numbers)), "")
            return call(node.port, "POST", f"{album}/uploads", user.token, form, form=True)["post_id"]

        def publish(album: str) -> str:
            post_id = post_photo(node.port, user, photo, "#outing")["id"]
            ask("POST", f"{album}/photos", post_ids=[post_id])
            return post_id

        def seconds(path: str, album: str, post_ids: list[str], shown: int) -> float:
            start = time.perf_counter()
            answers = ask("POST", path, post_ids=post_ids)["posts"]
            if problems := [answer["problem"] for answer in answers if answer["problem"]]:
                raise RuntimeError(f"{path} has refused {len(problems)} photos: {problems[0]}")
            wait_until(lambda: ask("GET", album)["photo_count"], lambda photos: photos == shown)
            return time.perf_counter() - start

        for kind, add in (("uploads", upload), ("public posts", publish)):
            album = f"/v1/albums/{ask('POST', '/v1/albums', title='Outing')['id']}"
            post_ids, singles = [add(album) for _ in range(count)], [add(album) for _ in range(count // 5)]
            start = time.perf_counter()
            for post_id in singles:
                ask("DELETE", f"/v1/posts/{post_id}")
            single_s = (time.perf_counter() - start) * count / len(singles)
            for name, path, shown in (("trash", "/v1/trash", 0), ("restore", "/v1/trash/restore", count)):
                took_s = seconds(path, album, post_ids, shown)
                details = f"{took_s / single_s:.2f} × the time to delete them one by one"
                rows.append(
                    Row(run.benchmark, f"{name} {count:,} {kind}", "s", took_s, at_most(GOAL_S), details)
                )
    shutil.rmtree(data)
    return rows
