"""An author's choices for a post besides its texts and pictures: its date and licence, which facts about the
photos it shows, whether others may download the originals, and who sees it."""

from typing import Any, Final

import msgspec

from cluster.partition.apply import Apply
from cluster.partition.commands import Refused
from node.features.media.rights_commands import rights_of
from node.features.posts import preference_commands
from node.social.audiences import NAMES, checked_audience
from node.social.feature_levels import Level
from node.social.records import PostMore
from node.social.validation import date_ms
from storage.rows import Reader

FACTS: Final = ("camera", "lens", "aperture", "shutter_speed", "iso", "taken")  # below level 11
ALL_FACTS: Final = ("camera", "lens", "focal_length", "aperture", "shutter_speed", "iso", "film", "taken")

# Licences by their SPDX identifiers, which other programs know. The first is the default, "".
ALL_RIGHTS_RESERVED: Final = "all-rights-reserved"
_CC: Final = "https://creativecommons.org/"
LICENSES: Final[dict[str, tuple[str, str]]] = {  # name and link
    ALL_RIGHTS_RESERVED: ("All rights reserved", ""),
    "CC-BY-4.0": ("CC BY 4.0", f"{_CC}licenses/by/4.0/"),
    "CC-BY-SA-4.0": ("CC BY-SA 4.0", f"{_CC}licenses/by-sa/4.0/"),
    "CC-BY-ND-4.0": ("CC BY-ND 4.0", f"{_CC}licenses/by-nd/4.0/"),
    "CC-BY-NC-4.0": ("CC BY-NC 4.0", f"{_CC}licenses/by-nc/4.0/"),
    "CC-BY-NC-SA-4.0": ("CC BY-NC-SA 4.0", f"{_CC}licenses/by-nc-sa/4.0/"),
    "CC-BY-NC-ND-4.0": ("CC BY-NC-ND 4.0", f"{_CC}licenses/by-nc-nd/4.0/"),
    "CC0-1.0": ("CC0 1.0", f"{_CC}publicdomain/zero/1.0/"),
    "PDM-1.0": ("Public Domain Mark 1.0", f"{_CC}publicdomain/mark/1.0/"),
}

replace = msgspec.structs.replace


class Choices(msgspec.Struct, frozen=True, omit_defaults=True):
    """None: unchanged; for a new post, the author's preference."""

    date: str | None = None  # `post_dates`; "" removes it
    license: str | None = None
    shows: tuple[str, ...] | None = None  # names of PhotoFacts
    offers_original: bool | None = None
    draft: bool | None = None  # False publishes a draft
    publish_at_ms: int | None = None  # of a draft; 0: only its author publishes it
    audience: str | None = None  # one of `audiences.AUDIENCES`; only from `audiences.LEVEL` on
    mentions: tuple[int, ...] | None = None  # whom the new caption mentions; only from `mentions.LEVEL` on
    is_covered: bool | None = None  # by its author; this and the next only from `Level.STRICT` on
    warning: str = ""  # of a covered post: the first paragraph of its caption
    stays_local: bool | None = None  # of a post that is not published yet
    comments_off: bool = False  # this and the next of a new post; only from `Level.VERSION_1_4` on
    reposts_off: bool = False


NONE: Final = Choices()


def checked_license(name: str) -> str:
    """Return the licence as stored. Raises Refused `invalid_field`."""
    if name not in LICENSES:
        raise Refused("invalid_field", f"license: {name[:40]!r}, want one of {', '.join(LICENSES)}")
    return "" if name == ALL_RIGHTS_RESERVED else name


def known_facts(level: int) -> tuple[str, ...]:
    return ALL_FACTS if level >= Level.VERSION_1_1 else FACTS


def checked_facts(names: tuple[str, ...], level: int) -> tuple[str, ...]:
    """Return the names in a fixed order. Raises Refused `invalid_field`."""
    known = known_facts(level)
    if unknown := [name for name in names if name not in known]:
        raise Refused("invalid_field", f"show_facts: {unknown[0][:40]!r}, want some of {', '.join(known)}")
    return tuple(name for name in known if name in names)


def new_more(apply: Apply, author: int, choices: Choices | None) -> PostMore:
    """Return the decisions about a new post: preferences, and what the author chose instead."""
    if apply.level < Level.VIDEOS:
        return PostMore()
    usual = preference_commands.read(apply, author)
    more = PostMore(
        license=usual.license, shows=usual.shows, offers_original=usual.offers_original,
        audience=usual.audience,
    )  # fmt: skip
    return changed_more(more, choices or NONE, apply.level)


def changed_more(more: PostMore, choices: Choices, level: int) -> PostMore:
    """Apply all choices except those about drafts. Raises Refused `invalid_field`."""
    if choices.date is not None:
        if choices.date:
            date_ms(choices.date)
        more = replace(more, date=choices.date)
    if choices.license is not None:
        more = replace(more, license=checked_license(choices.license))
    if choices.shows is not None:
        more = replace(more, shows=checked_facts(choices.shows, level))
    if choices.offers_original is not None:
        more = replace(more, offers_original=choices.offers_original)
    if choices.audience is not None:
        more = replace(more, audience=checked_audience(choices.audience))
    return more


def usual_choices(rows: Reader, viewer: int) -> dict[str, Any]:
    """Return the author's preferences, as the template of the options takes them."""
    usual = preference_commands.read(rows, viewer)
    return {
        "license": usual.license or ALL_RIGHTS_RESERVED,
        "show_facts": usual.shows,
        "original_download": usual.offers_original,
        "audience": NAMES[usual.audience],
        "date": None,
        "file_texts": usual.file_texts,
        "rights": rights_of(rows, viewer),
    }
