"""Brings back what an archive has besides posts: the settings of the account, albums, highlights and pins.

No setting shows anything that exists to more people. Everything can be repeated. The actions raise Problem
and Refused.
"""

from collections.abc import Awaitable, Callable, Iterable
from typing import Final, get_args

import msgspec

from cluster.partition.commands import Refused
from node.features.accounts.actions import (
    choose_embedding,
    choose_indexing,
    choose_members_only,
    update_profile,
)
from node.features.accounts.mention_reads import names_in
from node.features.album_access.consent_rows import reach_of
from node.features.album_access.reads import Listed
from node.features.album_access.rows import (
    TRASHED_ALBUMS,
    Album,
    AlbumPhotoMore,
    TrashedAlbumKey,
    album_date,
    stored_order,
)
from node.features.album_access.tree_rows import has_children, trashed_below
from node.features.albums import actions as albums
from node.features.albums.commands import AlbumChoices
from node.features.albums.reads import own_albums
from node.features.blocks.actions import block
from node.features.discovery.actions import choose_feed_order, follow_tag
from node.features.follows.actions import mute
from node.features.imports.formats.planned import (
    REFUSED_HASHTAG,
    UNKNOWN_BLOCKED,
    UNKNOWN_MUTED,
    CollectedPost,
    PlannedCollection,
    PlannedSettings,
    SkippedItem,
)
from node.features.imports.restore_commands import ExpectForeignText, ImportHighlight, KeepFromServers
from node.features.library.album_actions import choose_posts, plan_adding
from node.features.library.plans import Source
from node.features.media.actions import clean_name, set_rights
from node.features.media.rights_commands import Downloads
from node.features.messages.actions import set_read_receipts
from node.features.people_tags.actions import require_approval
from node.features.picture_search.actions import allow_picture_search
from node.features.pins.actions import pin_post
from node.features.pins.commands import PINS_MAX, pinned
from node.features.posts import preference_commands
from node.features.posts.actions import change_preferences
from node.features.posts.choices import LICENSES, NONE, Choices, known_facts
from node.features.posts.preference_commands import Preferences
from node.runtime.caller import Caller
from node.runtime.problems import Problem
from node.social.audiences import AUDIENCES, BY_NAME
from node.social.feature_levels import Level
from node.social.keys import UserKey
from node.social.people import rfc3339
from node.social.post_kinds import is_upload
from node.social.post_states import is_draft
from node.social.records import USERS, UserMore
from node.social.trash_rows import TRASH
from node.social.upload_marks import marked_medium
from node.social.visibility import find_post, find_posts
from storage.ids import IdError, parse_id, partition_of, time_of
from storage.rows import Reader

DOWNLOADS: Final = get_args(Downloads)  # the widest first

MINTED_WITHIN_MS: Final = 500  # of a post's creation, because the clocks of leaders may differ


# --- settings ------------------------------------------------------------------------------------------
async def take_settings(caller: Caller, settings: PlannedSettings) -> tuple[list[str], list[SkippedItem]]:
    """Take over the settings. Return the names of those that people should be told of, and the accounts and
    hashtags that are left out."""
    caller.require_accepted_texts()
    database, taken = caller.node.database, list[str]()
    await database.require_current(caller.home)
    with database.read() as rows:
        account, usual = USERS.get(rows, UserKey(caller.user)), preference_commands.read(rows, caller.user)
    if account is None:
        raise Problem("not_found")
    more = account.more or UserMore()
    if settings.private and not account.private:
        await update_profile(caller, private=True)
        taken.append("private")
    if settings.members_only and not more.members_only:
        await choose_members_only(caller, is_on=True)
        taken.append("members_only")
    if not settings.federates and more.federates is None and database.level >= Level.CONSENT:
        await caller.do(caller.home, KeepFromServers(caller.user))
        taken.append("federation")
    is_narrower = DOWNLOADS.index(settings.downloads) > DOWNLOADS.index(more.downloads)
    await set_rights(caller, settings.downloads if is_narrower else None, settings.keep_credits or None)
    if not settings.search_engines:
        await choose_indexing(caller, is_allowed=False)
    if not settings.picture_search:
        await allow_picture_search(caller, is_allowed=False)
    if (choices := _preferences(settings, usual, database.level)) != NONE:
        await change_preferences(caller, choices)
    if settings.approve_tags:
        await require_approval(caller, is_required=True)
    if not settings.read_receipts:
        await set_read_receipts(caller, are_shown=False)
    if settings.ranked_feed:
        await choose_feed_order(caller, is_ranked=True)
    skipped = []
    for tag in settings.hashtags:
        try:
            await follow_tag(caller, tag)
        except Problem, Refused:
            skipped.append(SkippedItem(f"#{tag}", REFUSED_HASHTAG))
    for setting, names, act, reason in (
        ("blocks", settings.blocked, block, UNKNOWN_BLOCKED),
        ("mutes", settings.muted, mute, UNKNOWN_MUTED),
    ):
        found = await _with_people(caller, names, act)
        taken += [setting] if found else []
        skipped += [SkippedItem(name, reason) for name in dict.fromkeys(names) if name not in found]
    if not settings.embedding:  # It comes last, because a cluster refuses it until all nodes are upgraded.
        await choose_embedding(caller, is_allowed=False)
    return taken, skipped


