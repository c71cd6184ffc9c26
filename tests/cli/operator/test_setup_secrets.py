"""Setup tries each secret before it replaces another, and gives none to another server."""

import io
import re
import tomllib
from pathlib import Path

import pytest

from node.operations.backups.backup_keys import make_key
from tests.buckets import error, running_moto
from tests.cli.operator.test_setup import no_systemd, typed  # noqa: F401
from tests.node.features.cdn.test_cdn import cdn  # noqa: F401
from tests.node.features.certificates.scripted_ca import scripted_ca
from tests.node.mail_server import mail_server
from tests.node.server.test_server import make_certificate


class Terminal(io.BytesIO):
    def isatty(self):
        return True


@pytest.fixture
def setup(tmp_path, no_systemd):  # noqa: F811
    """Runs setup with `KEY=VALUE` as settings, and checks that a failure changes nothing."""

    def files():
        return {path: path.read_bytes() for path in tmp_path.glob("etc/**/*") if path.is_file()}

    def run(*words, code=0, stdin=None, yes=("--yes",)):
        before = files()
        words = [part for word in words for part in (("--set", word) if "=" in str(word) else (word,))]
        result = typed(no_systemd, "setup", *yes, *words, stdin=stdin, code=code)
        assert not code or files() == before
        return result.stderr

    return run


def secret(tmp_path, section, name):
    return Path(tomllib.loads((tmp_path / "etc/heliograph.toml").read_text())[section][name]).read_text()


@pytest.mark.slow
def test_mail_passwords(tmp_path, setup):
    from_stdin = ("--mail-password-file", "-")
    with mail_server("old") as old, mail_server("new") as new:
        first = (*old.settings, "--mail-user", "photos", *from_stdin)
        assert "535" in setup(*first, stdin="odl", code=1)
        setup(*first, stdin="old")
        assert "535" in setup(*from_stdin, stdin="odl", code=1)

        moving = ("--mail-server", f"127.0.0.1:{new.port}")
        for words in (moving, (f"mail.port={new.port}",), ("--mail-user", "other")):
            assert "--mail-password-file" in setup(*words, code=2)
        setup("--mail-server", "none")
        assert "for another mail server" in setup(*moving, code=2)
        printed = setup(*moving, stdin=Terminal(b"nwe\nnew\n"))
        assert len(re.findall(r"\b535\b", printed)) == 1  # a port may contain these digits
        assert secret(tmp_path, "mail", "password_file") == "new\n"

        setup(*from_stdin, "--no-trials", stdin="expired")
        setup(stdin=Terminal(b"\n" * 7 + b"new\ny\n"), yes=())  # Enter keeps each answer.
        assert secret(tmp_path, "mail", "password_file") == "new\n" and not old.mails + new.mails

        unusable = ("mail.security=starttls", *from_stdin)
        assert "--no-trials" in setup(*unusable, stdin="other", code=1)
        assert "warning: mail.password_file cannot be tried" in setup(*unusable, stdin="new")


@pytest.mark.slow
def test_passphrases(tmp_path, setup):
    def giving(passphrase, **expected):
        return setup("--backup-passphrase-file", "-", stdin=passphrase, **expected)

    setup("--backups", tmp_path / "first")
    generated = secret(tmp_path, "backup", "passphrase_file")
    assert "at least" in giving("short", code=1)
    (tmp_path / "second").mkdir()
    make_key(tmp_path / "second", bytes(32), "that of the second")
    assert "does not open" in setup("--backups", tmp_path / "second", code=1)
    setup("--backups", tmp_path / "second", stdin=Terminal(b"that of the second\n"))
    assert "does not open" in giving("that of the secnod", code=1)
    assert secret(tmp_path, "backup", "passphrase_file") == "that of the second\n"
    assert (tmp_path / "etc/heliograph/backup-passphrase.1").read_text() == generated


def test_the_header_for_purges(tmp_path, setup, cdn):  # noqa: F811
    (tmp_path / "wrong").write_text("AccessKey: guess")
    setup(*cdn.flags)
    assert "it refuses" in setup(f"http.purge_header_file={tmp_path / 'wrong'}", code=1)
    other = f"http.purge_url={cdn.url.replace('127.0.0.1', 'localhost')}/purge"
    assert "--set http.purge_header_file=FILE" in setup(other, code=2)
    setup("http.media_url=")
    assert "was not given for" in setup(cdn.flags[0], other, code=2)
    assert (len(cdn.purged), cdn.refused) == (1, 1)


@pytest.mark.slow
def test_keys_of_buckets(tmp_path, setup):
    reader = tmp_path / "reader"
    reader.write_text("reader\nsecret\n")
    with running_moto(tmp_path / "store") as store:
        store.fault = lambda request: (
            request.method == "PUT"
            and "=reader/" in request.headers["Authorization"]
            and error(403, "Denied")
        )
        setup(*store.flags, "--backups", store.url, "--backup-key-file", store.key_file)
        assert "refuses the key" in setup(f"storage.bucket_key_file={reader}", code=1)
        assert "refuses the key" in setup("--backup-key-file", reader, code=1)
        other = store.url.replace("127.0.0.1", "localhost")
        assert "was not given for" in setup(f"storage.bucket_url={other}", code=2)
        assert "for another host" in setup("--backups", other, code=2)
        assert list(store.bucket().list()) == []


def test_keys_of_certificates(tmp_path, setup, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in "ab":
        make_certificate(tmp_path / f"{name}.pem", tmp_path / f"{name}.key")
    setup("http.tls_cert=a.pem", "http.tls_key=a.key")
    assert "cannot be used" in setup("http.tls_key=b.key", code=1)

    (tmp_path / "binding").write_text("c2VjcmV0")
    with scripted_ca(tmp_path) as ca:
        (tmp_path / "etc/heliograph.toml").unlink()
        setup(*ca.flags, "acme.eab_key_id=1", "acme.eab_key_file=binding")
        assert "base64url" in setup("acme.eab_key_file=a.key", code=1)
        other = ca.settings.directory_url.replace("127.0.0.1", "localhost")
        assert "--set acme.eab_key_file=FILE" in setup(f"acme.directory_url={other}", code=2)
