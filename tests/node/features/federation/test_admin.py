"""Rules for servers, the check, and the expiry of remote rows."""

from urllib.parse import quote

import pytest
import trio

from cluster.clock import now_ms
from node.features.federation import upkeep
from node.features.federation.admin.rule_lists import read_list
from node.features.federation.rows import ServerRule
from node.social.validation import DAY_MS
from tests.node.features.federation.peers import actor_of, federating, note_of, set_mode
from tests.node.node_fixture import SETTLED_TIMEOUT_S

PATH = "/v1/admin/federation"


async def set_rule(node, domain, level, **fields):
    response = await node.admin.put(f"{PATH}/rule", json={"domain": domain, "level": level, **fields})
    assert response.status_code == 204, response.text


async def until(condition):
    with trio.fail_after(SETTLED_TIMEOUT_S):
        while not await condition():
            await trio.sleep(0.02)


@pytest.mark.slow
async def test_a_block_hides_a_server_until_it_ends(site):
    node, peer, other = site
    ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), other.actor("kim")
    for actor in (sam, kim):
        await actor.followed_by(ada)
    post = await ada.post_photo()
    await sam.send(node, "Create", sam.photo_note("Sam's"))
    await sam.send(node, "Create", sam.note(inReplyTo=note_of(node, post)))
    (server,) = (await node.admin.get(f"{PATH}/servers", params={"domain": peer.host})).json()["servers"]
    assert (server["accounts"], server["followed"], server["level"]) == (1, 1, "allow")
    url = (await ada.feed())[0]["photo_url"]

    missing = await node.admin.put(f"{PATH}/rule", json={"domain": peer.url, "level": None})
    assert (missing.status_code, missing.json()["detail"]) == (404, f"there is no rule for {peer.host}")
    await set_rule(node, peer.url, "block")
    requests = len(peer.requests)
    await kim.send(node, "Announce", sam.photo_note()["id"])
    assert (await sam.post(node, sam.activity("Like", note_of(node, post)))).status_code == 403
    assert (await sam.get(node, note_of(node, post))).status_code == 403
    assert [shown["id"] for shown in await ada.feed()] == [post["id"]] and await sam.local(ada) is None
    assert (await ada.call("GET", f"/v1/posts/{post['id']}/comments"))["comments"] == []
    assert (await node.http.get(url)).status_code == 404 and peer.fetched() == [
        one[1] for one in peer.requests[:requests] if one[0] == "GET"
    ]

    await set_rule(node, peer.host, "limit")
    await sam.send(node, "Follow", actor_of(node, ada))
    assert len(await ada.feed()) == 2 and not (await sam.local(ada))["follows_me"]

    await set_rule(node, other.host, "allow", rejects_reports=True)
    await set_mode(node, "allow-list")

    async def is_hidden():
        return await sam.local(ada) is None

    await until(is_hidden)
    await kim.send(node, "Flag", actor_of(node, ada))
    assert (await node.admin.get("/v1/admin/cases")).json()["cases"] == []
    assert (await kim.get(node, note_of(node, post))).status_code == 200
    assert (await node.http.get(note_of(node, post))).status_code == 401


@pytest.mark.parametrize("separator", [",", ";", "\t"])
def test_lists_as_people_save_them(separator):
    lines = (
        "#domain,#severity,#reject_media,#reject_reports,#public_comment,#obfuscate",
        'Spam.Example,suspend,false,false,"Too much",false',
        "",
        "bücher.example,silence,TRUE,false,,false",
        "ex***.org,suspend,false,false,,true",
    )
    rules, skipped = read_list("\r\n".join(lines).replace(",", separator), "block")
    assert rules == {
        "spam.example": ServerRule("block", comment="Too much"),
        "xn--bcher-kva.example": ServerRule("limit", True),
    }
    assert skipped == ["line 5: ex***.org: a part of the name is hidden"]
    assert list(
        read_list("# Friends\nhttps://a.example/about\n@kim@b.example\n*.c.example\n", "allow")[0]
    ) == ["a.example", "b.example", "c.example"]


@pytest.mark.parametrize(
    "text",
    [
        "Domain,Severity,Reject media\na.example,silence,true",
        "\ufeff# Reject-Media; # Level; # Server\rJa; Limit; a.example",
        'sep=;\n"Domain name";"severity";"rejectMedia";;\na.example;silence;1;;',
        "# Spam, ads, and more\n# Domains\na.example\tsilence\tx",
    ],
)
def test_headings_in_any_spelling(text):
    assert read_list(text, "block") == ({"a.example": ServerRule("limit", True)}, [])


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("domain,Treatment\na.example,mute", "Treatment"),
        ("domain,severity,No pictures\na.example,silence,true", "No pictures"),
        ("#where,#how,#no_reports\na.example,silence,true", "#where"),
        ("#Site,Reports,Media\na.example,,true", "#Site"),
        ('domain,comment\na.example,"Spam\nb.example,"Ads"', "line 2"),
        ("domain,severity,Level\na.example,silence,suspend", "Level"),
        ('domain,comment\na.example,"Spam\nb.example,Ads', "line 2"),
        ('[{"domain": "a.example"}]', "JSON"),
    ],
)
def test_an_ambiguous_list_is_refused(text, named):
    with pytest.raises(ValueError, match=named):
        read_list(text, "block")


