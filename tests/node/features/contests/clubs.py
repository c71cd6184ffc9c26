"""Runs contests on a node through its API. A contest is given by its path."""

from datetime import UTC, datetime, timedelta

from blake3 import blake3

from tests.node.node_fixture import picture


def in_days(days):
    return (datetime.now(UTC) + timedelta(days=days)).isoformat()


async def new_contest(organiser, **fields):
    body = {"theme": "Water", "deadline": in_days(3), **fields}
    return f"/v1/contests/{(await organiser.call('POST', '/v1/contests', json=body))['id']}"


async def send_entry(user, contest, title, photo=None, **fields):
    """Return the response. Each title has its own photo."""
    photo = photo or picture(tuple(blake3(title.encode()).digest(3)))
    files = {"photo": ("photo.jpg", photo)}
    return await user.ask("POST", f"{contest}/uploads", files=files, data={"title": title, **fields})


async def enter(user, contest, title, photo=None, **fields):
    answer = await send_entry(user, contest, title, photo, **fields)
    assert answer.status_code == 201, answer.text
    return answer.json()


async def mark(user, contest, marks, **fields):
    """Give marks by entry id, as a voter, or as an organiser for a judge."""
    body = {"marks": [{"entry_id": entry_id, "mark": points, **fields} for entry_id, points in marks.items()]}
    await user.call("PUT", f"{contest}/marks", json=body)
