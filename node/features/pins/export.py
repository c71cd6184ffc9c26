"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.pins.commands import PINS, pinned
from node.social.sections import link, section
from storage.rows import Reader


@section("pinned", PINS, own=True)
def pinned_posts(rows: Reader, user: int) -> Iterator[Any]:
    return ({"post": link(post)} for post in pinned(rows, user, user))
