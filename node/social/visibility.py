"""Decides who may see an account, its posts and its media, from rows in the partition of the account.

Posts of a public account are visible to everybody, those of a closed one to its accepted followers, and
nothing is visible if one of the two blocks the other, or if the account is suspended or deleted. An account
is closed if it is private, or if moderators limited it; no list contains a limited account, except for its
followers. Authors can restrict a post further, to one of the audiences of `audiences.py`. Whether a post is
there at all, for readers or only for its author, is decided in `post_states.py`. For whatever is hidden from
a viewer, the result is the same as if it did not exist. `viewer` is NOBODY for a reader who is not signed in.

A comment is visible to those who see its post and belong to the audience for which it was written, so opening
a post or an account does not open its comments (`withheld_comments`).

An account for members only is hidden from NOBODY and SERVERS. So code that computes something once for all
members reads as ANY_MEMBER. The owner's partition cannot tell that a viewer is a remote account, so
`federation/` keeps those away, as from any account that does not federate.

Visitors see only those posts and comments of a remote account that its server shows on the web.

Muted people are visible, but feeds, notifications and suggestions leave them out (`muted`).

`feeds/page_builder.py` and `picture_search/masks.py` repeat the checks of accounts and audiences, because
they decide about many posts at once. Property tests compare them with this module.
"""

from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.social.audiences import (
    AUDIENCES,
    COMMENT_AUDIENCES,
    EVERYONE,
    audience_of,
    narrowest,
)
from node.social.audiences import FOLLOWERS as FOR_FOLLOWERS
from node.social.held_uploads import is_held_upload
from node.social.keys import (
    BlockKey,
    CloseFriendKey,
    CommentAudienceKey,
    CommentKey,
    FollowerKey,
    MuteKey,
    PostKey,
    UserKey,
)
from node.social.mark_rows import COMMENT_MARKS, SWITCHES, CommentMarksKey, SwitchesKey
from node.social.photo_sizes import remote_name
from node.social.post_states import is_for_readers, is_gone
from node.social.records import (
    BLOCKS,
    CLOSE_FRIENDS,
    COMMENTS,
    FOLLOWERS,
    MUTES,
    POSTS,
    USERS,
    Comment,
    Post,
    StoryMore,
    User,
    UserMore,
)
from storage.rows import Reader

NOBODY: Final = 0  # in place of a viewer's id
# In place of a viewer's id: whoever has a guest link. Only what such a link shows is read for this viewer.
GUESTS: Final = (1 << 63) - 2
# In place of a viewer's id: other servers that got the files of a post for followers.
SERVERS: Final = GUESTS - 1
# In place of a viewer's id: sees what visitors see, and also the accounts for members only. It has no rows.
ANY_MEMBER: Final = GUESTS - 2
STRANGERS: Final = (NOBODY, ANY_MEMBER)  # they follow and block nobody
OUTSIDERS: Final = (NOBODY, SERVERS)  # for them, accounts for members only do not exist
KEPT: Final = "kept"  # of `UserMore.members_only`


class Access(NamedTuple):
    """What a viewer may see of an account."""

    account: bool  # False: it is absent, or hidden from the viewer, who must not see a difference
    posts: bool


_HIDDEN = Access(account=False, posts=False)


# --- accounts ------------------------------------------------------------------------------------------
def is_limited(user: User) -> bool:
    return user.more is not None and (user.more.limited or user.more.standing == "limited")


def is_remote(user: User) -> bool:
    """Return whether the account belongs to another server."""
    return user.more is not None and bool(user.more.actor)


RETIRED: Final = "this account is retired; only an admin can reinstate it"


def is_paused(account: User | None) -> bool:
    """Return whether the owner has no access until they sign in at the identity provider."""
    return account is not None and account.more is not None and account.more.paused


def is_retired(account: User | None) -> bool:
    return account is not None and account.more is not None and account.more.retired


def retired_among(rows: Reader, users: Iterable[int]) -> set[int]:
    """Return those of the users whom pickers and suggestions leave out."""
    accounts = USERS.get_many(rows, map(UserKey, users))
    return {key.user for key, account in accounts.items() if is_retired(account)}


def is_locked_out(account: User | None) -> bool:
    """Return whether the account is paused or retired. Others see it, but nothing acts in its name."""
    return account is not None and account.more is not None and (account.more.paused or account.more.retired)


def has_left(account: User | None) -> bool:
    """Return whether the owner cannot act: the account is retired, paused, suspended or deleted."""
    return account is None or account.state != "active" or is_locked_out(account)


