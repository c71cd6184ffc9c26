"""Replays recorded commands into an empty store and compares all rows."""

from node.features.accounts.commands import SetRole, Suspend, UpdateProfile
from node.features.accounts.session_commands import (
    EndSession,
    Opened,
    OpenSession,
    RefreshSession,
    ResetPassword,
)
from node.features.blocks.commands import BlockUser, UnblockUser
from node.features.deletion.commands import DeleteAccount
from node.features.follows.commands import Accept, Follow, Reject, RemoveFollower, Unfollow
from tests.node.social.social_fixture import PARTITIONS, SocialNetwork


def live(network):
    anna, ben, carl = (network.sign_up(name, private=name == "carl") for name in ("anna", "ben", "carl"))
    network.run(anna, ResetPassword(anna, "$new"), scope=anna)
    changed_ms = network.now
    opened = network.run(anna, OpenSession(anna, changed_ms, b"1" * 32, changed_ms + 10**9), Opened)
    network.run(anna, RefreshSession(anna, opened.session, b"1" * 32, b"2" * 32, changed_ms + 10**9))
    for _ in range(2):
        network.run(anna, RefreshSession(anna, opened.session, b"2" * 32, b"3" * 32, changed_ms + 10**9))
    for author, viewer in ((anna, ben), (ben, anna), (carl, anna), (carl, ben), (anna, carl)):
        network.run(author, Follow(author, viewer), scope=viewer)
    network.run(carl, Accept(carl, anna))
    network.run(carl, Reject(carl, ben))
    network.settle()
    network.run(anna, BlockUser(anna, ben))
    network.run(ben, BlockUser(ben, anna))
    network.run(anna, UnblockUser(anna, ben))
    network.run(carl, UpdateProfile(carl, private=False, bio="open", display_name="C"))
    network.run(carl, Unfollow(carl, anna))
    network.run(anna, RemoveFollower(anna, carl))
    network.run(ben, SetRole(ben, "admin"))
    network.run(ben, Suspend(ben))
    network.run(anna, EndSession(anna, opened.session))
    network.run(anna, DeleteAccount(anna), scope=anna)
    network.settle()


def test_a_replay_gives_equal_digests():
    network, again = SocialNetwork(), SocialNetwork()
    live(network)
    for partition, command in network.log:
        again.replay(partition, command)
    digests = [network.digest(partition) for partition in range(PARTITIONS)]
    assert digests == [again.digest(partition) for partition in range(PARTITIONS)]
    assert len(set(digests)) > 1
    assert dict(network.rows.scan(b"", b"\xff" * 512)) == dict(again.rows.scan(b"", b"\xff" * 512))
