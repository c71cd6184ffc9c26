"""The checks of `heliograph doctor`: what they find, and what they advise."""

import sys
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.x509.oid import NameOID

from node.operations.maintenance.deployment import IMAGE, SERVICE
from node.operations.maintenance.diagnosis import (
    DAY_MS,
    check_admin,
    check_backup,
    check_certificate,
    check_classifier,
    check_clock,
    check_disk,
    check_file_system,
    check_free_space,
    check_mail,
    check_open_files,
    check_proxy,
    check_public_url,
    check_purges,
    check_search,
    check_videos,
    unreadable_certificate,
)
from tests.test_layering import ROOT

NOW = datetime(2027, 1, 15, 8, tzinfo=UTC)
NOW_MS = int(NOW.timestamp() * 1000)


def certificate(*names, days):
    """A self-signed certificate that expires in `days`."""
    key = ed25519.Ed25519PrivateKey.generate()
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "test")])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1)
    builder = builder.not_valid_before(NOW - timedelta(90)).not_valid_after(NOW + timedelta(days, hours=1))
    alternatives = x509.SubjectAlternativeName([x509.DNSName(one) for one in names])
    made = builder.add_extension(alternatives, critical=False).sign(key, None)
    return made.public_bytes(serialization.Encoding.PEM)


GOOD = [
    check_proxy("", ["10.0.0.1"]),
    check_proxy("1.2.3.4", ["10.0.0.1"]),  # anybody on the internet can send these headers
    check_public_url("https://photos.example", is_public=True),
    check_public_url("http://localhost:8000", is_public=False),
    check_public_url("http://192.168.1.5:8000", is_public=True),
    check_clock(None, is_synchronised=True),
    check_disk("", "", 5 << 30),
    check_file_system("ext4"),
    check_free_space(5 << 30),
    check_backup(NOW_MS - 7 * DAY_MS, 0, NOW_MS, has_posts=True),
    check_certificate(certificate("photos.example", days=14), "photos.example", NOW_MS),
    check_certificate(certificate("*.example", days=80), "photos.example", NOW_MS),
    check_open_files(20_000, 10_000),
    check_mail("mail.example", ""),
    check_videos(is_supported=True),
]
BAD = [
    (check_proxy("172.17.0.1", []), "172.17.0.1"),
    (check_public_url("", is_public=True), "http.public_url"),
    (check_public_url("http://photos.example", is_public=True), "https"),
    (check_clock("this node's clock is 90 s behind", is_synchronised=True), "set the clock"),
    (check_clock(None, is_synchronised=False), "chrony"),
    (check_disk("quota", "", 0), "larger disk"),
    (check_disk("", "inodes", 1 << 30), "free some space"),
    (check_file_system("nfs4"), "move its data"),
    (check_file_system("tmpfs"), "move its data"),
    (check_file_system("overlay"), "mount a volume"),
    (check_file_system("exfat"), "ext4"),
    (check_free_space(5 << 20), "free some space"),
    (unreadable_certificate("/x.pem", "Permission denied"), "let the node's user read it"),
    (check_backup(NOW_MS - 8 * DAY_MS, 0, NOW_MS, has_posts=True), "backup create"),
    (check_backup(0, NOW_MS - 30 * DAY_MS, NOW_MS, has_posts=True), "backup create"),
    (check_certificate(certificate("photos.example", days=13), "photos.example", NOW_MS), "renew"),
    (check_certificate(certificate("photos.example", days=-1), "photos.example", NOW_MS), "renew"),
    (check_certificate(certificate("other.example", days=80), "photos.example", NOW_MS), "photos.example"),
    (check_certificate(b"no certificate", "photos.example", NOW_MS), "PEM"),
    (check_open_files(1024, 10_000), "LimitNOFILE=10000"),
    (check_admin("http://127.0.0.1:8000/setup/abc"), "/setup/abc"),
    (check_mail("mail.example", "535 wrong password"), "heliograph mail test"),
    (check_search("90 s behind", is_late=True), "heliograph node reindex"),
    (
        check_videos(is_supported=False),
        f"{sys.executable} -m pip install --constraint {ROOT}/requirements.lock 'av>",
    ),
    (check_videos(SERVICE, is_supported=False), "systemctl restart heliograph"),
    (check_videos(IMAGE, is_supported=False), "--build-arg EXTRAS='[video]'"),
    (check_videos(IMAGE, is_supported=False), "EXTRAS=[video] into the file .env"),
    (
        check_classifier("model.onnx", SERVICE, is_supported=False),
        "with Python 3.14" if sys.version_info >= (3, 15) else f"sudo {sys.executable} -m pip install",
    ),
    (check_open_files(1024, 30_000, SERVICE), "sudo heliograph setup"),
    (check_open_files(1024, 30_000, IMAGE), "--ulimit nofile=30000"),
    (check_backup(0, 0, NOW_MS, SERVICE, has_posts=True), "setup --backups"),
    (check_purges("", 60_000), "every node"),
]


@pytest.mark.parametrize("finding", GOOD, ids=lambda one: f"{one.check}: {one.found}" if one else "")
def test_good(finding):
    assert finding is None or (finding.ok and not finding.advice)


@pytest.mark.parametrize(("finding", "advice"), BAD, ids=[one.found for one, _ in BAD])
def test_problem(finding, advice):
    assert not finding.ok
    assert finding.found
    assert advice in finding.advice


def test_checks_that_do_not_apply():
    assert check_proxy("", []) is None
    assert check_public_url("", is_public=False) is None
    assert check_backup(0, NOW_MS - DAY_MS, NOW_MS, has_posts=True) is None  # a new site needs no advice yet
    assert check_backup(0, 0, NOW_MS, has_posts=False) is None
    assert check_admin("") is None
    assert check_mail("", "") is None
