"""Reports, the queue of the moderators, decisions and appeals through the API of a real node."""

import pytest

from tests.node.node_fixture import PASSWORD, SMALL, picture, running

FLOODS = [*SMALL, "moderation.flood_accounts=3"]


async def with_role(node, name, role):
    user = await node.sign_up(name)
    await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": role})
    return user


def code(answer):
    return answer.status_code, answer.json().get("code")


def names(queue):
    return [case["account"]["username"] for case in queue["cases"]]


async def reported(node, reporter, kind, subject, category="spam", **more):
    body = {"kind": kind, "id": subject, "category": category, **more}
    made = await reporter.call("POST", "/v1/reports", json=body)
    await node.settled()
    return made


@pytest.mark.slow
async def test_a_moderator_clears_the_queue_and_the_person_appeals(tmp_path):
    async with running(tmp_path / "node") as node:
        mod = await with_role(node, "mod", "moderator")
        eve, ada = await node.sign_up("eve"), await node.sign_up("ada")
        posts = [await eve.post_photo(picture((n, 0, 0)), caption=f"Buy {n}") for n in range(3)]
        await eve.call("PATCH", "/v1/users/me", json={"private": True})
        await ada.follow(eve)
        await eve.call("POST", f"/v1/follow-requests/{ada.id}/accept")
        for post in posts:
            made = await reported(node, ada, "post", post["id"], text="Again!")
            assert made["answer"] == ""
        note = await ada.call("POST", f"/v1/posts/{posts[0]['id']}/comments", json={"text": "No ads."})
        await reported(node, eve, "comment", note["id"], "harassment")

        queue = await mod.call("GET", "/v1/admin/cases")
        assert queue["open"] == 2 and [case["account"]["username"] for case in queue["cases"]] == [
            "ada",
            "eve",
        ]
        case = queue["cases"][1]
        assert (case["items"], case["reporters"], case["categories"]) == (3, 1, ["spam"])
        first = await mod.call("GET", "/v1/admin/cases?limit=1")
        rest = await mod.call("GET", f"/v1/admin/cases?limit=1&after={first['next']}")
        assert rest["cases"] == [case] and rest["next"] is None

        place = f"/v1/admin/cases/{case['id']}"
        seen = await mod.call("GET", place)
        assert [item["post"]["caption"] for item in seen["items"]] == ["Buy 0", "Buy 1", "Buy 2"]
        [report] = seen["items"][0]["reports"]
        assert (report["by"], report["source"], report["text"]) == ("ada", "report", "Again!")
        urls = seen["items"][0]["post"]["media"][0]["urls"]
        assert urls["original"] is None and "signature=" in urls["small"]["jpeg"]
        assert (await node.http.get(urls["small"]["jpeg"])).status_code == 200
        assert (await mod.ask("GET", f"/v1/posts/{posts[0]['id']}")).status_code == 404

        ids = [item["id"] for item in seen["items"]]
        body = {"actions": ["remove"], "reason": "No ads.", "items": ids[:2]}
        decided = await mod.call("POST", f"{place}/decide", json=body)
        assert (decided["username"], decided["by"], decided["items"]) == ("eve", "mod", 2)
        gone = await eve.ask("GET", f"/v1/posts/{ids[0]}")
        assert code(gone) == (410, "removed") and "No ads." in gone.json()["detail"]
        assert (await ada.ask("GET", f"/v1/posts/{ids[0]}")).status_code == 404
        body = {"actions": ["suspend"], "reason": "Only ads."}
        await mod.call("POST", f"{place}/decide", json=body)
        assert (await mod.call("GET", "/v1/admin/cases"))["open"] == 1

        wrong = await node.http.post("/v1/sessions", json={"username": "eve", "password": "wrong one"})
        assert code(wrong) == (401, "wrong_credentials")
        answer = await node.http.post("/v1/sessions", json={"username": "eve", "password": PASSWORD})
        assert code(answer) == (403, "suspended")
        link = answer.json()["detail"].split()[1]
        notices = (await node.http.get(link)).json()["decisions"]
        assert [notice["reason"] for notice in notices] == ["Only ads.", "No ads."]
        assert notices[1]["items"][0]["text"] == "Buy 0" and notices[0]["appeal_until"]
        assert (await node.http.get(notices[1]["items"][0]["thumbnail_url"])).status_code == 200
        place = link.replace("/v1/decisions?", f"/v1/decisions/{notices[0]['id']}/appeal?")
        assert (await node.http.post(place, json={"text": "Sorry!"})).json()["appeal"] == "Sorry!"
        assert code(await node.http.post(place, json={"text": "Sorry!"})) == (409, "conflict")
        again = {"kind": "user", "id": eve.id, "category": "spam"}
        for _ in range(2):
            answer = await mod.ask("POST", "/v1/reports", json=again, headers={"Idempotency-Key": "k"})
            assert code(answer) == (404, "not_found")  # a suspended account cannot be seen
        assert code(await node.http.get(link + "x")) == (401, "unauthenticated")
        assert code(await node.http.get("/v1/decisions")) == (401, "unauthenticated")

        [case] = [
            one
            for one in (await mod.call("GET", "/v1/admin/cases"))["cases"]
            if "appeal" in one["categories"]
        ]
        seen = await mod.call("GET", f"/v1/admin/cases/{case['id']}")
        assert seen["items"][0]["appeal"]["appeal"] == "Sorry!"
        body = {"actions": ["restore"], "reason": "Last chance."}
        await mod.call("POST", f"/v1/admin/cases/{case['id']}/decide", json=body)
        eve = await node.sign_in("eve")
        own = (await eve.call("GET", "/v1/decisions"))["decisions"]
        assert [(one["reason"], one["answer"]) for one in own][:2] == [
            ("Last chance.", ""),
            ("Only ads.", "granted"),
        ]
        answers = {one["id"]: one["answer"] for one in (await ada.call("GET", "/v1/reports"))["reports"]}
        assert answers == dict.fromkeys(ids, "upheld")
        log = await node.admin.get("/v1/admin/log?stream=admin")
        assert ("show_case", "mod", "eve") in [
            (one["event"], one["actor"], one["subject"]) for one in log.json()["entries"]
        ]


