"""Turns a record of a change stream into an activity and its audience, by the rows of this moment.

So a record is checked again whenever it is sent: what was deleted, undone or restricted meanwhile yields
nothing. Ids follow from the record, which makes repeats harmless.
"""

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final, NamedTuple

import msgspec

from node.features.federation import actor_documents, policy
from node.features.federation.addresses import PUBLIC
from node.features.federation.delivery_commands import (
    SENT,
    AwaitVideos,
    NoteDeletion,
    NoteSent,
    SentKey,
    has_rows,
    is_being_encoded,
)
from node.features.federation.documents import Documents, Json, Note
from node.features.federation.media.attachments import Attachments
from node.features.federation.rows import (
    DELETIONS,
    REMOTE_FOLLOWERS,
    SITE_ACTOR,
    Deletions,
    DeletionsKey,
    RemoteFollower,
    RemoteFollowerKey,
    local_actor,
    remote_account,
    remote_object,
)
from node.features.feeds.repost_commands import UNLISTED, repost_reach, reposts_of
from node.features.posts.comment_mark_rows import COMMENT_LIKES, CommentLikeKey
from node.features.posts.recall_commands import spreaders_of
from node.features.posts.switch_rows import switches_of
from node.runtime.node import Node
from node.runtime.site_settings import MEMBERS
from node.social import changes
from node.social.audiences import EVERYONE, FOLLOWERS, audience_of
from node.social.changes import Change, ForServers, Unknown
from node.social.conversation_rows import CONVERSATIONS, MESSAGES_SENT, ConversationKey, MessageKey
from node.social.keys import (
    BlockKey,
    CommentKey,
    FollowerKey,
    FollowRequestKey,
    LikeKey,
    PostKey,
    UserKey,
)
from node.social.mentions import COMMENT_LINKS, CommentLinksKey
from node.social.people import is_suspended, rfc3339
from node.social.post_states import is_deleted
from node.social.publication import is_imported
from node.social.records import BLOCKS, COMMENTS, FOLLOW_REQUESTS, LIKES, POSTS, USERS, Post
from node.social.records import FOLLOWERS as FOLLOWER_EDGES
from node.social.visibility import hidden_between, is_kept_for_members, is_remote
from storage.ids import partition_of, time_of
from storage.rows import Reader

# The circles of a local account, from the smallest to the largest.
READERS: Final = "readers"  # followers who are not suspended here
FOLLOWING: Final = "following"
FORMER: Final = "former"  # also those who once followed, or asked to
HOLDERS: Final = "holders"  # all who may have an item from `since_ms`, unless there is a block
ACQUAINTED: Final = "acquainted"  # all who have got, fetched or answered something
ANY_ITEM: Final = 1  # as `since_ms`: leaves out those who know only the profile
_NO_DELETIONS: Final = Deletions((), 0)


class Circle(NamedTuple):
    user: int
    kind: str
    since_ms: int = 0


class Activity(NamedTuple):
    signer: int
    json: Json
    people: tuple[int, ...] = ()  # remote accounts
    circles: tuple[Circle, ...] = ()
    note: msgspec.Struct | None = None  # a command for the record's partition, before anything is sent
    item: int = 0  # the post or comment that `people` get
    # Local accounts that the circles of others get to know, each with the time of its post, or 0.
    introduced: tuple[tuple[int, int], ...] = ()
    served: tuple[Circle, ...] = ()  # their inboxes have got the activity from an earlier record


def _also_to(activity: Activity, spreaders: Sequence[int]) -> Activity:
    """Add the servers that have a post through reposts and comments: those of remote accounts, and of the
    followers of local ones."""
    circles = (Circle(user, FOLLOWING) for user in spreaders)
    return activity._replace(people=(*activity.people, *spreaders), circles=(*activity.circles, *circles))


