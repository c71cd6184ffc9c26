"""Receiving photos and videos, and changing them. The actions raise Refused, Problem, TypeNotAccepted and
TooLarge."""

import re
import unicodedata
from collections.abc import AsyncIterable, Sequence
from typing import Final, NamedTuple

import msgspec
import trio

from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.blobs.receiver import Received, UploadReceiver
from node.features.checks.edit_locks import require_unlocked
from node.features.checks.site_checks import SiteChecks
from node.features.media.edit_commands import DiscardMedium, MakeTemporary, SetAlt, check_edit, own_medium
from node.features.media.editor import PhotoEditor
from node.features.media.fact_commands import SetFacts, editable_facts
from node.features.media.focal_point_commands import SetFocus
from node.features.media.imported_facts import facts_as_shown
from node.features.media.job_runner import JobRunner
from node.features.media.origin_commands import NAME_MAX, NameMedium
from node.features.media.part_receiver import PartReceiver
from node.features.media.remaker import Remaker
from node.features.media.rights_commands import Downloads, LimitDownloads, SetRights, rights_of
from node.features.media.typed_facts import TypedFacts, stored_values
from node.features.media.upload_commands import Promised, PromiseUpload, Stored, StoreUpload
from node.images.probe import BY_MIME, MP4, VIDEO, VIDEO_TYPES, MediaType, declared
from node.runtime.caller import Caller
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.text_input import cleaned_name, without_middle
from node.social import media as media_rows
from node.social.feature_levels import Level
from node.social.findings import Review
from node.social.published_texts import Published
from node.social.records import Media, PhotoEdit, PhotoFacts
from storage.ids import partition_of

log = get_logger("media")
JOB_INTERVAL_S: Final = 0.25  # between two looks at a job: a node without its partition is not notified


class Promise(NamedTuple):
    """A medium that awaits its file, with the type and size that the file must have."""

    promised: Promised
    content_type: str
    size: int


class Descriptions(msgspec.Struct, frozen=True):
    """The stored descriptions of media, in the form that `Caller.check` takes."""

    alts: tuple[Published, ...]
    review: Review | None = None


def upload_lifetime_ms(node: Node) -> int:
    """Return how long an upload URL is valid."""
    return int(node.settings.media.upload_expiry_s * 1000)


def declared_upload(node: Node, content_type: str, size: int) -> tuple[str, int]:
    """Return the declared type and size, checked. Raises Problem invalid_field, unsupported_media, too_large,
    and the errors of `AcceptedTypes`."""
    if size < 1:
        raise Problem("invalid_field", "size: a file has at least one byte")
    name = content_type.partition(";")[0].strip().lower()
    if name.startswith(VIDEO):
        if node.engine.level < Level.STRICT:
            advice = "until all nodes are upgraded, upload videos with tus at /v1/uploads"
            raise Problem("unsupported_media", f"content_type: {advice}")
        node.get(PartReceiver).types.check_declared(name, size)
        # Videos have many other names, and the content decides once it is there.
        return next((kind for kind in VIDEO_TYPES if kind.mime == name), MP4).mime, size
    kind = declared(content_type)
    if kind is None:
        raise Problem("unsupported_media", f"content_type: want one of {', '.join(BY_MIME)}, or video/*")
    bytes_max = node.settings.media.photo_bytes_max
    if size > bytes_max:
        raise Problem("too_large", f"size: a photo has at most {bytes_max} bytes")
    return kind.mime, size


async def wait_for_variants(node: Node, media: int, timeout_s: float | None = None) -> None:
    """Start the medium's job and wait briefly until it ends, so that most responses contain all URLs."""
    job_runner = node.get(JobRunner)
    with job_runner.expected(media) as done:
        job_runner.wake(media)
        with trio.move_on_after(timeout_s or node.settings.media.photo_wait_s):
            while not done.is_set():
                is_current = await node.database.catch_up(None, (partition_of(media),))
                if is_current and job_runner.attempt_of(media) is None:
                    return
                with trio.move_on_after(JOB_INTERVAL_S):
                    await done.wait()


async def wait_for_media(node: Node, owner: int, media: Sequence[int]) -> None:
    """Wait briefly for new photos, because a published post only shows processed ones."""
    with node.database.read() as rows:
        stored = [(media_id, media_rows.get(rows, owner, media_id)) for media_id in media]
    async with trio.open_nursery() as nursery:
        for media_id, row in stored:
            if row is not None and row.state == media_rows.STORED:
                nursery.start_soon(wait_for_variants, node, media_id)


def clean_name(name: str) -> str:
    """Return a file's name without folders and invisible characters."""
    name = unicodedata.normalize("NFC", re.split(r"[/\\]", name)[-1])
    return without_middle(cleaned_name(name, 10 * NAME_MAX), NAME_MAX)


