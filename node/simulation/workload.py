"""Simulated users: they run commands on the real social state machine, and record the responses in a ledger.

Each user is a generator that yields steps and receives their results: an outcome, the value of a read, or
UNSETTLED. There are few names, so that users compete for them; everybody writes profiles, as registers.
`node.simulation.invariants` compares the `Ledger` with the final state.
"""

from collections.abc import Iterator, Sequence
from random import Random
from typing import Any, Final

import msgspec
from blake3 import blake3

from cluster.partition.apply import StateMachine
from cluster.partition.commands import Accepted, Declined
from cluster.simulation.linearizability import NEVER, Operation
from cluster.simulation.traffic import BlobRules, Client, Download, Read, Upload, Write
from node.features.accounts import commands as accounts
from node.features.deletion import commands as account_deletion
from node.features.follows import commands as follows
from node.features.messages import commands as conversations
from node.features.moderation import decision_commands, report_commands
from node.features.moderation.decision_messages import Decision, Item
from node.features.posts import commands as posts
from node.features.posts import comment_commands, like_commands
from node.features.state_machine import social_machine
from node.simulation.blob_rules import SocialBlobRules
from node.simulation.generator_client import UNSETTLED, GeneratorClient, Life, retry_scope
from node.simulation.invariants import broken
from node.simulation.ledger import Ledger, Person
from node.simulation.notification_traffic import notify_somebody
from node.simulation.story_traffic import tell_story
from node.simulation.trash_traffic import use_trash
from node.social import blob_references, media_jobs, people
from node.social.conversation_rows import MESSAGES_SENT
from node.social.keys import UserKey
from node.social.records import USERS, VARIANTS, VariantPair
from node.social.state_machine import encode
from storage.ids import compose, partition_of
from storage.rows import Reader

NAMES_PER_CLIENT: Final = 5
USERS_PER_CLIENT: Final = 3
REGISTERS: Final = 5  # profiles that clients read and write
READERS_EVERY: Final = 4  # one client in so many only reads, so that writes without a leader never hold it up
REMEMBERED: Final = 0.8  # share of the commands that are retried; the others are sent once
FAR_MS: Final = 1_900_000_000_000  # Unix; later than any clock in a history
PHOTO_BYTES: Final = 1000
PHOTOS: Final = 8  # for `PhotoApplication`
MESSAGES: Final = 30  # for `MessageApplication`
MESSAGES_IN_A_ROW: Final = 3
STORIES: Final = 12  # for `StoryApplication`
NOTICES: Final = 20  # for `NotificationApplication`
TRASHINGS: Final = 20  # for `TrashApplication`
REPEATED: Final = 0.3  # share of the photos that somebody has posted before
CLAIM_TRIES_MAX: Final = 4  # if a clock is behind, a due job looks as if it were not
_decode = msgspec.msgpack.Decoder
_decode_signed_up = _decode(accounts.SignedUp).decode
_decode_created = _decode(posts.Created).decode
_decode_added = _decode(comment_commands.Added).decode
_decode_reserved = _decode(blob_references.Reserved).decode
_decode_id = _decode(int).decode
_decode_sent = _decode(conversations.Sent).decode


class SocialApplication:
    """The social application as `cluster.simulation.traffic.Application`."""

    def machine(self) -> StateMachine:
        return social_machine()

    def blob_home(self, digest: bytes) -> int:
        return blob_references.blob_partition(digest)

    def blob_rules(self, node: bytes, engine: Any) -> BlobRules:
        return SocialBlobRules(node, engine)

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients)


class PhotoApplication(SocialApplication):
    """Most users post, view and delete photos."""

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients, photos=PHOTOS)


class MessageApplication(SocialApplication):
    """Most users write to each other."""

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients, messages=MESSAGES)


class StoryApplication(SocialApplication):
    """Most users post and see stories."""

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients, stories=STORIES)


class NotificationApplication(SocialApplication):
    """Most users mention others, and get notifications on their devices. In the other applications nobody
    does, so that known seeds keep their histories."""

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients, notices=NOTICES)