def is_custodian(account: User | None) -> bool:
    """See `custody.py`."""
    return account is not None and account.more is not None and account.more.is_custodian


def is_members_only(user: User) -> bool:
    """Return whether the account does not exist for visitors."""
    return user.more is not None and bool(user.more.members_only)


def is_kept_for_members(user: User | None) -> bool:
    """Return whether the account is for members only just because the site was (`closed_site.py`). It
    federates as it did then, like a private account."""
    return user is not None and user.more is not None and user.more.members_only == KEPT


def stays_here(user: User | None) -> bool:
    """Return whether the account is for members only, and does not exist for other servers either."""
    return user is not None and is_members_only(user) and not is_kept_for_members(user)


def _is_hidden_from(user: User, outsider: int) -> bool:
    return stays_here(user) if outsider == SERVERS else is_members_only(user)


def members_only_switches(user: User | None) -> tuple[int, ...]:
    """Return when the account began and ceased to be for members only, unless it still is."""
    return user.more.members_only_switches if user and user.more and not user.more.members_only else ()


def was_members_only(user: User | None, minted: int) -> bool:
    """Return whether an account that is public now was for members only when an id was minted. Other
    people's comments and uploads from that time stay hidden from visitors."""
    return bisect(members_only_switches(user), minted) % 2 == 1


def members_only_among(rows: Reader, users: Iterable[int]) -> set[int]:
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    return {key.user for key, account in accounts.items() if is_members_only(account)}


def has_chosen_federation(user: User, since_ms: int) -> bool:
    """Return whether the account takes part, on a site that first federated at that time."""
    choice = user.more.federates if user.more else None
    return user.created_ms >= since_ms if choice is None else choice


def is_known_abroad(user: User | None) -> bool:
    """Return whether this is a local account that other servers may have seen."""
    return user is not None and user.more is not None and bool(user.more.federates)


def may_federate(user: User | None) -> bool:
    """Return whether this is a local account that has not opted out. The site's settings decide the rest."""
    return user is not None and (
        user.more is None or (user.more.federates is not False and not user.more.actor)
    )


def remote_among(rows: Reader, users: Iterable[int]) -> set[int]:
    accounts = USERS.get_many(rows, [UserKey(user) for user in users])
    return {key.user for key, account in accounts.items() if is_remote(account)}


def is_closed(user: User) -> bool:
    """Return whether only accepted followers may see the posts of the account."""
    return user.private or is_limited(user)


def has_signed_files(user: User) -> bool:
    """Return whether visitors see no post of the account, so that the URLs of all its photos are signed."""
    return user.private or (user.more is not None and (is_limited(user) or is_members_only(user)))


def account_choices(rows: Reader, user: int) -> UserMore:
    """Return the later fields of an account, or their defaults."""
    account = USERS.get(rows, UserKey(user))
    return (account and account.more) or UserMore()


def allows_indexing(rows: Reader, owner: int) -> bool:
    """Return whether search engines may list what visitors see of the account, if the site allows them."""
    user = USERS.get(rows, UserKey(owner))
    if user is None or user.state != "active" or has_signed_files(user) or is_remote(user):
        return False
    return user.more is None or not user.more.refuses_indexing


def existing(accounts: Mapping[int, User], viewer: int) -> set[int]:
    """Return those of the accounts that are active, and exist for the viewer. The caller checks blocks."""
    is_outsider = viewer in OUTSIDERS
    return {
        user
        for user, account in accounts.items()
        if account.state == "active" and not (is_outsider and _is_hidden_from(account, viewer))
    }


def listed(rows: Reader, accounts: Mapping[int, User], viewer: int) -> set[int]:
    """Return the active ones of these accounts that lists show to the viewer. The caller checks blocks."""
    active = existing(accounts, viewer)
    limited = {user for user in active if user != viewer and is_limited(accounts[user])}
    if not limited:
        return active
    edges = [FollowerKey(user, viewer) for user in limited] if viewer not in STRANGERS else []
    return active - limited | {key.author for key in FOLLOWERS.get_many(rows, edges)}


def user_not_found(user: int) -> Refused:
    return Refused("not_found", f"there is no user {user}")


