"""The contests on the pages of a group."""

import re

import pytest

from node.features.group_pages import pages
from tests.node.features.contests.clubs import in_days, new_contest
from tests.node.features.contests.test_organiser_pages import new_season
from tests.node.features.member_groups.groups import new_group, page_of

pytestmark = pytest.mark.slow


async def themes(user, path):
    return re.findall(r">(\w+) theme<", (await page_of(user, path)).text)


async def test_only_members_see_the_contests_and_seasons_of_a_group(node):
    ada, ben, cyd = [await node.sign_up(name) for name in ("ada", "ben", "cyd")]
    group = await new_group(node, ada, ben, joining="open")
    season = await new_season(ada, "Winter league", group_id=group.id)
    await new_contest(ada, theme="Ice theme", season_id=season)
    await new_contest(ada, theme="Public theme")
    await node.settled()
    for path in (f"/groups/{group.id}", f"/groups/{group.id}/contests"):
        assert await themes(ben, path) == ["Ice"] and "Winter league" in (await page_of(ben, path)).text
        assert await themes(cyd, path) == [] and "Winter league" not in (await page_of(cyd, path)).text
    [form] = re.findall(r'"(/contests/new[^"]*)"', (await page_of(ben, f"/groups/{group.id}")).text)
    assert f'"group:{group.id}" selected' in (await page_of(ben, form)).text


async def test_neither_hidden_nor_finished_contests_take_the_place_of_running_ones(node, monkeypatch):
    monkeypatch.setattr(pages, "FIRST_SHARED", 2)
    monkeypatch.setattr(pages, "PAGE_LIMIT", 2)
    ada, ben, cyd = [await node.sign_up(name) for name in ("ada", "ben", "cyd")]
    group = await new_group(node, ada, ben, cyd)
    await new_contest(ada, theme="Running theme", group_id=group.id)
    for name in ("First", "Second"):
        contest = await new_contest(ada, theme=f"{name} theme", group_id=group.id)
        await ada.call("POST", f"{contest}/close"), await ada.call("POST", f"{contest}/publish")
    for _ in range(2):
        await new_contest(cyd, theme="Hidden theme", group_id=group.id, deadline=in_days(1))
    await cyd.call("POST", f"/v1/users/{ben.id}/block")
    await node.settled()
    assert await themes(ben, f"/groups/{group.id}") == ["Running", "Second"]
    path = f"/groups/{group.id}/contests"
    assert await themes(ben, path) == ["Second", "First"]
    [following] = re.findall(rf'"({path}\?cursor=[^"]+)"', (await page_of(ben, path)).text)
    assert await themes(ben, following) == ["Running"]
