"""A cluster of processes with a few users and photos, for tests that act as its operator."""

import json
import subprocess
from contextlib import asynccontextmanager
from random import Random

import httpx
import trio

from tests.chaos.load_clients import PASSWORD
from tests.chaos.processes import COMMAND_TIMEOUT_S, HELIOGRAPH, Cluster
from tests.crash.load_clients import photograph

TIMEOUT_S = 400  # for a whole test, which takes half a minute on an idle machine


class Site:
    def __init__(self, cluster, http):
        self.cluster, self.http = cluster, http
        self.nodes = []
        self._chance = Random(7)

    async def command(self, node, *words):
        """Run `heliograph WORDS` for the node. Returns its exit code and all its output."""
        with trio.fail_after(2 * COMMAND_TIMEOUT_S):
            done = await trio.run_process(
                [*HELIOGRAPH, *words, "--data", str(node.data)],
                capture_stdout=True,
                stderr=subprocess.STDOUT,
                check=False,
                cwd=node.root,
            )
        return done.returncode, done.stdout.decode()

    async def status(self, node):
        return await trio.to_thread.run_sync(node.status)

    async def until(self, node, condition):
        """Return the first status of the node that meets the condition."""
        while not condition(status := await self.status(node)):
            await trio.sleep(0.2)
        return status

    async def until_it_knows_all_leaders(self, node):
        while True:
            view = await trio.to_thread.run_sync(node.ask, "GET", "/v1/admin/cluster/partitions")
            if all(partition["leader"] for partition in view["partitions"]):
                return
            await trio.sleep(0.2)

    async def apply_layout(self, by):
        """Apply the staged changes, and return the output of `rebalance --watch`."""
        plan = json.loads(await self.cluster.commanded(by, "cluster", "layout", "plan", "--json"))
        await self.cluster.commanded(by, "cluster", "layout", "apply", plan["version"])
        code, output = await self.command(by, "cluster", "rebalance", "--watch")
        assert code == 0, output
        return output

    async def sign_up(self, node, name):
        """Return the headers with which the new user is signed in."""
        return await self._session(f"{node.url}/v1/users", name)

    async def sign_in(self, node, name):
        return await self._session(f"{node.url}/v1/sessions", name)

    async def _session(self, url, name):
        answer = await self.http.post(url, json={"username": name, "password": PASSWORD})
        assert answer.status_code == 201, answer.text
        return {"Authorization": f"Bearer {answer.json()['access_token']}"}

    async def post(self, node, user):
        """Publish a photo, and return the post when it is complete."""
        files = {"photo": ("photo.jpg", photograph(self._chance), "image/jpeg")}
        answer = await self.http.post(f"{node.url}/v1/photos", files=files, headers=user)
        assert answer.status_code == 201, answer.text
        url = f"{node.url}/v1/posts/{answer.json()['photo_id']}"
        while (post := (await self.http.get(url, headers=user)).json()).get("upload_status") != "complete":
            await trio.sleep(0.05)
        return post


def node_id(node):
    return json.loads((node.data / "node.json").read_text())["node_id"]


def files_of(*nodes):
    """Return the hashes of the blobs on the disks of these nodes."""
    return {path.name.partition(".")[0] for node in nodes for path in (node.data / "blobs").glob("*/*/*")}


@asynccontextmanager
async def small_site(folder, size):
    """Start `size` nodes. The cluster is healthy when the block begins."""
    cluster = Cluster(folder)
    with trio.fail_after(TIMEOUT_S):
        async with trio.open_nursery() as nursery, httpx.AsyncClient(timeout=30, trust_env=False) as http:
            await nursery.start(cluster.run)
            site = Site(cluster, http)
            try:
                site.nodes.append(await cluster.found())
                for _ in range(size - 1):
                    site.nodes.append(await cluster.join(site.nodes[0]))
                await cluster.healthy(within_s=TIMEOUT_S)
                yield site
            finally:
                with trio.CancelScope(shield=True):
                    await trio.to_thread.run_sync(cluster.end)

            nursery.cancel_scope.cancel()
