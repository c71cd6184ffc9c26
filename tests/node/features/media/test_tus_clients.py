"""Unmodified tus clients upload large files, over broken connections and to two nodes of a cluster.

tus-js-client is tested if Node.js finds it: run `make npm-programs`.
"""

import json
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

import pytest
import trio

from storage.part_list import PART_BYTES
from tests.browser.faulty_network import OPEN, gate_to
from tests.node.blobs.test_cluster_media import session_at
from tests.node.blobs.test_large_photos import download, original_of
from tests.node.cluster_fixture import running_cluster
from tests.node.features.media.test_tus import post
from tests.node.node_fixture import large_picture

CLIENT = Path(__file__).with_name("tus_client.cjs")
SIZE = 6 * PART_BYTES + 1000
CUTS = 4


def has_tus_js_client():
    try:
        return not subprocess.run(["node", "-e", "require('tus-js-client')"], capture_output=True).returncode
    except OSError:
        return False


async def cut(gate, until):
    """Break all connections a few times, while an upload is running."""
    for _ in range(CUTS):
        with trio.move_on_after(0.15):
            await until.wait()
        gate.turn(OPEN)


async def check_upload(user, node, url, photo):
    made = await post(user, urlsplit(url).path)
    assert await download(node, original_of(made)) == photo


@pytest.mark.slow
async def test_tuspy_continues_after_interruptions_and_at_another_node(tmp_path):
    client = pytest.importorskip("tusclient.client")
    photo = large_picture(SIZE)
    path = tmp_path / "photo.jpg"
    path.write_bytes(photo)
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        headers = {"Authorization": f"Bearer {ada.access_token}"}
        with gate_to(a.node.url) as gate:
            ended = trio.Event()

            def upload():
                at_a = client.TusClient(f"{gate.url}/v1/uploads", headers=headers)
                first = at_a.uploader(str(path), chunk_size=20_000_000, retries=50, retry_delay=0.1)
                first.upload(stop_at=SIZE // 2)
                url = b.node.url + urlsplit(first.url).path
                second = client.TusClient(f"{b.node.url}/v1/uploads", headers=headers).uploader(
                    str(path), url=url, chunk_size=7_000_000
                )
                assert second.offset == first.offset >= SIZE // 2
                second.upload()
                return url

            async with trio.open_nursery() as nursery:
                nursery.start_soon(cut, gate, ended)
                with trio.fail_after(90):  # tuspy has no timeouts
                    url = await trio.to_thread.run_sync(upload, abandon_on_cancel=True)
                ended.set()
        await check_upload(session_at(ada, b), b.node, url, photo)


@pytest.mark.proof
async def test_tus_js_client_uploads_parallel_parts(tmp_path):
    if not has_tus_js_client():
        pytest.skip("tus-js-client is not installed; `make proofs` installs it with npm")
    photo = large_picture(SIZE)
    path = tmp_path / "photo.jpg"
    path.write_bytes(photo)
    async with running_cluster(tmp_path, "ab") as (a, b):
        ada = await a.node.sign_up("ada")
        with gate_to(a.node.url) as gate:
            command = ["node", CLIENT, path, ada.access_token, gate.url, b.node.url]
            async with trio.open_nursery() as nursery:
                nursery.start_soon(cut, gate, trio.Event())
                done = await trio.run_process(
                    [str(word) for word in command], capture_stdout=True, capture_stderr=True, check=False
                )
        assert done.returncode == 0, done.stderr.decode()
        for url in json.loads(done.stdout):
            await check_upload(session_at(ada, b), b.node, url, photo)
