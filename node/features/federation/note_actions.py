"""Decides what a remote note becomes here, and stores it after the checks that local texts pass.

| the note | becomes |
|---|---|
| answers a known post or comment, in public or for the followers of the post's author | a comment |
| has photos or videos, and is public or for followers | a post, if somebody here follows, opens or is named |
| otherwise names local accounts | a message to each, with the post that it answers |

Named accounts that a post does not reach get it as a message, too. An edit that leaves a post without photos
hides it until another edit brings some. If an edit brings the first ones, the note's messages stay, as copies
of the new post.

A reply becomes a post only if it continues its author's own thread, and cannot be a comment. Until all nodes
know unlisted notes and restricted comments, such notes become posts for followers, or messages.

The methods raise Malformed, Unreachable, Problem and Refused.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.features.checks.publishing import use_allowance
from node.features.federation import parsing, policy
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.addresses import Addresses, host_of, registered_domain, same_origin
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.media_commands import AddReplyFiles, NewFile, url_of
from node.features.federation.object_commands import (
    ITEMS_MAX,
    OBJECTS,
    DeleteObject,
    NarrowComment,
    RenameMessages,
    StoreComment,
    StoreMessage,
    StorePost,
)
from node.features.federation.parsing import Json, Malformed, RemoteNote
from node.features.federation.remote_text import shortened
from node.features.federation.rows import (
    COMMENT,
    GONE,
    MESSAGE,
    POST,
    Known,
    Mark,
    RemoteAccount,
    RemoteObject,
    known,
    remote_account,
    remote_object,
)
from node.features.federation.upkeep_commands import ExpireObject, ForgetKnown
from node.features.feeds import repost_actions
from node.features.feeds.repost_commands import UNLISTED
from node.features.messages.actions import open_pair
from node.features.moderation.decision_commands import notices
from node.features.moderation.decision_messages import OF_CONTENT
from node.features.moderation.notices import hidden_by
from node.features.posts.choices import Choices
from node.features.posts.commands import CAPTION_MAX
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.switch_rows import switches_of
from node.features.posts.warning_rows import with_warning
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.runtime.remote_lookup import Resolved
from node.social import people
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of, narrowest
from node.social.conversation_rows import (
    MESSAGES_SENT,
    PHOTOS_MAX,
    TEXT_MAX,
    Attachment,
    MessageKey,
    marks_of,
    pair_id,
)
from node.social.conversation_rows import POST as ATTACHED_POST
from node.social.feature_levels import Level
from node.social.findings import Review
from node.social.hashtags import hashtags
from node.social.keys import CommentKey, CommentPostKey, PostKey, UserKey
from node.social.mark_rows import Approved, Switches
from node.social.mentions import MENTIONS_MAX
from node.social.newcomers import COMMENTS
from node.social.published_texts import PublishedProse, marked_texts
from node.social.records import COMMENT_POSTS, FOLLOW_REQUESTS, POSTS, USERS
from node.social.records import COMMENTS as COMMENT_ROWS
from node.social.validation import DAY_MS, is_blank
from node.social.visibility import (
    addressed_comment,
    audiences,
    find_post,
    is_limited,
    stays_here,
    withheld_comments,
)
from storage.ids import partition_of

# Older posts are only shown in the grid. A delivery may be days late; a fetched post was not meant for feeds.
DELIVERED_AGE_MS_MAX: Final = 3 * DAY_MS
FETCHED_AGE_MS_MAX: Final = 10 * 60_000
PARENTS_MAX: Final = 3  # that are fetched to find the post of a reply
# For so long, a sender is asked to repeat what needs a third server that fails. Its later activities may
# wait.
PATIENCE_MS: Final = 10 * 60_000
_COPIES: Final = "copies of "  # precedes the id of a post in the name of the messages that it has become

log = get_logger("federation")


def is_temporary(error: Exception) -> bool:
    """Return whether the site is busy or failing, so that the sender should repeat its activity."""
    if isinstance(error, Problem):
        return error.status >= 500 or error.code == "rate_limited"
    return isinstance(error, Refused) and error.code == "unavailable"


def is_overdue(published_ms: int) -> bool:
    return 0 < published_ms < now_ms() - PATIENCE_MS


def _followers_of(owner: RemoteAccount, replier: Remote) -> str:
    """Return the collection of a post's author, unless that author claims the one of the replier."""
    is_claimed = owner.followers == replier.account.followers and owner.actor != replier.account.actor
    return "" if is_claimed else owner.followers


