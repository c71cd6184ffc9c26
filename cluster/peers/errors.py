"""The errors of a request to another node; pure, so that cores can depend on them."""

from cluster.peers.messages import Failed


class PeerUnreachable(Exception):
    """The request was not sent, so it certainly had no effect on the peer."""


class PeerSilent(Exception):
    """The request was sent, but there was no response in time, or the link broke. It may have taken
    effect."""


class PeerRefused(Exception):
    """The peer responded with `Failed`. `leader`: the node that can handle the request; empty if unknown.
    Handlers raise this exception to refuse a request."""

    def __init__(self, code: str, detail: str, leader: bytes = b"") -> None:
        super().__init__(f"{code}: {detail}" if detail else code)
        self.code = code
        self.detail = detail
        self.leader = leader

    @classmethod
    def of(cls, failed: Failed) -> PeerRefused:
        return cls(failed.code, failed.detail, failed.leader)
