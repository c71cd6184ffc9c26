"""The preview of giving a tree of albums one audience, as the API and the pages show it."""

import msgspec

from node.features.album_access.reads import Listed
from node.features.albums.tree_reads import plan_audience
from node.features.member_groups.audience_views import group_fields
from node.social.audiences import NAMES, AudienceName, without_group
from storage.rows import Reader


class AudienceChange(msgspec.Struct, frozen=True):
    """An album with its present audience."""

    id: str
    title: str
    audience: AudienceName
    wider: bool  # people may see it who do not see it now
    group_id: str | None = None
    group_name: str | None = None


class AudiencePreview(msgspec.Struct, frozen=True):
    version: str  # send it back to make exactly these changes
    changed: tuple[AudienceChange, ...]  # each before the albums in it
    kept: tuple[AudienceChange, ...]  # they have photos of a group that you have left, and stay with it
    unchanged_count: int


def view_preview(rows: Reader, album_id: int, owner: int, audience: str | None) -> AudiencePreview:
    """Raises Refused `not_found`, `forbidden`."""
    plan = plan_audience(rows, album_id, owner, audience)

    def view(listed: Listed, *, is_changed: bool) -> AudienceChange:
        album = listed[1]
        is_wider = is_changed and plan.widens(album)
        return AudienceChange(
            str(listed[0]), album.title, NAMES[without_group(album.audience)], is_wider,
            **group_fields(rows, album.audience, owner),
        )  # fmt: skip

    changed = tuple(view(listed, is_changed=True) for listed in plan.changed)
    kept = tuple(view(listed, is_changed=False) for listed in plan.kept)
    return AudiencePreview(plan.version, changed, kept, plan.unchanged)
