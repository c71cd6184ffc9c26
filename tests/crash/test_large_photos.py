"""A node that is killed at any step of storing a large photo loses no photo, and keeps no broken one."""

import httpx
import pytest

from node.operations.maintenance.check import check
from storage.part_list import PART_BYTES
from tests.crash.node_process import NodeProcess
from tests.node.node_fixture import PASSWORD, large_picture

pytestmark = pytest.mark.proof

SIZE = 2 * PART_BYTES + 1000  # three parts
STEPS = 3 * len(("reserve", "place", "reference")) + len(("list", "post"))
TIMEOUT_S = 60

# While the file exists, it has the number of steps that the node still does before it kills itself.
KILL_AT_A_STEP = """
import os, signal, threading
from node.runtime.database import Database
from storage.blobs import Blobs

lock = threading.Lock()

def step():
    with lock:
        try:
            left = int(open("{file}").read())
        except FileNotFoundError:
            return
        if not left:
            os.kill(os.getpid(), signal.SIGKILL)
        with open("{file}", "w") as file:
            file.write(str(left - 1))

do, place = Database.do, Blobs.place

async def do_after_a_step(self, partition, command, *rest, **named):
    if type(command).__name__ in ("Reserve", "Reference", "ReferenceParts", "CreatePhoto"):
        step()
    return await do(self, partition, command, *rest, **named)

def place_after_a_step(self, *arguments):
    step()
    return place(self, *arguments)

Database.do, Blobs.place = do_after_a_step, place_after_a_step
"""


def post(node, token, photo, key):
    return httpx.post(
        f"{node.url}/v1/photos",
        files={"photo": ("photo.jpg", photo, "image/jpeg")},
        headers={"Authorization": f"Bearer {token}", "Idempotency-Key": key},
        timeout=TIMEOUT_S,
        trust_env=False,
    )


def test_a_large_photo_survives_a_kill_at_each_step(tmp_path):
    data, steps_left = tmp_path / "node", tmp_path / "steps_left"
    program = tmp_path / "kill.py"
    program.write_text(KILL_AT_A_STEP.format(file=steps_left))
    photos = [large_picture(SIZE, seed=step) for step in range(STEPS)]
    token = ""
    for step, photo in enumerate(photos):
        with NodeProcess(data, env={"CRASH_PLANTED": str(program)}) as node:
            if step:
                assert post(node, token, photos[step - 1], f"photo-{step - 1}").status_code == 201
            else:
                account = {"username": "ada", "password": PASSWORD}
                made = httpx.post(f"{node.url}/v1/users", json=account, trust_env=False, timeout=TIMEOUT_S)
                token = made.json()["access_token"]
            node.settle()
            steps_left.write_text(str(step))
            with pytest.raises(httpx.TransportError):
                post(node, token, photo, f"photo-{step}")
            steps_left.unlink()
    with NodeProcess(data) as node:
        assert post(node, token, photos[-1], f"photo-{STEPS - 1}").status_code == 201
        assert node.settle()["dead_letters"] == 0
        ask = httpx.Client(base_url=node.url, trust_env=False, timeout=TIMEOUT_S)
        feed = ask.get("/v1/feed?limit=50", headers={"Authorization": f"Bearer {token}"}).json()["posts"]
        assert len(feed) == STEPS
        for shown, photo in zip(reversed(feed), photos, strict=True):
            assert shown["upload_status"] == "complete"
            assert ask.get(shown["media"][0]["urls"]["original"]).content == photo
        assert not list((data / "staging").iterdir()) and not list((data / "work").iterdir())
        assert node.stop() == 0
    assert check(data, lambda *_: None).damage == ()
