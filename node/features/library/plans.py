"""Decides what a change does to one photo: which posts it reaches, and whether more people will see
something. The preview and the change both follow these plans; pure."""

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
from node.features.album_access.consent_rows import album_readers
from node.features.album_access.reaction_rows import has_reactions
from node.features.album_access.rows import ALBUM_PHOTOS, Album, AlbumPhotoKey, AlbumPhotoMore
from node.features.albums.reads import require_room_in_albums
from node.features.library.commands import IS_HELD, shifted
from node.features.library.reads import (
    Photo,
    check_reusable,
    common_license,
    guest_name,
    photos_among,
    time_taken,
)
from node.features.library.viewers import Circle, Uses
from node.features.trash.commands import IS_ENTRY
from node.social import media as media_rows
from node.social.album_uses import is_unused
from node.social.audiences import EVERYONE, FOLLOWERS, ME, audience_of, is_wider
from node.social.entry_photos import is_locked, require_unlocked_medium
from node.social.former_readers import FormerReaders, digest, former_of
from node.social.hiding import REVIEW
from node.social.media import NO_MORE
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import why_hidden
from node.social.publication import NO_POST_MORE, published_keywords
from node.social.records import Post
from node.social.visibility import story_of
from storage.rows import Reader

IS_STORY: Final = "this photo is in a story, which can only be deleted where it is shown"
# Further albums share an upload that the same people see, so that a photo can be in more albums than posts.
SEPARATE_UPLOADS_MAX: Final = 50


class Texts(NamedTuple):
    """The texts that came with a file."""

    caption: str = ""
    alt: str = ""
    publishes_file: bool = False  # its keywords, and its caption in place of a typed one
    is_default: bool = False  # That is only the author's default, which changes no earlier upload.

    @property
    def is_typed(self) -> bool:
        return bool(self.caption or self.alt)


class Source(NamedTuple):
    """The way by which a photo comes to an album. By default, that is the library."""

    post: int = 0  # the upload that a request has named, or that has the file
    texts: Texts | None = None  # if the file was sent


class Plan(NamedTuple):
    posts: dict[int, Post] = {}  # that change, or through which an album gets the photo
    needs_upload: bool = False
    takes_upload: bool = False  # Its post is an unused upload, which another request may want too.
    widens: bool = False
    stays_shared: bool = False  # Albums, stories or contests go on showing it to other people.
    details: AlbumPhotoMore | None = None  # for an album
    texts: Texts | None = None  # for a new upload
    model: int = 0  # the upload whose texts and details a new upload gets instead
    parts: dict[int, Post] = {}  # posts that lose the photo, and keep others
    meets_guests: bool = False  # somebody else's album is shared with guests


def _require_own(uses: Uses, photo: Photo) -> None:
    if photo.owner != uses.user:
        raise Refused("forbidden", IS_HELD)
    require_unlocked_medium(uses.rows, photo.medium)


def for_texts(uses: Uses, photo: Photo) -> Plan:
    """The plan for a change of all posts of a photo."""
    require_unlocked_medium(uses.rows, photo.medium)
    if not (posts := {post_id: post for post_id, post in photo.posts.items() if not story_of(post)}):
        raise Refused("conflict", IS_STORY)
    return Plan(posts)


def for_caption(caption: str, uses: Uses, photo: Photo) -> Plan:
    """The form opens with the caption of one post, which the readers of another may not know."""
    plan = for_texts(uses, photo)
    knowing = [post_id for post_id, post in plan.posts.items() if caption and post.caption == caption]
    circles = (
        [(use.post_id, use.circle) for use in uses.of(photo) if use.post_id in plan.posts] if knowing else []
    )
    known = [Circle(uses.user), *(circle for post_id, circle in circles if post_id in knowing)]
    widens = any(not any(own.contains(circle, uses.user) for own in known) for _, circle in circles)
    return plan._replace(widens=widens)


def for_license(uses: Uses, photo: Photo) -> Plan:
    _require_own(uses, photo)
    return for_texts(uses, photo)


