"""Makes the `Caller` of a request."""

from functools import partial

from node.http.consistency import send_token
from node.http.forwarded import readable_address
from node.http.request import Request
from node.runtime.caller import Caller
from node.runtime.database import Retry
from node.runtime.node import Node


def caller_of(node: Node, request: Request, retry: Retry | None = None) -> Caller:
    """Return the sender of the request. The response will name the caller's writes."""
    return Caller(
        node, request.signed, is_operator=request.is_operator, retry=retry, address=readable_address(request),
        address_key=request.address, note=request.note, on_write=partial(send_token, request),
        on_limit=lambda verdict: request.answer_headers.update(verdict.headers()),
    )  # fmt: skip