def _preferences(settings: PlannedSettings, usual: Preferences, level: int) -> Choices:
    """Return the narrower audience, and the other preferences if the account has none."""
    audience = BY_NAME[settings.audience]
    narrower = Choices(
        audience=audience if AUDIENCES.index(audience) > AUDIENCES.index(usual.audience) else None
    )
    if usual != Preferences(audience=usual.audience):
        return narrower
    return msgspec.structs.replace(
        narrower,
        license=settings.license if settings.license in LICENSES and LICENSES[settings.license][1] else None,
        shows=tuple(name for name in settings.show_facts if name in known_facts(level)) or None,
        offers_original=settings.original_download or None,
    )


async def _with_people(
    caller: Caller, names: Iterable[str], act: Callable[[Caller, int], Awaitable[None]]
) -> set[str]:
    """Block or mute those who have these names here, and return their names. A namesake loses less by that
    than the caller would by being seen."""
    node, found = caller.node, set[str]()
    with node.database.read() as rows:
        users = {name: user for name in names if (user := node.find_user(rows, name)) and user != caller.user}
    for name, user in users.items():
        try:
            await act(caller, user)
        except Refused as refusal:
            if refusal.code != "not_found":  # otherwise the two do not see each other anyway
                raise
        else:
            found.add(name)
    return found


async def expect_foreign_text(caller: Caller, album_id: int, text: str) -> None:
    """Keep the next text of an album, or with 0 of the profile, from mentioning strangers."""
    if names_in(text) and caller.node.database.level >= Level.CONSENT:
        await caller.do(caller.home, ExpectForeignText(caller.user, album_id, text))


# --- collections ---------------------------------------------------------------------------------------
async def take_collection(caller: Caller, collection: PlannedCollection) -> bool:
    """Create or complete an album, a highlight or the pins. Return whether it is new."""
    caller.require_accepted_texts()
    await caller.node.database.require_current(caller.home)
    try:
        items = [(parse_id(item.post), item) for item in collection.items]
    except IdError as error:
        raise Problem("invalid_field", f"post: {error}") from None
    items = [(post, item) for post, item in items if partition_of(post) == caller.home]
    if collection.kind == "album":
        return await _take_album(caller, collection, items)
    posts = tuple(dict.fromkeys(post for post, _ in items))
    if collection.kind == "pins":
        return await _take_pins(caller, posts)
    cover = next((post for post, item in items if item.cover), 0)
    is_new = await caller.do(caller.home, ImportHighlight(caller.user, collection.title, cover, posts), bool)
    await caller.node.database.require_visible(caller.home)
    return is_new


async def _take_pins(caller: Caller, posts: tuple[int, ...]) -> bool:
    """Pin as many as fit next to those that the account has pinned. Drafts cannot be pinned."""
    with caller.node.database.read() as rows:
        present = pinned(rows, caller.user, caller.user)
        own = {post: row for post in posts[:PINS_MAX] if (row := find_post(rows, post, caller.user))}
    new = [post for post, row in own.items() if post not in present and not is_draft(row)]
    new = new[: PINS_MAX - len(present)]
    for post in reversed(new):
        await pin_post(caller, post, is_pinned=True)
    return bool(new)


