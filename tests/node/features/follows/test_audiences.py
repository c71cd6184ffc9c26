"""Audiences of posts, close friends and muted people, through the API and on pages without scripts."""

import pytest

from tests.node.node_fixture import picture
from tests.node.web.visitors import Elements, Visitor


@pytest.mark.slow
async def test_an_audience_applies_to_posts_files_and_guests(node):
    ada, bob, eve = [await node.sign_up(name) for name in ("ada", "bob", "eve")]
    await bob.follow(ada)
    post = await ada.post_photo(picture(), caption="for whom?")
    path, public = f"/v1/posts/{post['id']}", post["media"][0]["urls"]["medium"]["jpeg"]
    guests = await ada.call("POST", "/v1/guest-links", json={"post_id": post["id"]})
    assert (await node.http.get(public)).status_code == 200

    async def seen_by(audience):
        changed = await ada.call("PATCH", path, json={"audience": audience})
        await node.settled()
        assert changed["audience"] == audience
        found = [
            name for name, one in (("bob", bob), ("eve", eve)) if (await one.ask("GET", path)).is_success
        ]
        feed = (await bob.call("GET", "/v1/feed"))["posts"]
        assert bool(feed) is ("bob" in found)
        assert len((await eve.call("GET", f"/v1/users/{ada.id}/photos"))["photos"]) == ("eve" in found)
        assert (await eve.call("GET", f"/v1/users/{ada.id}"))["post_count"] == ("eve" in found)
        guest = (await node.http.get(guests["url"])).status_code
        return found, guest == 200, (await node.http.get(public)).status_code == 200

    assert await seen_by("followers") == (["bob"], True, False)
    for_bob = (await bob.call("GET", path))["media"][0]["urls"]["medium"]["jpeg"]
    assert (await node.http.get(for_bob)).status_code == 200 and "signature" in for_bob
    assert (await bob.call("GET", path))["audience"] is None, "only the author knows the audience"
    assert await seen_by("close_friends") == ([], False, False)
    assert (await eve.ask("POST", f"/v1/users/{ada.id}/close-friend")).status_code == 409
    await ada.call("POST", f"/v1/users/{bob.id}/close-friend")
    assert await seen_by("close_friends") == (["bob"], False, False)
    assert await seen_by("me") == ([], False, False)
    assert await seen_by("everyone") == (["bob", "eve"], True, True)


async def test_moderators_see_the_latest_posts_of_a_reported_person_but_not_the_private_ones(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    names = ("everyone", "followers", "close_friends", "me")
    for number, audience in enumerate(names):
        await ada.post_photo(picture((number, 2, 3)), caption=audience, audience=audience)
    await bob.call("POST", "/v1/reports", json={"kind": "user", "id": ada.id, "category": "spam"})
    await node.settled()
    (case,) = (await node.admin.get("/v1/admin/cases")).json()["cases"]
    found = (await node.admin.get(f"/v1/admin/cases/{case['id']}")).json()
    assert [post["caption"] for post in found["latest"]] == ["followers", "everyone"]


async def test_new_posts_have_the_usual_audience(node):
    ada = await node.sign_up("ada")
    assert (await ada.call("GET", "/v1/users/me/preferences"))["audience"] == "everyone"
    await ada.call("PATCH", "/v1/users/me/preferences", json={"audience": "me"})
    assert (await ada.post_photo(picture()))["audience"] == "me"
    assert (await ada.post_photo(picture((1, 2, 3)), audience="followers"))["audience"] == "followers"
    assert (await ada.ask("PATCH", "/v1/users/me/preferences", json={"audience": "x"})).status_code == 422


@pytest.mark.slow
async def test_people_are_muted_and_chosen_without_scripts(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await bob.follow(ada)
    await ada.follow(bob)
    post = await ada.post_photo(picture())
    await bob.post_photo(picture((1, 2, 3)))
    await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "mine"})
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")

        async def send(page, do, **fields):
            form = {one["name"]: one["value"] for one in Elements(page).named("input") if one.get("value")}
            answer = await visitor.http.post(
                "/settings/close-friends", data={"csrf": form["csrf"], "do": do, **fields}
            )
            assert answer.status_code in (200, 303, 422), answer.text
            return answer

        page = (await visitor.get("/@bob")).text
        await send(page, "mute", user=bob.id, at="bob")
        page = (await visitor.get("/@bob")).text
        assert 'value="unmute"' in page and "photo-grid" in page, "the profile can still be opened"
        assert [one["user"]["id"] for one in (await ada.call("GET", "/v1/feed"))["posts"]] == [ada.id]
        assert not (await ada.call("GET", "/v1/notifications"))["notifications"]
        assert not (await ada.call("GET", "/v1/notifications?grouped=true"))["notifications"]
        comments = (await ada.call("GET", f"/v1/posts/{post['id']}/comments"))["comments"]
        assert [one["text"] for one in comments] == ["mine"], "authors see what they may have to delete"
        assert "@bob" in (await visitor.get("/settings/mutes")).text
        await send(page, "unmute", user=bob.id, at="/settings/mutes")
        assert len((await ada.call("GET", "/v1/feed"))["posts"]) == 2
        assert "None of your followers" in (await send(page, "add_friend", username="nobody")).text
        await send(page, "add_friend", username="@bob")
        assert "@bob" in (await visitor.get("/settings/close-friends")).text
        assert (await ada.call("GET", "/v1/close-friends"))["users"][0]["my_close_friend"]
        await send(page, "remove_friend", user=bob.id)
        assert "@bob" not in (await visitor.get("/settings/close-friends")).text
