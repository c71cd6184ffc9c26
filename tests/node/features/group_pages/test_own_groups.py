"""The list of a member's own groups has pages."""

import re

import pytest

from node.features.group_pages import pages
from tests.node.features.member_groups.groups import new_group, page_of


@pytest.mark.slow
async def test_many_own_groups_go_on_on_the_next_page(node, monkeypatch):
    monkeypatch.setattr(pages, "PAGE_GROUPS", 2)
    ada = await node.sign_up("ada")
    for letter in "abc":
        await new_group(node, ada, name=f"Class {letter}")
    first = (await page_of(ada, "/groups")).text
    second = (await page_of(ada, re.findall(r'"(/groups\?cursor=[^"]+)"', first)[0])).text
    assert [re.findall(r"Class (\w)<", text) for text in (first, second)] == [["a", "b"], ["c"]]
