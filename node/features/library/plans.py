"""Decides what a change does to one photo: which posts it reaches, and whether more people will see
something. The preview and the change both follow these plans; pure."""

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final, NamedTuple

from cluster.partition.commands import Refused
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
from node.social.audiences import EVERYONE, audience_of, is_wider
from node.social.entry_photos import is_locked, require_unlocked_medium
from node.social.hiding import REVIEW
from node.social.media import NO_MORE
from node.social.mentions import PEOPLE_TAGS, PeopleTagsKey
from node.social.post_kinds import is_album_only, is_upload
from node.social.post_states import is_draft, why_hidden
from node.social.publication import NO_POST_MORE, published_keywords
from node.social.records import Post
from node.social.visibility import story_of

IS_STORY: Final = "this photo is in a story, which can only be deleted where it is shown"
# Further albums share an upload without texts, so that a photo can be in more albums than posts.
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
    widens: bool = False
    stays_shared: bool = False  # Albums, stories or contests go on showing it to other people.
    details: AlbumPhotoMore | None = None  # for an album
    texts: Texts | None = None  # for a new upload
    parts: dict[int, Post] = {}  # posts that lose the photo, and keep others
    meets_guests: bool = False  # somebody else's album is shared with guests


def _require_own(uses: Uses, photo: Photo) -> None:
    if photo.owner != uses.user:
        raise Refused("forbidden", IS_HELD)
    require_unlocked_medium(uses.rows, photo.medium)


def for_texts(uses: Uses, photo: Photo) -> Plan:
    """The plan for a caption."""
    require_unlocked_medium(uses.rows, photo.medium)
    if not (posts := {post_id: post for post_id, post in photo.posts.items() if not story_of(post)}):
        raise Refused("conflict", IS_STORY)
    return Plan(posts)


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


def for_audience(audience: str, uses: Uses, photo: Photo) -> Plan:
    """An upload gets an audience of its own only if the photo has no post, so that a profile has it once."""
    _require_own(uses, photo)
    posts, circle = for_texts(uses, photo).posts, uses.of_audience(audience)
    own = {post_id: post for post_id, post in posts.items() if not is_album_only(post)}
    chosen = own or dict([next(iter(posts.items()))])
    changed = {post_id: post for post_id, post in chosen.items() if audience_of(post) != audience}
    others = (use for use in uses.of(photo) if use.kind == "story" or (use.album and is_upload(use.post)))
    staying = chain((use.circle for use in others), _copy_circles(uses, photo))
    if any(is_wider(audience, audience_of(post)) for post in changed.values()):
        check_reusable(uses.rows, photo)
    return Plan(
        changed,
        widens=any(not uses.is_seen_by(photo, circle, post_id) for post_id in changed),
        stays_shared=any(not circle.contains(other, uses.user) for other in staying),
    )


def for_album(album_id: int, album: Album, sources: Mapping[int, Source], uses: Uses, photo: Photo) -> Plan:
    """The album gets the photo through a post that its viewers see already, or that has nothing to hide."""
    rows, circle, source = uses.rows, uses.of_album(album_id, album), sources.get(photo.id, Source())
    _require_own(uses, photo)
    if album_id in photo.albums and ALBUM_PHOTOS.has(rows, AlbumPhotoKey(album_id, photo.id)):
        return Plan()
    # An album that nobody else sees yet may be shared with anybody.
    later = circle if _is_shared(uses, [circle]) else Circle(uses.user, EVERYONE)
    posts = [
        (post_id, post)
        for post_id, post in photo.posts.items()
        if is_upload(post) or (not source.post and _is_public(post))
        if _is_covered(post) or not any(map(_is_covered, photo.posts.values()))
        if source.texts is None or _has_texts(photo, post_id, post, source.texts)
    ]
    seen = (entry for entry in posts if uses.is_seen_by(photo, later, entry[0]))
    bare = (entry for entry in posts if _has_nothing_to_hide(uses, photo, *entry, source.texts))
    post_id, post = max(chain(seen, bare), key=lambda entry: entry[0] == source.post, default=(0, None))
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
        widens=not uses.is_seen_by(photo, circle),
        details=details if post is None or is_upload(post) else None,
        texts=source.texts,
        meets_guests=album.is_for_guests and album.owner != uses.user,
    )


def _is_covered(post: Post) -> bool:
    return post.more is not None and post.more.sensitive


def _is_public(post: Post) -> bool:
    return bool(post.published) and audience_of(post) == EVERYONE and not story_of(post)


def _is_unused(photo: Photo, post_id: int, upload: Post) -> bool:
    return is_album_only(upload) and len(upload.media) == 1 and post_id not in photo.albums.values()


def _has_texts(photo: Photo, post_id: int, upload: Post, sent: Texts) -> bool:
    """Return whether the upload has the texts that were sent. An unused one can get those of the file."""
    alt = next(entry.alt for entry in upload.media if entry.media == photo.id)
    has_keywords = photo.id in published_keywords(upload) or _is_unused(photo, post_id, upload)
    return (
        sent.caption in ("", upload.caption) and sent.alt in ("", alt) and has_keywords >= sent.publishes_file
    )


def _has_nothing_to_hide(uses: Uses, photo: Photo, post_id: int, upload: Post, sent: Texts | None) -> bool:
    """A file brings only the texts that were sent with it. Otherwise, the texts and facts of a photo that is
    used nowhere are its own, and come along. Another album's upload may get texts there later."""
    if not is_upload(upload) or len(upload.media) > 1 or is_draft(upload):
        return False
    if post_id in photo.albums.values() and len(photo.medium.posts) < SEPARATE_UPLOADS_MAX:
        return False
    more, people = upload.more or NO_POST_MORE, PEOPLE_TAGS.get(uses.rows, PeopleTagsKey(post_id))
    if upload.likes or upload.comments or upload.location or (people and people.tags):
        return False
    is_nowhere = len(photo.posts) == 1 and _is_unused(photo, post_id, upload)
    if is_nowhere and sent is None:
        return True
    sent = sent or Texts()
    caption = sent.caption or (media_rows.caption_in_file(photo.medium.more) if sent.publishes_file else "")
    if upload.caption not in ("", caption) or upload.media[0].alt not in ("", sent.alt):
        return False
    has_details = more.shows or more.offers_original or more.license != common_license(photo)
    return not (more.date or (more.keywords and not sent.publishes_file) or (has_details and not is_nowhere))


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
