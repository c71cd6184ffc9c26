"""Makes groups and their events on a running node."""

from datetime import UTC, datetime, timedelta
from typing import NamedTuple

from node.features.accounts.commands import UpdateProfile
from node.features.deletion.commands import DeleteAccount
from tests.node.social.social_fixture import rows_with


class Group(NamedTuple):
    id: str
    path: str


async def new_group(node, leader, *members, **fields):
    answer = await node.admin.post("/v1/groups", json={"name": "Wombats", **fields})
    assert answer.status_code == 201, answer.text
    group = Group(answer.json()["id"], f"/v1/groups/{answer.json()['id']}")
    answer = await node.admin.post(f"{group.path}/members", json={"user_ids": [leader.id], "leader": True})
    assert answer.status_code == 200, answer.text
    await leader.call("POST", f"{group.path}/members", json={"user_ids": [user.id for user in members]})
    return group


async def new_event(organiser, **fields):
    starts_at = (datetime.now(UTC) + timedelta(days=3)).isoformat()
    body = {"title": "Picnic", "starts_at": starts_at, "seats": 20, "hold_s": 0, **fields}
    return f"/v1/booking/events/{(await organiser.call('POST', '/v1/booking/events', json=body))['id']}"


async def code_of(user, method, path, **body):
    return (await user.ask(method, path, json=body or None)).json().get("code")


async def page_of(user, path):
    cookie = {"Cookie": f"heliograph-session={user.access_token}~"}
    return await user.node.http.get(path, headers=cookie)


def change_privacy_and_delete(network, user):
    """Apply the commands whose work grows with an account. Too many changes in one apply raise an error."""
    for command in (
        UpdateProfile(user, private=True),
        UpdateProfile(user, private=False),
        DeleteAccount(user),
    ):
        network.run(user, command)
        network.settle()
    assert network.dead_letters() == 0 and not rows_with(network.rows, user)
