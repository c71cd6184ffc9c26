"""The form for a new contest."""

import pytest

from tests.node.features.contests.clubs import in_days, new_contest
from tests.node.features.member_groups.groups import new_group
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow

NEW = "/contests/new"


async def new_season(organiser, title, **fields):
    return (await organiser.call("POST", "/v1/contests/seasons", json={"title": title, **fields}))["id"]


def options(page):
    """Return whether each option is selected, by its value."""
    return {option["value"]: "selected" in option for option in Elements(page.text).named("option")}


async def test_a_new_contest_can_join_a_season_of_its_organiser(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    group = await new_group(node, ada, ben)
    own = await new_season(ada, "<i>Winter", group_id=group.id, classes=["Open"])
    other = await new_season(ben, "Summer", classes=["Open"])
    await ben.call("PUT", f"/v1/contests/seasons/{other}/members/{ada.id}", json={"class_name": "Open"})
    await new_contest(ada)
    await node.settled()
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        page = await browser.get(NEW)
        assert options(page).keys() == {"", own, f"group:{group.id}"}
        assert "&lt;i&gt;Winter · Wombats" in page.text
        assert options(await browser.get(f"{NEW}?season={own}"))[own]

        fields = {"theme": "Ice", "season_id": own, "classes": "Typed before", "audience": ""}
        refusal = await browser.send(NEW, NEW, **fields, deadline=in_days(-1)[:16])
        assert refusal.status_code == 422 and options(refusal)[own] and "Typed before" in refusal.text
        path = (await browser.send(NEW, NEW, **fields, deadline=in_days(2)[:16])).headers["location"]
        contest = await ada.call("GET", f"/v1{path}")
        assert (contest["season_id"], contest["group_id"], contest["classes"]) == (own, group.id, ["Open"])
        assert own not in options(await browser.get(f"{path}/edit"))
