"""Groups through the API, and their albums and events for clients that do not know them."""

import pytest

from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.guests.test_albums import link_to, offer
from tests.node.features.member_groups.groups import code_of, new_event, new_group, page_of
from tests.node.features.sign_up.test_list_choices import send as send_list
from tests.node.features.site.test_admin_api import admin_of


async def people(node, *names):
    return [await node.sign_up(name) for name in names]


async def names_in(user, path):
    return [
        entry["user"] and entry["user"]["username"] for entry in (await user.call("GET", path))["members"]
    ]


async def news(user):
    await user.node.settled()
    return (await user.ask("GET", "/v1/notifications")).text


async def test_a_request_is_accepted(node):
    ada, bob = await people(node, "ada", "bob")
    assert await code_of(ada, "POST", "/v1/groups", name="Birds") == "forbidden"
    assert await code_of(ada, "PUT", "/v1/admin/group-settings", makers="members") == "forbidden"
    await node.admin.put("/v1/admin/group-settings", json={"makers": "members"})
    group = await ada.call("POST", "/v1/groups", json={"name": " Birds ", "joining": "on_request"})
    path = f"/v1/groups/{group['id']}"
    assert (group["name"], group["role"]) == ("Birds", "leader")
    assert await code_of(bob, "POST", "/v1/groups", name="BIRDS") == "group_name_taken"
    assert (await bob.call("PUT", f"{path}/membership"))["role"] == "requested"
    assert "membership_requested" in await news(ada)
    assert await code_of(bob, "GET", f"{path}/requests") == "forbidden"
    assert await names_in(ada, f"{path}/requests") == ["bob"]
    await ada.call("POST", f"{path}/members", json={"user_ids": [bob.id]})
    assert "membership_granted" in await news(bob)
    assert [own["role"] for own in (await bob.call("GET", "/v1/groups?list=mine"))["groups"]] == ["member"]
    await bob.call("DELETE", f"{path}/membership")
    assert await names_in(bob, f"{path}/members") == ["ada"]


@pytest.mark.slow
async def test_lists_are_paged(node):
    ada, bob = await people(node, "ada", "bob")
    groups = [await new_group(node, ada, bob, name=name) for name in ("b", "A", "old", "older")]
    for group in groups[2:]:
        await ada.call("PATCH", group.path, json={"archived": True})
    for title in ("first", "second"):
        await new_album(ada, title=title, group_id=groups[0].id)
        await new_event(ada, title=title, group_id=groups[0].id)
    await node.settled()
    for path, name, field, expected in (
        ("/v1/groups?", "groups", "name", ["A", "b"]),
        ("/v1/groups?list=archived&", "groups", "name", ["older", "old"]),
        (f"{groups[0].path}/members?", "members", "user_id", [ada.id, bob.id]),
        (f"{groups[0].path}/albums?", "albums", "title", ["second", "first"]),
        (f"{groups[0].path}/events?", "events", "title", ["second", "first"]),
    ):
        first = await bob.call("GET", f"{path}limit=1")
        second = await bob.call("GET", f"{path}limit=1&cursor={first['next_cursor']}")
        assert [entry[field] for entry in first[name] + second[name]] == expected
        assert second["next_cursor"] is None


async def test_blocks_hide_members_but_leaders_can_remove_them(node):
    ada, bob, cat = await people(node, "ada", "bob", "cat")
    group = await new_group(node, ada, bob, cat)
    for user in (ada, cat):
        await bob.call("POST", f"/v1/users/{user.id}/block")
    assert await names_in(cat, f"{group.path}/members") == ["ada", "cat"]
    assert await names_in(ada, f"{group.path}/members") == ["ada", None, "cat"]
    await ada.call("DELETE", f"{group.path}/members/{bob.id}")
    assert await code_of(ada, "POST", f"{group.path}/members", user_ids=[bob.id]) == "not_found"


@pytest.mark.slow
async def test_admins_see_the_list_but_not_the_albums(node):
    root, ada = await admin_of(node), await node.sign_up("ada")
    group = await new_group(node, ada)
    album = await new_album(ada, group_id=group.id)
    assert await names_in(root, f"{group.path}/members") == ["ada"]
    assert await code_of(root, "GET", album) == "not_found"
    await root.call("DELETE", f"{group.path}/members/{ada.id}")
    assert "Removed a member from a group" in (await page_of(root, "/admin/log")).text


@pytest.mark.slow
async def test_leaders_see_imported_people_before_they_sign_in(node):
    ada, bob = await people(node, "ada", "bob")
    group = await new_group(node, ada, bob, name="7a")
    await send_list(node, "Name;Klasse\nMia Roth;7a\n", group_column="Klasse", create=True)
    assert await names_in(ada, f"{group.path}/members") == ["ada", "bob", "mia.roth"]
    assert await names_in(bob, f"{group.path}/members") == ["ada", "bob"]
    page = (await page_of(ada, f"/groups/{group.id}/members")).text
    assert "Mia Roth" in page and "/@mia.roth" not in page


