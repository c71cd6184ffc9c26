"""The rules for publishing, as clients of the API meet them."""

from base64 import b64encode

import pytest

from tests.node.features.checks.test_site_checks import queue
from tests.node.node_fixture import picture, running

EVENTS, ME = "/v1/booking/events", "/v1/users/me"
WALK = {"title": "Walk", "starts_at": "2099-01-01T00:00:00Z"}
NEW_ACCOUNTS = "moderation.new_account_days=3"


async def forbid(node, entry, action="reject"):
    words = {"words": [{"entry": entry, "action": action}]}
    assert (await node.admin.post("/v1/admin/forbidden-words", json=words)).is_success


async def change_terms(node):
    terms = {"text": "Be kind.", "important": True}
    assert (await node.admin.post("/v1/admin/site/texts/terms", json=terms)).is_success


async def code(user, method, path, body=None, **options):
    response = await user.ask(method, path, json=body, **options)
    return None if response.is_success else response.json()["code"]


async def new_medium(node, user, alt=""):
    photo = picture()
    promise = {"content_type": "image/jpeg", "size": len(photo), "alt": alt}
    upload = await user.call("POST", "/v1/media/upload", json=promise)
    await node.http.put(upload["upload_url"], content=photo, headers={"Content-Type": "image/jpeg"})
    await node.settled()
    return upload["media_id"]


async def new_story(node, user):
    return (await user.call("POST", "/v1/stories", json={"media_id": await new_medium(node, user)}))["id"]


def upload(user, path, colour, name="photo.jpg", **fields):
    return user.ask("POST", path, files={"photo": (name, picture((colour, 0, 0)), "image/jpeg")}, data=fields)


@pytest.mark.slow
async def test_titles_names_and_descriptions_obey_words_and_terms(node):
    ann, bob = await node.sign_up("ann"), await node.sign_up("bob")
    await bob.follow(ann)
    stories = {"story_ids": [await new_story(node, ann)]}
    highlight = await ann.call("POST", "/v1/highlights", json={"title": "Old", **stories})
    group = await ann.call("POST", "/v1/conversations", json={"user_ids": [bob.id], "name": "Old"})
    await ann.call("POST", "/v1/topics", json={"name": "old"})

    async def statuses_of(text):
        tus = {"Tus-Resumable": "1.0.0", "Upload-Length": "9"}
        tus["Upload-Metadata"] = f"alt {b64encode(text.encode()).decode()}"
        requests = (
            ("POST", "/v1/highlights", {"title": text, **stories}),
            ("PUT", f"/v1/highlights/{highlight['id']}", {"title": text, **stories}),
            ("PATCH", ME, {"display_name": text}),
            ("PATCH", ME, {"bio": text}),
            ("PATCH", "/api/v1/accounts/update_credentials", {"note": f"{text}!"}),
            ("POST", "/v1/conversations", {"user_ids": [bob.id], "name": text}),
            ("PATCH", f"/v1/conversations/{group['id']}", {"name": text}),
            ("POST", "/v1/topics", {"name": text}),
            ("PATCH", "/v1/topics/old", {"description": text}),
            ("POST", "/v1/media/upload", {"content_type": "image/jpeg", "size": 9, "alt": text}),
            ("POST", EVENTS, WALK | {"plan": [{"label": text, "seats": ["1"]}]}),
            ("POST", EVENTS, WALK | {"plan": [{"label": "A", "seats": [text]}]}),
        )
        statuses = [(await ann.ask(method, path, json=body)).status_code for method, path, body in requests]
        return {*statuses, (await ann.ask("POST", "/v1/uploads", headers=tus)).status_code}

    await forbid(node, "awful")
    assert await statuses_of("lovely") <= {200, 201, 204}
    assert await statuses_of("awful") == {422}
    await change_terms(node)
    assert await statuses_of("splendid") == {403}


@pytest.mark.slow
async def test_unchanged_texts_keep_nobody_from_changing_settings_or_deleting(node):
    ann = await node.sign_up("ann")
    profile = {"display_name": "Awful Ann", "bio": "awful"}
    highlight = {"title": "Awful", "story_ids": [await new_story(node, ann)]}
    await ann.call("PATCH", ME, json=profile | {"bio": "awful "})  # the form trims it later
    await ann.call("POST", "/v1/topics", json={"name": "old", "description": "awful"})
    kept = await ann.call("POST", "/v1/highlights", json=highlight)
    event = await ann.call("POST", EVENTS, json=WALK | {"text": "awful", "seats": 5})
    await forbid(node, "awful")
    await ann.call("PUT", f"/v1/highlights/{kept['id']}", json=highlight)
    await ann.call("PATCH", f"{EVENTS}/{event['id']}", json={"seats": 6})
    assert await code(ann, "PATCH", ME, {"display_name": "awful"}) == "text_not_allowed"
    await change_terms(node)
    assert (await ann.call("PATCH", ME, json=profile | {"private": True}))["private"]
    assert (await ann.call("PATCH", ME, json={"bio": ""}))["bio"] == ""
    await ann.call("PATCH", "/v1/topics/old", json={"description": "awful"})
    assert await code(ann, "DELETE", f"{EVENTS}/{event['id']}?message=Sorry") == "texts_not_accepted"
    await ann.call("DELETE", f"{EVENTS}/{event['id']}")