async def name_medium(caller: Caller, media: int, name: str) -> None:
    """Keep the name of an uploaded file for its owner. The upload exists already, so an error does not fail
    it."""
    if name and caller.node.database.level >= Level.VERSION_1_3 and (name := clean_name(name)):
        try:
            await caller.do(caller.home, NameMedium(caller.user, media, name), retry=None)
        except (Refused, Postponed) as error:
            log.warning("medium_not_named", media=str(media), reason=str(error))


async def promise_upload(
    caller: Caller, content_type: str, size: int, alt: str = "", name: str = ""
) -> Promise:
    """Create a medium whose file is sent next, with `receive_upload`."""
    content_type, size = declared_upload(caller.node, content_type, size)
    command = PromiseUpload(caller.user, content_type, size, alt, upload_lifetime_ms(caller.node))
    promised = await caller.do(caller.home, command, Promised)
    await name_medium(caller, promised.media, name)
    return Promise(promised, content_type, size)


async def receive_upload(
    caller: Caller, owner: int, media: int, content_type: str, size: int, chunks: AsyncIterable[bytes]
) -> bytes:
    """Store the file of a promised medium, start processing it, and return its hash. The caller need not be
    signed in, but must have proved that `owner` promised this type and size."""
    node, receiver = caller.node, caller.node.get(UploadReceiver)
    if not _is_promised(node, owner, media):  # another node may have promised it a moment ago
        await node.database.require_current(partition_of(owner))
        if not _is_promised(node, owner, media):
            raise Problem("not_found", "this upload does not exist, or its post was deleted")
    if content_type.startswith(VIDEO):
        await receiver.quota.check_room(owner, size)
    received = await receiver.receive(
        chunks, size + 1
    )  # one more, to tell the client that there are too many
    try:
        if received.size != size:
            raise Problem("size_mismatch", f"announced {size} bytes, sent {received.size} or more")
        await _store(caller, owner, media, received)
    finally:
        received.staged.abandon()
    return received.hash


async def store_temporary(caller: Caller, received: Received, alt: str = "") -> int:
    """Create a medium from a file that has arrived, and start processing it. It is deleted unless something
    shows it after a day. Abandon the staged file afterwards, whatever the outcome."""
    kind = _accepted_type(caller.node, received)
    await caller.check(SetAlt(caller.user, 0, alt))  # the same rule as in `set_alt`
    media = (await promise_upload(caller, kind.mime, received.size, alt, received.name)).promised.media
    await _store(caller, caller.user, media, received)
    if caller.node.engine.level >= Level.STRICT:
        await make_temporary(caller, media)
    return media


def _is_promised(node: Node, owner: int, media: int) -> bool:
    with node.database.read() as rows:
        return media_rows.get(rows, owner, media) is not None


def _accepted_type(node: Node, received: Received) -> MediaType:
    if node.engine.level >= Level.STRICT:
        return node.get(PartReceiver).types.check(received.head, received.size)
    if received.type is None:
        raise Problem("unsupported_media", received.refusal)
    return received.type


async def _store(caller: Caller, owner: int, media: int, received: Received) -> None:
    node, receiver = caller.node, caller.node.get(UploadReceiver)
    kind = _accepted_type(node, received)
    stored = await receiver.store(msgspec.structs.replace(received, type=kind, refusal=""), owner, media)
    command = receiver.quota.limited(owner, StoreUpload(owner, media, stored.hash, stored.size, kind.mime))
    await caller.do(partition_of(owner), command, Stored, retry=None)
    node.get(JobRunner).wake(media)


async def store_photo(caller: Caller, photo: Received) -> int:
    """Store a photo that has arrived, and return its medium after a short wait for its variants."""
    if photo.type is None:
        raise Problem("unsupported_media", photo.refusal)
    medium = (await promise_upload(caller, photo.type.mime, photo.size)).promised.media
    await _store(caller, caller.user, medium, photo)
    await _processed(caller, medium)
    return medium


async def set_focus(caller: Caller, media: int, focus: tuple[int, int] | None) -> None:
    """Choose the point that crops show, in percent from the left and the top; None is the centre."""
    await caller.do(caller.home, SetFocus(caller.user, media, focus), step=f"focus {media}")
    await caller.node.database.require_visible(caller.home)
    caller.node.get(Remaker).request(caller.user, media)


async def _processed(caller: Caller, media: int) -> Media:
    """Return a medium of the caller, after a short wait for a new one."""
    await caller.node.database.require_current(caller.home)
    await wait_for_media(caller.node, caller.user, (media,))
    await caller.node.database.require_visible(caller.home)
    with caller.node.database.read() as rows:
        return own_medium(rows, caller.user, media)


