"""The rules for publishing: accepted terms, forbidden words, and limits for new accounts."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.clock import now_ms
from node.features.checks.site_checks import SiteChecks
from node.runtime.caller import Caller, check_accepted
from node.runtime.node import Node
from node.social import newcomers
from node.social.keys import UserKey
from node.social.newcomers import DAY_MS, Use, UseAllowance
from node.social.published_texts import MarkedText, marked_texts
from node.social.records import USERS
from node.social.space_claims import WithinQuota
from node.social.text_links import Address, find_links
from storage.ids import partition_of

CHECKED: Final = ("texts_not_accepted", "text_not_allowed", "new_account_limit")  # problems of routes


async def check_command(
    caller: Caller, command: msgspec.Struct, checked: msgspec.Struct | None, counts: bool
) -> msgspec.Struct:
    """Implements `Caller.check`."""
    if isinstance(command, WithinQuota):
        return replace(command, command=await check_command(caller, command.command, checked, counts))
    texts, kind = marked_texts(command), getattr(command, "COUNTS_AS", "")
    passed = set() if checked is None else set(marked_texts(checked))
    if checked is not None:
        texts, kind = [text for text in texts if text not in passed], ""
    if review := getattr(checked, "review", None):  # the command may have been built anew
        command = replace(command, review=review)
    if not texts and not kind:
        return command
    check_accepted(caller.node, caller.signed)
    can_wait = hasattr(command, "review")
    if review := await caller.node.get(SiteChecks).texts.check(texts, can_wait=can_wait):
        command = replace(command, review=review)
    if counts:
        await use_allowance(caller, kind, texts, passed)
    return command


def allowed_text(node: Node, text: str) -> str:
    """Return the text, or "" if it has forbidden words. For a detail that must not fail an upload."""
    return node.get(SiteChecks).texts.allowed(text)


async def use_allowance(
    caller: Caller,
    kind: str,
    texts: Iterable[MarkedText] = (),
    passed: Iterable[MarkedText] = (),
    *,
    times: int = 1,
) -> None:
    """Count what the caller is about to do, if the account is new: posts, comments or follows, and the links
    that `texts` add to those in `passed`. An empty `kind` counts only links. Raises Refused
    new_account_limit."""
    node, viewer = caller.node, caller.user
    settings = node.settings.moderation
    new_ms = int(settings.new_account_days * DAY_MS)
    if not new_ms or (caller.retry and caller.retry.is_probe):
        return
    with node.database.read() as rows:
        account = USERS.get(rows, UserKey(viewer))
    if account is not None and not newcomers.is_new(account, now_ms(), new_ms):
        return
    links = (_links(texts) - _links(passed)).total()
    limits = {
        newcomers.POSTS: settings.new_account_posts,
        newcomers.COMMENTS: settings.new_account_comments,
        newcomers.FOLLOWS: settings.new_account_follows,
        newcomers.LINKS: settings.new_account_links,
    }
    counts = {kind: times, newcomers.LINKS: links}
    uses = tuple(Use(name, count, limits[name]) for name, count in counts.items() if name and count)
    if uses:
        command = UseAllowance(viewer, new_ms, uses)
        # A retry does not count again. After some time it must, because the limit may have ended since.
        step = f"UseAllowance {now_ms() // newcomers.HOUR_MS}"
        await node.database.do(partition_of(viewer), command, by=viewer, retry=caller.retry, step=step)


def require_allowance(caller: Caller, posts: int) -> None:
    """Raises Refused new_account_limit if `use_allowance` would for so many posts. Counts nothing."""
    settings = caller.node.settings.moderation
    new_ms, uses = (
        int(settings.new_account_days * DAY_MS),
        (Use(newcomers.POSTS, posts, settings.new_account_posts),),
    )
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(caller.user))
        if account is not None and newcomers.is_new(account, now_ms(), new_ms):
            newcomers.allowance_after(rows, UseAllowance(caller.user, new_ms, uses), now_ms())


def has_links(text: str) -> bool:
    return any(isinstance(link, Address) for link in find_links(text))


def _links(texts: Iterable[MarkedText]) -> Counter[str]:
    links = (link for _, mark, text in texts if mark.counts_links for link in find_links(text))
    return Counter(link.href for link in links if isinstance(link, Address))
