"""The fields of requests that describe a post: its texts, and what its author decides about it."""

from datetime import datetime

import msgspec

from node.features.posts.choices import Choices
from node.features.posts.field_types import Date, Facts, License, audience_given
from node.http.moments import Moment, moment_ms
from node.http.problems import Body
from node.social.audiences import AudienceName


class PostOptions(Body, frozen=True):
    """A field that is left out is unchanged; for a new post, it follows from the author's preferences.

    `date` is the post's own date, as exact as it is known: "1954", "1954-07", "1954-07-12" or
    "1954-07-12T18:30". `show_facts` names the facts about the photos that others see. `original_download`
    lets others download the originals, without private data. `draft` hides a new post until it is set to
    false, or until `publish_at`. `local_only` keeps a post from other servers; it cannot be changed once the
    post is published. `file_texts` publishes the photos' keywords, and a file's caption if the post has none;
    false withdraws the keywords.
    """

    date: Date | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    license: License | None = None
    show_facts: Facts | None = None
    original_download: bool | None = None
    draft: bool | None = None
    publish_at: Moment | msgspec.UnsetType | None = msgspec.UNSET  # null removes it
    audience: AudienceName | None = None  # who sees the post
    local_only: bool | None = None
    file_texts: bool | None = None


def choices_of(options: PostOptions) -> Choices:
    """Return the options as actions take them. Raises Problem invalid_field."""
    return Choices(
        date=_text_or_none(options.date),
        license=options.license,
        shows=None if options.show_facts is None else tuple(options.show_facts),
        offers_original=options.original_download,
        draft=options.draft,
        publish_at_ms=_time_or_none(options.publish_at),
        audience=audience_given(options.audience),
        stays_local=options.local_only,
    )


def _text_or_none(date: str | msgspec.UnsetType | None) -> str | None:
    return None if date is msgspec.UNSET else date or ""


def _time_or_none(time: datetime | msgspec.UnsetType | None) -> int | None:
    if isinstance(time, datetime):
        return moment_ms("publish_at", time)
    return 0 if time is None else None
