"""What authors decided about a post, as the API shows it: its date and licence, downloads, and the facts and
the focal point of each photo."""

from typing import Any

import msgspec

from node.features.posts.choices import LICENSES
from node.social.people import rfc3339
from node.social.records import PostMore


class LicenseView(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    id: str
    name: str
    url: str


def license_view(name: str) -> LicenseView | None:
    return LicenseView(name, *LICENSES[name]) if name in LICENSES else None


def details_of(more: PostMore) -> dict[str, Any]:
    """Return the fields of a `PostView` that differ from their defaults only if the post has `more`."""
    return {
        "date": more.date or None,
        "license": license_view(more.license),
        "show_facts": more.shows,
        "original_download": more.offers_original,
        "draft": more.draft,
        "sensitive": more.sensitive,
        "hidden": more.hidden or None,
        "publish_at": rfc3339(more.publish_at_ms) if more.publish_at_ms else None,
    }
