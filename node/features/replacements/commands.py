"""Swaps the files of a photo and of a temporary medium, which then becomes an upload in the trash."""

from collections.abc import Callable
from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.derived_commands import write_variants
from node.features.media.edit_commands import own_medium
from node.features.media.text_commands import described_medium, publishing_posts
from node.features.trash.post_commands import trash_post
from node.social import changes, checked_media, findings, grids, legal_copies, publication
from node.social import media as media_rows
from node.social.album_uses import guest_of
from node.social.alt_texts import is_restricted
from node.social.audiences import ME
from node.social.blob_references import send_keep
from node.social.former_readers import note_readers
from node.social.keys import ImportKey, PostKey, UploadExpiryKey
from node.social.legal_rows import CHANGED
from node.social.media import NO_MORE, READY, caption_in_file, keywords_of, replace, with_more
from node.social.post_states import is_draft, why_hidden
from node.social.records import IMPORTS, POSTS, UPLOAD_EXPIRIES, Media, PhotoFacts, Post, PostMore, PostOf
from node.social.upload_marks import MARK_BYTES, upload_mark
from node.social.visibility import require_active_user, story_of
from storage.rows import Reader

POST_CHANGES: Final = 800  # for which each post needs room: a legal copy, a hold, and what follows the posts
NOT_A_PHOTO: Final = "only a photo can be replaced, and only by a photo"


class ReplaceFile(msgspec.Struct, array_like=True, frozen=True, tag=3133):
    """Returns the post in the trash. Refused `in_review`, and as by `replaceable`."""

    owner: int
    media: int
    new: int  # a ready photo that nothing shows


def replaceable(rows: Reader, owner: int, media_id: int) -> tuple[Media, dict[int, Post]]:
    """Return a photo and its posts. Raises Refused `not_found`, `conflict`."""
    medium = described_medium(rows, owner, media_id)
    posts = {id: post for id in medium.posts if (post := POSTS.get(rows, PostKey(id)))}
    if not media_rows.is_photo(medium) or media_rows.remote_file(medium):
        raise Refused("conflict", NOT_A_PHOTO)
    if medium.state != READY:
        raise Refused("conflict", f"the photo is {medium.state}; only a processed one can be replaced")
    if any(story_of(post) or guest_of(rows, id) is not None for id, post in posts.items()):
        raise Refused("conflict", "the photos of stories and of guests cannot be replaced")
    if checked_media.listed_category(rows, media_id) or any(map(why_hidden, posts.values())):
        raise Refused("conflict", "moderators withhold a post with this photo, so it must stay as it is")
    return medium, posts


def replace_file(apply: Apply, command: ReplaceFile) -> int:
    owner, media_id = command.owner, command.media
    require_active_user(apply, owner)
    old, posts = replaceable(apply, owner, media_id)
    new = own_medium(apply, owner, command.new)
    if (
        command.new == media_id
        or new.state != READY
        or media_rows.is_used(new)
        or not media_rows.is_photo(new)
    ):
        raise Refused("conflict", f"medium {command.new} is no processed photo that nothing shows")
    # Invariant: each blob gets its next reference before it loses the last one.
    for blob in media_rows.blob_visibility(old):
        send_keep(apply, blob, command.new, owner, public=False)
    _move_checks(apply, command, old)
    old = own_medium(apply, owner, media_id)  # A hold has made its files private.
    write_variants(apply, owner, media_id, old, _with_new_file(apply, media_id, old, new))
    if new.expires_ms:
        UPLOAD_EXPIRIES.delete(apply, UploadExpiryKey(apply.partition, new.expires_ms, command.new))
    kept = with_more(_with_file(new, old), source=0, copies=(), retracted=None)
    kept = replace(kept, alt=old.alt, expires_ms=0)
    media_rows.put(apply, owner, command.new, new, kept)
    for post_id, post in posts.items():
        _require_room(apply)
        _mark_as_edited(apply, command, post_id, post, old.original, new.original)
    is_sensitive = any(post.more and post.more.sensitive for post in posts.values())
    return _trash_as_upload(apply, owner, command.new, kept, is_sensitive=is_sensitive)


def _require_room(apply: Apply) -> None:
    if not apply.has_room(POST_CHANGES):
        raise Refused("conflict", "too many posts show this photo; remove it from some of them first")


