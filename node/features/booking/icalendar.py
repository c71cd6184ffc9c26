"""Writes an event as an iCalendar file (RFC 5545); pure."""

from typing import Final

from node.features.booking.rows import Event
from node.social.people import rfc3339

CALENDAR: Final = "text/calendar"
LINE_BYTES_MAX: Final = 75  # without the line break
_ESCAPES: Final = str.maketrans({"\\": "\\\\", ";": "\\;", ",": "\\,"})


def calendar_file(event: Event, url: str, now_ms: int, *, cancellation: str = "") -> bytes:
    """`url` is the page of the event, which also identifies it when it is added again.

    `cancellation` marks the event as cancelled, and stands in for its deleted title. `now_ms` stamps only
    events whose last revision is unknown."""
    terms, entry = event.terms, event.calendar
    lines = (
        "BEGIN:VCALENDAR",
        "VERSION:2.0",
        "PRODID:-//Heliograph//Events//EN",
        "BEGIN:VEVENT",
        f"UID:{_text(url)}",
        f"DTSTAMP:{_time(entry.revised_ms or now_ms)}",
        f"SEQUENCE:{entry.sequence}",
        *(["STATUS:CANCELLED"] if cancellation else []),
        f"DTSTART:{_time(terms.starts_ms)}",
        *([f"DTEND:{_time(entry.ends_ms)}"] if entry.ends_ms else []),
        f"SUMMARY:{_text(cancellation or terms.title)}",
        *([f"LOCATION:{_text(terms.place)}"] if terms.place else []),
        *([f"DESCRIPTION:{_text(terms.text)}"] if terms.text else []),
        f"URL:{url}",
        "END:VEVENT",
        "END:VCALENDAR",
    )
    return b"".join(_folded(line.encode()) for line in lines)


def _time(at_ms: int) -> str:
    return rfc3339(at_ms)[:19].replace("-", "").replace(":", "") + "Z"


def _text(text: str) -> str:
    return "\\n".join(text.translate(_ESCAPES).splitlines())


def _folded(line: bytes) -> bytes:
    """Return the line with its end. A long one is continued after a space, never within a character."""
    folded = b""
    while len(line) > LINE_BYTES_MAX:
        end = LINE_BYTES_MAX
        while line[end] & 0xC0 == 0x80:
            end -= 1
        folded, line = folded + line[:end] + b"\r\n", b" " + line[end:]
    return folded + line + b"\r\n"
