"""The types and limits of the fields that describe a post, for requests and for imports."""

from typing import Annotated, Final

import msgspec

from node.features.posts import commands as posts
from node.features.posts.choices import ALL_FACTS, LICENSES
from node.social import audiences
from node.social.audiences import AudienceName
from node.social.media import ALT_MAX

DATE_MAX: Final = 16  # "1954-07-12T18:30"
NAME_MAX: Final = 20  # of licences and facts
Caption = Annotated[str, msgspec.Meta(max_length=posts.CAPTION_MAX)]
Location = Annotated[str, msgspec.Meta(max_length=posts.LOCATION_MAX)]
Alt = Annotated[str, msgspec.Meta(max_length=ALT_MAX)]


License = Annotated[str, msgspec.Meta(max_length=NAME_MAX, extra_json_schema={"enum": [*LICENSES]})]


Fact = Annotated[str, msgspec.Meta(max_length=NAME_MAX, extra_json_schema={"enum": [*ALL_FACTS]})]


Facts = Annotated[list[Fact], msgspec.Meta(max_length=len(ALL_FACTS))]


Date = Annotated[str, msgspec.Meta(max_length=DATE_MAX)]


def audience_given(name: AudienceName | None) -> str | None:
    """Return the audience as it is stored, or None if the request names none."""
    return None if name is None else audiences.BY_NAME[name]
