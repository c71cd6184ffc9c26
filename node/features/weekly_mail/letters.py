"""Writes the weekly mail as plain text."""

from datetime import UTC, datetime, tzinfo
from typing import Final

from node.features.mail.queue_commands import Letter
from node.features.weekly_mail.reads import NextEvent, Unread, WeeklyContent
from node.runtime.text_input import cut
from node.web.i18n import LEFT_TO_RIGHT_MARK, Words

QUOTED_MAX: Final = 200  # characters of a user's text


def write_letter(
    content: WeeklyContent, t: Words, *, username: str, zone: tzinfo, site_url: str, unsubscribe_url: str
) -> Letter:
    notifications = [_sentence(unread, t) for unread in content.notifications]
    albums, grown_albums = (
        [f"{_line(album.title)}\n  {site_url}/albums/{album.id}" for album in section]
        for section in (content.albums, content.grown_albums)
    )
    events = [f"{_event(event, zone)}\n  {site_url}/events/{event.id}" for event in content.events]
    sections = (
        ("weekly_notifications", "/notifications", notifications),
        ("weekly_albums", "/albums", albums),
        ("weekly_photos", "/", grown_albums),
        ("weekly_events", "/events", events),
    )
    paragraphs = [t("mail_greeting", username=username), t("weekly_opening", site=t("name"))]
    for key, path, entries in sections:
        if entries:
            listed = "\n".join(f"- {entry}" for entry in entries)
            paragraphs.append(t(key, entries=listed, page=site_url + path))
    paragraphs.append(t("weekly_closing", link=unsubscribe_url))
    return Letter(t("weekly_subject", site=t("name")), "\n\n".join(paragraphs) + "\n")


def _sentence(unread: Unread, t: Words) -> str:
    key = f"did_{unread.kind}_more" if unread.others else f"did_{unread.kind}"
    sentence = t(key, name=f"@{unread.username}", count=unread.others)
    if unread.text:
        return t("weekly_quotation", sentence=sentence, text=_line(unread.text))
    return sentence.rstrip(f":：{LEFT_TO_RIGHT_MARK}").rstrip()


def _event(event: NextEvent, zone: tzinfo) -> str:
    start = datetime.fromtimestamp(event.starts_ms // 1000, UTC)
    if start.year < datetime.max.year:  # otherwise the local time may overflow
        start = start.astimezone(zone)
    place = f", {_line(event.place)}" if event.place else ""
    return f"{_line(event.title)}\n  {start:%Y-%m-%d %H:%M %Z}{place}"


def _line(text: str) -> str:
    """Return a user's text as one short line, so that it cannot imitate the mail's own paragraphs."""
    line = " ".join(text.split())
    return line if len(line) <= QUOTED_MAX else cut(line, QUOTED_MAX) + "…"
