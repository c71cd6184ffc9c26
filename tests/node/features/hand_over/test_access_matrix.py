"""Retired, removed, deleted and new owners against the lists, pages and writes of their albums and events."""

import re
from types import SimpleNamespace

import pytest

from cluster.members import meta_rows
from node.social.feature_levels import Level
from tests.node.features.albums.test_uploads import ids, new_album, send
from tests.node.features.discovery.test_search import until
from tests.node.features.guests.test_albums import decide, link_to, offer, waiting
from tests.node.features.member_groups.groups import code_of, new_event, new_group
from tests.node.features.member_groups.test_access_matrix import sees
from tests.node.node_fixture import running

WAYS = ("offered", "retired", "suspended", "removed", "deleted")
ROLES = ("owner", "leader", "pupil", "fan")  # The fan follows the owner and the leader, outside the group.


async def make_class(node, way):
    """Return a group's album and event, with a photo of the owner, of a pupil and of a guest."""
    cast = {role: await node.sign_up(f"{way}_{role}") for role in ROLES}
    owner, leader, pupil, fan = cast.values()
    for followed in (owner, leader):
        await fan.follow(followed)
    group = await new_group(node, leader, owner, pupil, name=f"Class {way}")
    event = await new_event(owner, title=f"Emu{way}", text="Ring me", group_id=group.id)
    fields = {"text": "Ring me", "group_id": group.id, "event_id": event.rpartition("/")[2]}
    album = await new_album(owner, title=f"Kea{way}", **fields)
    link = await link_to(owner, album, may_add=True)
    await offer(node, link, 3, guest_name="Eve")
    await node.settled()
    (sent,) = await waiting(owner, album)
    await decide(owner, album, "accept", [sent])
    photos = [sent, await send(owner, album, 1), await send(pupil, album, 2, caption=f"Moa{way}")]
    await pupil.call("POST", f"/v1/posts/{sent['post_id']}/comments", json={"text": "Takahe"})
    await pupil.call("POST", f"{event}/reservations", json={"count": 1})
    await node.settled()
    return SimpleNamespace(
        way=way, cast=cast, group=group, album=album, event=event, link=link, photos=photos
    )


def reads_of(made):
    album, event, way, guests = made.album, made.event, made.way, made.photos[0]
    by_text = {
        f"Kea{way}": (
            album, album[3:], f"{album[3:]}/{guests['id']}", f"{album}/hand-over", "/v1/albums", "/albums",
            f"{made.group.path}/albums", f"/v1/search?kind=albums&q=kea{way}", "/v1/feed?cards=true",
        ),
        f"Moa{way}": (f"{album}/photos", f"/v1/posts/{made.photos[2]['post_id']}", f"/v1/search?q=moa{way}"),
        "Eve": (f"{album}/photos/{guests['id']}",),
        "Takahe": (f"/v1/posts/{guests['post_id']}/comments",),
        f"Emu{way}": (
            event, event.removeprefix("/v1/booking"), "/v1/booking/events", f"{made.group.path}/events",
            f"/v1/search?kind=events&q=emu{way}",
        ),
        "": (f"{album}/photos/{guests['id']}/download",) * (way != "deleted"),
    }  # fmt: skip
    return [(path, text) for text, paths in by_text.items() for path in paths]


async def check_readers(node, made, readers, *, skipped=()):
    for path, text in reads_of(made):
        for role, user in {**made.cast, "visitor": None}.items():
            if role in readers:
                await until(lambda path=path, text=text, user=user: sees(node, user, path, text))
            elif role not in skipped:
                assert not await sees(node, user, path, text), (path, role)


async def leave(node, made):
    owner, leader = made.cast["owner"], made.cast["leader"]
    account = f"/v1/admin/accounts/{owner.id}"
    if made.way == "offered":
        for path in (made.album, made.event):
            await owner.call("PUT", f"{path}/hand-over", json={"user_id": leader.id})
    elif made.way == "removed":
        await leader.call("DELETE", f"{made.group.path}/members/{owner.id}")
    elif made.way == "deleted":
        assert (await node.admin.post(f"{account}/delete")).is_success
    else:
        verb = "retire" if made.way == "retired" else "suspend"
        assert (await node.admin.post(f"{account}/{verb}")).is_success
    await node.settled()