@pytest.mark.slow
async def test_moderators_have_fewer_rights_than_admins(tmp_path):
    async with running(tmp_path / "node") as node:
        mod, other = await with_role(node, "mod", "moderator"), await with_role(node, "other", "moderator")
        admin, ada = await with_role(node, "root", "admin"), await node.sign_up("ada")
        for user in (mod, other, admin):
            await reported(node, ada, "user", user.id)
        for method, path in (
            ("GET", "/v1/admin/site"), ("GET", "/v1/admin/accounts"), ("GET", "/v1/admin/log"),
            ("POST", f"/v1/admin/accounts/{ada.id}/role"), ("POST", f"/v1/admin/accounts/{ada.id}/suspend"),
        ):  # fmt: skip
            assert code(await mod.ask(method, path, json={})) == (403, "forbidden")
        for path in ("/v1/admin/cases", "/v1/admin/decisions"):
            assert code(await ada.ask("GET", path)) == (403, "forbidden")
        found = {
            case["account"]["username"]: case for case in (await mod.call("GET", "/v1/admin/cases"))["cases"]
        }
        assert found.keys() == {"other", "root"} and not any(case["may_decide"] for case in found.values())
        found["mod"] = next(
            case
            for case in (await admin.call("GET", "/v1/admin/cases"))["cases"]
            if case["account"]["id"] == mod.id
        )
        assert code(await mod.ask("GET", f"/v1/admin/cases/{found['mod']['id']}")) == (404, "not_found")
        assert (await mod.call("GET", "/v1/admin/cases"))["open"] == 2
        warning = {"actions": ["warn"], "reason": "Hm."}
        for case in found.values():
            answer = await mod.ask("POST", f"/v1/admin/cases/{case['id']}/decide", json=warning)
            assert code(answer) == (403, "forbidden")
        own = f"/v1/admin/cases/{found['root']['id']}/decide"
        assert code(await admin.ask("POST", own, json=warning)) == (403, "forbidden")
        assert (
            await admin.ask("POST", own.replace(found["root"]["id"], found["mod"]["id"]), json=warning)
        ).is_success
        assert (await node.admin.post(own, json=warning)).is_success
        await node.settled()
        logged = (await mod.call("GET", "/v1/admin/decisions"))["decisions"]
        assert [one["username"] for one in logged] == ["root"]


