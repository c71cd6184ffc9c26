"""Tagging people, and their decisions. Each action returns when its result can be read, and raises
Refused."""

from collections.abc import Sequence

from node.features.people_tags.commands import DecideTag, SetTagApproval, TagPeople
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social.mentions import PersonTag
from node.social.visibility import account_access, require_local
from storage.ids import partition_of


async def tag_people(caller: Caller, post: int, tags: Sequence[PersonTag]) -> None:
    """Replace the tags of the caller's post, which may be a draft or unfinished."""
    caller.require_accepted_texts()
    database = caller.node.database
    for user in {tag.user for tag in tags}:
        if not _is_visible(caller, user):
            await database.require_current(partition_of(user))
            if not _is_visible(caller, user):
                raise Problem("invalid_field", f"user_id: there is no user {user}")
    with database.read() as rows:
        require_local(rows, {tag.user for tag in tags}, "tagged")
    command = TagPeople(caller.user, post, tuple(tags))
    await caller.do(partition_of(post), command, grows=bool(tags), delivered_to=ALL_DESTINATIONS)
    await database.require_visible(partition_of(post))


async def decide_tag(caller: Caller, post: int, *, is_shown: bool) -> None:
    if is_shown:
        caller.require_accepted_texts()
    await caller.do(caller.home, DecideTag(caller.user, post, is_shown), grows=False)
    await caller.node.database.visible(caller.home)


async def require_approval(caller: Caller, *, is_required: bool) -> None:
    await caller.do(caller.home, SetTagApproval(caller.user, is_required))
    await caller.node.database.visible(caller.home)


def _is_visible(caller: Caller, user: int) -> bool:
    with caller.node.database.read() as rows:
        return account_access(rows, user, caller.user).account
