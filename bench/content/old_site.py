"""Generates a school's site after ten years, with the commands of the application.

Each of its *terms* adds a share of everything, so that hidden and visible things alternate in all lists. Ids
begin in 2024, so the terms are squeezed into the time since then, and only the dates of posts and albums span
ten years. Uploads have originals of their own, but share their author's variants. Most blobs have no file.

The state machine of version 1.2 can store a tenth of it, without a trash, dates of albums and some links.
"""

import random
from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, Final
from unittest.mock import patch

import msgspec
from blake3 import blake3

from bench.content import bench_data
from bench.content.bench_data import (
    DAY_MS,
    PLACE,
    PLACEHOLDER,
    WORDS,
    DataGenerator,
    Manifest,
    Member,
    Post,
    Scale,
)
from bench.content.bulk import Bulk, open_directory, open_engine
from cluster.clock import now_ms
from cluster.partition.commands import FEATURE_LEVEL
from cluster.replication import leader_task_runner
from node.app import CLUSTER_SECRET
from node.features.accounts.commands import SetRole
from node.features.accounts.session_commands import OpenSession
from node.features.album_access.rows import AlbumPhotoMore
from node.features.albums.commands import AlbumChoices, CreateAlbum, MakeFullAlbumLink
from node.features.albums.upload_commands import AddAlbumUpload, CreateCaptionedAlbumPost
from node.features.booking.event_commands import CreateEvent, Seats
from node.features.booking.rows import FIRST_COME, Terms
from node.features.contests.commands import CloseContest, CreateContest
from node.features.contests.entry_commands import EntryFields, PutEntry
from node.features.contests.marking_commands import MarkChange, SetMarks
from node.features.contests.result_commands import PublishResults
from node.features.contests.rows import ContestTerms, EntryPhoto
from node.features.follows.commands import Follow
from node.features.member_groups.commands import (
    AddToMemberGroup,
    ChangeMemberGroup,
    CreateMemberGroup,
    GroupChoices,
)
from node.features.member_groups.sharing_commands import SendRoll
from node.features.messages.commands import OpenConversation, SendMessage
from node.features.notifications.read_mark_commands import ReadNotifications
from node.features.posts.choices import Choices
from node.features.posts.commands import CreatePost
from node.features.posts.comment_commands import AddComment
from node.features.posts.like_commands import Like
from node.runtime.tokens import derive, load_secret
from node.social.audiences import EVERYONE, group_audience
from node.social.blob_references import PROVISIONAL, Reference, Reserve, blob_partition
from node.social.guest_links import LINKS_MAX
from node.social.keys import SITE_PARTITION
from node.social.media_jobs import ClaimJob, CompleteJob
from node.social.people import rfc3339
from node.social.records import MediaMore, PhotoDescription, PhotoFacts
from storage.ids import EPOCH_MS, partition_of

IS_VERSION_1_2: Final = FEATURE_LEVEL == 12
TEN_YEARS_MS: Final = 3652 * DAY_MS
ACTIVE_SHARE: Final = 0.2  # of the accounts; the others have left
OPEN_EVERY: Final = 10  # one of so many albums, events and contests is for everyone, the others for a group
FOLLOWS: Final = 50  # of each active member
POSTS_EACH: Final = 4  # of an ordinary member
UPLOADS_EACH: Final = 2  # of an ordinary album
TERM_S: Final = 120 * 86_400
LENSES: Final = ("24mm", "35mm", "50mm", "85mm", "200mm")
KEYWORDS: Final = 2000
FILE_BYTES: Final = 100_000  # so that the photographer stays within the default quota