async def _take_album(
    caller: Caller, planned: PlannedCollection, items: list[tuple[int, CollectedPost]]
) -> bool:
    audience, database = BY_NAME[planned.audience], caller.node.database
    with database.read() as rows:
        found = [
            (post, media, item) for post, item in items if (media := _photo(rows, caller, post, item.number))
        ]
        own = own_albums(rows, caller.user)
        parent = _parent_of(own, planned) if database.level >= Level.VERSION_1_3 else 0
        known = _same_album(rows, caller.user, own, planned, {media for _, media, _ in found}, parent)
        if known and (known[1].trashed or not _has_reach(rows, known, audience)):
            return False  # its owner has trashed it or changed who sees it, and expects no more photos in it
        present = set(stored_order(rows, known[0])) if known else set()
        date = _date_of(rows, caller, planned, [post for post, _, _ in found])
        local = {post for post, _, _ in found if _has_own_texts(rows, caller.user, post)}
    choices = AlbumChoices(
        planned.title, None, audience, planned.open, planned.newest_first, date=date, parent=parent
    )
    album_id, album = known or (await albums.create_album(caller, choices), Album(caller.user, planned.title))
    new = [(post, media, item) for post, media, item in found if media not in present]
    sources = {media: Source(post) for post, media, _ in new if post in local}
    chosen = await choose_posts(caller, album_id, await plan_adding(caller, album_id, [*sources], sources))
    photos = [
        (chosen[media].post if media in chosen else post, media, _details(item))
        for post, media, item in new
        if media in chosen or media not in sources
    ]
    await albums.add_photos(caller, album_id, photos[:: -1 if planned.newest_first else 1])
    text = None if album.text else planned.text or None
    cover = None if album.cover else next((media for _, media, item in found if item.cover), None)
    await expect_foreign_text(caller, album_id, text or "")
    await albums.change_album(caller, album_id, AlbumChoices(text=text, cover=cover))
    return known is None


def _parent_of(own: list[Listed], planned: PlannedCollection) -> int:
    """Return the lowest album of the path that the account has, or 0. Archives have parents first."""
    parent_id = 0
    for step in planned.path or ():
        namesakes = sorted(
            album_id
            for album_id, album in own
            if (album.parent, album.title) == (parent_id, step.title)
            and album_date(album_id, album) == step.date
        )
        if step.namesakes >= len(namesakes):
            break
        parent_id = namesakes[step.namesakes]
    return parent_id


def _date_of(rows: Reader, caller: Caller, planned: PlannedCollection, post_ids: list[int]) -> str | None:
    """An album from an archive without dates gets the day of its earliest post."""
    if caller.node.database.level < Level.VERSION_1_3:
        return None
    if isinstance(planned.date, str):
        return planned.date
    posts = find_posts(rows, post_ids, caller.user).values()
    return rfc3339(min(post.created_ms for post in posts))[:10] if posts else None


def _details(item: CollectedPost) -> AlbumPhotoMore | None:
    if not item.full_size:
        return None
    return AlbumPhotoMore(clean_name(item.name), True, guest=item.guest and clean_name(item.guest))


def _photo(rows: Reader, caller: Caller, post_id: int, number: int) -> int:
    """Return the medium at this place in a post of the caller; 0 unless albums accept such a medium."""
    post = find_post(rows, post_id, caller.user)
    if post is None or post.author != caller.user or number >= len(post.media):
        return 0
    if post.edited_ms and marked_medium(post) not in (0, post.media[number].media):
        return 0  # An edit has put another photo in the place of the archive's.
    return post.media[number].media if albums.takes_type(caller.node, post.media[number].type) else 0


def _has_own_texts(rows: Reader, user: int, post_id: int) -> bool:
    """Return whether this is an upload that was sent or edited here, and so may differ from the archive's."""
    post = find_post(rows, post_id, user)
    if post is None or not is_upload(post):
        return False
    return bool(post.edited_ms) or post.created_ms >= time_of(post_id) - MINTED_WITHIN_MS


def _same_album(
    rows: Reader, user: int, own: list[Listed], planned: PlannedCollection, media: set[int], parent: int
) -> Listed | None:
    """Return the user's album with this title that has one of the photos and is none of the `namesakes`, or
    that an interrupted import has left empty. The first may be in the trash."""
    trashed = [TrashedAlbumKey(entry.id) for _, entry in TRASH.scan(rows, user) if entry.is_album]
    in_trash = ((key.album, album) for key, album in TRASHED_ALBUMS.get_many(rows, trashed).items())
    below = (listed for key in trashed for listed in trashed_below(rows, key.album))
    titled = sorted(listed for listed in (*own, *in_trash, *below) if listed[1].title == planned.title)
    same = [listed for listed in titled if not media or not media.isdisjoint(stored_order(rows, listed[0]))]
    if not planned.items and isinstance(planned.date, str):  # An album from below level 13 has no date.
        same = [
            (album_id, album)
            for album_id, album in same
            if album.parent == parent and (not album.date or album_date(album_id, album) == planned.date)
        ]
    if planned.namesakes < len(same):
        return same[planned.namesakes]
    empty = (listed for listed in titled if media and not (listed[1].photos or listed[1].trashed))
    empty = (listed for listed in empty if listed[1].parent == parent and not has_children(rows, listed[0]))
    return next((listed for listed in empty if _has_reach(rows, listed, BY_NAME[planned.audience])), None)


def _has_reach(rows: Reader, listed: Listed, audience: str) -> bool:
    """Return whether this audience sees the album, and nobody else."""
    reach = reach_of(rows, *listed)
    return reach.audience == audience and not reach.contributors and not reach.newest_link
