"""Posts that their author brings from elsewhere: an archive of this or of another network.

An imported post has the date at which it was first published, and its place in the profile follows from it.
It is in no timeline, so it appears in no feed and notifies nobody (`social/publication.py`).

Each has a *mark*: a digest of what it was made from. So importing the same archive again creates nothing, and
an import can continue after an interruption, on any node. The mark is deleted with the post.

A draft that was never published elsewhere is one here, too: once it is published, it is a new post.

The comments of an imported post are stored as its author's, because an archive could put anything into other
people's mouths (`node/features/imports/formats/quotes.py`).

Originals are stored at once, but wait for their variants. `StartImported` creates a few media jobs at a time,
so that thousands of imported photos do not delay the next upload of somebody else.
"""

from collections.abc import Callable, Iterator
from itertools import islice
from typing import Any, ClassVar, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.edit_commands import check_bounds
from node.features.media.focal_point_commands import PERCENT_MAX
from node.features.media.rights_commands import rights_of
from node.features.media.upload_commands import check_medium, media_types, new_medium
from node.features.media.upload_commands import store as store_medium
from node.features.posts.choices import Choices, new_more
from node.features.posts.commands import CAPTION_MAX, LOCATION_MAX, OLD_ALBUM_MAX, album_max, choose_local
from node.features.posts.comment_commands import COMMENT_MAX, CommentMade, keep_audience, new_audience
from node.features.posts.draft_commands import planned
from node.features.posts.switch_rows import put_switches, switches_of
from node.features.posts.warning_rows import covered
from node.features.video.commands import CAPTIONS_MAX, LABEL_MAX, LANGUAGE_MAX
from node.social import changes, grids, newcomers
from node.social import findings as checks
from node.social import media as media_rows
from node.social.alt_texts import described, shown_to
from node.social.audiences import EVERYONE, ME
from node.social.feature_levels import Level
from node.social.findings import Review
from node.social.former_readers import note_readers
from node.social.guest_photos import (
    GUEST_PHOTOS,
    NAME_MAX,
    PHOTOS_MAX,
    SHOWN,
    WAITING,
    GuestPhoto,
    GuestPhotoKey,
    photos_of,
)
from node.social.hashtags import HASHTAG_MAX, HASHTAGS_MAX
from node.social.keys import CommentKey, CommentPostKey, ImportKey, PostKey, WaitingMediaKey
from node.social.media import FAILED, NO_MORE, STORED, add_bytes, check_text, has_room, replace
from node.social.media_jobs import make_job
from node.social.post_kinds import is_upload
from node.social.post_states import is_deleted, is_trashed, why_hidden
from node.social.publication import Album, add_post, pending_post, update_ready, with_keywords
from node.social.published_texts import Published, PublishedProse
from node.social.records import (
    COMMENT_POSTS,
    COMMENTS,
    IMPORTS,
    POSTS,
    WAITING_MEDIA,
    Caption,
    Comment,
    Media,
    PhotoEdit,
    PhotoFacts,
    Post,
    PostOf,
    Video,
    WaitingMedium,
)
from node.social.state_machine import encode
from node.social.upload_marks import uploads_with
from node.social.validation import IMPORT_MARK_BYTES
from node.social.visibility import require_active_user, require_own_post
from storage.ids import partition_of
from storage.rows import Reader

STARTED_AT_ONCE_MAX: Final = 50  # media; each changes four rows
COMMENTS_MAX: Final = 100  # of an imported post; each writes up to four rows
POST_CAPTIONS_MAX: Final = 200  # subtitle files of an imported post; all are written in one apply
GUEST_PHOTOS_AT_ONCE_MAX: Final = 20  # each writes six rows


class ImportedCaption(msgspec.Struct, array_like=True, frozen=True):
    """Subtitles of an imported video. The file is stored, and `Reference`d under `provisional`."""

    language: str
    label: Published
    hash: bytes
    provisional: int