def account_access(rows: Reader, owner: int, viewer: int) -> Access:
    """Return what the viewer may see. Reads the owner's rows only, so apply functions may use it, too."""
    user = USERS.get(rows, UserKey(owner))
    if user is None or user.state != "active":
        return _HIDDEN
    if owner == viewer:
        return Access(account=True, posts=True)
    if (viewer in OUTSIDERS and _is_hidden_from(user, viewer)) or hidden_between(rows, owner, viewer):
        return _HIDDEN
    if viewer in (GUESTS, SERVERS):
        return Access(account=True, posts=viewer == SERVERS or not is_limited(user))
    closed = is_closed(user)
    follows = closed and viewer not in STRANGERS and FOLLOWERS.has(rows, FollowerKey(owner, viewer))
    return Access(account=True, posts=not closed or follows)


def hidden_between(rows: Reader, owner: int, viewer: int) -> bool:
    """Return whether one of the two blocks the other, according to the owner's partition."""
    return viewer not in STRANGERS and BLOCKS.has(rows, BlockKey(owner, viewer))


def require_access(rows: Reader, owner: int, viewer: int) -> None:
    """Raise Refused unless the viewer may see the owner's posts: `not_found` if the account is absent or
    hidden, `forbidden` if it is private and the viewer does not follow it."""
    access = account_access(rows, owner, viewer)
    if not access.account:
        raise user_not_found(owner)
    if not access.posts:
        raise Refused("forbidden", "this account is private: only its followers see this")


def muted(rows: Reader, viewer: int, users: Iterable[int]) -> set[int]:
    """Return those of the users whom the viewer muted. Feeds, notifications and everything that suggests
    something leave them out."""
    if viewer in (NOBODY, GUESTS, ANY_MEMBER):
        return set()
    return {key.other for key in MUTES.get_many(rows, [MuteKey(viewer, user) for user in users])}


def is_blockable(rows: Reader, user: int, actor: int) -> bool:
    """Return whether the user is visible to the actor, or already blocked by them (then a block succeeds
    again)."""
    held = BLOCKS.get(rows, BlockKey(actor, user))
    is_person = not is_custodian(USERS.get(rows, UserKey(user)))
    return (held is not None and held.by_user) or (is_person and account_access(rows, user, actor).account)


# --- posts ---------------------------------------------------------------------------------------------
def is_remote_post(post: Post) -> bool:
    """Return whether the post is from another server, without reading its author."""
    return bool(post.media and (variants := post.media[0].variants) and remote_name(variants[0].jpeg))


def is_for_members(rows: Reader, post_id: int, post: Post, viewer: int) -> bool:
    """Return whether the viewer is a visitor, and the post's own server hides it from the web."""
    if viewer not in (NOBODY, GUESTS, ANY_MEMBER) or not is_remote_post(post):
        return False
    switches = SWITCHES.get(rows, SwitchesKey(post_id))
    author = USERS.get(rows, UserKey(post.author))
    return _hides_from_web(author, is_unlisted=switches is not None and switches.is_unlisted)


def _hides_from_web(author: User | None, *, is_unlisted: bool) -> bool:
    on_web = author.more.on_web if author and author.more and is_remote(author) else "all"
    return on_web == "none" or (is_unlisted and on_web != "all")


def find_post(rows: Reader, post_id: int, viewer: int) -> Post | None:
    """Return the post, or None if it is absent or hidden from the viewer."""
    post = POSTS.get(rows, PostKey(post_id))
    if post is None or not account_access(rows, post.author, viewer).posts:
        return None
    return post if _is_open(rows, post_id, post, viewer) else None


def find_posts(rows: Reader, post_ids: Iterable[int], viewer: int) -> dict[int, Post]:
    """Return those of the posts that `find_post` finds, in the given order. Reads each row once."""
    keys = [PostKey(post_id) for post_id in post_ids]
    stored = POSTS.get_many(rows, keys)
    authors = {post.author for post in stored.values()}
    access = {author: account_access(rows, author, viewer).posts for author in sorted(authors)}
    return {
        key.post: post
        for key in keys
        if (post := stored.get(key)) and access[post.author] and _is_open(rows, key.post, post, viewer)
    }


def _is_open(rows: Reader, post_id: int, post: Post, viewer: int) -> bool:
    """Return whether the post is for the viewer, who may see the posts of the account."""
    if story_of(post) is not None:  # `find_story` finds a story
        return False
    if not is_for_readers(post) and (
        post.author != viewer or is_gone(post) or is_held_upload(rows, post_id, post)
    ):
        return False
    return not is_for_members(rows, post_id, post, viewer) and is_addressed(rows, post, viewer)


