"""Names the faults of the network between running nodes, with their direction and remedy; pure.

The evidence is what each node has found out about its routes (`cluster.peers.route_checks`). A fault that all
routes of a node share is reported once, for that node.
"""

from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

import msgspec

from cluster.peers.addresses import remedy

NAME_LETTERS: Final = 8
CLOSED: Final = "closed"  # the kind of a node to which no other one can connect
CUT: Final = "cut"  # … and of two nodes without a direct link
NETWORK_KINDS: Final = (CLOSED, "confined", "direction", "mtu")  # all except CUT

Pair = tuple[str, str]


class ClusterProblem(msgspec.Struct, frozen=True):
    """Something that is wrong with the cluster. `kind` and `nodes` stay the same while it lasts."""

    kind: str
    nodes: tuple[str, ...]
    text: str  # what was found, and in further sentences what to do


class DialError(NamedTuple):
    """Why new connections to a node fail."""

    address: str
    reason: str


def connection_problems(
    reporting: Collection[str],
    running: Collection[str],
    errors: Mapping[Pair, DialError],
    cut: Mapping[Pair, str],
) -> list[ClusterProblem]:
    """`errors`: by (from, to), between running nodes. `cut`: the pairs without a direct link, each with the
    node through which they communicate, if any."""
    problems = list(_confined(running, errors))
    confined = {problem.nodes[0] for problem in problems}
    if len(confined) == len(running):  # the same firewall everywhere, which probably guards the ports
        problems, confined = [], set()
    problems += _closed([node for node in reporting if node not in confined], errors)
    closed = {problem.nodes[0] for problem in problems if problem.kind == CLOSED}
    explained = {pair for pair in errors if pair[1] in closed or pair[0] in confined}
    for pair, through in cut.items():
        if explained.isdisjoint((pair, pair[::-1])):
            problems.append(ClusterProblem(CUT, pair, _cut(pair, through)))
    for pair, (address, reason) in sorted(errors.items()):
        is_mutual_cut = pair[::-1] in errors and (pair in cut or pair[::-1] in cut)
        if pair not in explained and not is_mutual_cut:
            words = f"{_name(pair[0])} cannot connect to {_name(pair[1])} ({address}): {reason}"
            problems.append(ClusterProblem("direction", pair, f"{words}. {remedy(address)}"))
    return problems


def _closed(reporting: Collection[str], errors: Mapping[Pair, DialError]) -> Iterator[ClusterProblem]:
    for node in sorted({target for _, target in errors}):
        others = sorted(other for other in reporting if other != node)
        if others and all((other, node) in errors for other in others):
            address, reason = errors[others[0], node]
            words = f"{_name(node)} runs, but no other node can connect to it at {address}: {reason}"
            yield ClusterProblem(CLOSED, (node,), f"{words}. Uploads to it fail. {remedy(address)}")


def _confined(running: Collection[str], errors: Mapping[Pair, DialError]) -> Iterator[ClusterProblem]:
    for node in sorted(running):
        others = sorted(other for other in running if other != node)
        if len(others) > 1 and all((node, other) in errors for other in others):
            address, reason = errors[node, others[0]]
            words = f"{_name(node)} cannot connect to any other node ({address}: {reason})"
            advice = "Allow its outgoing connections to their cluster ports, and check its name server"
            yield ClusterProblem("confined", (node,), f"{words}. {advice}")


def _cut(pair: Pair, through: str) -> str:
    effect = "writes at one of them fail where the other leads"
    if through:
        effect = f"they communicate through {_name(through)}"
    first, second = (node[:NAME_LETTERS] for node in pair)
    return f"the link between nodes {first} and {second} is cut, so {effect}. Check the network between them"


def mtu_problems(mtus: Mapping[Pair, int]) -> list[ClusterProblem]:
    """`mtus`: the size above which packets are lost, by (from, to)."""
    left: dict[tuple[str, ...], int] = {}
    for pair, mtu in sorted(mtus.items(), key=lambda entry: -entry[1]):
        left[min(pair), max(pair)] = mtu
    problems = []
    while left:
        node = max(sorted({node for pair in left for node in pair}), key=lambda n: sum(n in p for p in left))
        pairs = [pair for pair in left if node in pair]
        mtu = min(left.pop(pair) for pair in pairs)
        if len(pairs) > 1:
            nodes: tuple[str, ...] = (node,)
            where = f"{_name(node)} and {len(pairs)} other nodes"
        else:
            nodes, where = pairs[0], " and ".join(map(_name, pairs[0]))
        words = (
            f"packets above {mtu} bytes are lost between {where}, so the nodes send small ones; browsers may "
            f"hang. Set the MTU of the network interface to {mtu}, or repair the tunnel or switch on the way"
        )
        problems.append(ClusterProblem("mtu", nodes, words))
    return problems


def _name(node: str) -> str:
    return f"node {node[:NAME_LETTERS]}"
