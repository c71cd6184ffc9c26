"""Finds out which nodes show a post, how long it needed to get there, and where its photographs are stored.

Every node can show every post, so each node is asked about the post. Photographs are only on their owners,
which are asked for the files.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec
import trio

from cluster.clock import now_ms
from cluster.members import meta_rows
from cluster.partition.change_stream import StreamRecord
from cluster.peers.errors import PeerRefused, PeerSilent, PeerUnreachable
from cluster.peers.links import Links
from cluster.peers.messages import UNKNOWN_REQUEST, HaveBlobs, Trace, Traced
from cluster.replication.engine import Engine
from cluster.replication.waiters import Postponed
from node.membership.blob_owners import BlobOwners
from node.operations.admin.propagation import Arrival, Arrivals, delays
from node.social import changes
from node.social.blob_references import blob_partition, part_list, served
from node.social.encodings import video_files
from node.social.keys import PostKey
from node.social.people import rfc3339
from node.social.photo_sizes import remote_name
from node.social.post_states import is_deleted, trash_stamp
from node.social.records import POSTS, VARIANTS, Post
from storage.blobs import Blobs
from storage.ids import time_of
from storage.shard import Snapshot

ANSWER_TIMEOUT_S: Final = 2.0  # for a node; a slower one counts as unreachable
VISIBLE, ABSENT, UNREACHABLE, UNKNOWN = "visible", "absent", "unreachable", "unknown version"


class UnknownPost(Exception):
    """No reachable node has the post."""


class NodeTrace(msgspec.Struct, frozen=True):
    node_id: str
    address: str
    state: str  # "visible" | "absent" | "unreachable" | "unknown version": it is too old to be asked
    why: str = ""  # why it is unreachable
    visible_at: str = ""  # by the node's own clock; empty if it has the post but does not remember since when
    delay_ms: int | None = None  # from the publication until this node showed the post
    error_ms: int | None = None  # the delay may be this much shorter or longer, because clocks differ


class FileTrace(msgspec.Struct, frozen=True):
    """A file of one of the post's photographs, and the nodes that should store it."""

    photo: int  # 1 for the first one
    file: str  # "original" or a size, such as "large.webp"
    digest: str
    stored_on: tuple[str, ...]
    missing_on: tuple[str, ...]
    unknown_on: tuple[str, ...]  # nodes that do not respond


class PostTrace(msgspec.Struct, frozen=True):
    post_id: str
    published_at: str  # empty if it is not published yet
    nodes: tuple[NodeTrace, ...]
    files: tuple[FileTrace, ...]
    trashed_at: str = ""  # if it is in the trash: then it is not published, and no node shows it