class TrashApplication(SocialApplication):
    """Most users trash and restore posts and albums. In the other applications nobody does."""

    def traffic(self, random: Random, partitions: int, clients: int) -> SocialTraffic:
        return SocialTraffic(random, partitions, clients, photos=2, trashings=TRASHINGS)


class SocialTraffic:
    def __init__(
        self,
        random: Random,
        partitions: int,
        clients: int,
        photos: int = 1,
        messages: int = 2,
        stories: int = 1,
        notices: int = 0,
        trashings: int = 0,
    ) -> None:
        """How much more often than usual users do something with `photos`, `stories` and `notices`, write
        `messages`, and use the trash."""
        self.random = random
        self.photos = photos
        self.messages = messages
        self.stories = stories
        self.notices = notices
        self.trashings = trashings
        self.partitions = partitions
        self.ledger = Ledger()
        self.names = [f"name{number}" for number in range(NAMES_PER_CLIENT * clients)]
        self.clients: Sequence[Client] = [self._client(number) for number in range(clients)]

    def wrong(self, rows: Reader, partitions: int) -> Iterator[tuple[str, str]]:
        return broken(self.ledger, rows, partitions)

    def _client(self, number: int) -> Client:
        return GeneratorClient(lambda client: _Life(self, number, client).live())

    def home_of(self, name: str) -> int:
        return int.from_bytes(blake3(name.encode()).digest(length=4), "big") % self.partitions


