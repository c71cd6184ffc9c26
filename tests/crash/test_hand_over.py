"""A hand-over, and the deletion of the owner of a group's album, survive a kill at any step.

A step is an entry of the log with a command, messages or work. The node kills itself when it has applied one.
"""

import shutil
import signal
from contextlib import asynccontextmanager, suppress
from itertools import count

import httpx
import pytest

from node.operations.maintenance.check import check
from tests.crash.node_process import NodeProcess
from tests.node.features.albums.test_uploads import new_album, send
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.hand_over.test_api import elsewhere
from tests.node.features.member_groups.groups import code_of, new_event, new_group
from tests.node.node_fixture import PARTITIONS, PASSWORD, Node, running

pytestmark = pytest.mark.proof

TIMEOUT_S = 60
STEPS_MIN = 12  # Each story has over twice as many, depending on how messages are batched.

# While the file STEPS_LEFT exists, it has the number of steps until the kill.
KILL_AFTER_A_STEP = """
import os, signal, threading
from pathlib import Path
from cluster.partition import commands
from cluster.partition.apply import CLOSING_ROWS, ROWS_PER_APPLY_MAX, Partition
from node.social import media

media.RESERVED_ROWS = ROWS_PER_APPLY_MAX - CLOSING_ROWS - 10  # so that each photo is a step of its own
STEPS = (commands.Execute, commands.Deliver, commands.Continue)
file, lock, apply = Path(os.environ["STEPS_LEFT"]), threading.Lock(), Partition.apply

def apply_as_a_step(self, rows, index, term, data):
    applied = apply(self, rows, index, term, data)
    with lock:
        if isinstance(commands.decode(data), STEPS) and file.exists():
            left = int(file.read_text()) - 1
            file.write_text(str(left))
            if not left:
                os.kill(os.getpid(), signal.SIGKILL)
    return applied

Partition.apply = apply_as_a_step
"""


async def contents(user, album):
    """Return the photos in their order, each with its comments and its file."""
    found = []
    for photo in (await user.call("GET", f"{album}/photos"))["photos"]:
        comments = (await user.call("GET", f"/v1/posts/{photo['post_id']}/comments"))["comments"]
        file = await user.node.http.get(httpx.URL(photo["files"][-1]["jpeg"]).raw_path.decode())
        texts = [(comment["id"], comment["text"]) for comment in comments]
        found.append((photo["id"], photo["guest"], texts, file.raise_for_status().content))
    return found


async def used_bytes(user):
    return (await user.call("GET", "/v1/users/me/storage"))["used_bytes"]


async def listed(user):
    """Return the user's albums and events, each with its owner."""
    albums = (await user.call("GET", f"/v1/users/{user.id}/albums"))["albums"]
    events = (await user.call("GET", "/v1/booking/events?list=organised"))["events"]
    return [
        *((f"/v1/albums/{album['id']}", album["owner"]["id"]) for album in albums),
        *((f"/v1/booking/events/{event['id']}", event["organiser"]["id"]) for event in events),
    ]


class Story:
    """Ada has an album with photos of her own, of a pupil and of a guest, and an event with bookings. The
    heir's rows are in another partition."""

    async def prepare(self, node):
        self.ada, self.pupil = await node.sign_up("ada"), await node.sign_up("pupil")
        self.heir = await elsewhere(node, self.ada, "heir")
        ada, pupil = self.ada, self.pupil
        await self.make_album_and_event(node)
        self.link = await link_to(ada, self.album, may_add=True)
        for number in range(3):
            await offer(node, self.link, number, guest_name="Eve")
        await node.settled()
        self.guests_bytes = await used_bytes(ada)
        *shown, self.undecided = await waiting(ada, self.album)
        await send(pupil, self.album, 3)
        await decide(ada, self.album, "accept", shown)
        self.adas = await send(ada, self.album, 4)
        await pupil.call("POST", f"/v1/posts/{shown[0]['post_id']}/comments", json={"text": "Hi"})
        for user in (pupil, self.heir):
            await user.call("POST", f"{self.event}/reservations", json={"count": 2})
        for path in (self.album, self.event):
            await ada.call("PUT", f"{path}/hand-over", json={"user_id": self.heir.id})
        await node.settled()
        self.adas_bytes = await used_bytes(ada) - self.guests_bytes
        self.photos = await contents(pupil, self.album)
        self.bookings = await ada.call("GET", f"{self.event}/bookings")
        assert len(self.photos) == 4 and len(self.bookings["bookings"]) == 2 and self.guests_bytes

    def move_to(self, node):
        for user in (self.ada, self.heir, self.pupil):
            user.node = node

    async def check_that_the_heir_has_all(self, node):
        heir, album, event = self.heir, self.album, self.event
        assert await listed(heir) == [(album, heir.id), (event, heir.id)]
        for path in (album, event):
            state = await heir.call("GET", f"{path}/hand-over")
            assert state["is_yours"] and not state["offered_to"]
        assert await contents(self.pupil, album) == await contents(heir, album) == self.photos
        assert [photo["id"] for photo in await waiting(heir, album)] == [self.undecided["id"]]
        assert await heir.call("GET", f"{event}/bookings") == self.bookings
        assert await used_bytes(heir) == self.guests_bytes
        assert len((await heir.call("GET", "/v1/album-uploads"))["posts"]) == 3
        (link,) = (await heir.call("GET", "/v1/guest-links"))["links"]
        assert (await node.http.get(self.link)).status_code == 410
        await heir.call("POST", f"/v1/guest-links/{link['id']}/renew")
        assert (await node.http.get(self.link)).status_code == 200