class ImportedFile(msgspec.Struct, array_like=True, frozen=True):
    """A photo or video of an imported post. Its bytes are stored, and `Reference`d under `provisional`; or it
    is the medium `media`, a finished resumable upload."""

    alt: Published
    hash: bytes = b""
    mime: str = ""  # type, detected from the content
    size: int = 0
    provisional: int = 0
    media: int = 0


class FileDetails(msgspec.Struct, array_like=True, frozen=True):
    focus: tuple[int, int] | None = None  # of a photo, as in `MediaMore`
    captions: tuple[ImportedCaption, ...] = ()  # of a video


NO_DETAILS: Final = FileDetails()


class ImportedTexts(msgspec.Struct, array_like=True, frozen=True):
    name: str
    keywords: tuple[str, ...] | None  # as in `MediaMore`
    published: tuple[Published, ...] | None  # the same, if the post publishes them
    caption: str = ""  # as in `MediaMore`


class ImportedComment(msgspec.Struct, array_like=True, frozen=True):
    text: Published
    created_ms: int


class ImportPost(msgspec.Struct, array_like=True, frozen=True, tag=400):
    """Creates a post unless its author has one with this mark. Returns `Imported`. Refused `invalid_field`,
    `unsupported_media`, `conflict` for a medium that failed or belongs to another post."""

    author: int
    mark: bytes
    created_ms: int  # when it was first published
    caption: PublishedProse
    location: Published
    hashtags: tuple[str, ...]  # of the caption: `hashtags.hashtags`
    files: tuple[ImportedFile, ...]  # 1 to ALBUM_MAX, in order
    is_sensitive: bool
    choices: Choices | None = None
    review: Review | None = None  # why a moderator must see it first; only from `Level.MODERATION` on
    # From here on only from Level.CONVERSATIONS on. The details are in the order of the files; empty if they
    # have none.
    details: tuple[FileDetails, ...] = ()
    comments: tuple[ImportedComment, ...] = ()  # the oldest first
    is_unpublished: bool = False  # a draft that was never published elsewhere
    caption_sizes: tuple[tuple[bytes, int], ...] = ()  # the blob of each subtitle file, and its bytes
    # From here on only from `Level.CONSENT` on, like the cover in `choices`.
    comments_off: bool = False
    reposts_off: bool = False
    edits: tuple[tuple[int, PhotoEdit], ...] = ()  # by the number of a file that is not processed yet
    # In the order of the comments; empty if none is restricted. Only from `Level.VERSION_1_1` on.
    comment_audiences: tuple[str, ...] = ()
    facts: tuple[tuple[int, PhotoFacts], ...] = ()  # by the number of a file; checked as for `SetFacts`
    texts: tuple[ImportedTexts, ...] = ()  # of all files, or of none. Only from level 13 on
    has_restricted_texts: bool = False  # as in `former_readers.py`. Only from level 14 on

    COUNTS_AS: ClassVar[str] = newcomers.POSTS


class AddImportedPhotos(msgspec.Struct, array_like=True, frozen=True, tag=870):
    """Adds photos that guests had added to an imported post elsewhere. Photos that it has already are passed
    over, and all if it is in the trash. Refused `not_found`, `forbidden`, `invalid_field`, `conflict`."""

    author: int
    post: int
    photos: tuple[ImportedPhoto, ...]
    waiting: tuple[
        bytes, ...
    ] = ()  # hashes of those that the author must accept; only from `Level.CONSENT` on


class ImportedPhoto(msgspec.Struct, array_like=True, frozen=True):
    name: Published  # of the guest
    file: ImportedFile


class ImportPicture(msgspec.Struct, array_like=True, frozen=True, tag=871):
    """Creates a medium with its job, for the profile picture. Returns its id."""

    owner: int
    file: ImportedFile


class Imported(msgspec.Struct, array_like=True, frozen=True):
    post: int
    is_new: bool


class ImportedOrNot(Imported, frozen=True):
    unfinished: int = 0  # In place of a post: its medium, which has room for it once it is processed.


