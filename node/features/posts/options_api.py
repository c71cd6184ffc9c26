"""The fields with which authors decide about a post besides its texts and photos, and the preferences for new
posts."""

from datetime import datetime
from typing import Annotated, Final

import msgspec

from node.features.posts import preference_commands as preferences
from node.features.posts.choices import (
    ALL_RIGHTS_RESERVED,
    FACTS,
    LICENSES,
    Choices,
    checked_facts,
    checked_license,
)
from node.features.posts.preference_commands import Preferences, SetPreferences
from node.http.consistency import add_token
from node.http.moments import Moment, moment_ms
from node.http.problems import Body
from node.http.request import Request, Response, render
from node.http.routes import Routes
from node.runtime.node import Node, ReadNode
from node.runtime.problems import Problem
from node.social import audiences
from node.social.audiences import AudienceName
from node.social.feature_levels import Level
from storage.ids import partition_of
from storage.rows import Reader

DATE_MAX: Final = 16  # "1954-07-12T18:30"
NAME_MAX: Final = 20  # of licences and facts

License = Annotated[str, msgspec.Meta(max_length=NAME_MAX, extra_json_schema={"enum": [*LICENSES]})]
Fact = Annotated[str, msgspec.Meta(max_length=NAME_MAX, extra_json_schema={"enum": [*FACTS]})]
Facts = Annotated[list[Fact], msgspec.Meta(max_length=len(FACTS))]
Date = Annotated[str, msgspec.Meta(max_length=DATE_MAX)]

routes = Routes("accounts")


class PostOptions(Body, frozen=True):
    """A field that is left out is unchanged; for a new post, it follows from the author's preferences.

    `date` is the post's own date, as exact as it is known: "1954", "1954-07", "1954-07-12" or
    "1954-07-12T18:30". `show_facts` names the facts about the photos that others see. `original_download`
    lets others download the originals, without private data. `draft` hides a new post until it is set to
    false, or until `publish_at`.
    """

    date: Date | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    license: License | None = None
    show_facts: Facts | None = None
    original_download: bool | None = None
    draft: bool | None = None
    publish_at: Moment | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    audience: AudienceName | None = None  # who sees the post


class PreferencesView(Body, frozen=True):
    """What applies to new posts if they do not say otherwise."""

    license: License = ALL_RIGHTS_RESERVED
    show_facts: Facts = []
    original_download: bool = False
    audience: AudienceName = "everyone"


class PreferencesChange(Body, frozen=True):
    license: License | None = None
    show_facts: Facts | None = None
    original_download: bool | None = None
    audience: AudienceName | None = None


def choices_of(node: Node, wanted: PostOptions) -> Choices | None:
    """The choices for the command; None if there are none. Raises Problem unavailable."""
    choices = Choices(
        date=_text_or_none(wanted.date),
        license=wanted.license,
        shows=None if wanted.show_facts is None else tuple(wanted.show_facts),
        offers_original=wanted.original_download,
        draft=wanted.draft,
        publish_at_ms=_time_or_none(wanted.publish_at),
        audience=audience_given(node, wanted.audience),
    )
    if choices == Choices():
        return None
    return choices


def audience_given(node: Node, name: AudienceName | None) -> str | None:
    """The audience for the command. Raises Problem unavailable."""
    if name is None or node.engine.level >= Level.CONVERSATIONS:
        return None if name is None else audiences.BY_NAME[name]
    if name != "everyone":  # older nodes know no other
        raise Problem("unavailable", "all nodes of the cluster must be upgraded first")
    return None


def _text_or_none(date: str | msgspec.UnsetType | None) -> str | None:
    return None if date is msgspec.UNSET else date or ""


def _time_or_none(time: datetime | msgspec.UnsetType | None) -> int | None:
    if isinstance(time, datetime):
        return moment_ms("publish_at", time)
    return 0 if time is None else None


# --- preferences ---------------------------------------------------------------------------------------
@routes.add(
    "GET", "/v1/users/me/preferences", "Your preferences for new posts", answers={200: PreferencesView}
)
def show_preferences(node: ReadNode, rows: Reader, viewer: int) -> Response:
    found = preferences.read(rows, viewer)
    view = PreferencesView(
        license=found.license or ALL_RIGHTS_RESERVED,
        show_facts=list(found.shows),
        original_download=found.offers_original,
        audience=audiences.NAMES[found.audience],
    )
    return render(view)


@routes.add(
    "PATCH", "/v1/users/me/preferences", "Change your preferences for new posts", body=PreferencesChange,
    answers={200: PreferencesView}, problems=("invalid_field",),
)  # fmt: skip
async def change_preferences(node: Node, request: Request, viewer: int, body: PreferencesChange) -> Response:
    with node.database.read() as rows:
        before = preferences.read(rows, viewer)
    audience = audience_given(node, body.audience)
    after = Preferences(
        before.license if body.license is None else checked_license(body.license),
        before.shows if body.show_facts is None else checked_facts(tuple(body.show_facts)),
        before.offers_original if body.original_download is None else body.original_download,
        before.audience if audience is None else audience,
    )
    home = partition_of(viewer)
    add_token(request, await node.database.do(home, SetPreferences(viewer, after)))
    await node.database.require_visible(home)
    with node.database.read() as rows:
        return show_preferences(node, rows, viewer)
