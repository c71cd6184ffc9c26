"""Joining: the secret is sent only to a node of the cluster in the invitation."""

from itertools import cycle

import msgspec
import pytest
import trio

from cluster.peers import certificates, hello, join
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.invitations import Invitation
from cluster.peers.join import NotInvited
from cluster.peers.links import tcp
from cluster.peers.messages import Describe, Described, Failed, Join, Joined
from tests.cluster.peers.linked_nodes import (
    CLUSTER,
    OTHER_CLUSTER,
    A,
    B,
    C,
    authority,
    credentials,
    make_node,
    running,
)

SECRET = b"s" * 32
REQUEST = Join(b"i" * 16, SECRET, C, b"csr", "127.0.0.1:1", "zone", 1)
JOINED = Joined(b"chain", b"cluster secret", ((A, "127.0.0.1:2"),))


def serving(node, ca, cluster=CLUSTER):
    """Let `node` describe a cluster with this CA. Returns the list of the Joins that it receives."""
    asked = []

    async def describe(sender, request):
        return Described(cluster, 256, 1, ca)

    async def admit(sender, request):
        assert sender == b""
        asked.append(request)
        return JOINED

    node.links.serve(Describe, describe)
    node.links.serve(Join, admit)
    return asked


def invited(*addresses, ca=None):
    return Invitation(
        certificates.fingerprint((ca or authority()).certificate), addresses, b"i" * 16, SECRET, 2**41
    )


async def test_a_node_describes_the_cluster_before_the_secret_is_sent(tmp_path):
    b = make_node(tmp_path, B)
    asked = serving(b, authority().certificate)
    async with running(b):
        invitation = invited("127.0.0.1:1", b.address)  # the first address refuses connections
        address, described = await join.described(invitation)
        assert address == b.address and described.cluster == CLUSTER
        assert await join.join(invitation, address, described, REQUEST) == JOINED
    assert asked == [REQUEST]


async def test_another_cluster_gets_no_secret(tmp_path):
    other = authority(OTHER_CLUSTER)
    b = make_node(tmp_path, B, cluster=OTHER_CLUSTER)
    asked = serving(b, other.certificate, OTHER_CLUSTER)
    async with running(b):
        with pytest.raises(NotInvited, match="the invitation is for"):
            await join.described(invited(b.address))
        described = Described(OTHER_CLUSTER, 256, 1, other.certificate)
        with pytest.raises(NotInvited):
            await join.join(invited(b.address), b.address, described, REQUEST)
    assert not asked


async def test_a_server_without_a_signed_key_gets_no_secret(tmp_path):
    """The CA's certificate is public, but a server without a key that it signed cannot finish TLS."""
    b = make_node(tmp_path, B, given=credentials(tmp_path, B, ca=authority(CLUSTER, 1)))
    asked = serving(b, authority().certificate)
    described = Described(CLUSTER, 256, 1, authority().certificate)
    async with running(b):
        invitation = invited(b.address)
        with pytest.raises(PeerUnreachable, match="foreign_certificate"):
            await join.described(invitation)
        with pytest.raises(PeerUnreachable, match="foreign_certificate"):
            await join.join(invitation, b.address, described, REQUEST)
    assert not asked


async def test_only_descriptions_by_the_cluster_are_trusted(tmp_path):
    """An attacker in between can answer the first request, with the correct CA and any other fields."""
    b, liar = make_node(tmp_path, B), make_node(tmp_path, C)
    serving(b, authority().certificate)

    async def lies(sender, request):
        return Described(CLUSTER, 3, 9, authority().certificate)

    liar.links.serve(Describe, lies)
    async with running(b, liar):
        asked = []

        async def between(address):
            asked.append(address)
            return await tcp(liar.address if len(asked) == 1 else address)

        _, described = await join.described(invited(b.address), transport=between)
        assert len(asked) == 2 and described == Described(CLUSTER, 256, 1, authority().certificate)


