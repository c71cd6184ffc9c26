"""Garbage collection of blobs in a real node without listeners: which blobs are deleted, and when."""

from contextlib import asynccontextmanager

import pytest
import trio

from cluster.clock import now_ms, now_s
from node.app import open_node
from node.blobs.receiver import UploadReceiver
from node.blobs.services import BlobServices
from node.features.accounts import commands as accounts
from node.features.moderation.legal_hold_commands import HoldContent
from node.features.posts import commands as posts
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.settings_sources import load
from node.social import blob_references as blobs
from node.social.keys import SITE_PARTITION
from storage.blobs import BlobMissing
from storage.directory import DataDirectory
from tests.node.node_fixture import SMALL, picture

HOME = 3
DAY_MS = 24 * 3600 * 1000


@pytest.fixture
def clock(monkeypatch):
    """The clock of the process that proposes commands. Tests set how far it is ahead."""
    ahead = [0]
    for place in ("cluster.routing.router", "node.blobs.gc", "node.blobs.receiver"):
        monkeypatch.setattr(f"{place}.now_ms", lambda: now_ms() + ahead[0])
    return ahead


@asynccontextmanager
async def node(path):
    settings = load(flags=list(SMALL), environment={})
    with DataDirectory.open(path, now=now_s()) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            yield services


async def single_chunk(data):
    yield data


async def stored(services, colour, owner=1):
    received = await services.get(UploadReceiver).receive(single_chunk(picture(colour)), 1 << 20)
    return await services.get(UploadReceiver).store(received, owner), received.type.mime


async def run_all_rounds(services):
    for partition in range(services.partitions):
        await services.get(BlobServices).garbage_collector.round(partition)
    await services.get(BlobServices).garbage_collector.remove_collected()


def has_blob(services, digest):
    try:
        return services.blobs.size(digest) > 0
    except BlobMissing:
        return False


@pytest.mark.slow
async def test_unused_blobs_are_deleted_after_two_days_and_blobs_of_posts_are_kept(tmp_path, clock):
    async with node(tmp_path / "node") as services:
        sign_up = accounts.SignUp("ada", "", "no hash", b"", 0)
        ada = (await services.database.do(HOME, sign_up, accounts.SignedUp)).result.user
        kept, mime = await stored(services, (1, 2, 3), ada)
        lost, _ = await stored(services, (9, 8, 7), ada)
        photo = posts.CreatePhoto(ada, "", "", (), "", kept.hash, mime, kept.size, kept.media)
        await services.database.do(HOME, photo, posts.Created, delivered_to=blobs.blob_partition(kept.hash))
        await run_all_rounds(services)
        assert has_blob(services, kept.hash) and has_blob(services, lost.hash)
        clock[0] = DAY_MS + 1000  # The reference is a day old and was never confirmed, so it is deleted.
        await run_all_rounds(services)
        assert has_blob(services, lost.hash)
        clock[0] = 2 * DAY_MS + 2000  # The blob has had no reference for a day.
        await services.get(BlobServices).collection_pause.begin()
        await run_all_rounds(services)
        assert has_blob(
            services, lost.hash
        )  # Collection is paused, because a backup may be copying the blob.
        services.get(BlobServices).collection_pause.end()
        await run_all_rounds(services)
        assert not has_blob(services, lost.hash)
        assert has_blob(services, kept.hash)


@pytest.mark.slow
async def test_a_file_without_a_row_is_deleted_at_the_next_start(tmp_path, clock):
    async with node(tmp_path / "node") as services:
        stray, _ = await stored(services, (1, 1, 1))
        held, _ = await stored(services, (2, 2, 2))
        clock[0] = DAY_MS + 1000
        await run_all_rounds(services)
        clock[0] = 2 * DAY_MS + 2000
        # Only the row is deleted, as if the node was killed before it deleted the file.
        home = blobs.blob_partition(stray.hash)
        await services.database.do(home, blobs.Collect(stray.hash), blobs.Collected)
        assert has_blob(services, stray.hash)
    async with node(tmp_path / "node") as services:
        with trio.fail_after(10):
            while not services.get(BlobServices).garbage_collector.statistics().collected:
                await trio.sleep(0.01)
        assert not has_blob(services, stray.hash)
        assert has_blob(services, held.hash)


@pytest.mark.slow
async def test_files_under_a_legal_hold_are_kept_until_its_time_is_over(tmp_path, clock):
    async with node(tmp_path / "node") as services:
        sign_up = accounts.SignUp("ada", "", "no hash", b"", 0)
        ada = (await services.database.do(HOME, sign_up, accounts.SignedUp)).result.user
        made = []
        for colour in ((1, 2, 3), (9, 8, 7)):
            blob, mime = await stored(services, colour, ada)
            photo = posts.CreatePhoto(ada, "", "", (), "", blob.hash, mime, blob.size, blob.media)
            done = await services.database.do(HOME, photo, posts.Created, delivered_to=ALL_DESTINATIONS)
            made.append((blob.hash, done.result.post))
        (held, post), (lost, other) = made
        hold = HoldContent(
            "post", post, ada, "ada", "a reason", 0, now_ms() + 30 * DAY_MS, services.partitions
        )
        await services.database.do(SITE_PARTITION, hold, int, delivered_to=ALL_DESTINATIONS)
        for one in (post, other):
            await services.database.do(HOME, posts.DeletePost(ada, one), delivered_to=ALL_DESTINATIONS)
        for days in (2, 29):
            clock[0] = days * DAY_MS
            await run_all_rounds(services)
        assert has_blob(services, held) and not has_blob(services, lost)
        clock[0] = 31 * DAY_MS
        await run_all_rounds(services)
        with trio.fail_after(10):
            while _is_referenced(services, held):
                await trio.sleep(0.01)
        clock[0] = 33 * DAY_MS
        await run_all_rounds(services)
        assert not has_blob(services, held)


def _is_referenced(services, digest):
    with services.database.read() as rows:
        return blobs.served(rows, digest) is not None
