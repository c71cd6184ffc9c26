"""What the simulated users of `node.simulation.workload` know: their accounts, and the responses they got."""

from random import Random
from typing import Protocol

import msgspec

from cluster.simulation.linearizability import Operation
from cluster.simulation.traffic import Write
from node.simulation.generator_client import GeneratorClient


class Person(msgspec.Struct):
    """An account whose client knows that it exists."""

    user: int
    name: str
    passing: bool  # it will be deleted
    gone: bool = False  # or about to be
    media: list[int] = []  # ready ones


class Ledger:
    """The responses that clients got. Only one client changes a pair (follow, like), one step after the
    other, so that its last response is valid; None if it is uncertain."""

    def __init__(self) -> None:
        self.people: dict[int, Person] = {}
        self.posts: dict[int, int] = {}  # post: author
        self.comments: dict[int, tuple[int, int, str]] = {}  # comment: post, author, text
        self.deleted: set[int] = set()  # posts and comments that may be deleted
        self.follows: dict[tuple[int, int], bool | None] = {}  # (author, viewer)
        self.likes: dict[tuple[int, int], bool | None] = {}  # (post, viewer)
        self.names: dict[str, list[Operation]] = {}
        self.profiles: dict[int, list[Operation]] = {}
        self.photos: list[bytes] = []  # blobs of posts
        self.talks: dict[int, tuple[int, int]] = {}  # conversation: the two people
        self.messages: dict[int, tuple[int, int, str]] = {}  # message: conversation, sender, text
        self.read: dict[tuple[int, int], int] = {}  # (conversation, user): the number of a message
        self.stories: dict[int, int] = {}  # story: author
        self.told: dict[int, int] = {}  # story: when it was sent
        self.ended: set[int] = set()  # stories whose time is over
        self.last_end: dict[int, int] = {}  # partition: when stories were last ended, or NEVER
        self.mentions: dict[int, tuple[int, int, int]] = {}  # comment: post, author, who is mentioned
        self.notified_up_to: dict[int, int] = {}  # user: the newest notification that was read
        self.claims: dict[tuple[int, ...], int] = {}  # claim of a device: the nodes that got it
        self.albums: dict[int, int] = {}  # album: owner
        self.places: dict[tuple[int, int], int] = {}  # (album, medium): the post, or 0 if it is uncertain
        self.trashed: set[int] = set()  # posts and albums that may be in the trash, and so may expire
        self.in_trash: set[int] = set()  # those of them that nobody has tried to restore since
        self.restored: set[int] = set()

    def may_be_deleted(self, id: int) -> bool:
        return id in self.deleted or id in self.trashed


class SocialUser(Protocol):
    """A simulated user, as the traffic of one feature needs it."""

    random: Random
    ledger: Ledger
    client: GeneratorClient

    def write(self, name: str, partition: int, command: msgspec.Struct, me: int = 0) -> Write: ...
