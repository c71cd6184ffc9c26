"""Comments of an archive as comments of the person who imports it; pure.

An archive is a file that anybody can change. So nothing in it may appear under another person's name:
comments of others are quoted, as many as fit into one comment. The person's own stay as they are, so a
further move changes nothing.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from node.features.archives.documents import ArchivedComment
from node.features.posts.comment_commands import COMMENT_MAX
from node.social.audiences import AudienceName

NAME_MAX: Final = 60  # characters of a name; a username has fewer
UNKNOWN: Final = "…"  # for deleted accounts


class PlannedComment(msgspec.Struct, frozen=True, omit_defaults=True):
    text: str
    created_at: str
    audience: AudienceName | None = None


def own_comments(comments: Iterable[ArchivedComment]) -> tuple[PlannedComment, ...]:
    """Return the comments, the oldest first."""
    planned: list[PlannedComment] = []
    quoted: list[str] = []
    size = 0
    at = ""
    audience: AudienceName | None = None  # of all that are quoted together

    def end_quotes() -> None:
        nonlocal size
        if quoted:
            planned.append(PlannedComment("\n\n".join(quoted), at, audience))
            quoted.clear()
            size = 0

    for comment in comments:
        text = (comment.text or comment.restricted_text).strip()[:COMMENT_MAX]
        if not text:
            continue
        if comment.own:
            end_quotes()
            planned.append(PlannedComment(text, comment.created_at, comment.audience))
            continue
        quote = _quote(comment, text)
        if size + len(quote) > COMMENT_MAX or comment.audience != audience:
            end_quotes()
        quoted.append(quote)
        size += len(quote) + 2
        at, audience = comment.created_at, comment.audience
    end_quotes()
    return tuple(planned)


def _quote(comment: ArchivedComment, text: str) -> str:
    start = f"{comment.username[:NAME_MAX] or UNKNOWN}, {comment.created_at[:10]}: “"
    room = COMMENT_MAX - len(start) - 1
    return start + (text if len(text) <= room else text[: room - 1] + "…") + "”"
