"""Adds posts with followed hashtags, and reposts, to a feed, each with its reason; pure.

The places of hashtags come from the search index, which only the main process asks. They are merged with
those of followed people in the usual order. `node/social/visibility.py` decides about each post, because the
rules of `page_builder.py` require that the viewer follows its author. A post by somebody whom the viewer
follows is in the feed anyway, at the same place.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from node.features.feeds import tag_rule_commands
from node.features.feeds.merge import Places
from node.features.feeds.page_builder import PageBuilder, Viewer
from node.features.feeds.repost_places import REPOSTED, shown_reposter
from node.features.posts.views import FeedReason, Renderer, covered, with_fields
from node.social.post_states import is_for_readers
from node.social.publication import is_imported
from node.social.records import Post
from node.social.visibility import find_post, muted
from storage.rows import Reader

READ_AHEAD: Final = 10  # places read at once, besides those that were asked for


class TagPlace(NamedTuple):
    place: bytes  # as in `merge.py`
    tag: str


# Maps (rows, viewer, start, count) to the next places from `start` on, in order.
TagPlaces = Callable[[Reader, int, bytes, int], list[TagPlace]]


class WithTags:
    """The places of a feed with those of its hashtags. `tags` has the hashtag of each place that the feed
    would not have without it, or REPOSTED."""

    def __init__(
        self,
        rows: Reader,
        viewer: Viewer,
        places: Places,
        tagged: TagPlaces,
        start: bytes,
        tags: dict[bytes, str],
    ) -> None:
        self.tags = tags
        self._rows = rows
        self._viewer = viewer
        self._places = places
        self._tagged = tagged
        self._start = start
        self._own: list[bytes] = []  # read, but not taken
        self._others: list[TagPlace] = []
        self._has_more = True  # places with hashtags

    def take(self, limit: int) -> list[bytes]:
        own = self._own + self._places.take(limit - len(self._own)) if len(self._own) < limit else self._own
        taken: list[bytes] = []
        at = 0
        while len(taken) < limit:
            if not self._others and self._has_more:
                self._read(limit)
            other = self._others[0] if self._others else None
            if at < len(own) and (other is None or own[at] <= other.place):
                if other is not None and own[at] == other.place:
                    self._others.pop(0)
                taken.append(own[at])
                at += 1
            elif other is not None:
                self._others.pop(0)
                self.tags[other.place] = other.tag
                taken.append(other.place)
            else:
                break
        self._own = own[at:]
        return taken

    def _read(self, limit: int) -> None:
        batch_size = limit + READ_AHEAD
        self._others = self._tagged(self._rows, self._viewer.id, self._start, batch_size)
        self._has_more = len(self._others) == batch_size
        if self._others:
            self._start = (int.from_bytes(self._others[-1].place[:8], "big") + 1).to_bytes(8, "big")


class TaggedPage(PageBuilder):
    """A page of such a feed."""

    def __init__(
        self,
        rows: Reader,
        viewer: Viewer,
        renderer: Renderer,
        now_ms: int,
        tags: dict[bytes, str],
        render: Callable[[int], list[bytes]],
    ) -> None:
        """`render` returns the post as JSON, if it exists."""
        super().__init__(rows, viewer, renderer, now_ms)
        self._tags = tags
        self._render = render
        self._reposted: set[bytes] = set()  # the posts that this page shows as reposts

    def append(self, batch: list[bytes]) -> None:
        begin = 0
        for at, place in enumerate(batch):
            if place in self._tags:
                self._append_followed(batch[begin:at])
                self._append_tagged(place)
                begin = at + 1
        self._append_followed(batch[begin:])

    def _append_followed(self, batch: list[bytes]) -> None:
        if batch := [place for place in batch if place[8:16] not in self._reposted]:
            super().append(batch)

    def _append_tagged(self, place: bytes) -> None:
        number = int.from_bytes(place[8:16], "big")
        post = find_post(self._rows, number, self._viewer.id)
        if not is_for_readers(post) or place[8:16] in self._reposted:
            return
        if muted(self._rows, self._viewer.id, [post.author]):
            return
        reason = self._reason(place, number, post)
        if reason is None:
            return
        is_sensitive = any(
            tag_rule_commands.rule_of(self._rows, tag) == tag_rule_commands.SENSITIVE for tag in post.hashtags
        )
        for raw in self._render(number):
            self.posts.append(with_fields(covered(raw) if is_sensitive else raw, reason=reason))

    def _reason(self, place: bytes, post_id: int, post: Post) -> FeedReason | None:
        """Return why the feed has the post at this place; None if it does not belong there."""
        if self._tags[place] != REPOSTED:
            return None if is_imported(post) else FeedReason("hashtag", self._tags[place])
        user = int.from_bytes(place[16:], "big")
        account = shown_reposter(self._rows, post_id, post, user, self._viewer.id)
        if account is None:
            return None
        self._reposted.add(place[8:16])
        return FeedReason("repost", user=self._renderer.short_user(user, account))
