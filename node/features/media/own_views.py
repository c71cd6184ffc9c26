"""A user's own medium as the API shows it, with its edit and with all that its file says."""

from typing import Annotated, Literal

import msgspec

from node.features.media.detail_views import FactsView, Focus, facts_view, focus_view
from node.http.problems import Body
from node.images.raw import SENSOR_EDGE_MIN
from node.runtime.problems import Problem
from node.social import media
from node.social.alt_texts import is_restricted
from node.social.held_uploads import is_held_medium
from node.social.records import UNCROPPED, WHOLE, MediaMore, PhotoEdit
from storage.rows import Reader

Share = Annotated[float, msgspec.Meta(ge=0, le=1)]


class Crop(Body, frozen=True):
    """In shares of the width and the height, from the left and from the top."""

    x: Share
    y: Share
    width: Share
    height: Share

    def stored(self) -> tuple[int, int, int, int]:
        x, y = round(self.x * WHOLE), round(self.y * WHOLE)
        return x, y, round((self.x + self.width) * WHOLE) - x, round((self.y + self.height) * WHOLE) - y


class Edit(Body, frozen=True):
    """Applied to the original in this order; both angles are clockwise, in degrees. A straightened photo is
    enlarged until it covers its frame again, of which `crop` is a part. `keep_credits` keeps creator,
    copyright and credit line in the files; if it is left out, that is unchanged."""

    rotate: Literal[0, 90, 180, 270] = 0
    straighten: Annotated[float, msgspec.Meta(ge=-45, le=45)] = 0.0
    crop: Crop | None = None
    keep_credits: bool | None = None

    def stored(self) -> PhotoEdit:
        """Return the edit without its choice about credits."""
        crop = self.crop.stored() if self.crop else UNCROPPED
        return PhotoEdit(self.rotate // 90, round(self.straighten * 10), crop)


class Description(msgspec.Struct, frozen=True):
    """The texts in the file's XMP, IPTC or EXIF; empty where it has none."""

    title: str
    caption: str
    keywords: tuple[str, ...]
    alt: str
    creator: str
    copyright: str


class RawPreview(msgspec.Struct, frozen=True):
    """The picture in a raw file that is published in place of its sensor data."""

    width: int
    height: int
    small: bool  # warn the author before posting


class OwnMedium(msgspec.Struct, frozen=True):
    id: str
    type: str
    state: str  # awaiting, stored, ready, failed
    failure: str | None
    width: int
    height: int
    alt: str
    facts: FactsView | None  # all of them; posts show what their author chooses
    focus: Focus | None
    edit: Edit
    description: Description
    # Of an animated GIF, WebP or PNG file. It is still if it is too long, or if the server has no videos.
    animation: Literal["loop", "still"] | None
    raw_preview: RawPreview | None
    name: str  # of the uploaded file; empty if it is unknown
    keywords: tuple[str, ...]  # as you have set them, or else those of the file
    alt_restricted: bool  # `alt` was for fewer than everyone; set it again before a post for more people


def own_medium_view(rows: Reader, owner: int, media_id: int) -> OwnMedium:
    """Raises Problem not_found."""
    row = media.get(rows, owner, media_id)
    if row is None or is_held_medium(rows, media_id, row):
        raise Problem("not_found")
    more = row.more or MediaMore()
    return OwnMedium(
        str(media_id), row.type, row.state, row.failure or None, row.width, row.height,
        row.alt, facts_view(more.facts), focus_view(more.focus), _edit_view(more.edit or PhotoEdit()),
        Description(**msgspec.structs.asdict(media.description_of(more))),
        ("loop" if more.video else "still") if more.animated else None,
        more.raw_preview and RawPreview(*more.raw_preview, max(more.raw_preview) < SENSOR_EDGE_MIN),
        more.name, media.keywords_of(row), is_restricted(row),
    )  # fmt: skip


def _edit_view(edit: PhotoEdit) -> Edit:
    crop = None if edit.crop == UNCROPPED else Crop(*(part / WHOLE for part in edit.crop))
    return Edit((0, 90, 180, 270)[edit.turns], edit.angle / 10, crop, edit.credits)
