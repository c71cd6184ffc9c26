"""The list of a member's links for guests."""

import re

import pytest

from node.features.guests import views
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.guests.test_albums import link_to
from tests.node.features.guests.test_pages import shared
from tests.node.features.member_groups.groups import page_of


@pytest.mark.slow
async def test_links_name_their_albums_and_posts(node):
    ada = await node.sign_up("ada")
    album = await new_album(ada, audience="me")
    await shared(ada), await shared(ada, await ada.post_photo(caption="Our\nbridge " + "x" * 500))
    await link_to(ada, album)
    await ada.call("PATCH", album, json={"title": "<i>Sports day"})
    page = (await page_of(ada, "/settings/links")).text
    assert "&lt;i&gt;Sports day" in page and "Our bridge" in page and "x" * 500 not in page
    of_album, _, of_profile = (await ada.call("GET", "/v1/guest-links"))["links"]
    assert (of_album["title"], of_profile["title"]) == ("<i>Sports day", "")
    assert "&lt;i&gt;Sports day" in (await page_of(ada, f"/settings/links/{of_album['id']}")).text


@pytest.mark.slow
async def test_the_api_lists_all_links_and_the_page_leads_to_older_ones(node, monkeypatch):
    monkeypatch.setattr(views, "PAGE_LINKS", 2)
    ada = await node.sign_up("ada")
    link_ids = [(await ada.call("POST", "/v1/guest-links", json={}))["id"] for _ in range(5)][::-1]
    assert [link["id"] for link in (await ada.call("GET", "/v1/guest-links"))["links"]] == link_ids
    shown, paths = [], ["/settings/links"]
    while paths:
        html = (await page_of(ada, paths.pop())).text
        shown += re.findall(r"/settings/links/(\d+)/revoke", html)
        paths += re.findall(r'href="(/settings/links\?cursor=[^"]*)#made', html)
    assert shown == link_ids
