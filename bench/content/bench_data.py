"""Generates the data of the benchmarks: users with follows, posts, likes and comments.

20,000 users follow 50 others each and have 200,000 posts, 200,000 likes and 200,000 comments in total. A few
more users, the *eager* readers, follow 2,000 accounts. A second data set has a tenth of everything. All of it
is created with the commands of the application, and all messages are delivered before anything is measured.

Each user has one medium, which references nine blobs and is shown by all posts of the user, so a post takes
one command. The bytes of the blobs do not exist, because feed pages do not read them. A manifest lists the
data. From it, `bench.servers.redis_postgres` fills Redis and PostgreSQL with the same data.
"""

import random
import shutil
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec
import trio
from blake3 import blake3

from bench.content.bulk import Bulk, open_directory, open_engine
from bench.measure import folder_bytes
from bench.registry import Run
from bench.results import Row
from cluster.clock import now_ms
from node.app import CLUSTER_SECRET
from node.features.accounts.commands import SignedUp, SignUp
from node.features.follows.commands import Follow
from node.features.posts.commands import Created, CreatePhoto, CreatePost
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like
from node.runtime.tokens import derive, load_secret
from node.social.blob_references import PROVISIONAL, Reference, Reserve, Reserved, blob_partition
from node.social.media_jobs import ClaimJob, CompleteJob
from node.social.records import VariantPair
from storage.ids import partition_of

DAY_MS: Final = 24 * 3600 * 1000
PERIOD_MS: Final = 30 * DAY_MS  # the posts are spread over this time
SESSION_MS: Final = 30 * DAY_MS
SEED: Final = 20_240_101
BLOBS_PER_MEDIUM: Final = 9  # the original and eight variants
SIZES: Final = ((150, 150), (320, 240), (640, 480), (1080, 810))  # of the variants, pixels
NO_PASSWORD: Final = "$argon2id$v=19$m=65536,t=3,p=4$bm9ib2R5IHNpZ25zIGlu$AAAAAAAAAAAAAAAAAAAAAA"
CAPTION: Final = "a bridge over the river at dusk with friends who brought tea and a small dog #sunday #river"
WORDS: Final = CAPTION.split()
PLACE: Final = "Bilbao"  # of all posts
PLACEHOLDER: Final = "LEHV6nWB2yk8pyo0adR*.7kCMdnj"  # of all media


