"""Reads what each reader gets of a small site, and what its members own."""

import random
from functools import partial
from io import BytesIO
from itertools import product
from typing import NamedTuple

from blake3 import blake3
from PIL import Image, ImageEnhance, ImageOps

from cluster.clock import now_ms
from node.features.album_access.reads import find_open_post, open_comment
from node.features.album_access.rows import album_links, may_see, stored_album
from node.features.albums.reads import PHOTOS_READ_MAX, photos_page
from node.features.contests.access import find_contest, shown_entries
from node.features.contests.rows import all_entries
from node.social.album_uses import ALBUM_USES
from node.social.custody import with_held
from node.social.entry_photos import is_locked
from node.social.keys import PostKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_deleted, is_trashed
from node.social.records import COMMENTS, MEDIA, POSTS
from node.social.visibility import GUESTS, NOBODY, find_post, find_story, story_of

SIZE = 96, 64
EDITS = {
    "plain": lambda image: image,
    "brighter": lambda image: ImageEnhance.Brightness(image).enhance(1.2),
    "mirrored": ImageOps.mirror,
}
PICTURES = 9
GUEST, VISITOR = "guest", "visitor"
FORMER_MEMBER = "former member"  # owns what a deleted account has left to a group
ANYWHERE = 0  # in place of an album or a post: the post's own page, which its albums open too


def drawn(picture, edit):
    blocks = Image.frombytes("L", (12, 8), random.Random(picture).randbytes(96))
    EDITS[edit](blocks.resize(SIZE)).save(file := BytesIO(), "JPEG")
    return file.getvalue()


FILES = {(picture, edit): drawn(picture, edit) for picture in range(PICTURES) for edit in EDITS}
PICTURE_OF = {blake3(content).digest(): picture for (picture, _), content in FILES.items()}


class Sight(NamedTuple):
    """A photo as one reader gets it in one album, post, story or contest."""

    reader: str
    place: int
    position: int
    post: int
    media: int
    picture: int
    author: str
    is_upload: bool
    is_whole: bool
    is_full_size: bool
    texts: frozenset[str]
    comments: frozenset[str]

    @property
    def is_own(self):
        return self.reader == self.author


class OwnPost(NamedTuple):
    id: int
    owner: str
    media: tuple[int, ...]
    originals: frozenset[bytes]
    caption: str
    texts: frozenset[str]
    audience: str
    is_upload: bool
    is_story: bool
    is_trashed: bool
    is_unused: bool

    @property
    def pictures(self):
        return {PICTURE_OF[original] for original in self.originals}


class OwnPhoto(NamedTuple):
    id: int
    owner: str
    original: bytes
    posts: tuple[OwnPost, ...]  # outside of the trash

    @property
    def picture(self):
        return PICTURE_OF[self.original]


class Site:
    """The state after a step. `users` has the members' ids by their names."""

    def __init__(self, rows, users, deleted, album_ids, contest_ids):
        self._rows = rows
        self._readers = [*(item for item in users.items() if item[0] not in deleted), (VISITOR, NOBODY)]
        names = {user: name for name, user in users.items()}
        self.albums = {id: album for id in album_ids if (album := stored_album(rows, id))}
        self.owners = {id: names.get(album.owner, FORMER_MEMBER) for id, album in self.albums.items()}
        self.posts, self.photos, self.originals = {}, [], set()
        accounts = {account: name for name, user in users.items() for account in with_held(rows, user)}
        accounts |= {id: FORMER_MEMBER for id, album in self.albums.items() if album.owner == id}
        for account, name in accounts.items():
            for key, medium in MEDIA.scan(rows, account):
                self._note(name, key.media, medium)
        entries = {id: entry for contest in contest_ids for id, entry in all_entries(rows, contest).items()}
        self.entries = {id: self.posts[entry.photo.post] for id, entry in entries.items()}
        self.sights = {*self._in_posts(), *self._in_albums(), *self._in_contests(contest_ids)}

    def _note(self, name, media_id, medium):
        posts = [own for post_id in medium.posts if (own := self._post(name, post_id))]
        if posts or medium.avatar:
            self.originals.add((name, medium.original))
        if live := tuple(post for post in posts if not post.is_trashed):
            self.photos.append(OwnPhoto(media_id, name, medium.original, live))

    def _post(self, name, post_id):
        post = POSTS.get(self._rows, PostKey(post_id))
        if is_deleted(post):
            return None
        is_used = any(ALBUM_USES.scan(self._rows, post_id)) or is_locked(self._rows, post_id)
        self.posts[post_id] = OwnPost(
            post_id, name, tuple(entry.media for entry in post.media),
            frozenset(entry.original for entry in post.media), post.caption,
            frozenset({post.caption, *(entry.alt for entry in post.media)} - {""}),
            post.more.audience if post.more else "", is_upload(post), story_of(post) is not None,
            is_trashed(post), is_album_only(post) and not is_used,
        )  # fmt: skip
        return self.posts[post_id]

    def _in_posts(self):
        find_running_story = partial(find_story, now_ms=now_ms())
        for reader, user in self._readers:
            for post_id, own in self.posts.items():
                find_own_page = find_running_story if own.is_story else find_post
                for place, find in ((post_id, find_own_page), (ANYWHERE, find_open_post)):
                    post = find(self._rows, post_id, user)
                    for position, entry in enumerate(post.media if post else ()):
                        yield self._sight(reader, user, place, position, post_id, post, entry)

    def _in_contests(self, contest_ids):
        for contest_id, (reader, user) in product(contest_ids, self._readers):
            if access := find_contest(self._rows, contest_id, user):
                entries = all_entries(self._rows, contest_id)
                for entry, *_ in shown_entries(self._rows, access, entries).values():
                    post = POSTS.get(self._rows, PostKey(entry.photo.post))
                    sight = self._sight(reader, user, contest_id, 0, entry.photo.post, post, post.media[0])
                    yield sight._replace(texts=frozenset({entry.title}))

    def _in_albums(self):
        for listed in self.albums.items():
            album_id, album = listed
            readers = [(name, user, 0) for name, user in self._readers if may_see(self._rows, album, user)]
            readers += [(GUEST, GUESTS, link) for link, _ in album_links(self._rows, *listed)]
            for reader, user, link in () if album.trashed else readers:
                for photo in photos_page(self._rows, listed, user, None, PHOTOS_READ_MAX, link)[0]:
                    if shown := photo.shown:
                        where = album_id, photo.position, shown.post_id, shown.post, shown.medium
                        yield self._sight(reader, user, *where)._replace(is_full_size=shown.is_full_size)

    def _sight(self, reader, user, place, position, post_id, post, entry):
        ids = [] if reader == GUEST else [key.comment for key, _ in COMMENTS.scan(self._rows, post_id)]
        comments = (open_comment(self._rows, post_id, comment_id, user) for comment_id in ids)
        return Sight(
            reader, place, position, post_id, entry.media, PICTURE_OF[entry.original],
            self.posts[post_id].owner, is_upload(post), entry.variants[-1].width == SIZE[0], True,
            frozenset({post.caption, entry.alt} - {""}),
            frozenset(comment.text for comment in comments if comment),
        )  # fmt: skip
