"""What users change about their own profile."""

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from node.features.accounts.commands import AVATAR_KEPT, UpdateProfile
from node.features.accounts.held_text_rows import HELD_PROFILES, HeldProfileKey
from node.features.accounts.indexing_commands import SetIndexing, wants_indexing
from node.features.checks.edit_locks import require_unlocked
from node.features.checks.publishing import screen_text, use_allowance
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.social import validation


class BeforeOpening(NamedTuple):
    """The service with which a later feature can refuse that an account becomes public."""

    check: Callable[[Caller], Awaitable[None]]


async def update_profile(
    caller: Caller,
    *,
    display_name: str | None = None,
    bio: str | None = None,
    avatar: int = AVATAR_KEPT,
    private: bool | None = None,
) -> None:
    """Change the given parts of the profile. `avatar` is a medium, AVATAR_KEPT or AVATAR_NONE. Raises Problem
    text_not_allowed, edit_locked, and Refused.

    When this returns, photos of an account that was made private are hidden, and a new avatar is visible.
    """
    bio = None if bio is None else validation.plain_lines(bio)
    review = screen_text(caller.node, display_name, bio)
    if review is not None and await _replaces_held_text(caller, display_name, bio):
        await require_unlocked(caller, (caller.user,))
    await use_allowance(caller, "", (bio,))
    if private is False:
        await caller.node.get(BeforeOpening).check(caller)
    command = UpdateProfile(caller.user, display_name, bio, avatar, private, review)
    waits = private is not None or avatar != AVATAR_KEPT
    await caller.do(caller.home, command, retry=None, delivered_to=ALL_DESTINATIONS if waits else None)
    await caller.node.database.require_visible(caller.home)


async def _replaces_held_text(caller: Caller, *texts: str | None) -> bool:
    """Return whether a text that a moderator must read would replace one that waits for a moderator."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        held = HELD_PROFILES.get(rows, HeldProfileKey(caller.user))
    return (
        held is not None and screen_text(caller.node, *{*texts} - {held.display_name, held.bio}) is not None
    )


async def choose_indexing(caller: Caller, *, is_allowed: bool) -> None:
    """Allow or refuse search engines. Nothing is sent for the present choice, so forms work during an
    upgrade."""
    database = caller.node.database
    await database.require_current(caller.home)
    with database.read() as rows:
        if wants_indexing(rows, caller.user) == is_allowed:
            return
    await caller.do(caller.home, SetIndexing(caller.user, is_allowed), grows=False)
    await database.require_visible(caller.home)
