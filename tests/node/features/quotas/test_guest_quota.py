"""Photos that guests add count against the quota of the post's author."""

import pytest

from tests.node.features.guests.test_pages import add, shared
from tests.node.node_fixture import large_picture, running
from tests.node.web.visitors import Visitor

SIZE = 10_000


@pytest.mark.slow
async def test_guests_cannot_exceed_the_quota_of_the_author(tmp_path):
    async with running(tmp_path / "node", f"media.account_bytes_max={SIZE * 5 // 2}") as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo(large_picture(SIZE))
        path = await shared(ada, post, may_add=True)
        async with Visitor(node) as guest:
            for seed in (8, 9):
                await add(guest, path, large_picture(SIZE, seed=seed))
        await node.settled()
        assert len((await ada.call("GET", f"/v1/posts/{post['id']}/guest-photos"))["photos"]) == 1
