"""Stores the files of an import, and creates its posts and its profile.

Everything can be repeated without a retry key: posts that exist are recognised by their own keys.
"""

from collections.abc import AsyncIterator, Iterable
from typing import Annotated, Final, Literal, NamedTuple

import msgspec
from msgspec import Meta

from cluster.clock import now_ms
from cluster.partition.commands import Refused
from node.blobs.receiver import Received, TooLarge, UploadReceiver
from node.features.accounts.actions import update_profile
from node.features.accounts.commands import AVATAR_KEPT
from node.features.checks.publishing import allowed_text
from node.features.comments.actions import set_switches
from node.features.imports import commands as imports
from node.features.imports.commands import (
    COMMENTS_MAX,
    GUEST_PHOTOS_AT_ONCE_MAX,
    NO_DETAILS,
    AddImportedPhotos,
    ImportedComment,
    ImportedPhoto,
    ImportPicture,
    ImportPost,
)
from node.features.imports.files import (
    NewFile,
    StoredFile,
    Token,
    caption_sizes,
    file_details,
    imported_file,
    sign_file,
)
from node.features.imports.formats.planned import NO_CHOICES, PostChoices, iso_ms
from node.features.imports.linked_post_commands import AddLinkedPost, ClearLinkedPosts
from node.features.imports.restore_actions import expect_foreign_text
from node.features.media.actions import (
    clean_name,
    edit_photo,
    facts_in_file,
    review_descriptions,
    wait_for_variants,
)
from node.features.media.part_receiver import PartReceiver
from node.features.media.rights_commands import rights_of
from node.features.media.typed_facts import stored_values
from node.features.posts.choices import ALL_FACTS, Choices
from node.features.posts.commands import ALBUM_MAX, CAPTION_MAX
from node.features.posts.comment_commands import COMMENT_MAX
from node.features.posts.field_types import Caption, Date, Facts, License, Location, audience_given
from node.features.video.actions import WEBVTT, store_captions
from node.images.probe import SNIFF_BYTES
from node.runtime.caller import Caller
from node.runtime.guarded_client import RequestFailed, UrlNotAllowed
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned, cut
from node.social import media as media_rows
from node.social import validation
from node.social.audiences import EVERYONE, AudienceName
from node.social.feature_levels import Level
from node.social.guest_photos import NAME_MAX, PHOTOS_MAX
from node.social.hashtags import hashtags
from node.social.keys import UserKey
from node.social.records import KEYWORD_MAX, USERS, PhotoEdit, PhotoFacts
from node.social.validation import IMPORT_MARK_BYTES
from node.social.visibility import is_closed, is_members_only, may_federate
from node.social.websites import typed_website, website_of

HEX_KEY: Final = f"^[0-9a-f]{{{2 * IMPORT_MARK_BYTES}}}$"
PICTURE_TIMEOUT_S: Final = 30.0  # to fetch and to process it; the client waits
Field = Literal["display_name", "bio", "picture", "website"]


