"""A node holds more photos than its disk does."""

import shutil
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from bench.content.api_content import wait_until
from bench.content.pictures import numbered, photograph_of
from bench.measure import folder_bytes
from bench.servers import cli_node
from node.features.offload import mover
from node.runtime import database
from tests.buckets import needs_garage, running_garage, running_moto
from tests.node.node_fixture import picture, running
from tests.proof_scale import IS_SMALL, share

PHOTO_BYTES = 8_000_000
CLIENTS = 4
RETRIES_MAX = 30


@pytest.mark.slow
async def test_a_full_node_asks_for_a_retry_only_while_it_frees_space(tmp_path, monkeypatch):
    monkeypatch.setattr(database, "SPACE_WAIT_S", 0.2)
    account = {"username": "ada", "password": "a long enough password"}
    async with running(tmp_path / "node") as node:
        token = (await node.http.post("/v1/users", json=account)).json()["access_token"]
    upload = {"files": {"photo": ("a.jpg", picture())}, "headers": {"authorization": f"Bearer {token}"}}
    with running_moto(tmp_path / "store") as store:
        for freeing_s, expected in ((60, (503, "1")), (0, (507, None))):
            monkeypatch.setattr(mover, "FREEING_S", freeing_s)
            async with running(tmp_path / "node", *store.flags, "storage.quota_bytes=1") as node:
                answer = await node.http.post("/v1/photos", **upload)
                assert (answer.status_code, answer.headers.get("retry-after")) == expected


@pytest.mark.proof
@pytest.mark.release
@needs_garage
def test_a_node_with_a_disk_of_2_gb_serves_10_gb_of_photos(tmp_path, request):
    request.addfinalizer(lambda: shutil.rmtree(tmp_path / "garage" / "data", ignore_errors=True))
    quota, count = share(2 * 10**9), (4 * 10**8 if IS_SMALL else 10 * 10**9) // PHOTO_BYTES
    photo, data = photograph_of(PHOTO_BYTES, (320, 240)), tmp_path / "node"
    statuses = Counter()
    with (
        running_garage(tmp_path / "garage") as store,
        cli_node.running(cli_node.ROOT, data, flags=(*store.flags, f"storage.quota_bytes={quota}")) as node,
        httpx.Client(base_url=f"http://127.0.0.1:{node.port}", timeout=60, trust_env=False) as http,
        ThreadPoolExecutor(CLIENTS) as pool,
    ):
        account = http.post("/v1/users", json={"username": "ada", "password": "a long enough password"})
        http.headers["authorization"] = f"Bearer {account.json()['access_token']}"

        def post(number):
            for _ in range(RETRIES_MAX):
                answer = http.post("/v1/photos", files={"photo": ("a.jpg", numbered(photo, number))})
                statuses[answer.status_code] += 1
                if answer.status_code != 503:
                    break
                time.sleep(int(answer.headers["retry-after"]))
            assert answer.is_success, answer.text
            return answer.json()["photo_id"]

        def read(number, post_id):
            shown = wait_until(
                lambda: http.get(f"/v1/posts/{post_id}").json(),
                lambda post: post["upload_status"] == "complete",
            )
            urls = shown["media"][0]["urls"]
            assert http.get(urls["thumbnail"]["webp"], follow_redirects=True).status_code == 200
            original = http.get(urls["original"])
            is_same = original.content == numbered(photo, number)
            assert is_same, (original.status_code, len(original.content))

        posts = list(pool.map(post, range(count)))
        list(pool.map(read, range(count), posts))
        stored = sum(listed.size for listed in store.bucket().list("originals/"))
        assert stored >= count * PHOTO_BYTES - quota
        print(f"responses to uploads: {dict(statuses)}; {stored:,} bytes in the bucket")
    assert folder_bytes(data / "blobs") <= quota
