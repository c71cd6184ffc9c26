"""What features need of other servers. The federation feature, which comes after them, provides it."""

from abc import ABC, abstractmethod
from io import FileIO
from typing import NamedTuple

from node.runtime.caller import Caller
from node.social.photo_sizes import RemoteName


class Resolved(NamedTuple):
    """At most one of the ids is not 0. The caller checks who may see it."""

    user: int = 0
    post: int = 0
    comment: int = 0


class RemoteLookup(ABC):
    """Its methods do nothing while federation is off."""

    @abstractmethod
    async def resolve(self, caller: Caller, text: str) -> Resolved:
        """Return what `name@host`, `@name@host` or a URL names, and fetch it if it is not known. Only members
        cause fetches. Raises Problem rate_limited."""

    @abstractmethod
    async def open_file(self, name: RemoteName) -> FileIO:
        """Return a file of a remote medium, which is fetched if it is not cached. The caller checks who may
        see it. Raises Problem not_found, unavailable."""

    @abstractmethod
    async def fill(self, caller: Caller, *, user: int = 0, post: int = 0) -> None:
        """Fetch the posts of a remote account, or the replies to a remote post, unless that was done lately.
        Waits a moment for them; the rest arrives in the background."""

    @abstractmethod
    async def keep(self, caller: Caller, post: int) -> None:
        """Keep a post from expiring, if it is a remote one."""
