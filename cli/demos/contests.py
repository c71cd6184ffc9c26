"""Gives the demo a season with a finished contest and an open one."""

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from cli.demos.activity import DemoActivity, DemoUser

VERDICTS: Final = (  # title, mark, comment
    ("Worth the wait", 20, "Nothing here distracts from the subject."),
    ("First light", 18, "Well timed. I would darken the edges a little."),
    ("On the way home", 19, "Simple, and all the better for it."),
    ("A quiet moment", 17, "Try a lower viewpoint next time."),
    ("Second look", 16, "Good colours. A tighter crop would help."),
    ("Passing by", 15, "My eye does not know where to rest."),
)
COMMENDED_MARK: Final = 17
DEADLINE_IN: Final = timedelta(days=12)


async def hold_contests(
    activity: DemoActivity, organiser: DemoUser, photos: Sequence[tuple[DemoUser, str]]
) -> None:
    """`photos` has authors with the ids of their posts."""
    call = activity.call
    rules = {"title": "Club league", "best_entries": 2, "best_contests": 4, "reentry": "freely"}
    season = await call("POST", "/v1/contests/seasons", organiser, json=rules)
    deadline = (datetime.now(UTC) + DEADLINE_IN).replace(hour=21, minute=0, second=0, microsecond=0)

    async def announce(**terms: Any) -> str:
        body = {"season_id": season["id"], "deadline": deadline.isoformat(), **terms}
        return f"/v1/contests/{(await call('POST', '/v1/contests', organiser, json=body))['id']}"

    finished, marks = await announce(theme="Open subject", description="Your best photo of the year."), []
    for (author, post), (title, mark, comment) in zip(dict(photos).items(), VERDICTS, strict=False):
        body = {"post_id": post, "title": title, "public": True}
        entry = await call("POST", f"{finished}/entries", author, json=body)
        marks.append({"entry_id": entry["id"], "mark": mark, "comment": comment})
        if mark == COMMENDED_MARK:
            await call(
                "PUT", f"{finished}/entries/{entry['id']}/decision", organiser, json={"award": "commended"}
            )
    await call("POST", f"{finished}/close", organiser)
    await call("PUT", f"{finished}/marks", organiser, json={"marks": marks})
    await call("POST", f"{finished}/publish", organiser)

    running = await announce(
        theme="Out of doors", description="Anything under an open sky.", judging="members"
    )
    for (author, post), title in zip(photos[1:], ("Early start", "Sunday walk"), strict=False):
        await call("POST", f"{running}/entries", author, json={"post_id": post, "title": title})
