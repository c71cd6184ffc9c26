"""The files of imported posts, and the signed tokens that stand for them until their post is created."""

from collections.abc import Iterable
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from cluster.clock import now_s
from node.blobs.receiver import Stored
from node.features.imports.commands import FileDetails, ImportedCaption, ImportedFile
from node.features.media.edit_commands import ANGLE_MAX
from node.features.media.focal_point_commands import PERCENT_MAX
from node.features.media.typed_facts import TypedFacts
from node.features.posts.field_types import Alt
from node.features.video.actions import LANGUAGE, WEBVTT
from node.features.video.commands import CAPTIONS_MAX, LABEL_MAX, LANGUAGE_MAX
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.tokens import TokenError
from node.social.records import UNCROPPED, WHOLE, PhotoEdit
from storage.ids import IdError, parse_id

FILE: Final = "imported file"  # the purpose of the signatures
FILE_S: Final = 20 * 3600  # below the day after which files that no post uses are deleted
URL_MAX: Final = 2048  # characters
Token = Annotated[str, Meta(max_length=500)]
Percent = Annotated[int, Meta(ge=0, le=PERCENT_MAX)]
Edge = Annotated[int, Meta(ge=0, le=WHOLE)]


class NewCaptions(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Subtitles of a video."""

    file: Token
    language: Annotated[str, Meta(max_length=LANGUAGE_MAX)]
    label: Annotated[str, Meta(max_length=LABEL_MAX)] = ""


class NewEdit(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The fields of `PhotoEdit`, with limits."""

    turns: Annotated[int, Meta(ge=0, le=3)] = 0
    angle: Annotated[int, Meta(ge=-ANGLE_MAX, le=ANGLE_MAX)] = 0
    crop: tuple[Edge, Edge, Edge, Edge] = UNCROPPED
    credits: bool = False

    def stored(self) -> PhotoEdit:
        return PhotoEdit(self.turns, self.angle, self.crop, self.credits)


class NewFile(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """Either a token, a finished resumable upload, or an address that the node fetches."""

    file: Token | None = None
    media_id: str | None = None
    url: Annotated[str, Meta(max_length=URL_MAX)] | None = None
    alt: Alt = ""
    focus: tuple[Percent, Percent] | None = None  # what crops must show: from the left and from the top
    captions: Annotated[list[NewCaptions], Meta(max_length=CAPTIONS_MAX)] = []
    edit: NewEdit | None = None  # as in the plan
    facts: TypedFacts | None = None  # in place of all that the file has


class StoredFile(msgspec.Struct, frozen=True):
    file: str  # a token that creates posts with this file, for 20 hours
    type: str
    size: int


def sign_file(node: Node, viewer: int, stored: Stored, mime: str) -> StoredFile:
    until_s = int(now_s()) + FILE_S
    fields = (stored.hash.hex(), mime, str(stored.size), str(stored.media))
    signature = node.signer.sign(FILE, (str(viewer), *fields), until_s)
    return StoredFile(" ".join((*fields, str(until_s), signature)), mime, stored.size)


def imported_file(node: Node, viewer: int, given: NewFile) -> ImportedFile:
    """Raises Problem invalid_field, upload_expired."""
    if given.media_id is not None:
        try:
            media = parse_id(given.media_id)
        except IdError as error:
            raise Problem("invalid_field", f"media_id: {error}") from None
        return ImportedFile(given.alt, media=media)
    return msgspec.structs.replace(_stored(node, viewer, given.file or ""), alt=given.alt)


def file_details(node: Node, viewer: int, given: NewFile) -> FileDetails:
    """Raises Problem invalid_field, upload_expired."""
    return FileDetails(given.focus, tuple(_captions(node, viewer, captions) for captions in given.captions))


def caption_sizes(node: Node, viewer: int, given: Iterable[NewFile]) -> tuple[tuple[bytes, int], ...]:
    """Return the blob and the size of each subtitle file. Raises Problem invalid_field, upload_expired."""
    files = (_stored(node, viewer, captions.file) for file in given for captions in file.captions)
    return tuple({file.hash: file.size for file in files}.items())


def _captions(node: Node, viewer: int, given: NewCaptions) -> ImportedCaption:
    file = _stored(node, viewer, given.file)
    if file.mime != WEBVTT.mime or not LANGUAGE.fullmatch(given.language):
        raise Problem("invalid_field", "captions: want the token of subtitles, and a language such as en")
    return ImportedCaption(given.language, given.label or given.language, file.hash, file.provisional)


def _stored(node: Node, viewer: int, token: str) -> ImportedFile:
    """Return the file of a token. Raises Problem invalid_field, upload_expired."""
    fields = token.split(" ")
    if len(fields) != 6 or not fields[4].isdecimal():
        raise Problem("invalid_field", "file: send the token of an uploaded file, or a media_id")
    digest, mime, size, provisional, until_s, signature = fields
    try:
        node.signer.verify(
            FILE, (str(viewer), digest, mime, size, provisional), int(until_s), signature, now_s()
        )
    except TokenError:
        raise Problem("upload_expired", "file: upload it again") from None
    return ImportedFile("", bytes.fromhex(digest), mime, int(size), int(provisional))
