"""Site administration: name and rules, sign-up modes, invitations, removals, and the audit log."""

import pytest
import trio

from node.features.sign_up.invitations import SiteInvitations
from node.runtime.problems import Problem
from node.runtime.rate_limits import SIGN_UP_WIDE_FACTOR, address_key, site_key
from node.runtime.rate_limits import Limits as AddressLimits
from node.runtime.settings import Limits
from tests.node.node_fixture import PASSWORD, picture, running

NEW = {"password": PASSWORD}


async def admin_of(node, name="root"):
    user = await node.sign_up(name)
    await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "admin"})
    return user


def code(answer):
    return answer.status_code, answer.json().get("code")


@pytest.mark.slow
async def test_the_name_rules_and_sign_up_mode_are_kept_after_a_restart(tmp_path):
    async with running(tmp_path / "node") as node:
        defaults = (await node.http.get("/v1/site")).json()
        assert (defaults["name"], defaults["rules"], defaults["sign_up"]) == ("", "", "open")
        admin = await admin_of(node)
        wanted = {"name": "Sun Club", "rules": "Be kind.\nNo cats.", "sign_up": "invitation"}
        changed = await admin.call("POST", "/v1/admin/site", json=wanted)
        assert wanted.items() <= changed.items() and changed["setup_url"] == ""
        typed = {"rules": "Be\tkind.\r\nNo cats.\r\n"}
        assert (await node.admin.post("/v1/admin/site", json=typed)).json()["rules"] == wanted["rules"]
        for bad in ({"name": "two\nlines"}, {"sign_up": "maybe"}, {"rules": "x" * 4001}):
            assert (await admin.ask("POST", "/v1/admin/site", json=bad)).json()["code"] == "invalid_field"
        ben = await node.http.post("/v1/users", json={"username": "ben", **NEW})
        assert code(ben) == (403, "invitation_needed")
    async with running(tmp_path / "node") as node:
        assert wanted.items() <= (await node.http.get("/v1/site")).json().items()
        await node.admin.post("/v1/admin/site", json={"sign_up": "closed", "name": ""})
        closed = {**wanted, "name": "", "sign_up": "closed"}
        assert closed.items() <= (await node.http.get("/v1/site")).json().items()
        ben = await node.http.post("/v1/users", json={"username": "ben", **NEW})
        assert code(ben) == (403, "sign_up_closed")


@pytest.mark.slow
async def test_an_invitation_admits_as_many_accounts_as_it_allows(tmp_path):
    async with running(tmp_path / "node", "limits.sign_up_count=1") as node:
        await node.admin.post("/v1/admin/site", json={"sign_up": "invitation"})
        made = (await node.admin.post("/v1/admin/invitations", json={"uses": 3, "note": "the choir"})).json()
        assert (made["state"], made["used"], made["uses"]) == ("valid", 0, 3)
        answers = []

        async def sign_up(name):
            body = {"username": name, "invitation": made["url"], **NEW}
            answers.append(await node.http.post("/v1/users", json=body))

        async with trio.open_nursery() as nursery:
            for name in ("ada", "ben", "cleo", "dora", "emil"):
                nursery.start_soon(sign_up, name)
        assert sorted(answer.status_code for answer in answers) == [201, 201, 201, 403, 403]
        await node.settled()
        [listed] = (await node.admin.get("/v1/admin/invitations")).json()["invitations"]
        assert (listed["state"], listed["used"], listed["url"]) == ("used", 3, "")


@pytest.mark.slow
async def test_a_taken_name_does_not_use_up_an_invitation_and_a_retry_gets_the_same_account(tmp_path):
    async with running(tmp_path / "node") as node:
        await node.sign_up("ada")
        await node.admin.post("/v1/admin/site", json={"sign_up": "invitation"})
        token = (await node.admin.post("/v1/admin/invitations", json={})).json()["url"].rpartition("/")[2]
        ask = {"invitation": token, **NEW}
        taken = await node.http.post("/v1/users", json={"username": "ada", **ask})
        assert code(taken) == (409, "username_taken")
        key = {"Idempotency-Key": "one"}
        first = await node.http.post("/v1/users", json={"username": "ben", **ask}, headers=key)
        await node.settled()
        again = await node.http.post("/v1/users", json={"username": "ben", **ask}, headers=key)
        assert (first.status_code, again.status_code) == (201, 201)
        assert first.json()["user"]["id"] == again.json()["user"]["id"]
        late = await node.http.post("/v1/users", json={"username": "cleo", **ask})
        assert code(late) == (403, "invitation_used")


async def test_revoked_and_invalid_invitations_are_refused(tmp_path):
    async with running(tmp_path / "node") as node:
        made = (await node.admin.post("/v1/admin/invitations", json={})).json()
        assert (await node.admin.post(f"/v1/admin/invitations/{made['id']}/revoke")).status_code == 204
        assert (await node.admin.post("/v1/admin/invitations/12/revoke")).json()["code"] == "not_found"
        for written in (made["url"], made["url"][:-1] + "x", "é", "0" * 16, "x" * 5000):
            answer = await node.http.post("/v1/users", json={"username": "ben", "invitation": written, **NEW})
            assert code(answer) == (403, "invitation_unknown"), written
        for bad in ({"uses": 0}, {"uses": 501}, {"days": 0}, {"days": 400}, {"note": "x" * 101}):
            answer = await node.admin.post("/v1/admin/invitations", json=bad)
            assert answer.json()["code"] == "invalid_field"


