"""A mask has exactly the photos that the plain rules show to a viewer, whatever has happened.

It must have all that `access.py` accepts, or the search would miss photos. It must have nothing that is
hidden from the viewer, or the time of an answer would reveal what that shows. One `Census` with all its
caches lives through each history.
"""

from array import array
from contextlib import nullcontext

import pytest
import trio
import trio.testing

from cluster.partition.commands import Refused
from cluster.replication.holdings import Holdings
from cluster.replication.row_listeners import RowListeners
from node.features.album_access.reads import in_albums, is_listed
from node.features.album_access.rows import (
    ALBUM_PHOTOS,
    WAITING_PHOTOS,
    AlbumPhotoKey,
    WaitingPhotoKey,
    stored_order,
)
from node.features.blocks.commands import BlockUser
from node.features.discovery.picture_results import PictureFilter
from node.features.feeds.tag_rule_commands import BANNED, rule_of
from node.features.picture_search import census, commands
from node.features.picture_search.access import find_visible, require_filter
from node.features.picture_search.census import Census
from node.features.picture_search.jobs import Hit
from node.features.picture_search.masks import Mask
from node.social import media as media_rows
from node.social.album_uses import ALBUM_USES, guest_of
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of
from node.social.picture_vectors import PICTURE_VECTORS, PictureVectorKey, allows_picture_search, gets_vectors
from node.social.visibility import NOBODY, find_post, hidden_between, muted
from storage.ids import partition_of
from tests.node.features.feeds.histories import GROUP, Site, Verdicts, play_each_change, play_random_histories
from tests.storage.examples import examples

SITE_WIDE = PictureFilter()
CHECKS_PER_FILTER = 5  # so that a filter is used before and after a change, and after that is undone


class MemoryDatabase:
    """The parts of `Database` and its engine that a census uses, over the partitions in memory."""

    def __init__(self, site):
        self.router = self.engine = self
        self.holdings = Holdings()
        self._site = site
        self._row_listeners = RowListeners()
        site.on_rows = lambda keys: self._row_listeners.notify([keys])

    def read(self):
        return nullcontext(self._site.rows)

    async def with_rows(self, function):
        return function(self._site.rows)

    def on_rows(self, listener, *kinds):
        self._row_listeners.add(listener, kinds)

    def on_changes(self, listener):
        self._site.on_changes = listener

    def on_installed(self, listener):
        """These partitions never get a snapshot."""


class PlainPhotos:
    """The photos with a vector that one viewer sees, from the rows alone."""

    def __init__(self, site, viewer, posts):
        self._rows = rows = site.rows
        self._viewer = viewer
        self._ways = []  # (medium, post's id, post, album); album 0: the post itself shows it
        self._listed = set()  # (medium, album)
        for post_id, post in posts.items():
            if find_post(rows, post_id, viewer):
                self._ways += [(entry.media, post_id, post, 0) for entry in post.media]
            for (album_id, _), shown in in_albums(rows, post_id, viewer):
                self._ways.append((shown.medium.media, post_id, post, album_id))
                if is_listed(rows, album_id, shown.photo):
                    self._listed.add((shown.medium.media, album_id))

    def ways(self, within):
        in_album = stored_order(self._rows, within.album_id) if within.album_id else None
        return [
            (media, post_id, post, album_id)
            for media, post_id, post, album_id in self._ways
            if within.user_id in (None, post.author)
            and (in_album is None or (media in in_album and album_id in (0, within.album_id)))
        ]

    def reason_to_drop(self, within, media, post_id, post, album_id):
        """Return why the search leaves out a photo that the viewer sees. These are the intended differences
        between a mask and `access.py`."""
        rows = self._rows
        if within.album_id:
            if not album_id:
                return "only its post shows it"
        elif album_id and (media, album_id) not in self._listed:
            return "not listed"
        is_in_no_audience = not album_id and audience_of(post) == ME
        if guest_of(rows, post_id) is not None and (within.user_id or is_in_no_audience):
            return "from a guest"
        if within == SITE_WIDE and muted(rows, self._viewer, [post.author]):
            return "muted"
        if within == SITE_WIDE and any(rule_of(rows, tag) == BANNED for tag in post.hashtags):
            return "banned hashtag"
        return None


def _is_allowed(rows, within, viewer):
    try:
        require_filter(rows, within, viewer)
    except Refused:
        return False
    return True


def _awaits_message(rows, hit, viewer):
    """Return whether a mask may still have a hidden photo, because it reads the end of a relation that a
    message has yet to change: a block in the viewer's partition, or an album in that of the post."""
    if hidden_between(rows, hit.owner, viewer) and not hidden_between(rows, viewer, hit.owner):
        return True
    return any(
        not ALBUM_PHOTOS.has(rows, AlbumPhotoKey(use.album, hit.media))
        and not WAITING_PHOTOS.has(rows, WaitingPhotoKey(use.album, hit.media))
        for post_id in media_rows.get(rows, hit.owner, hit.media).posts
        for use, _ in ALBUM_USES.scan(rows, post_id)
    )