class StartImported(msgspec.Struct, array_like=True, frozen=True, tag=401):
    """Creates the jobs of up to STARTED_AT_ONCE_MAX waiting media. Returns how many."""

    media: tuple[int, ...]


def import_post(apply: Apply, command: ImportPost) -> Imported:
    author = command.author
    user = require_active_user(apply, author)
    if len(command.mark) != IMPORT_MARK_BYTES:
        raise Refused("invalid_field", f"key: {len(command.mark)} bytes, want {IMPORT_MARK_BYTES}")
    known = IMPORTS.get(apply, ImportKey(author, command.mark))
    if known is not None:
        return Imported(known.post, False)
    new = _new(apply, command)
    same = _same_photo(apply, command, new)
    for media_id, (_, medium) in same.items():
        if not media_rows.has_room_for_post(medium):
            start_imported(apply, StartImported((media_id,)))
            return ImportedOrNot(0, False, unfinished=media_id)
    album, provisional, captions = (dict(same), {}, {}) if same else _album(apply, command)
    if command.texts and apply.level >= Level.VERSION_1_3:
        new = _with_texts(new, same or album, command.texts)
    _check_comments(command)
    grids.start(apply)
    post_id = apply.mint()
    IMPORTS.put(apply, ImportKey(author, command.mark), PostOf(post_id))
    choose_local(apply, post_id, new, command.choices)
    if apply.level >= Level.CONSENT:
        new = _with_switches(apply, post_id, new, command)
    why = checks.reasons(apply, command.review, album)
    add_post(apply, user, post_id, checks.in_review(new) if why else new, album)
    if command.has_restricted_texts:
        note_readers(apply, post_id, new)
    for media_id, (before, after) in album.items():
        kept = replace(after, alt=before.alt) if before and same else after
        kept = shown_to(apply, ME, kept, kept.alt) if command.has_restricted_texts else kept
        media_rows.put(apply, author, media_id, before, kept, provisional.get(media_id, 0))
    for media_id, (_, after) in album.items():  # which reads the rows of the others
        _add_captions(apply, command, media_id, after, captions.get(media_id, ()))
    audiences = command.comment_audiences or (EVERYONE,) * len(command.comments)
    for comment, audience in zip(command.comments, audiences, strict=True):
        comment_id = apply.mint()
        keep_audience(apply, post_id, comment_id, author, new_audience(apply, post_id, new, audience))
        row = Comment(author, comment.text, comment.created_ms)
        COMMENT_POSTS.put(apply, CommentPostKey(comment_id), PostOf(post_id))
        COMMENTS.put(apply, CommentKey(post_id, comment_id), row)
        apply.send(apply.partition, encode(CommentMade(author, comment_id, post_id)))
        changes.announce(apply, changes.Commented(author, post_id, comment_id, author))
    checks.hold_post(apply, post_id, why)
    return Imported(post_id, True)


def _new(apply: Apply, command: ImportPost) -> Post:
    check_text("caption", command.caption, CAPTION_MAX)
    check_text("location", command.location, LOCATION_MAX)
    tags = command.hashtags
    if len(tags) > HASHTAGS_MAX or any(len(tag) > 3 * HASHTAG_MAX for tag in tags):
        raise Refused("invalid_field", "hashtags: not such as the rule makes of a caption")
    if not 0 < command.created_ms <= apply.now:
        raise Refused("invalid_field", "created_at: want a time between 1970 and now")
    more = new_more(apply, command.author, command.choices)
    if command.choices is not None:
        more = planned(apply, more, command.choices, is_new=True)
    is_unpublished = command.is_unpublished and more.draft
    more = replace(more, imported=command.mark, sensitive=command.is_sensitive, unpublished=is_unpublished)
    return pending_post(
        author=command.author,
        caption=command.caption,
        location=command.location,
        hashtags=tags,
        comments=len(command.comments),
        created_ms=command.created_ms,
        more=more,
    )


