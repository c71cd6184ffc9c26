"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social import records
from node.social.people import rfc3339
from node.social.sections import is_visible, section, username_of
from node.social.visibility import ANY_MEMBER
from storage.rows import Reader


@section("blocks", records.BLOCKS, records.BLOCK_LIST, own=True)
def blocks(rows: Reader, user: int) -> Iterator[Any]:
    """Only those that the person made: who blocks them is a fact about others."""
    for key, block in records.BLOCKS.scan(rows, user):
        if block.by_user and is_visible(rows, key.other, ANY_MEMBER):
            yield {"username": username_of(rows, key.other), "since": rfc3339(block.since_ms)}