class Scale(msgspec.Struct, frozen=True):
    """The amount of data."""

    users: int
    follows: int = 50
    posts_each: int = 10
    likes_each: int = 10
    comments_each: int = 10
    eager: int = 8  # number of additional users who follow `eager_follows` accounts
    eager_follows: int = 2000

    @property
    def tenth(self) -> Scale:
        return msgspec.structs.replace(self, users=self.users // 10, eager=2)


FULL: Final = Scale(20_000)
TINY: Final = Scale(300, follows=10, posts_each=4, likes_each=1, comments_each=1, eager=2, eager_follows=100)


class Member(msgspec.Struct, array_like=True, frozen=True):
    user: int
    session: int
    username: str
    media: int


class Post(msgspec.Struct, array_like=True, frozen=True):
    post: int
    author: int
    caption: str
    created_ms: int


class Manifest(msgspec.Struct):
    """The contents of the data directory."""

    members: list[Member] = []
    eager: list[Member] = []  # readers who follow many accounts; they have a medium but no posts
    following: dict[int, list[int]] = {}
    posts: list[Post] = []  # oldest first
    likes: list[tuple[int, int]] = []  # (post, user)
    comments: list[tuple[int, int]] = []
    disk_bytes: int = 0  # after all messages were delivered
    # (name, number of commands, seconds until all messages were delivered)
    stages: list[tuple[str, int, float]] = []


def data_folder(run: Run, tenth: bool = False) -> Path:
    """Return the folder of a data set. It contains `node`, a data directory, and `manifest`."""
    return run.folder / ("data-tenth" if tenth else "data")


def node_folder(run: Run, tenth: bool = False) -> Path:
    return data_folder(run, tenth) / "node"


def load_manifest(run: Run, tenth: bool = False) -> Manifest:
    return msgspec.msgpack.decode((data_folder(run, tenth) / "manifest").read_bytes(), type=Manifest)


def node_id_of(data: Path) -> str:
    """Return the id of the node that owns this data directory, which is the issuer of its tokens."""
    node_id: str = msgspec.json.decode((data / "node.json").read_bytes())["node_id"]
    return node_id


def scale_of(run: Run, tenth: bool = False) -> Scale:
    if run.tiny:
        return msgspec.structs.replace(TINY, users=TINY.users // 2) if tenth else TINY
    full = FULL.tenth if run.quick else FULL
    return full.tenth if tenth else full


def ensure(run: Run, tenth: bool = False) -> Manifest:
    """Generate the data, unless this run has it already. Returns its manifest."""
    folder = data_folder(run, tenth)
    if not (folder / "manifest").exists():
        if folder.exists():
            shutil.rmtree(folder)  # incomplete, from an interrupted run
        folder.mkdir(parents=True)
        manifest = trio.run(generate, folder / "node", scale_of(run, tenth))
        manifest.disk_bytes = folder_bytes(folder / "node")
        (folder / "manifest").write_bytes(msgspec.msgpack.encode(manifest))
    return load_manifest(run, tenth)


def measure(run: Run) -> list[Row]:
    """Generate the data, and measure the rate of commands."""
    manifest = ensure(run)
    ensure(run, tenth=True)
    commands = sum(count for _, count, _ in manifest.stages)
    seconds = sum(seconds for *_, seconds in manifest.stages)
    scale = scale_of(run)
    what = f"generating {scale.users:,} users and {len(manifest.posts):,} posts: durable commands"
    stages = "; ".join(f"{name} {count / seconds:,.0f}/s" for name, count, seconds in manifest.stages)
    note = f"{commands:,} commands in {seconds:.0f} s, {manifest.disk_bytes / 1e9:.2f} GB on disk"
    return [Row(run.benchmark, what, "/s", commands / seconds, details=f"{note}; {stages}", note=note)]


# --- generation ----------------------------------------------------------------------------------------
class DataGenerator:
    """Generates the data in stages. Each waits until the messages of the previous one are delivered, so that
    commands refer only to existing rows."""

    def __init__(
        self,
        bulk: Bulk,
        scale: Scale,
        name_key: bytes,
        partitions: int,
        words: Sequence[str] = WORDS,
        weights: Sequence[float] | None = None,
        start_ms: int | None = None,
    ) -> None:
        """`words`: of the captions; `weights`: their frequencies, each added to those before it."""
        self._bulk = bulk
        self._scale = scale
        self._name_key = name_key
        self._partitions = partitions
        self._words, self._weights = words, weights
        self._random = random.Random(SEED)
        self._now = start_ms or now_ms() - PERIOD_MS
        self.manifest = Manifest()

    async def stage(self, name: str, work: object) -> None:
        began, before = time.perf_counter(), self._bulk.commands
        await work  # type: ignore[misc]
        await self._bulk.drain()
        commands = self._bulk.commands - before
        self.manifest.stages.append((name, commands, time.perf_counter() - began))

    def _partition_of_name(self, name: str) -> int:
        digest = blake3(name.encode(), key=self._name_key).digest(8)
        return int.from_bytes(digest, "big") % self._partitions

    async def sign_up(self) -> None:
        """Create all users. Results arrive in any order, so they are sorted by name."""
        for number in range(self._scale.users + self._scale.eager):
            name = f"bench_{number:06}"

            def on_result(result: bytes, name: str = name) -> None:
                signed = msgspec.msgpack.decode(result, type=SignedUp)
                member = Member(signed.user, signed.session, name, 0)
                self.manifest.members.append(member)

            token = blake3(name.encode()).digest()
            command = SignUp(name, f"Bench {number}", NO_PASSWORD, token, now_ms() + SESSION_MS)
            await self._bulk.propose(self._partition_of_name(name), command, on_result, self._now)
        await self._bulk.drain()
        self.manifest.members.sort(key=lambda member: member.username)

    async def media(self) -> None:
        members = await self.with_media(self.manifest.members)
        self.manifest.members = members[: self._scale.users]
        self.manifest.eager = members[self._scale.users :]

    async def with_media(self, members: list[Member]) -> list[Member]:
        """Create one medium for each user. Returns the members with their media."""
        blobs = {member.user: blob_hashes(member.username) for member in members}
        reserved: dict[bytes, int] = {}
        await self._reserve(blobs, reserved)
        await self._bulk.drain()
        for member in members:
            original = blobs[member.user][0]
            # The original is referenced with a provisional medium id, as in an upload.
            await self._reference(original, reserved[original], PROVISIONAL | member.user, member)
        await self._bulk.drain()
        media: dict[int, int] = {}
        for member in members:

            def on_result(result: bytes, user: int = member.user) -> None:
                media[user] = msgspec.msgpack.decode(result, type=Created).media[0]

            photo = CreatePhoto(
                member.user,
                "",
                "",
                (),
                "",
                blobs[member.user][0],
                "image/jpeg",
                len(blob_content(member.username, 0)),
                PROVISIONAL | member.user,
            )
            await self._bulk.propose(partition_of(member.user), photo, on_result, self._now)
        await self._bulk.drain()
        for member in members:
            for variant in blobs[member.user][1:]:
                await self._reference(variant, reserved[variant], media[member.user], member)
            claim = ClaimJob(media[member.user], 1, "bench", self._now + DAY_MS)
            await self._bulk.propose(partition_of(member.user), claim, None, self._now)
        await self._bulk.drain()
        for member in members:
            done = CompleteJob(
                media[member.user],
                1,
                4000,
                3000,
                PLACEHOLDER,
                variant_pairs(blobs[member.user]),
            )
            await self._bulk.propose(partition_of(member.user), done, None, self._now)
        return [Member(m.user, m.session, m.username, media[m.user]) for m in members]

    async def _reserve(self, blobs: dict[int, list[bytes]], reserved: dict[bytes, int]) -> None:
        for hashes in blobs.values():
            for blob in hashes:

                def on_result(result: bytes, blob: bytes = blob) -> None:
                    reserved[blob] = msgspec.msgpack.decode(result, type=Reserved).index

                until = self._now + PERIOD_MS + DAY_MS
                await self._bulk.propose(blob_partition(blob), Reserve(blob, until), on_result, self._now)

    async def _reference(self, blob: bytes, reservation: int, media: int, owner: Member) -> None:
        size = len(blob_content(owner.username, 0))
        command = Reference(blob, reservation, media, owner.user, size, "image/webp")
        await self._bulk.propose(blob_partition(blob), command, None, self._now)

    async def follows(self) -> None:
        users = [member.user for member in self.manifest.members]
        eager = min(self._scale.eager_follows, len(users) - 1)
        follow_counts = [(member.user, self._scale.follows) for member in self.manifest.members]
        follow_counts += [(member.user, eager) for member in self.manifest.eager]
        edges: list[tuple[int, int]] = []
        for viewer, count in follow_counts:
            chosen = [author for author in self._random.sample(users, count + 1) if author != viewer][:count]
            self.manifest.following[viewer] = chosen
            edges += [(author, viewer) for author in chosen]
        self._random.shuffle(edges)
        for author, viewer in edges:
            await self.follow(author, viewer)

    async def follow(self, author: int, viewer: int) -> None:
        await self._bulk.propose(partition_of(author), Follow(author, viewer), None, self._now)

    async def posts(self) -> None:
        """Create the posts in random order of authors, at equal intervals up to the present."""
        turns = [member for member in self.manifest.members for _ in range(self._scale.posts_each)]
        self._random.shuffle(turns)
        step = PERIOD_MS / (len(turns) + 1)
        start = self._now
        for number, member in enumerate(turns):
            self._now = start + int(number * step)
            count = self._random.randint(3, 24)
            caption = " ".join(self._random.choices(self._words, cum_weights=self._weights, k=count))
            tags = tuple(sorted({word[1:] for word in caption.split() if word.startswith("#")}))

            def on_result(
                result: bytes, member: Member = member, caption: str = caption, now: int = self._now
            ) -> None:
                created = msgspec.msgpack.decode(result, type=Created)
                self.manifest.posts.append(Post(created.post, member.user, caption, now))

            post = CreatePost(member.user, caption, PLACE, tags, (member.media,))
            await self._bulk.propose(partition_of(member.user), post, on_result, self._now)

    async def likes(self) -> None:
        """Add likes by followers of the authors, so that readers see posts that they have liked."""
        followers = self._followers()
        chosen: set[tuple[int, int]] = set()
        posts = self.manifest.posts
        like_count = self._scale.likes_each * len(self.manifest.members)
        while len(chosen) < like_count:
            post = self._random.choice(posts)
            if post.author in followers:
                chosen.add((post.post, self._random.choice(followers[post.author])))
        self.manifest.likes = sorted(chosen)
        for post_id, viewer in self.manifest.likes:
            await self._bulk.propose(partition_of(post_id), Like(viewer, post_id), None, self._now)

    async def comments(self) -> None:
        users = [member.user for member in self.manifest.members]
        for _ in range(self._scale.comments_each * len(users)):
            post, author = self._random.choice(self.manifest.posts), self._random.choice(users)
            text = " ".join(self._random.choices(WORDS, k=8))
            self.manifest.comments.append((post.post, author))
            await self._bulk.propose(
                partition_of(post.post), AddComment(author, post.post, text), None, self._now
            )

    def _followers(self) -> dict[int, list[int]]:
        by_author: dict[int, list[int]] = {}
        for viewer, authors in self.manifest.following.items():
            for author in authors:
                by_author.setdefault(author, []).append(viewer)
        return by_author


def blob_hashes(name: str) -> list[bytes]:
    """Return the hashes of the original and the eight variants of a user's medium."""
    return [blake3(blob_content(name, number)).digest() for number in range(BLOBS_PER_MEDIUM)]


def blob_content(name: str, number: int) -> bytes:
    """Return the bytes of such a blob, for benchmarks that need them."""
    return f"{name}/{number}".encode()


def variant_pairs(blobs: list[bytes]) -> tuple[VariantPair, ...]:
    hashes = blobs[1:]
    return tuple(
        VariantPair(hashes[2 * number], hashes[2 * number + 1], *size) for number, size in enumerate(SIZES)
    )


async def generate(
    node: Path, scale: Scale, words: Sequence[str] = WORDS, weights: Sequence[float] | None = None
) -> Manifest:
    """Create a data directory with data. Returns its manifest."""
    with open_directory(node) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            partitions = directory.identity.partition_count
            generator = DataGenerator(Bulk(engine), scale, name_key, partitions, words, weights)
            await generator.stage("sign-ups", generator.sign_up())
            await generator.stage("media and blobs", generator.media())
            await generator.stage("follows", generator.follows())
            await generator.stage("posts", generator.posts())
            await generator.stage("likes", generator.likes())
            await generator.stage("comments", generator.comments())
    generator.manifest.posts.sort(key=lambda post: post.created_ms)
    return generator.manifest