class HandOver(Story):
    async def make_album_and_event(self, node):
        self.album, self.event = await new_album(self.ada), await new_event(self.ada)
        await self.ada.call("PUT", f"{self.album}/contributors/{self.pupil.id}")

    def requests(self):
        return [self.album, self.event]

    async def send(self, path, *, is_repeated):
        await self.heir.call("POST", f"{path}/hand-over/accept")

    async def check(self, node):
        ada = self.ada
        assert await listed(ada) == [(self.album, self.heir.id)]  # as a contributor
        for path in (self.album, self.event):
            assert await code_of(ada, "PATCH", path, title="Mine") in ("forbidden", "not_found")
        assert await used_bytes(ada) == self.adas_bytes
        assert (await ada.call("GET", "/v1/guest-links"))["links"] == []
        kinds = [entry["type"] for entry in (await ada.call("GET", "/v1/notifications"))["notifications"]]
        assert kinds.count("album_accepted") == kinds.count("event_accepted") == 1
        log = (await node.admin.get("/v1/admin/log")).text
        assert log.count("hand_over_album") == log.count("hand_over_event") == 1
        await self.check_that_the_heir_has_all(node)


class Deletion(Story):
    async def make_album_and_event(self, node):
        self.group = await new_group(node, self.heir, self.ada, self.pupil)
        self.album = await new_album(self.ada, group_id=self.group.id)
        self.event = await new_event(self.ada, group_id=self.group.id)

    async def prepare(self, node):
        await super().prepare(node)
        self.photos = [photo for photo in self.photos if photo[0] != self.adas["id"]]

    def requests(self):
        return ["/v1/users/me/delete"]

    async def send(self, path, *, is_repeated):
        answer = await self.ada.ask("POST", path, json={"password": PASSWORD})
        assert answer.status_code in ((202, 401) if is_repeated else (202,)), answer.text

    async def check(self, node):
        heir = self.heir
        assert await code_of(heir, "GET", f"/v1/users/{self.ada.id}") == "not_found"
        assert await contents(self.pupil, self.album) == self.photos
        assert await listed(heir) == [] and await used_bytes(heir) == 0
        items = (await heir.call("GET", f"{self.group.path}/without-owner"))["items"]
        assert sorted(item["kind"] for item in items) == ["album", "event"]
        for path in (self.album, self.event):
            await heir.call("POST", f"{path}/take-over")
        await node.settled()
        await self.check_that_the_heir_has_all(node)


@asynccontextmanager
async def started(story, data, env):
    """Run a node as a process, and send the story's users there."""
    with NodeProcess(data, env=env) as process:
        headers = {"Authorization": f"Bearer {(data / 'keys' / 'admin.token').read_text().strip()}"}
        closing = httpx.Limits(max_keepalive_connections=0)  # A node that stops waits for open connections.
        options = {"timeout": TIMEOUT_S, "trust_env": False, "limits": closing}
        async with (
            httpx.AsyncClient(base_url=process.url, **options) as http,
            httpx.AsyncClient(base_url=process.admin_url, headers=headers, **options) as admin,
        ):
            story.move_to(node := Node(data, None, None, http, admin, None))
            yield process, node


async def play(story, folder, step):
    """Play the story on a copy of the prepared node, with a kill after this step. Return whether it has so
    many steps."""
    data, steps_left = folder / f"step-{step}", folder / "steps_left"
    shutil.copytree(folder / "prepared", data)
    env = {
        "CRASH_PLANTED": str(folder / "kill.py"),
        "STEPS_LEFT": str(steps_left),
        "FEW_PARTITIONS": str(PARTITIONS),
    }
    unanswered = story.requests()
    async with started(story, data, env) as (process, _):
        process.settle()
        (folder / "next").write_text(str(step))
        (folder / "next").rename(steps_left)
        with suppress(httpx.TransportError):
            while unanswered:
                await story.send(unanswered[0], is_repeated=False)
                del unanswered[0]
            process.settle()
        ending = process.stop()
    is_killed = steps_left.read_text() == "0"
    assert ending == (-signal.SIGKILL if is_killed else 0) and (is_killed or not unanswered)
    steps_left.unlink()
    async with started(story, data, env) as (process, node):
        for path in unanswered:
            await story.send(path, is_repeated=True)
        process.settle()
        await story.check(node)
        assert process.settle()["dead_letters"] == 0
        assert process.stop() == 0
    assert check(data, lambda *_: None).damage == ()
    shutil.rmtree(data)
    return is_killed


@pytest.fixture(params=[HandOver, Deletion], ids=["hand_over", "deletion"])
async def story(request, tmp_path):
    (tmp_path / "kill.py").write_text(KILL_AFTER_A_STEP)
    async with running(tmp_path / "prepared") as node:
        await (story := request.param()).prepare(node)
    return story


async def test_an_album_and_an_event_survive_a_kill_midway(story, tmp_path):
    assert await play(story, tmp_path, STEPS_MIN)


@pytest.mark.release
async def test_an_album_and_an_event_survive_a_kill_at_any_step(story, tmp_path, tell):
    for step in count(1):
        if not await play(story, tmp_path, step):
            break
    tell(f"{step - 1} kills")
    assert step > STEPS_MIN
