"""Checks of texts before they are published, and limits for new accounts."""

from collections.abc import Iterable
from typing import Final

from cluster.clock import now_ms
from node.features.checks.site_checks import SiteChecks
from node.features.checks.texts import ForbiddenText
from node.runtime.caller import Caller
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.social import newcomers
from node.social.findings import Review
from node.social.keys import UserKey
from node.social.newcomers import DAY_MS, Use, UseAllowance
from node.social.records import USERS
from node.social.text_links import Address, find_links
from storage.ids import partition_of

CHECKED: Final = ("text_not_allowed", "new_account_limit")


def screen_text(node: Node, *texts: str | None) -> Review | None:
    """Return why a moderator must read these texts before others do; None if they may be published. Raises
    Problem text_not_allowed."""
    try:
        return node.get(SiteChecks).texts.check(filter(None, texts))
    except ForbiddenText as error:
        raise Problem("text_not_allowed", str(error)) from None


async def before_publishing(caller: Caller, kind: str, *texts: str | None) -> Review | None:
    """Apply all rules for publishing a post, comment or other text, and return what `screen_text` returns.
    `kind` is that of `use_allowance`. Raises Problem and Refused."""
    caller.require_accepted_texts()
    review = screen_text(caller.node, *texts)
    await use_allowance(caller, kind, texts)
    return review


async def use_allowance(caller: Caller, kind: str, texts: Iterable[str | None] = ()) -> None:
    """Count what the caller is about to do, if the account is new: one post, comment or follow, and the links
    in its texts. An empty `kind` counts only the links. Raises Refused new_account_limit."""
    node, viewer = caller.node, caller.user
    settings = node.settings.moderation
    new_ms = int(settings.new_account_days * DAY_MS)
    if not new_ms:
        return
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(viewer))
    if account is not None and not newcomers.is_new(account, now_ms(), new_ms):
        return
    links = sum(isinstance(link, Address) for text in texts if text for link in find_links(text))
    limits = {
        newcomers.POSTS: settings.new_account_posts,
        newcomers.COMMENTS: settings.new_account_comments,
        newcomers.FOLLOWS: settings.new_account_follows,
        newcomers.LINKS: settings.new_account_links,
    }
    counts = {kind: 1, newcomers.LINKS: links}
    uses = tuple(Use(name, count, limits[name]) for name, count in counts.items() if name and count)
    if uses:
        command = UseAllowance(viewer, new_ms, uses)
        # A retry does not count again. After some time it must, because the limit may have ended since.
        step = f"UseAllowance {now_ms() // newcomers.HOUR_MS}"
        await node.database.do(partition_of(viewer), command, by=viewer, retry=caller.retry, step=step)
