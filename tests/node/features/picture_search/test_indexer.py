"""Real nodes and workers make vectors with the tiny model."""

import errno
import os
import re
import signal
from io import BytesIO

import pytest
from blake3 import blake3
from PIL import Image

from bench.content.tiny_model import write_tiny_model
from cluster.members import meta_rows
from node.features.picture_search import census, indexer
from node.features.picture_search.indexer import PictureIndexer
from node.features.picture_search.model.encoders import PictureEncoder
from node.features.picture_search.model.files import model_folder
from node.features.picture_search.model.installer import install, remove
from node.features.picture_search.model.vectors import quantise
from node.images.worker_pool import Pool
from node.operations.backups.backup_format import backups_in
from node.operations.backups.restore import restore
from node.social import changes
from node.social.feature_levels import Level
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.albums.test_videos import send_video
from tests.node.features.contests.clubs import enter, new_contest
from tests.node.features.media.test_job_runner import until
from tests.node.features.picture_search.progress import CHOICE, encoded_by, status_with, vector_of
from tests.node.features.site.test_admin_api import admin_of
from tests.node.features.video.sample_videos import video
from tests.node.node_fixture import picture, running, small_landscape
from tests.node.operations.backups.test_backup import NOW, PASSPHRASE, back_up, silent

pytestmark = pytest.mark.usefixtures("started_nodes")


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    monkeypatch.setattr(census, "SPAN_POSTS", 2)
    monkeypatch.setattr(indexer, "IDLE_INTERVAL_S", 0.05)
    monkeypatch.setattr(indexer, "RETRY_DELAY_S", 0.05)


async def published_file(user, post):
    medium = (await user.call("GET", f"/v1/posts/{post['id']}"))["media"][0]
    return (await user.ask("GET", medium["urls"]["large"]["jpeg"])).content


@pytest.mark.slow
async def test_a_running_node_notices_the_model_and_indexes_the_newest_first(node, started_nodes, install_in):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    posts = [await user.post_photo() for user in (ada, ada, bob, ada, bob, ada, ada)]
    await status_with(node, state="off", model=None, photos=7, indexed=0, waiting=7)
    assert started_nodes[0].get(PictureIndexer).pool.statistics().started == 0
    order = []
    started_nodes[0].engine.on_changes(lambda records: order.extend(changes.decode_all(records)))
    install_in(node.data)
    await until(lambda: len(order) == 7)
    assert [change.posts for change in order] == [(int(post["id"]),) for post in reversed(posts)]
    await status_with(node, state="complete", indexed=7, error=None)
    remove(node.data)
    await ada.post_photo()
    await status_with(node, state="off", indexed=7, waiting=1)
    assert encoded_by(*started_nodes) == 7


@pytest.mark.slow
async def test_a_vector_follows_crops_choices_and_deletion(node, started_nodes, install_in):
    install_in(node.data)
    ada, encoder = await node.sign_up("ada"), PictureEncoder(model_folder(node.data))
    post, vectors = await ada.post_photo(small_landscape(1)), set()
    for width in (1, 0.3):
        crop = {"x": 0, "y": 0, "width": width, "height": 1}
        await ada.call("PUT", f"/v1/media/{post['media'][0]['id']}/edit", json={"crop": crop})
        await status_with(node, state="complete", indexed=1)
        expected = quantise(encoder.encode(Image.open(BytesIO(await published_file(ada, post))))[None])
        assert vector_of(*started_nodes, post).values == expected.tobytes()
        vectors.add(expected.tobytes())
    assert len(vectors) == 2
    await ada.call("PUT", CHOICE, json={"allowed": False})
    assert vector_of(*started_nodes, post) is None
    await ada.post_photo()
    await status_with(node, state="complete", photos=0)
    await ada.call("PUT", CHOICE, json={"allowed": True})
    await status_with(node, state="complete", indexed=2)
    await ada.call("DELETE", f"/v1/posts/{post['id']}")
    await status_with(node, state="complete", indexed=1)
    assert vector_of(*started_nodes, post) is None


@pytest.mark.slow
async def test_album_uploads_are_indexed_but_no_entries_or_stories(node, started_nodes, install_in):
    install_in(node.data)
    ada, root = await node.sign_up("ada"), await admin_of(node)
    contest = await new_contest(root)
    await enter(ada, contest, "Heron")
    await ada.call("POST", "/v1/stories", json={"media_id": await ada.upload(picture())})
    album = await ada.call("POST", "/v1/albums", json={"title": "Outing"})
    await ada.call("POST", f"/v1/albums/{album['id']}/uploads", files={"photo": ("a.jpg", picture())})
    await node.settled()
    await status_with(node, state="complete", photos=1)
    assert encoded_by(*started_nodes) == 1
    await root.call("DELETE", contest)  # The photo stays as a private upload, which albums can show.
    await status_with(node, state="complete", photos=2)


@pytest.mark.slow
async def test_a_video_is_indexed_once(node, started_nodes, install_in, tmp_path):
    install_in(node.data)
    ada = await node.sign_up("ada")
    await send_video(ada, await new_album(ada), video(tmp_path / "clip.mp4", (160, 90), 1, 10).read_bytes())
    await status_with(node, state="complete", indexed=1)
    assert encoded_by(*started_nodes) == 1


