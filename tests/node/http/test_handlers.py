"""Handlers called directly with a request and rows, and the data that the checks before them add."""

import msgspec
import pytest
import trio

from node.app import open_node
from node.features.accounts import directory_api as directory
from node.features.accounts.commands import SignedUp, SignUp
from node.features.follows import api as follows
from node.features.posts import reactions_api as reactions
from node.http import forwarded
from node.http.callers import caller_of
from node.http.idempotency import IdempotencyKeys
from node.http.pagination import PageQuery
from node.http.request import Request
from node.runtime.problems import Problem
from node.runtime.settings_sources import load
from node.runtime.site_settings import SiteChanges
from node.social.people import Signed
from storage.directory import DataDirectory
from tests.node.node_fixture import SMALL


@pytest.fixture
async def services(tmp_path):
    """The services of a node without listeners."""
    settings = load(flags=[*SMALL, "http.trusted_proxies=10.0.0.0/8"], environment={})
    with DataDirectory.open(tmp_path / "node", now=0) as data:
        async with open_node(data, settings, trio.Event()) as services:
            yield services


async def sign_up(services, name):
    """Return a request by a new user."""
    command = SignUp(name, "", "hash", b"", 0)
    made = (await services.database.do(services.partition_of_name(name), command, SignedUp)).result
    request = Request("POST", headers=[(b"idempotency-key", b"k")])
    request.signed = Signed(made.user, made.session, "user", 0)
    return request


@pytest.mark.slow
async def test_a_follow_handler_works_without_a_server(services):
    ada, bob = await sign_up(services, "ada"), await sign_up(services, "bob")
    keys = IdempotencyKeys(services.retry_key)
    for _ in range(2):  # the idempotency key is the same, so there is one follow
        async with keys.once(bob) as retry:
            made = await follows.follow_user(caller_of(services, bob, retry), ada.viewer)
        assert (made.status, made.body) == (200, b'{"status":"SUCCESS"}')
    assert "Heliograph-Token" in bob.answer_headers
    await services.database.require_visible(*range(services.partitions))
    with services.database.read() as rows:
        page = follows.followers(services, rows, bob.viewer, PageQuery(), ada.viewer)
        assert [user["username"] for user in msgspec.json.decode(page.body)["users"]] == ["bob"]
        found = directory.user_by_name(services, rows, bob.viewer, "ADA")
        assert msgspec.json.decode(found.body)["followed_by_me"] is True
        with pytest.raises(Problem, match="invalid_cursor"):
            reactions.likers(services, rows, bob.viewer, PageQuery(cursor="x"), 7)


async def test_a_changed_site_name_is_read_again(services):
    before = services.site.view()
    assert services.site.view() is before and before.name == ""
    await services.site.change(SiteChanges(name="Sun Club"))
    assert services.site.view().name == "Sun Club"


async def test_an_untrusted_proxy_is_reported_as_the_cause(services):
    sent = [(b"x-forwarded-for", b"198.51.100.7"), (b"x-forwarded-proto", b"https")]
    for peer, headers, is_ignored in (
        ("127.0.0.1", sent, True), ("127.0.0.1", [], False), ("10.1.2.3", sent, False),
    ):  # fmt: skip
        request = Request(headers=headers, peer=peer)
        assert ("http.trusted_proxies" in forwarded.hint(services, request)) is is_ignored
        assert forwarded.is_over_tls(services, request) is (peer == "10.1.2.3")