class _Life:
    def __init__(self, traffic: SocialTraffic, number: int, client: GeneratorClient) -> None:
        self._traffic = traffic
        self.random = traffic.random
        self.ledger = traffic.ledger
        self.client = client
        self._number = number
        self._mine: list[Person] = []
        self._made = 0

    def live(self) -> Life:
        random = self.random
        while self._number % READERS_EVERY == READERS_EVERY - 1:
            yield from random.choice((self._look_up, self._read_profile))()
        while True:
            if not self._mine or (len(self._mine) < USERS_PER_CLIENT and random.random() < 0.15):
                yield from self._sign_up()
                continue
            me = random.choice(self._mine)
            kinds = (self._follow, self._follow, self._like, self._like, self._comment, self._post,
                     self._post, self._moderate, self._profile, self._profile, self._look_up, self._end,
                     *(self._photo, self._view, self._delete_photos) * self._traffic.photos,
                     *(self._talk,) * self._traffic.messages,
                     *(self._story,) * self._traffic.stories,
                     *(self._notify,) * self._traffic.notices,
                     *(self._trash,) * self._traffic.trashings)  # fmt: skip
            yield from random.choice(kinds)(me)

    # --- what is common ------------------------------------------------------------------------------------
    def write(
        self, name: str, partition: int, command: msgspec.Struct, me: int = 0, *, sure: bool = False
    ) -> Write:
        remembered = sure or self.random.random() < REMEMBERED
        scope = retry_scope(me, partition) if remembered else 0
        return Write(partition, encode(command), scope, name)

    def _somebody(self, but: int = 0) -> int | None:
        known = [user for user, person in self.ledger.people.items() if user != but and not person.gone]
        return self.random.choice(known) if known else None

    def _record(self, history: list[Operation], what: tuple[Any, ...]) -> Any:
        """Record an operation when its result arrives; an unsettled one never ends."""
        begun = self.client.now

        def note(value: Any) -> None:
            ended = NEVER if value is UNSETTLED else self.client.now
            history.append(Operation(begun, ended, what, value))

        return note

    # --- accounts ------------------------------------------------------------------------------------------
    def _sign_up(self) -> Life:
        traffic, random = self._traffic, self.random
        name = random.choice(traffic.names)
        home = traffic.home_of(name)
        command = accounts.SignUp(name, name, "hash", b"", 0)
        self._made += 1
        scope = compose(self._number * 10_000 + self._made, home, 0) if random.random() < REMEMBERED else 0
        history = self.ledger.names.setdefault(name, [])
        begun = self.client.now
        passing = random.random() < 0.3

        def note(value: Any) -> None:
            if value is UNSETTLED:
                history.append(Operation(begun, NEVER, ("claim",), None))
            elif isinstance(value, Accepted):
                user = _decode_signed_up(value.result).user
                history.append(Operation(begun, self.client.now, ("claim",), user))
                person = self.ledger.people[user] = Person(user, name, passing)
                self._mine.append(person)
            else:
                history.append(Operation(begun, self.client.now, ("claim",), 0))

        self.client.note = note
        yield Write(home, encode(command), scope, f"sign up {name}")

    def _look_up(self, _: Person | None = None) -> Life:
        name = self.random.choice(self._traffic.names)
        home = self._traffic.home_of(name)
        history = self.ledger.names.setdefault(name, [])
        self.client.note = self._record(history, ("read",))
        yield Read(home, lambda rows: people.user_named(rows, home, name) or 0, f"look up {name}")

    def _lasting(self) -> int | None:
        """Return one of the few users whose profiles all clients use; their accounts are never deleted."""
        known = [person.user for person in self.ledger.people.values() if not person.passing]
        return self.random.choice(known[:REGISTERS]) if known else None

    def _read_profile(self) -> Life:
        user = self._lasting()
        if user is None:
            yield from self._look_up()
            return
        history = self.ledger.profiles.setdefault(user, [])
        self.client.note = self._record(history, ("read",))
        yield Read(partition_of(user), lambda rows: _display_name(rows, user), f"profile of {user}")

    def _profile(self, _: Person) -> Life:
        if self.random.random() < 0.5:
            yield from self._read_profile()
            return
        user = self._lasting()
        if user is None:
            return
        history = self.ledger.profiles.setdefault(user, [])
        self._made += 1
        text = f"{self._number}-{self._made}"
        self.client.note = self._record(history, ("write", text))
        command = accounts.UpdateProfile(user, display_name=text)
        yield self.write("write profile", partition_of(user), command, self._mine[0].user)

    def _end(self, me: Person) -> Life:
        if not me.passing or self.random.random() < 0.6:
            return
        me.gone = True
        self._mine.remove(me)
        history = self.ledger.names[me.name]
        self.client.note = self._record(history, ("release", me.user))
        yield self.write(
            "delete account", partition_of(me.user), account_deletion.DeleteAccount(me.user), me.user
        )

    # --- follows, likes, comments --------------------------------------------------------------------------
    def _follow(self, me: Person) -> Life:
        author = self._somebody(me.user)
        if author is None:
            return
        pair = (author, me.user)
        known = self.ledger.follows.get(pair)
        is_wanted = not known or self.random.random() < 0.3
        kind = follows.Follow if is_wanted else follows.Unfollow
        self.client.note = self._settles(self.ledger.follows, pair, is_wanted)
        yield self.write(
            "follow" if is_wanted else "unfollow", partition_of(author), kind(author, me.user), me.user
        )

    def _like(self, me: Person) -> Life:
        if not self.ledger.posts:
            return
        post = self.random.choice(list(self.ledger.posts))
        pair = (post, me.user)
        is_wanted = not self.ledger.likes.get(pair) or self.random.random() < 0.3
        kind = like_commands.Like if is_wanted else like_commands.Unlike
        self.client.note = self._settles(self.ledger.likes, pair, is_wanted)
        yield self.write("like" if is_wanted else "unlike", partition_of(post), kind(me.user, post), me.user)

    def _settles(
        self, pairs: dict[tuple[int, int], bool | None], pair: tuple[int, int], is_wanted: bool
    ) -> Any:
        def note(value: Any) -> None:
            if value is UNSETTLED:
                pairs[pair] = None
            elif isinstance(value, Accepted) and pairs.get(pair, False) is not None:
                pairs[pair] = is_wanted

        return note

    def _comment(self, me: Person) -> Life:
        if not self.ledger.posts:
            return
        post = self.random.choice(list(self.ledger.posts))
        mine = [c for c, (_, author, _) in self.ledger.comments.items() if author == me.user]
        if mine and self.random.random() < 0.3:
            comment = self.random.choice(mine)
            self.ledger.deleted.add(comment)
            command = comment_commands.DeleteComment(me.user, comment)
            yield self.write("delete comment", partition_of(comment), command, me.user)
            return
        self._made += 1
        text = f"{self._number}-{self._made}"
        outcome = yield self.write(
            "comment", partition_of(post), comment_commands.AddComment(me.user, post, text), me.user
        )
        if isinstance(outcome, Accepted):
            self.ledger.comments[_decode_added(outcome.result).comment] = (post, me.user, text)

    # --- messages ------------------------------------------------------------------------------------------
    def _talk(self, me: Person) -> Life:
        """Write to somebody, perhaps while they begin the same conversation, or read what they wrote."""
        random, ledger = self.random, self.ledger
        other = self._somebody(me.user)
        if other is None:
            return
        command = conversations.OpenConversation(me.user, other, 0)
        outcome = yield self.write("open conversation", partition_of(me.user), command, me.user)
        if not isinstance(outcome, Accepted):
            return
        talk = _decode_id(outcome.result)
        home = partition_of(talk)
        ledger.talks[talk] = me.user, other
        for _ in range(random.randint(1, MESSAGES_IN_A_ROW)):
            self._made += 1
            text = f"{self._number}-{self._made}"
            sending = conversations.SendMessage(me.user, talk, text)
            outcome = yield self.write("send message", home, sending, me.user)
            if isinstance(outcome, Accepted):
                ledger.messages[_decode_sent(outcome.result).message] = talk, me.user, text
        newest = yield Read(home, lambda rows: _newest_message(rows, talk), f"messages of {talk}")
        if isinstance(newest, tuple):
            marking = conversations.MarkRead(me.user, talk, newest[0])
            outcome = yield self.write("mark as read", home, marking, me.user)
            if isinstance(outcome, Accepted):
                ledger.read[talk, me.user] = max(newest[1], ledger.read.get((talk, me.user), 0))

    # --- posts ---------------------------------------------------------------------------------------------
    def _post(self, me: Person) -> Life:
        mine = [post for post, author in self.ledger.posts.items() if author == me.user]
        if len(mine) > 2 and self.random.random() < 0.2:
            post = self.random.choice(mine)
            self.ledger.deleted.add(post)
            yield self.write("delete post", partition_of(post), posts.DeletePost(me.user, post), me.user)
            return
        if not me.media or self.random.random() < 0.15:
            yield from self._photo(me)
            return
        command = posts.CreatePost(me.user, f"by {me.name}", "", (), (self.random.choice(me.media),))
        outcome = yield self.write("post", partition_of(me.user), command, me.user)
        if isinstance(outcome, Accepted):
            self.ledger.posts[_decode_created(outcome.result).post] = me.user

    def _moderate(self, me: Person) -> Life:
        """Report a post, have a moderator hide one, or have the newest decision about an author undone."""
        if not self.ledger.posts:
            return
        post, author = self.random.choice(list(self.ledger.posts.items()))
        kind = self.random.random()
        if kind < 0.5:
            report = report_commands.MakeReport(me.user, "post", post, "spam", "")
            yield self.write("report", partition_of(me.user), report, me.user)
        elif kind < 0.8:
            content = Decision(("hide",), (Item("post", post),), "spam", 0, 0, 0)
            yield self.write(
                "hide post", partition_of(author), decision_commands.Decide(author, content, True)
            )
        else:
            home = partition_of(author)
            newest = yield Read(
                home, lambda rows: _newest_decision(rows, author), f"decisions about {author}"
            )
            if isinstance(newest, int) and newest:
                yield self.write("undo", home, decision_commands.UndoDecision(author, newest, 0, True))

    def _photo(self, me: Person) -> Life:
        """Post a photo, from its upload (one blob for all variants) to the worker's result."""
        home, blob_home = partition_of(me.user), self.random.randrange(self._traffic.partitions)
        blob = blob_home.to_bytes(2, "big") + self.random.randbytes(30)
        if self.ledger.photos and self.random.random() < REPEATED:
            blob = self.random.choice(self.ledger.photos)
            blob_home = blob_references.blob_partition(blob)
        provisional = blob_references.PROVISIONAL | self.random.getrandbits(60)
        outcome = yield self.write("reserve", blob_home, blob_references.Reserve(blob, FAR_MS), me.user)
        if not isinstance(outcome, Accepted):
            return
        reservation = _decode_reserved(outcome.result).index
        yield Upload(blob, PHOTO_BYTES, reservation)
        command = blob_references.Reference(
            blob, reservation, provisional, me.user, PHOTO_BYTES, "image/jpeg"
        )
        outcome = yield self.write("reference", blob_home, command, me.user, sure=True)
        if not isinstance(outcome, Accepted):
            return
        photo = posts.CreatePhoto(me.user, "photo", "", (), "", blob, "image/jpeg", PHOTO_BYTES, provisional)
        outcome = yield self.write("photo", home, photo, me.user, sure=True)
        if not isinstance(outcome, Accepted):
            return
        created = _decode_created(outcome.result)
        self.ledger.posts[created.post] = me.user
        self.ledger.photos.append(blob)
        yield from self._make_ready(me, home, created.media[0], blob)

    def _story(self, me: Person) -> Life:
        yield from tell_story(self, me)

    def _notify(self, me: Person) -> Life:
        yield from notify_somebody(self, me)

    def _trash(self, me: Person) -> Life:
        yield from use_trash(self, me)

    def _view(self, _: Person) -> Life:
        if self.ledger.photos:
            yield Download(self.random.choice(self.ledger.photos))

    def _delete_photos(self, me: Person) -> Life:
        """Delete a post, and then the blobs without references, as if some time had passed."""
        mine = [post for post, author in self.ledger.posts.items() if author == me.user]
        if mine:
            post = self.random.choice(mine)
            self.ledger.deleted.add(post)
            yield self.write("delete post", partition_of(post), posts.DeletePost(me.user, post), me.user)
        home = self.random.randrange(self._traffic.partitions)
        idle = yield Read(home, lambda rows: blob_references.collectable(rows, home, FAR_MS), "idle blobs")
        for blob in idle:
            later = blob_references.COLLECT_SOON_AFTER_MS
            yield Write(home, encode(blob_references.CollectSoon(blob)), 0, "collect", later)

    def _make_ready(self, me: Person, home: int, medium: int, blob: bytes) -> Life:
        for _ in range(CLAIM_TRIES_MAX):
            claim = media_jobs.ClaimJob(medium, 1, f"worker {self._number}", FAR_MS)
            outcome = yield self.write("claim", home, claim, me.user, sure=True)
            if isinstance(outcome, Accepted):
                variants = tuple(VariantPair(blob, blob, 10, 10) for _ in VARIANTS)
                done = media_jobs.CompleteJob(medium, 1, 100, 100, "", variants)
                outcome = yield self.write("done", home, done, me.user, sure=True)
                if isinstance(outcome, Accepted):
                    me.media.append(medium)
                return
            if isinstance(outcome, Declined) and outcome.code != "conflict":
                return


def _display_name(rows: Reader, user: int) -> str:
    account = USERS.get(rows, UserKey(user))
    return account.display_name if account is not None else ""


def _newest_message(rows: Reader, conversation: int) -> tuple[int, int] | None:
    """Return the id and the number of the newest message."""
    newest = next(MESSAGES_SENT.scan(rows, conversation), None)
    return (newest[0].message, newest[1].number) if newest else None


def _newest_decision(rows: Reader, user: int) -> int:
    return next((decision for decision, _ in decision_commands.notices(rows, user)), 0)
