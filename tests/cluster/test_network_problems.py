"""The status names faults of the network with their direction and remedy."""

from cluster.network_problems import DialError
from cluster.status import NodeReport
from tests.cluster.test_status import ADDRESSES, GROUPS, A, B, C, seen

DROPPED = "no connection within 3 s"


def report(node, *, fails=(), lost=(), level=13, **fields):
    """`fails`: new connections to these nodes; `lost`: the links to these."""
    errors = {other: DialError(ADDRESSES[other], DROPPED) for other in (*fails, *lost) if level >= 13}
    reaches = tuple(other for other in ADDRESSES if other not in (node, *lost))
    return NodeReport(node, level=level, dial_errors=errors, reaches=reaches, **fields)


def kinds(status):
    return [(problem.kind, *problem.nodes) for problem in status.problems]


def test_a_firewall_for_new_connections_is_one_problem():
    status = seen(report(A, fails=[C], leads=GROUPS), report(B, fails=[C]), report(C))
    assert not status.healthy and status.writes == "taken" and kinds(status) == [("closed", C)]
    assert status.words == (
        f"node cccccccc runs, but no other node can connect to it at 10.0.0.3:8002: {DROPPED}. Uploads to it "
        "fail. Open TCP port 8002 in every firewall on the way, and check cluster.host and cluster.advertise",
    )


def test_a_member_with_a_closed_port_accepts_no_writes():
    for level in (12, 13):
        others = report(B, lost=[A], level=level, leads=GROUPS), report(C, lost=[A], level=level)
        status = seen(report(A, leads=(0,)), *others)  # it does not know that it was replaced
        assert status.writes == "stopped" and kinds(status) == [("closed", A)]


def test_the_others_do_not_advise_to_start_a_node_that_calls_them():
    status = seen(report(A, lost=[C], leads=GROUPS, callers=(B, C)), report(B, lost=[C]))
    assert kinds(status) == [("closed", C)] and status.writes == "taken"
    status = seen(report(A, lost=[C], leads=GROUPS, callers=(B,)), report(B, lost=[C]))
    assert kinds(status) == [("unreachable", C)]


def test_other_directions_are_named():
    status = seen(report(A, leads=GROUPS), report(B), report(C, fails=[A, B]))
    assert kinds(status) == [("confined", C)] and "Allow its outgoing connections" in status.words[0]
    status = seen(report(A, leads=GROUPS), report(B, fails=[C]), report(C))
    assert status.words[0].startswith("node bbbbbbbb cannot connect to node cccccccc (10.0.0.3:8002)")
    status = seen(report(A, leads=GROUPS), report(B, lost=[C]), report(C, lost=[B]))
    assert kinds(status) == [("cut", B, C)]


def test_lost_packets_are_blamed_on_the_node_that_all_routes_share():
    status = seen(report(A, leads=GROUPS, mtus={C: 1420}), report(B), report(C, mtus={A: 1420, B: 1420}))
    assert kinds(status) == [("mtu", C)]
    assert "Set the MTU of the network interface to 1420" in status.words[0]
    assert kinds(seen(report(A, leads=GROUPS, mtus={C: 1420}), report(B), report(C))) == [("mtu", A, C)]


def test_a_node_that_cannot_dial_out_does_not_blame_the_others():
    status = seen(report(A, lost=[B, C], callers=(B, C)))
    assert ("confined", A) in kinds(status) and "closed" not in dict(kind[:2] for kind in kinds(status)[1:])
    assert "cluster recover" not in status.words[0], "the others run"