def _same_photo(apply: Apply, command: ImportPost, new: Post) -> Album:
    """Return the medium of another upload with this file and crop, if there is one. An archive has an upload
    for each album of a photo, which must take its space only once."""
    if apply.level < Level.VERSION_1_4 or not is_upload(new) or len(command.files) != 1:
        return {}
    file = command.files[0]
    check_text("alt", file.alt, media_rows.ALT_MAX)
    blob = _uploaded(apply, command.author, file).original if file.media else file.hash
    edit = replace(dict(command.edits).get(0, PhotoEdit()), credits=False)
    for upload in uploads_with(apply, command.author, blob):
        media_id = upload.media[0].media
        medium = media_rows.get(apply, command.author, media_id)
        if medium is None or replace(media_rows.edit_of(medium) or PhotoEdit(), credits=False) != edit:
            continue
        others = POSTS.get_many(apply, map(PostKey, medium.posts)).values()
        is_usable = medium.state == media_rows.STORED or media_rows.has_room_for_post(medium)
        if is_usable and not any(map(why_hidden, others)):
            return {media_id: (medium, replace(medium, alt=file.alt))}
    return {}


def _with_texts(new: Post, album: Album, texts: tuple[ImportedTexts, ...]) -> Post:
    """Give the album's media their names and keywords. Returns the post with those that it publishes."""
    published = {}
    for (media_id, (before, medium)), own in zip(list(album.items()), texts, strict=False):
        name = own.name or (medium.more or NO_MORE).name
        described = media_rows.with_more(medium, name=name, keywords=own.keywords, caption=own.caption)
        album[media_id] = (before, described)
        if own.published is not None:
            published[media_id] = own.published
    return with_keywords(new, published)


def _with_switches(apply: Apply, post_id: int, new: Post, command: ImportPost) -> Post:
    """Store the switches of a post, and its cover as its author's."""
    switches = switches_of(apply, post_id)
    put_switches(
        apply, post_id, replace(switches, comments_off=command.comments_off, reposts_off=command.reposts_off)
    )
    if new.more is None or command.choices is None or not command.choices.is_covered:
        return new
    check_text("warning", command.choices.warning, CAPTION_MAX)
    uncovered = replace(new, more=replace(new.more, sensitive=False))
    return covered(apply, post_id, uncovered, True, command.choices.warning)


def _check_comments(command: ImportPost) -> None:
    if len(command.comments) > COMMENTS_MAX:
        raise Refused("invalid_field", f"comments: {len(command.comments)}, at most {COMMENTS_MAX}")
    if len(command.comment_audiences) not in (0, len(command.comments)):
        raise Refused("invalid_field", "comments: want an audience for each, or for none")
    for comment in command.comments:
        if not comment.text:
            raise Refused("invalid_field", "comments: one is empty")
        check_text("comments", comment.text, COMMENT_MAX)


