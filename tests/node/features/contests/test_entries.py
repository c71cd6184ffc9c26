"""Entering, changing and withdrawing, through the API and the forms."""

import time

import pytest
import trio

from node.features.albums import upload_actions
from tests.node.cluster_fixture import distributed_cluster
from tests.node.features.contests.clubs import enter, in_days, new_contest, send_entry
from tests.node.features.contests.entrants import club, entries_of, uploads_of
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Elements, Visitor, csrf_of

VIDEO = b"\0\0\0\x18ftypmp42\0\0\0\0mp42isom" + bytes(100)


@pytest.mark.slow
async def test_an_entry_changes_until_the_closing_and_its_consent_at_any_time(node):
    host, ada, contest = await club(node)
    first = await enter(ada, contest, " Still\nwater ", public="true")
    second = await enter(ada, contest, "Rain", priority="1")
    assert first["title"] == "Still water" and first["details"]["public"] and not second["details"]["public"]
    assert [entry["title"] for entry in await entries_of(ada, contest)] == ["Rain", "Still water"]
    assert len(await entries_of(host, contest, all="true")) == 2 and not await entries_of(host, contest)
    assert (await ada.ask("GET", f"{contest}/entries?all=true")).status_code == 403
    path, before = f"{contest}/entries/{first['id']}", await ada.ask("GET", first["photo_url"])
    await ada.call("POST", f"{path}/uploads", files={"photo": ("new.png", picture(form="PNG"))})
    after = await ada.ask("GET", first["photo_url"], headers={"If-None-Match": before.headers["etag"]})
    assert after.status_code == 200 and after.content != before.content and len(await uploads_of(ada)) == 2
    assert (await ada.call("PATCH", path, json={"description": "A pond"}))["title"] == "Still water"
    for user, target in ((host, path), (ada, f"{contest}/entries/0")):
        assert (await user.ask("PATCH", target, json={"title": "Mine"})).status_code == 404
    await host.call("POST", f"{contest}/close")
    assert (await ada.ask("PATCH", path, json={"title": "Late"})).status_code == 409
    assert not (await ada.call("PATCH", path, json={"public": False}))["details"]["public"]
    await ada.call("DELETE", path)
    assert (await ada.ask("GET", path)).status_code == 404 and len(await uploads_of(ada)) == 1


@pytest.mark.slow
async def test_a_refusal_names_its_cause_and_leaves_no_upload(node):
    _, ada, contest = await club(node)
    words = {"words": [{"entry": "villain", "action": "reject"}]}
    (await node.admin.post("/v1/admin/forbidden-words", json=words)).raise_for_status()
    await enter(ada, contest, "Straße", picture())
    for title, photo, fields, cause in (
        ("STRASSE", None, {}, "already entered"),
        ("Again", picture(), {}, "already entered"),
        (" \u200b", None, {}, "title"),
        ("The villain", None, {}, "text_not_allowed"),
        ("Film", VIDEO, {}, "contests take only photos"),
        ("Cut", picture()[:300], {}, "invalid_media"),
        ("Odd", None, {"priority": "0"}, "priority"),
        ("Odd", None, {"class_name": "Masters"}, "class_name"),
    ):
        answer = await send_entry(ada, contest, title, photo, **fields)
        assert answer.is_client_error and cause in answer.text
    assert len(await uploads_of(ada)) == 1


@pytest.mark.slow
async def test_uploads_and_copies_count_against_the_quota(tmp_path):
    async with running(tmp_path, f"media.account_bytes_max={5 * len(picture()) // 2}") as node:
        _, ada, contest = await club(node)
        copy = {"title": "Copy", "post_id": (await ada.post_photo())["id"]}
        await enter(ada, contest, "Rain")
        assert "quota_reached" in (await ada.ask("POST", f"{contest}/entries", json=copy)).text
        assert "quota_reached" in (await send_entry(ada, contest, "Snow")).text


@pytest.mark.slow
async def test_a_retry_gets_the_entry_that_took_the_last_place(node):
    _, ada, contest = await club(node, entry_limit=1)
    request = {"files": {"photo": ("a.jpg", picture())}, "headers": {"Idempotency-Key": "one"}}
    first, again, other = [
        await ada.ask("POST", f"{contest}/uploads", data={"title": title}, **request) for title in "AAB"
    ]
    assert again.status_code == 201 and again.json() == first.json()
    assert "idempotency_key_reused" in other.text and len(await uploads_of(ada)) == 1
    assert "limit" in (await send_entry(ada, contest, "C")).text
    await ada.call("DELETE", f"{contest}/entries/{first.json()['id']}")
    await enter(ada, contest, "A", picture())
    assert len(await uploads_of(ada)) == len(await entries_of(ada, contest)) == 1