class Comparison:
    """Compares masks with `PlainPhotos` and `access.py`, for a visitor and each member."""

    def __init__(self, site, verdicts):
        self.site = site
        self.verdicts = verdicts
        self.database = MemoryDatabase(site)
        self.census = Census(self.database, lambda: None)
        self.partitions = set(map(partition_of, site.people))
        self.checks = 0
        self.site_masks = {}  # of the last check, by viewer

    def __call__(self):
        trio.run(self._check, clock=trio.testing.MockClock(autojump_threshold=0))

    async def _check(self):
        site, rows = self.site, self.site.rows
        posts = {post_id: post for post_id in site.authors if (post := site.row(post_id))}
        hits = {
            entry.media: Hit(score=1.0, media=entry.media, owner=post.author)
            for post in posts.values()
            for entry in post.media
            if PICTURE_VECTORS.has(rows, PictureVectorKey(post.author, entry.media))
        }
        searchable = {
            post_id: post
            for post_id, post in posts.items()
            if gets_vectors(rows, post_id, post) and allows_picture_search(rows, post.author)
        }
        for viewer in (NOBODY, *site.active_people()):
            plain = PlainPhotos(site, viewer, searchable)
            for path, within in self._filters(viewer):
                if _is_allowed(rows, within, viewer):
                    mask = await self._mask(viewer, within)
                    self._compare(mask, plain, hits, viewer, within)
                    self.verdicts.note(path, (viewer, within), mask, set(hits))
                    if within == SITE_WIDE:
                        self.site_masks[viewer] = mask
        self.checks += 1

    def _filters(self, viewer):
        """Each viewer searches the site, and in turn an album, a person's photos, or both."""
        people, albums = self.site.people, list(self.site.owners)
        turn, kind = divmod(self.checks // CHECKS_PER_FILTER + [NOBODY, *people].index(viewer), 3)
        album_id, user_id = albums[turn % len(albums)], people[turn % len(people)]
        filters = PictureFilter(album_id), PictureFilter(None, user_id), PictureFilter(album_id, user_id)
        return ("site", SITE_WIDE), ("filtered", filters[kind])

    async def _mask(self, viewer, within):
        selected = await Mask(self.database, self.census, viewer).select(self.partitions, within)
        return {media for packed in selected.values() for media in array("Q", packed)}

    def _compare(self, mask, plain, hits, viewer, within):
        rows = self.site.rows
        ways = [way for way in plain.ways(within) if way[0] in hits]
        own = (hit for hit in hits.values() if within.user_id in (None, hit.owner))
        accepted = {hit.media for hit in own if find_visible(rows, hit, within, viewer)}
        assert not accepted - mask, (viewer, within)
        seen = {media for media, *_ in ways}
        assert not seen - mask, (viewer, within)
        hidden = [
            media
            for media in mask - seen
            if self.site.is_settled or not _awaits_message(rows, hits[media], viewer)
        ]
        assert not hidden, (viewer, within)
        assert accepted == {way[0] for way in ways if not plain.reason_to_drop(within, *way)}, (
            viewer,
            within,
        )


@pytest.fixture(autouse=True)
def small_bounds(monkeypatch):
    """With several spans in each partition, a change must discard the right tally. With small pieces of work,
    vectors outlast the choice to have none."""
    monkeypatch.setattr(census, "SPAN_POSTS", 2)
    monkeypatch.setattr(commands, "DELETED_PER_PIECE", 1)


def test_masks_follow_the_plain_rule_through_rare_histories():
    """Random histories seldom have these steps in this order. Each changes the mask of the named viewer."""
    site = Site()
    ann, bob, cat, dan, eve = site.people
    check = Comparison(site, Verdicts())
    album, of_group = site.create_album(ann, ME), site.create_album(dan, GROUP)
    site.invite(album, bob)
    site.upload(album, bob, is_listed=True)
    site.upload(of_group, ann, is_listed=True)
    secret = site.medium_of(site.publish(eve, ME))
    site.catch_up()
    check()
    for viewer, change in (
        (cat, lambda: site.publish(eve, media=secret)),
        (dan, lambda: (site.invite(album, dan), site.agree_to_reach(album, bob))),
        (eve, lambda: (site.share_album(album, ann, EVERYONE), site.upload(album, cat, is_listed=True))),
        (eve, lambda: site.agree_to_reach(album, bob)),
        (eve, lambda: site.upload(album, bob, is_listed=True)),
        (eve, lambda: (site.share_album(album, ann, FOLLOWERS), site.agree_to_reach(album, bob))),
        (eve, lambda: site.share_album(album, ann, EVERYONE)),  # as before, except for the agreement
        (eve, lambda: site.run(ann, BlockUser(ann, cat))),
        (eve, lambda: (site.hand_over(album, dan), site.upload(album, dan, is_listed=True))),
        (eve, lambda: site.share_album(album, dan, FOLLOWERS)),
        (bob, lambda: site.upload(album, dan, is_listed=True)),
        (eve, lambda: site.share_album(album, dan, EVERYONE)),
        (dan, lambda: site.leave_group(dan)),
    ):
        before = check.site_masks[viewer]
        change()
        site.catch_up()
        check()
        assert check.site_masks[viewer] != before


@pytest.mark.slow
def test_masks_follow_the_plain_rule_through_each_change():
    play_each_change(Comparison)


@pytest.mark.slow
@pytest.mark.hypothesis
def test_masks_follow_the_plain_rule_through_any_history():
    play_random_histories(Comparison, examples(64))
