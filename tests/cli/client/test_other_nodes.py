"""An upload, and writing and reading a topic continue at another node of the cluster if a node is lost for
good."""

import json
import subprocess

import httpx
import pytest
import trio

from cli.client import resumable
from storage.part_list import PART_BYTES
from tests.cli.live import HELIOGRAPH, Person, environment
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import large_picture


async def write(ada, *values):
    """Write records to the topic `log`."""
    await trio.to_thread.run_sync(lambda: ada.type("topic", "write", "log", *values))


async def until_lines(reader, count):
    """Return what the reader has printed, once it has so many lines."""
    printed = b""
    with trio.fail_after(30):
        while printed.count(b"\n") < count:
            printed += await reader.stdout.receive_some()
    return [json.loads(line)["value"] for line in printed.splitlines()]


@pytest.mark.slow
async def test_commands_continue_at_another_node(tmp_path, monkeypatch):
    monkeypatch.setattr(resumable, "ELSEWHERE_S", 0.5)
    monkeypatch.setattr(resumable, "REQUEST_BYTES", PART_BYTES)
    photo = tmp_path / "large.jpg"
    photo.write_bytes(large_picture(6 * PART_BYTES))
    async with running_cluster(tmp_path, "abc") as members:
        lost, *others = members
        ada = await trio.to_thread.run_sync(lambda: Person(lost.node.url, tmp_path / "ada").sign_up("ada"))
        posted = []
        await trio.to_thread.run_sync(lambda: ada.type("topic", "create", "log"))

        async def post():
            posted.append(await trio.to_thread.run_sync(ada.type, "post", photo))

        async with trio.open_nursery() as nursery:
            env = environment(HELIOGRAPH_URL=ada.url, HELIOGRAPH_HOME=str(ada.home))
            command = [*HELIOGRAPH, "topic", "read", "log", "--follow", "--limit", "4", "--json"]
            reader = await nursery.start(
                lambda task_status: trio.run_process(
                    command, stdout=subprocess.PIPE, env=env, task_status=task_status
                )
            )
            await write(ada, 1, 2)
            assert await until_lines(reader, 2) == [1, 2]
            async with trio.open_nursery() as posting:
                posting.start_soon(post)
                await lost.until(lambda: len(lost.blobs()) >= 2)
                lost.node.stop.set()
            await write(ada, 3, 4)
            assert await until_lines(reader, 2) == [3, 4]
        [done] = posted
        assert f"no answer from {lost.node.url}" in done.stderr
        link = done.stdout.split()[-1]  # the nodes log there, too
        assert link.startswith(tuple(member.node.url for member in others))
        url, _, number = link.partition("/p/")
        async with httpx.AsyncClient(base_url=url, trust_env=False) as http:
            assert (await http.get(f"/v1/posts/{number}")).json()["upload_status"] == "complete"
