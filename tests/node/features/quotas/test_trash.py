"""The trash counts against the quota, works on a full disk, and frees its files when it is emptied."""

import pytest

from node.features.trash.commands import DeleteTrashed, ExpireTrash, Item, Span, TrashItems
from tests.node.features.albums.test_uploads import new_album
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.guests.test_pages import shared
from tests.node.features.hand_over.test_api import hand_over
from tests.node.features.quotas.test_space import PAGE, SIZE, uses
from tests.node.features.trash.test_api import act, status
from tests.node.node_fixture import large_picture, picture, running
from tests.node.web.visitors import Visitor, csrf_of

pytestmark = pytest.mark.slow

QUOTA = f"media.account_bytes_max={SIZE * 3 // 2}"
PHOTO, MORE = (large_picture(SIZE, seed=seed) for seed in range(2))
FILES = {"photo": ("more.jpg", MORE)}
ADVICE = f"Your trash counts too: emptying it frees about {len(PHOTO)} bytes"


async def refusals(user):
    tus = {"Tus-Resumable": "1.0.0", "Upload-Length": str(SIZE)}
    return [
        (await user.ask("POST", "/v1/photos", files=FILES)).json()["detail"],
        (await user.ask("POST", "/v1/uploads", headers=tus)).json()["detail"],
        (await user.ask("POST", "/api/v2/media", files={"file": FILES["photo"]})).json()["error"],
    ]


async def test_a_refusal_names_the_trash_to_its_owner_alone(tmp_path):
    async with running(tmp_path, QUOTA) as node, Visitor(node) as browser:
        ada = await node.sign_up("ada")
        album, post, live = await new_album(ada), await ada.post_photo(PHOTO), await ada.post_photo()
        assert not any("trash" in detail for detail in await refusals(ada))
        await act(ada, post_ids=[post["id"]])
        assert await uses(ada) == {"posts": 0, "trash": 1}
        assert all(PAGE in detail and detail.endswith(ADVICE) for detail in await refusals(ada))

        link, of_post = await link_to(ada, album, may_add=True), await shared(ada, live, may_add=True)
        for path in (f"{link}/upload", f"{link}/uploads", f"{of_post}/photos"):
            answer = await browser.http.post(path, files=FILES, follow_redirects=True)
            assert answer.status_code in (200, 409, 422) and "emptying" not in answer.text, path

        await browser.sign_in("ada")
        assert 'href="/trash"' in (await browser.get(PAGE)).text
        form, target = (await browser.get(f"{album[3:]}/add")).text, f"{album[3:]}/upload"
        refused = await browser.http.post(target, data={"csrf": csrf_of(form, target)}, files=FILES)
        assert "emptying it frees about 1 MB" in refused.text and "<p data-space>" in refused.text
        await act(ada, "/empty", all=True)
        assert await uses(ada) == {"posts": 0}
        await ada.post_photo(MORE)


async def test_the_trash_of_a_custodian_counts_for_its_holder(tmp_path):
    async with running(tmp_path, QUOTA) as node:
        ada, heir = await node.sign_up("ada"), await node.sign_up("heir")
        album = await new_album(ada)
        await offer(node, await link_to(ada, album, may_add=True), PHOTO)
        (sent,) = await waiting(ada, album)
        await decide(ada, album, "accept", [sent])
        await hand_over(ada, heir, album)
        assert await act(heir, post_ids=[sent["post_id"]]) == ["trashed"]
        assert await uses(heir) == {"trash": 1}
        assert all(detail.endswith(ADVICE) for detail in await refusals(heir))
        await act(heir, "/restore", all=True)
        assert await uses(heir) == {"album_uploads": 1}


async def test_the_trash_works_on_a_full_disk(tmp_path):
    async with running(tmp_path) as node:
        ada = await node.sign_up("ada")
        post, album = await ada.post_photo(), await new_album(ada)
        await ada.call("POST", f"{album}/photos", json={"post_ids": [post["id"]]})
        await node.settled()
        used = (await node.admin.get("/v1/admin/status")).json()["used_bytes"]
    async with running(tmp_path, f"storage.quota_bytes={used // 2}") as node:
        ada, items = await node.sign_in("ada"), {"post_ids": [post["id"]], "album_ids": [album.split("/")[3]]}
        assert (await ada.ask("POST", "/v1/photos", files={"photo": picture()})).status_code == 507
        assert await act(ada, **items) == ["trashed"] * 2
        assert await act(ada, "/restore", **items) == ["restored"] * 2
        await node.settled()
        assert (await ada.call("GET", album))["photo_count"] == 1
        await act(ada, **items)
        assert await act(ada, "/empty", all=True) == ["deleted"] * 2
        assert await uses(ada) == {} and await status(ada, post["photo_url"]) == 404


@pytest.mark.parametrize("by_expiry", [False, True])
def test_emptying_frees_the_files(network, ann, by_expiry):
    post = network.post(ann)
    network.run(ann, TrashItems(ann, (Item(post, is_album=False),)))
    network.settle()
    network.collect_all()
    assert {"BlobKey", "MediaKey"} <= network.leftovers()
    network.run(ann, ExpireTrash(0) if by_expiry else DeleteTrashed(ann, Span(ann)))
    network.settle()
    network.collect_all()
    assert not {"BlobKey", "MediaKey"} & network.leftovers()
