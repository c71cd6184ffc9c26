"""Backups of a real node: consistent while the node works, incremental, encrypted, and restored under a new
identity."""

import errno
import json
import os
import resource
import shutil
import tarfile
from contextlib import closing
from pathlib import Path

import msgspec
import pytest
import trio

from cluster.partition.keys import HEADS_PARTITION, INSTALLS, InstallKey, InstallRow
from node.app import open_node
from node.features.accounts import commands as accounts
from node.operations.backups import backup as backup_module
from node.operations.backups.backup import check_intact
from node.operations.backups.backup_format import (
    MANIFEST,
    BackupError,
    backups_in,
    blob_entries,
    blob_path,
    open_backup,
    read_secret,
    read_summary,
)
from node.operations.backups.backup_keys import KEY_FILES, change_passphrase, open_key
from node.operations.backups.restore import restore
from node.operations.backups.seal import WrongPassphrase
from node.operations.backups.sites import find_backup
from node.operations.backups.verification import verify
from node.operations.maintenance.check import check
from node.runtime.disk_space import DiskSpaceMonitor
from node.runtime.settings_sources import load
from node.social.keys import UserKey
from node.social.records import USERS
from storage.directory import DataDirectory
from storage.part_list import PART_BYTES
from storage.shard import Shard
from storage.space import DiskSpace
from tests.node.node_fixture import SMALL, large_picture, picture, running

PASSPHRASE = "two words or more"
NOW = 1_800_000_000.0


def silent(_what, _done, _total):
    pass


async def back_up(node, destination, passphrase=PASSPHRASE):
    """Return the lines of the response, decoded."""
    body = {"destination": str(destination), "passphrase": passphrase}
    answer = await node.admin.post("/v1/admin/backups", json=body)
    assert answer.status_code == 200, answer.text
    return [json.loads(line) for line in answer.text.splitlines()]


