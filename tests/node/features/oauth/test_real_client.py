"""Mastodon.py, unchanged, signs in to a node over HTTPS and uses it."""

import re
import ssl

import httpx
import pytest

from tests.cli.live import running
from tests.node.features.oauth.apps import bearer, fields_of
from tests.node.node_fixture import PASSWORD, picture
from tests.node.server.test_server import make_certificate

pytestmark = pytest.mark.proof


def code_from(address, username, cert):
    """Sign up, sign in and consent as in a browser. Returns the code that the page shows."""
    account = {"username": username, "password": PASSWORD}
    trust = ssl.create_default_context(cafile=cert)
    with httpx.Client(verify=trust, trust_env=False, follow_redirects=True) as browser:
        page = browser.get(address)
        browser.post(page.url.join("/v1/users"), json=account).raise_for_status()
        page = browser.post(page.url.join("/sign-in"), data=fields_of(page) | account)
        page = browser.post(page.url.join("/oauth/authorize"), data=fields_of(page))
    return re.search(r'id="code"[^>]* value="([^"]+)', page.text)[1]


def test_mastodon_py_signs_in_and_posts_a_photo(tmp_path):
    from mastodon import Mastodon, MastodonUnauthorizedError
    from requests import Session

    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    make_certificate(cert, key)
    with running(tmp_path / "node", f"http.tls_cert={cert}", f"http.tls_key={key}") as url, Session() as http:
        http.verify, http.trust_env = str(cert), False
        credentials = Mastodon.create_app("Darkroom", api_base_url=url, session=http)
        ada, bob = (Mastodon(*credentials, api_base_url=url, session=http) for _ in range(2))
        ada.log_in(code=code_from(ada.auth_request_url(), "ada", cert))
        token = bob.log_in(code=code_from(bob.auth_request_url(), "bob", cert))
        bob.account_follow(ada.me())
        photo = ada.media_post(picture(), "image/jpeg", description="Red", synchronous=True)
        status = ada.status_post("At #dusk", media_ids=[photo])
        assert bob.status_favourite(status).favourited
        (seen,) = bob.timeline_home()
        assert (seen.id, seen.tags[0].name, seen.media_attachments[0].description) == (
            status.id,
            "dusk",
            "Red",
        )
        assert http.get(seen.media_attachments[0].url).headers["content-type"] == "image/jpeg"
        redraft(ada, status)
        converse(ada, bob)
        reply_privately(ada, bob, Mastodon(api_base_url=url, session=http))
        bob.revoke_access_token()
        with pytest.raises(MastodonUnauthorizedError):
            Mastodon(access_token=token, api_base_url=url, session=http).me()


def redraft(ada, status):
    deleted = ada.status_delete(status)
    again = ada.status_post(deleted.text, media_ids=deleted.media_attachments)
    assert (again.content, again.media_attachments[0].description) == (status.content, "Red")
    assert ada.session.get(again.media_attachments[0].url).ok


def converse(ada, bob):
    sent = [ada.status_post(f"@bob {number}", visibility="direct").id for number in range(3)]
    (conversation,) = bob.conversations()
    answer = bob.status_reply(bob.status(conversation.last_status), "Yes")
    assert [status.id for status in ada.status_context(answer).ancestors] == sent


def reply_privately(ada, bob, visitor):
    photo = ada.media_post(picture((1, 2, 3)), "image/jpeg", synchronous=True)
    status = ada.status_post("For you", media_ids=[photo], visibility="private")
    answer = bob.status_reply(bob.status(status), "Thanks")
    own = status.url.replace("/p/", "/v1/posts/")
    ada.session.patch(own, json={"audience": "everyone"}, headers=bearer(ada.access_token)).raise_for_status()
    assert [(reply.id, reply.visibility) for reply in ada.status_context(status).descendants] == [
        (answer.id, "private")
    ]
    assert not visitor.status_context(status).descendants