@pytest.mark.slow
async def test_the_forms_work_without_scripts(node):
    host, ada, contest = await club(node, classes=["Novice", "Open"])
    page = contest.removeprefix("/v1")
    await ada.post_photo(picture((1, 2, 3)))
    async with Visitor(node) as browser:
        await browser.sign_in("ada")
        csrf = csrf_of((await browser.get(f"{page}/enter")).text, f"{page}/enter")

        async def submit(path, file=b"", **fields):
            data = {"csrf": csrf, "title": "Rain", "class_name": "Open", **fields}
            return await browser.http.post(path, data=data, files={"photo": ("a" if file else "", file)})

        refused = await submit(f"{page}/enter", VIDEO)
        assert "only photos" in refused.text and 'value="Rain"' in refused.text
        assert (await submit(f"{page}/enter", picture(), csrf="old")).status_code == 403
        assert (await submit(f"{page}/enter", picture(), public="true")).headers["location"] == page
        [entry] = await entries_of(ada, contest)
        path, before = f"{page}/entries/{entry['id']}", await browser.get(entry["photo_url"])
        [photo] = (await ada.call("GET", f"/v1/users/{ada.id}/photos"))["photos"][0]["media"]
        inputs = Elements((await browser.get(f"{path}/edit?media={photo['id']}")).text).named("input")
        hidden = {field["name"]: field["value"] for field in inputs if field.get("name", "").endswith("_id")}
        assert (await submit(f"{path}/edit", **hidden)).status_code == 303
        assert (await browser.get(entry["photo_url"])).content != before.content
        assert not (await entries_of(ada, contest))[0]["details"]["public"]
        await host.call("POST", f"{contest}/close")
        assert 'name="title"' not in (await browser.get(f"{path}/edit")).text
        await browser.send(f"{path}/edit", f"{path}/consent", public="true")
        assert (await entries_of(ada, contest))[0]["details"]["public"]
        await browser.send(f"{path}/edit", f"{path}/withdraw")
        assert not await entries_of(ada, contest)


@pytest.mark.slow
async def test_the_limit_and_the_deadline_hold_under_races_at_three_nodes(tmp_path):
    async with distributed_cluster(tmp_path, "abc", replication_factor=1) as members:
        host, ada, contest = await club(members[0].node, entry_limit=2)
        sessions, accepted = [await member.node.sign_in("ada") for member in members], []

        async def race(session, title):
            answer = await send_entry(session, contest, title)
            assert answer.status_code in (201, 409), answer.text
            accepted.extend([answer.json()] if answer.is_success else [])

        async def race_until_closed(session, name, deadline_s):
            for attempt in range(1000):
                is_late, entry = time.time() > deadline_s, f"{contest}/entries/{accepted[0]['id']}"
                answer = await send_entry(session, entry, f"{name} {attempt}")
                assert answer.status_code in ((409,) if is_late else (200, 409)), answer.text
                if "deadline" in answer.text:
                    return

        async with trio.open_nursery() as nursery:
            for number in range(6):
                nursery.start_soon(race, sessions[number % 3], f"Photo {number}")
        assert len(accepted) == 2
        await host.call("PATCH", contest, json={"deadline": in_days(3 / 86400)})
        async with trio.open_nursery() as nursery:
            for name, session in zip("abc", sessions, strict=True):
                nursery.start_soon(race_until_closed, session, name, time.time() + 3)
        for session in sessions:
            await session.node.settled()
            for entry in accepted:
                assert (await session.ask("GET", entry["photo_url"])).status_code == 200
        assert len(await uploads_of(ada)) == len(await entries_of(ada, contest)) == 2


@pytest.mark.slow
async def test_a_replacement_that_may_still_fail_leaves_the_entry_as_it_is(node, monkeypatch):
    ada = await node.sign_up("ada")
    contest = await new_contest(ada)
    entry = await enter(ada, contest, "Swan")
    before = (await ada.ask("GET", entry["photo_url"])).content
    monkeypatch.setattr(upload_actions, "WAIT_S_MAX", 0)
    damaged = picture(size=(640, 480), form="PNG")[:300]
    assert (
        await ada.ask("POST", f"{contest}/entries/{entry['id']}/uploads", files={"photo": damaged})
    ).is_error
    await node.settled()
    assert (await ada.ask("GET", entry["photo_url"])).content == before


@pytest.mark.slow
async def test_only_another_photo_ends_a_disqualification(node):
    ada = await node.sign_up("ada")
    contest = await new_contest(ada)
    entry = f"{contest}/entries/{(await enter(ada, contest, 'Swan', picture()))['id']}"
    await ada.call("PUT", f"{entry}/decision", json={"status": "disqualified", "reason": "Too old"})
    for photo, status in ((picture(), "disqualified"), (picture((1, 2, 3)), "entered")):
        assert (await ada.call("POST", f"{entry}/uploads", files={"photo": photo}))["details"][
            "status"
        ] == status
