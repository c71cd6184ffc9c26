"""`heliograph feed`: shows the user's feed, newest first, as text or as JSON."""

import sys
from datetime import UTC, datetime
from typing import Any, Final

import click
import msgspec

from cli.client.api_client import ApiClient, PostView, api_command
from cli.client.output import PIPED_WIDTH, called, json_option, note, print_json, printable

PAGE_MAX: Final = 100  # posts per page of the API
LIMIT_MAX: Final = 10_000
# Each unit is used up to the next one; beyond the last, the date is shown.
UNITS: Final = ((1, "s"), (60, "min"), (3600, "h"), (86400, "d"))
DATE_AFTER_S: Final = 7 * 86400
QUOTED: Final = "│ "  # before each line of user text, so that it cannot look like another line of the feed


class FeedPage(msgspec.Struct, frozen=True):
    posts: list[dict[str, Any]]
    next_cursor: str | None


@click.command("feed")
@click.option(
    "--limit",
    type=click.IntRange(1, LIMIT_MAX),
    default=10,
    show_default=True,
    help="Maximum number of posts.",
)
@click.option("--cursor", help="Continue after a page, with its next_cursor.")
@api_command
@json_option
def feed(api: ApiClient, limit: int, cursor: str | None, as_json: bool) -> None:
    """Show the newest posts of the accounts you follow, and your own.

    With --json: {posts, next_cursor}, posts as the API returns them.
    """
    page = read_feed(api, limit, cursor)
    if as_json:
        print_json(page)
    elif not page.posts:
        note(f"there are no posts yet; follow somebody with {called()} follow USERNAME")
    else:
        _print(api, msgspec.convert(page.posts, list[PostView]))


def read_feed(api: ApiClient, limit: int, cursor: str | None) -> FeedPage:
    """Read `limit` posts from `cursor` on, in as many pages as that takes."""
    posts: list[dict[str, Any]] = []
    while True:
        query: dict[str, str | int] = {"limit": min(PAGE_MAX, limit - len(posts))}
        if cursor is not None:
            query["cursor"] = cursor
        page = api.call("GET", "/v1/feed", FeedPage, params=query)
        posts += page.posts
        cursor = page.next_cursor
        if cursor is None or len(posts) >= limit:
            return FeedPage(posts, cursor)


def ago(published_at: str, now: datetime) -> str:
    """Describe the age of an RFC 3339 time."""
    then = datetime.fromisoformat(published_at)
    seconds = max(0, int((now - then).total_seconds()))
    if seconds >= DATE_AFTER_S:
        return f"{then.astimezone():%Y-%m-%d}"
    size, unit = next(pair for pair in reversed(UNITS) if seconds >= pair[0] or pair[0] == 1)
    return f"{seconds // size} {unit} ago"


def _print(api: ApiClient, posts: list[PostView]) -> None:
    from rich.console import Console

    terminal = sys.stdout.isatty()
    console = Console() if terminal else Console(width=PIPED_WIDTH, no_color=True)
    now = datetime.now(UTC)
    for post in posts:
        # Lines are folded here, because a terminal would start the rest of a long line without the quotation
        # mark.
        for line in _drawn(api, post, now, console.width if terminal else None):
            console.print(line, soft_wrap=True)
        console.print()


def _drawn(api: ApiClient, post: PostView, now: datetime, width: int | None) -> list[Any]:
    """Render a post as lines of at most `width` columns; user text is never interpreted as markup."""
    from rich.text import Text

    author = Text(printable(post.user.username), style="bold")
    if post.user.display_name:
        author.append(f"  {printable(post.user.display_name)}", style="not bold")
    if post.published_at:
        author.append(f"  {ago(post.published_at, now)}", style="not bold dim")
    lines = _folded(author, "", width)
    for written in post.caption.split("\n") if post.caption else ():
        lines += _folded(Text(printable(written)), QUOTED, width)
    if post.location:
        lines += _folded(Text(f"at {printable(post.location)}", style="italic"), QUOTED, width)
    lines.append(Text(" · ".join(_counts(post)), style="dim"))
    if first := _first_file(post):
        kind, url = first
        lines.append(Text(f"{kind} {printable(api.absolute(url))}", style="dim"))
    lines.append(Text(f"post  {printable(api.link(post.id))}", style="cyan"))
    return lines


def _folded(line: Any, before: str, width: int | None) -> list[Any]:
    """Fold a line into pieces that fit, the first after `before`, all others after the quotation mark."""
    from rich.console import Console
    from rich.text import Text

    if width is None:
        return [Text(before).append_text(line)]
    pieces = line.wrap(Console(width=width), max(1, width - len(QUOTED))) or [line]
    return [Text(before if place == 0 else QUOTED).append_text(piece) for place, piece in enumerate(pieces)]


def _first_file(post: PostView) -> tuple[str, str] | None:
    """Return the kind and the URL of the first file. Until a video can be played, it is a still picture."""
    video = post.media[0].video if post.media else None
    if video is not None and (playable := video.mp4 or video.hls):
        return "video", playable
    return ("still" if video else "photo", post.photo_url) if post.photo_url else None


def _counts(post: PostView) -> list[str]:
    likes = f"{post.like_count} like{'' if post.like_count == 1 else 's'}"
    said = f"{post.comment_count} comment{'' if post.comment_count == 1 else 's'}"
    counts = [likes + (" (including yours)" if post.liked_by_me else ""), said]
    if len(post.media) > 1:
        kinds = {"videos" if medium.is_video else "photos" for medium in post.media}
        counts.append(f"{len(post.media)} {' and '.join(sorted(kinds))}")
    return counts
