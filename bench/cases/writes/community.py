"""A full site, the members who visit it or write, and their requests."""

import random
import shutil
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from bench.cases.visits import kept_data, kept_site
from bench.cases.visits.visitors import HOME, Page, Visit, Visitors
from bench.clients.load import request
from bench.content import api_content
from bench.content.api_content import CLIENTS, PHOTO_BYTES, PHOTO_SIZE, User, call
from bench.content.pictures import BOUNDARY, multipart, photograph_of, unlike
from bench.servers import cli_node, single_node

MIX: Final = {"like": 70, "comment": 12, "message": 10, "follow": 6, "post": 2}  # in percent
MIXED: Final = "mixed write"
VISIT: Final = "first home page"
VISIT_OR_WRITE: Final = "visit or write"  # half of each, by all members
FLAGS: Final = (*kept_site.FLAGS, "moderation.new_account_days=0")
TEXT: Final = msgspec.json.encode({"text": "What a light on the water this morning."})


class Member(NamedTuple):
    user: User
    post: str
    friend: str  # the two follow each other
    conversation: str  # with the friend; both are empty for the members of a data set


class Community(NamedTuple):
    data: Path  # a data directory, on copies of which nodes run
    members: list[Member]  # who were added
    others: list[Member]  # of the data set
    visits: list[Visit]  # one by each of the others


def create(
    tree: Path, data_set: Path, data: Path, writers: int, pages: Sequence[Page] = (HOME,)
) -> Community:
    """Copy a data set of `kept_data` to `data`, and add members with a node of the version in `tree`."""
    shutil.copytree(data_set / "node", data)
    manifest = kept_data.manifest_of(data_set)
    visitors, newest = (
        Visitors(manifest, api_content.SEED),
        {post.author: post.post for post in manifest.posts},
    )
    with cli_node.running(tree, data, flags=FLAGS) as node:
        members = _create_members(node.port, writers)
        kept_site.wait_until_ready([node])
        each = len(manifest.members) // len(pages)
        visits = [visit for page in pages for visit in visitors.visits(node, page, each)]
    random.Random(api_content.SEED).shuffle(visits)
    others = [
        Member(User(str(member.user), token), str(newest[member.user]), friend="", conversation="")
        for member, token in zip(manifest.members, single_node.tokens(data, manifest.members), strict=True)
    ]
    return Community(data, members, others, visits)


def _create_members(port: int, count: int) -> list[Member]:
    """Create an even number of users, each with a post and a friend."""
    photo = photograph_of(PHOTO_BYTES, PHOTO_SIZE)

    def follow(user: User, friend: User) -> None:
        call(port, "POST", f"/v1/users/{friend.id}/follow", user.token)

    def member(user: User, friend: User) -> Member:
        post = api_content.post_photo(port, user, photo, "The harbour")
        body = msgspec.json.encode({"user_ids": [friend.id]})
        return Member(
            user, post["id"], friend.id, call(port, "POST", "/v1/conversations", user.token, body)["id"]
        )

    with ThreadPoolExecutor(CLIENTS) as pool:
        users = list(pool.map(lambda number: api_content.sign_up(port, number), range(count)))
        friends = [users[number ^ 1] for number in range(count)]
        list(pool.map(follow, users, friends))
        return list(pool.map(member, users, friends))


class Writes:
    """Makes requests of random `members`, each of whom stays with one of the `nodes`."""

    def __init__(self, members: Sequence[Member]) -> None:
        self.members = members
        self.nodes = 1
        self._chance = random.Random(api_content.SEED)
        self._photo = photograph_of(PHOTO_BYTES, PHOTO_SIZE)
        self._given: set[tuple[str, str]] = set()  # the user and the path of each like and follow

    def request(self, kind: str, node: int) -> bytes:
        """`kind` is MIXED, or one of MIX."""
        if kind == MIXED:
            (kind,) = self._chance.choices(list(MIX), list(MIX.values()))
        member = self.members[self._chance.randrange(node, len(self.members), self.nodes)]
        if kind == "message" and not member.conversation:
            kind = "comment"
        while (other := self._chance.choice(self.members)).user.id in (member.user.id, member.friend):
            pass
        headers = [("authorization", f"Bearer {member.user.token}")]
        if kind == "post":
            headers.append(("content-type", f"multipart/form-data; boundary={BOUNDARY}"))
            return request("POST", "/v1/photos", headers, multipart(unlike(self._photo), "The harbour"))
        path = {
            "like": f"/v1/posts/{other.post}/like",
            "follow": f"/v1/users/{other.user.id}/follow",
            "comment": f"/v1/posts/{other.post}/comments",
            "message": f"/v1/conversations/{member.conversation}/messages",
        }[kind]
        if kind in ("comment", "message"):
            return request("POST", path, [*headers, ("content-type", "application/json")], TEXT)
        self._given ^= {(member.user.id, path)}  # a repetition would write nothing, so it is taken back
        return request("POST" if (member.user.id, path) in self._given else "DELETE", path, headers)
