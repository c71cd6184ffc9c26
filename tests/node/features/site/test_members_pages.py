"""Admins see the state of the site, and find and change members, without scripts."""

import pytest

from tests.node.features.answers import problem
from tests.node.node_fixture import picture
from tests.node.operations.admin.test_cluster_page import make_admin
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_an_admin_finds_limits_and_suspends_a_member(node):
    ada, mia = await node.sign_up("ada"), await node.sign_up("mia")
    await make_admin(node, ada)
    await mia.call("PATCH", "/v1/users/me", json={"display_name": "Mia Lícht"})
    await mia.post_photo()
    page = f"/admin/members/{mia.id}"
    async with Visitor(node) as admin, Visitor(node) as member:
        await admin.sign_in("ada")
        await member.sign_in("mia")
        for path in ("/admin", "/admin/members", page):
            await member.get(path, 404)
        assert "Last backup" in (await admin.get("/admin")).text
        overview = await ada.call("GET", "/v1/admin/overview")
        assert (overview["open_cases"], overview["last_backup_at"]) == (0, None) and overview["findings"]
        listed = (await admin.get("/admin/members?name=lÍc")).text
        assert page in listed and f"/admin/members/{ada.id}" not in listed

        wrong = await admin.send(page, page, role="moderator", quota="lots")
        assert wrong.status_code == 422 and 'value="lots"' in wrong.text
        assert (await admin.send(page, page, role="moderator", quota="2,5 GB")).status_code == 303
        account = await ada.call("GET", f"/v1/admin/accounts/{mia.id}")
        assert (account["role"], account["quota_bytes"]) == ("moderator", 2_500_000_000)
        photo = {"photo": ("photo.jpg", picture((9, 9, 9)), "image/jpeg")}
        await ada.call(
            "POST", f"/v1/admin/accounts/{mia.id}/quota", json={"bytes": account["original_bytes"]}
        )
        assert (await mia.ask("POST", "/v1/photos", files=photo)).json()["code"] == "quota_reached"
        await ada.call("POST", f"/v1/admin/accounts/{mia.id}/quota", json={"bytes": 0})
        await mia.call("POST", "/v1/photos", files=photo)

        own = f"/admin/members/{ada.id}"
        assert (await admin.send(own, own, role="user")).status_code == 422
        assert f"{node.url}/sign-in/" in (await admin.send(page, "/admin/sign-in/link", username="mia")).text
        assert (await admin.send(page, page, do="suspend", reason=" ")).status_code == 422
        assert (await admin.send(page, page, do="suspend", reason="Ads")).status_code == 303
        late = await admin.send(page, page, do="suspend", reason="Insults")
        assert late.status_code == 422 and "Ads" in late.text and "Insults" in late.text
        assert (await mia.ask("GET", "/v1/feed")).status_code in (401, 403)
        problem(await node.http.get(f"/v1/users/{mia.id}"), 404, "not_found")
        assert page in (await admin.get("/admin/members?state=suspended")).text

    headers = {"Content-Type": "text/csv"}
    plan = await node.admin.post(
        "/v1/admin/accounts/import", content=b"Vorname;Name\nMia;Licht\n", headers=headers
    )
    assert [finding["code"] for finding in plan.json()["problems"]] == ["namesake"], plan.text
