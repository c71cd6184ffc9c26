"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social import conversation_rows
from node.social.conversation_rows import (
    FORMER_MEMBERS,
    GROUP_NAMES_CHOSEN,
    HIDDEN_MESSAGES,
    LIST_ENTRIES,
    LIST_PLACES,
    LONG_LISTS,
    REPORTED_MESSAGES,
    WATCHERS,
)
from node.social.sections import exclude, section
from storage.rows import Reader


@section("message_settings", conversation_rows.MESSAGING, own=True)
def message_settings(rows: Reader, user: int) -> Iterator[Any]:
    yield {"read_receipts": not conversation_rows.messaging_of(rows, user).hides_receipts}


exclude("which messages somebody deleted for themselves", HIDDEN_MESSAGES, FORMER_MEMBERS)
exclude("names of groups, which are in the archive with their messages", GROUP_NAMES_CHOSEN)
exclude("the order of a long list of conversations", WATCHERS, LONG_LISTS, LIST_ENTRIES, LIST_PLACES)
exclude("an index of cases, whose reports are in the archive", REPORTED_MESSAGES)
