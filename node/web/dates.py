"""Dates in pages, as the template filters `date`, `date_time` and `ago`.

Each takes a time in RFC 3339, or its beginning, and returns a `time` element in ISO 8601. `static/times.js`
rewrites the text as the reader's browser writes dates, because the server does not know the reader's zone.
"""

from typing import Final

from markupsafe import Markup

_ELEMENT: Final = Markup('<time datetime="%s" data-style="%s">%s</time>')


def date(written: str) -> Markup:
    return _ELEMENT % (written, "date", written[:10])


def date_time(written: str) -> Markup:
    """Return a date with its time. A time without a zone, such as a camera's, is the same for all readers."""
    zone = " UTC" if written.endswith("Z") else ""
    return _ELEMENT % (written, "date_time", written[:16].replace("T", " ") + zone)


def ago(written: str) -> Markup:
    """Return the age of a post, a comment or a message, such as "3 h". After a week it is the date."""
    return _ELEMENT % (written, "ago", written[:10])
