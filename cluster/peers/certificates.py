"""Certificates of a cluster: its certificate authority (CA), those of nodes, and the TLS settings between
nodes.

All keys are ECDSA on P-256. A certificate names its node by one URI, `heliograph://<cluster>/<node>` in hex,
and by nothing else. The CA takes only the key from a certificate request, and chooses the name itself. `now`
is Unix time in ms; only a TLS handshake reads the machine's clock.
"""

import os
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Final

import blake3
import msgspec
from cryptography.exceptions import InvalidSignature, InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from cluster.late_imports import LateModule
from cluster.peers.hello import Name, parse_name

if TYPE_CHECKING:
    from cryptography import x509
    from cryptography.hazmat.primitives import serialization
else:
    x509 = LateModule("cryptography.x509")
    serialization = LateModule("cryptography.hazmat.primitives.serialization")

AUTHORITY_DAYS: Final = 20 * 365  # never renewed: the lifetime of a cluster
NODE_DAYS: Final = 30
# Certificates are valid from a little earlier, for peers whose clock is behind.
EARLIER: Final = timedelta(hours=1)
CSR_BYTES_MAX: Final = 8 << 10
NONCE_BYTES: Final = 12
FINGERPRINT_BYTES: Final = 32
_SEAL_PURPOSE: Final = "heliograph cluster authority"


class BadCertificate(Exception):
    """A certificate or a certificate request is invalid, which is the fault of its sender."""


class Authority(msgspec.Struct, frozen=True):
    certificate: bytes  # PEM
    key: bytes  # PEM, PKCS #8, not encrypted: must be encrypted before it is stored

    def __repr__(self) -> str:
        return f"Authority({fingerprint(self.certificate).hex()})"


class Credentials(msgspec.Struct, frozen=True):
    """A node's certificate and the CA that it trusts. `chain` and `key` are files, as `ssl` requires."""

    cluster: bytes
    node: bytes
    authority: bytes  # certificate of the CA, PEM
    chain: Path
    key: Path


# --- keys and requests -------------------------------------------------------------------------------
def new_key() -> bytes:
    """Make a private key: PEM, PKCS #8, not encrypted."""
    return _key_pem(ec.generate_private_key(ec.SECP256R1()))


def request(key: bytes, name: Name) -> bytes:
    """Make a certificate request for `key`, PEM. It proves that the sender has the key."""
    return (
        x509.CertificateSigningRequestBuilder()
        .subject_name(_subject(name.node.hex()))
        .add_extension(_uri(name), critical=False)
        .sign(_load_key(key), hashes.SHA256())
        .public_bytes(serialization.Encoding.PEM)
    )


# --- the authority -----------------------------------------------------------------------------------
def make_authority(cluster: bytes, now: int) -> Authority:
    key = ec.generate_private_key(ec.SECP256R1())
    start = _to_datetime(now)
    subject = _subject(f"heliograph cluster {cluster.hex()}")
    public = key.public_key()
    identifier = x509.SubjectKeyIdentifier.from_public_key(public)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(public)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start - EARLIER)
        .not_valid_after(start + timedelta(days=AUTHORITY_DAYS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_key_usage(signs_certificates=True), critical=True)
        .add_extension(identifier, critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(identifier), critical=False
        )
        .sign(key, hashes.SHA256())
    )
    return Authority(certificate.public_bytes(serialization.Encoding.PEM), _key_pem(key))


def issue(authority: Authority, csr: bytes, name: Name, now: int, *, days: int = NODE_DAYS) -> bytes:
    """Issue a certificate, PEM, for the key of `csr`, which must have signed the request. Everything else in
    the request is ignored. Raises BadCertificate."""
    public = _requested_key(csr)
    issuer = x509.load_pem_x509_certificate(authority.certificate)
    start = _to_datetime(now)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(_subject(name.node.hex()))
        .issuer_name(issuer.subject)
        .public_key(public)
        .serial_number(x509.random_serial_number())
        .not_valid_before(start - EARLIER)
        .not_valid_after(start + timedelta(days=days))
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_key_usage(signs_certificates=False), critical=True)
        .add_extension(
            x509.ExtendedKeyUsage(
                [x509.oid.ExtendedKeyUsageOID.SERVER_AUTH, x509.oid.ExtendedKeyUsageOID.CLIENT_AUTH]
            ),
            critical=False,
        )
        .add_extension(_uri(name), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(_public_key(issuer)), critical=False
        )
        .sign(_load_key(authority.key), hashes.SHA256())
    )
    return certificate.public_bytes(serialization.Encoding.PEM)


def seal_key(authority: Authority, cluster_secret: bytes) -> bytes:
    """Encrypt the CA's key, so that it can be stored and replicated. Only the cluster's secret decrypts
    it."""
    nonce = os.urandom(NONCE_BYTES)
    sealed = _seal(cluster_secret).encrypt(nonce, authority.key, authority.certificate)
    return nonce + sealed


def open_key(certificate: bytes, sealed: bytes, cluster_secret: bytes) -> Authority:
    """Decrypt the CA's key. Raises BadCertificate if secret, certificate and sealed key do not belong
    together."""
    try:
        key = _seal(cluster_secret).decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], certificate)
    except (InvalidTag, ValueError):
        raise BadCertificate("the CA's key cannot be decrypted with this cluster's secret") from None
    return Authority(certificate, key)


# --- inspecting certificates -------------------------------------------------------------------------
def fingerprint(certificate: bytes) -> bytes:
    """Return the SHA-256 of the DER form of a PEM certificate. Raises BadCertificate."""
    return _load(certificate).fingerprint(hashes.SHA256())


