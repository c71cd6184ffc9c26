"""The provider's groups decide admission, roles and memberships."""

import pytest

from tests.node.features.member_groups.groups import new_group
from tests.node.features.oidc.sites import newcomer, returning, site_of


@pytest.mark.slow
async def test_roles_follow_each_sign_in_and_those_given_by_hand_stay(site):
    async def role_with(groups):
        await returning(site, "ada", groups=groups)
        return (await ada.me() or {}).get("role")

    assert (await returning(site, "eve", groups=["Pupils", "x/pupils"])).answer.status_code == 403
    ada = await newcomer(site, "ada")
    assert await role_with(["/office", "teachers"]) == "admin"
    assert await role_with("teachers") == "moderator"
    assert await role_with(None) is None
    assert await role_with(["pupils"]) == "user"
    await site.admin.post(f"/v1/admin/accounts/{ada.id}/role", json={"role": "moderator"})
    assert await role_with(["office"]) == "admin"
    assert await role_with(["pupils"]) == "moderator"


@pytest.mark.slow
async def test_memberships_follow_each_sign_in_and_those_given_by_hand_stay(provider, tmp_path):
    async def memberships_with(*names):
        await returning(site, "ada", groups=list(names))
        members = {name: await site.admin.get(f"{group.path}/members") for name, group in groups.items()}
        return {name for name, answer in members.items() if ada.id in answer.text}

    async with site_of(provider, tmp_path, "oidc.member_groups=7*,cn=4711=Choir,Open,Absent") as site:
        leader = await site.sign_up("leader")
        groups = {name: await new_group(site, leader, name=name) for name in ("7a", "7b", "Choir", "Staff")}
        groups["Open"] = await new_group(site, leader, name="Open", joining="open")
        assert "no managed group Absent" in (await site.admin.get("/v1/admin/oidc")).text
        ada = await newcomer(site, "ada")
        assert await memberships_with("pupils", "7a", "cn=4711", "Staff", "Open", "Absent") == {"7a", "Choir"}
        await leader.call("POST", f"{groups['Choir'].path}/members", json={"user_ids": [ada.id]})
        assert await memberships_with("pupils", "7b") == {"7b", "Choir"}
        for name, change in (("Staff", {"name": "7c"}), ("Choir", {"name": "X"}), ("7b", {"archived": True})):
            assert (await leader.ask("PATCH", groups[name].path, json=change)).status_code == 403
        await leader.call("PATCH", groups["7b"].path, json={"name": "7b", "description": "Room 12"})
        await site.admin.patch(groups["7b"].path, json={"archived": True})
        assert await memberships_with("pupils", "7a") == {"7a", "7b", "Choir"}
        assert await memberships_with("7a") == {"7b", "Choir"}
        assert "7a" in await memberships_with("pupils", "7a")
        await site.admin.post(f"/v1/admin/accounts/{ada.id}/suspend", json={})
        await memberships_with("pupils")
        await site.admin.post(f"/v1/admin/accounts/{ada.id}/unsuspend", json={})
        assert ada.id not in (await site.admin.get(f"{groups['7a'].path}/members")).text
