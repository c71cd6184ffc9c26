"""Starts real nodes in the process of the test, with everything that `heliograph node run` starts.

    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(picture())

The data directory is real, the listeners use free ports on loopback, rate limits are high, and environment
variables are ignored. Settings are written as for `heliograph node run --set`.
"""

import random
import time
from contextlib import asynccontextmanager
from io import BytesIO

import httpx
import msgspec
import trio
from PIL import Image

from cli.drawings import landscape
from node.app import run_node
from node.runtime.settings_sources import load
from node.social import blob_references as blobs
from storage.directory import PARTITION_COUNT, DataDirectory, has_identity

PASSWORD = "correct horse battery"
CHEAP_PASSWORDS = ("accounts.argon2_memory_kib=64", "accounts.argon2_passes=1", "accounts.argon2_lanes=1")
NO_LIMITS_FOR_NEW_ACCOUNTS = (
    "moderation.flood_accounts=0",
    *(f"moderation.new_account_{kind}=1000000" for kind in ("posts", "comments", "follows", "links")),
)
SMALL = (
    "http.port=0",
    "http.processes=1",
    "admin.port=0",
    "cluster.port=0",
    "http.graceful_s=2",
    "storage.reserve_bytes=0",
    "storage.segment_bytes=1048576",
    "media.workers=1",
    "feed.cache_bytes=1048576",
    *CHEAP_PASSWORDS,
    *(f"limits.{name}_count=1000000" for name in ("sign_up", "sign_in", "writes", "uploads", "reads")),
    *NO_LIMITS_FOR_NEW_ACCOUNTS,
)
UNDER_WAY = ("commands_under_way", "messages_under_way", "work_under_way", "media_jobs_running")
SETTLED_TIMEOUT_S = 30.0
POLL_S = 0.03
COMMENT_BYTES = 60_000  # of a comment in a JPEG, including its marker
# The number of partitions in new data directories. With the default of 256, a node takes twice as long to
# start and a cluster four times as long to form.
PARTITIONS = 16
GROUPS = PARTITIONS + 1  # including the meta group


class Node:
    """A running node: its addresses, its settings, and an HTTP client for each listener."""

    def __init__(self, data, settings, addresses, http, admin, stop):
        self.data, self.settings, self.addresses = data, settings, addresses
        self.http, self.admin = http, admin
        self.stop = stop  # setting this event stops the node

    @property
    def url(self):
        return self.addresses.http.url

    async def sign_up(self, name, password=PASSWORD):
        answer = await self.http.post("/v1/users", json={"username": name, "password": password})
        assert answer.status_code == 201, answer.text
        return User(self, answer.json(), answer.headers.get("Heliograph-Token", ""))

    async def sign_in(self, name, password=PASSWORD):
        answer = await self.http.post("/v1/sessions", json={"username": name, "password": password})
        assert answer.status_code == 201, answer.text
        return User(self, answer.json(), answer.headers.get("Heliograph-Token", ""))

    async def settled(self):
        """Return when the node has no pending commands, messages, work and media jobs."""
        with trio.fail_after(SETTLED_TIMEOUT_S):
            while True:
                found = (await self.admin.get("/v1/admin/status")).json()
                if not any(found[name] for name in UNDER_WAY):
                    return
                await trio.sleep(POLL_S)


