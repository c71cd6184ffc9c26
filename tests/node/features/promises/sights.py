"""Reads what each reader gets of a small site, and what its members own."""

import random
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from io import BytesIO
from itertools import product
from typing import NamedTuple

from blake3 import blake3
from PIL import ExifTags, Image, ImageEnhance, ImageOps

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.features.album_access.reads import find_open_post, open_comment
from node.features.album_access.rows import album_links, may_see, stored_album
from node.features.albums.reads import PHOTOS_READ_MAX, photos_page
from node.features.contests.access import ContestAccess, find_contest, require_judge, shown_entries
from node.features.contests.rows import all_entries
from node.features.guests.views import view_guest_photos
from node.features.posts.reads import LIMIT_MAX, grid_page
from node.images.jpeg_texts import description, with_description
from node.social.album_uses import ALBUM_USES
from node.social.custody import with_held
from node.social.entry_photos import is_locked
from node.social.guest_links import find_link, links_of
from node.social.guest_photos import photos_of
from node.social.keys import PostKey
from node.social.media import caption_in_file, keywords_of
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_deleted, is_trashed
from node.social.publication import NO_POST_MORE, published_keywords
from node.social.records import COMMENTS, MEDIA, POSTS, Post, PostMedia
from node.social.story_rows import highlights_of
from node.social.visibility import GUESTS, NOBODY, find_post, find_story, published_stories, story_of
from storage.rows import Reader

SIZE = 96, 64
EDITS = {
    "plain": lambda image: image,
    "brighter": lambda image: ImageEnhance.Brightness(image).enhance(1.2),
    "mirrored": ImageOps.mirror,
}
PICTURES = 11
FILE_CAPTIONS = [f"caption{picture}" for picture in range(PICTURES)]
GUEST, VISITOR = "guest", "visitor"
POST_GUEST = "guest of a post"  # has a link to a post, where GUEST has one to an album
PROFILE_GUEST = "guest of {}'s profile"
JUDGE, FORMER_JUDGE = "judge", "former judge"  # The second one's link was revoked or replaced.
FORMER_MEMBER = "former member"  # owns what a deleted account has left to a group
ANYWHERE = 0  # in place of an album or a post: the post's own page, which its albums open too


def drawn(picture, edit):
    blocks = Image.frombytes("L", (12, 8), random.Random(picture).randbytes(96))
    exif = Image.Exif()
    exif[ExifTags.Base.Model] = "Rolleiflex"
    EDITS[edit](blocks.resize(SIZE)).save(file := BytesIO(), "JPEG", exif=exif)
    return with_description(file.getvalue(), description(FILE_CAPTIONS[picture], [f"keyword{picture}"]))


def keyword_texts(media_id: int, keywords: Iterable[str]) -> frozenset[str]:
    """Two media can have the same file, but each has its own keywords."""
    return frozenset(f"{keyword} of {media_id}" for keyword in keywords)


def camera_text(media_id: int) -> str:
    return f"camera of {media_id}"


def details_of(post: Post, *entries: PostMedia) -> set[str]:
    """Return the post's date, and the cameras that it shows."""
    if post.more is None:
        return set()
    shown = zip(post.media, post.more.media, strict=False)
    cameras = (camera_text(entry.media) for entry, more in shown if more.facts and entry in entries)
    return {post.more.date, *cameras}


def texts_of(post: Post, *entries: PostMedia) -> frozenset[str]:
    published = published_keywords(post)
    keywords = (keyword_texts(entry.media, published.get(entry.media, ())) for entry in entries)
    typed = frozenset({post.caption, post.location, *(entry.alt for entry in entries)})
    return typed.union(*keywords, details_of(post, *entries)) - {""}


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
    location: str
    date: str
    shows_camera: bool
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
    keywords: frozenset[str]  # published or not
    file_caption: str

    @property
    def picture(self):
        return PICTURE_OF[self.original]