@pytest.mark.slow
async def test_older_clients_keep_the_group(node):
    ada, bob = await people(node, "ada", "bob")
    group = await new_group(node, ada, bob)
    album, event = await new_album(ada, group_id=group.id), await new_event(ada, group_id=group.id)
    for path, narrowest in ((album, "me"), (event, "close_friends")):
        saved = await ada.call("PATCH", path, json={"title": "Trip", "audience": narrowest})
        assert (saved["audience"], saved["group_id"], saved["group_name"]) == (narrowest, group.id, "Wombats")
        assert await code_of(ada, "PATCH", path, audience="everyone") == "conflict"
        assert await code_of(ada, "PATCH", path, audience="everyone", group_id="0") == "invalid_field"
        assert (await bob.call("GET", path))["title"] == "Trip"
        await ada.call("PATCH", path, json={"audience": narrowest, "group_id": ""})
        assert await code_of(bob, "GET", path) == "not_found"
        await ada.call("PATCH", path, json={"group_id": group.id})
        assert (await bob.call("GET", path))["group_id"] == group.id
        await ada.call("DELETE", path)
    await node.settled()
    await ada.call("DELETE", group.path)


@pytest.mark.slow
async def test_photos_and_comments_stay_with_the_group_for_which_they_were_made(node):
    ada, bob, cat = await people(node, "ada", "bob", "cat")
    old, new = await new_group(node, ada, bob), await new_group(node, ada, bob, cat, name="Choir")
    album = await new_album(ada, group_id=old.id)
    photo = await send(bob, album, 1)
    comments = f"/v1/posts/{photo['post_id']}/comments"
    comment = await ada.call("POST", comments, json={"text": "numbat"})
    await ada.call("PATCH", album, json={"group_id": new.id})
    assert await ids(cat, album) == [] and "album_consent" in await news(bob)
    assert "“Wombats” see it there" in (await page_of(bob, f"/p/{photo['post_id']}/edit")).text
    await bob.call("PUT", f"{album}/consent", json={})
    await bob.call("POST", comments, json={"text": "numbat", "reply_to": comment["id"]})
    assert await ids(cat, album) == [photo["id"]]
    assert "numbat" not in (await cat.ask("GET", comments)).text


@pytest.mark.slow
async def test_a_leaver_keeps_a_ticket_but_gets_no_more_seats(node):
    ada, bob, cat = await people(node, "ada", "bob", "cat")
    group = await new_group(node, ada, bob, cat)
    event = await new_event(ada, group_id=group.id, seats=1)
    ticket = await bob.call("POST", f"{event}/reservations", json={"count": 1})
    await cat.ask("POST", f"{event}/reservations", json={"count": 1, "waiting_list": True})
    assert (await ada.call("GET", event))["waiting"] == 1
    for user in (bob, cat):
        await user.call("DELETE", f"{group.path}/membership")
    await node.settled()
    assert await code_of(cat, "GET", event) == "not_found"
    assert (await ada.call("PATCH", event, json={"seats": 5}))["free"] == 4
    assert (await bob.call("GET", f"{event}/me"))["reservations"] == [ticket]
    assert not (await bob.ask("POST", f"{event}/reservations", json={"count": 1})).is_success


@pytest.mark.slow
async def test_a_leaver_on_the_waiting_list_gets_no_news(node):
    ada, bob, cat = await people(node, "ada", "bob", "cat")
    group = await new_group(node, ada, bob, cat)
    event = await new_event(ada, group_id=group.id, seats=1)
    for user in (bob, cat):
        await user.ask("POST", f"{event}/reservations", json={"count": 1, "waiting_list": True})
        await user.call("DELETE", f"{group.path}/membership")
    await node.settled()
    await ada.call("PATCH", event, json={"title": "Numbat", "place": "Hall"})
    assert "Numbat" in await news(bob)
    await ada.call("DELETE", event)
    assert "event_cancelled" in await news(bob) and "Numbat" not in await news(cat)


@pytest.mark.slow
async def test_an_owner_who_left_neither_sees_nor_adds_photos(node):
    ada, bob = await people(node, "ada", "bob")
    group = await new_group(node, ada, bob)
    album = await new_album(bob, group_id=group.id)
    photo, link = await send(ada, album, 1), await link_to(bob, album, may_add=True)
    await ada.call("DELETE", f"{group.path}/members/{bob.id}")
    assert [entry["state"] for entry in (await bob.call("GET", f"{album}/photos"))["photos"]] == ["hidden"]
    assert await code_of(bob, "GET", f"/v1/posts/{photo['post_id']}/comments") == "not_found"
    assert "You have left the group" in (await page_of(bob, album.removeprefix("/v1"))).text
    await send(bob, album, 2, status=403)
    await offer(node, link, 3, status=410)


@pytest.mark.slow
async def test_guests_do_not_learn_of_the_group(node):
    ada = await node.sign_up("ada")
    group = await new_group(node, ada)
    album = await new_album(ada, group_id=group.id)
    photo = await send(ada, album, 1)
    link = await link_to(ada, album, may_add=True)
    for path in (link, f"{link}/add", f"{link}/photos/{photo['id']}"):
        answer = await node.http.get(path)
        assert answer.is_success and "Wombats" not in answer.text and group.id not in answer.text, path