class CommentOfImport(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A comment by the person who imports the post. It may quote others."""

    text: Annotated[str, Meta(min_length=1, max_length=COMMENT_MAX)]
    created_at: Annotated[str, Meta(max_length=40)]
    audience: AudienceName | None = None  # if it was not written for everyone


class NewGuestPhoto(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    file: Token
    name: Annotated[str, Meta(max_length=NAME_MAX)] = ""  # of the guest who added it
    waiting: bool = False  # until you accept it


class ImportedPost(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """A post of the plan with the tokens of its files."""

    # It is stored without its defaults while its files are fetched, so older nodes can read most of them.

    key: Annotated[str, Meta(pattern=HEX_KEY)]
    created_at: Annotated[str, Meta(max_length=40)]
    files: Annotated[list[NewFile], Meta(min_length=1, max_length=ALBUM_MAX)]
    caption: Caption = ""
    location: Location = ""
    date: Date | None = None
    license: License | None = None
    show_facts: Facts | None = None
    original_download: bool | None = None
    draft: bool = False
    sensitive: bool = False
    audience: AudienceName | None = None
    local_only: bool = False
    publish_at: Annotated[str, Meta(max_length=40)] | None = (
        None  # of a draft; a time that is over is ignored
    )
    unpublished: bool = False  # the draft was never published, so it will be a new post
    comments: Annotated[list[CommentOfImport], Meta(max_length=COMMENTS_MAX)] = []  # the oldest first
    guest_photos: Annotated[list[NewGuestPhoto], Meta(max_length=PHOTOS_MAX)] = []
    name: Annotated[str, Meta(max_length=200)] = ""  # for the results, if the node fetches files
    choices: PostChoices = NO_CHOICES  # as in the plan


async def store_file(caller: Caller, chunks: AsyncIterator[bytes]) -> StoredFile:
    """Store a photo or video, and return its token. Raises Problem, Refused, TooLarge."""
    caller.require_accepted_texts()
    node, viewer = caller.node, caller.user
    types, receiver = node.get(PartReceiver).types, node.get(UploadReceiver)
    head = bytearray()

    async def watched() -> AsyncIterator[bytes]:
        async for chunk in chunks:
            if len(head) < SNIFF_BYTES:
                head.extend(chunk[: SNIFF_BYTES - len(head)])
            yield chunk

    received = await receiver.receive(watched(), types.bytes_max)
    try:
        kind = types.check(bytes(head), received.size)
        typed = msgspec.structs.replace(received, type=kind, refusal="")
        stored = await receiver.store(typed, viewer)
    finally:
        received.staged.abandon()
    return sign_file(node, viewer, stored, kind.mime)


def require_fetching(node: Node) -> None:
    """Raises Problem forbidden."""
    if not node.settings.outgoing.fetch_photos:
        raise Problem("forbidden", "this site does not fetch photos from other servers")


def _command(node: Node, viewer: int, post: ImportedPost) -> ImportPost:
    """Raises Problem."""
    at_ms, now = iso_ms(post.created_at), now_ms()
    if not 0 < at_ms <= now:
        raise Problem("invalid_field", "created_at: expected a time between 1970 and now")
    publish_at_ms = iso_ms(post.publish_at) if post.draft and post.publish_at else 0
    is_covered = post.sensitive and node.database.level >= Level.CONSENT
    facts = {
        number: PhotoFacts(**stored_values(file.facts), typed=ALL_FACTS)
        for number, file in enumerate(post.files)
        if file.facts
    }
    shows = [] if post.choices.has_facts and not facts else post.show_facts
    choices = Choices(
        date=post.date,
        license=post.license,
        shows=None if shows is None else tuple(shows),
        offers_original=post.original_download,
        draft=post.draft,
        audience=audience_given(post.audience),
        stays_local=post.local_only or None,
        publish_at_ms=publish_at_ms if publish_at_ms > now else None,
        is_covered=is_covered or None,
        warning=post.choices.warning if is_covered else "",
    )
    files = tuple(imported_file(node, viewer, file) for file in post.files)
    details = tuple(file_details(node, viewer, file) for file in post.files)
    if all(detail == NO_DETAILS for detail in details):
        details = ()
    edits = tuple((number, file.edit.stored()) for number, file in enumerate(post.files) if file.edit)
    comments = tuple(
        ImportedComment(comment.text, min(iso_ms(comment.created_at) or at_ms, now))
        for comment in post.comments
    )
    audiences = tuple(audience_given(comment.audience) or EVERYONE for comment in post.comments)
    if any(audiences) or facts:
        node.database.require_level(Level.VERSION_1_1)
    caption = post.caption or post.choices.caption
    return ImportPost(
        viewer, bytes.fromhex(post.key), at_ms, caption, post.location, hashtags(caption), files,
        post.sensitive, choices, None, details, comments,
        post.unpublished, caption_sizes(node, viewer, post.files), post.choices.comments_off,
        post.choices.reposts_off, edits, audiences if any(audiences) else (), tuple(facts.items()),
        _texts(post) if node.database.level >= Level.VERSION_1_3 else (),
        post.choices.texts_restricted and node.database.level >= Level.VERSION_1_4,
    )  # fmt: skip


def _texts(post: ImportedPost) -> tuple[imports.ImportedTexts, ...]:
    texts = []
    for given in post.choices.texts if len(post.choices.texts) == len(post.files) else ():
        keywords = tuple(filter(None, (cleaned(keyword, KEYWORD_MAX) for keyword in given.keywords or ())))
        own = keywords if given.is_published or given.keywords is not None else None
        published, caption = (
            own if given.is_published else None,
            cleaned(given.caption, CAPTION_MAX, lines=True),
        )
        texts.append(imports.ImportedTexts(clean_name(given.name), own, published, caption))
    return tuple(texts)


async def store_subtitles(caller: Caller, content: bytes) -> StoredFile:
    """Store subtitles for a video, and return their token. Raises Problem, Refused."""
    caller.require_accepted_texts()
    stored = await store_captions(caller.node, content, caller.user, "")
    return sign_file(caller.node, caller.user, stored, WEBVTT.mime)


async def store_photos(
    caller: Caller, sources: Iterable[tuple[AsyncIterator[bytes], int]]
) -> tuple[StoredFile, ...]:
    """Store all photos or none, and return their tokens. Each source has its chunks and its size. Raises
    Problem, Refused."""
    caller.require_accepted_texts()
    receiver = caller.node.get(UploadReceiver)
    photos: list[Received] = []
    try:
        for chunks, size in sources:
            photos.append(await receiver.receive_sized(chunks, size))
            if photos[-1].size < size:
                raise Problem("size_mismatch", f"the body ends within photo {len(photos)}")
            if photos[-1].type is None:
                raise Problem("unsupported_media", f"photo {len(photos)}: {photos[-1].refusal}")
        stored = await receiver.store_all(photos, caller.user)
    finally:
        for photo in photos:
            photo.staged.abandon()
    return tuple(
        sign_file(caller.node, caller.user, file, photo.type.mime if photo.type else "")
        for file, photo in zip(stored, photos, strict=True)
    )


async def _import_post(caller: Caller, command: msgspec.Struct, checked: ImportPost) -> imports.Imported:
    """An unprocessed photo has room for few albums, so the upload for a further one waits for it."""
    imported = await caller.do(caller.home, command, imports.ImportedOrNot, checked=checked, retry=None)
    if imported.unfinished:
        await caller.node.database.visible(caller.home)
        await wait_for_variants(caller.node, imported.unfinished, PICTURE_TIMEOUT_S)
        imported = await caller.do(caller.home, command, imports.ImportedOrNot, checked=checked, retry=None)
    if imported.unfinished:
        raise Refused("conflict", "its photo is still being processed for other albums; import it again")
    return imported


async def create_post(caller: Caller, post: ImportedPost) -> imports.Imported:
    """Create an imported post whose files are stored, unless it exists. Raises Problem, Refused."""
    node, user = caller.node, caller.user
    if any(file.edit for file in post.files) or any(photo.waiting for photo in post.guest_photos):
        node.database.require_level(Level.CONSENT)
    command = _command(node, user, await _narrowed(caller, post))
    photos = [
        ImportedPhoto(allowed_text(node, photo.name), imported_file(node, user, NewFile(file=photo.file)))
        for photo in post.guest_photos
    ]
    waiting = {photo for photo, given in zip(photos, post.guest_photos, strict=True) if given.waiting}
    with node.database.read() as rows:
        is_known = bool(imports.find_imported(rows, user, [command.mark]))
    review = await review_descriptions(
        caller, [file.media for file in command.files if file.media and not file.alt]
    )
    command = checked = await caller.check(
        msgspec.structs.replace(command, review=review), counts=not is_known
    )
    if not is_known:
        await _edit_uploads(caller, command)
        command = await _with_facts_of_uploads(caller, command)
    quota, has_switches = node.get(UploadReceiver).quota, node.database.level >= Level.CONSENT
    imported = await _import_post(caller, quota.limited(user, command), checked)
    if (command.comments_off or command.reposts_off) and not has_switches:
        await set_switches(
            caller, imported.post, comments_off=command.comments_off, reposts_off=command.reposts_off
        )
    for start in range(0, len(photos), GUEST_PHOTOS_AT_ONCE_MAX):
        some = tuple(photos[start : start + GUEST_PHOTOS_AT_ONCE_MAX])
        added = AddImportedPhotos(
            user, imported.post, some, tuple(photo.file.hash for photo in some if photo in waiting)
        )
        await caller.do(caller.home, quota.limited(user, added), retry=None)
    return imported


async def _narrowed(caller: Caller, post: ImportedPost) -> ImportedPost:
    """Return the post, restricted as far as the account lacks a restriction that the old one had."""
    if not (post.choices.private or post.choices.members_only) and post.choices.federates:
        return post
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        account = USERS.get(rows, UserKey(caller.user))
    if post.choices.private and not (account and is_closed(account)):
        post = msgspec.structs.replace(post, draft=True, publish_at=None)
    if post.choices.members_only and not (account and is_members_only(account)):
        post = msgspec.structs.replace(post, draft=True, publish_at=None)
    if not post.choices.federates and may_federate(account):
        post = msgspec.structs.replace(post, local_only=True)
    return post


async def _edit_uploads(caller: Caller, command: ImportPost) -> None:
    """Edit the photos that came as resumable uploads. They were processed whole, but no post shows them
    yet."""
    for number, edit in command.edits:
        if not (media := command.files[number].media):
            continue
        with caller.node.database.read() as rows:
            usual = PhotoEdit(credits=rights_of(rows, caller.user).keeps_credits)
            medium = media_rows.get(rows, caller.user, media)
        is_still = medium is None or (
            media_rows.is_photo(medium) and not (medium.more and medium.more.animated)
        )
        if edit != usual and is_still:
            await wait_for_variants(caller.node, media, PICTURE_TIMEOUT_S)
            await edit_photo(caller, media, edit, edit.credits)


async def _with_facts_of_uploads(caller: Caller, command: ImportPost) -> ImportPost:
    """Apply `imported_facts.py` to resumable uploads, which were processed before their post was known."""
    shows = command.choices.shows if command.choices else None
    if not shows or command.facts or caller.node.database.level < Level.VERSION_1_1:
        return command
    facts = []
    for number, file in enumerate(command.files):
        if not file.media:
            continue
        await caller.node.database.require_current(caller.home)
        with caller.node.database.read() as rows:
            medium = media_rows.get(rows, caller.user, file.media)
        if medium is not None and media_rows.is_photo(medium):
            await wait_for_variants(caller.node, file.media, PICTURE_TIMEOUT_S)
            facts.append((number, await facts_in_file(caller, file.media, shows)))
    return msgspec.structs.replace(command, facts=tuple(facts))


async def queue_post(caller: Caller, post: ImportedPost) -> int | None:
    """Have the files of a post fetched, and the post created afterwards. Return its id instead if it exists.
    Raises Problem, Refused."""
    node, user, mark = caller.node, caller.user, bytes.fromhex(post.key)
    require_fetching(node)
    await caller.check(_command(node, user, msgspec.structs.replace(post, files=[])), counts=False)
    with node.database.read() as rows:
        known = imports.find_imported(rows, user, [mark])
    if known:
        return known[mark]
    await caller.do(caller.home, AddLinkedPost(user, mark, post.name, msgspec.json.encode(post)), retry=None)
    return None


async def clear_linked_posts(caller: Caller) -> None:
    """Stop fetching photos for the caller, and forget the results."""
    is_empty = False
    while not is_empty:
        is_empty = await caller.do(caller.home, ClearLinkedPosts(caller.user), bool, grows=False, retry=None)


class TakenProfile(NamedTuple):
    taken: tuple[Field, ...]
    kept: tuple[Field, ...]  # the account has its own
    picture_error: Exception | None


async def take_profile(
    caller: Caller,
    display_name: str,
    bio: str,
    picture: str | None,
    picture_url: str | None,
    website: str = "",
) -> TakenProfile:
    """Take over the fields that the account lacks. `picture` is a token. Raises Problem, Refused."""
    caller.require_accepted_texts()
    with caller.node.database.read() as rows:
        user = USERS.get(rows, UserKey(caller.user))
    if user is None:
        raise Problem("not_found")
    try:
        website = typed_website(website) if caller.node.database.level >= Level.VERSION_1_3 else ""
    except Refused:
        website = ""  # The answer does not list it as taken.
    given: dict[Field, bool] = {
        "display_name": bool(display_name.strip()), "bio": bool(bio.strip()),
        "picture": bool(picture or picture_url), "website": bool(website),
    }  # fmt: skip
    own: dict[Field, bool] = {
        "display_name": bool(user.display_name), "bio": bool(user.bio), "picture": user.avatar is not None,
        "website": bool(website_of(user)),
    }  # fmt: skip
    taken = [field for field, is_given in given.items() if is_given and not own[field]]
    avatar: int | None = None
    picture_error: Exception | None = None
    if "picture" in taken:
        try:
            avatar = await _import_picture(caller, picture, picture_url or "")
        except (Problem, Refused, TooLarge, UrlNotAllowed, RequestFailed) as error:
            picture_error = error
            taken.remove("picture")
    if "bio" in taken:
        await expect_foreign_text(caller, 0, cut(bio.strip(), validation.BIO_MAX))
    if taken:
        name = cut(" ".join(display_name.split()), validation.DISPLAY_NAME_MAX)
        await update_profile(
            caller,
            display_name=name if "display_name" in taken else None,
            bio=cut(bio.strip(), validation.BIO_MAX) if "bio" in taken else None,
            avatar=avatar or AVATAR_KEPT,
            website=website if "website" in taken else None,
        )
    kept = tuple(field for field, is_given in given.items() if is_given and own[field])
    return TakenProfile(tuple(taken), kept, picture_error)


async def _import_picture(caller: Caller, token: str | None, url: str) -> int:
    """Return the processed medium. Raises Problem, Refused, TooLarge, UrlNotAllowed, RequestFailed."""
    node, user = caller.node, caller.user
    if token is None:
        require_fetching(node)
        limit = node.settings.media.photo_bytes_max
        async with node.guarded_client.download(url, bytes_max=limit, timeout_s=PICTURE_TIMEOUT_S) as reply:
            if reply.status != 200:
                raise RequestFailed(f"status {reply.status}")
            token = (await store_file(caller, reply.chunks)).file
    file = imported_file(node, user, NewFile(file=token))
    command = node.get(UploadReceiver).quota.limited(user, ImportPicture(user, file))
    media_id = await caller.do(caller.home, command, int, retry=None)
    await wait_for_variants(node, media_id, PICTURE_TIMEOUT_S)
    return media_id