@pytest.mark.slow
async def test_moderators_neither_read_nor_undo_what_is_about_themselves(tmp_path):
    async with running(tmp_path / "node") as node:
        mod = await with_role(node, "mod", "moderator")
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        for accused in (mod, ada):
            await reported(node, ben, "user", accused.id)
        records = (await mod.call("GET", "/v1/topics/network.reported/records"))["records"]
        assert [one["value"]["user_id"] for one in records] == [ada.id]
        warning = {"kind": "user", "id": mod.id, "actions": ["warn"], "reason": "Hm."}
        decision = (await node.admin.post("/v1/admin/decisions", json=warning)).json()["id"]
        await node.settled()
        assert code(await mod.ask("POST", f"/v1/admin/decisions/{decision}/undo")) == (403, "forbidden")


@pytest.mark.slow
async def test_moderators_see_no_private_post_that_nobody_reported(tmp_path):
    async with running(tmp_path / "node") as node:
        mod = await with_role(node, "mod", "moderator")
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        post = await ada.post_photo(caption="my secret", audience="me")
        comment = await ada.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "secret too"})
        new = {"title": "Walk", "starts_at": "2099-01-02T18:00:00Z", "seats": 9, "post_id": post["id"]}
        await reported(node, ben, "event", (await ada.call("POST", "/v1/booking/events", json=new))["id"])
        for kind, subject in (("comment", comment), ("post", post)):
            hide = {"kind": kind, "id": subject["id"], "actions": ["hide"], "reason": "Curious."}
            decision = await mod.call("POST", "/v1/admin/decisions", json=hide)
        await ada.call("POST", f"/v1/decisions/{decision['id']}/appeal", json={"text": "Why?"})
        await node.settled()
        [case] = (await mod.call("GET", "/v1/admin/cases"))["cases"]
        seen = await mod.ask("GET", f"/v1/admin/cases/{case['id']}")
        assert len(seen.json()["items"]) == len(seen.json()["decisions"]) == 2
        assert "secret" not in seen.text and "/media/" not in seen.text
        own = (await ada.call("GET", "/v1/decisions"))["decisions"][0]["items"][0]
        assert own["text"] == "my secret" and (await node.http.get(own["thumbnail_url"])).is_success


@pytest.mark.slow
async def test_only_moderators_get_the_photos_of_what_was_reported_and_deleted(tmp_path):
    async with running(tmp_path / "node") as node:
        mod = await with_role(node, "mod", "moderator")
        ada, ben = await node.sign_up("ada"), await node.sign_up("ben")
        await ben.follow(ada)
        body = {"media_ids": [await ada.upload(picture((1, 0, 0)))]}
        message = await ada.call("POST", f"/v1/users/{ben.id}/messages", json=body)
        path = f"/v1/conversations/{message['conversation_id']}/messages/{message['id']}"
        story = await ada.call(
            "POST", "/v1/stories", json={"media_id": await ada.upload(picture((90, 0, 0)))}
        )
        post = await ada.post_photo(picture((0, 90, 0)), audience="followers")
        await node.settled()
        urls = [(await ben.call("GET", f"/v1/posts/{post['id']}"))["media"][0]["urls"]["large"]["jpeg"]]
        for reader in (ada, ben):
            urls.append((await reader.call("GET", path))["photos"][0]["large_url"])
            urls.append(
                (await reader.call("GET", f"/v1/stories/{story['id']}"))["media"]["urls"]["large"]["jpeg"]
            )
        await reported(node, ben, "message", message["id"], conversation_id=message["conversation_id"])
        await reported(node, ben, "post", story["id"])
        assert [(await node.http.get(url)).status_code for url in urls] == [200] * 5
        await ada.call("DELETE", path)
        await ada.call("DELETE", f"/v1/stories/{story['id']}")
        remove = {"kind": "post", "id": post["id"], "actions": ["remove"], "reason": "No."}
        await mod.call("POST", "/v1/admin/decisions", json=remove)
        await node.settled()
        assert [(await node.http.get(url)).status_code for url in urls] == [404] * 5
        [case] = (await mod.call("GET", "/v1/admin/cases"))["cases"]
        items = {
            one["kind"]: one for one in (await mod.call("GET", f"/v1/admin/cases/{case['id']}"))["items"]
        }
        assert (await node.http.get(items["message"]["messages"][0]["photos"][0]["large_url"])).is_success
        assert (await node.http.get(items["post"]["post"]["media"][0]["urls"]["large"]["jpeg"])).is_success


