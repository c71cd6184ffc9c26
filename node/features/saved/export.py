"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.saved.rows import COLLECTIONS, SAVED, SAVED_LIST, collections_of
from node.social.people import rfc3339
from node.social.sections import link, section
from storage.ids import time_of
from storage.rows import Reader


@section("saved", SAVED, SAVED_LIST, COLLECTIONS, own=True)
def saved(rows: Reader, user: int) -> Iterator[Any]:
    names = {own.id: own.name for own in collections_of(rows, user).collections}
    for key, entry in SAVED.scan(rows, user):
        collection = names.get(entry.collection)
        yield {"post": link(key.post), "saved_at": rfc3339(time_of(entry.place)), "collection": collection}