async def check_way(node, made):
    (owner, leader, pupil, fan), way, album, event = made.cast.values(), made.way, made.album, made.event
    order, take = await ids(pupil, album), "hand-over/accept" if way == "offered" else "take-over"
    assert await code_of(leader, "POST", f"{album}/{take}") in ("forbidden", "not_found")
    await leave(node, made)
    if way in ("retired", "deleted", "removed"):
        await check_readers(node, made, {"leader", "pupil"}, skipped=["owner"] * (way == "removed"))
        order.append((await send(pupil, album, 4))["id"])
    assert (await node.http.get(made.link)).status_code == (200 if way == "offered" else 410)
    listed = (await leader.call("GET", f"{made.group.path}/without-owner"))["items"]
    assert [item["kind"] for item in listed] == ([] if way == "offered" else ["album", "event"])

    for path in (album, event):
        assert await code_of(fan, "POST", f"{path}/{take}") == "not_found"
        assert await code_of(pupil, "POST", f"{path}/{take}") in ("forbidden", "not_found")
        assert (await leader.call("POST", f"{path}/{take}"))["is_yours"]
    await node.settled()
    await check_readers(node, made, {"leader", "pupil", *["owner"] * (way == "offered")})
    if way in ("deleted", "suspended"):
        order.remove(made.photos[1]["id"])
    assert await ids(pupil, album) == order
    shown, booked = await pupil.call("GET", album), await pupil.call("GET", event)
    assert shown["owner"]["id"] == booked["organiser"]["id"] == leader.id
    assert shown["text"] == booked["text"] == ("" if way == "deleted" else "Ring me")
    assert (booked["album_id"], booked["free"]) == (shown["id"], 19)
    guests = (await pupil.call("GET", f"{album}/photos"))["photos"][0]
    assert (guests["user"]["id"], guests["guest"], guests["comment_count"]) == (leader.id, "Eve", 1)
    assert (await node.http.get(guests["files"][0]["webp"])).status_code == 200

    for path in (album, event):
        for user in (owner, pupil, fan):
            assert not (await user.ask("PATCH", path, json={"title": "Mine"})).is_success
        await leader.call("PATCH", path, json={"text": "Ours"})
    await pupil.call("POST", f"/v1/posts/{guests['post_id']}/like")
    await send(fan, album, 5, status=404)
    assert await code_of(fan, "POST", f"{event}/reservations", count=1) == "not_found"

    assert (await node.http.get(made.link)).status_code == 410
    (link,) = (await leader.call("GET", "/v1/guest-links"))["links"]
    assert await code_of(pupil, "POST", f"/v1/guest-links/{link['id']}/renew") == "not_found"
    assert (await leader.call("POST", f"/v1/guest-links/{link['id']}/renew"))["works"]
    for address in (made.link, re.search(r"/p/shared/[\w-]+", link["url"])[0]):
        assert f"Kea{way}" in (await node.http.get(address)).text
    await offer(node, made.link, 6)
    await node.settled()
    assert await decide(leader, album, "accept", await waiting(leader, album)) == 204


async def check_hand_over_matrix(node):
    for way in ("retired", "deleted"):
        await check_way(node, await make_class(node, way))


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
async def test_only_the_group_sees_what_gets_a_new_owner(node, way):
    await check_way(node, await make_class(node, way))


@pytest.mark.slow
@pytest.mark.parametrize("way", WAYS)
async def test_the_same_holds_for_what_the_previous_version_stored(tmp_path, monkeypatch, way):
    with monkeypatch.context() as older:
        older.setattr(meta_rows, "supported_level", lambda _: Level.VERSION_1_2)
        async with running(tmp_path / "node") as node:
            made = await make_class(node, way)
            owner, leader = made.cast["owner"], made.cast["leader"]
            assert await code_of(owner, "PUT", f"{made.album}/hand-over", user_id=leader.id) == "conflict"
    async with running(tmp_path / "node") as node:
        made.cast = {role: await node.sign_in(f"{way}_{role}") for role in ROLES}
        await check_way(node, made)
