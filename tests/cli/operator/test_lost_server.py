"""A server is lost. Its service is restored on another one, into a mount point, from a bucket that
throttles."""

import json
import shutil
import subprocess
import time
from itertools import count

import httpx
import pytest
import trio

from tests.buckets import error, running_moto
from tests.cli.live import HELIOGRAPH, environment
from tests.cli.operator import systemctl
from tests.cli.operator.test_setup import needs_root, typed
from tests.cli.operator.test_setup import server as server
from tests.node.node_fixture import PARTITION_COUNT, PASSWORD, addresses_of, large_picture, picture, running
from tests.node.operations.backups.test_backup import PASSPHRASE
from tests.node.operations.backups.test_buckets import backup

OUTAGE_S = 6


@pytest.fixture
def volume(server):
    root, _ = server
    path = root / "var/lib/heliograph"
    path.mkdir(parents=True)
    if subprocess.run(["mount", "-t", "tmpfs", "volume", path], capture_output=True).returncode:
        pytest.skip("no file system can be mounted here")
    yield path
    systemctl.stop(root)
    subprocess.run(["umount", "--lazy", path], check=True)


def pictures_of(url, posts):
    """Return the bytes of the original and of two variants of each post, as its author gets them."""
    with httpx.Client(base_url=url, trust_env=False) as http:
        session = http.post("/v1/sessions", json={"username": "ada", "password": PASSWORD}).json()
        http.headers["Authorization"] = f"Bearer {session['access_token']}"
        urls = (http.get(f"/v1/posts/{post}").json()["media"][0]["urls"] for post in posts)
        files = (
            it for one in urls for it in (one["original"], one["large"]["jpeg"], one["thumbnail"]["webp"])
        )
        return [http.get(file).raise_for_status().content for file in files]


async def lost_site(data, store):
    """Make a site and its backup, and delete the site. Returns the ids of its posts, and their pictures."""
    async with running(data, partitions=PARTITION_COUNT) as node:
        ada = await node.sign_up("ada")
        photos = (large_picture(9 << 20), *(picture((shade, 0, 0)) for shade in range(0, 250, 50)))
        posts = [(await ada.post_photo(photo))["id"] for photo in photos]
        pictures = await trio.to_thread.run_sync(pictures_of, node.url, posts)
        await backup(store, "create", "--data", data)
    shutil.rmtree(data)
    return posts, pictures


def throttle(store):
    """Refuse every third request, and all requests for some seconds when the first photo is read."""
    numbers, until = count(), []

    def fault(request):
        if "encrypted/" in request.path and not until:
            until.append(time.monotonic() + OUTAGE_S)
        is_down = until and time.monotonic() < until[0]
        refusal = error(503, "SlowDown")
        refusal.headers.update({"Retry-After": "2"} if is_down else {})
        return refusal if is_down or next(numbers) % 3 == 0 else None

    store.fault = fault


@needs_root
@pytest.mark.proof
@pytest.mark.release
def test_a_lost_server_s_service_is_restored_into_a_volume_from_a_bucket_that_throttles(
    server, volume, tmp_path
):
    root, variables = server
    passphrase = tmp_path / "passphrase"
    passphrase.write_text(PASSPHRASE)
    with running_moto(tmp_path / "store") as store:
        posts, pictures = trio.run(lost_site, tmp_path / "lost", store)
        setup = ("setup", "--yes", "--set", "http.port=0", "--set", "admin.port=0", "--backups", store.url)
        typed(variables, *setup, "--backup-key-file", store.key_file, "--backup-passphrase-file", passphrase)
        while not json.loads(typed(variables, "backup", "status", "--json").stdout)["last_backup"]:
            time.sleep(0.2)  # the empty site makes a backup, too
        systemctl.stop(root)

        def restore(source):
            words = (
                "backup",
                "restore",
                source,
                "--adopt",
                "--passphrase-file",
                passphrase,
            )
            options = {"env": environment(**variables), "cwd": tmp_path, "capture_output": True, "text": True}
            return subprocess.run([*HELIOGRAPH, *words], **options)

        assert "has backups of 2 sites" in restore(store.url).stderr
        listed = json.loads(typed(variables, "backup", "list", store.url, "--json").stdout)
        (lost,) = (it["path"] for it in listed if it["blobs"])
        assert f"{volume} is not empty" in restore(lost).stderr
        subprocess.run(["find", volume, "-mindepth", "1", "-delete"], check=True)
        throttle(store)
        restored = restore(lost)
        assert restored.returncode == 0 and "setup --yes" in restored.stderr, restored.stderr
        typed(variables, "setup", "--yes")
        assert pictures_of(addresses_of(volume)["http"], posts) == pictures
        systemctl.stop(root)
    assert not (tmp_path / "heliograph-data").exists()
    assert "site_adopted" in (root / "log").read_text()