def parties(rows: Reader, change: Change | Unknown) -> tuple[int, ...]:
    """Return the ids whose rows decide about a record; none if it cannot concern other servers. Most records
    end here, so this reads little, and only the record's partition."""
    match change:
        case changes.Published() | changes.Returned() | changes.Edited() | changes.PostGone():
            return () if remote_account(rows, change.author) else (change.author,)
        case changes.ProfileChanged() | changes.AccountDeleted():
            return (change.user,) if has_rows(rows, change.user) else ()
        case changes.Liked():
            return (change.user,) if remote_account(rows, change.author) else ()
        case changes.Followed():
            follower = RemoteFollowerKey(partition_of(change.author), change.author, change.viewer)
            is_abroad = remote_account(rows, change.author) or REMOTE_FOLLOWERS.has(rows, follower)
            return (change.viewer,) if is_abroad else ()
        case changes.Unfollowed(author, viewer):
            follower = RemoteFollowerKey(partition_of(author), author, viewer)
            return (viewer,) if REMOTE_FOLLOWERS.has(rows, follower) else ()
        case changes.Restricted(user) if remote_account(rows, user):
            return (user,) if is_suspended(rows, user) else ()
        case changes.Commented() | changes.CommentEdited() | changes.CommentWithdrawn():
            if remote_object(rows, change.comment):
                return ()
            comment = COMMENTS.get(rows, CommentKey(change.post, change.comment))
            links = COMMENT_LINKS.get(rows, CommentLinksKey(change.post, change.comment))
            return comment.author if comment else change.post, *(links.mentions if links else ())
        case changes.MessageSent() | changes.MessageWithdrawn():
            conversation = CONVERSATIONS.get(rows, ConversationKey(change.conversation))
            if conversation is None or conversation.is_group or remote_object(rows, change.message):
                return ()
            return tuple(member.user for member in conversation.members)
        case ForServers():
            return change.user, change.other
    return ()


