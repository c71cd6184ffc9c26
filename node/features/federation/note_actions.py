"""Decides what a remote note becomes here, and stores it after the checks that local texts pass.

| the note | becomes |
|---|---|
| answers a known post or comment, in public or for the followers of the post's author | a comment |
| has photos or videos, and is public or for followers | a post, if somebody here follows, opens or is named |
| otherwise names local accounts | a message to each, at first as a request |

The methods raise Malformed, Unreachable, Problem and Refused.
"""

from typing import Final

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from node.features.checks.publishing import before_publishing, screen_text
from node.features.federation import parsing, policy
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.addresses import Addresses, host_of, registered_domain
from node.features.federation.client import SERVERS_MAX, Budget, Client, Unreachable
from node.features.federation.object_commands import (
    ITEMS_MAX,
    DeleteObject,
    NarrowComment,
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
    RemoteObject,
    remote_account,
    remote_object,
)
from node.features.feeds import repost_actions
from node.features.messages.actions import open_pair
from node.features.posts.choices import Choices
from node.features.posts.commands import CAPTION_MAX
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.switch_rows import Switches
from node.features.posts.warning_rows import with_warning
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.runtime.remote_lookup import Resolved
from node.social import people
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of
from node.social.conversation_rows import TEXT_MAX
from node.social.feature_levels import Level
from node.social.hashtags import hashtags
from node.social.keys import CommentPostKey, PostKey
from node.social.mentions import MENTIONS_MAX
from node.social.newcomers import COMMENTS
from node.social.records import COMMENT_POSTS, FOLLOW_REQUESTS, POSTS
from node.social.validation import DAY_MS, is_blank
from node.social.visibility import audiences, withheld_comments
from storage.ids import partition_of

# Older posts are only shown in the grid. A delivery may be days late; a fetched post was not meant for feeds.
DELIVERED_AGE_MS_MAX: Final = 3 * DAY_MS
FETCHED_AGE_MS_MAX: Final = 10 * 60_000
PARENTS_MAX: Final = 3  # that are fetched to find the post of a reply
# For so long, a sender is asked to repeat what needs a third server that fails. Its later activities may
# wait.
PATIENCE_MS: Final = 10 * 60_000

log = get_logger("federation")


def is_temporary(error: Exception) -> bool:
    """Return whether the site is busy or failing, so that the sender should repeat its activity."""
    if isinstance(error, Problem):
        return error.status >= 500 or error.code == "rate_limited"
    return isinstance(error, Refused) and error.code == "unavailable"


