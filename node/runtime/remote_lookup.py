"""What features need of other servers. The federation feature, which comes after them, provides it."""

from abc import ABC, abstractmethod
from io import FileIO
from typing import Final, NamedTuple

import trio

from cluster.replication.waiters import Postponed
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.problems import Problem
from node.runtime.site_settings import OFF
from node.social.keys import UserKey
from node.social.photo_sizes import RemoteName
from node.social.records import USERS
from node.social.text_links import Mention, find_links
from node.social.visibility import find_post, has_chosen_federation, is_remote, stays_here
from storage.ids import partition_of
from storage.rows import Reader

MENTIONS_RESOLVED_MAX: Final = 10  # of one text
MENTIONS_TIMEOUT_S: Final = 5.0  # then the text is stored without the others
OPT_IN: Final = (
    "other servers do not know your account: opt in at /settings/federation, "
    "or set federates with PATCH /v1/users/me/federation"
)
STAYS_HERE: Final = "your account is for members only, so it cannot reach other servers"

log = get_logger("federation")


class Origin(NamedTuple):
    id: str  # on its server
    page: str  # for people


class RemoteOrigins(ABC):
    """Reader processes have it too. The methods return None for what is local."""

    @abstractmethod
    def of_user(self, rows: Reader, user: int) -> Origin | None: ...

    @abstractmethod
    def of_item(self, rows: Reader, item: int) -> Origin | None:
        """Return the origin of a post, comment or message."""

    @abstractmethod
    def successor(self, rows: Reader, user: int) -> str:
        """Return the address of the account to which a local or remote one has moved, or ""."""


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


async def resolve_mentions(caller: Caller, text: str | None) -> None:
    """Fetch the unknown accounts of other servers that a new text mentions."""
    if not text or text.count("@") + text.count("\uff20") < 2:
        return
    names = (link.name for link in find_links(text) if isinstance(link, Mention))
    handles = [*{name.lower(): name for name in names if "@" in name}.values()][:MENTIONS_RESOLVED_MAX]

    async def resolve(handle: str) -> None:
        try:
            await caller.node.get(RemoteLookup).resolve(caller, handle)
        except (Problem, Postponed) as error:
            log.info("mention_not_resolved", reason=str(error))

    with trio.move_on_after(MENTIONS_TIMEOUT_S):
        async with trio.open_nursery() as nursery:
            for handle in handles:
                nursery.start_soon(resolve, handle)


def require_opt_in(caller: Caller, *, user: int = 0, post: int = 0) -> None:
    """Raise Problem `conflict` if the user, or the post's author, is on another server, which would never
    learn what the caller does."""
    node, site = caller.node, caller.node.site.view()
    if site.federation == OFF or partition_of(user or post) >= node.partitions:
        return
    with node.database.read() as rows:
        own = USERS.get(rows, UserKey(caller.user))
        if own is None or is_remote(own):
            return
        if has_chosen_federation(own, site.federation_since_ms) and not stays_here(own):
            return
        shown = find_post(rows, post, caller.user) if post else None
        other = USERS.get(rows, UserKey(shown.author if shown else user))
    if other is not None and other.state == "active" and is_remote(other):
        raise Problem("conflict", STAYS_HERE if stays_here(own) else OPT_IN)