class OldScale(msgspec.Struct, frozen=True):
    """The amounts in all terms together. `own_…`, `posts` and `uploads` are the photographer's."""

    terms: int = 30
    accounts: int = 10_000
    groups: int = 600
    albums: int = 5000
    contests: int = 300
    posts: int = 5000
    uploads: int = 50_000
    own_albums: int = 1500
    large_album: int = 4950  # photos, so that it has room for the measured uploads
    events: int = 600  # of the secretary, like the conversations
    conversations: int = 2000
    likes: int = 5000  # of one post, like the comments
    comments: int = 2000
    trashed: int = 1000  # further uploads of the photographer

    def divided(self, divisor: int, *, terms: int) -> OldScale:
        return OldScale(terms, *(amount // divisor for amount in msgspec.structs.astuple(self)[1:]))


class OldManifest(Manifest):
    """`members` are those of the last term."""

    staff: dict[str, Member] = {}
    ids: dict[str, int] = {}  # of the things whose pages are measured


class OldSiteGenerator:
    def __init__(self, bulk: Bulk, scale: OldScale, members: list[Member], start_ms: int) -> None:
        self._bulk, self._scale, self._random = bulk, scale, random.Random(bench_data.SEED)
        self._photographer, self._secretary, admin, deputy, *self._pupils = members
        staff = {
            "photographer": self._photographer,
            "secretary": self._secretary,
            "admin": admin,
            "deputy": deputy,
        }
        self.manifest = OldManifest(staff=staff)
        self._start_ms, self._end_ms, self._now, self._term = start_ms, now_ms(), start_ms, 0
        self._file_random = random.Random(bench_data.SEED)
        self._groups: dict[int, Sequence[Member]] = {}  # of this term

    def now_ms(self) -> int:
        return self._now

    async def run(self) -> None:
        staff, terms = self.manifest.staff, self._scale.terms
        await self._do((staff[name].user, SetRole(staff[name].user, "admin")) for name in ("admin", "deputy"))
        for self._term in range(terms):
            self._now = self._start_ms + (self._end_ms - DAY_MS - self._start_ms) * (self._term + 1) // terms
            self.manifest.members = pupils = [
                self._pupils[number] for number in self._share(len(self._pupils))
            ]
            await self._do((member.user, ReadNotifications(member.user, 0, 0)) for member in staff.values())
            await self._replace_groups(pupils)
            await self._posts(pupils, await self._albums())
            await self._events()
            await self._contests()
            await self._conversations(pupils)
        await self._present()

    # --- one term --------------------------------------------------------------------------------------
    async def _replace_groups(self, pupils: list[Member]) -> None:
        leader, archived = self._secretary.user, GroupChoices(is_archived=True)
        await self._do_for_site(ChangeMemberGroup(leader, group, archived) for group in self._groups)
        names = [f"class {number}" for number in self._share(self._scale.groups)]
        choices = [GroupChoices(name, name, "", "managed") for name in names]
        groups = await self._do_for_site(CreateMemberGroup(leader, "admins", each) for each in choices)
        self._groups = {group: pupils[number :: len(groups)] for number, group in enumerate(groups)}
        for group, members in self._groups.items():
            users = (self._photographer.user, *(member.user for member in members))
            rolls = [SendRoll(user, group) for user in (leader, *users[:2])]
            await self._do_for_site([AddToMemberGroup(leader, group, users, None), *rolls])
        self.manifest.ids["group"] = group

    async def _albums(self) -> list[int]:
        """Returns the photographer's new media."""
        scale, photographer = self._scale, self._photographer
        own = await self._create_albums(
            [(photographer, audience) for _, audience in self._audiences(scale.own_albums)]
        )
        linked = own[: LINKS_MAX // scale.terms] if IS_VERSION_1_2 else own
        await self._do(
            (album, MakeFullAlbumLink(photographer.user, album, 0, "", False, True)) for album in linked
        )
        uploads = self._share(scale.uploads - scale.large_album)
        media = await self._upload([(photographer, own[number % len(own)]) for number in uploads])
        others = self._audiences(scale.albums - scale.own_albums)
        owners = zip((owner for owner, _ in others), await self._create_albums(others), strict=True)
        await self._upload([*owners] * UPLOADS_EACH)
        return media

    async def _posts(self, pupils: list[Member], uploads: list[int]) -> None:
        """The photographer posts some of the term's uploads."""
        photos = [(pupil.user, pupil.media) for pupil in pupils] * POSTS_EACH
        photos += [
            (self._photographer.user, media) for media in uploads[: len(self._share(self._scale.posts))]
        ]
        self._random.shuffle(photos)
        dated = Choices(date=self._date())
        commands = [
            CreatePost(user, self._caption(), PLACE, ("river",), (media,), choices=dated)
            for user, media in photos
        ]
        created = await self._do((command.author, command) for command in commands)
        self.manifest.posts = posts = [
            Post(result[0], command.author, command.caption, self._now)
            for result, command in zip(created, commands, strict=True)
        ]
        await self._do(
            (post.post, Like(fan.user, post.post)) for post in posts for fan in self._random.sample(pupils, 2)
        )
        await self._do(
            (post.post, AddComment(self._random.choice(pupils).user, post.post, self._caption()))
            for post in posts[::2]
        )

    async def _events(self, starts_in_ms: int = DAY_MS // 2) -> None:
        organiser, starts_ms = self._secretary.user, self._now + starts_in_ms
        terms = partial(
            Terms, title="Photo walk", text="", place=PLACE, starts_ms=starts_ms, opens_ms=self._now,
            closes_ms=starts_ms, per_account=2, hold_ms=0, offer_ms=DAY_MS, sale=FIRST_COME, post=0,
        )  # fmt: skip
        await self._do(
            (organiser, CreateEvent(organiser, terms(audience=audience), Seats(20), b"", b"", in_feeds=True))
            for _, audience in self._audiences(self._scale.events)
        )

    async def _contests(self) -> None:
        """Each has one entry, and is finished."""
        organiser, terms = self._secretary.user, ContestTerms("Water", self._now + DAY_MS)
        for entrant, audience in self._audiences(self._scale.contests):
            [contest] = await self._do([(organiser, CreateContest(organiser, terms, audience=audience))])
            [(post, media)] = await self._photos([entrant])
            photo = EntryPhoto(post, media, post.to_bytes(32))
            [entry] = await self._do(
                [(contest, PutEntry(entrant.user, contest, 0, EntryFields("Weir", "weir"), photo))]
            )
            marks = SetMarks(contest, organiser, (MarkChange(entry, 30, None),))
            steps = CloseContest(organiser, contest), marks, PublishResults(organiser, contest)
            await self._do((contest, step) for step in steps)

    async def _conversations(self, pupils: list[Member]) -> None:
        """The secretary has answered all but those of the last term."""
        secretary = self._secretary.user
        users = [pupil.user for pupil in pupils[: len(self._share(self._scale.conversations))]]
        await self._do((secretary, Follow(secretary, user)) for user in users)
        conversations = await self._do((secretary, OpenConversation(secretary, user, 0)) for user in users)
        pairs = zip(users, conversations, strict=True)
        await self._do(
            (conversation, SendMessage(user, conversation, self._caption())) for user, conversation in pairs
        )
        if self._term < self._scale.terms - 1:
            await self._do((talk, SendMessage(secretary, talk, "Thank you")) for talk in conversations)

    async def _present(self) -> None:
        """Add the follows of active members, coming events, the large album, the popular post and a trash."""
        scale, photographer, staff = self._scale, self._photographer, self.manifest.staff
        active = self._pupils[-max(len(self.manifest.members), int(ACTIVE_SHARE * scale.accounts)) :]
        await self._do(
            (author.user, Follow(author.user, member.user))
            for member in (*active, *staff.values())
            for author in (photographer, *self._random.sample(active, min(FOLLOWS, len(active) // 4)))
            if author != member
        )
        await self._events(starts_in_ms=10 * DAY_MS)
        large, small = await self._create_albums([(photographer, EVERYONE), (staff["deputy"], EVERYONE)])
        await self._upload(
            [(photographer, large)] * scale.large_album + [(staff["deputy"], small)] * UPLOADS_EACH
        )
        if not IS_VERSION_1_2:
            await self._trash()
        post = max(post.post for post in self.manifest.posts if post.author == photographer.user)
        await self._do((post, Like(fan.user, post)) for fan in self._pupils[-scale.likes :])
        await self._do(
            (post, AddComment(fan.user, post, self._caption())) for fan in self._pupils[-scale.comments :]
        )
        for role, member in staff.items():  # The pages of admins need a recent sign-in.
            sign_in = OpenSession(member.user, self._start_ms, bytes(32), self._now + bench_data.SESSION_MS)
            [opened] = await self._do([(member.user, sign_in)])
            staff[role] = msgspec.structs.replace(member, session=opened[0])
        self.manifest.ids |= {"album": large, "small_album": small, "post": post}

    async def _trash(self) -> None:
        from node.features.trash.commands import Item, TrashItems

        user = self._photographer.user
        trashed = await self._photos([self._photographer] * self._scale.trashed)
        await self._do((post, TrashItems(user, (Item(post, is_album=False),))) for post, _ in trashed)

    # --- parts -----------------------------------------------------------------------------------------
    def _share(self, amount: int) -> range:
        return range(amount * self._term // self._scale.terms, amount * (self._term + 1) // self._scale.terms)

    def _audiences(self, amount: int) -> list[tuple[Member, str]]:
        """Return the audiences of this term's share, each with one of its members."""
        groups = {number: self._random.choice(list(self._groups)) for number in self._share(amount)}
        return [
            (self._groups[group][0], group_audience(group) if number % OPEN_EVERY else EVERYONE)
            for number, group in groups.items()
        ]

    def _date(self) -> str:
        terms = self._scale.terms
        return rfc3339(self._end_ms - DAY_MS - TEN_YEARS_MS * (terms - 1 - self._term) // terms)[:10]

    def _caption(self) -> str:
        return " ".join(self._random.choices(WORDS[:-2], k=self._random.randint(3, 24)))

    async def _create_albums(self, audiences: list[tuple[Member, str]]) -> list[int]:
        dated = {} if IS_VERSION_1_2 else {"date": self._date()}
        return await self._do(
            (
                owner.user,
                CreateAlbum(owner.user, AlbumChoices("Trip to the bridge", audience=audience, **dated)),
            )
            for owner, audience in audiences
        )

    async def _upload(self, targets: list[tuple[Member, int]]) -> list[int]:
        photos = await self._photos([author for author, _ in targets])
        details = partial(AlbumPhotoMore, is_full_size=True, batch="card", is_listed=True)
        await self._do(
            (album, AddAlbumUpload(author.user, album, post, media, details(f"IMG_{rank}.jpg", rank=rank)))
            for rank, ((author, album), (post, media)) in enumerate(zip(targets, photos, strict=True))
        )
        return [media for _, media in photos]

    async def _photos(self, authors: list[Member]) -> list[tuple[int, int]]:
        """Make a complete upload for each. Returns their posts and media."""
        blobs = {blake3(self._random.randbytes(16)).digest(): author.user for author in authors}
        until_ms = self._now + DAY_MS
        reservations = await self._propose((blob_partition(blob), Reserve(blob, until_ms)) for blob in blobs)
        await self._propose(
            (
                blob_partition(blob),
                Reference(blob, reserved[0], PROVISIONAL | user, user, FILE_BYTES, "image/jpeg"),
            )
            for (blob, user), reserved in zip(blobs.items(), reservations, strict=True)
        )
        create = partial(
            CreateCaptionedAlbumPost, mime="image/jpeg", size=FILE_BYTES, alt="", hashtags=(), mentions=()
        )
        photos = await self._do(
            (user, create(user, blob, provisional=PROVISIONAL | user, caption=self._caption()))
            for blob, user in blobs.items()
        )
        await self._do((media, ClaimJob(media, 1, "bench", until_ms)) for _, media in photos)
        variants = {
            author: bench_data.variant_pairs(bench_data.blob_hashes(author.username)) for author in {*authors}
        }
        await self._do(
            (media, CompleteJob(media, 1, 4000, 3000, PLACEHOLDER, variants[author], self._file_texts()))
            for (_, media), author in zip(photos, authors, strict=True)
        )
        return photos

    def _file_texts(self) -> MediaMore:
        """A camera lasts five terms. One photo in fifty is an undated scan, and the keywords are uneven."""
        chance = self._file_random
        day = datetime.fromisoformat(self._date()) - timedelta(seconds=chance.randrange(TERM_S))
        taken = day.isoformat() if chance.randrange(50) else ""
        facts = PhotoFacts(f"Camera {self._term // 5}", chance.choice(LENSES), taken=taken)
        keywords = {f"subject {int(KEYWORDS ** chance.random())}" for _ in range(4)}
        return MediaMore(facts, description=PhotoDescription(keywords=tuple(sorted(keywords))))

    async def _do(self, commands: Iterable[tuple[int, msgspec.Struct]]) -> list[Any]:
        """Execute each command in the partition of the id before it."""
        return await self._propose((partition_of(home), command) for home, command in commands)

    async def _do_for_site(self, commands: Iterable[msgspec.Struct]) -> list[Any]:
        return await self._propose((SITE_PARTITION, command) for command in commands)

    async def _propose(self, commands: Iterable[tuple[int, msgspec.Struct]]) -> list[Any]:
        """Return the results in order, once all messages are delivered."""
        results: dict[int, bytes] = {}
        for number, (partition, command) in enumerate(commands):
            self._now += 1
            await self._bulk.propose(partition, command, partial(results.__setitem__, number), self._now)
        await self._bulk.drain()
        return [msgspec.msgpack.decode(results[number]) for number in range(len(results))]


async def generate(node: Path, scale: OldScale) -> OldManifest:
    """Create a data directory with the site."""
    start_ms = max(EPOCH_MS + 1, now_ms() - TEN_YEARS_MS)  # at the epoch itself, an account may get the id 0
    with open_directory(node) as directory:
        name_key = derive(load_secret(directory.keys / CLUSTER_SECRET), "names")
        async with open_engine(directory) as engine:
            bulk, partitions = Bulk(engine), directory.identity.partition_count
            accounts = DataGenerator(
                bulk, Scale(scale.accounts, eager=0), name_key, partitions, start_ms=start_ms
            )
            await accounts.stage("sign-ups", accounts.sign_up())
            await accounts.stage("media", accounts.media())
            generator = OldSiteGenerator(bulk, scale, accounts.manifest.members, start_ms)
            # With the real time, the first notification in a partition would move all later ids to today.
            with patch.object(leader_task_runner, "now_ms", generator.now_ms):
                await generator.run()
    return generator.manifest
