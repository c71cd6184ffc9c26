"""Every client accepts an authority without key usage, as `openssl req -x509` makes it."""

import ssl
from contextlib import aclosing, closing
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from cli.client.admin_client import AdminClient
from cli.client.api_client import ApiClient
from cli.client.plain_download import downloading
from cli.operator import doctor
from node.buckets.client import Bucket
from node.buckets.signature import AccessKey
from node.features.certificates import authority
from node.features.mail import oauth
from node.runtime.guarded_client import GuardedClient
from node.runtime.settings import Acme
from tests.node.features.mail.test_smtp import send
from tests.node.features.oidc.fake_provider import FakeProvider
from tests.node.features.oidc.test_check import findings
from tests.node.mail_server import mail_server


def issue(name, extension, signer=None):
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    subject = x509.Name.from_rfc4514_string(f"CN={name}")
    certificate = (
        x509.CertificateBuilder(signer.subject if signer else subject, subject, key.public_key(), 1)
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=1))
        .add_extension(extension, critical=False)
        .sign(signer.key if signer else key, SHA256())
    )
    return SimpleNamespace(subject=subject, key=key, pem=certificate.public_bytes(Encoding.PEM))


@pytest.fixture
def own(tmp_path):
    """The authority's file, and a server's certificate and context."""
    root = issue("School", x509.BasicConstraints(ca=True, path_length=None))
    server = issue("Server", x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), root)
    private = server.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    (tmp_path / "root").write_bytes(root.pem)
    (tmp_path / "server").write_bytes(server.pem + private)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server")
    return SimpleNamespace(root=str(tmp_path / "root"), server=str(tmp_path / "server"), tls=tls)


@pytest.fixture
def https(own):
    with FakeProvider(own.tls) as server:
        server.answers = {"/file": (200, {}), "/bucket/file": (200, {})}
        yield server


@pytest.fixture
def trusted(own, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", own.root)


async def test_an_identity_provider(https, own, tmp_path):
    for path in (own.root, own.server):
        assert not await findings(https.settings(tmp_path, root_cert=path))


async def test_another_authority_is_refused_with_advice(https, tmp_path):
    (tmp_path / "other").write_bytes(issue("School", x509.BasicConstraints(ca=True, path_length=None)).pem)
    failures = await findings(https.settings(tmp_path, root_cert=str(tmp_path / "other")))
    assert "put the authority that signed it into oidc.root_cert" in failures["certificate"]


def test_an_acme_server(https, own):
    with authority._Network(Acme(root_cert=own.root)).session as session:
        assert session.get(f"{https.issuer}/file", verify=own.root).ok


@pytest.mark.parametrize(("security", "option"), [("starttls", "tls_context"), ("tls", "ssl_context")])
def test_a_mail_server(own, trusted, security, option):
    with mail_server(**{option: own.tls}) as server:
        send(server.port, security=security)
    assert len(server.mails) == 1


def test_a_server_of_mail_tokens(https, trusted):
    assert oauth._post(f"{https.issuer}/file", {})[0] == 200


def test_a_bucket(https, trusted):
    with closing(Bucket(f"{https.issuer}/bucket", "here", AccessKey("id", "secret"))) as bucket:
        assert bucket.request("GET", "file").status == 200


async def test_servers_of_federation_and_webhooks(https, trusted):
    async with aclosing(GuardedClient([f"127.0.0.1:{https.server_port}"])) as client:
        assert (await client.call("GET", f"{https.issuer}/file")).status == 200


def test_the_user_commands(https, trusted):
    with ApiClient(https.issuer, None) as api:
        assert api._client.get("/file").is_success
    with downloading(https.issuer, "/file", {}, 20) as response:
        assert response.read() == b"{}"


def test_the_admin_commands(https, trusted):
    with closing(AdminClient(https.issuer, "token")) as client:
        assert client.get("/file", dict) == {}


def test_the_doctor(https, trusted):
    with closing(doctor._connect(https.issuer, 20)) as link:
        link.request("GET", "/file")
        assert link.getresponse().read() == b"{}"
