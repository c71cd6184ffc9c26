"""Tagging people, and their decisions. Each action returns when its result can be read, and raises
Refused."""

from collections.abc import Sequence

from node.features.album_access.actions import album_viewers
from node.features.people_tags.commands import (
    ApproveTags,
    DecideTag,
    SetTagApproval,
    TagPeople,
    media_with,
    needs_approval,
)
from node.features.people_tags.reads import tagged_media
from node.features.people_tags.rows import REMOVED, TAGGED, TaggedKey
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.problems import Problem
from node.social.feature_levels import Level
from node.social.mentions import PEOPLE_TAGS, PeopleTags, PeopleTagsKey, PersonTag
from node.social.visibility import account_access, require_local, require_own_post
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
    if database.level < Level.VERSION_1_1 and await _needs_new_approval(caller, post, tags):
        database.require_level(Level.VERSION_1_1)
    command = TagPeople(
        caller.user, post, tuple(tags), await album_viewers(caller, post, {tag.user for tag in tags})
    )
    await caller.do(partition_of(post), command, grows=bool(tags), delivered_to=ALL_DESTINATIONS)
    await database.require_visible(partition_of(post))


async def _needs_new_approval(caller: Caller, post: int, tags: Sequence[PersonTag]) -> bool:
    """Return whether somebody who approves tags, and knows of the post, would be tagged in another photo."""
    database = caller.node.database
    for partition in {caller.home, *(partition_of(tag.user) for tag in tags)}:
        await database.require_current(partition)
    with database.read() as rows:
        require_own_post(rows, post, caller.user)
        before = PEOPLE_TAGS.get(rows, PeopleTagsKey(post)) or PeopleTags((), ())
        return any(
            tag.user in before.told
            and tag.media not in media_with(before.tags, tag.user)
            and TAGGED.get(rows, TaggedKey(tag.user, post)) != REMOVED
            and needs_approval(rows, tag.user, caller.user)
            for tag in tags
        )


async def decide_tag(caller: Caller, post: int, *, is_shown: bool, seen: Sequence[int] = ()) -> None:
    """Approve or remove the caller's tags. An approval covers the photos that have the tag now; with `seen`,
    only those among these media."""
    database = caller.node.database
    command: DecideTag | ApproveTags = DecideTag(caller.user, post, is_shown)
    if is_shown:
        caller.require_accepted_texts()
    if is_shown and database.level >= Level.VERSION_1_1 and partition_of(post) < caller.node.partitions:
        await database.require_current(partition_of(post))
        with database.read() as rows:
            media = [medium for medium in tagged_media(rows, post, caller.user) if not seen or medium in seen]
        command = ApproveTags(caller.user, post, tuple(media))
    await caller.do(caller.home, command, grows=False)
    await caller.node.database.visible(caller.home)


async def require_approval(caller: Caller, *, is_required: bool) -> None:
    await caller.do(caller.home, SetTagApproval(caller.user, is_required))
    await caller.node.database.visible(caller.home)


def _is_visible(caller: Caller, user: int) -> bool:
    with caller.node.database.read() as rows:
        return account_access(rows, user, caller.user).account
