"""A profile is read from any year on, and downloaded year by year."""

import html
import re

import pytest

from node.features.archives import bundle_responses, downloads
from tests.node.features.guests.test_pages import unpacked
from tests.node.features.member_groups.groups import code_of, page_of

pytestmark = pytest.mark.slow


async def dated_posts(user, *dates, **fields):
    posts = [(await user.post_photo())["id"] for _ in dates]
    for post, date in zip(posts, dates, strict=True):
        await user.call("PATCH", f"/v1/posts/{post}", json={"date": date, **fields})
    return posts


async def test_a_profile_begins_at_the_end_of_a_year(node):
    ada = await node.sign_up("ada")
    _, *earlier = await dated_posts(ada, "2020", "2019-12-31T23:59", "1954")
    await ada.call("PUT", f"/v1/posts/{earlier[0]}/pin")
    grid = await ada.call("GET", f"/v1/users/{ada.id}/photos?year=2019")
    assert [post["id"] for post in grid["photos"]] == earlier
    assert re.findall(r'data-post="(\d+)"', (await page_of(ada, "/@ada?year=2019")).text) == earlier
    assert "Nothing from 1900 or earlier" in (await page_of(ada, "/@ada?year=1900")).text
    for year in ("", "0", "-1", "x", "99999", "9999"):
        assert (await page_of(ada, f"/@ada?year={year}")).text.count("data-post=") == 3


async def test_a_large_profile_has_files_for_each_year(node, monkeypatch):
    for module in (downloads, bundle_responses):
        monkeypatch.setattr(module, "POSTS_MAX", 2)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await ada.call("PATCH", "/v1/users/me/preferences", json={"downloads": "profile"})
    await dated_posts(ada, "2020", "2001", audience="me")
    posts, path = await dated_posts(ada, "2020", "2019-12-31"), f"/v1/users/{ada.id}/download"
    assert len(unpacked(await bob.ask("GET", path))) == 2  # hidden posts do not count
    posts += await dated_posts(ada, "2019", "2019-06")
    for query in ("", "?year=2019"):
        assert await code_of(bob, "GET", path + query) == "conflict"
    for query in ("?year=2001", "?year=2019&part=3"):
        assert await code_of(bob, "GET", path + query) == "not_found"
    link = await ada.call("POST", "/v1/guest-links", json={"may_download": True})
    for page in ("/@ada/download", f"{link['url']}/download"):
        files = re.findall(r'href="([^"]*year=[^"]*)"', html.unescape((await page_of(bob, page)).text))
        names = [name for file in files for name in unpacked(await bob.ask("GET", file))]
        assert len(files) == 3 and sorted(names) == [f"ada-{post}-1.jpg" for post in posts]
    await ada.call("PATCH", "/v1/users/me", json={"private": True})
    assert (await page_of(bob, "/@ada/download")).status_code == 403
