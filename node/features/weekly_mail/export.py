"""Declares how archives treat the rows of the weekly mail."""

from collections.abc import Iterator
from typing import Any

from node.features.weekly_mail.rows import WEEKLY_MAILS, WEEKLY_MAILS_DUE, find_subscription
from node.social.people import rfc3339
from node.social.sections import exclude, section
from storage.rows import Reader


@section("weekly_mail", WEEKLY_MAILS, own=True)
def weekly_mail(rows: Reader, user: int) -> Iterator[Any]:
    if subscription := find_subscription(rows, user):
        yield {
            "language": subscription.language or None,
            "news_since": rfc3339(subscription.since_ms),
            "next_at": rfc3339(subscription.due_ms),
        }


exclude("an index of weekly mails", WEEKLY_MAILS_DUE)
