"""Deletes accounts with everything they own.

The command itself deletes the rows with which the account can act or be seen: name, credential, sessions,
counts and following packs. A work row then deletes the rest through STAGES, in order and in bounded steps;
the account's own row is deleted last. A message to a deleted account finds no counts, and is answered so that
its sender undoes its part.
"""

from collections.abc import Callable
from itertools import islice
from typing import Final

import msgspec

from cluster.partition import dedup
from cluster.partition.apply import Apply
from node.features.accounts import commands as accounts
from node.features.accounts import (
    held_text_rows,
    mention_rows,
    opening_rows,
    second_factor_commands,
    session_commands,
    username_commands,
    waiting_account_commands,
)
from node.features.album_access.rows import stored_album
from node.features.albums.custody_commands import leave_albums_piece, lose_owner
from node.features.albums.custody_places import pass_before_deletion
from node.features.announcements import commands as announcements
from node.features.archives import commands as archives
from node.features.blocks.commands import BlockGone
from node.features.booking.custody_commands import leave_events_piece
from node.features.comments.commands import delete_comment_likes_piece
from node.features.contests.deletion_commands import leave_seasons_piece, note_leaver
from node.features.discovery import followed_tag_commands, reader_commands
from node.features.feeds import repost_commands
from node.features.folders.commands import delete_folders_piece
from node.features.follows import following_index, mute_commands
from node.features.follows.edges import Left, Revoked
from node.features.imports import linked_post_commands
from node.features.mail import address_commands, queue_commands
from node.features.media import resumable_upload_commands
from node.features.member_groups import commands as member_groups
from node.features.messages import commands as conversations
from node.features.moderation import case_commands, decision_commands, removal_commands, report_commands
from node.features.notifications import marker_commands, setting_commands
from node.features.oidc import link_commands
from node.features.people_tags.commands import delete_tags_piece
from node.features.picture_search import commands as picture_search
from node.features.pins import commands as pins
from node.features.posts import commands as posts
from node.features.posts import comment_commands, like_commands, preference_commands
from node.features.saved import commands as saved_posts
from node.features.sign_in import recovery_commands
from node.features.sign_up import imported_account_commands, invitation_commands
from node.features.topics.state import offsets, topics
from node.features.webhooks import commands as webhooks
from node.features.weekly_mail import commands as weekly_mail
from node.social import (
    changes,
    custody,
    guest_links,
    media,
    newcomers,
    site_texts,
    space_claims,
    stored_notifications,
    validation,
)
from node.social.feature_levels import Level
from node.social.keys import (
    BlockKey,
    BlockListKey,
    CloseFriendKey,
    CountsKey,
    CredentialKey,
    FollowerKey,
    FollowerListKey,
    FollowingKey,
    FollowingListKey,
    FollowRequestKey,
    FollowRequestListKey,
    KnownAddressesKey,
    NameKey,
    UserKey,
)
from node.social.people import TIME_MS_MAX
from node.social.reaction_spans import delete_spans_piece
from node.social.records import (
    BLOCK_LIST,
    BLOCKS,
    CLOSE_FRIENDS,
    COUNTS,
    CREDENTIALS,
    FOLLOW_REQUEST_LIST,
    FOLLOW_REQUESTS,
    FOLLOWER_LIST,
    FOLLOWERS,
    FOLLOWING,
    FOLLOWING_LIST,
    KNOWN_ADDRESSES,
    NAMES,
    USERS,
    WAITING_UNTIL,
    User,
)
from node.social.state_machine import encode
from node.social.visibility import is_custodian
from storage.ids import partition_of

# How long nobody can use the name again, so that nobody is mistaken for its previous owner.
NAME_RESTS_MS: Final = 30 * 24 * 3600 * 1000
SWEPT_MAX: Final = 20  # waiting accounts per command; some 20 rows each
OBJECTS_PER_PIECE: Final = 200  # up to five rows each with its message, below ROWS_PER_APPLY_MAX


class DeleteAccount(msgspec.Struct, array_like=True, frozen=True, tag=50):
    """Sent after the password was checked, or by an admin. Returns None, also if the account no longer
    exists."""

    user: int


class SweepWaiting(msgspec.Struct, array_like=True, frozen=True, tag=372):
    """Deletes accounts that have waited long enough (`accounts/waiting_account_commands.py`), up to
    SWEPT_MAX."""


class Deleting(msgspec.Struct, array_like=True, frozen=True, tag=50):
    """Work: the stages from `stage` on remain to be done."""

    user: int
    stage: str


