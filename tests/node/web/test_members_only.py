"""A site that only its members can read."""

import pytest

from tests.node.features.sign_up.test_pages import admin_visitor
from tests.node.node_fixture import picture
from tests.node.web.visitors import Visitor


@pytest.mark.slow
async def test_visitors_of_a_closed_club_see_no_photos(node):
    ada = await node.sign_up("ada")
    post = await ada.post_photo(picture())
    large = f"/media/{post['id']}/{post['media'][0]['id']}/xlarge.webp"
    pages = ("/people", "/@ada", f"/p/{post['id']}", f"/p/{post['id']}/likes")
    reads = (
        "/v1/users",
        f"/v1/users/{ada.id}",
        f"/v1/posts/{post['id']}",
        f"/v1/users/{ada.id}/photos",
        large,
    )
    async with Visitor(node) as root, Visitor(node) as guest, Visitor(node) as member:
        await admin_visitor(node, root)
        await member.sign_in("ada")
        for page in pages:
            await guest.get(page)
        assert post["id"] in (await guest.get("/")).text
        form = {"name": "Club", "sign_up": "closed", "invitations_each": 0, "readers": "members"}
        assert (await root.send("/admin/site", "/admin/site", **form)).status_code == 303
        for page in pages:
            answer = await guest.get(page, 303)
            assert answer.headers["location"].startswith("/sign-in")
            assert "Only members can see this page." in (await guest.get(answer.headers["location"])).text
            await guest.get(f"{page}?signature=x", 303)
            await member.get(page)
        for path in reads:
            assert (await guest.http.get(path, headers={"Accept": "*/*"})).status_code == 401, path
            signed = await guest.http.get(f"{path}?signature=x", headers={"Accept": "*/*"})
            assert signed.status_code == (404 if path == large else 401), path
        front = (await guest.get("/")).text
        assert post["id"] not in front and "/sign-in" in front and "/sign-up" not in front
        assert (await ada.ask("GET", f"/v1/posts/{post['id']}")).status_code == 200
        await guest.get("/nothing-here", 404)
