"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.social.people import rfc3339
from node.social.sections import exclude, section
from node.social.webhook_rows import UNDELIVERED, WEBHOOK_RESULTS, WEBHOOK_STATES, WEBHOOKS, webhooks_of
from storage.rows import Reader


@section("webhooks", WEBHOOKS, own=True)
def webhooks_made(rows: Reader, user: int) -> Iterator[Any]:
    """Without their secrets."""
    for _, webhook in webhooks_of(rows, user):
        yield {
            "url": webhook.url,
            "topic": webhook.topic,
            "types": webhook.types,
            "keys": webhook.keys,
            "description": webhook.description,
            "made_at": rfc3339(webhook.made_ms),
        }


exclude("how far webhooks are", WEBHOOK_STATES, WEBHOOK_RESULTS, UNDELIVERED)
