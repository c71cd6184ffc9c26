"""A moderator decides about an applicant just after another one has."""

import pytest

from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.node_fixture import PASSWORD
from tests.node.web.visitors import Visitor

API, PAGE = "/v1/admin/applications", "/admin/applications"


@pytest.mark.slow
async def test_a_late_decision_names_the_earlier_one_and_is_not_logged(node):
    async with Visitor(node) as root:
        await admin_visitor(node, root)
        await node.admin.post("/v1/admin/site", json={"sign_up": "approval"})
        for name in ("ada", "ben", "cem"):
            await node.http.post("/v1/users", json={"username": name, "password": PASSWORD, "answer": "Me"})
        ids = {row["username"]: row["user_id"] for row in (await node.admin.get(API)).json()["applications"]}
        await node.admin.post(f"{API}/approve", json={"user_ids": [ids["ada"]]})
        await node.admin.post(f"{API}/reject", json={"user_ids": [ids["ben"]]})
        log = (await node.admin.get("/v1/admin/log?stream=admin")).json()

        page = await root.send(PAGE, PAGE, do="reject", **{f"user-{ids['ada']}": "on"})
        assert "@ada was already approved." in page.text and "Saved." not in page.text
        late = await node.admin.post(f"{API}/reject", json={"user_ids": [ids["ada"], ids["ben"]]})
        assert late.json() == {
            "user_ids": [], "already_approved": [ids["ada"]], "already_rejected": [ids["ben"]],
        }  # fmt: skip
        assert "reject_applications" in str(log)
        assert (await node.admin.get("/v1/admin/log?stream=admin")).json() == log