class PostTracer:
    """Traces posts for admins of this node, and answers other nodes."""

    def __init__(
        self, me: bytes, engine: Engine, read: Callable[[], Snapshot], blobs: Blobs, owners: BlobOwners
    ) -> None:
        self._me = me
        self._engine = engine
        self._read = read
        self._blobs = blobs
        self._owners = owners
        self._links: Links | None = None
        self.arrivals = Arrivals()
        engine.on_changes(self._changed)
        engine.holdings.change_listeners.append(self._changed)

    def attach(self, links: Links) -> None:
        """Connect to the peers."""
        self._links = links
        links.serve(Trace, self._serve)

    def _changed(self, records: Iterable[StreamRecord]) -> None:
        now = now_ms()
        for record in records:
            change = changes.decode(record.body)
            if isinstance(change, changes.Published):
                self.arrivals.note(change.post, now)

    async def _serve(self, _: bytes, request: Trace) -> Traced:
        try:
            return self._trace_here(request.object)
        except Postponed as error:
            raise PeerRefused("unavailable", str(error)) from None

    def _trace_here(self, post_id: int) -> Traced:
        post = self._find(post_id)
        if post is None or not post.published:
            return Traced(0, 0, now_ms())
        return Traced(post.published, self.arrivals.when(post_id), now_ms())

    def _find(self, post_id: int) -> Post | None:
        with self._read() as rows:
            post = POSTS.get(rows, PostKey(post_id))
        return post if post is not None and not is_deleted(post) else None

    # --- for admins ------------------------------------------------------------------------------------
    async def trace(self, post_id: int) -> PostTrace:
        """Ask all reachable members about the post. Raises UnknownPost."""
        with self._read() as rows:
            members = meta_rows.addresses(rows)
        members.setdefault(self._me, "")
        answers: dict[bytes, tuple[Traced, Arrival]] = {}
        errors: dict[bytes, str] = {}

        async def ask(node: bytes) -> None:
            sent_ms = now_ms()
            try:
                traced = await self._ask(node, Trace(post_id))
            except (PeerUnreachable, PeerSilent, PeerRefused) as error:
                is_old = isinstance(error, PeerRefused) and error.code == UNKNOWN_REQUEST
                errors[node] = UNKNOWN if is_old else str(error)
            else:
                answers[node] = (traced, Arrival(traced.visible_ms, traced.now_ms, sent_ms, now_ms()))

        async with trio.open_nursery() as nursery:
            for node in members:
                nursery.start_soon(ask, node)
        post = self._find(post_id)
        published = max((traced.published for traced, _ in answers.values()), default=0)
        if post is None and not published:
            raise UnknownPost(f"no reachable node has a post {post_id}")
        published_ms = time_of(published) if published else 0
        took = delays(published_ms, {node: arrival for node, (_, arrival) in answers.items()})
        nodes = []
        for node, address in sorted(members.items()):
            if node not in answers:
                is_old = errors[node] == UNKNOWN
                state, why = (UNKNOWN, "") if is_old else (UNREACHABLE, errors[node])
                nodes.append(NodeTrace(node.hex(), address, state, why))
                continue
            traced = answers[node][0]
            delay = took.get(node)
            nodes.append(
                NodeTrace(
                    node.hex(),
                    address,
                    VISIBLE if traced.published else ABSENT,
                    visible_at=rfc3339(traced.visible_ms) if traced.visible_ms else "",
                    delay_ms=delay.ms if delay else None,
                    error_ms=delay.error_ms if delay else None,
                )
            )
        files = await self._trace_files(self._parts_of(files_of(post))) if post is not None else ()
        at = rfc3339(published_ms) if published else ""
        stamp = trash_stamp(post) if post else 0
        return PostTrace(str(post_id), at, tuple(nodes), files, rfc3339(time_of(stamp)) if stamp else "")

    def _parts_of(self, files: Sequence[tuple[int, str, bytes]]) -> list[tuple[int, str, bytes]]:
        """Replace files that are stored as parts by these."""
        parts_of_files = []
        with self._read() as rows:
            for photo, name, digest in files:
                blob = served(rows, digest)
                parts = part_list(rows, digest, blob) if blob else None
                if parts is None:
                    parts_of_files.append((photo, name, digest))
                    continue
                for number, part in enumerate(parts.parts, 1):
                    parts_of_files.append((photo, f"{name}, part {number}", part.hash))
        return parts_of_files

    async def _ask(self, node: bytes, request: Trace | HaveBlobs) -> Any:
        """Raises PeerUnreachable, PeerSilent, PeerRefused."""
        if isinstance(request, Trace) and node == self._me:
            return await self._serve(node, request)
        if self._links is None or not self._links.reachable(node):
            raise PeerUnreachable("it does not respond")
        return await self._links.call(node, request, deadline_s=ANSWER_TIMEOUT_S)

    async def _trace_files(self, files: Sequence[tuple[int, str, bytes]]) -> tuple[FileTrace, ...]:
        """Ask the owners of the files whether they have them."""
        owners = {digest: self._owners.of(blob_partition(digest)).nodes for _, _, digest in files}
        digests_by_node: dict[bytes, list[bytes]] = {}
        for digest, nodes in sorted(owners.items()):
            for node in nodes:
                digests_by_node.setdefault(node, []).append(digest)
        stored: dict[bytes, Mapping[bytes, int]] = {}  # node → digest → index of its file, or 0

        async def ask(node: bytes, digests: list[bytes]) -> None:
            if node == self._me:
                indexes: Sequence[int] = await trio.to_thread.run_sync(self._blobs.indexes, digests)
            else:
                try:
                    indexes = (await self._ask(node, HaveBlobs(tuple(digests)))).indexes
                except (PeerUnreachable, PeerSilent, PeerRefused):
                    return
            stored[node] = dict(zip(digests, indexes, strict=False))

        async with trio.open_nursery() as nursery:
            for node, digests in digests_by_node.items():
                nursery.start_soon(ask, node, digests)
        traced_files = []
        for photo, name, digest in files:
            nodes = owners[digest]
            answered = [node for node in nodes if digest in stored.get(node, ())]
            traced_files.append(
                FileTrace(
                    photo,
                    name,
                    digest.hex(),
                    tuple(node.hex() for node in answered if stored[node][digest]),
                    tuple(node.hex() for node in answered if not stored[node][digest]),
                    tuple(node.hex() for node in nodes if node not in answered),
                )
            )
        return tuple(traced_files)


def files_of(post: Post) -> list[tuple[int, str, bytes]]:
    """Return the files of a post's photographs that exist so far: number of the photo, name, hash."""
    post_files = []
    for number, medium in enumerate(post.media, 1):
        if medium.original:
            post_files.append((number, "original", medium.original))
        for size, pair in zip(VARIANTS, medium.variants, strict=False):
            post_files += [(number, f"{size}.webp", pair.webp), (number, f"{size}.jpeg", pair.jpeg)]
    for number, more in enumerate(post.more.media if post.more else (), 1):
        post_files += [(number, derived.name, derived.blob) for derived in more.derived]
        if more.video is not None:
            post_files += [(number, name, blob) for name, blob in video_files(more.video)]
    return [file for file in post_files if remote_name(file[2]) is None]
