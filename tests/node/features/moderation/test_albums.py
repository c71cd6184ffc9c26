"""Reports of albums, and of the uploads and comments in them."""

import pytest

from cluster.members import meta_rows
from node.features.albums.commands import CONTRIBUTORS_MAX, AlbumChoices, CreateAlbum, SetContributor
from node.features.albums.reads import own_albums
from node.features.moderation import views
from node.features.moderation.decision_commands import Decide
from node.features.moderation.decision_messages import Decision, Item
from node.features.moderation.report_commands import MakeReport
from storage.ids import partition_of
from tests.node.features.albums.test_pages import upload
from tests.node.features.moderation.test_api import reported, with_role
from tests.node.node_fixture import running
from tests.node.web.visitors import Visitor

pytestmark = pytest.mark.slow


async def private_album(node):
    """Return a moderator, the owner, a contributor, and the album's id."""
    mod = await with_role(node, "mod", "moderator")
    eve, ada = await node.sign_up("eve"), await node.sign_up("ada")
    album = await eve.call("POST", "/v1/albums", json={"title": "Buy <b>", "text": "Now", "audience": "me"})
    await eve.call("PUT", f"/v1/albums/{album['id']}/contributors/{ada.id}")
    return mod, eve, ada, album["id"]


async def only_case(mod):
    await mod.node.settled()
    [case] = (await mod.call("GET", "/v1/admin/cases"))["cases"]
    path = f"/v1/admin/cases/{case['id']}"
    return path, (await mod.call("GET", path))["items"]


async def report_status(user, kind, subject):
    body = {"kind": kind, "id": subject, "category": "spam"}
    return (await user.ask("POST", "/v1/reports", json=body)).status_code


async def test_an_album_is_reported_removed_and_appealed(node, monkeypatch):
    monkeypatch.setattr(views, "ALBUM_PHOTOS_MAX", 2)
    mod, eve, ada, album_id = await private_album(node)
    album, form = f"/v1/albums/{album_id}", f"/albums/{album_id}/report"
    secret = await eve.post_photo(audience="me")
    await eve.call("POST", f"{album}/photos", json={"post_ids": [secret["id"]]})
    posts = [(await upload(eve, album, colour))["post_id"] for colour in (0, 200)]
    assert [await report_status(user, "album", album_id) for user in (mod, eve)] == [404, 404]
    await ada.call("POST", f"/v1/users/{eve.id}/block")
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        assert (await visitor.send(form, form, category="spam")).status_code == 200
    case, [item] = await only_case(mod)
    [photo] = item["album"]["photos"]
    assert (item["album"]["title"], photo["id"]) == ("Buy <b>", posts[0])
    assert (await node.http.get(photo["media"][0]["urls"]["large"]["jpeg"])).status_code == 200
    [rest] = (await mod.call("GET", f"{case}?photos_after={item['album']['next']}"))["items"]
    assert [post["id"] for post in rest["album"]["photos"]] == posts[1:]
    async with Visitor(node) as visitor:
        await visitor.sign_in("mod")
        page, removal = case.replace("/v1/admin/cases", "/admin/queue"), f"/admin/remove/post/{posts[0]}"
        assert "Buy &lt;b&gt;" in (await visitor.get(page)).text
        await visitor.send(removal, removal, reason="Not this")
        assert (await eve.ask("GET", f"/v1/posts/{posts[0]}")).status_code in (404, 410)
        wrong = await visitor.send(page, page, content="sensitive", reason="No ads", albums="on")
        assert "cannot be marked" in wrong.text
        await visitor.send(page, page, content="hide", account="warn", reason="No ads")
        await node.settled()
        assert (await eve.call("GET", album))["hidden"]
        assert (await ada.call("GET", "/v1/reports"))["reports"][0]["answer"] == "upheld"
        notice = (await eve.call("GET", "/v1/decisions"))["decisions"][0]
        assert (notice["actions"], notice["reason"]) == (["hide", "warn"], "No ads")
        await eve.call("POST", f"/v1/decisions/{notice['id']}/appeal", json={"text": "Art"})
        await node.settled()
        assert "Album: Buy &lt;b&gt;" in (await visitor.get(page)).text
    await mod.call("POST", f"{case}/decide", json={"actions": ["restore"], "reason": "Sorry"})
    await eve.call("GET", "/v1/notifications")
    assert (await eve.call("GET", "/v1/users/me"))["post_count"] == 1