@pytest.mark.slow
async def test_indexing_waits_for_uploads(node, started_nodes, install_in, monkeypatch):
    ada, (services,) = await node.sign_up("ada"), started_nodes
    await ada.post_photo()
    (worker,) = services.get(Pool).statistics().worker_pids
    os.kill(worker, signal.SIGSTOP)
    await ada.call("POST", "/v1/photos", files={"photo": ("a.jpg", picture())})
    await until(lambda: services.get(Pool).statistics().busy)
    install_in(node.data)
    await status_with(node, state="paused", indexed=0)
    task, checks = services.get(PictureIndexer), []
    has_uploads = task.has_uploads
    monkeypatch.setattr(task, "has_uploads", lambda: checks.append(None) or has_uploads())
    await until(lambda: len(checks) > 1)
    assert task.pool.statistics().started == 0
    os.kill(worker, signal.SIGCONT)
    await status_with(node, state="complete", indexed=2)


@pytest.mark.slow
async def test_a_damaged_model_stores_nothing_until_it_is_installed_again(node, started_nodes, install_in):
    install_in(node.data)
    with (model_folder(node.data) / "vision.bin").open("r+b") as weights:
        weights.write(b"damage")
    ada = await node.sign_up("ada")
    await ada.post_photo()
    assert "the model is damaged" in (await status_with(node, state="failing", indexed=0))["error"]
    install_in(node.data)
    await status_with(node, state="complete", indexed=1, error=None)
    pool = started_nodes[0].get(PictureIndexer).pool
    (worker,) = pool.statistics().worker_pids
    os.kill(worker, signal.SIGSTOP)
    await ada.post_photo()
    await until(lambda: pool.statistics().busy)
    os.kill(worker, signal.SIGKILL)
    await status_with(node, state="complete", indexed=2, error=None)


@pytest.mark.slow
async def test_a_missing_file_holds_up_no_older_photo(node, install_in, tmp_path):
    ada = await node.sign_up("ada")
    _, newest = await ada.post_photo(), await ada.post_photo(small_landscape(1))
    (file,) = node.data.glob(f"blobs/*/*/{blake3(await published_file(ada, newest)).hexdigest()}*")
    moved = file.rename(tmp_path / "moved")
    install_in(node.data)
    assert newest["id"] in (await status_with(node, state="failing", indexed=1, waiting=1))["error"]
    moved.rename(file)
    await status_with(node, state="complete", indexed=2, error=None)


@pytest.mark.slow
@pytest.mark.parametrize("retry_delay_s", [0, 3600])
async def test_an_unreadable_photo_starves_no_other_and_its_error_ends_with_it(
    node, started_nodes, install_in, monkeypatch, retry_delay_s
):
    monkeypatch.setattr(indexer, "RETRY_DELAY_S", retry_delay_s)
    ada, (services,) = await node.sign_up("ada"), started_nodes
    _, newest = await ada.post_photo(), await ada.post_photo(small_landscape(1))
    unreadable, link = blake3(await published_file(ada, newest)).digest(), services.blobs.link

    def link_or_fail(digest, target):
        if digest == unreadable:  # Permissions would not stop root.
            raise PermissionError(errno.EACCES, "Permission denied")
        link(digest, target)

    monkeypatch.setattr(services.blobs, "link", link_or_fail)
    install_in(node.data)
    await status_with(node, state="failing", indexed=1, waiting=1)
    metrics = (await node.admin.get("/metrics")).text
    assert "picture_vectors_total 1" in metrics and re.search("picture_vector_failures_total [1-9]", metrics)
    await ada.call("DELETE", f"/v1/posts/{newest['id']}")
    await until(lambda: not services.get(PictureIndexer).error)


@pytest.mark.slow
async def test_vectors_and_choices_survive_a_backup_but_not_another_model(
    tmp_path, started_nodes, install_in
):
    async with running(tmp_path / "node") as node:
        install_in(node.data)
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await bob.call("PUT", CHOICE, json={"allowed": False})
        post, _ = await ada.post_photo(), await bob.post_photo()
        await status_with(node, state="complete", indexed=1)
        vector = vector_of(started_nodes[-1], post)
        await back_up(node, tmp_path / "backups")
    restore(*backups_in(tmp_path / "backups"), tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    async with running(tmp_path / "restored") as node:
        await status_with(node, state="off", indexed=1, waiting=0)
        install_in(node.data)
        await status_with(node, state="complete", indexed=1)
        assert vector_of(started_nodes[-1], post) == vector and encoded_by(started_nodes[-1]) == 0
        other = write_tiny_model(tmp_path / "other", seed=7)
        install(node.data, other, tmp_path / "other", lambda *_: lambda _: None, reserve_bytes=0)
        await status_with(node, state="complete", indexed=1, revision=other.revision)
        assert vector_of(started_nodes[-1], post).model == other.revision


async def test_nothing_is_indexed_while_the_cluster_has_older_nodes(
    data, started_nodes, install_in, monkeypatch
):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_1)
    async with running(data) as node:
        install_in(data)
        ada = await node.sign_up("ada")
        await ada.post_photo()
        await status_with(node, state="upgrading", indexed=0)
        assert (await ada.ask("PUT", CHOICE, json={"allowed": False})).status_code == 409
        await ada.call("PUT", CHOICE, json={"allowed": True})
        assert started_nodes[0].get(PictureIndexer).pool.statistics().started == 0


@pytest.mark.slow
async def test_a_cluster_makes_each_vector_once(tmp_path, started_nodes, install_in):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        for number in range(9):
            user = await members[number % 3].node.sign_up(f"user{number}")
            await user.post_photo(small_landscape(number))
        for member in members:
            await status_with(member.node, state="off", photos=9)
            install_in(member.data)
        for member in members:
            await status_with(member.node, state="complete", indexed=9)
        assert encoded_by(*started_nodes) == 9