async def edit_photo(caller: Caller, media: int, edit: PhotoEdit, keeps_credits: bool | None = None) -> None:
    """Turn, straighten and crop a photo, starting from its original. Returns when no older file is served any
    more. The focal point stays only if the picture does."""
    caller.require_accepted_texts()
    medium = await _processed(caller, media)
    before = media_rows.edit_of(medium) or PhotoEdit()
    is_same_picture = msgspec.structs.replace(edit, credits=before.credits) == before
    edit = msgspec.structs.replace(edit, credits=before.credits if keeps_credits is None else keeps_credits)
    check_edit(medium, edit)
    if edit == before:
        return
    focus = medium.more.focus if medium.more and is_same_picture else None
    command = await caller.node.get(PhotoEditor).edited(caller.user, media, medium, edit, focus)
    if (await _processed(caller, media)).original != medium.original:
        raise Problem("conflict", "the photo's file was replaced meanwhile; edit it again")
    if medium.posts:  # checked last, because a report may arrive while the variants are made
        await require_unlocked(caller, medium.posts)
    await caller.do(caller.home, command, delivered_to=ALL_DESTINATIONS)
    await caller.node.database.require_visible(caller.home)


async def unedited_photo(caller: Caller, media: int) -> bytes:
    """Return the whole photo in the large size, as a JPEG file."""
    medium = await _processed(caller, media)
    if not media_rows.is_photo(medium) or media_rows.is_apart(medium) or medium.state != media_rows.READY:
        raise Problem("conflict", f"medium {media} is no photo of yours that is ready")
    return await caller.node.get(PhotoEditor).unedited(caller.user, medium)


async def set_facts(caller: Caller, media: int, typed: TypedFacts) -> None:
    """Set or clear facts of a photo. Posts show only the kinds that their author chose. A text that a
    moderator would have to read is refused."""
    caller.require_accepted_texts()
    caller.node.database.require_level(Level.VERSION_1_1)
    values = stored_values(typed)
    medium = await _processed(caller, media)
    before = editable_facts(medium)
    changed = {name: value for name, value in values.items() if value != getattr(before, name)}
    if not changed:
        return
    facts = PhotoFacts(**changed)
    if medium.posts:
        await require_unlocked(caller, medium.posts)
    await caller.do(caller.home, SetFacts(caller.user, media, tuple(changed), facts), step=f"facts {media}")
    await caller.node.database.require_visible(caller.home)


async def facts_in_file(caller: Caller, media: int, shown: Sequence[str] = ()) -> PhotoFacts:
    """Read the facts of a photo from its original again. `shown` is that of `facts_as_shown`."""
    medium = await _processed(caller, media)
    editable_facts(medium)
    facts = facts_as_shown(await caller.node.get(PhotoEditor).read_again(caller.user, medium), shown)
    return caller.node.get(SiteChecks).texts.allowed_facts(facts)


async def set_alt(caller: Caller, media: int, alt: str) -> None:
    """Describe a medium for its next post. A text that a moderator must read is refused: send it for the
    post."""
    await caller.do(caller.home, SetAlt(caller.user, media, alt), step=f"alt {media}")
    await caller.node.database.require_visible(caller.home)


async def review_descriptions(caller: Caller, media: Sequence[int]) -> Review | None:
    """Check the stored descriptions that a command publishes by naming these media of the caller, and return
    the review for that command."""
    if not media or not caller.node.get(SiteChecks).texts.has_words:
        return None
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        alts = tuple(row.alt for medium in media if (row := media_rows.get(rows, caller.user, medium)))
    return (await caller.check(Descriptions(alts), counts=False)).review


async def discard_medium(caller: Caller, media: int) -> None:
    await caller.do(caller.home, DiscardMedium(caller.user, media), grows=False)
    await caller.node.database.visible(caller.home)


async def make_temporary(caller: Caller, media: int) -> None:
    await caller.do(caller.home, MakeTemporary(caller.user, media))


async def set_rights(caller: Caller, downloads: Downloads | None, keeps_credits: bool | None) -> None:
    """None leaves a choice unchanged. Nothing is sent for the present choices, so forms work during an
    upgrade."""
    await caller.node.database.require_current(caller.home)
    with caller.node.database.read() as rows:
        before = rights_of(rows, caller.user)
    if downloads not in (None, before.downloads) or keeps_credits not in (None, before.keeps_credits):
        await caller.do(caller.home, SetRights(caller.user, downloads, keeps_credits))
        await caller.node.database.require_visible(caller.home)


async def limit_downloads(node: Node, user: int) -> None:
    """Give a new account its choice about downloads. It exists already, so an error does not fail the
    sign-up."""
    if node.engine.level < Level.STRICT:
        return
    try:
        await node.database.do(partition_of(user), LimitDownloads(user), grows=False)
    except (Refused, Postponed) as error:
        log.warning("downloads_not_limited", user=user, reason=str(error))