@pytest.mark.slow
async def test_a_photo_counts_once_and_a_refused_one_is_not_stored(tmp_path):
    async with running(tmp_path, NEW_ACCOUNTS, "moderation.new_account_posts=3") as node:
        ann = await node.sign_up("ann")
        await forbid(node, "awful")
        album = await ann.call("POST", "/v1/albums", json={"title": "Walk"})
        paths = "/v1/photos", f"/v1/albums/{album['id']}/uploads"
        for colour, path in enumerate(paths):
            assert (await upload(ann, path, 200, caption="awful")).json()["code"] == "text_not_allowed"
            assert (await upload(ann, path, 50 * colour)).is_success
        for path in paths:
            assert (await upload(ann, path, 200)).json()["code"] == "new_account_limit"
        await node.settled()
        stored = {file.read_bytes() for file in (node.data / "blobs").rglob("*") if file.is_file()}
        assert picture((50, 0, 0)) in stored and picture((200, 0, 0)) not in stored


@pytest.mark.slow
async def test_a_first_message_counts_once_and_a_refused_one_opens_no_conversation(tmp_path):
    async with running(tmp_path, NEW_ACCOUNTS, "moderation.new_account_links=1") as node:
        ann, bob = await node.sign_up("ann"), await node.sign_up("bob")
        await bob.follow(ann)
        await forbid(node, "awful")
        await forbid(node, "doubtful", "hold")
        path, link = f"/v1/users/{bob.id}/messages", {"text": "doubtful https://a.example"}
        assert await code(ann, "POST", path, {"text": "awful"}) == "text_not_allowed"
        await node.settled()
        assert (await ann.call("GET", "/v1/conversations"))["conversations"] == []
        assert [await code(ann, "POST", path, link) for _ in range(2)] == [None, "new_account_limit"]


@pytest.mark.slow
async def test_names_that_only_look_forbidden_fail_no_photo_and_no_plan(node):
    ann = await node.sign_up("ann")
    await forbid(node, "ass")
    await ann.call("POST", EVENTS, json=WALK | {"plan": [{"label": "A", "seats": ["A54", "A55"]}]})
    album = f"/v1/albums/{(await ann.call('POST', '/v1/albums', json={'title': 'Walk'}))['id']}"
    for colour, name in ((0, "sony-a55.jpg"), (99, "sony-a99.jpg")):
        assert (await upload(ann, f"{album}/uploads", colour, name)).is_success
    photos = await ann.ask("GET", f"{album}/photos")
    assert len(photos.json()["photos"]) == 2 and "sony-a99" in photos.text and "sony-a55" not in photos.text


async def test_admins_can_give_out_a_forbidden_name(node):
    await forbid(node, "support")
    account = {"username": "support", "password": "correct horse battery"}
    assert (await node.http.post("/v1/users", json=account)).json()["code"] == "text_not_allowed"
    assert (await node.admin.post("/v1/admin/accounts", json=account)).is_success


@pytest.mark.slow
async def test_the_description_of_an_upload_holds_whatever_shows_it(node):
    ann = await node.sign_up("ann")
    earlier, other = await new_medium(node, ann, "doubtful"), await new_medium(node, ann)
    old = await ann.call("POST", "/v1/posts", json={"media_ids": [earlier]})
    await forbid(node, "doubtful", "hold")
    path, medium = f"/v1/posts/{old['id']}", await new_medium(node, ann, "doubtful")
    assert (await ann.call("PATCH", path, json={"media_ids": [other, earlier]}))["hidden"] is None
    assert (await ann.call("PATCH", path, json={"media_ids": [other, medium]}))["hidden"] == "review"
    assert (await ann.call("POST", "/v1/posts", json={"media_ids": [medium]}))["hidden"] == "review"
    story = await ann.call("POST", "/v1/stories", json={"media_id": await new_medium(node, ann, "doubtful")})
    [case] = await queue(node)
    assert story["id"] in {item["id"] for item in case["items"]}


async def test_only_the_added_links_of_an_event_count(tmp_path):
    async with running(tmp_path, NEW_ACCOUNTS, "moderation.new_account_links=1") as node:
        ann = await node.sign_up("ann")
        event = await ann.call("POST", EVENTS, json=WALK | {"text": "Mpa: https://a.example", "seats": 5})
        path = f"{EVENTS}/{event['id']}"
        await ann.call("PATCH", path, json={"text": "Map: https://a.example"})
        assert await code(ann, "PATCH", path, {"text": "Map: https://b.example"}) == "new_account_limit"


@pytest.mark.slow
async def test_a_page_explains_a_refused_text(node):
    ann = await node.sign_up("ann")
    words = {"words": [{"entry": "awful", "action": "reject", "message": "Be <kind>."}]}
    await node.admin.post("/v1/admin/forbidden-words", json=words)
    await forbid(node, "doubtful", "hold")
    post = await ann.post_photo()
    link = await ann.call("POST", "/v1/guest-links", json={"post_id": post["id"], "may_add": True})
    path = "/p/" + link["url"].partition("/p/")[2].partition("?")[0]
    for name, explanation in (("awful", "Be &lt;kind&gt;."), ("doubtful", "Change it and try again")):
        page = await node.http.post(f"{path}/photos", files={"name": (None, name)})
        assert page.status_code == 422 and explanation in page.text
