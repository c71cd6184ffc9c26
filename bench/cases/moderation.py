"""Moderation by one person: how fast everything that a spammer posted disappears, and whether anybody sees a
flood of fake accounts that sign up and post.

Passwords are hashed with little work, so the fake accounts arrive faster than a real node would accept them.
"""

import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from pathlib import Path
from typing import Any, Final

import httpx
from PIL import Image

from bench.registry import Run
from bench.results import Row, at_most
from bench.servers import cli_node
from cli.client.admin_client import AdminClient, Target, admin
from node.runtime.settings import Moderation

POSTS: Final = 100
ACCOUNTS: Final = 500
QUICK_ACCOUNTS: Final = 300
CLIENTS: Final = 8
POLL_INTERVAL_S: Final = 0.02
TIMEOUT_S: Final = 60.0
PASSWORD: Final = "three quiet herons"
FAKE: Final = "fake"  # and a number: the names of the fake accounts


def measure(run: Run) -> list[Row]:
    flood_accounts = Moderation().flood_accounts
    floods = f"moderation.flood_accounts={run.size(flood_accounts, quick=flood_accounts)}"
    with (
        tempfile.TemporaryDirectory(dir=run.folder) as folder,
        cli_node.running(cli_node.ROOT, Path(folder) / "node", flags=(floods,)) as node,
        admin(Target(Path(folder) / "node", None, None)) as moderator,
    ):
        site = _Site(node.port)
        reader = site.sign_up("reader")
        return [
            _remove_spam(run, site, reader, moderator),
            _hide_flood(run, site, reader, moderator, run.size(ACCOUNTS, quick=QUICK_ACCOUNTS)),
        ]


class _Site:
    def __init__(self, port: int) -> None:
        self.client = httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=TIMEOUT_S, trust_env=False)

    def ask(self, method: str, path: str, token: str = "", **request: Any) -> Any:
        """Raises httpx.HTTPStatusError."""
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        answer = self.client.request(method, path, headers=headers, **request)
        answer.raise_for_status()
        return answer.json() if answer.content else None

    def sign_up(self, name: str) -> str:
        """Return an access token."""
        return str(
            self.ask("POST", "/v1/users", json={"username": name, "password": PASSWORD})["access_token"]
        )

    def post(self, token: str, number: int) -> str:
        """Return the id of a post with a small picture."""
        picture = BytesIO()
        Image.new("RGB", (64, 64), (number % 256, number // 256, 90)).save(picture, "JPEG")
        files = {"photo": ("photo.jpg", picture.getvalue(), "image/jpeg")}
        return str(self.ask("POST", "/v1/photos", token, files=files)["photo_id"])

    def fakes(self, token: str) -> int:
        """Return the number of fake accounts among the newest of the directory."""
        shown = self.ask("GET", "/v1/users?limit=100", token)["users"]
        return sum(user["username"].startswith(FAKE) for user in shown)


def _remove_spam(run: Run, site: _Site, reader: str, moderator: AdminClient) -> Row:
    spammer = site.sign_up("spammer")
    site.ask("POST", "/v1/follows", reader, json={"followed_id": _id_of(site, "spammer")})
    posts = _parallel(lambda number: site.post(spammer, number), range(POSTS))
    _wait(lambda: len(_feed(site, reader)) == POSTS)
    _parallel(lambda post: _report(site, reader, post), posts)
    _wait(lambda: (queue := _cases(moderator)) and queue[0]["items"] == POSTS)
    [case] = _cases(moderator)
    began = time.perf_counter()
    decision = {"actions": ["remove", "suspend"], "reason": "spam"}
    moderator.post(f"/v1/admin/cases/{case['id']}/decide", dict[str, Any], decision)
    _wait(lambda: not _feed(site, reader))
    seconds = time.perf_counter() - began
    return Row(run.benchmark, f"remove {POSTS} reported posts of one spammer", "s", seconds, at_most(2))


def _hide_flood(run: Run, site: _Site, reader: str, moderator: AdminClient, accounts: int) -> Row:
    began = time.perf_counter()

    def fake(number: int) -> None:
        site.post(site.sign_up(f"{FAKE}{number}"), number)

    _parallel(fake, range(accounts))
    arrived_s = time.perf_counter() - began
    _wait(lambda: len(_cases(moderator)) == 1)
    visible = site.fakes(reader)
    details = f"they arrived within {arrived_s:.0f} s; {len(_cases(moderator))} entry in the queue"
    what = f"{accounts} fake accounts that sign up and post: visible in lists afterwards"
    return Row(run.benchmark, what, "accounts", visible, at_most(0), details)


def _report(site: _Site, reader: str, post: str) -> None:
    site.ask("POST", "/v1/reports", reader, json={"kind": "post", "id": post, "category": "spam"})


def _id_of(site: _Site, name: str) -> str:
    return str(site.ask("GET", f"/v1/users/by-name/{name}")["id"])


def _feed(site: _Site, reader: str) -> list[Any]:
    return list(site.ask("GET", f"/v1/feed?limit={POSTS}", reader)["posts"])


def _cases(moderator: AdminClient) -> list[Any]:
    return list(moderator.get("/v1/admin/cases", dict[str, Any])["cases"])


def _parallel(work: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(CLIENTS) as threads:
        return list(threads.map(work, items))


def _wait(is_done: Callable[[], Any]) -> None:
    """Raises TimeoutError."""
    deadline = time.monotonic() + TIMEOUT_S
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(POLL_INTERVAL_S)
