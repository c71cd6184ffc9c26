"""What archives contain of the rows of this feature."""

from collections.abc import Iterator
from typing import Any

from node.features.site.logo_commands import LOGOS
from node.social import audit, site_texts
from node.social.audit import AUDIT_HEADS
from node.social.key_generations import GENERATIONS
from node.social.keys import SITE_PARTITION
from node.social.people import rfc3339
from node.social.sections import exclude, section, username_of
from node.social.site_texts import SITE_TEXTS
from storage.rows import Reader


@section("log", audit.AUDIT)
def log(rows: Reader, user: int) -> Iterator[Any]:
    """What the person did, and what was done to the account. Addresses only of the person's own actions."""
    name = username_of(rows, user).lower()
    for stream, number in audit.STREAMS.items():
        for _, entry in audit.AUDIT.scan(rows, SITE_PARTITION, number):
            is_own = entry.actor == user or (stream != "admin" and entry.subject.lower() == name)
            if is_own or name in entry.subject.lower().split():
                yield {
                    "event": entry.event,
                    "at": rfc3339(entry.at_ms),
                    "subject": entry.subject,
                    "detail": entry.detail,
                    "address": entry.address if is_own else "",
                    "count": entry.count,
                }


@section("accepted_texts", site_texts.ACCEPTANCES)
def accepted_texts(rows: Reader, user: int) -> Iterator[Any]:
    """The versions of the site's texts that the person accepted."""
    for number, at_ms in site_texts.acceptances(rows, user):
        yield {"version": number, "accepted_at": rfc3339(at_ms)}


exclude("belongs to the site or a partition, not to a person", AUDIT_HEADS, SITE_TEXTS, LOGOS, GENERATIONS)