class User:
    """A signed-in user. `call` returns the JSON of a successful response."""

    def __init__(self, node, signed_in, token=""):
        self.node = node
        self.id = signed_in["user"]["id"]
        self.name = signed_in["user"]["username"]
        self.access_token = signed_in["access_token"]
        self.refresh_token = signed_in["refresh_token"]

    async def ask(self, method, path, **request):
        """Return the response, whatever its status."""
        headers = {"Authorization": f"Bearer {self.access_token}", **request.pop("headers", {})}
        return await self.node.http.request(method, path, headers=headers, **request)

    async def call(self, method, path, **request):
        answer = await self.ask(method, path, **request)
        assert answer.status_code < 300, f"{method} {path}: {answer.status_code} {answer.text}"
        return answer.json() if answer.content else None

    async def post_photo(self, data=None, **form):
        """Publish a post and return it when it is complete."""
        files = {"photo": ("photo.jpg", data or picture(), "image/jpeg")}
        made = await self.call("POST", "/v1/photos", files=files, data=form)
        with trio.fail_after(SETTLED_TIMEOUT_S):
            while True:
                post = await self.call("GET", f"/v1/posts/{made['photo_id']}")
                assert post["upload_status"] != "failed", post["failure"]
                if post["upload_status"] == "complete":
                    return post
                await trio.sleep(POLL_S)

    async def upload(self, data):
        """Upload a photo and return its id."""
        promised = {"content_type": "image/jpeg", "size": len(data)}
        promise = await self.call("POST", "/v1/media/upload", json=promised)
        assert (await self.node.http.put(promise["upload_url"], content=data)).status_code == 200
        return promise["media_id"]

    async def follow(self, other):
        return await self.call("POST", "/v1/follows", json={"followed_id": other.id})

    async def feed(self):
        return (await self.call("GET", "/v1/feed"))["posts"]


@asynccontextmanager
async def running(data, *flags, token=None, partitions=PARTITIONS):
    """Run a node with the directory `data`, which is created if necessary, and stop it cleanly after the
    block. If a token is given, the node joins a cluster."""
    settings = load(flags=[*SMALL, *flags], environment={})
    if token is None:
        make_directory(data, settings.storage.shards, partitions)
    stop = trio.Event()
    async with trio.open_nursery() as nursery:
        addresses = await nursery.start(run_node, data, settings, stop, token)
        token = (data / "keys" / "admin.token").read_text().strip()
        async with (
            httpx.AsyncClient(base_url=addresses.http.url, timeout=20, trust_env=False) as http,
            httpx.AsyncClient(
                base_url=addresses.admin.url,
                timeout=20,
                trust_env=False,
                headers={"Authorization": f"Bearer {token}"},
            ) as admin,
        ):
            yield Node(data, settings, addresses, http, admin, stop)
        stop.set()


def make_directory(data, shards, partitions):
    """Create the directory if necessary, and distribute blobs over the partitions that it has."""
    if not has_identity(data):
        DataDirectory.open(
            data, now=time.time(), shard_count=shards, partition_count=partitions, boot=False
        ).close()
    spread_blobs(msgspec.json.decode((data / "node.json").read_bytes())["partition_count"])


def spread_blobs(partitions=PARTITION_COUNT):
    """Set the number of partitions that store blobs, for the rest of the test. Outside of tests it
    is fixed."""
    blobs.BLOB_PARTITIONS = partitions


def picture(colour=(200, 30, 60), size=(64, 48), form="JPEG"):
    """Return the bytes of a small picture. Each colour gives another blob."""
    out = BytesIO()
    Image.new("RGB", size, colour).save(out, form)
    return out.getvalue()


def small_landscape(seed):
    """Return a drawing with enough detail to be recognised, whose variants cost little."""
    return landscape(seed, (400, 300))


def large_picture(size, colour=(200, 30, 60), seed=1):
    """Return a JPEG with exactly `size` bytes, most of them in comments that `seed` determines. It is decoded
    as fast as a small one."""
    small = picture(colour)
    rng, rest = random.Random(seed), size - len(small)
    comments = []
    while rest:
        length = min(rest, COMMENT_BYTES)
        if 0 < rest - length < 4:  # the shortest comment
            length -= 4
        comments.append(b"\xff\xfe" + (length - 2).to_bytes(2, "big") + rng.randbytes(length - 4))
        rest -= length
    return small[:2] + b"".join(comments) + small[2:]


def addresses_of(data):
    """Return the addresses of the node that uses this directory: {"http": url, "admin": url}."""
    return msgspec.json.decode((data / "keys" / "addresses.json").read_bytes())