def for_keywords(uses: Uses, photo: Photo) -> Plan:
    """New keywords follow into the posts that publish the present ones."""
    publishing = (use for use in uses.of(photo) if photo.id in published_keywords(use.post))
    return for_medium(uses, photo)._replace(widens=_is_shared(uses, (use.circle for use in publishing)))


def _is_shared(uses: Uses, circles: Iterable[Circle]) -> bool:
    return any(not Circle(uses.user).contains(circle, uses.user) for circle in circles)


def for_medium(uses: Uses, photo: Photo) -> Plan:
    """The plan for a change that reaches no other photo."""
    _require_own(uses, photo)
    return Plan()


def for_shift(shift_s: int, uses: Uses, photo: Photo) -> Plan:
    plan = for_medium(uses, photo)
    shifted(time_taken(photo), shift_s)
    return plan


def for_file_texts(publishes: bool, uses: Uses, photo: Photo) -> Plan:
    _require_own(uses, photo)
    caption = media_rows.caption_in_file(photo.medium.more)
    posts = for_texts(uses, photo).posts if publishes else {}
    captioned = {id: post for id, post in posts.items() if caption and not post.caption}
    is_shared = _is_shared(uses, (use.circle for use in uses.of(photo)))
    has_texts = bool(captioned or (posts and media_rows.keywords_of(photo.medium)))
    return Plan(captioned, widens=is_shared and has_texts)


def for_audience(audience: str, uses: Uses, photo: Photo, *, can_copy: bool) -> Plan:
    """An upload gets an audience of its own only if the photo has no post, so that a profile has it once."""
    _require_own(uses, photo)
    posts, circle = for_texts(uses, photo).posts, uses.of_audience(audience)
    own = {post_id: post for post_id, post in posts.items() if not is_album_only(post)}
    plan = Plan(own) if own else _for_profile(uses, photo, circle, can_copy=can_copy)
    changed = {post_id: post for post_id, post in plan.posts.items() if audience_of(post) != audience}
    others = (use for use in uses.of(photo) if use.kind == "story" or (use.album and is_upload(use.post)))
    staying = chain((use.circle for use in others), _copy_circles(uses, photo))
    if plan.needs_upload or any(is_wider(audience, audience_of(post)) for post in changed.values()):
        check_reusable(uses.rows, photo)
    return plan._replace(
        posts=changed,
        widens=any(not uses.is_seen_by(photo, circle, id) for id in ([0] if plan.needs_upload else changed)),
        stays_shared=any(not circle.contains(other, uses.user) for other in staying),
    )


def _for_profile(uses: Uses, photo: Photo, circle: Circle, *, can_copy: bool) -> Plan:
    """Choose the upload for an audience of its own as for another album. One that had an audience gets it."""
    rows, posts = uses.rows, for_texts(uses, photo).posts
    seen = [post_id for post_id in posts if uses.is_seen_by(photo, circle, post_id)]
    model = next((post_id for post_id in seen if not _is_bare(photo, posts[post_id])), 0)
    unused = {id: former_of(rows, id) for id in posts if id not in photo.albums.values()}
    last, caption = _last_left(rows, unused), _later_caption(rows, photo)
    usable = chain(
        (id for id, former in unused.items() if former and former.was_post),
        seen if circle.audience == ME or not can_copy else (),
        (id for id, former in unused.items() if former is None and not model),
        (id for id, former in last if not seen and _circle_of(former, uses.user).contains(circle, uses.user)),
        (id for id in unused if not model and _has_nothing_to_hide(rows, photo, id, posts[id], caption)),
    )
    if not (post_id := next(usable, 0)):
        return Plan(needs_upload=True, model=model, texts=caption)
    return Plan(
        {post_id: posts[post_id]}, takes_upload=is_unused(rows, post_id, posts[post_id]), texts=caption
    )