class Translation:
    """Of one record, from one snapshot."""

    def __init__(self, node: Node, rows: Reader, partition: int, offset: int, at_ms: int) -> None:
        self._rows, self._partition, self._offset, self._at_ms = rows, partition, offset, at_ms
        self._documents = Documents(node, rows)
        self._site, self._addresses = self._documents.site, self._documents.addresses
        self._attachments = Attachments(node, self._addresses.base)

    def activity(self, change: Change | Unknown) -> Activity | None:
        match change:
            case changes.Published() | changes.Returned() | ForServers("show"):
                return self._post("Create", change.other if isinstance(change, ForServers) else change.post)
            case changes.Edited():
                return self._post("Update", change.post)
            case changes.PostGone():
                return self._hidden_post(change)
            case ForServers("withdraw", author, post, is_public):
                return self._post_deletion(author, post, change.reposters, is_public=bool(is_public))
            case ForServers("withdraw_again", author, post):
                return self._repeated_deletion(author, post, change.reposters)
            case changes.Commented() if not self._was_imported(change):
                return self._comment(change)
            case changes.CommentEdited():
                return self._note("Update", change.comment, self._documents.comment(change.comment))
            case changes.CommentWithdrawn(owner, post, comment, user) if not self._has_opted_out(user):
                return self._withdrawn_comment(user, comment, post, owner)
            case ForServers("withdraw_comment", user, comment, post):
                return self._withdrawn_comment(user, comment, post, user)
            case ForServers("orphan", user, comment, post, audience, (owner,)) if not self._has_opted_out(
                user
            ):
                has_left = self._has_left_with(comment, post)
                return self._comment_deletion(user, comment, post, owner, audience) if has_left else None
            case changes.MessageSent():
                note = self._documents.message(change.conversation, change.message)
                return self._note("Create", change.message, note)
            case changes.MessageWithdrawn():
                return self._withdrawn_message(change.conversation, change.message)
            case changes.ProfileChanged(user) | ForServers("profile", user):
                return self._profile(user)
            case changes.AccountDeleted(user) if self._can_sign(user):
                return self._to_all("Delete", user, self._addresses.actor(user))
            case changes.Liked(author, post, user, version):
                like = LIKES.get(self._rows, LikeKey(post, user))
                return self._like(user, post, author, version) if like and like.version == version else None
            case changes.Followed(author, viewer, granted):
                return self._answer("Accept", author, viewer) if granted else self._follow(viewer, author)
            case ForServers():
                return self._other(change)
        return None

    def _other(self, change: ForServers) -> Activity | None:
        rows, user, other, number = self._rows, change.user, change.other, change.number
        match change.kind:
            case "accept" | "reject":
                return self._answer(change.kind.title(), user, other, change.text)
            case "follow":
                return self._follow(user, other, is_repeat=True)
            case "unfollow" if self._federates(user) or (
                self._can_sign(user) and USERS.has(rows, UserKey(user))
            ):
                return self._undo(self._to_account("Follow", user, other, self._sent(user, other)))
            case "unlike" if origin := remote_object(rows, other):
                return self._undo(self._like(user, other, origin.author, number))
            case "like_comment" if origin := remote_object(rows, other):
                is_liked = COMMENT_LIKES.has(rows, CommentLikeKey(origin.within, other, user))
                like = self._like(user, other, origin.author, self._offset) if is_liked else None
                return like and like._replace(note=NoteSent(other, user, self._offset))
            case "unlike_comment" if origin := remote_object(rows, other):
                return self._undo(self._like(user, other, origin.author, self._sent(user, other)))
            case "repost" if (number, other) in reposts_of(rows, user):
                return self._repost(user, other, number)
            case "unrepost":
                return self._undo(self._repost(user, other, number, is_undone=True))
            case "block" if self._federates(user):
                block = BLOCKS.get(rows, BlockKey(other, user))
                is_in_force = block is not None and block.by_other and block.since_ms == number
                return self._to_account("Block", user, other, number) if is_in_force else None
            case "unblock" if self._federates(user):
                return self._undo(self._to_account("Block", user, other, number))
            case "move" if self._federates(user) and (target := local_actor(rows, user).moved_to):
                move = self._to_all("Move", user, self._addresses.actor(user))
                return move._replace(json={**move.json, "target": target})
            case "flag":
                return self._flag(other, number, change.text)
        return None

    def _federates(self, user: int) -> bool:
        return policy.federating(self._rows, self._site, user) is not None

    def _has_opted_out(self, user: int) -> bool:
        account = USERS.get(self._rows, UserKey(user))
        return account is not None and account.more is not None and account.more.federates is False

    def _is_closed(self, user: int) -> bool:
        account = USERS.get(self._rows, UserKey(user))
        return (
            account is not None and not is_remote(account) and policy.approves_followers(self._site, account)
        )

    def _is_among_members(self, user: int) -> bool:
        return self._site.readers == MEMBERS or is_kept_for_members(USERS.get(self._rows, UserKey(user)))

    def _can_sign(self, user: int) -> bool:
        """Accounts that have left, or are suspended or deleted, can still take back what they have sent."""
        return bool(local_actor(self._rows, user).sealed_key)

    # --- posts, comments and messages --------------------------------------------------------------------
    def _post(self, kind: str, post_id: int) -> Activity | None:
        post = POSTS.get(self._rows, PostKey(post_id))
        if post is None or (is_imported(post) and kind == "Create" and not self._deletions(post_id).offsets):
            return None
        note = self._documents.post(post_id)
        activity = self._note(kind, post_id, note)
        if note is None or activity is None:
            return None
        if is_imported(post):  # servers have it only if they have fetched it
            holders = (Circle(post.author, HOLDERS, time_of(post_id)),)
            return activity._replace(people=(), circles=holders) if note.reach == EVERYONE else None
        if is_being_encoded(post) or self._attachments.awaits_smaller_video(post):
            return Activity(post.author, {}, note=AwaitVideos(post_id))
        if kind == "Update" and note.reach == EVERYONE:
            users = spreaders_of(self._rows, post_id, post.author)
            return _also_to(
                activity, [one for one in users if not hidden_between(self._rows, post.author, one)]
            )
        return activity

    def _comment(self, commented: changes.Commented) -> Activity | None:
        activity = self._note("Create", commented.comment, self._documents.comment(commented.comment))
        introduced = ((commented.user, 0), *self._author_of(commented.post, commented.author))
        return activity and activity._replace(introduced=introduced)

    def _author_of(self, post_id: int, author: int) -> tuple[tuple[int, int], ...]:
        return ((author, time_of(post_id)),) if self._federates(author) else ()

    def _was_imported(self, commented: changes.Commented) -> bool:
        """Comments that an archive brings along are older than the id of their post."""
        post = POSTS.get(self._rows, PostKey(commented.post))
        comment = COMMENTS.get(self._rows, CommentKey(commented.post, commented.comment))
        if post is None or comment is None:
            return False
        return is_imported(post) and comment.created_ms <= time_of(commented.post)

    def _note(self, kind: str, item: int, note: Note | None) -> Activity | None:
        deletions = self._deletions(item)
        if note is None or self._offset < max(deletions.offsets, default=0):
            return None  # if it is shown again, a later record says so
        json, unique = note.json, deletions.earlier + len(deletions.offsets)
        if kind == "Update":  # a moderator's mark is no edit, but servers ignore what is not later
            json = {**json, "updated": max(json.get("updated", ""), rfc3339(self._at_ms))}
            unique = self._offset
        circles: tuple[Circle, ...] = ()
        if note.reach == EVERYONE:
            users = dict.fromkeys((note.owner, note.author))
            circles = tuple(Circle(user, FOLLOWING) for user in users)
            circles += tuple(Circle(user, HOLDERS, time_of(item)) for user in users if kind == "Update")
        elif note.reach == FOLLOWERS:
            circles = (Circle(note.owner, READERS),)
        activity = self._documents.activity(kind, note.author, json, item, unique)
        return Activity(note.author, activity, note.addressed, circles, item=item if circles else 0)

    def _deletions(self, item: int) -> Deletions:
        return DELETIONS.get(self._rows, DeletionsKey(self._partition, item)) or _NO_DELETIONS

    def _deletion(
        self, user: int, item: int, circles: tuple[Circle, ...], post: int = 0, offset: int | None = None
    ) -> Activity | None:
        """`post`: of a comment. `offset`: of an earlier record whose deletion is repeated."""
        if not self._can_sign(user):
            return None
        deletions = self._deletions(item)
        offset = self._offset if offset is None else offset
        generation = deletions.earlier + bisect_left(deletions.offsets, offset)
        url = (self._addresses.comment if post else self._addresses.post)(item, generation)
        json = self._documents.activity("Delete", user, {"id": url, "type": "Tombstone"}, item, generation)
        return Activity(user, {**json, "to": [PUBLIC]}, (), circles, NoteDeletion(item, offset))

    def _hidden_post(self, gone: changes.PostGone) -> Activity | None:
        """A post that its author deletes has a record of its own, because its rows are about to end."""
        post = POSTS.get(self._rows, PostKey(gone.post))
        if self._offset not in self._deletions(gone.post).offsets:
            if post is None or is_deleted(post) or gone.audience not in (EVERYONE, FOLLOWERS):
                return None
            author = USERS.get(self._rows, UserKey(gone.author))
            if not (author and policy.has_opted_in(self._site, author)):
                return None
            if switches_of(self._rows, gone.post).stays_local:
                return None
        spreaders = spreaders_of(self._rows, gone.post, gone.author)
        return self._post_deletion(gone.author, gone.post, spreaders, is_public=gone.audience == EVERYONE)

    def _post_deletion(
        self, author: int, post: int, spreaders: Sequence[int], *, is_public: bool
    ) -> Activity | None:
        deletion = self._deletion(author, post, self._circles_with(author, post, is_public=is_public))
        is_spread = is_public and not self._is_among_members(author)
        return _also_to(deletion, spreaders) if deletion and is_spread else deletion

    def _repeated_deletion(self, author: int, post: int, spreaders: Sequence[int]) -> Activity | None:
        """Return the latest deletion of a public post for the servers that only further spreaders lead to."""
        earlier = [offset for offset in self._deletions(post).offsets if offset < self._offset]
        if not earlier or self._is_among_members(author):
            return None
        deletion = self._deletion(author, post, (), offset=earlier[-1])
        served = self._circles_with(author, post, is_public=True)
        return deletion and _also_to(deletion._replace(note=None, served=served), spreaders)

    def _circles_with(self, author: int, post: int, *, is_public: bool) -> tuple[Circle, ...]:
        """Return the circles that may have a post. That of a private account may have been public before."""
        if not is_public:
            return (Circle(author, FORMER),)
        if self._is_closed(author):
            return Circle(author, FORMER), Circle(author, ACQUAINTED, time_of(post))
        return (Circle(author, ACQUAINTED, ANY_ITEM),)

    def _withdrawn_comment(self, user: int, comment: int, post_id: int, owner: int) -> Activity | None:
        """The post may have been deleted or restricted since."""
        post = POSTS.get(self._rows, PostKey(post_id))
        if post is not None and audience_of(post) in (EVERYONE, FOLLOWERS):
            author = USERS.get(self._rows, UserKey(post.author))
            has_opted_in = author is not None and policy.has_opted_in(self._site, author)
            is_sent = has_opted_in and not switches_of(self._rows, post_id).stays_local
            if is_sent or self._has_left_with(comment, post_id):
                return self._comment_deletion(user, comment, post_id, post.author, audience_of(post))
        elif self._has_left_with(comment, post_id):
            return self._comment_deletion(user, comment, post_id, owner, EVERYONE)
        return None

    def _has_left_with(self, comment: int, post_id: int) -> bool:
        """Return whether the post is remote, or was withdrawn from other servers after this comment."""
        return bool(remote_object(self._rows, post_id)) or time_of(comment) <= self._deletions(post_id).at_ms

    def _comment_deletion(
        self, user: int, comment: int, post_id: int, owner: int, audience: str
    ) -> Activity | None:
        origin = remote_object(self._rows, post_id)  # an edit since the comment may have narrowed it
        is_public = audience == EVERYONE or (origin is not None and origin.updated_ms > time_of(comment))
        circles = self._circles_with(owner, post_id, is_public=is_public)
        if is_public and not self._is_closed(owner):
            circles += (Circle(user, ACQUAINTED, ANY_ITEM),)
        deletion = self._deletion(user, comment, circles, post_id)
        return deletion and deletion._replace(people=(owner,))

    def _withdrawn_message(self, conversation_id: int, message_id: int) -> Activity | None:
        conversation = CONVERSATIONS.get(self._rows, ConversationKey(conversation_id))
        message = MESSAGES_SENT.get(self._rows, MessageKey(conversation_id, message_id))
        if conversation is None or message is None or not message.gone or not self._can_sign(message.sender):
            return None
        others = tuple(member.user for member in conversation.members if member.user != message.sender)
        if not others:  # the recipient was deleted
            return None
        tombstone = {"id": self._addresses.message(conversation_id, message_id), "type": "Tombstone"}
        json = self._documents.activity("Delete", message.sender, tombstone, message_id)
        return Activity(message.sender, {**json, "to": list(map(self._documents.actor_id, others))}, others)

    # --- accounts ----------------------------------------------------------------------------------------
    def _to_all(self, kind: str, user: int, subject: Json | str) -> Activity:
        json = self._documents.activity(kind, user, subject, "actor", self._offset)
        audience = {"to": [PUBLIC], "cc": [self._addresses.followers(user)]}
        return Activity(user, {**json, **audience}, (), (Circle(user, ACQUAINTED),))

    def _profile(self, user: int) -> Activity | None:
        key = local_actor(self._rows, user).public_key
        actor = actor_documents.actor(self._documents, self._rows, user, key) if key else None
        return self._to_all("Update", user, {**actor, "updated": rfc3339(self._at_ms)}) if actor else None

    def _to_account(self, kind: str, user: int, other: int, number: int) -> Activity | None:
        remote = remote_account(self._rows, other)
        if remote is None:
            return None
        json = self._documents.activity(kind, user, remote.actor, other, number)
        return Activity(user, {**json, "to": [remote.actor]}, (other,))

    def _follow(self, user: int, author: int, *, is_repeat: bool = False) -> Activity | None:
        if not self._federates(user) or not FOLLOW_REQUESTS.has(self._rows, FollowRequestKey(author, user)):
            return None
        follow = self._to_account("Follow", user, author, self._offset)
        return follow and follow._replace(note=NoteSent(author, user, self._offset, is_repeat))

    def _sent(self, user: int, subject: int) -> int:
        """Return the number in the id of the activity that this record undoes."""
        sent = SENT.get(self._rows, SentKey(self._partition, subject, user))
        return max((offset for offset in (sent.offsets if sent else ()) if offset < self._offset), default=0)

    def _answer(self, kind: str, user: int, viewer: int, refused: str = "") -> Activity | None:
        """`refused`: the id of a follow that was never stored."""
        rows = self._rows
        follower = REMOTE_FOLLOWERS.get(rows, RemoteFollowerKey(self._partition, user, viewer))
        if refused and (account := remote_account(rows, viewer)):
            follower = RemoteFollower(refused, account.actor, account.inbox, 0)
        if follower is None or not follower.follow:
            return None
        is_granted = FOLLOWER_EDGES.has(rows, FollowerKey(user, viewer))
        if kind == "Accept" and not (is_granted and self._federates(user)):
            return None
        if kind == "Reject" and (is_granted or FOLLOW_REQUESTS.has(rows, FollowRequestKey(user, viewer))):
            return None  # the stored follow is a later one
        follow = {
            "id": follower.follow, "type": "Follow", "actor": follower.actor,
            "object": self._addresses.actor(user),
        }  # fmt: skip
        json = self._documents.activity(kind, user, follow, viewer, self._offset)
        return Activity(user, {**json, "to": [follower.actor]}, (viewer,))

    def _flag(self, author: int, subject: int, text: str) -> Activity | None:
        """Nothing in it tells who has reported."""
        remote, origin = remote_account(self._rows, author), remote_object(self._rows, subject)
        if remote is None:
            return None
        json = self._documents.activity("Flag", SITE_ACTOR, "", subject, self._at_ms)
        reported = [remote.actor, *([origin.url] if origin else [])]
        return Activity(SITE_ACTOR, {**json, "object": reported, "content": text}, (author,))

    # --- reactions ---------------------------------------------------------------------------------------
    def _like(self, user: int, item: int, author: int, number: int) -> Activity | None:
        origin = remote_object(self._rows, item)
        if origin is None or not self._federates(user):
            return None
        json = self._documents.activity("Like", user, origin.url, item, number)
        return Activity(user, {**json, "to": [self._documents.actor_id(author)]}, (author,))

    def _repost(self, user: int, post_id: int, number: int, *, is_undone: bool = False) -> Activity | None:
        rows = self._rows
        if not (self._can_sign(user) if is_undone else self._federates(user)):
            return None
        account, post = USERS.get(rows, UserKey(user)), POSTS.get(rows, PostKey(post_id))
        if account is None or post is None or (audience_of(post) != EVERYONE and not is_undone):
            return None
        is_public = policy.reach_of(rows, self._site, post_id, post) == EVERYONE
        if not (is_public or remote_object(rows, post_id) or (is_undone and self._was_public(post_id, post))):
            return None
        followers, author = self._addresses.followers(user), self._documents.actor_id(post.author)
        is_closed = policy.approves_followers(self._site, account)
        json = {
            **self._documents.activity("Announce", user, self._documents.post_id(post_id), number),
            "published": rfc3339(time_of(number)),
            "to": [followers if is_closed else PUBLIC],
            "cc": [url for url in (author, "" if is_closed else followers) if url],
        }
        if not is_closed and repost_reach(rows, user, post_id) == UNLISTED:
            json |= {"to": [followers], "cc": [url for url in (PUBLIC, author) if url]}
        if is_undone:
            former = (Circle(user, FORMER),) if not is_closed or self._has_opted_out(user) else ()
            return Activity(user, json, (post.author,), (Circle(user, FOLLOWING), *former))
        circle = Circle(user, READERS if is_closed else FOLLOWING)
        return Activity(
            user, json, (post.author,), (circle,), introduced=self._author_of(post_id, post.author)
        )

    def _was_public(self, post_id: int, post: Post) -> bool:
        """Return whether other servers could read a local post when it was reposted. They keep it if its
        author becomes private, limited or suspended."""
        author = USERS.get(self._rows, UserKey(post.author))
        if author is None or self._is_among_members(post.author):
            return False
        if switches_of(self._rows, post_id).stays_local:
            return False
        return policy.has_opted_in(self._site, author)

    def _undo(self, done: Activity | None) -> Activity | None:
        if done is None:
            return None
        json = self._documents.activity("Undo", done.signer, done.json, self._partition, self._offset)
        return done._replace(json={**json, "to": done.json["to"]})