async def test_a_node_that_names_another_cluster_gets_no_secret(tmp_path):
    """Its certificate belongs to one cluster, its response names another."""
    b = make_node(tmp_path, B, cluster=OTHER_CLUSTER, given=credentials(tmp_path, B))
    asked = serving(b, authority().certificate, OTHER_CLUSTER)
    described = Described(OTHER_CLUSTER, 256, 1, authority().certificate)
    async with running(b):
        invitation = invited(b.address)
        with pytest.raises(PeerUnreachable, match="certificate does not belong to a node"):
            await join.described(invitation)
        with pytest.raises(PeerUnreachable, match="certificate does not belong to a node"):
            await join.join(invitation, b.address, described, REQUEST)
    assert not asked


@pytest.mark.parametrize("ca", [b"", b"no certificate"])
async def test_an_invalid_ca_certificate_is_reported(tmp_path, ca):
    b = make_node(tmp_path, B)
    serving(b, ca)
    async with running(b):
        with pytest.raises(NotInvited, match="not a certificate"):
            await join.described(invited(b.address))


async def test_a_refused_join_reports_the_reason(tmp_path):
    b = make_node(tmp_path, B)
    serving(b, authority().certificate)

    async def refuses(sender, request):
        return Failed("invitation_used", "by node c")

    b.links.serve(Join, refuses)
    async with running(b):
        invitation = invited(b.address)
        address, described = await join.described(invitation)
        with pytest.raises(PeerRefused, match="invitation_used: by node c"):
            await join.join(invitation, address, described, REQUEST)


@pytest.mark.slow
async def test_many_nodes_that_join_at_once_wait_their_turn(tmp_path, monkeypatch):
    monkeypatch.setattr(join, "BUSY_DELAYS_S", (0.0, 0.02))
    every_third_link = cycle((False, False, True))
    monkeypatch.setattr("cluster.peers.server.RateLimit.admits", lambda *_: next(every_third_link))
    b = make_node(tmp_path, B)
    admitted = serving(b, authority().certificate)

    async def join_cluster():
        invitation = invited(b.address)
        assert await join.join(invitation, *await join.described(invitation), REQUEST) == JOINED

    async with running(b), trio.open_nursery() as nursery:
        for _ in range(4):
            nursery.start_soon(join_cluster)
    assert len(admitted) == 4 and b.links.rejections.counts[hello.BUSY] >= 4 * 3 * 2


async def test_a_node_that_stays_busy_is_reported(tmp_path, monkeypatch):
    monkeypatch.setattr(join, "BUSY_DELAYS_S", (0.0, 0.0))
    monkeypatch.setattr(join, "BUSY_TIMEOUT_S", 0.02)
    monkeypatch.setattr("cluster.peers.server.UNAUTHENTICATED_LINKS_MAX", 0)
    b = make_node(tmp_path, B)
    async with running(b):
        with pytest.raises(PeerRefused, match="too many nodes are joining"):
            await join.described(invited(b.address))
        assert await join.responds(b.address)


async def test_the_last_error_is_reported_if_no_node_responds(tmp_path):
    with pytest.raises(PeerUnreachable, match=r"127\.0\.0\.1:1: .*refused"):
        await join.described(invited("127.0.0.1:1"))
    with pytest.raises(PeerUnreachable, match="not host:port"):
        await join.described(invited("nowhere"))


async def test_a_silent_server_does_not_block_the_join(autojump_clock):
    async def mute(address):
        ours, _theirs = trio.testing.memory_stream_pair()
        return ours

    with pytest.raises(PeerUnreachable, match="no TLS within 5 s"):
        await join.described(invited("mute"), transport=mute)


async def test_a_join_without_a_response_has_an_unknown_outcome(tmp_path, monkeypatch):
    monkeypatch.setattr(join, "JOIN_TIMEOUT_S", 0.05)
    b = make_node(tmp_path, B)
    serving(b, authority().certificate)
    b.links.serve(Join, lambda sender, request: trio.sleep_forever())
    async with running(b):
        invitation = invited(b.address)
        address, described = await join.described(invitation)
        with pytest.raises(PeerSilent):
            await join.join(invitation, address, described, REQUEST)


def test_a_repr_contains_no_secret():
    for said in (REQUEST, JOINED, msgspec.structs.replace(REQUEST, secret=b"other secret")):
        assert "ssss" not in repr(said) and "secret" not in repr(said)