def for_album(
    album_id: int, album: Album, sources: Mapping[int, Source], uses: Uses, photo: Photo, *, can_copy: bool
) -> Plan:
    """The album gets an upload of its own, so that what is written there later stays there. That is an unused
    one with nothing to hide, or a new one with the texts that the album's viewers see already. Only a public
    post is shown as it is, and so is an upload while not all nodes `can_copy` it."""
    rows, circle, source = uses.rows, uses.of_album(album_id, album), sources.get(photo.id, Source())
    _require_own(uses, photo)
    if album_id in photo.albums and ALBUM_PHOTOS.has(rows, AlbumPhotoKey(album_id, photo.id)):
        return Plan()
    texts = source.texts or _later_caption(rows, photo)
    posts = {
        post_id: post
        for post_id, post in sorted(photo.posts.items(), key=lambda entry: entry[0] != source.post)
        if is_upload(post) or (not source.post and _is_public(post))
        if _is_covered(post) or not any(map(_is_covered, photo.posts.values()))
        if texts is None or _has_texts(rows, photo, post_id, post, texts)
    }
    # An album that nobody else sees yet may be shared with anybody.
    later = circle if _is_shared(uses, [circle]) else Circle(uses.user, EVERYONE)
    seen = [post_id for post_id in posts if uses.is_seen_by(photo, later, post_id)]
    unused = [post_id for post_id, post in posts.items() if is_unused(rows, post_id, post)]
    bare = [post_id for post_id, post in posts.items() if _is_bare(photo, post)]
    model = next((post_id for post_id in seen if post_id not in bare), 0)
    here = digest(str(album_id))
    left = [(id, former) for id in unused if (former := former_of(rows, id)) and former.album == here]
    left += [] if seen else _last_left(rows, unused)
    usable = chain(
        (post_id for post_id, former in left if _was_seen_by(uses, former, album_id, album)),
        (id for id in seen if not is_upload(posts[id]) and model in (0, id)),
        (id for id in unused if not model and _has_nothing_to_hide(rows, photo, id, posts[id], texts)),
        () if can_copy or not model else (model,),
        (id for id in _shareable(uses, photo, circle) if id in seen or id in bare),
    )
    post_id = next(usable, 0)
    post = posts.get(post_id)
    # A new upload that waits for a moderator appears in its album afterwards.
    if not (post and photo.medium.posts == (source.post,) and why_hidden(post) == REVIEW):
        check_reusable(rows, photo)
    if post:
        require_room_in_albums(rows, post_id, album_id)
    name, guest = (photo.medium.more or NO_MORE).name, guest_name(rows, photo)
    details = AlbumPhotoMore(name, is_full_size=True, guest=guest, is_listed=True)
    return Plan(
        {post_id: post} if post else {},
        needs_upload=post is None,
        takes_upload=post_id in unused,
        widens=not uses.is_seen_by(photo, circle),
        details=details if post is None or is_upload(post) else None,
        texts=texts,
        model=model,
        meets_guests=album.is_for_guests and album.owner != uses.user,
    )


def _is_covered(post: Post) -> bool:
    return post.more is not None and post.more.sensitive


def _is_public(post: Post) -> bool:
    return bool(post.published) and audience_of(post) == EVERYONE and not story_of(post)


def _alt_of(photo: Photo, post: Post) -> str:
    return next(entry.alt for entry in post.media if entry.media == photo.id)


def _later_caption(rows: Reader, photo: Photo) -> Texts | None:
    """Return the caption that a photo has got since it left its last album, as if it came with the file."""
    if not all(is_unused(rows, *entry) for entry in photo.posts.items()):
        return None
    for post_id, post in photo.posts.items():
        former = former_of(rows, post_id)
        if post.caption and former and former.caption != digest(post.caption):
            return Texts(post.caption)
    return None


def _has_texts(rows: Reader, photo: Photo, post_id: int, upload: Post, sent: Texts) -> bool:
    """Return whether the upload has the texts that were sent. An unused one can get those of the file."""
    has_keywords = photo.id in published_keywords(upload) or is_unused(rows, post_id, upload)
    has_typed = sent.caption in ("", upload.caption) and sent.alt in ("", _alt_of(photo, upload))
    return has_typed and has_keywords >= sent.publishes_file


