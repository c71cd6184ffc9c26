"""Members see what takes their space, and guests do not."""

import pytest

from node.social import space_sums
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.album_access.test_reactions import new_album
from tests.node.features.guests.test_albums import link_to, offer
from tests.node.features.guests.test_pages import add, shared
from tests.node.features.oauth.apps import token_of
from tests.node.node_fixture import large_picture, running
from tests.node.web.visitors import Visitor, csrf_of

pytestmark = pytest.mark.slow

SIZE = 10_000
PAGE, ROUTE = "/settings/storage", "/v1/users/me/storage"


async def uses(user):
    await user.node.settled()
    space = await user.call("GET", ROUTE)
    assert sum(space["bytes_by_use"].values()) == space["used_bytes"]
    return {use: round(size / SIZE) for use, size in space["bytes_by_use"].items() if size}


async def test_a_full_quota_is_explained_to_its_owner_alone(tmp_path, monkeypatch):
    photos = [large_picture(SIZE, seed=seed) for seed in range(6)]
    async with (
        running(tmp_path, f"media.account_bytes_max={SIZE * 13 // 2}") as node,
        Visitor(node) as browser,
    ):
        ada = await node.sign_up("ada")
        album, post = await new_album(ada), await ada.post_photo(photos[0])
        await ada.call("POST", f"{album}/uploads", files={"photo": photos[1]})
        await ada.ask("POST", "/v1/uploads", headers={"Tus-Resumable": "1.0.0", "Upload-Length": str(SIZE)})
        await add(browser, await shared(ada, post, may_add=True, review=True), photos[2])
        link = await link_to(ada, album, may_add=True)
        for photo in photos[3:5]:
            await offer(browser, link, photo)
        assert await uses(ada) == {"posts": 1, "album_uploads": 1, "waiting": 3, "unused": 1}
        files = {"photo": ("more.jpg", photos[5])}
        assert PAGE in (await ada.ask("POST", "/v1/photos", files=files)).json()["detail"]
        for path in ("upload", "uploads"):
            answer = await browser.http.post(f"{link}/{path}", data={"guest_name": "Gus"}, files=files)
            assert answer.status_code in (409, 422)
            assert not any(word in answer.text.lower() for word in ("storage", "delete", "quota"))
        await browser.get(PAGE, 303)
        await browser.sign_in("ada")
        html = (await browser.get(PAGE)).text
        assert "of 65.0 kB" in html and f"{album[3:]}/waiting" in html and f"/p/{post['id']}" in html
        form, target = (await browser.get(f"{album[3:]}/add")).text, f"{album[3:]}/upload"
        refused = await browser.http.post(target, data={"csrf": csrf_of(form, target)}, files=files)
        assert "<p data-space hidden>" in form and "<p data-space>" in refused.text
        for scope, status in (("write:media", 403), ("read:statuses", 200)):
            headers = {"Authorization": f"Bearer {await token_of(node, 'ada', scope)}"}
            assert (await node.http.get(ROUTE, headers=headers)).status_code == status
        in_one_step = await uses(ada)
        monkeypatch.setattr(space_sums, "SUM_MEDIA", 1)
        assert await uses(ada) == in_one_step


async def test_nodes_without_the_partition_show_the_space(tmp_path):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        ada, photo = await members[0].node.sign_up("ada"), large_picture(SIZE)
        await ada.call("POST", f"{await new_album(ada)}/uploads", files={"photo": photo})
        for member in members:
            space = await (await member.node.sign_in("ada")).call("GET", ROUTE)
            assert space["used_bytes"] == space["bytes_by_use"]["album_uploads"] == len(photo)
