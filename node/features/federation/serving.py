"""Answers the requests of other servers for our actors, notes and collections.

Anybody may read what is public, unless the site has an allow list. A restricted note is only for a signed
request from a server that has one of its readers; for all others it does not exist.
"""

from collections.abc import Callable
from functools import partial
from itertools import islice
from typing import Final

import msgspec
import trio

from cluster.clock import now_ms, now_s
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.federation import actor_documents, policy, signatures
from node.features.federation.actor_actions import Actors, Remote
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import Own, host_of, origin_of
from node.features.federation.client import Budget, Client, Unreachable
from node.features.federation.delivery.acquaintances import Acquaintances
from node.features.federation.delivery.activities import READERS, Circle
from node.features.federation.delivery.parcels import members_of
from node.features.federation.documents import Documents, Json, Note
from node.features.federation.follower_sync import list_url
from node.features.federation.parsing import Malformed
from node.features.federation.rows import (
    REMOTE_FOLLOWERS,
    SITE_ACTOR,
    generation,
    local_actor,
    remote_account,
    remote_object,
)
from node.features.federation.signatures import BadSignature, SignedRequest
from node.features.posts.reads import GridCursor, addressed_comments, grid_page, visible_users
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.site_settings import ALLOW_LIST
from node.social import people
from node.social.audiences import EVERYONE
from node.social.keys import CommentKey, CommentPostKey, FollowerKey, UserKey
from node.social.records import COMMENT_POSTS, COMMENTS, FOLLOWERS, USERS, User
from node.social.visibility import NOBODY, find_post, withheld_comments
from storage.ids import partition_of
from storage.rows import Reader

SUBSCRIBE: Final = "http://ostatus.org/schema/1.0/subscribe"  # where *Follow* on another server leads
PAGE_POSTS: Final = 20
PAGE_REPLIES: Final = 100
OUTBOX_STEP_MS: Final = 60_000  # so that reading many pages causes one write
READER_TIMEOUT_S: Final = 3.0  # for fetching the key of a server that waits for our answer

log = get_logger("federation")


