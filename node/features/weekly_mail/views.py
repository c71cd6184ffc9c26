"""The setting of the weekly mail, as the API and the page show it."""

import msgspec

from node.features.mail import address_commands
from node.features.mail.mailer import Mailer
from node.features.weekly_mail.rows import find_subscription
from node.social.people import rfc3339
from storage.rows import Reader


class WeeklyMailView(msgspec.Struct, frozen=True):
    enabled: bool
    next_at: str | None  # if something has happened by then
    site_sends_mail: bool
    has_address: bool  # a confirmed one


def view_weekly_mail(rows: Reader, mailer: Mailer, user: int) -> WeeklyMailView:
    subscription = find_subscription(rows, user)
    return WeeklyMailView(
        enabled=subscription is not None,
        next_at=rfc3339(subscription.due_ms) if subscription else None,
        site_sends_mail=mailer.is_configured,
        has_address=address_commands.read(rows, user).confirmed is not None,
    )