def is_overdue(published_ms: int) -> bool:
    return 0 < published_ms < now_ms() - PATIENCE_MS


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
        await repost_actions.repost(self._actors.caller(booster), post_id)

    async def forget(self, url: str, author: int) -> None:
        """Delete what the object has become here, and never store it again."""
        mark = self._actors.mark(url)
        command = DeleteObject(mark.digest, author)
        await self._node.database.do(mark.partition, command, grows=False, delivered_to=ALL_DESTINATIONS)

    async def store(
        self, document: Json, budget: Budget, *, is_wanted: bool = False, parents: int = PARENTS_MAX
    ) -> Resolved:
        """Store or update a note that has come from its own server. `is_wanted`: somebody here has asked for
        it; otherwise it was delivered. Returns the post or comment."""
        note = parsing.parse_note(document, self._addresses.host)
        author, entry = await self._actors.require(note.author, budget), await self._actors.known(note.id)
        if entry is not None and entry.kind == GONE and entry.author == author.user:
            raise Malformed("this note was deleted")
        if entry is not None and entry.kind == POST and not note.files:  # an edit has removed them
            with self._node.database.read() as rows:
                before = remote_object(rows, entry.items[0][0])
            if before is not None and before.updated_ms < note.updated_ms:
                await self.forget(note.id, author.user)
            return Resolved()
        if entry is not None and entry.kind == COMMENT and not note.is_public and self._can_restrict_comments:
            await self._narrow_comment(note, author, *entry.items[0])
        if self._client.rule_for(note.id).rejects_media:
            note = note._replace(files=())
        named = await self.local_users((*note.mentions, *note.audience))
        is_new = entry is None or entry.kind == GONE
        if note.in_reply_to:
            parent = await self._parent(note, budget, parents if is_wanted or named else 0)
            is_stored = entry is not None and entry.kind == COMMENT
            has_place = parent.post and (is_stored or not await self._is_unverifiable(parent, author))
            if has_place and await self._is_comment(note, parent.post, () if is_stored else named):
                return await self._store_comment(note, author, parent, named, is_new=is_new)
        elif (
            note.files
            and (note.is_public or author.account.followers in note.audience)
            and (is_wanted or not is_new or named or await self.is_followed(author.user))
        ):
            return await self._store_post(note, author, named, is_new=is_new, is_wanted=is_wanted)
        if named and not is_wanted and (entry is None or entry.kind in (MESSAGE, GONE)):
            await self._store_messages(note, author, named)
        return Resolved()

    async def _parent(self, note: RemoteNote, budget: Budget, parents: int) -> Resolved:
        if not parents or not note.is_public:
            return await self.find(note.in_reply_to)
        try:
            return await self.fetch(note.in_reply_to, budget, parents - 1)
        except (Malformed, Refused, Problem, Unreachable) as error:
            if is_temporary(error) or (isinstance(error, Unreachable) and not is_overdue(note.published_ms)):
                raise
            log.debug("parent_not_stored", reason=str(error))
            return Resolved()

    @property
    def _can_restrict_comments(self) -> bool:
        return self._node.database.level >= Level.PHOTO_APPROVALS

    async def _is_unverifiable(self, parent: Resolved, author: Remote) -> bool:
        """Return whether only another server knows if the author may read the answered comment. This site
        does not know the remote followers of a remote account."""
        if not parent.comment:
            return False
        await self._node.database.require_current(partition_of(parent.post))
        with self._node.database.read() as rows:
            is_remote = remote_object(rows, parent.post) is not None
            return is_remote and bool(withheld_comments(rows, parent.post, [parent.comment], author.user))

    async def _is_comment(self, note: RemoteNote, post_id: int, named: tuple[int, ...]) -> bool:
        """A reply for its author's own followers, or for single people, must not become a comment. Nor does
        a restricted one below a public post, if one of the `named` people could read it only as a message."""
        if note.is_public:
            return True
        await self._node.database.require_current(partition_of(post_id))
        with self._node.database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
            if post is None:
                return False
            all_follow = all(FOLLOWERS in audiences(rows, post.author, user) for user in named)
            reaches = (EVERYONE, FOLLOWERS) if all_follow and self._can_restrict_comments else (FOLLOWERS,)
            if remote := remote_account(rows, post.author):
                return audience_of(post) in reaches and remote.followers in note.audience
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
        review = screen_text(self._node, caption, note.location, *(file.alt for file in note.files))
        choices = Choices(
            audience=EVERYONE if note.is_public else FOLLOWERS, mentions=named, is_covered=note.is_sensitive,
            warning=note.warning,
        )  # fmt: skip
        age_ms_max = FETCHED_AGE_MS_MAX if is_wanted else DELIVERED_AGE_MS_MAX
        command = StorePost(
            self._origin(POST, note, author, 0, is_new=is_new), caption, note.location, hashtags(caption),
            note.files, note.published_ms, 0 < note.published_ms < now_ms() - age_ms_max, choices,
            Switches(note.comments_off, note.reposts_off), review,
        )  # fmt: skip
        return Resolved(post=await self._execute(partition_of(author.user), command))

    async def _store_comment(
        self, note: RemoteNote, author: Remote, parent: Resolved, named: tuple[int, ...], *, is_new: bool
    ) -> Resolved:
        text = _with_links(note, COMMENT_MAX)
        review = await before_publishing(self._actors.caller(author), COMMENTS if is_new else "", text)
        origin = self._origin(COMMENT, note, author, parent.post, is_new=is_new)
        audience = FOLLOWERS if self._can_restrict_comments and not note.is_public else EVERYONE
        command = StoreComment(origin, text, parent.comment, named, note.published_ms, review, audience)
        return Resolved(post=parent.post, comment=await self._execute(partition_of(parent.post), command))

    async def _narrow_comment(self, note: RemoteNote, author: Remote, comment_id: int, post_id: int) -> None:
        """Restrict a stored comment to the followers of the post's author. If the note does not address
        them, only that author still sees the earlier text."""
        database, partition = self._node.database, partition_of(post_id)
        await database.require_current(partition)
        with database.read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
            if post is None:
                return
            remote = remote_account(rows, post.author)
        followers = remote.followers if remote else self._addresses.followers(post.author)
        audience = FOLLOWERS if followers in note.audience else ME
        await database.do(partition, NarrowComment(comment_id, author.user, note.updated_ms, audience))

    async def _store_messages(self, note: RemoteNote, author: Remote, named: tuple[int, ...]) -> None:
        text = _with_links(note, TEXT_MAX)
        screen_text(self._node, text)
        refusals = []
        for user in named[:ITEMS_MAX]:
            try:
                conversation = await open_pair(self._actors.caller(author), user)
                origin = self._origin(MESSAGE, note, author, conversation, is_new=True)
                unique = self._actors.mark(f"{note.id} {user}").digest
                await self._execute(partition_of(conversation), StoreMessage(origin, text, unique))
            except Refused as refusal:  # the other recipients may still get it
                if is_temporary(refusal):
                    raise
                refusals.append(refusal)
        if refusals:
            raise refusals[0]

    async def _execute(self, partition: int, command: StorePost | StoreComment | StoreMessage) -> int:
        """Return when the next activity can find the item."""
        database, index = self._node.database, command.origin.mark.partition
        item = (await database.do(partition, command, int, delivered_to=index)).result
        await database.require_visible(partition)
        return item


def _with_links(note: RemoteNote, length_max: int) -> str:
    """Return the text of a comment or a message, in which attachments are links. Raises Malformed."""
    text = "\n".join((with_warning(note.warning, note.text), *(file.url for file in note.files))).strip()
    if is_blank(text):
        raise Malformed("the note is empty")
    return shortened(text, length_max, note.page if note.is_public else "")