async def test_bad_requests_are_refused(tmp_path):
    async with running(tmp_path / "node") as node:
        mod, ada = await with_role(node, "mod", "moderator"), await node.sign_up("ada")
        post = await ada.post_photo(picture())
        report = {"kind": "post", "id": post["id"], "category": "spam"}
        hide = {"kind": "post", "id": post["id"], "actions": ["hide"], "reason": "Blurred."}
        for body, wanted in (
            ({**report, "id": "5"}, (404, "not_found")),
            ({"kind": "user", "id": mod.id, "category": "spam"}, (404, "not_found")),
            ({**report, "id": "x"}, (422, "invalid_field")),
            ({**report, "category": "boring"}, (422, "invalid_field")),
            ({**report, "kind": "planet"}, (422, "invalid_field")),
            (
                {"kind": "post", "id": post["id"], "category": "spam", "text": "x" * 1001},
                (422, "invalid_field"),
            ),
        ):
            assert code(await mod.ask("POST", "/v1/reports", json=body)) == wanted, body
        for path, body, wanted in (
            ("/v1/admin/cases/5/decide", {"actions": ["warn"], "reason": "x"}, (404, "not_found")),
            ("/v1/admin/decisions/5/undo", {}, (404, "not_found")),
            (
                "/v1/admin/decisions",
                {"kind": "post", "id": "5", "actions": ["hide"], "reason": "x"},
                (404, "not_found"),
            ),
            (
                "/v1/admin/decisions",
                {"kind": "post", "id": post["id"], "actions": ["hide"]},
                (422, "invalid_field"),
            ),
            (
                "/v1/admin/decisions",
                {"kind": "post", "id": post["id"], "actions": []},
                (422, "invalid_field"),
            ),
        ):
            assert code(await mod.ask("POST", path, json=body)) == wanted, path
        for path in ("/v1/admin/cases?after=x", "/v1/admin/cases?after=5", "/v1/admin/decisions?after=x"):
            assert code(await mod.ask("GET", path)) == (422, "invalid_field")
        assert code(await mod.ask("GET", "/v1/admin/cases/5")) == (404, "not_found")
        decided = await mod.call("POST", "/v1/admin/decisions", json=hide)
        assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["hidden"] == "moderation"
        await mod.call("POST", f"/v1/admin/decisions/{decided['id']}/undo")
        assert (await node.http.get(f"/v1/posts/{post['id']}")).status_code == 200
        [logged] = (await mod.call("GET", "/v1/admin/decisions"))["decisions"]
        assert logged["undone_by"] == "mod"


