"""The trash hides nothing from moderators and legal holds, and is no way around their decisions."""

import pytest
import trio

from node.features.trash.commands import ExpireTrash, Item, TrashItems
from node.social.post_states import REMOVED, is_trashed
from tests.node.features.albums.test_pages import upload
from tests.node.features.moderation.test_albums import only_case, private_album, report_status
from tests.node.features.moderation.test_api import reported
from tests.node.features.moderation.test_legal_api import HOLDS, unpacked
from tests.node.features.trash.test_api import act, in_trash, status
from tests.node.node_fixture import picture
from tests.node.social.test_hiding import hide, show
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_moderators_see_and_remove_what_was_trashed_after_a_report(node):
    mod, eve, ada, album_id = await private_album(node)
    post = (await eve.post_photo(caption="Buy"))["id"]
    sent = (await upload(eve, f"/v1/albums/{album_id}", 0))["post_id"]
    for kind, subject in (("post", post), ("album", album_id)):
        await reported(node, ada, kind, subject)
    assert not any(item["in_trash"] for item in (await only_case(mod))[1])
    await act(eve, post_ids=[post], album_ids=[album_id])
    case, items = await only_case(mod)
    of_album, of_post = sorted(items, key=lambda item: item["kind"])
    assert of_album["in_trash"] and [photo["id"] for photo in of_album["album"]["photos"]] == [sent]
    assert of_post["in_trash"] and of_post["post"]["caption"] == "Buy"
    assert await status(mod, of_post["post"]["media"][0]["urls"]["large"]["jpeg"]) == 200
    assert (await node.admin.get(f"/v1/admin/posts/{post}/trace")).json()["trashed_at"]
    async with Visitor(node) as visitor:
        await visitor.sign_in("mod")
        page = await visitor.get(case.replace("/v1/admin/cases", "/admin/queue"))
        assert page.text.count("in its owner’s trash") == 2

    decision = await mod.call("POST", f"{case}/decide", json={"actions": ["remove"], "reason": "No ads"})
    await node.settled()
    assert await in_trash(eve) == [] and await act(eve, "/empty", all=True) == []
    for action in ("", "/restore", "/empty"):
        assert await act(eve, action, post_ids=[post], album_ids=[album_id]) == ["not_found"] * 2
    await eve.call("POST", f"/v1/decisions/{decision['id']}/appeal", json={"text": "Art"})
    await node.settled()
    await mod.call("POST", f"{case}/decide", json={"actions": ["restore"], "reason": "Sorry"})
    await node.settled()
    assert await in_trash(eve) == [album_id, post] and await status(ada, f"/v1/posts/{post}") == 404
    assert await act(eve, "/restore", all=True) == ["restored"] * 2
    assert await status(ada, f"/v1/posts/{post}") == 200


@pytest.mark.slow
async def test_nothing_in_a_trash_can_be_reported(node):
    _, eve, ada, album_id = await private_album(node)
    posts = [(await eve.post_photo())["id"], (await upload(eve, f"/v1/albums/{album_id}", 0))["post_id"]]
    subjects = [("album", album_id), *(("post", post) for post in posts)]
    for post in posts:
        comment = await eve.call("POST", f"/v1/posts/{post}/comments", json={"text": "Buy"})
        subjects.append(("comment", comment["id"]))
    await act(eve, post_ids=posts, album_ids=[album_id])
    assert [await report_status(ada, *subject) for subject in subjects] == [404] * 5
    await act(eve, "/restore", all=True)
    assert [await report_status(ada, *subject) for subject in subjects] == [201] * 5


def test_a_removed_post_does_not_expire(network, ann):
    post = network.post(ann)
    network.run(ann, TrashItems(ann, (Item(post, is_album=False),)))
    hide(network, post, REMOVED)
    assert network.run(ann, ExpireTrash(0), int) == 0
    show(network, post)
    assert is_trashed(network.row(post)) and network.run(ann, ExpireTrash(0), int) == 1


@pytest.mark.slow
@pytest.mark.parametrize("ending", ["deleted", "emptied", "expired"])
async def test_a_hold_keeps_the_same_however_a_post_ends(node, tmp_path, ending):
    ada, ben, photo = await node.sign_up("ada"), await node.sign_up("ben"), picture((1, 2, 3))
    post = (await ada.post_photo(photo, caption="Look"))["id"]
    await ben.call("POST", f"/v1/posts/{post}/comments", json={"text": "Terrible!"})
    if ending != "deleted":
        await act(ada, post_ids=[post])
    hold = (await node.admin.post(HOLDS, json={"kind": "user", "id": ada.id, "reason": "17"})).json()["id"]

    async def evidence(name):
        await node.settled()
        read = await unpacked(node, hold, tmp_path / name)
        (entry,), (comment,) = read("posts"), read("comments")
        assert (entry["text"], comment["text"]) == ("Look", "Terrible!")
        assert (tmp_path / name / entry["files"][0]["file"]).read_bytes() == photo
        return entry["state"], comment["state"], "trashed_at" in entry

    assert await evidence("before") == ("present", "present", ending != "deleted")
    if ending == "deleted":
        await ada.call("DELETE", f"/v1/posts/{post}")
    elif ending == "emptied":
        await act(ada, "/empty", all=True)
    else:
        await node.admin.post("/v1/admin/site", json={"trash_days": 0})
        with trio.fail_after(60):
            while await in_trash(ada):
                await trio.sleep(0.05)
    assert await evidence("after") == ("deleted", "deleted", False)
