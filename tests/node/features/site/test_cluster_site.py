"""Everything about joining a site is shared by all nodes of a cluster."""

import pytest
import trio

from tests.node.cluster_fixture import READY_S, running_cluster
from tests.node.node_fixture import PASSWORD, picture


@pytest.mark.slow
async def test_an_invitation_that_is_used_up_at_one_node_is_invalid_at_the_others(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        change = {"name": "Sun Club", "sign_up": "invitation"}
        assert (await a.node.admin.post("/v1/admin/site", json=change)).status_code == 200
        uninvited = await b.node.http.post("/v1/users", json={"username": "eve", "password": PASSWORD})
        assert uninvited.json()["code"] == "invitation_needed"
        link = (await a.node.admin.post("/v1/admin/invitations", json={})).json()["url"]
        body = {"password": PASSWORD, "invitation": link}
        made = await b.node.http.post("/v1/users", json={"username": "ada", **body})
        assert made.status_code == 201, made.text
        again = await a.node.http.post("/v1/users", json={"username": "ben", **body})
        assert again.json()["code"] == "invitation_used"


@pytest.mark.slow
async def test_texts_lists_and_logos_of_one_node_are_known_to_the_others(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        text = {"text": "Be kind.", "important": True}
        version = (await a.node.admin.post("/v1/admin/site/texts/rules", json=text)).json()["version"]
        ada = {"username": "ada", "password": PASSWORD}
        refused = await b.node.http.post("/v1/users", json=ada)
        assert refused.json()["code"] == "texts_not_accepted"
        made = await b.node.http.post("/v1/users", json={**ada, "accepted_texts": version})
        assert made.status_code == 201, made.text
        site = (await b.node.http.get("/v1/site")).json()
        assert (site["rules"], site["accepted_version_min"]) == ("Be kind.", version)
        path, people = "/v1/admin/accounts/import?create=true", b"Vorname;Nachname\nAnna;Fox\nBen;Fox\n"
        first = (await a.node.admin.post(path, content=people)).json()["people"]
        again = (await b.node.admin.post(path, content=people)).json()["people"]
        assert [one["state"] for one in again] == ["waiting", "waiting"]
        assert [one["password"] for one in again] == [one["password"] for one in first]
        claim = {"password": PASSWORD, "accepted_texts": version, "invitation": first[0]["url"]}
        claimed = await b.node.http.post("/v1/users", json={"username": "anna.fox", **claim})
        assert claimed.status_code == 201, claimed.text
        late = await a.node.http.post("/v1/users", json={"username": "anna.fox", **claim})
        assert late.json()["code"] == "invitation_used"
        logo = (await a.node.admin.put("/v1/admin/site/logo", content=picture())).json()["logo"]
        await b.node.settled()
        assert (await b.node.http.get(f"/media/site/{logo}/logo.png")).status_code == 200


async def queue(member, count):
    """The cases of the queue, as soon as this node shows so many that are open."""
    with trio.fail_after(READY_S):
        while (found := (await member.node.admin.get("/v1/admin/cases")).json())["open"] != count:
            await trio.sleep(0.02)
    return found["cases"]


@pytest.mark.slow
async def test_a_report_at_one_node_is_decided_at_another(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        eve, ada = await a.node.sign_up("eve"), await b.node.sign_up("ada")
        post = (await eve.post_photo(picture()))["id"]
        report = {"kind": "post", "id": post, "category": "spam"}
        assert (await ada.call("POST", "/v1/reports", json=report))["answer"] == ""
        [case] = await queue(a, 1)
        decision = {"actions": ["remove"], "reason": "Spam."}
        made = await a.node.admin.post(f"/v1/admin/cases/{case['id']}/decide", json=decision)
        assert made.status_code == 200, made.text
        read = {"headers": {"Heliograph-Token": made.headers["Heliograph-Token"]}}
        assert (await b.node.http.get(f"/v1/posts/{post}", **read)).status_code == 404
        await queue(b, 0)
        undone = await b.node.admin.post(f"/v1/admin/decisions/{made.json()['id']}/undo")
        assert undone.status_code == 200, undone.text
        read = {"headers": {"Heliograph-Token": undone.headers["Heliograph-Token"]}}
        assert (await a.node.http.get(f"/v1/posts/{post}", **read)).status_code == 200
