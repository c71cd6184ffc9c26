"""Generates a site whose photos have all their files: an original and eight variants of a few bytes each.

The rows come from the commands of the application. Further files belong to abandoned uploads, and are the
garbage. Another process writes the files meanwhile, without syncs.
"""

import os
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from operator import setitem
from pathlib import Path
from typing import Final

import msgspec
import trio
from blake3 import blake3

from bench.content import bench_data
from bench.content.bench_data import BLOBS_PER_MEDIUM, DAY_MS, PLACE, PLACEHOLDER, Scale
from bench.content.bulk import Bulk, open_directory, open_engine
from cluster.clock import now_ms
from node.app import CLUSTER_SECRET
from node.features.posts.commands import Created, CreatePhoto
from node.runtime.tokens import derive, load_secret
from node.social import blob_references
from node.social.blob_references import PROVISIONAL, Reference, Reserve, Reserved, blob_partition
from node.social.media_jobs import ClaimJob, CompleteJob
from storage.blob_names import name_of
from storage.ids import partition_of

FILE_BYTES: Final = 256
PHOTOS_PER_MEMBER: Final = 100
PHOTOS_AT_ONCE: Final = 10_000
FILES_PER_GARBAGE: Final = 50  # files of photos for each file of an abandoned upload
AGE_MS: Final = 3600 * 1000  # of all commands: a node collects the garbage only if it is hurried
JPEG: Final = "image/jpeg"


def generate(data: Path, photo_count: int) -> None:
    """Fill a new data directory."""
    with open_directory(data) as directory:
        blobs = directory.blobs
    with ProcessPoolExecutor(1) as process:
        files = process.submit(_write_files, blobs, photo_count)
        trio.run(_write_rows, data, photo_count)
        files.result()
    os.sync()


def garbage_count(photo_count: int) -> int:
    return photo_count * BLOBS_PER_MEDIUM // FILES_PER_GARBAGE


def require_photo_files(blobs: Path, photo_count: int) -> None:
    """Raise RuntimeError unless the folder has just the files of the photos, with the right bytes."""
    missing = set(_digests(range(photo_count * BLOBS_PER_MEDIUM)))
    for folder, _, names in os.walk(blobs):
        for name in names:
            with open(f"{folder}/{name}", "rb", buffering=0) as file:
                digest = blake3(file.read()).digest()
            if digest not in missing or not name.startswith(digest.hex()):
                raise RuntimeError(f"{folder}/{name} is damaged, or belongs to no photo")
            missing.remove(digest)
    if missing:
        raise RuntimeError(f"{len(missing):,} files are missing in {blobs}")


def _content(number: int) -> bytes:
    """Return the bytes of a file, which cannot be compressed. The garbage has negative numbers."""
    return blake3(b"%d" % number).digest(FILE_BYTES)


def _digests(numbers: Iterable[int]) -> Iterator[bytes]:
    return (blake3(_content(number)).digest() for number in numbers)


def _write_files(blobs: Path, photo_count: int) -> None:
    numbers = range(-garbage_count(photo_count), photo_count * BLOBS_PER_MEDIUM)
    last_leaf = ""
    for digest, number in sorted(zip(_digests(numbers), numbers, strict=True)):
        name = name_of(digest, 1)
        if (leaf := f"{blobs}/{name[:2]}/{name[2:4]}") != last_leaf:
            os.makedirs(last_leaf := leaf, exist_ok=True)
        with open(f"{leaf}/{name}", "xb", buffering=0) as file:
            file.write(_content(number))


async def _write_rows(data: Path, photo_count: int) -> None:
    scale, now = Scale(max(1, photo_count // PHOTOS_PER_MEMBER), eager=0), now_ms() - AGE_MS
    with open_directory(data) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            bulk = Bulk(engine)
            generator = bench_data.DataGenerator(bulk, scale, name_key, directory.identity.partition_count)
            await generator.sign_up()
            await _abandon_uploads(bulk, garbage_count(photo_count), now)
            user_ids = [member.user for member in generator.manifest.members]
            for first in range(0, photo_count, PHOTOS_AT_ONCE):
                await _post_photos(bulk, user_ids, range(photo_count)[first : first + PHOTOS_AT_ONCE], now)


async def _reserve(bulk: Bulk, digests: Iterable[bytes], until_ms: int, now: int) -> dict[bytes, int]:
    """Return the index of each reservation."""
    results: dict[bytes, bytes] = {}
    for digest in sorted(digests, key=blob_partition):
        command = Reserve(digest, until_ms)
        await bulk.propose(blob_partition(digest), command, partial(setitem, results, digest), now)
    await bulk.drain()
    return {digest: msgspec.msgpack.decode(result, type=Reserved).index for digest, result in results.items()}


async def _abandon_uploads(bulk: Bulk, count: int, now: int) -> None:
    for digest, index in (await _reserve(bulk, _digests(range(-count, 0)), now, now)).items():
        command = blob_references.ExpireReservations(((digest, index),))
        await bulk.propose(blob_partition(digest), command, None, now)


async def _post_photos(bulk: Bulk, user_ids: list[int], photos: range, now: int) -> None:
    files = {
        photo: list(_digests(range(photo * BLOBS_PER_MEDIUM, (photo + 1) * BLOBS_PER_MEDIUM)))
        for photo in photos
    }
    authors = {photo: user_ids[photo % len(user_ids)] for photo in photos}
    indexes = await _reserve(bulk, (digest for own in files.values() for digest in own), now + DAY_MS, now)

    async def refer(references: Iterable[tuple[bytes, int, int]]) -> None:
        for digest, media_id, photo in sorted(references, key=lambda it: blob_partition(it[0])):
            command = Reference(digest, indexes[digest], media_id, authors[photo], FILE_BYTES, JPEG)
            await bulk.propose(blob_partition(digest), command, None, now)
        await bulk.drain()

    await refer((files[photo][0], PROVISIONAL | photo, photo) for photo in photos)
    results: dict[int, bytes] = {}
    for photo, author in authors.items():
        post = CreatePhoto(author, "", PLACE, (), "", files[photo][0], JPEG, FILE_BYTES, PROVISIONAL | photo)
        await bulk.propose(partition_of(author), post, partial(setitem, results, photo), now)
    await bulk.drain()
    media = {photo: msgspec.msgpack.decode(it, type=Created).media[0] for photo, it in results.items()}
    await refer((digest, media[photo], photo) for photo in photos for digest in files[photo][1:])
    for photo, author in authors.items():
        for command in (
            ClaimJob(media[photo], 1, "bench", now + DAY_MS),
            CompleteJob(media[photo], 1, 4000, 3000, PLACEHOLDER, bench_data.variant_pairs(files[photo])),
        ):
            await bulk.propose(partition_of(author), command, None, now)
    await bulk.drain()