def _album(
    apply: Apply, command: ImportPost
) -> tuple[Album, dict[int, int], dict[int, tuple[ImportedCaption, ...]]]:
    """Return the media of the post, the provisional numbers of their references, and their subtitles."""
    most = album_max(apply.level) if command.files else OLD_ALBUM_MAX  # old logs must give the same text
    if not 1 <= len(command.files) <= most:
        raise Refused("invalid_field", f"files: {len(command.files)}, want 1 to {most}")
    if apply.level >= Level.STRICT and sum(len(one.captions) for one in command.details) > POST_CAPTIONS_MAX:
        raise Refused("invalid_field", f"captions: an imported post has at most {POST_CAPTIONS_MAX}")
    if command.details and len(command.details) != len(command.files):
        raise Refused("invalid_field", f"details: {len(command.details)}, want those of all files")
    album: Album = {}
    provisional: dict[int, int] = {}
    captions: dict[int, tuple[ImportedCaption, ...]] = {}
    edits = dict(command.edits) if apply.level >= Level.CONSENT else {}
    facts = dict(command.facts) if apply.level >= Level.VERSION_1_1 else {}
    for number, file in enumerate(command.files):
        details = command.details[number] if command.details else NO_DETAILS
        focus = details.focus
        if focus and not all(0 <= part <= PERCENT_MAX for part in focus):
            raise Refused("invalid_field", f"focus: {focus}, want 0 to {PERCENT_MAX} percent")
        if file.media:
            medium = _uploaded(apply, command.author, file)
            after = described(medium, file.alt) if file.alt else medium
            if focus and media_rows.is_photo(medium):
                after = media_rows.with_more(after, focus=focus, settings=0)  # its thumbnail is outdated
            album[file.media] = (medium, _with_facts(after, facts.get(number)))
            provisional[file.media] = 0
            captions[file.media] = details.captions
            continue
        media_id, medium = _waiting(apply, command.author, file)
        if focus and media_rows.is_photo(medium):
            medium = media_rows.with_more(medium, focus=focus)
        if number in edits and media_rows.is_photo(medium):
            medium = _edited(apply, command.author, medium, edits[number])
        album[media_id] = (None, _with_facts(medium, facts.get(number)))
        provisional[media_id] = file.provisional
        captions[media_id] = details.captions
    return album, provisional, captions


def _with_facts(medium: Media, facts: PhotoFacts | None) -> Media:
    return (
        media_rows.with_more(medium, facts=facts)
        if facts is not None and media_rows.is_photo(medium)
        else medium
    )


def _edited(apply: Apply, owner: int, medium: Media, edit: PhotoEdit) -> Media:
    """Return a photo whose first variants will show the edit, so that no file ever shows more."""
    check_bounds(edit)
    if edit == PhotoEdit(credits=rights_of(apply, owner).keeps_credits):  # as its job does anyway
        return medium
    return media_rows.with_more(medium, edit=None if edit == PhotoEdit() else edit, edition=1)


def _waiting(apply: Apply, owner: int, file: ImportedFile) -> tuple[int, Media]:
    """Mint a medium that waits for its job; the caller writes its row."""
    check_medium(file.mime, file.size, file.alt, media_types(apply.level))
    media_id = apply.mint()
    WAITING_MEDIA.put(apply, WaitingMediaKey(apply.partition, media_id), WaitingMedium(owner))
    add_bytes(apply, owner, file.size)
    medium = new_medium(apply, STORED, file.mime, file.size, file.alt, 0, file.hash)
    return media_id, medium


def _add_captions(
    apply: Apply, command: ImportPost, media_id: int, medium: Media, captions: tuple[ImportedCaption, ...]
) -> None:
    """Store subtitles with a video, which may not be processed yet (`videos.complete_video`)."""
    if len(captions) > CAPTIONS_MAX or (captions and media_rows.is_photo(medium)):
        raise Refused("invalid_field", f"captions: {len(captions)}, a video has at most {CAPTIONS_MAX}")
    owner, sizes = command.author, dict(command.caption_sizes)
    for caption in captions:
        check_text("label", caption.label, LABEL_MAX)
        check_text("language", caption.language, LANGUAGE_MAX)
        video = (medium.more and medium.more.video) or Video()
        others = [other for other in video.captions if other.language != caption.language]
        known = sorted(
            (*others, Caption(caption.language, caption.label, caption.hash)),
            key=lambda track: track.language,
        )
        after = media_rows.with_more(medium, video=replace(video, captions=tuple(known)))
        after = media_rows.with_caption_size(apply, after, caption.language, sizes.get(caption.hash, 0))
        update_ready(apply, owner, media_id, medium, after, caption.provisional)
        medium = after


