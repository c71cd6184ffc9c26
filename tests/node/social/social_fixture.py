"""The state machine of users and follows over partitions in memory. Tests choose the order in which messages
arrive; each pair of partitions keeps its own order."""

import msgspec

from cluster.partition import commands
from cluster.partition.commands import FEATURE_LEVEL, Deliver, Refused
from cluster.partition.keys import WORK
from node.features.accounts import commands as accounts
from node.features.accounts.commands import SignUp
from node.features.follows.following_index import PACK_AUTHORS_MAX, read
from node.features.state_machine import social_machine
from node.operations.maintenance import check_rows
from node.social import records as tables
from node.social.feature_levels import level_of
from node.social.state_machine import encode
from storage.ids import ID_MAX, partition_of
from tests.partition_fixture import START_MS, Partitions

PARTITIONS = 8
DAY_MS = 24 * 3600 * 1000


def avatar_url(account):
    return f"/media/{account.avatar.webp.hex()}.webp"


class SocialNetwork(Partitions):
    def __init__(self, partitions=PARTITIONS):
        super().__init__(social_machine(), partitions)

    def run(self, home, command, result=None, *, scope=0):
        """Apply a command in the partition of the id `home`, and return its result, decoded as type `result`
        if one is given."""
        return self.run_in(partition_of(home), command, result, scope=scope)

    def run_in(self, partition, command, result=None, *, scope=0):
        if self.level < level_of("command", type(command)):  # as in `Database.do`
            raise Refused("conflict", "all nodes must be upgraded first")
        self.now += 1
        data = self.execute(partition, encode(command), scope=scope)
        return msgspec.msgpack.decode(data, type=result) if result else msgspec.msgpack.decode(data)

    def replay(self, partition, data):
        applied = super().replay(partition, data)
        if self.level < FEATURE_LEVEL:
            self._check_levels(partition, applied)
        return applied

    def _check_levels(self, partition, applied):
        """Check that nodes of older versions can decode what was sent, and the work that waits. Otherwise
        they would stop."""
        machine = self._partitions[partition]._machine
        found = [("message", machine._decode_message(one.delivery.body)) for one in applied.sent]
        found += [("work", machine._decode_work(body)) for _, body in WORK.scan(self.rows, partition)]
        unknown = [one for kind, one in found if level_of(kind, type(one)) > self.level]
        assert not unknown, f"nodes of feature level {self.level} do not know this"

    def sign_up(self, username, partition=None, *, private=False):
        if partition is None:
            partition = sum(username.encode()) % PARTITIONS
        command = SignUp(username, username.title(), "$argon2id$", b"", 0)
        user = self.run_in(partition, command, accounts.SignedUp).user
        if private:
            self.run(user, accounts.UpdateProfile(user, private=True))
            self.settle()
        return user

    # --- delivery of single messages ---------------------------------------------------------------------
    def pending_pairs(self):
        """Return the pairs of partitions with pending messages, oldest first."""
        return list(dict.fromkeys((source, message.destination) for source, message in self._mail))

    def deliver(self, pair, times=1):
        """Deliver the oldest message of a pair, `times` times."""
        at = next(i for i, (source, m) in enumerate(self._mail) if (source, m.destination) == pair)
        source, (destination, delivery) = self._mail[at]
        del self._mail[at]
        for _ in range(times):
            self.apply(destination, Deliver(self.now, 1, bytes(16), (delivery,)))
        self.apply(source, commands.Trim(((destination, delivery.sequence),)))

    def working_partitions(self):
        return [number for number, partition in self._partitions.items() if partition.head.work_rows]

    def continue_work(self, partition):
        self.apply(partition, commands.Continue(self.now, 1, bytes(16)))

    # --- invariants that hold when no messages and work are pending --------------------------------------
    def check_graph(self, users, gone=()):
        rows = self.rows
        assert self.dead_letters() == 0
        for user in users:
            assert not [*check_rows.check_counts(rows, user), *check_rows.check_ends(rows, user)]
            self._check_lists(user)
            self._check_blocks(user)
        for user in gone:
            assert not rows_with(rows, user), f"rows of {user} are left"

    def _check_lists(self, user):
        """Check that lists and packs name the users of the edges, and that blocked users have no edges."""
        rows, t = self.rows, tables
        granted = {k.viewer: e.version for k, e in t.FOLLOWERS.scan(rows, user)}
        requested = {k.viewer: e.version for k, e in t.FOLLOW_REQUESTS.scan(rows, user)}
        copies = {k.author: e for k, e in t.FOLLOWING.scan(rows, user)}
        assert not granted.keys() & requested.keys()
        assert _listed(t.FOLLOWER_LIST, rows, user) == granted
        assert _listed(t.FOLLOW_REQUEST_LIST, rows, user) == requested
        follows_ = {author: e.version for author, e in copies.items() if e.granted}
        assert _listed(t.FOLLOWING_LIST, rows, user) == follows_
        assert sorted(read(rows, user)) == sorted(follows_)
        sizes = [len(pack) // 8 for _, pack in t.FOLLOWING_PACKS.scan(rows, user)]
        assert all(size == PACK_AUTHORS_MAX for size in sizes[:-1])
        assert not any(t.BLOCKS.has(rows, t.BLOCKS.key(author, user)) for author in copies)

    def _check_blocks(self, user):
        rows, t = self.rows, tables
        own = {}
        for key, block in t.BLOCKS.scan(rows, user):
            mirror = t.BLOCKS.get(rows, t.BLOCKS.key(key.other, user))
            assert block.by_user or block.by_other
            assert (mirror.by_user, mirror.by_other) == (block.by_other, block.by_user)
            assert bool(block.version) == block.by_user
            if block.by_user:
                own[key.other] = block.version
        assert _listed(t.BLOCK_LIST, rows, user) == own


def _listed(table, rows, owner):
    entries = [(end.user, key.version) for key, end in table.scan(rows, owner)]
    assert len(entries) == len(dict(entries)), "a list names a user twice"
    return dict(entries)


def rows_with(rows, id_):
    """Return the application's rows whose key or value contains the id. Rows of the partitions themselves are
    excluded."""
    marks = id_.to_bytes(8, "big"), (ID_MAX - id_).to_bytes(8, "big")
    return [
        (key.hex(), value.hex())
        for key, value in rows.scan(b"", b"\xff" * 512)
        if 0x20 <= key[2] < 0x50 and any(mark in key + value for mark in marks)
    ]


def refused(code, run, *arguments, **named):
    """Run something that must be refused with this code, and return the detail of the refusal."""
    try:
        run(*arguments, **named)
    except Refused as refusal:
        assert refusal.code == code, refusal
        return refusal.detail
    raise AssertionError(f"not refused; expected {code}")


__all__ = ["DAY_MS", "PARTITIONS", "START_MS", "SocialNetwork", "avatar_url", "refused"]
