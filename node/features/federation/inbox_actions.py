"""The inbox: verifies an activity, and carries it out with the actions of local users before it answers.

So a 202 means that the effect is stored, or that repeating the activity is useless. Signer, actor, object and
author must have one origin. An activity that somebody else has signed is only a hint to ask its origin.
"""

from collections.abc import Awaitable, Callable
from functools import partial
from itertools import islice
from typing import Final

import trio

from cluster.clock import now_s
from cluster.partition.commands import Refused
from node.features.blocks.commands import BlockUser
from node.features.checks.publishing import use_allowance
from node.features.comments.actions import like_comment
from node.features.deletion.commands import DeleteAccount
from node.features.federation import parsing, policy, signatures
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.actor_commands import NoteMove, RemoteFollow
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import host_of, registered_domain, same_origin
from node.features.federation.client import SERVERS_MAX, Budget, Client, Gone, Missing, Unreachable
from node.features.federation.contacts import Contacts
from node.features.federation.delivery.acquaintances import Acquaintances, note_new_inbox
from node.features.federation.delivery_commands import RefuseFollow
from node.features.federation.follower_sync import HEADER as SYNC_HEADER
from node.features.federation.follower_sync import FollowerSync
from node.features.federation.move_actions import Moves
from node.features.federation.note_actions import Notes, is_overdue, is_temporary
from node.features.federation.object_commands import OBJECTS
from node.features.federation.order_actions import Incoming, Order, is_replaced_follow
from node.features.federation.parsing import Json, Malformed
from node.features.federation.remote_text import plain
from node.features.federation.rows import BLOCK, FOLLOW, LIKE, MESSAGE, REPOST, Known, local_actor
from node.features.federation.signatures import BadSignature, SignedRequest
from node.features.follows import actions as follows
from node.features.follows.edges import FollowState, follow_state
from node.features.moderation.actions import report
from node.features.posts import actions as posts
from node.runtime.caller import Caller
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import Limit, refused
from node.runtime.remote_lookup import Resolved
from node.social import findings
from node.social.audiences import EVERYONE, audience_of
from node.social.feature_levels import Level
from node.social.keys import PostKey, UserKey
from node.social.newcomers import FOLLOWS
from node.social.records import FOLLOW_REQUESTS, FOLLOWERS, POSTS, USERS
from node.social.visibility import NOBODY, account_access, comment_audience, stays_here
from storage.ids import partition_of

BURST_S: Final = 10  # for which a server may send all its activities at once
AT_ONCE_MAX: Final = 256  # activities that name keys of one registered domain
TIMEOUT_S: Final = 25.0  # for an activity, with all its fetches
REPORTED_MAX: Final = 20  # objects of one report
MOVED_AT_ONCE: Final = 100  # followers that are read together
NO_ACCOUNT: Final = "there is no such account here"
SUSPENDED: Final = "the account is suspended here"
_REFERENCES: Final = ("inReplyTo", "quote", "quoteUrl", "quoteUri", "to", "cc")  # of a note
# A suspended sender does not repeat these later. Its `Follow` is read only to be rejected, and its `Move`
# only to restrict the new account.
_WHILE_SUSPENDED: Final = frozenset({"Delete", "Undo", "Block", "Reject", "Follow", "Move"})
_UNDONE: Final = {"Follow": FOLLOW, "Like": LIKE, "EmojiReact": LIKE, "Announce": REPOST, "Block": BLOCK}

log = get_logger("federation")


def _may_give_up(activity: Json, sender: str) -> bool:
    """Return whether an activity has waited long enough for an object on a third server."""
    is_elsewhere = host_of(parsing.id_of(activity.get("object"))) != sender
    return is_elsewhere and is_overdue(parsing.time_ms(activity.get("published")))


def _is_removal(activity: Json, group: str) -> bool:
    """A `Remove` with another target only unpins a post, or dismisses a moderator."""
    kinds = parsing.types(activity)
    return "Delete" in kinds or ("Remove" in kinds and parsing.id_of(activity.get("target")) in ("", group))


