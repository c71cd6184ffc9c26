"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.announcements.rows import ANNOUNCEMENTS, READ_ANNOUNCEMENTS, read_by
from node.social.sections import exclude, section
from storage.rows import Reader


@section("announcements_read", READ_ANNOUNCEMENTS)
def announcements_read(rows: Reader, user: int) -> Iterator[Any]:
    for announcement in read_by(rows, user):
        yield {"id": str(announcement)}


exclude("texts of the site, about no person", ANNOUNCEMENTS)
