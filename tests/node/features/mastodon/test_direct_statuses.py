"""Messages as direct statuses. The access matrix shows who else can reach them."""

import pytest
from trio_websocket import open_websocket_url

from node.features.messages import list_commands
from tests.node.features.mastodon.test_statuses import STATUSES, checked, ids, post, upload
from tests.node.features.mastodon.test_streaming import STREAMING, next_event, subscribe


async def friends(node, *names):
    users = [await node.sign_up(name) for name in names]
    for user in users:
        for other in users:
            if other is not user:
                await user.follow(other)
    return users


async def write(user, text, answered=None):
    new = {"status": text, "visibility": "direct", "in_reply_to_id": answered and answered["id"]}
    return checked(await user.call("POST", STATUSES, json=new))


async def thread(user, status):
    """The ids of the whole context, after checking that each status replies to the one before."""
    path = f"{STATUSES}/{status['id']}"
    context = await user.call("GET", f"{path}/context")
    statuses = [*context["ancestors"], await user.call("GET", path), *context["descendants"]]
    status_ids = [checked(shown)["id"] for shown in statuses]
    assert [shown["in_reply_to_id"] for shown in statuses] == [None, *status_ids[:-1]]
    return status_ids


@pytest.mark.slow
async def test_a_conversation_is_one_thread_without_deleted_messages(node):
    ada, bob = await friends(node, "ada", "bob")
    first, second, third = sent = [await write(ada, f"@bob {number}") for number in range(3)]
    for user, status in ((ada, third), (bob, third), (bob, first)):
        assert await thread(user, status) == [shown["id"] for shown in sent]
    assert (await bob.ask("DELETE", f"{STATUSES}/{third['id']}")).status_code == 403
    assert (await ada.call("DELETE", f"{STATUSES}/{third['id']}"))["text"] == "@bob 2"
    (talk,) = await bob.call("GET", "/api/v1/conversations")
    assert talk["last_status"]["id"] == second["id"] and talk["unread"]
    assert not (await bob.call("POST", f"/api/v1/conversations/{talk['id']}/read"))["unread"]
    await bob.call("DELETE", f"/api/v1/conversations/{talk['id']}")
    photo = await ada.post_photo()
    shared = await ada.call("POST", f"/v1/users/{bob.id}/messages", json={"post_id": photo["id"]})
    assert await thread(bob, shared) == [shared["id"]]
    assert await thread(ada, shared) == [first["id"], second["id"], shared["id"]]
    assert (
        f'href="{node.url}/p/{photo["id"]}"'
        in (await bob.call("GET", f"{STATUSES}/{shared['id']}"))["content"]
    )


@pytest.mark.slow
async def test_a_reply_in_a_group_reaches_those_whom_it_names(node):
    ada, bob, cat, _ = await friends(node, "ada", "bob", "cat", "dan")
    first = await write(ada, "@bob @cat Hello")
    await ada.call("POST", "/v1/conversations", json={"user_ids": [bob.id, cat.id], "name": "Newer"})
    await node.settled()
    assert len(await bob.call("GET", "/api/v1/conversations")) == 1  # the other one has no status
    (mention,) = await bob.call("GET", "/api/v1/notifications", params={"types[]": "mention"})
    assert [named["acct"] for named in mention["status"]["mentions"]] == ["bob", "cat"]
    replies = [await write(bob, text, first) for text in ("@ada @cat Yes", "No names")]
    aside = await write(bob, "@ada Only for you", first)
    later = await write(cat, "@bob @ada Something else")
    assert await thread(cat, first) == [shown["id"] for shown in (first, *replies, later)]
    assert await thread(ada, aside) == [aside["id"]]
    photo = (await upload(bob))["id"]
    for refused in (
        {"status": "@ada @cat @dan"}, {"visibility": "public"}, {"visibility": "private"},
        {"media_ids": [photo], "sensitive": True}, {"scheduled_at": "2099-01-01T00:00:00Z"},
        {"quoted_status_id": first["id"]}, {"status": "@adda Only for you"},
    ):  # fmt: skip
        answer = await bob.ask(
            "POST", STATUSES, json={"status": "Hm", "in_reply_to_id": first["id"], **refused}
        )
        assert answer.status_code == 422, refused
    await cat.call("POST", f"/api/v1/accounts/{bob.id}/block")
    await node.settled()
    assert (await write(bob, "@ada She could read the group again", first))["url"] == aside["url"]