class Serving:
    """Its methods raise Problem."""

    def __init__(self, node: Node, client: Client, actors: Actors, keys: ActorKeys) -> None:
        self._node, self._client, self._actors, self._keys = node, client, actors, keys
        self._acquaintances = Acquaintances(node, keys)

    async def webfinger(self, resource: str) -> Json:
        node, site = self._node, self._node.site.view()
        addresses = policy.addresses_of(site)
        own, name = (
            addresses.parse(resource),
            resource.removeprefix("acct:").removeprefix(f"{addresses.base}/").lower(),
        )
        name = name.removeprefix("@").removesuffix(f"@{addresses.host}")
        if resource == addresses.actor(SITE_ACTOR) or name == self._site_name():
            user, name, pages = SITE_ACTOR, self._site_name(), []
        else:
            await node.database.require_current(partition_of(own.id) if own else node.partition_of_name(name))
            with node.database.read() as rows:
                user = own.id if own and own.kind == "user" else node.find_user(rows, name) or NOBODY
                name = self._require_actor(rows, user).username
            page = f"{addresses.base}/@{name}"
            pages = [{"rel": "http://webfinger.net/rel/profile-page", "type": "text/html", "href": page}]
        actor = {"rel": "self", "type": "application/activity+json", "href": addresses.actor(user)}
        aliases = [link["href"] for link in (actor, *pages)]
        follow = {"rel": SUBSCRIBE, "template": f"{addresses.base}/authorize_interaction?uri={{uri}}"}
        links = [actor, *pages, follow]
        return {"subject": f"acct:{name}@{addresses.host}", "aliases": aliases, "links": links}

    def _site_name(self) -> str:
        return host_of(self._node.site.view().federation_url).partition(":")[0]

    def _require_actor(self, rows: Reader, user: int) -> User:
        """Servers verify a suspension with the account's key and handle, so these stay."""
        exists = user != NOBODY and partition_of(user) < self._node.partitions
        suspended = policy.suspended(rows, self._node.site.view(), user) if exists else None
        return suspended or self._require_account(rows, user)

    def _require_account(self, rows: Reader, user: int) -> User:
        exists = user != NOBODY and partition_of(user) < self._node.partitions
        account = policy.federating(rows, self._node.site.view(), user) if exists else None
        if account is not None:
            return account
        if exists and local_actor(rows, user).public_key:
            row = USERS.get(rows, UserKey(user))
            if row is None or row.state == "deleted":
                raise Problem("removed", "this account was deleted")
        raise Problem("not_found")

    async def site_actor(self) -> Json:
        """Nobody needs a signature for it, or two strict servers would ask each other for keys forever."""
        key = await self._keys.public_key(SITE_ACTOR)
        with self._node.database.read() as rows:
            documents = Documents(self._node, rows)
            document = actor_documents.key_of(documents, SITE_ACTOR, self._site_name(), key)
            return {
                **document,
                "name": documents.site.name,
                "url": documents.addresses.base,
                "manuallyApprovesFollowers": True,
            }

    async def actor(self, request: SignedRequest, address: str, user: int) -> Json:
        """With an allow list, an unsigned request gets only the key."""
        is_unsigned = self._node.site.view().federation == ALLOW_LIST and not signatures.is_signed(
            request.headers
        )
        if not is_unsigned:
            await self.admit(request, address)
        await self._node.database.require_current(partition_of(user))
        with self._node.database.read() as rows:
            name = self._require_actor(rows, user).username
        key = await self._keys.public_key(user)
        with self._node.database.read() as rows:
            documents = Documents(self._node, rows)
            document = (
                actor_documents.key_of(documents, user, name, key)
                if is_unsigned
                else actor_documents.actor(documents, rows, user, key)
            )
        if document is None:
            raise Problem("not_found")
        await self._note_reader(request, address, Own("user", user))
        return document

    async def note_outbox(self, request: SignedRequest, address: str, user: int) -> None:
        """Remember a server that is about to read the user's posts."""
        with self._node.database.read() as rows:
            account = USERS.get(rows, UserKey(user)) if partition_of(user) < self._node.partitions else None
        if account is None or policy.approves_followers(self._node.site.view(), account):
            return
        until_ms = (now_ms() // OUTBOX_STEP_MS + 1) * OUTBOX_STEP_MS
        await self._note_reader(request, address, Own("user", user), until_ms)

    async def _note_reader(self, request: SignedRequest, address: str, own: Own, until_ms: int = 0) -> bool:
        """Remember the server that has signed a request for something public. It gets its answer even if the
        signature cannot be verified. Returns whether anything was written."""
        if signatures.is_signed(request.headers):
            try:
                with trio.fail_after(READER_TIMEOUT_S):
                    reader = await self._signer(request, address)
                    return await self._acquaintances.note_copy(reader, own, until_ms)
            except (Problem, Refused, Postponed, trio.TooSlowError) as error:
                log.debug("reader_not_noted", reason=str(error))
        return False

    async def admit(self, request: SignedRequest, address: str) -> None:
        """Check a request for something public. Without an allow list, its signature need not be verified."""
        if self._node.site.view().federation == ALLOW_LIST:
            await self._server_of(request, address)
        elif signatures.is_signed(request.headers):
            self._key_id(request)

    def _key_id(self, request: SignedRequest) -> str:
        try:
            key_id = signatures.key_id_of(request, now_s())
        except BadSignature as error:
            raise Problem("unauthenticated", str(error)) from None
        if self._client.rule_for(key_id).level == policy.BLOCK:
            raise Problem("forbidden", f"this site does not federate with {host_of(key_id)}")
        return key_id

    async def _server_of(self, request: SignedRequest, address: str) -> str:
        """Return the origin of the server that has signed the request."""
        return origin_of((await self._signer(request, address)).account.actor)

    async def _signer(self, request: SignedRequest, address: str) -> Remote:
        try:
            signer = await self._actors.signer(request, self._key_id(request), address, Budget())
        except (BadSignature, Malformed, Refused) as error:
            raise Problem("unauthenticated", str(error)) from None
        except Unreachable as error:
            raise Problem("unavailable", str(error)) from None
        if not signer.is_active:
            raise Problem("forbidden", "this account is suspended here")
        return signer

    async def note(
        self,
        request: SignedRequest,
        address: str,
        item: int,
        wanted: int,
        render: Callable[[Documents], Note | None],
    ) -> Json:
        """Return the note that `render` makes of an item, if its generation is the `wanted` one."""
        database = self._node.database
        await self.admit(request, address)
        if partition_of(item) >= self._node.partitions:
            raise Problem("not_found")
        await database.require_current(partition_of(item))

        def read(rows: Reader) -> tuple[int, Note | None]:
            return generation(rows, item), render(Documents(self._node, rows))

        present, note = await database.with_rows(read)
        if note is not None and wanted == present and note.reach == EVERYONE:
            own = Own("comment" if note.json.get("inReplyTo") else "post", item)
            if await self._note_reader(request, address, own):  # an edit meanwhile has missed that server
                present, note = await database.with_rows(read)
        if wanted < present:
            raise Problem("removed", "this was deleted")
        if note is not None and wanted == present and note.reach == EVERYONE:
            return note.json if note.json.get("inReplyTo") else await self._with_replies(item, note)
        # Missing notes take the same way as hidden ones, so that no error tells them apart.
        server = await self._server_of(request, address) if signatures.is_signed(request.headers) else ""
        if (
            note is None
            or wanted != present
            or not await database.with_rows(lambda rows: _has_reader(rows, note, server))
        ):
            raise Problem("not_found")
        return note.json

    async def _with_replies(self, post_id: int, note: Note) -> Json:
        first = await self._node.database.with_rows(partial(self._replies_page, post_id, 0))
        return {**note.json, "replies": {**note.json["replies"], "first": first}}

    async def followers_on_server(self, request: SignedRequest, address: str, user: int) -> Json:
        """Return the user's followers on the server that has signed the request (`follower_sync.py`)."""
        server, database = await self._server_of(request, address), self._node.database
        await database.require_current(partition_of(user))
        with database.read() as rows:
            self._require_account(rows, user)
        actors = [
            follower.actor
            async for page in members_of(database, Circle(user, READERS))
            for follower in page.values()
            if origin_of(follower.actor) == server
        ]
        url = list_url(policy.addresses_of(self._node.site.view()), user)
        return {"id": url, "type": "OrderedCollection", "totalItems": len(actors), "orderedItems": actors}

    def page_of(self, item: int, *, is_post: bool) -> str:
        """Return the path of the web page with a post, or with a comment that everybody may see."""
        if is_post:
            return f"/p/{item}"
        with self._node.database.read() as rows:
            of = (
                COMMENT_POSTS.get(rows, CommentPostKey(item))
                if partition_of(item) < self._node.partitions
                else None
            )
            if of is None or withheld_comments(rows, of.post, [item], NOBODY):
                return "/"
            return f"/p/{of.post}" if find_post(rows, of.post, NOBODY) else "/"

    # --- collections, after `admit` ----------------------------------------------------------------------
    def counted(self, rows: Reader, user: int, name: str) -> Json:
        """Followers and followed accounts are only counted."""
        self._require_account(rows, user)
        counts, url = people.counts(rows, user), policy.addresses_of(self._node.site.view()).actor(user)
        total = counts.followers if name == "followers" else counts.following
        return {"id": f"{url}/{name}", "type": "OrderedCollection", "totalItems": total}

    def outbox(self, rows: Reader, user: int, page: str | None) -> Json:
        """Return the collection, or a page of its public posts."""
        documents = Documents(self._node, rows)
        url = f"{documents.addresses.actor(user)}/outbox"
        if user == SITE_ACTOR or policy.approves_followers(documents.site, self._require_account(rows, user)):
            return {"id": url, "type": "OrderedCollection", "totalItems": 0, "orderedItems": []}
        if page is None:
            total = people.user_view(rows, user, NOBODY, self._node.avatar_url).post_count
            return {"id": url, "type": "OrderedCollection", "totalItems": total, "first": f"{url}?page=1"}
        numbers = [
            int(part)
            for part in page.split("-")
            if part.isascii() and part.isdecimal() and int(part) < 1 << 63
        ]
        listed = grid_page(
            rows, user, NOBODY, GridCursor(*numbers) if len(numbers) == 3 else None, PAGE_POSTS
        )
        notes = ((seen.id, documents.post(seen.id)) for seen in listed.posts)
        creations = [
            documents.activity("Create", user, note.json, post_id, generation(rows, post_id))
            for post_id, note in notes
            if note is not None and note.reach == EVERYONE
        ]
        document = {
            "id": f"{url}?page={page}",
            "type": "OrderedCollectionPage",
            "partOf": url,
            "orderedItems": creations,
        }
        if listed.after is not None:
            document["next"] = f"{url}?page=" + "-".join(map(str, msgspec.structs.astuple(listed.after)))
        return document

    def replies(self, rows: Reader, post_id: int, after: int | None) -> Json:
        """Return the collection of the public comments on a public post, or a page of it."""
        note = (
            Documents(self._node, rows).post(post_id)
            if partition_of(post_id) < self._node.partitions
            else None
        )
        if note is None or note.reach != EVERYONE:
            raise Problem("not_found")
        page = self._replies_page(post_id, after or 0, rows)
        return page if after is not None else {"id": page["partOf"], "type": "Collection", "first": page}

    def _replies_page(self, post_id: int, after: int, rows: Reader) -> Json:
        """Return the ids of comments, the oldest first."""
        documents = Documents(self._node, rows)
        url = f"{documents.addresses.post(post_id)}/replies"
        beyond = CommentKey(post_id, after) if after else None
        comments = list(islice(COMMENTS.scan(rows, post_id, beyond=beyond, reverse=True), PAGE_REPLIES))
        shown = visible_users(rows, NOBODY, {comment.author for _, comment in comments})
        items = [
            documents.comment_id(comment_id)
            for comment_id, comment in addressed_comments(rows, post_id, NOBODY, comments).items()
            if comment.author in shown
            and (remote_object(rows, comment_id) or documents.actor_id(comment.author))
        ]
        document: Json = {
            "id": f"{url}?after={after}",
            "type": "CollectionPage",
            "partOf": url,
            "items": items,
        }
        return (
            {**document, "next": f"{url}?after={comments[-1][0].comment}"}
            if len(comments) == PAGE_REPLIES
            else document
        )


def _has_reader(rows: Reader, note: Note, server: str) -> bool:
    addressed = (remote_account(rows, user) for user in note.addressed)
    if not server or any(account and origin_of(account.actor) == server for account in addressed):
        return bool(server)
    followers = REMOTE_FOLLOWERS.scan(rows, partition_of(note.owner), note.owner) if note.owner else ()
    on_server = (key.viewer for key, follower in followers if origin_of(follower.actor) == server)
    return any(FOLLOWERS.has(rows, FollowerKey(note.owner, viewer)) for viewer in on_server)