@pytest.mark.slow
async def test_the_setup_link_of_a_new_site_creates_one_admin(tmp_path):
    async with running(tmp_path / "node") as node:
        link = node.addresses.setup
        assert link == (await node.admin.get("/v1/admin/site")).json()["setup_url"]
        await node.admin.post("/v1/admin/site", json={"sign_up": "closed"})
        body = {"username": "ada", "invitation": link, **NEW}
        made = await node.http.post("/v1/users", json=body)
        assert made.status_code == 201 and made.json()["user"]["role"] == "admin"
        again = await node.http.post("/v1/users", json={**body, "username": "ben"})
        assert again.status_code == 403
        await node.settled()  # a message from the account's partition counts the use
    async with running(tmp_path / "node") as node:
        assert node.addresses.setup == ""


@pytest.mark.slow
async def test_the_setup_link_stays_valid_until_there_is_an_admin(tmp_path):
    async with running(tmp_path / "node") as node:
        link = node.addresses.setup
        ada = await node.sign_up("ada")
    async with running(tmp_path / "node") as node:
        assert node.addresses.setup.rpartition("/")[2] == link.rpartition("/")[2]
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "admin"})
        late = await node.http.post("/v1/users", json={"username": "eve", "invitation": link, **NEW})
        assert code(late) == (403, "invitation_unknown")


@pytest.mark.slow
async def test_a_site_with_accounts_gets_no_setup_link(tmp_path, monkeypatch):
    with monkeypatch.context() as released:

        async def nothing(_site):
            return None

        released.setattr(SiteInvitations, "prepare_setup", nothing)  # older versions had no setup link
        async with running(tmp_path / "node") as node:
            await node.sign_up("ada")
    async with running(tmp_path / "node") as node:
        assert node.addresses.setup == ""
        assert (await node.admin.get("/v1/admin/site")).json()["setup_url"] == ""


@pytest.mark.slow
async def test_removed_posts_and_comments_are_hidden_and_their_authors_notified(tmp_path):
    async with running(tmp_path / "node") as node:
        admin, ada, ben = await admin_of(node), await node.sign_up("ada"), await node.sign_up("ben")
        post = await ada.post_photo(picture())
        comment = await ben.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "rubbish"})
        place = f"/v1/admin/comments/{comment['id']}/remove"
        assert (await ada.ask("POST", place, json={"reason": "x"})).json()["code"] == "forbidden"
        assert (await admin.ask("POST", place, json={"reason": "Be kind."})).status_code == 204
        assert (await admin.ask("POST", place, json={"reason": "Be kind."})).json()["code"] == "not_found"
        await node.settled()
        [notification] = (await ben.call("GET", "/v1/notifications"))["notifications"]
        assert (notification["type"], notification["text"], notification["removed"]) == (
            "removal",
            "Be kind.",
            "rubbish",
        )
        place = f"/v1/admin/posts/{post['id']}/remove"
        assert (await admin.ask("POST", place, json={"reason": " "})).json()["code"] == "invalid_field"
        assert (await node.admin.post(place, json={"reason": "No cats."})).status_code == 204
        gone = await ada.ask("GET", f"/v1/posts/{post['id']}")
        assert code(gone) == (410, "removed") and "No cats." in gone.json()["detail"]
        for stranger in (ben, admin):
            assert (await stranger.ask("GET", f"/v1/posts/{post['id']}")).status_code == 404
        assert (await node.http.get(f"/v1/posts/{post['id']}")).status_code == 404
        [notification] = (await ada.call("GET", "/v1/notifications"))["notifications"]
        assert (notification["type"], notification["text"], notification["post_id"]) == (
            "removal",
            "No cats.",
            post["id"],
        )


@pytest.mark.slow
async def test_the_audit_log_contains_events_but_no_secrets(tmp_path):
    async with running(tmp_path / "node") as node:
        admin, ada = await admin_of(node), await node.sign_up("ada")
        for name in ("ada", "ada", "my secret password"):
            wrong = await node.http.post("/v1/sessions", json={"username": name, "password": "not this one"})
            assert wrong.status_code == 401
        await admin.call("POST", f"/v1/admin/accounts/{ada.id}/suspend")
        with trio.fail_after(10):
            while True:
                found = (await node.admin.get("/v1/admin/log")).json()["entries"]
                if {"sign_up", "sign_in_failed", "suspend", "give_role"} <= {one["event"] for one in found}:
                    break
                await trio.sleep(0.05)
        assert "secret" not in str(found) and "not this one" not in str(found) and PASSWORD not in str(found)
        [suspended] = [one for one in found if one["event"] == "suspend"]
        assert (suspended["actor"], suspended["subject"]) == ("root", "ada")
        failures = (await admin.call("GET", "/v1/admin/log?stream=failures"))["entries"]
        assert sum(one["count"] for one in failures) == 3 and failures[0]["address"] == "127.0.0.1"
        page = await admin.call("GET", "/v1/admin/log?limit=1")
        older = await admin.call("GET", f"/v1/admin/log?limit=1&after={page['next']}")
        assert older["entries"] and older["entries"] != page["entries"]