def verify(certificate: bytes, authority: bytes, now: int) -> Name:
    """Return the node that a certificate names, if this CA signed it and it is valid. Both are PEM. Raises
    BadCertificate."""
    mine, issuer = _load(certificate), _load(authority)
    try:
        mine.verify_directly_issued_by(issuer)
    except (ValueError, TypeError, InvalidSignature) as error:
        raise BadCertificate(f"not signed by the cluster's CA: {error}") from None
    moment = _to_datetime(now)
    if not mine.not_valid_before_utc <= moment <= mine.not_valid_after_utc:
        raise BadCertificate(
            f"valid from {mine.not_valid_before_utc.isoformat()} to {mine.not_valid_after_utc.isoformat()}"
        )
    try:
        names = mine.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        raise BadCertificate("it names no node") from None
    uris = names.get_values_for_type(x509.UniformResourceIdentifier)
    name = parse_name(uris[0]) if len(uris) == 1 else None
    if name is None:
        raise BadCertificate("its name is not that of a node")
    return name


def check_key(key: bytes) -> None:
    """Raise BadCertificate if this is not a node's private key."""
    _load_key(key)


def is_pair(key: bytes, certificate: bytes) -> bool:
    """Return whether a private key, PEM, belongs to a certificate. Raises BadCertificate."""
    return _load_key(key).public_key() == _load(certificate).public_key()


def expires_at(certificate: bytes) -> int:
    """Return the expiry in Unix ms. Raises BadCertificate."""
    return _milliseconds(_load(certificate).not_valid_after_utc)


def renew_at(certificate: bytes) -> int:
    """Return when a third of the validity is left, in Unix ms: then renewal can be retried for days."""
    loaded = _load(certificate)
    begin, end = _milliseconds(loaded.not_valid_before_utc), _milliseconds(loaded.not_valid_after_utc)
    return end - (end - begin) // 3


# --- TLS ---------------------------------------------------------------------------------------------
def server_context(credentials: Credentials) -> ssl.SSLContext:
    """TLS settings of the accepting side. A joining node has no certificate, so none is required; if there is
    one, the CA must have signed it."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_OPTIONAL
    context.num_tickets = 0  # links last long, so resumption saves nothing
    return _configure(context, credentials)


def client_context(credentials: Credentials) -> ssl.SSLContext:
    return _configure(ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), credentials)


def joiner_context(authority: bytes | None) -> ssl.SSLContext:
    """TLS settings of a node without a certificate. Without `authority` any server is accepted. Then nothing
    secret may be sent, and nothing received may be trusted except a CA certificate with a known
    fingerprint."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False
    if authority is None:
        context.verify_mode = ssl.CERT_NONE
    else:
        _trust(context, authority)
    return context


def _configure(context: ssl.SSLContext, credentials: Credentials) -> ssl.SSLContext:
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    context.check_hostname = False  # nodes are identified by their ids, at any address
    _trust(context, credentials.authority)
    try:
        context.load_cert_chain(credentials.chain, credentials.key)
    except ssl.SSLError as error:
        raise BadCertificate(f"{credentials.chain} and {credentials.key}: {error.reason or error}") from None
    return context


def _trust(context: ssl.SSLContext, authority: bytes) -> None:
    try:
        context.load_verify_locations(cadata=authority.decode("ascii"))
    except (ssl.SSLError, ValueError):
        raise BadCertificate("the CA's certificate is invalid") from None


# --- parsing and encoding ----------------------------------------------------------------------------
def _requested_key(csr: bytes) -> ec.EllipticCurvePublicKey:
    if len(csr) > CSR_BYTES_MAX:
        raise BadCertificate(f"a certificate request of {len(csr)} bytes: expected at most {CSR_BYTES_MAX}")
    try:
        loaded = x509.load_pem_x509_csr(csr)
        public = loaded.public_key()
        signed = loaded.is_signature_valid
    except (ValueError, TypeError) as error:
        raise BadCertificate(f"not a certificate request: {error}") from None
    if not isinstance(public, ec.EllipticCurvePublicKey) or not isinstance(public.curve, ec.SECP256R1):
        raise BadCertificate("the key in the request is not on the curve P-256")
    if not signed:
        raise BadCertificate("the request is not signed by its key")
    return public


def _load(certificate: bytes) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(certificate)
    except ValueError:
        raise BadCertificate("not a certificate in PEM") from None


def _public_key(certificate: x509.Certificate) -> ec.EllipticCurvePublicKey:
    public = certificate.public_key()
    if not isinstance(public, ec.EllipticCurvePublicKey):
        raise BadCertificate("the key in the certificate is not on the curve P-256")
    return public


def _load_key(key: bytes) -> ec.EllipticCurvePrivateKey:
    try:
        loaded = serialization.load_pem_private_key(key, password=None)
    except (ValueError, TypeError) as error:
        raise BadCertificate(f"not a private key in PEM: {error}") from None
    if not isinstance(loaded, ec.EllipticCurvePrivateKey):
        raise BadCertificate("the key is not on the curve P-256")
    return loaded


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def _seal(cluster_secret: bytes) -> ChaCha20Poly1305:
    return ChaCha20Poly1305(blake3.blake3(cluster_secret, derive_key_context=_SEAL_PURPOSE).digest())


def _subject(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)])


def _uri(name: Name) -> x509.SubjectAlternativeName:
    return x509.SubjectAlternativeName([x509.UniformResourceIdentifier(name.uri)])


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def _to_datetime(now: int) -> datetime:
    return datetime.fromtimestamp(now // 1000, UTC)


def _milliseconds(moment: datetime) -> int:
    return round(moment.timestamp()) * 1000
