"""The client behind a reverse proxy: its address, and whether it used TLS.

`X-Forwarded-*` headers count only if the connection comes from one of `http.trusted_proxies`.
"""

from typing import Final

from node.http.problems import answer
from node.http.request import Request, Response
from node.runtime.node import ReadNode
from node.runtime.problems import Problem
from node.runtime.rate_limits import address_key

IGNORED: Final = (
    "; X-Forwarded-* headers were ignored: if this site is behind a reverse proxy, its operator has to list "
    "the proxy in http.trusted_proxies"
)


def client_key(node: ReadNode, request: Request) -> str:
    """Return the client's address as a rate limit key."""
    forwarded_for = request.header("x-forwarded-for")
    return address_key(node.proxies.client(request.peer, forwarded_for) if forwarded_for else request.peer)


def readable_address(request: Request) -> str:
    """Return the client's address for people; of an IPv6 address its network."""
    return request.address.removeprefix("address:")


def is_over_tls(node: ReadNode, request: Request) -> bool:
    """Return whether a trusted proxy says that the client used TLS."""
    proto = request.header("x-forwarded-proto")
    return proto is not None and node.proxies.over_tls(request.peer, proto)


def hint(node: ReadNode, request: Request) -> str:
    """For problems that a missing setting can cause: all clients of an unlisted proxy share one rate limit,
    and their forms seem to come from another site. Empty if no header was ignored."""
    forwarded = request.header("x-forwarded-for") or request.header("x-forwarded-proto")
    return IGNORED if forwarded and not node.proxies.trusts(request.peer) else ""


def answer_problem(node: ReadNode, request: Request, problem: Problem) -> Response:
    """Return the response of the API to a problem, with the hint if a rate limit was exceeded."""
    if problem.code == "rate_limited":
        problem.detail += hint(node, request)
    return answer(problem)
