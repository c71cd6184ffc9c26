"""The library's circles against the rules of visibility, after each step of many histories.

A circle may be cautious. But if the library says that a change shows a photo to nobody new, or that nobody
outside of an audience still sees it, that must hold for every reader.
"""

from functools import cache, partial

import pytest

from node.features.accounts.commands import Suspend
from node.features.album_access.reads import find_shown
from node.features.album_access.rows import ALBUMS, may_add, may_see
from node.features.blocks.commands import BlockUser
from node.features.library.reads import photos_among
from node.features.library.viewers import Uses
from node.features.member_groups.rows import is_member
from node.social.album_uses import AlbumKey
from node.social.audiences import AUDIENCES, EVERYONE, FOLLOWERS, ME, group_of
from node.social.post_states import is_for_readers
from node.social.records import BLOCKS
from node.social.visibility import ANY_MEMBER, NOBODY, account_access, audiences, find_post, is_limited
from tests.node.features.feeds.histories import (
    GROUP,
    Site,
    Verdicts,
    decide,
    play_each_change,
    play_random_histories,
)
from tests.storage.examples import examples


class Comparison:
    def __init__(self, site, verdicts):
        self.site, self.verdicts = site, verdicts

    def __call__(self):
        site, rows = self.site, self.site.rows
        if not site.is_settled:
            return
        people = site.active_people()
        # Circles leave blocks aside: they hide things from single people, who can sign out.
        blocked = {user for user in people if any(BLOCKS.scan(rows, user))}
        self.readers = {NOBODY, ANY_MEMBER, *people} - blocked
        self.albums = {
            key.album: album for key, album in ALBUMS.get_many(rows, map(AlbumKey, site.owners)).items()
        }
        self.of_album = cache(
            lambda album_id: self._who(lambda reader: may_see(rows, self.albums[album_id], reader))
        )
        posts = [post for post in map(site.row, site.authors) if post]
        for user in people:
            uses = Uses(rows, user)
            media = {medium.media for post in posts if post.author == user for medium in post.media}
            targets = list(self._targets(uses))
            for photo in photos_among(rows, user, media).values():
                self._compare(uses, photo, targets)

    def _who(self, sees):
        return set(filter(sees, self.readers))

    def _targets(self, uses):
        """Yield each audience and album that the user can give a photo, with its circle and its readers."""
        rows, user = uses.rows, uses.user
        access = {reader: account_access(rows, user, reader) for reader in self.readers}
        for audience in AUDIENCES:
            readers = {r for r in self.readers if access[r].posts and audience in audiences(rows, user, r)}
            yield audience, uses.of_audience(audience), readers
        is_open = not is_limited(uses.account(user))
        of_uploads = self._who(lambda reader: access[reader].posts or (access[reader].account and is_open))
        for album_id, album in self.albums.items():
            if may_see(rows, album, user) and may_add(rows, album, user):
                readers = self.of_album(album_id) & of_uploads
                if group_of(album.audience):  # An owner who has left the group gets no new photos.
                    readers &= self._who(partial(is_member, rows, group_of(album.audience)))
                yield album_id, uses.of_album(album_id, album), readers

    def _compare(self, uses, photo, targets):
        user = uses.user
        seen_in = [(use, self._readers_of(photo, use) - {user}) for use in uses.of(photo)]
        for post_id in (0, *photo.posts):
            seen = {user}.union(*(readers for use, readers in seen_in if post_id in (0, use.post_id)))
            covered = {name for name, circle, _ in targets if uses.is_seen_by(photo, circle, post_id)}
            for name, _, readers in targets:
                assert name not in covered or readers <= seen, ("new readers", photo.id, name, readers - seen)
            self.verdicts.note("seen already", (photo.id, post_id), covered, {name for name, *_ in targets})
        for name, circle, readers in targets[: len(AUDIENCES)]:
            for use, of_use in seen_in:
                if circle.contains(use.circle, user):
                    assert of_use <= readers, (
                        "further readers",
                        photo.id,
                        name,
                        use.circle,
                        of_use - readers,
                    )

    def _readers_of(self, photo, use):
        rows = self.site.rows
        if not is_for_readers(use.post):
            return set()
        if use.kind != "album":
            return self._who(lambda reader: find_post(rows, use.post_id, reader))
        if use.id not in self.albums:
            return set()
        return {r for r in self.of_album(use.id) if find_shown(rows, (use.id, use.album), photo.id, r)}


@pytest.mark.parametrize(
    ("audience", "change"),
    [
        (GROUP, lambda site, album, ann, *_: site.leave_group(ann)),
        (EVERYONE, lambda site, album, ann, *_: site.moderate(ann, "limit")),
        (EVERYONE, lambda site, album, ann, *_: site.run(ann, Suspend(ann))),
        (EVERYONE, lambda site, album, ann, bob, _: site.run(ann, BlockUser(ann, bob))),
        (
            FOLLOWERS,
            lambda site, album, ann, _, eve: (site.share_album(album, ann, ME), site.invite(album, eve)),
        ),
        (
            FOLLOWERS,
            lambda site, album, _, __, eve: (
                site.invite(album, eve),
                site.hand_over(album, eve),
                site.share_album(album, eve, FOLLOWERS),
            ),
        ),
        (EVERYONE, lambda site, album, ann, *_: decide(site, ann, "hide", ("album", album))),
    ],
    ids=["owner leaves", "limited", "suspended", "author blocked", "audience moves", "new owner", "hidden"],
)
def test_circles_follow_the_rules_through_rare_histories(audience, change):
    site = Site()
    ann, bob, *_, eve = site.people
    album = site.create_album(ann, audience)
    site.upload(album, bob, is_listed=True)
    for owner in (ann, eve):
        for other in (ME, FOLLOWERS):
            site.invite(site.create_album(owner, other), bob)
    site.catch_up()
    change(site, album, ann, bob, eve)
    site.catch_up()
    Comparison(site, Verdicts())()


@pytest.mark.slow
def test_circles_follow_the_rules_through_each_change():
    play_each_change(Comparison)


@pytest.mark.slow
@pytest.mark.hypothesis
def test_circles_follow_the_rules_through_any_history():
    play_random_histories(Comparison, examples(32))
