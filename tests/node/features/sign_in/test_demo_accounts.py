"""The sign-in page names accounts only in a demo, and only to browsers on its machine."""

import pytest

from node.features.sign_in.demo_accounts import DemoAccounts, is_local_visit
from node.http.request import Request
from tests.node.web.visitors import Visitor

ACCOUNTS = DemoAccounts(("chiara", "bruno"), "open-sesame", admin="chiara")


async def sign_in_page(node, **headers):
    async with Visitor(node, **headers) as visitor:
        return (await visitor.get("/sign-in")).text


async def test_only_a_demo_says_how_to_get_in(node):
    assert 'id="demo"' not in await sign_in_page(node)
    ACCOUNTS.save(node.data)
    page = await sign_in_page(node)
    assert "“open-sesame”" in page and "The admin is “chiara”." in page and "password: bruno." in page
    assert "Passwort „open-sesame“" in await sign_in_page(node, **{"Accept-Language": "de"})
    async with Visitor(node) as visitor:
        assert "open-sesame" in (await visitor.sign_in("chiara", "mistyped")).text


async def test_a_demo_may_have_one_account_and_no_admin(node):
    DemoAccounts(("chiara",), "open-sesame", admin=None).save(node.data)
    page = await sign_in_page(node)
    assert "without an admin" in page and "same password" not in page


async def test_visitors_through_a_proxy_get_no_name_and_no_password(node):
    ACCOUNTS.save(node.data)
    for headers in ({"Host": "demo.example"}, {"X-Forwarded-For": "192.0.2.1"}):
        page = await sign_in_page(node, **headers)
        assert "The terminal" in page and "open-sesame" not in page and "chiara" not in page


@pytest.mark.parametrize(("peer", "is_local"), [("::1", True), ("192.0.2.1", False), ("", False)])
def test_a_visit_is_local_only_over_loopback(peer, is_local):
    assert is_local_visit(Request(peer=peer, headers=[(b"host", b"localhost:8000")])) == is_local