async def test_accounts_can_be_listed_by_name_state_and_role(tmp_path):
    async with running(tmp_path / "node") as node:
        for name in ("cleo", "Ada", "ben", "adam"):
            await node.sign_up(name)
        ben = (await node.admin.get("/v1/admin/accounts/by-name/ben")).json()["id"]
        await node.admin.post(f"/v1/admin/accounts/{ben}/suspend")

        async def names(query=""):
            found = (await node.admin.get(f"/v1/admin/accounts?{query}")).json()
            return [one["username"] for one in found["accounts"]], found["next"]

        assert await names() == (["Ada", "adam", "ben", "cleo"], None)
        first, after = await names("limit=2")
        assert first == ["Ada", "adam"] and await names(f"limit=2&after={after}") == (["ben", "cleo"], None)
        assert await names("name=DA") == (["Ada", "adam"], None)
        assert await names("state=suspended") == (["ben"], None)
        assert await names("role=admin") == ([], None)


@pytest.mark.slow
async def test_thirty_people_can_sign_up_from_one_address(tmp_path):
    default = f"limits.sign_up_count={Limits().sign_up_count}"
    async with running(tmp_path / "node", default) as node:
        for number in range(30):
            made = await node.http.post("/v1/users", json={"username": f"member{number}", **NEW})
            assert made.status_code == 201, number


def test_sign_ups_are_limited_by_address_and_by_network():
    limits, now = AddressLimits(Limits()), 1000.0
    assert site_key("address:192.0.2.1") is None and site_key("address:unknown") is None
    most = Limits().sign_up_count
    keys = [address_key(f"2001:db8:1:{number:x}::1") for number in range(SIGN_UP_WIDE_FACTOR + 1)]
    assert {site_key(key) for key in keys} == {"site:2001:db8:1::/48"}
    for key in keys[:SIGN_UP_WIDE_FACTOR]:
        for _ in range(most):
            limits.take("sign_up", [key], now)
            limits.take("sign_up_wide", [site_key(key)], now)
        with pytest.raises(Problem):
            limits.take("sign_up", [key], now)
    with pytest.raises(Problem):
        limits.take("sign_up_wide", [site_key(keys[-1])], now)


@pytest.mark.slow
async def test_invalid_input_about_joining_is_refused_with_a_reason(tmp_path):
    async with running(tmp_path / "node") as node:
        for path, body, code in (
            ("site", {"posts": ["9" * 30]}, "invalid_field"),
            ("site", {"posts": ["x"]}, "invalid_field"),
            ("site", {"colours": "pink"}, "invalid_field"),
            ("site", {"logo": "00"}, "invalid_field"),
            ("site", {"invitations_each": 101}, "invalid_field"),
            ("site", {"question": "x\x07"}, "invalid_field"),
            ("site/texts/poem", {"text": "x"}, "invalid_field"),
            ("site/texts/rules", {"text": "x" * 50_001}, "invalid_field"),
            ("site/texts/minimum-age", {"text": "old"}, "invalid_field"),
            ("applications/approve", {"user_ids": ["9" * 20]}, "invalid_field"),
            ("applications/reject", {"user_ids": []}, "invalid_field"),
        ):
            answer = await node.admin.post(f"/v1/admin/{path}", json=body)
            assert answer.json()["code"] == code, (path, body, answer.text)
        unknown = await node.admin.post("/v1/admin/applications/approve", json={"user_ids": ["1", "2"]})
        assert unknown.json() == {"user_ids": [], "not_found": ["1", "2"]}
        for data in (b"", b"GIF89a", b"<svg/>", b"\x89PNG\r\n\x1a\n" + bytes(99)):
            answer = await node.admin.put("/v1/admin/site/logo", content=data)
            assert answer.json()["code"] in ("invalid_media", "unsupported_media"), answer.text
        assert (await node.http.get("/media/site/00/logo.png")).status_code == 404
        assert (await node.http.get("/")).status_code == 200


@pytest.mark.slow
async def test_a_text_that_is_sent_again_stays_one_version(node, monkeypatch):
    async def publish(text, **fields):
        answer = await node.admin.post("/v1/admin/site/texts/terms", json={"text": text, **fields})
        return answer.json()["version"]

    assert [await publish("Be kind."), await publish("Be kind.\r\n")] == [1, 1]
    assert [await publish("Be kind.", important=important) for important in (True, True, False)] == [2, 2, 2]
    assert [await publish("Be fair."), await publish("Be kind.")] == [3, 4]
    monkeypatch.setattr("node.features.site.actions.REPEATED_MS", -1000)
    assert await publish("Be kind.") == 5
    log = (await node.admin.get("/v1/admin/log", params={"stream": "admin"})).json()["entries"]
    assert [entry["event"] for entry in log] == ["publish_text"] * 5
