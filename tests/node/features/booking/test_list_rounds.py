"""Lists of events and long lists of conversations need few rounds on a node that holds only partition 0."""

import pytest

from node.features.messages import list_commands
from tests import almost_nothing, late
from tests.node.features.booking.test_ends import EVENTS, WALK
from tests.node.features.contests.clubs import in_days
from tests.node.node_fixture import running
from tests.node.test_rounds import Club

PAGES = ("/", "/messages", "/events", "/events?list=past", "/groups/{section}", "/groups/{section}/events")


@pytest.mark.slow
async def test_lists_need_at_most_five_rounds(tmp_path, monkeypatch, started_nodes):
    late.switch(False)
    if not almost_nothing.IS_ON:
        almost_nothing.install(monkeypatch.setattr)
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", 2)
    async with running(tmp_path / "node") as node:
        node.http.headers[almost_nothing.ALL_ROWS] = "1"
        club = Club(node, started_nodes[0])
        await club.found()
        ada, group = club.ada, club.names["section"]
        for number in range(40):
            user = await node.sign_up(f"member{number}")
            await user.call("PUT", f"/v1/groups/{group}/membership")
            await ada.follow(user)
            await user.call("POST", f"/v1/users/{ada.id}/messages", json={"text": "Hello"})
            for audience in ({"group_id": group}, {"audience": "close_friends"}):
                for days in (-3, 3):
                    times = {"starts_at": in_days(days), "closes_at": WALK["starts_at"]}
                    await user.call("POST", EVENTS, json=WALK | times | audience)
        await node.settled()
        rounds = {}
        for page in PAGES:
            text, rounds[page] = await club.visit(page)
            assert (text, 0) == await club.visit(page, has_all_rows=True), page
        assert max(rounds.values()) <= 5, str(rounds)