def delete_account(apply: Apply, command: DeleteAccount) -> None:
    account = USERS.get(apply, UserKey(command.user))
    if account is not None and account.state != "deleted" and not is_custodian(account):
        _delete(apply, command.user, account)


def end_custodian(apply: Apply, _: int, message: custody.EndCustodian) -> None:
    custodian, holder = message.custodian, message.holder
    album = stored_album(apply, custodian)
    if album is not None and album.owner == holder != custodian:  # The deleted holder has yet to leave it.
        lose_owner(apply, custodian, album)
    if (account := USERS.get(apply, UserKey(custodian))) and custody.holder_of(apply, custodian) == holder:
        _delete(apply, custodian, account)


def _delete(apply: Apply, user: int, account: User) -> None:
    name = validation.folded(account.username)
    if is_custodian(account):
        custody.release_custodian(apply, user)
    elif (
        waiting_account_commands.find(apply, user) is not None
    ):  # nobody has seen the account, so its name is free
        NAMES.delete(apply, NameKey(apply.partition, name))
    else:
        # Other servers would take the next owner of the name for the same person.
        has_federated = account.more is not None and account.more.federates is not None
        username_commands.rest_names(
            apply, user, account, TIME_MS_MAX if has_federated else apply.now + NAME_RESTS_MS
        )
        changes.announce(apply, changes.AccountDeleted(user))
    note_leaver(apply, user, account)
    accounts.put(apply, user, account, User("", "", "", None, True, "user", "deleted", account.created_ms))
    CREDENTIALS.delete(apply, CredentialKey(user))
    KNOWN_ADDRESSES.delete(apply, KnownAddressesKey(user))
    session_commands.clear(apply, user)
    second_factor_commands.clear(apply, user)
    recovery_commands.clear(apply, user)
    address_commands.clear(apply, user)
    queue_commands.clear(apply, user)
    COUNTS.delete(apply, CountsKey(user))
    following_index.clear(apply, user)
    followed_tag_commands.clear(apply, user)
    removal_commands.clear(apply, user)
    preference_commands.clear(apply, user)
    reader_commands.clear(apply, user)
    pins.clear(apply, user)
    picture_search.clear(apply, user)
    decision_commands.clear(apply, user)
    report_commands.clear(apply, user)
    newcomers.clear(apply, user)
    mention_rows.clear(apply, user)
    opening_rows.clear(apply, user)
    held_text_rows.take_profile(apply, user)
    case_commands.account_deleted(apply, user)
    waiting_account_commands.end(apply, user)
    imported_account_commands.forget(apply, user)
    site_texts.forget_acceptances(apply, user)
    invitation_commands.clear(apply, user)
    if apply.level < Level.VERSION_1_3:  # otherwise after the albums, which may keep theirs
        guest_links.clear(apply, user)
    announcements.clear(apply, user)
    conversations.clear(apply, user)
    stored_notifications.clear(apply, user)
    setting_commands.clear(apply, user)
    marker_commands.clear(apply, user)
    weekly_mail.clear(apply, user)
    member_groups.clear(apply, user)
    link_commands.clear(apply, user)
    offsets.forget_groups_of(apply, user)
    apply.add_work(encode(Deleting(user, _FIRST)))


def sweep_waiting(apply: Apply, _: SweepWaiting) -> None:
    due = islice(WAITING_UNTIL.scan(apply, apply.partition), SWEPT_MAX)
    for user in [key.user for key, _present in due if key.until_ms <= apply.now]:
        delete_account(apply, DeleteAccount(user))


def continue_deletion(apply: Apply, work: Deleting) -> Deleting | None:
    if not STAGES[work.stage](apply, work.user, OBJECTS_PER_PIECE):
        return work
    following = _NEXT[work.stage]
    return Deleting(work.user, following) if following else None


# --- the stages: each deletes up to `most` objects, and returns whether none is left -------------------
def _followers(apply: Apply, user: int, limit: int) -> bool:
    """Topics and webhooks have no stage of their own, because older nodes would not know it. They come first,
    because webhooks still send records."""
    if not topics.delete_topics_piece(apply, user, limit):
        return False
    if not webhooks.delete_webhooks_piece(apply, user, limit):
        return False
    edges = list(islice(FOLLOWERS.scan(apply, user), limit))
    for key, edge in edges:
        FOLLOWERS.delete(apply, FollowerKey(user, key.viewer))
        FOLLOWER_LIST.delete(apply, FollowerListKey(user, edge.version))
        if CLOSE_FRIENDS.has(apply, CloseFriendKey(user, key.viewer)):
            CLOSE_FRIENDS.delete(apply, CloseFriendKey(user, key.viewer))
        apply.send(partition_of(key.viewer), encode(Revoked(key.viewer, user, apply.mint())))
        changes.announce(apply, changes.Unfollowed(user, key.viewer))
    return len(edges) < limit