@pytest.mark.slow
async def test_moderators_delete_events_and_topics(tmp_path):
    async with running(tmp_path / "node") as node:
        mod, ada, ben = (
            await with_role(node, "mod", "moderator"),
            *[await node.sign_up(n) for n in ("ada", "ben")],
        )
        new = {"title": "Cheap watches", "text": "Buy!", "starts_at": "2099-01-02T18:00:00Z", "seats": 9}
        event = (await ada.call("POST", "/v1/booking/events", json=new))["id"]
        await ada.call("POST", "/v1/topics", json={"name": "watches"})
        await reported(node, ben, "event", event)
        [case] = (await mod.call("GET", "/v1/admin/cases"))["cases"]
        [item] = (await mod.call("GET", f"/v1/admin/cases/{case['id']}"))["items"]
        assert (item["kind"], item["event"]["title"], item["event"]["text"]) == (
            "event",
            "Cheap watches",
            "Buy!",
        )

        delete = {"actions": ["delete"], "reason": "Only ads."}
        about = {"event": {**delete, "kind": "event", "id": event}}
        about["topic"] = {**delete, "kind": "topic", "id": "watches"}
        for body, status in (
            ({**about["event"], "reason": " "}, 422), ({**about["topic"], "actions": ["hide"]}, 422),
            ({**about["event"], "id": "5"}, 404), ({**about["event"], "id": "watches"}, 422),
            ({**about["topic"], "id": "nowhere"}, 404), ({**about["topic"], "id": "a b" * 999}, 422),
            ({**about["topic"], "id": "network"}, 409),
        ):  # fmt: skip
            assert (await mod.ask("POST", "/v1/admin/decisions", json=body)).status_code == status, body
        for body in about.values():
            assert code(await ben.ask("POST", "/v1/admin/decisions", json=body)) == (403, "forbidden")
            assert (await mod.call("POST", "/v1/admin/decisions", json=body))["username"] == "ada"
        await node.settled()
        assert (await ada.ask("GET", f"/v1/booking/events/{event}")).status_code == 404
        assert (await ada.ask("GET", "/v1/topics/watches")).status_code == 404
        told = (await ada.call("GET", "/v1/decisions"))["decisions"]
        assert [(one["reason"], one["items"][0]["text"]) for one in told] == [
            ("Only ads.", "watches"),
            ("Only ads.", "Cheap watches"),
        ]
        assert (await ben.call("GET", "/v1/reports"))["reports"][0]["answer"] == "upheld"
        log = (await node.admin.get("/v1/admin/log?stream=admin")).json()["entries"]
        noted = [(one["actor"], one["subject"], one["detail"]) for one in log]
        assert {("mod", "ada", "delete topic watches"), ("mod", "ada", f"delete event {event}")} <= set(noted)


@pytest.mark.slow
async def test_a_flood_of_sign_ups_is_limited(tmp_path):
    async with running(tmp_path / "node", "moderation.flood_accounts=3") as node:
        users = [await node.sign_up(f"fake{number}") for number in range(5)]
        await node.settled()
        assert (await node.http.get("/v1/users")).json()["users"] == []
        [case] = (await node.admin.get("/v1/admin/cases")).json()["cases"]
        assert (case["kind"], case["accounts"], case["account"]) == ("flood", 5, None)
        assert (await users[0].call("GET", "/v1/decisions"))["limited"]
        await node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json={"actions": ["dismiss"]})
        await node.settled()
        assert len((await node.http.get("/v1/users")).json()["users"]) == 5


@pytest.mark.slow
async def test_appeals_are_answered_separately(tmp_path):
    async with running(tmp_path / "node") as node:
        mod = await with_role(node, "mod", "moderator")
        eve, ada = await node.sign_up("eve"), await node.sign_up("ada")
        posts = [(await eve.post_photo(picture((n, 0, 0))))["id"] for n in range(2)]
        await reported(node, ada, "post", posts[0])
        place = f"/v1/admin/cases/{(await mod.call('GET', '/v1/admin/cases'))['cases'][0]['id']}"

        async def decide(action, **more):
            body = {"actions": [action], "reason": "No.", **more}
            answer = await mod.ask("POST", f"{place}/decide", json=body)
            await node.settled()
            return code(answer)

        assert await decide("restore") == (422, "invalid_field")  # there is no appeal
        assert await decide("remove") == (200, None)
        [first] = (await eve.call("GET", "/v1/decisions"))["decisions"]
        await eve.call("POST", f"/v1/decisions/{first['id']}/appeal", json={"text": "It is art."})
        await reported(node, ada, "post", posts[1])
        assert await decide("remove", items=[first["id"], posts[1]]) == (200, None)
        newest, first = (await eve.call("GET", "/v1/decisions"))["decisions"]
        assert (first["answer"], newest["item_count"]) == ("", 1)
        assert await decide("dismiss") == (200, None)
        assert (await eve.call("GET", "/v1/decisions"))["decisions"][-1]["answer"] == "rejected"
