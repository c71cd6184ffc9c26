"""Missing and damaged files in `keys/`: the node replaces what it can create again, and otherwise says what
to do. Older data directories have no fingerprint of the secret, so it is checked against the rows."""

import os
import stat

import pytest
from click.testing import CliRunner

from cli.main import main
from node.runtime.cluster_secret import SecretLost
from node.runtime.tokens import SECRET_BYTES
from tests.node.cluster_fixture import ready, running_cluster
from tests.node.node_fixture import PASSWORD, picture, running

NAMES = ("ada", "bob", "cy", "dan")
DAMAGES = {
    "missing": lambda secret: None,
    "empty": lambda secret: b"",
    "cut short": lambda secret: secret[:17],
    "one bit": lambda secret: bytes([secret[0] ^ 4]) + secret[1:],
    "other data's": lambda secret: os.urandom(SECRET_BYTES),
}


def replace(path, content):
    path.unlink()
    if content is not None:
        path.write_bytes(content)


def heliograph(*words, code=0, stdin=None):
    done = CliRunner().invoke(main, [*map(str, words)], input=stdin)
    assert done.exit_code == code, (done.exit_code, done.output, done.exception)
    return done.output


async def refuses(data, words):
    with pytest.RaisesGroup(
        pytest.RaisesExc(SecretLost, match=words), allow_unwrapped=True, flatten_subgroups=True
    ):
        async with running(data):
            pass


@pytest.mark.slow
@pytest.mark.parametrize("has_fingerprint", [pytest.param(True, marks=pytest.mark.slow), False])
async def test_a_node_does_not_start_with_a_wrong_secret(tmp_path, has_fingerprint):
    data = tmp_path / "node"
    async with running(data) as node:
        for name in NAMES:
            await node.sign_up(name)
    path = data / "keys" / "cluster.secret"
    secret = path.read_bytes()
    for damage in DAMAGES.values():
        replace(path, damage(secret))
        if not has_fingerprint:
            (data / "secret.fingerprint").unlink(missing_ok=True)
        await refuses(data, "heliograph keys restore")
        assert "cluster.secret" in heliograph("node", "check", "--data", data, code=1)
        (tmp_path / "copy").write_bytes(secret)
        heliograph("keys", "restore", "--data", data, "--from", tmp_path / "copy")
        assert path.read_bytes() == secret
    heliograph("node", "check", "--data", data)
    async with running(data) as node:
        await node.sign_in("ada")
        taken = await node.http.post("/v1/users", json={"username": "Ada", "password": PASSWORD})
        assert taken.status_code == 409


async def test_the_secret_can_be_restored_from_a_backup_and_a_wrong_one_is_rejected(tmp_path):
    data, keys = tmp_path / "node", tmp_path / "node" / "keys"
    (tmp_path / "passphrase").write_text("long enough\n")
    async with running(data) as node:
        await node.sign_up("ada")
        made = await node.admin.post(
            "/v1/admin/backups", json={"destination": str(tmp_path / "backups"), "passphrase": "long enough"}
        )
        assert '"path"' in made.text
    secret = (keys / "cluster.secret").read_bytes()
    line = heliograph("keys", "export", "--data", data)
    (keys / "cluster.secret").unlink()
    wrong = line[:-3] + ("00" if line[-3:-1] != "00" else "11") + "\n"
    assert "not the secret" in heliograph("keys", "restore", "--data", data, stdin=wrong, code=1)
    heliograph("keys", "restore", "--data", data, stdin="nonsense\n", code=1)
    assert not (keys / "cluster.secret").exists()
    source = ("--from", tmp_path / "backups", "--passphrase-file", tmp_path / "passphrase")
    heliograph("keys", "restore", "--data", data, *source)
    assert (keys / "cluster.secret").read_bytes() == secret
    (keys / "cluster.secret").unlink()
    heliograph("keys", "restore", "--data", data, stdin=line)
    assert (keys / "cluster.secret").read_bytes() == secret


@pytest.mark.slow
async def test_a_member_can_get_the_secret_from_another_member(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        pass
    (b.data / "keys" / "cluster.secret").unlink()
    (b.data / "secret.fingerprint").unlink()
    await refuses(b.data, "of another member")
    heliograph("keys", "restore", "--data", b.data, "--from", a.data)
    async with running(a.data) as first, running(b.data) as second:
        for node in (first, second):
            await ready(node)


@pytest.mark.slow
async def test_a_damaged_signing_key_is_replaced(tmp_path):
    data = tmp_path / "node"
    async with running(data) as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
    (key,) = (data / "keys" / "tokens").glob("*.json")
    whole = key.read_bytes()
    at = whole.index(b'"public":"') + 12
    for content in (b"", whole[: len(whole) // 2], whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]):
        key.write_bytes(content)
        async with running(data) as node:
            again = await node.sign_in("ada")
            assert len(await again.feed()) == 1
            refreshed = await node.http.post(
                "/v1/sessions/refresh", json={"refresh_token": again.refresh_token}
            )
            assert refreshed.status_code == 200
        assert not key.exists() and list(key.parent.glob("*.damaged"))


@pytest.mark.slow
async def test_an_invalid_admin_token_is_replaced_and_admits_nobody(tmp_path):
    data = tmp_path / "node"
    async with running(data):
        pass
    for content in (b"", b"\n", b"abc", b"\xff\xfe" * 20):
        (data / "keys" / "admin.token").write_bytes(content)
        async with running(data) as node:
            assert (await node.admin.get("/v1/admin/status")).status_code == 200, content
            for given in ("", "Bearer", "Bearer abc"):
                answer = await node.admin.get("/v1/admin/status", headers={"Authorization": given})
                assert answer.status_code == 401, (content, given)


@pytest.mark.slow
async def test_the_permissions_of_readable_keys_are_restricted_at_the_start(tmp_path):
    data = tmp_path / "node"
    async with running(data):
        pass
    for path in (data / "keys").rglob("*"):
        path.chmod(0o755 if path.is_dir() else 0o644)
    async with running(data):
        modes = {stat.S_IMODE(path.stat().st_mode) & 0o077 for path in (data / "keys").rglob("*")}
    assert modes == {0}


@pytest.mark.slow
async def test_the_certificate_and_key_of_a_member_are_created_again(tmp_path):
    async with running_cluster(tmp_path, "ab") as (a, b):
        pass
    keys = b.data / "keys"
    for name in ("node.key", "node.pem", "ca.pem"):
        for content in (b"", (keys / name).read_bytes()[:100], None):
            replace(keys / name, content)
        async with running(a.data) as first, running(b.data) as second:
            for node in (first, second):
                await ready(node)


@pytest.mark.slow
async def test_a_lost_boot_count_is_restored_from_the_rows(tmp_path):
    data = tmp_path / "node"
    for _ in range(2):
        async with running(data) as node:
            pass
    boots = 2
    for content in (None, b"", b"1", b"\xff\n"):
        replace(data / "boots", content)
        for _ in range(2):
            async with running(data) as node:
                before, boots = boots, (await node.admin.get("/v1/admin/status")).json()["boots"]
                assert boots > before, content


@pytest.mark.slow
async def test_a_single_node_restored_from_a_copy_starts_after_its_boot_count_is_reset(tmp_path):
    data = tmp_path / "node"
    for _ in range(2):
        async with running(data):
            pass
    (data / "boots").write_text("0\n")
    heliograph("node", "reset-boots", "--data", data)
    async with running(data) as node:
        assert (await node.http.get("/healthz")).status_code == 200