class Reply(msgspec.Struct, frozen=True):
    """The texts of a comment or message. Two commands store them, but they get one review."""

    text: PublishedProse
    files: tuple[NewFile, ...]
    review: Review | None = None


class Notes:
    def __init__(self, node: Node, client: Client, actors: Actors) -> None:
        self._node = node
        self._client = client
        self._actors = actors
        self._new_objects = Limit(node.settings.federation.objects_per_day, DAY_MS / 1000, SERVERS_MAX)

    @property
    def _addresses(self) -> Addresses:
        return policy.addresses_of(self._node.site.view())

    async def find(self, url: str) -> Resolved:
        """Return the post or comment with this id, and the post of that comment. Of ours, only those that
        other servers may know."""
        database = self._node.database
        if not self._addresses.is_own(url):
            entry = await self._actors.known(url)
            if entry is None or entry.kind not in (POST, COMMENT):
                return Resolved()
            item, within = entry.items[0]
            return Resolved(post=item) if entry.kind == POST else Resolved(post=within, comment=item)
        own = self._addresses.parse(url)
        if own is None or own.kind == "user" or partition_of(own.id) >= self._node.partitions:
            return Resolved()
        await database.require_current(partition_of(own.id))
        with database.read() as rows:
            of = COMMENT_POSTS.get(rows, CommentPostKey(own.id)) if own.kind == COMMENT else None
            post_id = of.post if of else own.id
            post = POSTS.get(rows, PostKey(post_id))
            if post is None or (
                remote_account(rows, post.author) is None
                and policy.reach_of(rows, self._node.site.view(), post_id, post) is None
            ):
                return Resolved()
            comment = COMMENT_ROWS.get(rows, CommentKey(post_id, own.id)) if of else None
            if comment is not None and stays_here(USERS.get(rows, UserKey(comment.author))):
                return Resolved()
        return Resolved(post=post_id, comment=own.id if of else 0)

    async def local_users(self, urls: tuple[str, ...]) -> tuple[int, ...]:
        """Return the federating accounts among these ids."""
        named = (self._addresses.parse(url) for url in dict.fromkeys(urls))
        users = [
            own.id
            for own in named
            if own and own.kind == "user" and partition_of(own.id) < self._node.partitions
        ]
        users = users[:MENTIONS_MAX]
        await self._node.database.require_current(*map(partition_of, users))
        with self._node.database.read() as rows:
            return tuple(user for user in users if policy.federating(rows, self._node.site.view(), user))

    async def fetch(self, url: str, budget: Budget, parents: int = PARENTS_MAX) -> Resolved:
        """Return the post or comment with this id, from its own server if it is not known."""
        if (stored := await self.find(url)).post or self._addresses.is_own(url):
            return stored
        document = await self._client.fetch(url, budget)
        if "Create" in parsing.types(document):  # some outboxes list only the ids of activities
            document = await self._client.fetch(parsing.id_of(document.get("object")), budget)
        return await self.store(document, budget, is_wanted=True, parents=parents)

    async def is_followed(self, user: int) -> bool:
        """A request counts, because the first post may overtake the `Accept`."""

        def read() -> bool:
            with self._node.database.read() as rows:
                return people.counts(rows, user).followers > 0 or any(FOLLOW_REQUESTS.scan(rows, user))

        if read():
            return True
        await self._node.database.require_current(partition_of(user))
        return read()

    async def share(self, booster: Remote, post_id: int, announce: Json) -> None:
        """Store a boost with its reach. One for single people only notifies the post's author."""
        caller, audience = self._actors.caller(booster), parsing.audience_of(announce)
        if parsing.is_public(announce):
            reach = UNLISTED if parsing.is_unlisted(announce) else EVERYONE
        else:
            reach = FOLLOWERS if not audience or booster.account.followers in audience else ME
        if reach and not self._is_upgraded:
            await repost_actions.undo_repost(caller, post_id)  # it may replace a public one
        else:
            await repost_actions.repost(caller, post_id, reach)

    async def forget(self, url: str, author: int) -> None:
        """Delete what the object has become here, and never store it again."""
        for name in (url, _COPIES + url):
            if name == url or await self._actors.known(name):
                mark = self._actors.mark(name)
                await self._tidy(mark.partition, DeleteObject(mark.digest, author))

    async def restore(self, url: str, group: str, budget: Budget) -> Resolved:
        """Like `fetch`, but a deleted note is stored anew if its server has it again, in this group, and
        no decision of our moderators stands against it."""
        entry, database = await self._actors.known(url), self._node.database
        if entry is None or entry.kind != GONE:
            return await self.fetch(url, budget)
        document, mark = await self._client.fetch(url, budget), self._actors.mark(url)
        if parsing.id_of(document) != url or group not in parsing.ids(document.get("audience")):
            raise Malformed("the note does not belong to this group")
        if await self._is_moderated(url, entry.author):
            raise Malformed("moderators have hidden, removed or covered this note")
        parent = await self.find(parsing.id_of(document.get("inReplyTo")))
        home = partition_of(parent.post or entry.author)
        await database.require_current(home)
        with database.read() as rows:
            stored = known(rows, Mark(home, mark.digest))
            items = [item for item, _ in stored.items] if stored else []
        for item in items:
            await self._tidy(home, ExpireObject(item, (0, 0)))
        await self._tidy(mark.partition, ForgetKnown((mark.digest,), entry.at_ms + 1))
        await database.require_visible(mark.partition)
        return await self.store(document, budget, is_wanted=True)

    async def _is_moderated(self, url: str, author: int) -> bool:
        """Return whether a decision hides, removes or covers what the note has become. It would not apply
        to a new item. The origin of an item outlives its deletion."""
        database = self._node.database
        await database.require_current(partition_of(author))
        with database.read() as rows:
            items = {
                item.id
                for _, notice in notices(rows, author)
                for item in notice.items
                if item.kind in OBJECTS and not notice.undone_ms
                if set(OF_CONTENT) & set(notice.actions) or hidden_by(notice.actions, item.before)
            }
        await database.require_current(*set(map(partition_of, items)))
        with database.read() as rows:
            return any((origin := remote_object(rows, item)) and origin.url == url for item in items)

    async def _tidy(
        self, partition: int, command: DeleteObject | ExpireObject | ForgetKnown | RenameMessages
    ) -> None:
        await self._node.database.do(partition, command, grows=False, delivered_to=ALL_DESTINATIONS)

    async def store(
        self, document: Json, budget: Budget, *, is_wanted: bool = False, parents: int = PARENTS_MAX
    ) -> Resolved:
        """Store or update a note that has come from its own server. `is_wanted`: somebody here has asked for
        it; otherwise it was delivered. Returns the post or comment."""
        note = parsing.parse_note(document, self._addresses.host)
        author, entry = await self._actors.require(note.author, budget), await self._actors.known(note.id)
        if entry is not None and entry.kind == GONE and entry.author == author.user:
            raise Malformed("this note was deleted")
        if note.is_unlisted and not self._is_upgraded:
            audience = (*note.audience, author.account.followers)
            note = note._replace(is_public=False, is_unlisted=False, audience=audience)
        kind = entry.kind if entry else GONE
        if entry is not None and kind != GONE:
            if entry.author != author.user or kind not in OBJECTS:
                raise Malformed("this id belongs to another object")
            # A repeated message may still lack some of its recipients.
            if kind != MESSAGE and not await self._is_later(note, entry.items[0][0]):
                return await self.find(note.id)
            if kind == COMMENT and not (note.is_public or self._is_upgraded):
                await self.forget(note.id, author.user)  # this version cannot replace the stored one
                return Resolved()
        has_files = bool(note.files)
        if self._client.rule_for_account(author.account).rejects_media:
            note = note._replace(files=())
        named = await self.local_users((*note.mentions, *note.audience))
        if entry is not None and kind == POST:
            await self._store_copies(note, author, named, is_wanted=is_wanted)
            if not has_files:
                note = note._replace(is_public=False, audience=())
            return await self._update_post(note, author, named, entry.items[0][0])
        if entry is not None and kind == COMMENT:
            return await self._update_comment(note, author, named, *entry.items[0])
        if entry is not None and kind == MESSAGE and await self._becomes_post(note, author, named, entry):
            mark, copies = self._actors.mark(note.id), self._actors.mark(_COPIES + note.id)
            await self._tidy(mark.partition, RenameMessages(mark.digest, author.user, copies))
            kind = GONE
        parent, is_own_thread = await self._parent(
            note, author, budget, parents, is_wanted=is_wanted, is_named=bool(named)
        )
        if kind == GONE:
            has_place = parent.post and not await self._is_unverifiable(parent, author)
            if has_place and await self._is_comment(note, author, parent.post, named):
                return await self._store_comment(note, author, parent, named, is_new=True)
            is_post = is_own_thread and note.files and await self._post_reaches(note, author, named)
            if is_post and (is_wanted or named or await self.is_followed(author.user)):
                await self._store_copies(note, author, named, is_wanted=is_wanted)
                return await self._store_post(note, author, named, is_new=True, is_wanted=is_wanted)
        if not is_wanted and (recipients := named or await self._owner(document, parent.post)):
            await self._store_messages(note, author, recipients, parent, entry)
        return Resolved()

    async def _becomes_post(
        self, note: RemoteNote, author: Remote, named: tuple[int, ...], messages: Known
    ) -> bool:
        """Return whether an edit makes a post of a note that has only become messages."""
        if self._node.database.level < Level.VERSION_1_2 or note.in_reply_to or not note.files:
            return False
        return (
            _post_audience(note, author) != ME
            and (bool(named) or await self.is_followed(author.user))
            and await self._is_later(note, messages.items[0][0])
            and not await self._is_moderated(note.id, author.user)
        )

    async def _store_copies(
        self, note: RemoteNote, author: Remote, named: tuple[int, ...], *, is_wanted: bool
    ) -> None:
        """Send or update the messages for those whom a post names but does not reach. They come before the
        post, because a repeated activity stops at a stored post."""
        if is_wanted or not named:
            return
        entry, audience = await self._actors.known(_COPIES + note.id), _post_audience(note, author)
        pairs = {conversation for _, conversation in entry.items} if entry else set()
        await self._node.database.require_current(partition_of(author.user))
        with self._node.database.read() as rows:
            recipients = tuple(
                user
                for user in named
                if pair_id(author.user, user) in pairs or audience not in audiences(rows, author.user, user)
            )
        if not recipients:
            return
        try:
            await self._store_messages(note, author, recipients, Resolved(), entry, _COPIES)
        except (Malformed, Problem, Refused) as error:
            if is_temporary(error):
                raise
            log.info("post_not_sent_as_message", reason=str(error))
        if (original := await self._actors.known(note.id)) and original.kind == GONE:  # deleted meanwhile
            await self.forget(note.id, author.user)

    async def _is_later(self, note: RemoteNote, item: int) -> bool:
        await self._node.database.require_current(partition_of(item))
        with self._node.database.read() as rows:
            before = remote_object(rows, item)
        return before is not None and before.updated_ms < note.updated_ms

    async def _post_reaches(self, note: RemoteNote, author: Remote, named: tuple[int, ...]) -> bool:
        """Return whether a post can have the note's audience. A reply must reach all whom it names."""
        audience = _post_audience(note, author)
        if audience != FOLLOWERS or not note.in_reply_to:
            return audience != ME
        await self._node.database.require_current(partition_of(author.user))
        with self._node.database.read() as rows:
            return all(FOLLOWERS in audiences(rows, author.user, user) for user in named)

    async def _owner(self, document: Json, post_id: int) -> tuple[int, ...]:
        """Return the local author of the answered post, if a reply that names nobody is meant for them."""
        with self._node.database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id)) if post_id else None
        if post and (
            parsing.is_public(document)
            or self._addresses.followers(post.author) in parsing.audience_of(document)
        ):
            return await self.local_users((self._addresses.actor(post.author),))
        return ()

    async def _parent(
        self,
        note: RemoteNote,
        author: Remote,
        budget: Budget,
        parents: int,
        *,
        is_wanted: bool,
        is_named: bool,
    ) -> tuple[Resolved, bool]:
        """Return what the note answers, and whether it begins or continues a thread of its own author.

        A reply may overtake its parent, which is then fetched. It is treated as if it had been delivered,
        unless somebody here needs it to read a public reply."""
        url = note.in_reply_to
        if not url:
            return Resolved(), True
        parent, is_near = await self.find(url), same_origin(url, note.id)
        is_own = is_near and set(note.mentions) <= {note.author}  # a guess, if the parent cannot be read
        is_unknown = not (parent.post or self._addresses.is_own(url) or await self._actors.known(url))
        if is_unknown and parents and (is_wanted or is_named or is_near):
            try:
                document = await self._client.fetch(url, budget)
                is_own = parsing.author_of(document) == note.author
                is_needed = is_wanted or (is_named and note.is_public)
                parent = await self.store(document, budget, is_wanted=is_needed, parents=parents - 1)
            except (Malformed, Refused, Problem, Unreachable) as error:
                can_wait = note.is_public and not is_overdue(note.published_ms)
                if is_temporary(error) or (isinstance(error, Unreachable) and can_wait):
                    raise
                log.debug("parent_not_stored", reason=str(error))
        if parent.post:
            with self._node.database.read() as rows:
                origin = remote_object(rows, parent.post)
            is_own = origin is not None and origin.author == author.user
        return parent, is_own

    @property
    def _is_upgraded(self) -> bool:
        """Whether all nodes know restricted comments and reposts, unlisted notes, and photos in replies."""
        return self._node.database.level >= Level.VERSION_1_1

    async def _is_unverifiable(self, parent: Resolved, author: Remote) -> bool:
        """Return whether only another server knows if the author may read the answered comment. This site
        does not know the remote followers of a remote account."""
        if not parent.comment:
            return False
        await self._node.database.require_current(partition_of(parent.post))
        with self._node.database.read() as rows:
            is_remote = remote_object(rows, parent.post) is not None
            return is_remote and bool(withheld_comments(rows, parent.post, [parent.comment], author.user))

    async def _is_comment(
        self, note: RemoteNote, author: Remote, post_id: int, named: tuple[int, ...]
    ) -> bool:
        """A reply for its author's own followers, or for single people, must not become a comment. Nor does
        a restricted one below a public post, if one of the `named` people could read it only as a message."""
        if note.is_public or not self._is_upgraded:
            return note.is_public
        await self._node.database.require_current(partition_of(post_id))
        with self._node.database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
            if post is None:
                return False
            all_follow = all(FOLLOWERS in audiences(rows, post.author, user) for user in named)
            reaches = (EVERYONE, FOLLOWERS) if all_follow else (FOLLOWERS,)
            if remote := remote_account(rows, post.author):
                return audience_of(post) in reaches and _followers_of(remote, author) in note.audience
            reach = policy.reach_of(rows, self._node.site.view(), post_id, post)
        return reach in reaches and self._addresses.followers(post.author) in note.audience

    def _origin(
        self, kind: str, note: RemoteNote, author: Remote, within: int, *, is_new: bool
    ) -> RemoteObject:
        """Count a new object against the limit of its server."""
        if (
            is_new
            and not (verdict := self._new_objects.take(registered_domain(host_of(note.id)), now_s())).allowed
        ):
            raise refused("new_object", verdict)
        updated_ms = min(note.updated_ms, now_ms() + DAY_MS)
        return RemoteObject(
            kind,
            note.id,
            self._actors.mark(note.id),
            author.user,
            updated_ms,
            note.page,
            note.replies,
            within,
        )

    async def _store_post(
        self, note: RemoteNote, author: Remote, named: tuple[int, ...], *, is_new: bool, is_wanted: bool
    ) -> Resolved:
        caption = shortened(with_warning(note.warning, note.text), CAPTION_MAX, note.page)
        choices = Choices(
            audience=_post_audience(note, author), mentions=named, is_covered=note.is_sensitive,
            warning=note.warning,
        )  # fmt: skip
        age_ms_max = FETCHED_AGE_MS_MAX if is_wanted else DELIVERED_AGE_MS_MAX
        command = StorePost(
            self._origin(POST, note, author, 0, is_new=is_new), caption, note.location, hashtags(caption),
            note.files, note.published_ms, 0 < note.published_ms < now_ms() - age_ms_max, choices,
            await self._switches(note, author), None,
        )  # fmt: skip
        return Resolved(post=await self._execute(partition_of(author.user), command))

    async def _switches(self, note: RemoteNote, author: Remote) -> Switches:
        switches = Switches(note.comments_off, note.reposts_off, is_unlisted=note.is_unlisted)
        if self._node.database.level < Level.VERSION_1_2:
            return switches
        followers = author.account.followers
        following = f"{followers.removesuffix('/followers') or note.author}/following"  # it is not stored

        async def approved(urls: tuple[str, ...]) -> Approved | None:
            users = await self.local_users(urls)
            exempt = Approved(bool(followers) and followers in urls, following in urls, users)
            return None if exempt == Approved() else exempt

        return replace(
            switches,
            likes_off=note.likes_off,
            commenters=await approved(note.commenters) if note.comments_off else None,
            reposters=await approved(note.reposters) if note.reposts_off else None,
            likers=await approved(note.likers) if note.likes_off else None,
        )

    async def _update_post(
        self, note: RemoteNote, author: Remote, named: tuple[int, ...], post_id: int
    ) -> Resolved:
        if not note.files or _post_audience(note, author) == ME:
            await self._narrow_post(note, author, post_id)
            return Resolved()
        try:
            return await self._store_post(note, author, named, is_new=False, is_wanted=False)
        except (Problem, Refused) as error:
            if not is_temporary(error):
                await self._narrow_post(note, author, post_id)
            raise

    async def _narrow_post(self, note: RemoteNote, author: Remote, post_id: int) -> None:
        """Apply only the restrictions of an update whose content is not stored."""
        with self._node.database.read() as rows:
            post, before = POSTS.get(rows, PostKey(post_id)), switches_of(rows, post_id)
            if post is None:
                return
            files = tuple(
                NewFile(url_of(rows, post.author, entry.media), alt=entry.alt) for entry in post.media
            )
        choices = Choices(audience=narrowest(audience_of(post), _post_audience(note, author)))
        is_unlisted = note.is_unlisted or before.is_unlisted
        command = StorePost(
            self._origin(POST, note, author, 0, is_new=False), post.caption, post.location, post.hashtags,
            files, post.created_ms, False, choices,
            replace(await self._switches(note, author), is_unlisted=is_unlisted), None,
        )  # fmt: skip
        await self._execute(partition_of(post_id), command, checked=command)  # its texts are the stored ones

    async def _update_comment(
        self, note: RemoteNote, author: Remote, named: tuple[int, ...], comment_id: int, post_id: int
    ) -> Resolved:
        if note.is_unlisted or not note.is_public:
            await self._narrow_comment(note, author, comment_id, post_id)
        if not await self._is_comment(note, author, post_id, ()):
            return Resolved()
        return await self._store_comment(note, author, Resolved(post=post_id), named, is_new=False)

    async def _store_comment(
        self, note: RemoteNote, author: Remote, parent: Resolved, named: tuple[int, ...], *, is_new: bool
    ) -> Resolved:
        caller = self._actors.caller(author)
        reply = await caller.check(Reply(self._text(note, COMMENT_MAX), note.files), counts=False)
        await use_allowance(caller, COMMENTS if is_new else "", marked_texts(reply))
        origin = self._origin(COMMENT, note, author, parent.post, is_new=is_new)
        command = StoreComment(
            origin, reply.text, parent.comment, named, note.published_ms, reply.review,
            EVERYONE if note.is_public else FOLLOWERS, note.is_unlisted, await self._add_files(note, origin),
        )  # fmt: skip
        comment = await self._execute(partition_of(parent.post), command, checked=reply)
        return Resolved(post=parent.post, comment=comment)

    async def _narrow_comment(self, note: RemoteNote, author: Remote, comment_id: int, post_id: int) -> None:
        """Unlist a stored comment, or restrict it to the followers of the post's author. If the note does not
        address them, only that author still sees the earlier text."""
        database, partition = self._node.database, partition_of(post_id)
        await database.require_current(partition)
        with database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
            if post is None:
                return
            remote = remote_account(rows, post.author)
        followers = _followers_of(remote, author) if remote else self._addresses.followers(post.author)
        audience = EVERYONE if note.is_public else FOLLOWERS if followers in note.audience else ME
        await database.do(
            partition, NarrowComment(comment_id, author.user, note.updated_ms, audience, note.is_unlisted)
        )

    async def _store_messages(
        self,
        note: RemoteNote,
        author: Remote,
        named: tuple[int, ...],
        parent: Resolved,
        entry: Known | None,
        prefix: str = "",
    ) -> None:
        """`entry` is what `prefix` and the note's id name."""
        caller, parent = self._actors.caller(author), await self._subject_of(note, author, parent)
        review = (await caller.check(Reply(self._text(note, TEXT_MAX), note.files), counts=False)).review
        stored = {within: item for item, within in entry.items} if entry else {}
        refusals = []
        for user in named[:ITEMS_MAX]:
            try:
                is_new = pair_id(author.user, user) not in stored
                if is_comment := is_new and review is None and self._could_comment(author, parent, user):
                    await use_allowance(caller, COMMENTS, marked_texts(Reply(note.text, ())))
                conversation = await open_pair(caller, user, for_comment=is_comment)
                if is_new or await self._is_later(note, stored[conversation]):
                    origin = self._origin(MESSAGE, note, author, conversation, is_new=is_new)
                    origin = replace(origin, mark=self._actors.mark(prefix + note.id))
                    answers = (parent.comment or parent.post) if is_comment else 0
                    await self._store_message(note, origin, user, parent.post, answers)
            except Refused as refusal:  # the other recipients may still get it
                if is_temporary(refusal):
                    raise
                refusals.append(refusal)
        if refusals:
            raise refusals[0]

    async def _subject_of(self, note: RemoteNote, author: Remote, parent: Resolved) -> Resolved:
        """Return the parent, or what the author's earlier private reply answers if the note continues it."""
        entry = await self._actors.known(note.in_reply_to) if note.in_reply_to and not parent.post else None
        if entry is None or (entry.kind, entry.author) != (MESSAGE, author.user):
            return parent
        await self._node.database.require_current(*(partition_of(item) for item, _ in entry.items))
        with self._node.database.read() as rows:
            for item, conversation in entry.items:
                message = MESSAGES_SENT.get(rows, MessageKey(conversation, item))
                if message and message.attachment:
                    post_id, answered = message.attachment.id, marks_of(rows, conversation, item).answers
                    return Resolved(post=post_id, comment=0 if answered == post_id else answered)
        return parent

    def _could_comment(self, author: Remote, parent: Resolved, user: int) -> bool:
        """Return whether a comment in this place would be accepted, and notify the user of an answer."""
        if not (parent.post and self._is_upgraded):
            return False
        with self._node.database.read() as rows:
            post, account = find_post(rows, parent.post, author.user), USERS.get(rows, UserKey(author.user))
            if post is None or account is None or is_limited(account):
                return False
            if switches_of(rows, parent.post).comments_off or not find_post(rows, parent.post, user):
                return False
            if not parent.comment:
                return user == post.author
            comment = addressed_comment(rows, parent.post, parent.comment, author.user)
        return comment is not None and user in (post.author, comment.author)

    async def _store_message(
        self, note: RemoteNote, origin: RemoteObject, user: int, post_id: int, answers: int
    ) -> None:
        unique = self._actors.mark(f"{note.id} {user}").digest
        with self._node.database.read() as rows:
            post = Attachment(ATTACHED_POST, post_id) if post_id and find_post(rows, post_id, user) else None
        if self._is_upgraded:
            photos = await self._add_files(note, origin)
            command = StoreMessage(
                origin, self._text(note, TEXT_MAX), unique, photos, post, updates=True, answers=answers
            )
        else:
            link = f"\n\n{self._addresses.base}/p/{post_id}" if post else ""
            command = StoreMessage(origin, self._text(note, TEXT_MAX - len(link)) + link, unique)
        await self._execute(partition_of(origin.within), command)

    async def _add_files(self, note: RemoteNote, origin: RemoteObject) -> tuple[int, ...]:
        """Store the files of a note that was checked as a `Reply`."""
        if not (note.files and self._is_upgraded):
            return ()
        command = AddReplyFiles(
            origin.author, origin.within, note.files[:PHOTOS_MAX], note.is_sensitive, origin.kind == COMMENT
        )
        caller = Caller.on_behalf_of(self._node, origin.author)
        return await caller.do(caller.home, command, tuple[int, ...], checked=command)

    def _text(self, note: RemoteNote, length_max: int) -> str:
        """Return the text of a comment or a message, with links to the files that it cannot show. Raises
        Malformed."""
        linked = note.files[PHOTOS_MAX:] if self._is_upgraded else note.files
        text = "\n".join((with_warning(note.warning, note.text), *(file.url for file in linked))).strip()
        if is_blank(text) and not note.files:
            raise Malformed("the note is empty")
        return shortened(text, length_max, note.page if note.is_public else "")

    async def _execute(
        self,
        partition: int,
        command: StorePost | StoreComment | StoreMessage,
        checked: msgspec.Struct | None = None,
    ) -> int:
        """Return when the next activity can find the item, and its photos can be served."""
        database, has_photos = self._node.database, not isinstance(command, StorePost) and command.photos
        awaited = ALL_DESTINATIONS if has_photos else command.origin.mark.partition
        caller = Caller.on_behalf_of(self._node, command.origin.author)
        item = await caller.do(partition, command, int, checked=checked, delivered_to=awaited)
        await database.require_visible(partition)
        return item


def _post_audience(note: RemoteNote, author: Remote) -> str:
    return EVERYONE if note.is_public else FOLLOWERS if author.account.followers in note.audience else ME
