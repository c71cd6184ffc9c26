"""Explore, hashtags and their moderation without scripts."""

from tests.node.features.discovery.test_search import until
from tests.node.node_fixture import picture
from tests.node.web.visitors import Elements, Visitor


async def test_people_find_each_other_through_a_hashtag(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await node.admin.post(f"/v1/admin/accounts/{bob.id}/role", json={"role": "moderator"})
    for n in range(26):
        await ada.post_photo(picture((n, 1, 1)), caption=f"No. {n} #Dusk <i>", location="Kiel & Umgebung")
    async with Visitor(node) as visitor:
        await visitor.sign_in("bob")

        async def indexed():
            return "No. 25" in (await visitor.get("/explore?q=25")).text

        await until(indexed)
        start = (await visitor.get("/explore")).text
        assert ">#dusk " in start and 'aria-current="page" data-place="explore"' in start
        found = (await visitor.get("/explore?q=dusk")).text
        assert "&lt;i&gt;" in found and "/tags/dusk" in found
        assert "Kiel &amp; Umgebung" in (await visitor.get("/explore?q=kiel")).text
        assert "Nothing found" in (await visitor.get("/explore?q=%00%22%3Cb%3E*")).text

        page = (await visitor.get("/tags/DUSK")).text
        tiles = [a for a in Elements(page).named("a") if "tile" in a.get("class", "")]
        assert len(tiles) == 24 and "26 posts" in page
        older = next(a["href"] for a in Elements(page).named("a") if "older" in a.get("class", ""))
        assert "No. 0 " in (await visitor.get(older)).text
        assert (await visitor.send("/tags/dusk", "/tags/dusk/follow", do="follow")).status_code == 303
        assert "Unfollow" in (await visitor.get("/tags/dusk")).text
        post = tiles[0]["href"]
        assert '<a class="mention" href="/tags/dusk">#Dusk</a>' in (await visitor.get(post)).text

        await visitor.send("/admin/tags", "/admin/tags", tag="#dusk", rule="banned")
        await visitor.get("/tags/dusk", status=404)
        assert ">#dusk " not in (await visitor.get("/explore")).text
        await visitor.send("/admin/tags", "/admin/tags", tag="dusk", rule="")
        await visitor.get("/tags/dusk")
        await visitor.get("/tags/%20", status=404)