@pytest.mark.slow
async def test_a_restored_backup_has_all_data_and_a_new_identity(tmp_path):
    destination, data = tmp_path / "backups", tmp_path / "node"
    async with running(data) as node:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        await bob.follow(ada)
        post = await ada.post_photo(picture(), caption="kept")
        await bob.call("POST", f"/v1/posts/{post['id']}/like")
        await node.settled()
        lines = await back_up(node, destination)
        assert [line["type"] for line in lines[-1:]] == ["made"]
        await ada.post_photo(picture((1, 2, 3)), caption="too late")
    (backup,) = backups_in(destination)
    assert verify(backup, silent).damage_count == 0 == verify(backup, silent, PASSPHRASE).damage_count
    made = restore(backup, tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    assert made.node_id != read_summary(backup).node_id and made.missing_count == 0
    async with running(tmp_path / "restored") as node:
        bob = await node.sign_in("bob")
        (found,) = await bob.feed()
        assert (found["caption"], found["like_count"], found["liked_by_me"]) == ("kept", 1, True)
        assert (await node.http.get(found["photo_url"])).status_code == 200
        await bob.post_photo(picture((9, 9, 9)))  # new ids do not collide with restored ones
        assert len(await bob.feed()) == 2


@pytest.mark.slow
async def test_a_second_backup_adds_only_new_blobs_and_both_are_complete(tmp_path):
    destination = tmp_path / "backups"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        first = (await back_up(node, destination))[-1]
        again = (await back_up(node, destination))[-1]
        await ada.post_photo(picture((0, 0, 255)))
        third = (await back_up(node, destination))[-1]
    assert first["blobs"] == first["blobs_new"] > 0
    assert (again["blobs"], again["blobs_new"]) == (first["blobs"], 0)
    assert third["blobs"] - again["blobs"] == third["blobs_new"] > 0
    assert len(backups_in(destination)) == 3
    for backup in backups_in(destination):
        assert verify(backup, silent).damage_count == 0 == verify(backup, silent, PASSPHRASE).damage_count
    assert find_backup(destination) == backups_in(destination)[-1]


@pytest.mark.slow
async def test_a_backup_during_writes_is_consistent(tmp_path):
    """A follow is stored with the follower and with the followed user. A backup contains both records or can
    restore the missing one from a message."""
    async with running(tmp_path / "node") as node:
        users = [await node.sign_up(f"user{number}") for number in range(4)]

        async def busy(user):
            while True:
                for other in users:
                    if other is not user:
                        await user.follow(other)
                for other in users:
                    await user.call("DELETE", f"/v1/users/{other.id}/follow")

        async with trio.open_nursery() as nursery:
            for user in users:
                nursery.start_soon(busy, user)
            await trio.sleep(0.1)
            made = (await back_up(node, tmp_path / "backups"))[-1]
            nursery.cancel_scope.cancel()
    restore(find_backup(tmp_path / "backups"), tmp_path / "restored", PASSPHRASE, now=NOW, on_progress=silent)
    assert made["type"] == "made"
    async with running(tmp_path / "restored") as node:
        await node.settled()
        for name in ("user0", "user1", "user2", "user3"):
            user = await node.sign_in(name)
            following = (await user.call("GET", f"/v1/users/{user.id}/following"))["users"]
            me = await user.call("GET", "/v1/users/me")
            assert me["following_count"] == len(following)
            for other in following:
                followers = (await user.call("GET", f"/v1/users/{other['id']}/followers"))["users"]
                assert user.id in [follower["id"] for follower in followers]


def change(path, place, by=lambda byte: byte ^ 1):
    data = bytearray(path.read_bytes())
    data[place] = by(data[place])
    path.write_bytes(data)


@pytest.mark.slow
async def test_damaged_files_are_detected_and_not_restored(tmp_path):
    destination = tmp_path / "backups"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        await back_up(node, destination)
    backup = find_backup(destination)
    digest, _ = next(blob_entries(open_backup(backup, PASSPHRASE)))
    name = open_key(destination, PASSPHRASE).name_of(digest)
    change(blob_path(destination / "encrypted", name), 100)
    for passphrase, shown in ((None, name), (PASSPHRASE, digest.hex())):
        found = verify(backup, silent, passphrase)
        assert found.damage_count == 1 and shown in found.damage[0]
    made = restore(backup, tmp_path / "without", PASSPHRASE, now=NOW, on_progress=silent)
    assert made.missing == (digest.hex(),)
    change(backup / "shards" / "00.mdb", 5000)
    assert verify(backup, silent).damage_count == 2 == verify(backup, silent, PASSPHRASE).damage_count
    with pytest.raises(BackupError, match=r"00\.mdb"):
        restore(backup, tmp_path / "never", PASSPHRASE, now=NOW, on_progress=silent)
    assert not (tmp_path / "never").exists()


@pytest.mark.slow
async def test_a_backup_reveals_nothing_without_its_passphrase(tmp_path):
    destination, photo = tmp_path / "backups", picture()
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada.lovelace")
        await ada.post_photo(photo, caption="A quiet harbour")
        await back_up(node, destination)
    backup = find_backup(destination)
    secret = read_secret(backup, PASSPHRASE)
    known = [digest for digest, _ in blob_entries(open_backup(backup, PASSPHRASE))]
    files = [path for path in destination.rglob("*") if path.is_file()]
    kept = b"".join(str(path).encode() + path.read_bytes() for path in files)
    words = [b"lovelace", b"quiet harbour", photo[200:260], secret, b"$argon2", b"JFIF", b"WEBP"]
    assert known and len(secret) == 32
    for word in [*words, *known, *(digest.hex().encode() for digest in known)]:
        assert word not in kept
    with pytest.raises(BackupError, match="passphrase"):
        open_backup(backup, "not the passphrase")
    with pytest.raises(BackupError, match="passphrase"):
        open_backup(backup, None)


@pytest.mark.slow
async def test_exchanged_files_are_detected(tmp_path):
    destination = tmp_path / "backups"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        await back_up(node, destination)
        await ada.call("PATCH", "/v1/users/me", json={"bio": "changed"})
        await back_up(node, destination)
    old, new = backups_in(destination)
    kept = {path: path.read_bytes() for path in destination.rglob("*") if path.is_file()}

    def damage():
        """Return the number of damaged files found with the passphrase and without it. Someone who exchanges
        files on purpose can make their checksums match."""
        found = [verify(new, silent, passphrase).damage_count for passphrase in (PASSPHRASE, None)]
        for path, data in kept.items():
            path.write_bytes(data)
        return found

    shutil.copy(old / "shards" / "00.mdb", new / "shards" / "00.mdb")
    assert damage() == [1, 0]
    shutil.copy(new / "shards" / "01.mdb", new / "shards" / "00.mdb")
    assert damage() == [1, 0]
    one, other = sorted(path for path in (destination / "encrypted").rglob("*") if path.is_file())[:2]
    shutil.copy(one, other)
    assert damage() == [1, 0]
    one.write_bytes(kept[one][:-40])
    assert damage() == [1, 1]
    one.unlink()
    assert damage() == [1, 1]
    shutil.copy(old / "blobs.txt", new / "blobs.txt")
    assert damage()[0] >= 1
    summary = json.loads((new / MANIFEST).read_bytes())
    (new / MANIFEST).write_bytes(json.dumps({**summary, "began": "2031-01-01T00:00:00.000Z"}).encode())
    with pytest.raises(BackupError, match="changed"):
        restore(new, tmp_path / "never", PASSPHRASE, now=NOW, on_progress=silent)
    renamed = old.rename(destination / "99991231T000000Z-00000000")  # to look like the newest
    assert find_backup(destination) == new
    with pytest.raises(BackupError, match="renamed"):
        restore(renamed, tmp_path / "never", PASSPHRASE, now=NOW, on_progress=silent)
    assert not (tmp_path / "never").exists()


@pytest.mark.slow
async def test_the_passphrase_can_be_changed_without_rewriting_the_backups(tmp_path):
    destination, second = tmp_path / "backups", "für später noch eines"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        await back_up(node, destination)
        before = {path: path.stat().st_mtime_ns for path in destination.rglob("*") if path.is_file()}
        assert change_passphrase(destination, PASSPHRASE, second, keep=True) == 2
        assert change_passphrase(destination, PASSPHRASE, "another long one", keep=False) == 2
        changed = {path.name for path, at in before.items() if path.stat().st_mtime_ns != at}
        assert changed == set(KEY_FILES)
        assert "passphrase" in (await back_up(node, destination))[-1]["reason"]
        made = (await back_up(node, destination, second.replace("ü", "u\u0308").replace("ä", "a\u0308")))[-1]
        assert made["type"] == "made" and made["blobs_new"] == 0
    with pytest.raises(WrongPassphrase):
        open_key(destination, PASSPHRASE)
    (destination / KEY_FILES[0]).write_bytes(b"lost")
    for backup in backups_in(destination):
        assert verify(backup, silent, "another long one").damage_count == 0


@pytest.mark.slow
async def test_backups_in_the_old_format_stay_readable_and_new_ones_are_encrypted(tmp_path):
    fixture = Path(__file__).parents[3] / "fixtures" / "format-1" / "backup.tar.xz"
    with tarfile.open(fixture) as archive:
        archive.extractall(tmp_path, filter="fully_trusted")
    destination, passphrase = tmp_path / "backup", "a passphrase of the first release"
    (old,) = backups_in(destination)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        made = (await back_up(node, destination))[-1]
    assert made["unencrypted"] == 1 and made["blobs_new"] == made["blobs"] > 0
    assert verify(old, silent).damage_count == 0 == verify(old, silent, passphrase).damage_count
    restore(old, tmp_path / "old", passphrase, now=NOW, on_progress=silent)
    with pytest.raises(BackupError, match="2 sites"):
        find_backup(destination)
    restore(Path(made["path"]), tmp_path / "new", PASSPHRASE, now=NOW, on_progress=silent)


async def test_impossible_backups_and_restores_are_rejected_without_leaving_files(tmp_path):
    foreign = tmp_path / "foreign"
    foreign.mkdir()
    (foreign / "letter.txt").write_text("mine")
    async with running(tmp_path / "node") as node:
        assert "holds letter.txt" in (await back_up(node, foreign))[-1]["reason"]
        assert "lies in the node's data" in (await back_up(node, node.data / "here"))[-1]["reason"]
        assert "absolute" in (await back_up(node, "relative"))[-1]["reason"]
        body = {"destination": str(tmp_path / "b"), "passphrase": "short"}
        assert (await node.admin.post("/v1/admin/backups", json=body)).status_code == 422
        await back_up(node, tmp_path / "backups")
    assert os.listdir(foreign) == ["letter.txt"]
    backup = find_backup(tmp_path / "backups")
    with pytest.raises(BackupError, match="not empty"):
        restore(backup, tmp_path / "node", PASSPHRASE, now=NOW, on_progress=silent)
    with pytest.raises(BackupError, match="passphrase"):
        restore(backup, tmp_path / "new", "not the passphrase", now=NOW, on_progress=silent)
    assert not (tmp_path / "new").exists()
    summary = read_summary(backup)
    newer = msgspec.structs.replace(summary, format=summary.format + 1)
    (backup / MANIFEST).write_bytes(msgspec.json.encode(newer))
    with pytest.raises(BackupError, match="format"):
        verify(backup, silent)


async def test_a_full_disk_is_named_by_a_backup_and_a_restore(tmp_path, monkeypatch):
    def fill(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    async with running(tmp_path / "node") as node:
        await back_up(node, tmp_path / "backups")
        monkeypatch.setattr("node.operations.backups.backup._copy_shard", fill)
        (*_, failed) = await back_up(node, tmp_path / "full")
    assert failed["type"] == "failed" and f"not enough space in {tmp_path / 'full'}" in failed["reason"]
    assert backups_in(tmp_path / "full") == []
    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (8192, limits[1]))  # less than a shard
    try:
        with pytest.raises(BackupError, match=f"not enough space in {tmp_path}"):
            restore(
                find_backup(tmp_path / "backups"), tmp_path / "new", PASSPHRASE, now=NOW, on_progress=silent
            )
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert sorted(os.listdir(tmp_path)) == ["backups", "full", "node"]


@pytest.mark.slow
async def test_a_removed_disk_ends_a_backup_with_one_clear_line(tmp_path, monkeypatch):
    destination, process_some = tmp_path / "backups", backup_module.process_some

    async def remove_first(items, process):
        shutil.rmtree(destination)
        return await process_some(items, process)

    monkeypatch.setattr(backup_module, "process_some", remove_first)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        (*_, failed) = await back_up(node, destination)
        assert failed["type"] == "failed" and f"{destination} cannot be used any more" in failed["reason"]
        assert not destination.exists()  # nothing is written under the mount point


@pytest.mark.slow
async def test_a_backup_that_does_not_fit_is_rejected_at_once(tmp_path, monkeypatch):
    destination, data = tmp_path / "backups", tmp_path / "restored"
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(large_picture(PART_BYTES))
        await back_up(node, destination)
    backup = find_backup(destination)
    free = sum(file.size for file in open_backup(backup, PASSPHRASE).manifest.files) + 1000
    with monkeypatch.context() as patched:
        patched.setattr("node.operations.backups.restore.measure", lambda _: DiskSpace(free, free))
        with pytest.raises(BackupError, match="restore --without-photos"):
            restore(backup, data, PASSPHRASE, now=NOW, on_progress=silent)
        restore(backup, data, PASSPHRASE, now=NOW, on_progress=silent, with_photos=False)
    monkeypatch.setattr(DiskSpaceMonitor, "room_bytes", 1000)
    async with running(data) as node:
        body = {"backup": str(destination), "passphrase": PASSPHRASE}
        answer = await node.admin.post("/v1/admin/backups/restore-photos", json=body)
        (failed,) = map(json.loads, answer.text.splitlines())
        assert failed["type"] == "failed" and "more machines" in failed["reason"]


@pytest.mark.slow
async def test_missing_files_are_named_and_restored_from_an_older_backup(tmp_path):
    complete, body = tmp_path / "complete", {"passphrase": PASSPHRASE}
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        posts = [await ada.post_photo(data) for data in (picture(), large_picture(PART_BYTES + 1000))]
        await node.settled()
        total = (await back_up(node, complete))[-1]["blobs"]
        stored = sorted((tmp_path / "node" / "blobs").glob("*/*/*"), key=lambda path: path.stat().st_size)
        for path in (stored[0], stored[-1]):  # a small variant, and the first part of the large photo
            path.unlink()
        made = (await back_up(node, tmp_path / "incomplete"))[-1]
        assert (made["blobs"], made["missing_count"], made["unreachable"]) == (total - 2, 2, [])
        assert {photo["username"] for photo in made["missing"]} == {"ada"}
        assert [posts[1]["id"]] in [photo["posts"] for photo in made["missing"]]

        for source, restored, missing in ((tmp_path / "incomplete", 0, 2), (complete, 2, 0)):
            answer = await node.admin.post(
                "/v1/admin/backups/restore-photos", json={**body, "backup": str(source)}
            )
            result = json.loads(answer.text.splitlines()[-1])
            assert (result["restored"], result["missing_count"], result["failed"]) == (restored, missing, 0)
        answer = await node.admin.post(
            "/v1/admin/backups/restore-photos", json={**body, "backup": str(tmp_path)}
        )
        assert json.loads(answer.text)["reason"] == f"{tmp_path} contains no backups"
    assert check(tmp_path / "node", silent).damage == ()


async def test_a_backup_does_not_contain_the_nodes_keys(tmp_path):
    async with running(tmp_path / "node") as node:
        await node.sign_up("ada")
        await back_up(node, tmp_path / "backups")
    kept = b"".join(path.read_bytes() for path in (tmp_path / "backups").rglob("*") if path.is_file())
    keys = [path for path in (tmp_path / "node" / "keys").rglob("*") if path.is_file()]
    private = [json.loads(path.read_bytes())["private"] for path in keys if path.parent.name == "tokens"]
    secret = (tmp_path / "node" / "keys" / "cluster.secret").read_bytes()
    token = (tmp_path / "node" / "keys" / "admin.token").read_bytes()
    assert private and all(text.encode() not in kept for text in private)
    assert secret not in kept and token not in kept


async def test_a_frozen_copy_does_not_contain_later_writes(tmp_path):
    settings = load(flags=SMALL, environment={})
    with DataDirectory.open(tmp_path / "node", now=0) as directory:
        async with open_node(directory, settings, trio.Event()) as services:
            home = services.partition_of_name("ada")
            frozen = await services.engine.freeze()
            command = accounts.SignUp("ada", "", "hash", b"", 0)
            made = (await services.database.do(home, command, accounts.SignedUp)).result
            await services.engine.visible(home)
            copy = tmp_path / "copy"
            copy.mkdir()
            with open(copy / "data.mdb", "xb") as file:
                frozen[home & 1].copy_to(file.fileno())
            for shard in frozen:
                shard.close()
            with services.database.read() as rows:
                assert USERS.has(rows, UserKey(made.user))
    shard = Shard(copy)
    with shard.reading() as rows:
        assert not USERS.has(rows, UserKey(made.user))
    shard.close()


@pytest.mark.slow
async def test_a_backup_ends_when_its_client_disconnects(tmp_path):
    destination = tmp_path / "backups"
    body = {"destination": str(destination), "passphrase": PASSPHRASE}
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        await ada.post_photo(picture())
        async with node.admin.stream("POST", "/v1/admin/backups", json=body) as answer:
            await anext(answer.aiter_lines())
        with trio.fail_after(10):
            while list(destination.glob("*.new")):
                await trio.sleep(0.01)
        before = len(backups_in(destination))
        assert (await back_up(node, destination))[-1]["type"] == "made"
        assert len(backups_in(destination)) == before + 1


def test_a_shard_with_an_unfinished_snapshot_is_not_backed_up(tmp_path):
    with closing(Shard(tmp_path / "shard", map_bytes=1 << 24)) as shard:
        for there in (False, True):
            if there:
                key = InstallKey(HEADS_PARTITION, 5).encode()
                transaction = shard.begin()
                transaction.write({key: INSTALLS.codec.encode(key, InstallRow("spool", 1, 1, (), ()))})
                transaction.commit()
            with closing(shard.freeze()) as frozen:
                if there:
                    with pytest.raises(BackupError, match="partition 5 is getting its state"):
                        check_intact([frozen])
                else:
                    check_intact([frozen])


async def test_a_backup_without_a_destination_goes_to_that_of_the_settings(tmp_path):
    (tmp_path / "passphrase").write_text(PASSPHRASE)
    flags = f"backup.destination={tmp_path / 'usual'}", f"backup.passphrase_file={tmp_path / 'passphrase'}"
    async with running(tmp_path / "node", *flags) as node:
        answer = await node.admin.post(
            "/v1/admin/backups", json={"destination": "", "passphrase": PASSPHRASE}
        )
        assert str(tmp_path / "usual") in answer.text.splitlines()[-1]