@pytest.mark.parametrize(
    ("text", "comment", "named"),
    [
        ("domain,notes,public_comment\na.example,Secret,Spam", "Spam", ["notes"]),
        ("# Blocklist, updated daily, date\na.example\n# More, later", "", []),
        ("# Spam, ads\na.example,suspend", "", ["# Spam"]),
        ("Domain,Added\na.example,2020", "", ["Added"]),
        ('domain,comment\na.example,"Free" speech', "Free speech", []),
    ],
)
def test_harmless_oddities_do_not_refuse_a_list(text, comment, named):
    rules, skipped = read_list(f"{text}\nb.example", "block")
    assert rules == {"a.example": ServerRule("block", comment=comment), "b.example": ServerRule("block")}
    assert all(name in line for name, line in zip(named, skipped, strict=True))


async def test_an_import_names_what_it_skips(site):
    node = site[0]
    text = """Blocklist
        Domain;Severity;Reject media;Added by
        a.example;suspend;;Kim
        b.example;mute
        c.example;silence;maybe
        d.example;silence;no;Kim;surplus
        a.example;silence;yes"""
    headers = {"Content-Type": "text/csv"}
    result = (await node.admin.put(f"{PATH}/rules", content=text.encode("utf-16"), headers=headers)).json()
    names = ("Blocklist", "Added by", "mute", "maybe", "surplus", "line 3: a.example: line 7")
    assert all(name in line for name, line in zip(names, result["skipped"], strict=True))
    [rule] = (await node.admin.get(f"{PATH}/rules")).json()["rules"]
    assert (rule["domain"], rule["level"], rule["rejects_media"]) == ("a.example", "limit", True)


@pytest.mark.slow
async def test_the_check_names_the_step_that_fails(site):
    node, peer, _ = site
    sam = peer.actor("sam", outbox=None)

    async def last_step(subject):
        step = (await node.admin.get(f"{PATH}/check", params={"subject": subject})).json()["steps"][-1]
        return step["name"], step["ok"]

    assert await last_step("") == ("inbox", True)
    assert await last_step("nobody") == ("account", False)
    assert await last_step(f"@{sam.handle}") == ("deliveries", True)
    assert await last_step(f"kim@{peer.host}") == ("webfinger", False)
    peer.publish({**sam.document, "publicKey": None})
    assert await last_step(sam.id) == ("key", False)
    await set_rule(node, "127.0.0.1", "block")
    assert await last_step(sam.handle) == ("rule", False)


@pytest.mark.slow
async def test_unused_posts_and_accounts_expire_and_can_come_again(tmp_path, monkeypatch):
    monkeypatch.setattr(upkeep, "EXPIRY_INTERVAL_S_MAX", 0.05)
    async with federating(tmp_path) as (node, peer):
        ada, sam, kim = await node.sign_up("ada"), peer.actor("sam"), peer.actor("kim")
        await sam.followed_by(ada)
        for caption, method, path in (("liked", "POST", "like"), ("saved", "PUT", "save")):
            await sam.send(node, "Create", sam.photo_note(caption))
            await ada.call(method, f"/v1/posts/{(await ada.feed())[0]['id']}/{path}", json={})
        unused = sam.photo_note("unused")
        await sam.send(node, "Create", unused)
        await kim.send(node, "Create", kim.note(inReplyTo=unused["id"]))
        in_a_month = now_ms() + 1 + 30 * DAY_MS
        monkeypatch.setattr(upkeep, "now_ms", lambda: in_a_month)

        async def has_expired():
            return (await node.admin.get(f"{PATH}/servers")).json()["servers"][0]["accounts"] == 1

        await until(has_expired)
        await node.settled()
        assert [post["caption"] for post in await ada.feed()] == ["saved", "liked"]
        await sam.send(node, "Create", unused)
        await kim.send(node, "Like", unused["id"])
        assert (await ada.feed())[0]["like_count"] == 1


@pytest.mark.slow
async def test_the_page_of_a_server_shows_why_deliveries_fail(site, monkeypatch):
    node, peer, _ = site
    ada, sam = await node.sign_up("ada"), peer.actor("sam")
    assert (
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "admin"})
    ).status_code < 300
    peer.inbox_status = 503
    await sam.send(node, "Follow", actor_of(node, ada))

    async def shows_error():
        return (
            "status 503"
            in (await ada.ask("GET", "/admin/federation/server", params={"domain": peer.host})).text
        )

    await until(shows_error)
    assert f"domain={quote(peer.host)}" in (await ada.ask("GET", "/admin/federation")).text
    monkeypatch.setattr("node.features.federation.admin.pages.RULES_SHOWN_MAX", 1)
    for domain in ("a.example", "b.example"):
        await set_rule(node, domain, "block")
    assert "These are the first 1." in (await ada.ask("GET", "/admin/federation")).text