def _requests(apply: Apply, user: int, limit: int) -> bool:
    requests = list(islice(FOLLOW_REQUESTS.scan(apply, user), limit))
    for key, edge in requests:
        FOLLOW_REQUESTS.delete(apply, FollowRequestKey(user, key.viewer))
        FOLLOW_REQUEST_LIST.delete(apply, FollowRequestListKey(user, edge.version))
        apply.send(partition_of(key.viewer), encode(Revoked(key.viewer, user, apply.mint())))
        changes.announce(apply, changes.Unfollowed(user, key.viewer))
    return len(requests) < limit


def _following(apply: Apply, user: int, limit: int) -> bool:
    edges = list(islice(FOLLOWING.scan(apply, user), limit))
    for key, edge in edges:
        FOLLOWING.delete(apply, FollowingKey(user, key.author))
        if edge.granted:
            FOLLOWING_LIST.delete(apply, FollowingListKey(user, edge.version))
        apply.send(partition_of(key.author), encode(Left(key.author, user, edge.version)))
    return len(edges) < limit


def _blocks(apply: Apply, user: int, limit: int) -> bool:
    """Mutes have no stage of their own, because older nodes would not know it."""
    if not mute_commands.delete_mutes_piece(apply, user, limit):
        return False
    blocked = list(islice(BLOCKS.scan(apply, user), limit))
    for key, block in blocked:
        BLOCKS.delete(apply, BlockKey(user, key.other))
        if block.by_user:
            BLOCK_LIST.delete(apply, BlockListKey(user, block.version))
        apply.send(partition_of(key.other), encode(BlockGone(key.other, user)))
    return len(blocked) < limit


def _posts(apply: Apply, user: int, limit: int) -> bool:
    """Albums come first, because those that stay keep the photos of guests."""
    if apply.level >= Level.VERSION_1_3 and not leave_albums_piece(apply, user):
        return False
    return posts.delete_posts_piece(apply, user, limit, pass_before_deletion)


def _media(apply: Apply, user: int, limit: int) -> bool:
    """Conversations, events, archives, posts to be imported and unfinished uploads have no stage of their
    own, because older nodes would not know it."""
    return (
        archives.delete_archives_piece(apply, user)  # first, because one may use up the room
        and delete_spans_piece(apply, user, limit)
        and space_claims.delete_claims_piece(apply, user, limit)
        and leave_events_piece(apply, user, limit)
        and leave_seasons_piece(apply, user, limit)
        and conversations.leave_conversations_piece(apply, user, limit)
        and delete_comment_likes_piece(apply, user, limit)
        and repost_commands.delete_reposts_piece(apply, user)
        and delete_tags_piece(apply, user, limit)
        and leave_albums_piece(apply, user)
        and custody.end_custodians_piece(apply, user)
        and saved_posts.delete_saved_piece(apply, user, limit)
        and delete_folders_piece(apply, user, limit)
        and linked_post_commands.delete_linked_piece(apply, user, limit)
        and resumable_upload_commands.delete_uploads_piece(apply, user)
        and media.delete_media_piece(apply, user, limit)
    )


def _retry_results(apply: Apply, user: int, limit: int) -> bool:
    return dedup.delete_scope(apply, user, limit)


def _account(apply: Apply, user: int, limit: int) -> bool:
    if any(guest_links.links_of(apply, user)):
        guest_links.clear(apply, user)
    USERS.delete(apply, UserKey(user))
    return True


STAGES: Final[dict[str, Callable[[Apply, int, int], bool]]] = {
    "followers": _followers,
    "requests": _requests,
    "following": _following,
    "blocks": _blocks,
    "likes": like_commands.delete_likes_piece,
    "comments": comment_commands.delete_comments_piece,
    "posts": _posts,
    "media": _media,
    "remembered": _retry_results,
    "account": _account,
}
_FIRST: Final = next(iter(STAGES))
_NEXT: Final = dict(zip(STAGES, [*list(STAGES)[1:], ""], strict=True))

COMMANDS = {DeleteAccount: delete_account, SweepWaiting: sweep_waiting}
MESSAGES = {custody.EndCustodian: end_custodian}
WORK = {Deleting: continue_deletion}