def _is_bare(photo: Photo, post: Post) -> bool:
    """Return whether a new upload of the photo would show the same."""
    more = post.more or NO_POST_MORE
    has_texts = post.caption or post.location or _alt_of(photo, post) or more.keywords or more.date
    return not (has_texts or _has_details(photo, post) or more.sensitive)


def _has_details(photo: Photo, post: Post) -> bool:
    more = post.more or NO_POST_MORE
    return bool(more.shows) or more.offers_original or more.license != common_license(photo)


def _last_left(rows: Reader, unused: Iterable[int]) -> list[tuple[int, FormerReaders]]:
    """Return the upload that has left its album last, if any. The others may have withdrawn texts."""
    formers = [(post_id, former) for post_id in unused if (former := former_of(rows, post_id))]
    return sorted(formers, key=lambda entry: entry[1].noted_ms)[-1:]


def _was_seen_by(uses: Uses, former: FormerReaders, album_id: int, album: Album) -> bool:
    """Return whether the album's viewers could all see an upload before it left its last album."""
    is_same = former.readers == album_readers(uses.rows, album_id, album)
    return is_same or _circle_of(former, uses.user).contains(uses.of_album(album_id, album), uses.user)


def _circle_of(former: FormerReaders, user: int) -> Circle:
    readers = former.readers
    audience = readers.audience or (FOLLOWERS if readers.is_private else EVERYONE)
    people = frozenset(readers.contributors)
    return Circle(readers.owner or user, audience, people, is_for_members=readers.is_for_members)


def _has_nothing_to_hide(rows: Reader, photo: Photo, post_id: int, upload: Post, sent: Texts | None) -> bool:
    """A file brings only the texts that were sent with it. Otherwise, the texts and facts of a photo that has
    been used nowhere are its own, and come along."""
    more = upload.more or NO_POST_MORE
    if upload.location or has_reactions(rows, post_id, upload):
        return False
    is_nowhere = len(photo.posts) == 1 and former_of(rows, post_id) is None
    if is_nowhere and sent is None:
        return True
    sent = sent or Texts()
    caption = sent.caption or (media_rows.caption_in_file(photo.medium.more) if sent.publishes_file else "")
    if upload.caption not in ("", caption) or upload.media[0].alt not in ("", sent.alt):
        return False
    has_keywords = more.keywords and not sent.publishes_file
    return not (more.date or has_keywords or (_has_details(photo, upload) and not is_nowhere))


def _shareable(uses: Uses, photo: Photo, circle: Circle) -> Iterator[int]:
    """Yield the uploads that only this circle sees, if the photo is running out of posts."""
    if len(photo.medium.posts) < SEPARATE_UPLOADS_MAX:
        return
    in_albums = [use for use in uses.of(photo) if use.album and is_album_only(use.post)]
    for_others = {use.post_id for use in in_albums if use.circle != circle or len(use.post.media) > 1}
    yield from (use.post_id for use in in_albums if use.post_id not in for_others)


def _copy_circles(uses: Uses, photo: Photo) -> Iterator[Circle]:
    """Yield who sees the copies. A contest decides that itself, so it may be anybody."""
    for copy in photos_among(uses.rows, photo.owner, media_rows.copies_of(photo.medium)).values():
        for use in uses.of(copy):
            yield Circle(uses.user, EVERYONE) if use.kind == "contest" else use.circle


def for_trash(selected: Container[int], uses: Uses, photo: Photo) -> Plan:
    if any(map(story_of, photo.posts.values())):
        raise Refused("conflict", IS_STORY)
    if any(is_locked(uses.rows, post_id) for post_id in photo.posts):
        raise Refused("conflict", IS_ENTRY)
    parts = {
        post_id: post
        for post_id, post in photo.posts.items()
        if any(entry.media not in selected for entry in post.media)
    }
    if parts:
        check_reusable(uses.rows, photo)
    whole = {post_id: post for post_id, post in photo.posts.items() if post_id not in parts}
    is_shared = _is_shared(uses, _copy_circles(uses, photo))
    return Plan(whole, stays_shared=is_shared, parts=parts)