# --- comments ------------------------------------------------------------------------------------------
def comment_audience(rows: Reader, post_id: int, comment_id: int) -> str:
    """Return the audience that a comment keeps; EVERYONE if it only follows its post."""
    kept = COMMENT_AUDIENCES.get(rows, CommentAudienceKey(post_id, comment_id))
    return kept.audience if kept else EVERYONE


def reply_audience(rows: Reader, post_id: int, post: Post, answers: int = 0) -> str:
    """Return the audience of a comment that is written now, below the post or its comment `answers`."""
    author = USERS.get(rows, UserKey(post.author))
    of_account = FOR_FOLLOWERS if author is None or is_closed(author) else EVERYONE
    of_answered = comment_audience(rows, post_id, answers) if answers else EVERYONE
    return narrowest(audience_of(post), of_account, of_answered)


def withheld_comments(rows: Reader, post_id: int, comment_ids: Iterable[int], viewer: int) -> set[int]:
    """Return those of a post's comments that were written neither for the viewer nor by the viewer. The
    caller checks the post, and the accounts of the writers."""
    comments = list(comment_ids)
    withheld = comments_for_members(rows, post_id, comments) if viewer in (NOBODY, GUESTS) else set()
    kept = COMMENT_AUDIENCES.get_many(rows, [CommentAudienceKey(post_id, comment) for comment in comments])
    if not kept:
        return withheld
    post = POSTS.get(rows, PostKey(post_id))
    addressed = audiences(rows, post.author, viewer) if post else ()
    return withheld | {
        key.comment for key, row in kept.items() if row.audience not in addressed and row.writer != viewer
    }


def comments_for_members(rows: Reader, post_id: int, comment_ids: list[int]) -> set[int]:
    """Return the comments that visitors do not see, because of their writers or of the post's author."""
    post = POSTS.get(rows, PostKey(post_id)) if comment_ids else None
    comments = COMMENTS.get_many(rows, [CommentKey(post_id, comment) for comment in comment_ids])
    if post is None:
        return set()
    accounts = USERS.get_many(
        rows, [UserKey(post.author), *(UserKey(row.author) for row in comments.values())]
    )
    author = accounts.get(UserKey(post.author))
    hidden = {key.user for key, account in accounts.items() if is_members_only(account)}
    among_members = {
        key.comment
        for key, row in comments.items()
        if row.author in hidden or (row.author != post.author and was_members_only(author, key.comment))
    }
    writers = {
        CommentMarksKey(post_id, key.comment): writer
        for key, row in comments.items()
        if _hides_from_web(writer := accounts.get(UserKey(row.author)), is_unlisted=True)
    }
    marks = COMMENT_MARKS.get_many(rows, list(writers)) if writers else {}
    return among_members | {
        key.comment
        for key, writer in writers.items()
        if _hides_from_web(writer, is_unlisted=key in marks and marks[key].is_unlisted)
    }


def addressed_comment(rows: Reader, post_id: int, comment_id: int, viewer: int) -> Comment | None:
    """Return a comment, or None if it is absent, held, or among the viewer's `withheld_comments`."""
    comment = COMMENTS.get(rows, CommentKey(post_id, comment_id))
    return None if comment is None or withheld_comments(rows, post_id, [comment_id], viewer) else comment


def shows_comment(rows: Reader, post_id: int, comment_id: int, viewer: int) -> bool:
    """Return whether the viewer may see a comment, its post and its writer."""
    comment = addressed_comment(rows, post_id, comment_id, viewer)
    if comment is None or find_post(rows, post_id, viewer) is None:
        return False
    writer = USERS.get(rows, UserKey(comment.author))
    if writer is None or not account_access(rows, comment.author, viewer).account:
        return False
    return bool(listed(rows, {comment.author: writer}, viewer))


# --- stories -------------------------------------------------------------------------------------------
def story_of(post: Post) -> StoryMore | None:
    """Return what makes the post a story; None if it is none."""
    return post.more.story if post.more else None


def find_story(rows: Reader, story_id: int, viewer: int, now_ms: int) -> Post | None:
    """Return the story, or None if it is absent, over, or hidden from the viewer."""
    post = POSTS.get(rows, PostKey(story_id))
    return post if post is not None and shows_story(rows, post, viewer, now_ms) else None


def shows_story(rows: Reader, post: Post, viewer: int, now_ms: int) -> bool:
    """Return whether the post is a story that the viewer may see now. Visitors see none."""
    if not _is_open_story(post, viewer, now_ms):
        return False
    return account_access(rows, post.author, viewer).posts and is_addressed(rows, post, viewer)