async def test_a_case_outlasts_the_album_but_not_the_account(node):
    mod, eve, ada, album_id = await private_album(node)
    await reported(node, ada, "album", album_id)
    case, _ = await only_case(mod)
    decision = await mod.call("POST", f"{case}/decide", json={"actions": ["dismiss"]})
    await mod.call("POST", f"/v1/admin/decisions/{decision['id']}/undo")
    await eve.call("DELETE", f"/v1/albums/{album_id}")
    assert (await only_case(mod))[1][0]["album"] is None
    await node.admin.post(f"/v1/admin/accounts/{eve.id}/delete", json={"reason": "spam"})
    await node.settled()
    assert (await mod.call("GET", "/v1/admin/cases"))["cases"] == []


def test_one_decision_deletes_albums_with_many_contributors(network, ann, bob):
    users = [network.sign_up(f"user{number}", partition_of(ann)) for number in range(CONTRIBUTORS_MAX)]
    albums = [network.run(ann, CreateAlbum(ann, AlbumChoices(title="Buy"))) for _ in range(5)]
    for album in albums:
        network.run(bob, MakeReport(bob, "album", album, "spam", ""))
        for user in users:
            network.run(ann, SetContributor(ann, album, user, True))
    items = tuple(Item("album", album) for album in albums)
    network.run(ann, Decide(ann, Decision(("delete", "suspend"), items, "Spam", bob, 0, 0), True))
    network.settle()
    assert own_albums(network.rows, ann) == [] and network.dead_letters() == 0


async def test_the_owner_is_reported_below_level_11(tmp_path, monkeypatch):
    monkeypatch.setattr(meta_rows, "supported_level", lambda _: 10)
    async with running(tmp_path / "node") as node:
        mod, _, ada, album_id = await private_album(node)
        await reported(node, ada, "album", album_id, text="Ads")
        _, [item] = await only_case(mod)
        assert (item["kind"], item["reports"][0]["text"]) == ("user", f"/albums/{album_id} “Buy <b>” Ads")
        assert await report_status(ada, "album", album_id) == 409


async def test_only_viewers_of_the_album_report_its_uploads_and_comments(node):
    mod, eve, ada, album_id = await private_album(node)
    post = (await upload(eve, f"/v1/albums/{album_id}", 0))["post_id"]
    comment = await eve.call("POST", f"/v1/posts/{post}/comments", json={"text": "Buy"})
    await mod.follow(eve)
    for kind, subject in (("post", post), ("comment", comment["id"])):
        assert [await report_status(user, kind, subject) for user in (mod, eve, ada)] == [404, 404, 201]
    case, items = await only_case(mod)
    assert [(item["post"]["id"], item["comment"]) for item in items] == [(post, None), (post, "Buy")]
    body = {"actions": ["remove"], "reason": "No ads", "items": [comment["id"]]}
    decision = await mod.call("POST", f"{case}/decide", json=body)
    await node.settled()
    assert (await ada.call("GET", f"/v1/posts/{post}/comments"))["comments"] == []
    await mod.call("POST", f"/v1/admin/decisions/{decision['id']}/undo")
    await node.settled()
    assert len((await ada.call("GET", f"/v1/posts/{post}/comments"))["comments"]) == 1
    decision = await mod.call("POST", f"{case}/decide", json={"actions": ["hide"], "reason": "No ads"})
    assert (await ada.ask("GET", f"/v1/posts/{post}/comments")).status_code == 404
    await mod.call("POST", f"/v1/admin/decisions/{decision['id']}/undo")
    assert (await eve.call("GET", "/v1/users/me"))["post_count"] == 0