class CachedRows:
    """Reads each row and range of a snapshot once, because all readers need the same ones."""

    def __init__(self, rows: Reader) -> None:
        self.get = cache(rows.get)
        self._range = cache(lambda start, stop: [*rows.scan(start, stop)])

    def get_many(self, keys: Iterable[bytes]) -> dict[bytes, bytes]:
        return {key: value for key in keys if (value := self.get(key)) is not None}

    def scan(self, start: bytes, stop: bytes, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        yield from self._range(start, stop)[:: -1 if reverse else 1]


class Site:
    """The state after a step. `users` has the members' ids by their names, and `judges` the readers by their
    contests and links."""

    def __init__(self, node, rows, users, deleted, album_ids, contest_ids, judges):
        self._node = node
        self._rows = rows = CachedRows(rows)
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
        self.entries, self.contest_of = {}, {}
        for contest_id in contest_ids:
            for id, entry in all_entries(rows, contest_id).items():
                self.entries[id], self.contest_of[id] = self.posts[entry.photo.post], contest_id
        self._comments = cache(self._find_comments)
        self.sights = {*self._in_posts(), *self._in_albums(), *self._in_contests(contest_ids, judges)}
        self.sights.update(self._in_highlights(users), self._through_links(users))

    def _note(self, name, media_id, medium):
        posts = [own for post_id in medium.posts if (own := self._post(name, post_id))]
        if posts or medium.avatar:
            self.originals.add((name, medium.original))
        if live := tuple(post for post in posts if not post.is_trashed):
            texts = keyword_texts(media_id, keywords_of(medium)), caption_in_file(medium.more)
            self.photos.append(OwnPhoto(media_id, name, medium.original, live, *texts))

    def _post(self, name, post_id):
        post = POSTS.get(self._rows, PostKey(post_id))
        if is_deleted(post):
            return None
        is_used = any(ALBUM_USES.scan(self._rows, post_id)) or is_locked(self._rows, post_id)
        more = post.more or NO_POST_MORE
        self.posts[post_id] = OwnPost(
            post_id, name, tuple(entry.media for entry in post.media),
            frozenset(entry.original for entry in post.media), post.caption, post.location, more.date,
            bool(more.shows), texts_of(post, *post.media), more.audience, is_upload(post),
            story_of(post) is not None, is_trashed(post), is_album_only(post) and not is_used,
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
                    if post and place == post_id and reader != own.owner:
                        yield from self._from_guests(reader, user, post_id, post)

    def _through_links(self, users: dict[str, int]) -> Iterator[Sight]:
        for name, author in users.items():
            for link, row in links_of(self._rows, author):
                if row.post in self.albums or not find_link(self._rows, author, link, now_ms()):
                    continue
                reader = POST_GUEST if row.post else PROFILE_GUEST.format(name)
                for post_id, post in self._linked_posts(name, author, row.post):
                    for position, entry in enumerate(post.media):
                        yield self._sight(reader, GUESTS, post_id, position, post_id, post, entry)
                    yield from self._from_guests(reader, GUESTS, post_id, post)

    def _linked_posts(self, name: str, author: int, post_id: int) -> Iterator[tuple[int, Post]]:
        """A link to a profile has a grid, and pages for all ids of the author's posts."""
        for id in [post_id] if post_id else (id for id, own in self.posts.items() if own.owner == name):
            if post := find_open_post(self._rows, id, GUESTS):
                yield id, post
        if not post_id:
            yield from (seen[:2] for seen in grid_page(self._rows, author, GUESTS, None, LIMIT_MAX).posts)

    def _from_guests(self, reader: str, user: int, post_id: int, post: Post) -> Iterator[Sight]:
        """Yield the photos that guests have added to a post."""
        photos, author = dict(photos_of(self._rows, post_id)), self.posts[post_id].owner
        for view in view_guest_photos(self._node, self._rows, post_id, post.author, user) if photos else ():
            media_id, picture = int(view.id), PICTURE_OF[photos[int(view.id)].original]
            yield Sight(
                reader, post_id, 0, post_id, media_id, picture, author, is_upload(post), is_whole=True,
                is_full_size=True, texts=frozenset(), comments=frozenset(),
            )  # fmt: skip

    def _in_highlights(self, users: dict[str, int]) -> Iterator[Sight]:
        for author in users.values():
            for (_, highlight), (reader, user) in product(highlights_of(self._rows, author), self._readers):
                for id, story in published_stories(self._rows, author, highlight.stories, user, now_ms()):
                    yield self._sight(reader, user, id, 0, id, story, story.media[0])

    def _in_contests(self, contest_ids, judges):
        for contest_id, (reader, user) in product(contest_ids, self._readers):
            if access := find_contest(self._rows, contest_id, user):
                yield from self._in_contest(reader, access)
        for (contest_id, link), reader in judges.items():
            with suppress(Refused):
                yield from self._in_contest(reader, require_judge(self._rows, contest_id, link))

    def _in_contest(self, reader: str, access: ContestAccess) -> Iterator[Sight]:
        for entry, *_ in shown_entries(self._rows, access, all_entries(self._rows, access.id)).values():
            post = POSTS.get(self._rows, PostKey(entry.photo.post))
            sight = self._sight(reader, access.user, access.id, 0, entry.photo.post, post, post.media[0])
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

    def _find_comments(self, post_id: int, user: int) -> frozenset[str]:
        ids = [] if user == GUESTS else [key.comment for key, _ in COMMENTS.scan(self._rows, post_id)]
        comments = (open_comment(self._rows, post_id, comment_id, user) for comment_id in ids)
        return frozenset(comment.text for comment in comments if comment)

    def _sight(self, reader, user, place, position, post_id, post, entry):
        return Sight(
            reader, place, position, post_id, entry.media, PICTURE_OF[entry.original],
            self.posts[post_id].owner, is_upload(post), entry.variants[-1].width == SIZE[0], True,
            texts_of(post, entry), self._comments(post_id, user),
        )  # fmt: skip