def _move_checks(apply: Apply, command: ReplaceFile, old: Media) -> None:
    """Requests for the classifier and marks of lists follow their pictures."""
    ids = command.media, command.new
    requests = [checked_media.take_request(apply, media_id) for media_id in ids]
    for media_id, request in zip(reversed(ids), requests, strict=True):
        if request is not None:
            checked_media.request(apply, media_id, command.owner)
    if category := checked_media.listed_category(apply, command.new):
        if old.avatar:
            raise Refused("in_review", "a moderator must see this picture before it can be an avatar")
        checked_media.clear_listed(apply, command.new)
        checked_media.record_listed(apply, command.media, category)
        for post_id in old.posts:
            _require_room(apply)
            findings.hold_post(apply, post_id, findings.reasons(apply, None, [command.media]))


def _with_file(medium: Media, other: Media) -> Media:
    """Return a medium with the other's file, and with all that was read or made of it."""
    return replace(
        medium, type=other.type, size=other.size, original=other.original, width=other.width,
        height=other.height, placeholder=other.placeholder, variants=other.variants, more=other.more,
    )  # fmt: skip


def _with_new_file(rows: Reader, media_id: int, old: Media, new: Media) -> Media:
    """Keep what the owner has typed, what posts publish, and what the new file lacks."""
    before, after = old.more or NO_MORE, new.more or NO_MORE
    facts = after.facts or before.facts
    if facts and before.facts and (typed := before.facts.typed):
        facts = replace(facts, typed=typed, **{name: getattr(before.facts, name) for name in typed})
        facts = replace(facts, exact_time=None) if "taken" in typed else facts
    keywords = before.keywords
    if keywords is None and keywords_of(old) != keywords_of(new):
        is_kept = publishing_posts(rows, media_id, old) or not keywords_of(new)
        keywords = keywords_of(old) if is_kept else None
    return with_more(
        _with_file(old, new), facts=None if facts == PhotoFacts() else facts, keywords=keywords,
        caption="" if caption_in_file(after) else before.caption,
        name=after.name or before.name, source=before.source, copies=before.copies,
        retracted=before.retracted, edition=max(before.edition, after.edition) + 1, alt_for=before.alt_for,
    )  # fmt: skip


def _mark_as_edited(
    apply: Apply, command: ReplaceFile, post_id: int, before: Post, old_file: bytes, new_file: bytes
) -> None:
    """An upload also gets the mark of its new file, so that sending either file again finds its picture."""
    legal_copies.keep_post(apply, post_id, before, CHANGED, moved={command.media: command.new})
    post = POSTS.get(apply, PostKey(post_id))
    assert post is not None
    if post.more and post.more.imported == upload_mark(old_file):
        IMPORTS.delete(apply, ImportKey(post.author, post.more.imported))
        mark = _free_mark(apply, post.author, new_file)
        IMPORTS.put(apply, ImportKey(post.author, mark), PostOf(post_id))
        post = replace(post, more=replace(post.more, imported=mark))
    POSTS.put(apply, PostKey(post_id), replace(post, edited_ms=0 if is_draft(post) else apply.now))
    if post.published:
        changes.announce(apply, changes.Edited(post.author, post_id))


def _free_mark(apply: Apply, author: int, file: bytes) -> bytes:
    is_taken = IMPORTS.has(apply, ImportKey(author, upload_mark(file)))
    return upload_mark(apply.random(MARK_BYTES) if is_taken else file)


def _trash_as_upload(apply: Apply, owner: int, media_id: int, medium: Media, *, is_sensitive: bool) -> int:
    mark = _free_mark(apply, owner, medium.original)
    more = PostMore(audience=ME, imported=mark, sensitive=is_sensitive)
    new = publication.pending_post(author=owner, caption="", created_ms=apply.now, more=more)
    grids.start(apply)
    post_id, media = apply.mint(), publication.Album({media_id: (medium, medium)})
    IMPORTS.put(apply, ImportKey(owner, mark), PostOf(post_id))
    post = publication.add_post(apply, require_active_user(apply, owner), post_id, new, media)
    publication.write_media(apply, owner, media)
    if is_restricted(medium):
        note_readers(apply, post_id, post)
    trash_post(apply, post_id, post)
    return post_id


COMMANDS: Final[dict[type, Callable[..., Any]]] = {ReplaceFile: replace_file}
