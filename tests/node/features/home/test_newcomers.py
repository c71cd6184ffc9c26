"""A feed without posts suggests people, whatever else it has."""

import pytest

from node.features.album_cards import paging
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.contests.clubs import new_contest
from tests.node.features.member_groups.groups import new_event, new_group, page_of
from tests.node.node_fixture import picture

pytestmark = pytest.mark.slow

CARD, SUGGESTIONS = "day-card", 'class="empty-feed"'


async def add_card(node, owner, group, width):
    album = await new_album(owner, group_id=group.id)
    await owner.call("POST", f"{album}/uploads", files={"photo": picture(size=(width, 20))})
    await node.settled()


async def test_cards_and_teasers_leave_the_suggestions(node, monkeypatch):
    monkeypatch.setattr(paging, "CARDS_MAX", 1)
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await ada.post_photo()
    group = await new_group(node, ada, ben)
    await new_contest(ada), await new_event(ada, group_id=group.id)
    await add_card(node, ada, group, 20)
    page = (await page_of(ben, "/")).text
    assert "Water" in page and page.index(CARD) < page.index(SUGGESTIONS)
    await add_card(node, ada, group, 21)
    page = (await page_of(ben, "/")).text
    assert page.index(SUGGESTIONS) < page.index(CARD)  # further cards are loaded while the reader scrolls
    await ben.follow(ada)
    await node.settled()
    assert SUGGESTIONS not in (await page_of(ben, "/")).text


async def test_without_suggestions_a_newcomer_still_learns_how_to_find_people(node):
    ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
    await add_card(node, ada, await new_group(node, ada, ben), 20)
    page = (await page_of(ben, "/")).text
    assert CARD in page and "No posts yet" in page
    await ben.follow(ada)
    await node.settled()
    assert "No posts yet" not in (await page_of(ben, "/")).text
