"""Pages offer visitors only links that they can use, whoever may sign up."""

import pytest

from tests.node.node_fixture import running
from tests.node.web.visitors import Elements, Visitor

pytestmark = pytest.mark.slow

PROVIDER = ("oidc.issuer=https://provider.invalid", "oidc.client_id=site", "oidc.provider_only=true")


async def links_on(visitor, path):
    """Return the addresses on this site to which a page links, after checking that each one opens."""
    page = Elements((await visitor.http.get(path)).text)
    links = {link["href"] for link in page.named("a") if link.get("href", "").startswith("/")}
    for link in links:
        assert (await visitor.http.get(link)).status_code < 400, (path, link)
    return links


def offers_sign_up(links):
    return any(link.startswith("/sign-up") for link in links)


async def choose_mode(node, mode):
    (await node.admin.post("/v1/admin/site", json={"sign_up": mode})).raise_for_status()


async def test_each_mode_has_only_links_that_open(node):
    post = await (await node.sign_up("ada")).post_photo()
    invitation = (await node.admin.post("/v1/admin/invitations", json={})).json()["url"]
    async with Visitor(node) as visitor:
        for mode in ("invitation", "closed", "approval", "open"):
            await choose_mode(node, mode)
            for path in ("/", "/sign-in", "/sign-in/forgotten", "/@ada", f"/p/{post['id']}", "/nothing"):
                assert offers_sign_up(await links_on(visitor, path)) == (mode in ("approval", "open"))
            assert ("for an invitation" in (await visitor.get("/sign-in")).text) == (mode == "invitation")
            links = await links_on(visitor, f"/join/{invitation.rpartition('/')[2]}")
            assert not offers_sign_up(links)  # that form would lose the invitation
            assert not any("/join/" in link for link in links)  # a member has no use for it


@pytest.mark.parametrize("groups", [(), ('oidc.allowed_groups=["choir"]',)])
async def test_groups_of_the_provider_count_as_an_invitation(tmp_path, groups):
    async with running(tmp_path / "node", *PROVIDER, *groups) as node, Visitor(node) as visitor:
        await choose_mode(node, "invitation")
        assert offers_sign_up(await links_on(visitor, "/")) == bool(groups)


async def test_sign_up_is_offered_once_the_site_has_its_admin(tmp_path):
    async with running(tmp_path / "node", "accounts.admin_first=true") as node, Visitor(node) as visitor:
        setup = node.addresses.setup.removeprefix(node.url)
        for path in ("/", "/sign-in", setup):
            assert not offers_sign_up(await links_on(visitor, path))
        async with Visitor(node) as admin:
            fields = {"invitation": setup.rpartition("/")[2], "setup": "1", "password": "seven quiet herons"}
            assert (await admin.send(setup, "/sign-up", username="ada", **fields)).status_code == 303
        await node.settled()
        assert offers_sign_up(await links_on(visitor, "/"))