def published_stories(
    rows: Reader, author: int, story_ids: Iterable[int], viewer: int, now_ms: int
) -> Iterator[tuple[int, Post]]:
    """Yield those of an author's stories that are published and that `shows_story` accepts. Reads the
    viewer's rights only once."""
    if not account_access(rows, author, viewer).posts:
        return
    addressed = audiences(rows, author, viewer)
    for story_id in story_ids:
        post = POSTS.get(rows, PostKey(story_id))
        if not is_for_readers(post) or post.author != author:
            continue
        if audience_of(post) in addressed and _is_open_story(post, viewer, now_ms):
            yield story_id, post


def _is_open_story(post: Post, viewer: int, now_ms: int) -> bool:
    story = story_of(post)
    if story is None or is_gone(post) or viewer in (NOBODY, GUESTS, SERVERS):
        return False
    is_current = story.ends_ms > now_ms or bool(story.highlights)
    return is_current and (is_for_readers(post) or post.author == viewer)


# --- audiences -----------------------------------------------------------------------------------------
def audiences(rows: Reader, author: int, viewer: int) -> tuple[str, ...]:
    """Return the audiences to which the viewer belongs, who may see the posts of the account. Somebody with a
    guest link counts as a follower."""
    if viewer == author:
        return AUDIENCES
    if viewer in (GUESTS, SERVERS):
        return AUDIENCES[:2]
    if viewer in STRANGERS or not FOLLOWERS.has(rows, FollowerKey(author, viewer)):
        return AUDIENCES[:1]
    return AUDIENCES[:3] if CLOSE_FRIENDS.has(rows, CloseFriendKey(author, viewer)) else AUDIENCES[:2]


def is_addressed(rows: Reader, post: Post, viewer: int) -> bool:
    """Return whether the post's audience contains the viewer, who may see the posts of the account."""
    audience = audience_of(post)
    return not audience or audience in audiences(rows, post.author, viewer)


def is_public(post: Post, author: User) -> bool:
    """Return whether everybody may see the post of this active account. Otherwise, the URLs of its files must
    be signed."""
    return is_for_readers(post) and not audience_of(post) and not has_signed_files(author)


def is_for_all_members(post: Post, author: User) -> bool:
    """Return whether every member may see the post of this active account."""
    return is_for_readers(post) and not audience_of(post) and not is_closed(author)


def require_visible_post(rows: Reader, post_id: int, viewer: int) -> Post:
    """Return the post. Raises Refused `not_found` if it is absent or hidden from the viewer."""
    post = find_post(rows, post_id, viewer)
    if post is None:
        raise Refused("not_found", f"there is no post {post_id}")
    return post


def require_published_post(rows: Reader, post_id: int, viewer: int) -> Post:
    """Return a post that the viewer may like or comment on. Raises Refused `not_found`, or `conflict` for its
    author while it is unfinished."""
    post = require_visible_post(rows, post_id, viewer)
    if not is_for_readers(post):
        raise Refused("conflict", f"post {post_id} is {post.status}, not complete")
    return post


def require_own_post(rows: Reader, post_id: int, actor: int) -> Post:
    """Return the actor's own post. Raises Refused `forbidden` for a visible post of somebody else, else
    `not_found`."""
    post = require_visible_post(rows, post_id, actor)
    if post.author != actor:
        raise Refused("forbidden", f"post {post_id} is not yours")
    return post


def offers_originals(post: Post) -> bool:
    """Return whether everybody who sees the post may download its originals."""
    return post.more is not None and post.more.offers_original and is_for_readers(post)


def require_active_user(apply: Apply, user: int) -> User:
    """Return the user who acts in their own partition. Raises Refused `unauthenticated` unless the account is
    active."""
    account = USERS.get(apply, UserKey(user))
    if account is None or account.state != "active":
        raise Refused("unauthenticated", "this account is not active")
    return account


def require_local(rows: Reader, users: Iterable[int], place: str) -> None:
    """Raise Refused `invalid_field` for an account of another server. `place` completes "cannot be …".
    Raise `not_found` for a custodian."""
    for key, account in USERS.get_many(rows, [UserKey(user) for user in users]).items():
        if is_custodian(account):
            raise user_not_found(key.user)
        if is_remote(account):
            raise Refused("invalid_field", f"@{account.username} is on another server, and cannot be {place}")
