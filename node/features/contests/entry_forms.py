"""The fields of an entry, in JSON and in forms."""

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import Annotated, Any

import msgspec
from msgspec import Meta

from node.features.albums.upload_actions import Upload
from node.features.albums.upload_form import staged_form
from node.features.contests.access import ContestAccess
from node.features.contests.entry_commands import (
    EntryFields,
    require_own_entry,
)
from node.features.contests.fields import ClassName, ContestTitle, EntryCount, EntryNote, RowId
from node.features.contests.photo_sources import NO_VIDEOS, OwnPhoto
from node.features.contests.rows import (
    PARTICIPANTS,
    Participant,
    ParticipantKey,
    class_names,
    named_classes,
    own_entry_ids,
)
from node.http.problems import Body, checked_id, of_validation
from node.http.request import Request
from node.runtime.node import Node
from storage.rows import Reader


class EntryChanges(Body, frozen=True):
    title: ContestTitle | None = None
    description: Annotated[EntryNote, Meta(description="For screen readers")] | None = None
    class_name: ClassName | None = None
    public: Annotated[bool, Meta(description="Whether visitors may see it in the results")] | None = None
    priority: Annotated[EntryCount, Meta(description="1 is dropped last on a crowded night")] | None = None
    post_id: Annotated[RowId, Meta(description="A post of yours, whose photo is copied")] | None = None
    media_id: Annotated[RowId, Meta(description="One of its photos, or of your library")] | None = None

    def fields(self) -> EntryFields:
        return EntryFields(
            title=self.title, description=self.description, class_name=self.class_name, is_public=self.public,
            priority=self.priority,
        )  # fmt: skip

    def source(self) -> OwnPhoto | None:
        """Raises Problem invalid_field."""
        if self.post_id is None and self.media_id is None:
            return None
        return OwnPhoto(
            checked_id("post_id", self.post_id or "0"), checked_id("media_id", self.media_id or "0")
        )


def changes_in_form(fields: Mapping[str, str]) -> EntryChanges:
    """Empty choices count as left out. Raises Problem."""
    given = {
        name: value.replace("\r\n", "\n")
        for name, value in fields.items()
        if name in EntryChanges.__struct_fields__ and (value or name in ("title", "description"))
    }
    try:
        return msgspec.convert(given, EntryChanges, strict=False)
    except msgspec.ValidationError as error:
        raise of_validation(error) from None


def entry_form(
    node: Node, request: Request, texts_max: dict[str, int], fields: dict[str, str]
) -> AbstractAsyncContextManager[Upload | None]:
    return staged_form(node, request, texts_max, fields, NO_VIDEOS)


def stored_form(
    rows: Reader, access: ContestAccess, entry_id: int | None
) -> tuple[dict[str, str], dict[str, Any]]:
    """Return the form's values and its choices. Raises Refused `not_found`."""
    member = PARTICIPANTS.get(rows, ParticipantKey(access.contest.season, access.user)) or Participant()
    form, class_id = dict[str, str](), member.class_id
    if entry_id is not None:
        entry = require_own_entry(rows, access.id, entry_id, access.user)
        form = {
            "title": entry.title,
            "description": entry.description,
            "public": "true" if entry.is_public else "",
        }
        class_id = entry.class_id
    entry_ids = list(dict.fromkeys((*own_entry_ids(rows, access.id, access.user), entry_id)))
    class_name = "" if class_id is None else class_names(access.season).get(class_id, "")
    form |= {"priority": str(entry_ids.index(entry_id) + 1), "class_name": class_name}
    classes = (class_name,) if member.is_assigned and class_name else named_classes(access.season)
    return form, {"classes": classes, "priorities": len(entry_ids)}
