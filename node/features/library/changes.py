"""The changes that a selection of photos can get, as clients describe them."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from node.features.media.typed_facts import Text, TypedFacts, stored_values
from node.features.posts.commands import CAPTION_MAX
from node.features.posts.text_actions import KEYWORDS_MAX
from node.runtime.problems import Problem
from node.social.audiences import AudienceName
from node.social.records import KEYWORD_MAX
from storage.ids import IdError, parse_id

CHANGED_MAX: Final = 1000  # photos of one request
UNDONE_MAX: Final = 10 * CHANGED_MAX  # A photo is named once for each caption that its posts had.
SHIFT_S_MAX: Final = 200 * 366 * 86_400

Action = Literal[
    "add_to_album", "trash", "caption", "keywords", "license", "audience", "taken", "shift", "file_texts"
]
Id = Annotated[str, Meta(max_length=20)]
Keyword = Annotated[str, Meta(max_length=KEYWORD_MAX)]


class LibraryChange(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """Each action needs the field of its name, except `trash`, `add_to_album` (`album_id`) and `shift`
    (`shift_s`). `file_texts` publishes the captions and keywords of the files, or withdraws the keywords."""

    media_ids: Annotated[tuple[Id, ...], Meta(min_length=1, max_length=CHANGED_MAX)]
    action: Action
    album_id: Id | None = None
    caption: Annotated[str, Meta(max_length=CAPTION_MAX)] | None = None
    keywords: Annotated[tuple[Keyword, ...], Meta(max_length=KEYWORDS_MAX)] | None = None
    keyword_mode: Literal["set", "add", "remove"] = "set"
    license: Annotated[str, Meta(max_length=40)] | None = None
    audience: AudienceName | None = None
    taken: Text | None = None  # such as "1998", "1998-07-12" or "1998-07-12 18:30"; "" removes it
    shift_s: Annotated[int, Meta(ge=-SHIFT_S_MAX, le=SHIFT_S_MAX)] | None = None
    file_texts: bool | None = None
    for_guests: bool = False  # acknowledges that the album is `shared_with_guests`
    # A caption or a licence reaches only these of the photos' posts.
    post_ids: Annotated[tuple[Id, ...], Meta(max_length=CHANGED_MAX)] | None = None

    def media(self) -> list[int]:
        """Return each id once. Raises Problem invalid_field, like `album`."""
        return list(dict.fromkeys(_parsed("media_ids", text) for text in self.media_ids))

    def album(self) -> int:
        return _parsed("album_id", self.album_id or "")

    def stored_time(self) -> str:
        """Return `taken` as a photo stores it."""
        return str(stored_values(TypedFacts(taken=self.taken or ""))["taken"])


class LibraryUndo(Struct, frozen=True, forbid_unknown_fields=True):
    """The `undo` of an answer, or a part of it."""

    changes: Annotated[tuple[LibraryChange, ...], Meta(min_length=1, max_length=CHANGED_MAX)]

    def __post_init__(self) -> None:
        if sum(len(change.media_ids) for change in self.changes) > UNDONE_MAX:
            raise ValueError(f"want at most {UNDONE_MAX} media_ids in all changes together")
        if any(change.action in ("trash", "add_to_album") for change in self.changes):
            raise ValueError("want only changes of the photos' values")


def _parsed(field: str, text: str) -> int:
    try:
        return parse_id(text)
    except IdError as error:
        raise Problem("invalid_field", f"{field}: {error}") from None
