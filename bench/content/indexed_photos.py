"""Generates a site whose photos have synthetic vectors, with chosen scores for given queries.

Each photo has its own post, medium and vector, from the commands of the application. Searches read no blobs,
so these have no bytes, and one per photo serves as its original and all its variants.
"""

import random
from collections.abc import Iterator, Sequence
from functools import partial
from operator import setitem
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import numpy
from blake3 import blake3

from bench.content import bench_data
from bench.content.bench_data import BLOBS_PER_MEDIUM, DAY_MS, PLACE, PLACEHOLDER, SEED, Member, Scale
from bench.content.bulk import Bulk, open_directory, open_engine
from cluster.clock import now_ms
from node.app import CLUSTER_SECRET
from node.features.accounts.commands import UpdateProfile
from node.features.picture_search.commands import StoreVector
from node.features.picture_search.model.vectors import Floats, quantise
from node.features.posts.commands import Created, CreatePhoto
from node.runtime.tokens import derive, load_secret
from node.social.blob_references import PROVISIONAL, Reference, Reserve, Reserved, blob_partition
from node.social.media_jobs import ClaimJob, CompleteJob
from node.social.picture_vectors import PictureVector
from storage.ids import partition_of

JPEG: Final = "image/jpeg"
PHOTOS_PER_MEMBER: Final = 10
PRIVATE_SHARE: Final = 0.05  # of the members
VISIBLE_SCORES: Final = (0.10, 0.13)  # above the default threshold, and within the default gap
HIDDEN_SCORES: Final = (0.17, 0.20)
NOISE_LENGTHS: Final = (0.9, 0.3)  # of what the photos of a query share, and of each photo's own


class Site(NamedTuple):
    private_members: list[Member]
    public_members: list[Member]
    public_post_ids: list[int]


class SyntheticVectors:
    """`queries` has a vector in each row. Hidden photos match the first `crowded_count` of them."""

    def __init__(self, model: str, queries: Floats, crowded_count: int) -> None:
        self._model, self._queries = model, queries
        self._chance = numpy.random.default_rng(SEED)
        # The vectors of all texts are alike, but each direction scores 1 for its query and 0 for the others.
        self._directions = numpy.linalg.pinv(queries).T
        self._crowded = self._directions[:crowded_count].sum(axis=0)

    def visible(self) -> Iterator[PictureVector]:
        """Yield a match of each query in turn, forever. The matches of one query are similar photos."""
        return self._matches(self._directions, VISIBLE_SCORES)

    def hidden(self) -> Iterator[PictureVector]:
        return self._matches(self._crowded[None], HIDDEN_SCORES)

    def _matches(self, directions: Floats, scores: tuple[float, float]) -> Iterator[PictureVector]:
        count, (shared_length, own_length) = len(directions), NOISE_LENGTHS
        shared = shared_length * self._noise(count)
        while True:
            noise = shared + own_length * self._noise(count)
            for row in quantise(noise + directions * self._chance.uniform(*scores, (count, 1))):
                yield PictureVector(self._model, row.tobytes())

    def _noise(self, count: int) -> Floats:
        """Return unit vectors that score 0 for all queries."""
        noise = self._chance.standard_normal((count, self._queries.shape[1]), numpy.float32)
        noise -= noise @ self._queries.T @ self._directions
        return noise / numpy.linalg.norm(noise, axis=1, keepdims=True)


async def generate(data: Path, photo_count: int, vectors: SyntheticVectors, words: Sequence[str]) -> Site:
    """Fill a data directory. `words`: of the captions."""
    scale = Scale(photo_count // PHOTOS_PER_MEMBER, eager=0)
    with open_directory(data) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            bulk = Bulk(engine)
            generator = bench_data.DataGenerator(bulk, scale, name_key, directory.identity.partition_count)
            await generator.sign_up()
            members, private_count = generator.manifest.members, round(PRIVATE_SHARE * scale.users)
            private, public = members[:private_count], members[private_count:]
            for member in private:
                command = UpdateProfile(member.user, private=True)
                await bulk.propose(partition_of(member.user), command, None, now_ms() - DAY_MS)
            await _post_photos(bulk, private, vectors.hidden(), words)
            return Site(private, public, await _post_photos(bulk, public, vectors.visible(), words))


async def _post_photos(
    bulk: Bulk, members: list[Member], vectors: Iterator[PictureVector], words: Sequence[str]
) -> list[int]:
    """Return the ids of the posts, in the order of their vectors."""
    chance, now = random.Random(SEED), now_ms() - DAY_MS
    author_ids = [member.user for member in members] * PHOTOS_PER_MEMBER
    blobs = [blake3(b"%d/%d" % (author_id, number)).digest() for number, author_id in enumerate(author_ids)]
    reservations, results = dict[int, bytes](), dict[int, bytes]()
    for number, blob in enumerate(blobs):
        reserve = Reserve(blob, now + 2 * DAY_MS)
        await bulk.propose(blob_partition(blob), reserve, partial(setitem, reservations, number), now)
    await bulk.drain()
    for number, blob in enumerate(blobs):
        index = msgspec.msgpack.decode(reservations[number], type=Reserved).index
        reference = Reference(blob, index, PROVISIONAL | number, author_ids[number], 1, JPEG)
        await bulk.propose(blob_partition(blob), reference, None, now)
    await bulk.drain()
    for number, blob in enumerate(blobs):
        author_id, caption = author_ids[number], " ".join(chance.sample(words, 3))
        photo = CreatePhoto(author_id, caption, PLACE, (), "", blob, JPEG, 1, PROVISIONAL | number)
        await bulk.propose(partition_of(author_id), photo, partial(setitem, results, number), now)
    await bulk.drain()
    posts = [msgspec.msgpack.decode(result, type=Created) for _, result in sorted(results.items())]
    for author_id, post, blob in zip(author_ids, posts, blobs, strict=True):
        media_id, variants = post.media[0], bench_data.variant_pairs([blob] * BLOBS_PER_MEDIUM)
        for command in (
            ClaimJob(media_id, 1, "bench", now + DAY_MS),
            CompleteJob(media_id, 1, 4000, 3000, PLACEHOLDER, variants),
            StoreVector(author_id, media_id, blob, next(vectors)),
        ):
            await bulk.propose(partition_of(author_id), command, None, now)
    await bulk.drain()
    return [post.post for post in posts]