@pytest.mark.slow
async def test_members_like_save_mute_edit_and_report_a_message(node):
    ada, bob = await friends(node, "ada", "bob")
    status = await post(ada, status="@bob Helo", visibility="direct")
    path, photo = f"{STATUSES}/{status['id']}", status["media_attachments"][0]["id"]
    verbs = {"favourite": "favourited", "bookmark": "bookmarked", "mute": "muted"}
    for verb, flag in verbs.items():
        assert checked(await bob.call("POST", f"{path}/{verb}"))[flag]
        assert not (await ada.call("GET", path))[flag]
    assert [liker["id"] for liker in await ada.call("GET", f"{path}/favourited_by")] == [bob.id]
    for name in ("favourites", "bookmarks"):
        assert [await ids(user, f"/api/v1/{name}") for user in (ada, bob)] == [[], [status["id"]]]
        assert await ids(bob, f"/api/v1/{name}", max_id=status["id"]) == []

    change = {
        "status": "@bob Hello",
        "media_ids": [photo],
        "media_attributes": [{"id": photo, "description": ""}],
    }
    assert (await bob.ask("PUT", path, json=change)).status_code == 403
    for refused in ({"media_ids": []}, {"media_attributes": [{"id": photo, "description": "Red"}]}):
        assert (await ada.ask("PUT", path, json=change | refused)).status_code == 422
    edited = await ada.call("PUT", path, json=change)
    assert (await bob.call("GET", f"{path}/source"))["text"] == "@bob Hello" and edited["edited_at"]
    (talk,) = (await bob.call("GET", "/v1/conversations"))["conversations"]
    assert talk["muted"] and talk["last_message"]["edited_at"] == edited["edited_at"]
    assert "<span>edited</span><span>1 like</span>" in (await ada.ask("GET", status["url"])).text

    for verb, flag in verbs.items():
        assert not (await bob.call("POST", f"{path}/un{verb}"))[flag]
    for verb in ("reblog", "pin"):
        assert (await ada.ask("POST", f"{path}/{verb}")).status_code == 422
    await bob.call("POST", f"/api/v1/accounts/{ada.id}/block")
    await bob.call("POST", "/api/v1/reports", json={"account_id": ada.id, "status_ids": [status["id"]]})
    assert [report["kind"] for report in (await bob.call("GET", "/v1/reports"))["reports"]] == ["message"]


@pytest.mark.slow
async def test_the_direct_stream_has_new_and_deleted_messages(node):
    ada, bob = await friends(node, "ada", "bob")
    cleared = await write(ada, "@bob Hello")
    (talk,) = await bob.call("GET", "/api/v1/conversations")
    await bob.call("DELETE", f"/api/v1/conversations/{talk['id']}")
    await node.sign_up("cat")
    await node.sign_up("dan")
    earlier = await write(ada, "@cat @dan Shall we ask Bob?")
    group, _ = (await ada.call("GET", "/v1/conversations"))["conversations"]
    await ada.call("POST", f"/v1/conversations/{group['id']}/members", json={"user_ids": [bob.id]})
    await node.settled()
    url = f"{node.url.replace('http', 'ws')}{STREAMING}?access_token={bob.access_token}"
    async with open_websocket_url(url) as socket:
        await subscribe(socket, stream="direct")
        await ada.call("DELETE", f"{STATUSES}/{earlier['id']}")  # Bob joined later, and gets no event
        await ada.call("DELETE", f"{STATUSES}/{cleared['id']}")  # one of his apps may still have it
        assert (await next_event(socket))[1:] == ("delete", int(cleared["id"]))
        status = await write(ada, "@bob Oops")
        assert (await next_event(socket))[2]["last_status"]["id"] == status["id"]
        await ada.call("DELETE", f"{STATUSES}/{status['id']}")
        assert (await next_event(socket))[1:] == ("delete", int(status["id"]))


@pytest.mark.slow
@pytest.mark.parametrize("long_list_min", [2, 100])
async def test_conversations_are_paged_in_both_directions(node, monkeypatch, long_list_min):
    monkeypatch.setattr(list_commands, "LONG_LIST_MIN", long_list_min)
    ada, *others = await friends(node, "ada", "bob", "cem", "dan")
    first, second, third = [(await write(other, "@ada Hello"))["id"] for other in others]
    await node.settled()
    for query, expected in (
        ("limit=2", [third, second]), (f"max_id={second}", [first]), ("max_id=0", []),
        (f"since_id={first}&limit=1", [third]), (f"min_id={first}&limit=1", [second]),
    ):  # fmt: skip
        page = await ada.call("GET", f"/api/v1/conversations?{query}")
        assert [talk["last_status"]["id"] for talk in page] == expected
