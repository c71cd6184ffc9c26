"""A node that is killed at any step of a move loses no photo, and leaves no object or file behind."""

import shutil
import signal
import time

import httpx
import pytest

from node.features.offload.ownership import OWNERS
from node.operations.maintenance.check import check
from node.social.records import VARIANTS
from storage.part_list import PART_BYTES
from tests.buckets import needs_garage, running_garage
from tests.crash.node_process import NodeEnded, NodeProcess
from tests.crash.test_large_photos import TIMEOUT_S, post
from tests.node.node_fixture import PASSWORD, large_picture

pytestmark = [pytest.mark.proof, needs_garage]

# From where to where blobs move, and the steps after which the node is killed. Round n has the nth of each.
MOVES = (
    ("", "a", ("BeginOffload", "put", "get", "Offloaded", "take_over", "unlink")),
    ("a", "b", ("BeginOffload", "get", "put", "Offloaded", "delete", "ForgetObjects")),
    ("b", "", ("DoubtObjects", "get", "place", "DropObjects", "delete", "ForgetObjects")),
)
ROUNDS = 6

QUICK_ROLL_CALL = "from node.features.offload import ownership; ownership.QUESTION_POLL_S = 0.02"
KILL_AFTER_A_STEP = """
import os, signal
from node.buckets.client import Bucket
from node.runtime.database import Database
from storage.blob_cache import BlobCache
from storage.blobs import Blobs

def step(name, result):
    if name == os.environ["LAST_STEP"]:
        os.kill(os.getpid(), signal.SIGKILL)
    return result

def wrap(cls, *names):
    for name in names:
        method = getattr(cls, name)
        setattr(cls, name, lambda *a, _name=name, _method=method, **k: step(_name, _method(*a, **k)))

do = Database.do

async def do_as_a_step(self, partition, command, *rest, **named):
    return step(type(command).__name__, await do(self, partition, command, *rest, **named))

Database.do = do_as_a_step
wrap(Bucket, "put", "get", "delete")
wrap(Blobs, "place", "unlink")
wrap(BlobCache, "take_over")
"""


def flags_of(store, old, new):
    return (
        *(f"storage.bucket_region={store.region}", f"storage.bucket_key_file={store.key_file}"),
        *([f"storage.old_bucket_url={store.url}/{old}"] if old else ()),
        *([f"storage.bucket_url={store.url}/{new}"] if new else ()),
        "storage.bucket_after_days=0",
    )


def counts(store, data):
    """Return the number of blobs on the disk and in each bucket, without the empty ones."""
    found = {
        prefix: sum(not listed.name.startswith(OWNERS) for listed in store.bucket(f"/{prefix}").list())
        for prefix in "ab"
    }
    found[""] = len(list(data.glob("blobs/*/*/*")))
    return {place: count for place, count in found.items() if count}


def downloads(node, paths):
    with httpx.Client(base_url=node.url, trust_env=False, timeout=TIMEOUT_S) as http:
        return {path: http.get(path).raise_for_status().content for path in paths}


@pytest.mark.release
def test_a_photo_survives_a_kill_at_each_step_of_a_move(tmp_path):
    data, program, photo = tmp_path / "node", tmp_path / "kill.py", large_picture(PART_BYTES + 1000)
    program.write_text(KILL_AFTER_A_STEP)
    (quick := tmp_path / "quick.py").write_text(QUICK_ROLL_CALL)
    with NodeProcess(data) as node, httpx.Client(base_url=node.url, trust_env=False) as http:
        token = http.post("/v1/users", json={"username": "ada", "password": PASSWORD}).json()["access_token"]
        made = post(node, token, photo, "photo").json()
        node.settle()
        http.headers["Authorization"] = f"Bearer {token}"
        urls = http.get(f"/v1/posts/{made['photo_id']}").json()["media"][0]["urls"]
        variants = [urls[size][form] for size in VARIANTS for form in ("webp", "jpeg")]
        files = downloads(node, [httpx.URL(url).raw_path.decode() for url in (urls["original"], *variants)])
        assert photo in files.values()
        node.settle()
        assert node.stop() == 0
    with running_garage(tmp_path / "garage") as store:
        count = counts(store, data)[""]
        for number in range(ROUNDS):
            for old, new, steps in MOVES:
                flags = flags_of(store, old, new)
                shutil.rmtree(data / "cache")
                env = {"CRASH_PLANTED": str(program), "LAST_STEP": steps[number]}
                try:
                    with NodeProcess(data, *flags, env=env) as node:
                        assert node.process.wait(TIMEOUT_S) == -signal.SIGKILL
                except NodeEnded as early:
                    assert str(early).startswith(f"exit {-signal.SIGKILL}:")
                env = {"CRASH_PLANTED": str(quick)}
                with NodeProcess(data, *flags, "storage.cache_bytes=1", env=env) as node:
                    assert downloads(node, files) == files
                    deadline = time.monotonic() + TIMEOUT_S
                    while (found := counts(store, data)) != {new: count}:
                        assert time.monotonic() < deadline, (old, new, steps[number], found)
                        time.sleep(0.05)
                    assert downloads(node, files) == files
                    assert node.stop() == 0
                assert not list((data / "staging").iterdir())
    assert check(data, lambda *_: None).damage == ()
