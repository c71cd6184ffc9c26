"""Lists of contests are complete, and can begin at a year."""

import pytest

from node.features.blocks.commands import BlockUser
from node.features.contests import export
from node.features.contests.reads import contests_page, current_contests, own_seasons
from node.features.contests.rows import SeasonTerms
from node.features.contests.season_commands import ORGANISED_MAX, CreateSeason
from node.social.people import rfc3339
from storage.ids import time_of
from tests.node.features.contests.clubs import new_contest
from tests.node.features.contests.machine import Show
from tests.node.features.member_groups.groups import change_privacy_and_delete, new_group, page_of
from tests.node.features.member_groups.test_commands import make
from tests.node.social.social_fixture import refused


def test_contests_of_other_groups_and_of_hidden_people_take_no_place(network, ann, bob, cat):
    audience, own = f"group:{make(network, ann)}", []
    network.run(cat, BlockUser(cat, bob))
    for _ in range(2):
        for _ in range(150):
            Show(network, ann, audience=audience)
        for _ in range(13):
            Show(network, cat)
        own.append(Show(network, ann).id)
    network.settle()
    assert [int(teaser.id) for teaser in current_contests(network.rows, bob, network.now)] == own
    [newer], after = contests_page(network.rows, bob, None, 1)
    [older], after = contests_page(network.rows, bob, after, 1)
    assert ([older.id, newer.id], after) == (own, None)


@pytest.mark.slow
def test_an_account_with_the_most_seasons_can_be_archived_and_deleted(network, ann):
    season = network.run(ann, CreateSeason(ann, SeasonTerms("League"), "", ()))
    for _ in range(ORGANISED_MAX - 1):
        Show(network, ann)
    refused("conflict", Show, network, ann)
    assert list(own_seasons(network.rows, ann)) == [season]
    assert len(list(export.seasons(network.rows, ann))) == ORGANISED_MAX
    change_privacy_and_delete(network, ann)


@pytest.mark.slow
async def test_lists_begin_at_the_end_of_a_year(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    contest = await new_contest(ada, theme="Icicles", group_id=group.id)
    await node.settled()
    made = int(rfc3339(time_of(int(contest.rpartition("/")[2])))[:4])
    for year in (1, made - 1, made, 9999):
        assert len((await ada.call("GET", f"/v1/contests?year={year}"))["contests"]) == (year >= made)
        for path in ("/contests", f"/groups/{group.id}/contests"):
            text = (await page_of(ada, f"{path}?year={year}")).text
            assert ("Icicles" in text) == (year >= made) and f'value="{year}"' in text