class Inbox:
    def __init__(
        self,
        node: Node,
        client: Client,
        actors: Actors,
        notes: Notes,
        moves: Moves,
        contacts: Contacts,
        keys: ActorKeys,
    ) -> None:
        self._node, self._client, self._actors, self._notes = node, client, actors, notes
        self._moves, self._contacts, self._acquaintances = moves, contacts, Acquaintances(node, keys)
        self._rate = Limit(node.settings.federation.activities_per_s * BURST_S, BURST_S, SERVERS_MAX)
        self._order, self._followers = Order(node, client, actors), FollowerSync(node, client)
        self._under_way: dict[str, int] = {}
        self._handlers: dict[str, Callable[[Incoming], Awaitable[None]]] = {
            "Create": self._create, "Update": self._update, "Delete": self._delete, "Follow": self._follow,
            "Accept": self._accept, "Reject": self._reject, "Like": self._like, "EmojiReact": self._like,
            "Announce": self._announce, "Block": self._block, "Undo": self._undo, "Flag": self._flag,
            "Move": self._move,
        }  # fmt: skip

    async def receive(self, request: SignedRequest, address: str) -> None:
        """Raises Problem: unauthenticated, forbidden, malformed_json, and the temporary ones."""
        try:
            key_id = signatures.key_id_of(request, now_s())
        except BadSignature as error:
            raise Problem("unauthenticated", str(error)) from None
        if self._client.rule_for(key_id).level == policy.BLOCK:
            raise Problem("forbidden", f"this site does not federate with {host_of(key_id)}")
        try:
            activity = parsing.decode(request.body)
        except Malformed as error:
            raise Problem("malformed_json", str(error)) from None
        domain = registered_domain(host_of(key_id))
        if self._under_way.get(domain, 0) >= AT_ONCE_MAX:
            raise Problem("unavailable", "too many activities at once", {"Retry-After": "10"})
        self._under_way[domain] = self._under_way.get(domain, 0) + 1
        try:
            with trio.fail_after(TIMEOUT_S):
                await self._receive(request, key_id, address, activity)
        except (Unreachable, trio.TooSlowError) as error:
            raise Problem(
                "unavailable", str(error) or "fetching took too long", {"Retry-After": "60"}
            ) from None
        finally:
            self._under_way[domain] -= 1
            if not self._under_way[domain]:
                del self._under_way[domain]

    async def _receive(self, request: SignedRequest, key_id: str, address: str, activity: Json) -> None:
        actor, kinds, budget = parsing.id_of(activity.get("actor")), parsing.types(activity), Budget()
        if not actor:
            raise Problem("malformed_json", "an activity needs an actor")
        is_farewell = "Delete" in kinds and parsing.id_of(activity.get("object")) == actor
        if is_farewell and await self._actors.stored(actor) is None:
            return  # its key cannot be fetched any more
        try:
            sender = await self._actors.signer(request, key_id, address, budget)
        except (BadSignature, Malformed, Refused) as error:
            raise Problem("unauthenticated", str(error)) from None
        host = host_of(key_id)
        if not (verdict := self._rate.take(registered_domain(host), now_s())).allowed:
            raise refused("inbox", verdict)
        is_forwarded, identifier = actor != sender.account.actor, parsing.id_of(activity)
        if is_forwarded and not kinds & {"Create", "Update", "Delete"}:
            raise Problem("unauthenticated", "the activity is not signed by its actor")
        if not is_forwarded and identifier and not same_origin(identifier, actor):
            raise Problem("unauthenticated", "the id of the activity is not on the server of its actor")
        for server in {host, host_of(sender.account.inbox), host_of(sender.account.shared_inbox)} - {""}:
            self._contacts.received(server)  # a host that only has inboxes never sends anything itself
        try:
            if is_forwarded:
                await self._check_hint(activity, budget)
            elif handler := next(
                (self._handlers[kind] for kind in sorted(kinds) if kind in self._handlers), None
            ):
                sender = await self._moves.inherit(sender)
                is_profile = "Update" in kinds and parsing.id_of(activity.get("object")) == actor
                if not (sender.is_active or is_profile or kinds & _WHILE_SUSPENDED):
                    raise Malformed(SUSPENDED)
                incoming = Incoming(activity, sender, self._actors.caller(sender), budget)
                await self._note_copies(incoming)
                if sender.is_active and (header := request.headers.get(SYNC_HEADER.lower())):
                    await self._followers.compare(incoming, header)
                await handler(incoming)
        except (Malformed, Refused, Problem, Unreachable) as error:
            if is_temporary(error) or (isinstance(error, Unreachable) and not _may_give_up(activity, host)):
                raise
            reason = error.detail if isinstance(error, Problem) else str(error)
            self._contacts.dropped(host, f"{min(kinds)[:20]}: {reason}")
            log.info("activity_dropped", server=host, type=min(kinds)[:20], reason=reason)

    async def _note_copies(self, incoming: Incoming) -> None:
        """A server that names our post, comment or account has a copy, even if its activity is refused."""
        addresses = policy.addresses_of(self._node.site.view())
        named = (incoming.json.get("object"), *map(incoming.embedded.get, _REFERENCES))
        urls = dict.fromkeys(url for value in named for url in parsing.ids(value))
        for own in islice(filter(None, map(addresses.parse, urls)), REPORTED_MAX):
            await self._acquaintances.note_copy(incoming.sender, own)

    async def _check_hint(self, activity: Json, budget: Budget, group: str = "") -> None:
        """Servers pass on replies, and their deletions, to the followers of the post's author. `group` is on
        the object's server and has removed it, which counts if the object names it as its audience."""
        url, embedded = parsing.id_of(activity.get("object")), parsing.first_object(activity.get("object"))
        entry, parent = await self._actors.known(url), parsing.id_of(embedded.get("inReplyTo"))
        if entry is not None and entry.kind in OBJECTS:
            if "Create" in parsing.types(activity):
                return
        elif "Create" not in parsing.types(activity) or not (
            parent and (await self._notes.find(parent)).post
        ):
            return
        try:
            document = await self._client.fetch(url, budget)
        except Missing as error:
            if not isinstance(error, Gone) and entry is not None and not await self._is_public(entry):
                return  # its server hides it from the site's actor, so anybody could have it deleted
            document = {"type": "Tombstone"}
        if "Tombstone" not in parsing.types(document) and group not in parsing.ids(document.get("audience")):
            await self._notes.store(document, budget)
        elif entry is not None and "Delete" in parsing.types(activity):
            await self._notes.forget(url, entry.author)

    async def _is_public(self, entry: Known) -> bool:
        item, within = entry.items[0]
        await self._node.database.require_current(partition_of(item))
        with self._node.database.read() as rows:
            post = None if entry.kind == MESSAGE else POSTS.get(rows, PostKey(within or item))
            kept = comment_audience(rows, within, item) if post and within else EVERYONE
        return post is not None and audience_of(post) == kept == EVERYONE

    # --- objects ---------------------------------------------------------------------------------------
    async def _own_object(self, incoming: Incoming) -> Json:
        if not same_origin(incoming.subject, incoming.sender.account.actor):
            raise Malformed("the object is not on the server of the actor")
        if parsing.types(incoming.embedded):
            return incoming.embedded
        return await self._client.fetch(incoming.subject, incoming.budget)

    async def _create(self, incoming: Incoming) -> None:
        document = await self._own_object(incoming)
        if (await self._store(incoming, document)).post:
            await self._order.note_first_version(incoming, document)

    async def _update(self, incoming: Incoming) -> None:
        document = await self._own_object(incoming)
        if parsing.id_of(document) == incoming.sender.account.actor:
            if await self._order.is_latest_profile(incoming):
                updated = await self._actors.store(document)
                await note_new_inbox(self._node.database, incoming.sender, updated)
                await self._note_moved_to(incoming, updated)
            elif parsing.is_restricted(document):  # its id may be in use again
                await self._actors.fetch(incoming.sender.account.actor, incoming.budget)
        elif dated := await self._order.dated(incoming, document):
            await self._store(incoming, dated)

    async def _note_moved_to(self, incoming: Incoming, updated: Remote) -> None:
        """Some moves arrive only in a profile. That is stored even if the new account does not answer."""
        if updated.account.moved_to not in ("", updated.account.actor):
            try:
                await self._restrict_heir(incoming, updated.account.moved_to)
            except (Malformed, Unreachable, Problem, Refused) as error:
                if is_temporary(error):
                    raise
                log.debug("move_not_confirmed", reason=str(error))

    async def _store(self, incoming: Incoming, document: Json) -> Resolved:
        if not parsing.values(document.get("attributedTo")):
            document = {**document, "attributedTo": incoming.sender.account.actor}
        if parsing.author_of(document) != incoming.sender.account.actor:
            raise Malformed("the actor is not the author of the object")
        if not any(name in document for name in ("to", "cc")):
            document = {**document, "to": incoming.json.get("to"), "cc": incoming.json.get("cc")}
        return await self._notes.store(document, incoming.budget)

    async def _delete(self, incoming: Incoming) -> None:
        sender = incoming.sender
        if incoming.subject == sender.account.actor:
            await incoming.caller.do(incoming.caller.home, DeleteAccount(sender.user), grows=False)
        elif not same_origin(incoming.subject, sender.account.actor):
            raise Malformed("the object is not on the server of the actor")
        elif await self._actors.known(incoming.subject) or self._order.may_remember(incoming.subject):
            await self._notes.forget(incoming.subject, sender.user)

    # --- follows and blocks ----------------------------------------------------------------------------
    def _user_of(self, url: str) -> int:
        own = policy.addresses_of(self._node.site.view()).parse(url)
        if own is None or own.kind != "user" or partition_of(own.id) >= self._node.partitions:
            raise Malformed(NO_ACCOUNT)
        return own.id

    async def _local_user(self, url: str) -> int:
        """Return an account that other servers know, even while it is suspended."""
        user, site = self._user_of(url), self._node.site.view()
        await self._node.database.require_current(partition_of(user))
        with self._node.database.read() as rows:
            if policy.federating(rows, site, user) or policy.suspended(rows, site, user):
                return user
        raise Malformed(NO_ACCOUNT)

    async def _follow(self, incoming: Incoming) -> None:
        author = self._user_of(incoming.subject)
        if not parsing.id_of(incoming.json):
            raise Malformed("a follow needs an id")
        try:
            await self._order.do(incoming, FOLLOW, author, partial(self._store_follow, incoming))
        except (Malformed, Refused, Problem) as error:
            if not is_temporary(error):
                await self._refuse(incoming, author)
            raise

    async def _store_follow(self, incoming: Incoming) -> None:
        author, site = await self._local_user(incoming.subject), self._node.site.view()
        viewer, account = incoming.sender.user, incoming.sender.account
        if not incoming.sender.is_active:
            raise Malformed(SUSPENDED)
        with self._node.database.read() as rows:
            followed, has_moved = policy.federating(rows, site, author), local_actor(rows, author).moved_to
            is_new = follow_state(rows, author, viewer) is FollowState.NOTHING
        if followed is None or has_moved:
            raise Malformed("this account has moved, or is suspended")
        if is_new:
            await use_allowance(incoming.caller, FOLLOWS)
        is_limited = self._client.rule_for_account(account).level == policy.LIMIT
        command = RemoteFollow(
            author, viewer, parsing.id_of(incoming.json), account.actor,
            account.shared_inbox or account.inbox, is_limited or policy.approves_followers(site, followed),
        )  # fmt: skip
        await incoming.caller.do(partition_of(author), command)

    async def _refuse(self, incoming: Incoming, author: int) -> None:
        """Have a `Reject` sent, unless it would reveal an account that never took part or is for members
        only."""
        database, follow = self._node.database, parsing.id_of(incoming.json)
        with database.read() as rows:
            if stays_here(USERS.get(rows, UserKey(author))):
                return
            is_known = local_actor(rows, author).sealed_key or policy.federating(
                rows, self._node.site.view(), author
            )
        if is_known and database.level >= Level.VERSION_1_1 and self._order.may_remember(follow):
            await database.do(
                partition_of(author), RefuseFollow(author, incoming.sender.user, follow), grows=False
            )

    async def _requester(self, incoming: Incoming) -> int:
        """Return the local account whose follow is answered. The id of our `Follow` begins with its actor."""
        follow = incoming.embedded
        if parsing.types(follow) - {"Follow"} or parsing.id_of(follow.get("object")) not in (
            "",
            incoming.sender.account.actor,
        ):
            raise Malformed("this answers no follow of its actor")
        actor, _, activity = incoming.subject.partition("/activities/")
        if not follow.get("actor") and not activity.startswith("follow"):
            raise Malformed("this answers no follow")
        requester = await self._local_user(parsing.id_of(follow.get("actor")) or actor)
        await self._node.database.require_current(incoming.caller.home)
        with self._node.database.read() as rows:
            if is_replaced_follow(rows, requester, incoming.sender.user, activity):
                raise Malformed("this answers a follow that was undone")
        return requester

    async def _accept(self, incoming: Incoming) -> None:
        await follows.accept_request(incoming.caller, await self._requester(incoming))

    async def _reject(self, incoming: Incoming) -> None:
        requester = await self._requester(incoming)
        if incoming.sender.is_active:
            await follows.reject_request(incoming.caller, requester)
            await follows.remove_follower(incoming.caller, requester)
        else:
            await follows.unfollow(Caller.on_behalf_of(self._node, requester), incoming.sender.user)

    async def _block(self, incoming: Incoming) -> None:
        user = await self._local_user(incoming.subject)
        caller = incoming.caller
        block = partial(caller.do, caller.home, BlockUser(caller.user, user), delivered_to=partition_of(user))
        await self._order.do(incoming, BLOCK, user, block)

    async def _move(self, incoming: Incoming) -> None:
        """Restrict the new account like the old one, and let local followers follow it. If this is
        interrupted, the sender repeats the activity."""
        old, url, database = incoming.sender, parsing.id_of(incoming.json.get("target")), self._node.database
        if incoming.subject != old.account.actor or url == old.account.actor:
            raise Malformed("an actor can only move itself")
        new = await self._restrict_heir(incoming, url)
        with database.read() as rows:
            is_active = old.is_active and account_access(rows, new, NOBODY).account
        if not is_active:  # the followers would lose the old account, and could not follow the new one
            raise Malformed("one of the two accounts is suspended")
        await incoming.caller.do(incoming.caller.home, NoteMove(old.user, url))
        while True:
            await database.require_current(incoming.caller.home)
            with database.read() as rows:
                viewers = [key.viewer for key, _ in islice(FOLLOWERS.scan(rows, old.user), MOVED_AT_ONCE)]
                viewers += [
                    key.viewer for key, _ in islice(FOLLOW_REQUESTS.scan(rows, old.user), MOVED_AT_ONCE)
                ]
            if not viewers:
                return
            for viewer in viewers:
                await self._move_follower(Caller.on_behalf_of(self._node, viewer), old.user, new)

    async def _restrict_heir(self, incoming: Incoming, url: str) -> int:
        """Restrict the account to which the sender has moved, if it confirms that. Returns its id."""
        old, is_local = incoming.sender, policy.addresses_of(self._node.site.view()).is_own(url)
        if is_local:
            new = await self._local_user(url)
            with self._node.database.read() as rows:
                aliases = local_actor(rows, new).aliases
        else:
            remote = await self._actors.fetch(url, incoming.budget)
            new, aliases = remote.user, remote.account.aliases
        if old.account.actor not in aliases:
            raise Malformed("the new account does not name the old one in alsoKnownAs")
        was_seen = old.account.moved_to == url  # before this activity, so a sanction may be later
        await self._moves.carry_over(old.user, new, with_sanctions=not (is_local and was_seen))
        return new

    async def _move_follower(self, follower: Caller, old: int, new: int) -> None:
        try:
            await follows.follow(follower, new)
        except (Refused, Problem) as error:  # for example, one of the two blocks the other
            if is_temporary(error):
                raise
            log.info("follow_not_moved", user=follower.user, reason=str(error))
        await follows.unfollow(follower, old)

    # --- reactions -------------------------------------------------------------------------------------
    async def _like(self, incoming: Incoming) -> None:
        liked = await self._notes.find(incoming.subject)
        if liked.comment:
            like = partial(like_comment, incoming.caller, liked.comment, is_liked=True)
            await self._order.do(incoming, LIKE, liked.comment, like)
        elif liked.post:
            await self._order.do(
                incoming, LIKE, liked.post, partial(posts.like, incoming.caller, liked.post, early=True)
            )

    async def _announce(self, incoming: Incoming) -> None:
        """An embedded object is never believed."""
        url, is_followed = incoming.subject, await self._notes.is_followed(incoming.sender.user)
        if parsing.types(incoming.embedded) and not parsing.types(incoming.embedded) & parsing.NOTE_TYPES:
            await self._announce_activity(incoming, is_followed=is_followed)
        elif is_followed:
            await self._share(incoming, await self._notes.fetch(url, incoming.budget))
        else:
            await self._share(incoming, await self._notes.find(url))

    async def _announce_activity(self, incoming: Incoming, *, is_followed: bool) -> None:
        """Groups announce the activities of their members and moderators. A group decides about its own
        repost; the rest is a hint to ask the object's server."""
        activity, group = incoming.embedded, incoming.sender.account.actor
        url, undone = parsing.id_of(activity.get("object")), parsing.first_object(activity.get("object"))
        if _is_removal(activity, group):
            if (removed := await self._notes.find(url)).post and not removed.comment:
                await self._order.undo(incoming, REPOST, removed.post)
            hint = {"type": "Delete", "object": url}
            await self._check_hint(hint, incoming.budget, group if same_origin(group, url) else "")
        elif "Update" in parsing.types(activity):
            await self._check_hint(activity, incoming.budget)
        elif "Undo" in parsing.types(activity) and _is_removal(undone, group) and is_followed:
            url = parsing.id_of(undone.get("object"))
            await self._share(incoming, await self._notes.restore(url, group, incoming.budget))

    async def _share(self, incoming: Incoming, shared: Resolved) -> None:
        if shared.post and not shared.comment:
            share = partial(self._notes.share, incoming.sender, shared.post, incoming.json)
            await self._order.do(incoming, REPOST, shared.post, share)

    async def _undo(self, incoming: Incoming) -> None:
        """Only what the sender did can be undone, because the actions run as the sender."""
        undone, target = incoming.embedded, 0
        if parsing.id_of(undone.get("actor")) not in ("", incoming.sender.account.actor):
            raise Malformed("only its actor undoes an activity")
        kind = next((_UNDONE[name] for name in sorted(parsing.types(undone)) if name in _UNDONE), "")
        created = parsing.first_object(undone.get("object"))
        if kind == REPOST and "Create" in parsing.types(created):
            undone = created
        if kind and (url := parsing.id_of(undone.get("object"))):
            own = policy.addresses_of(self._node.site.view()).parse(url)
            if own is None:
                stored = await self._notes.find(url)
            target = own.id if own else stored.comment or stored.post
        if partition_of(target) < self._node.partitions:
            await self._order.undo(incoming, kind, target)

    async def _flag(self, incoming: Incoming) -> None:
        """Report the named posts and comments, and the account if none of them can be reported."""
        if self._client.rule_for_account(incoming.sender.account).rejects_reports:
            raise Malformed("reports of this server are rejected")
        text = plain(parsing.natural(incoming.json, "content"), findings.TEXT_MAX)
        urls = tuple(parsing.ids(incoming.json.get("object"))[:REPORTED_MAX])
        users, is_reported = list(await self._notes.local_users(urls)), False
        for url in filter(policy.addresses_of(self._node.site.view()).is_own, urls):
            if not (item := await self._notes.find(url)).post:
                continue
            kind = findings.COMMENT if item.comment else findings.POST
            try:
                await report(incoming.caller, kind, item.comment or item.post, findings.OTHER, text)
                is_reported = True
            except Refused as refusal:  # the site's actor follows nobody
                log.debug("report_refused", reason=str(refusal))
                with self._node.database.read() as rows:
                    post = POSTS.get(rows, PostKey(item.post))
                users += [post.author] if post and not item.comment else []
        if users and not is_reported:
            await report(incoming.caller, findings.USER, users[0], findings.OTHER, text)