def _uploaded(apply: Apply, owner: int, file: ImportedFile) -> Media:
    check_text("alt", file.alt, media_rows.ALT_MAX)
    medium = media_rows.get(apply, owner, file.media)
    if medium is None or media_rows.is_apart(medium):  # it ends with the post or message that has it
        raise Refused("invalid_field", f"media_id: {file.media} is not one of yours")
    if medium.state == FAILED or medium.posts or not medium.original:
        why = medium.failure or ("it is in another post" if medium.posts else "it is not uploaded yet")
        raise Refused("conflict", f"medium {file.media}: {why}")
    return medium


def add_imported_photos(apply: Apply, command: AddImportedPhotos) -> None:
    author, post_id = command.author, command.post
    if (post := POSTS.get(apply, PostKey(post_id))) and post.author == author and is_trashed(post):
        return
    require_own_post(apply, post_id, author)
    if len(command.photos) > GUEST_PHOTOS_AT_ONCE_MAX:
        raise Refused("invalid_field", f"photos: {len(command.photos)}, at most {GUEST_PHOTOS_AT_ONCE_MAX}")
    known = {photo.original for _, photo in photos_of(apply, post_id)}
    for photo in command.photos:
        file = photo.file
        if file.hash in known:
            continue
        if len(known) >= PHOTOS_MAX or not has_room(apply):
            raise Refused("conflict", f"a post has at most {PHOTOS_MAX} photos of guests")
        check_text("name", photo.name, NAME_MAX)
        media_id, medium = _waiting(apply, author, file)
        medium = media_rows.with_more(medium, album=post_id)
        media_rows.put(apply, author, media_id, None, medium, file.provisional)
        is_waiting = file.hash in command.waiting and apply.level >= Level.CONSENT
        added = GuestPhoto(photo.name, file.hash, apply.now, WAITING if is_waiting else SHOWN)
        GUEST_PHOTOS.put(apply, GuestPhotoKey(post_id, media_id), added)
        known.add(file.hash)


def import_picture(apply: Apply, command: ImportPicture) -> int:
    owner, file = command.owner, command.file
    require_active_user(apply, owner)
    media_id, medium = store_medium(apply, owner, file.hash, file.mime, file.size, file.alt)
    media_rows.put(apply, owner, media_id, None, medium, file.provisional)
    return media_id


def start_imported(apply: Apply, command: StartImported) -> int:
    started = 0
    for media_id in command.media[:STARTED_AT_ONCE_MAX]:
        key = WaitingMediaKey(apply.partition, media_id)
        waiting = WAITING_MEDIA.get(apply, key)
        if waiting is not None:
            WAITING_MEDIA.delete(apply, key)
            make_job(apply, waiting.owner, media_id)
            started += 1
    return started


# --- reads ---------------------------------------------------------------------------------------------
def find_imported(rows: Reader, author: int, marks: list[bytes]) -> dict[bytes, int]:
    """Return the posts that the author has imported before, by their marks."""
    imported = IMPORTS.get_many(rows, [ImportKey(author, mark) for mark in marks])
    return {key.mark: of.post for key, of in imported.items()}


def own_post(rows: Reader, author: int, post_id: int) -> bool:
    """Return whether the author still has the post with this id, maybe in the trash."""
    post = POSTS.get(rows, PostKey(post_id)) if partition_of(post_id) == partition_of(author) else None
    return post is not None and post.author == author and not is_deleted(post)


def waiting_media(rows: Reader, partition: int, limit: int) -> list[int]:
    """Imported media without a job, oldest first."""
    waiting: Iterator[tuple[WaitingMediaKey, WaitingMedium]] = WAITING_MEDIA.scan(rows, partition)
    return [key.media for key, _ in islice(waiting, limit)]


def last_waiting(rows: Reader, partition: int) -> int:
    """Return the imported medium that was stored last; 0 if none waits for its job."""
    for key, _ in WAITING_MEDIA.scan(rows, partition, reverse=True):
        return key.media
    return 0


_Functions = dict[type, Callable[..., Any]]
COMMANDS: Final[_Functions] = {
    ImportPost: import_post,
    AddImportedPhotos: add_imported_photos,
    ImportPicture: import_picture,
    StartImported: start_imported,
}
