"""Backups in a bucket: the commands, faults, the lock, the schedule, and a restore from nothing else."""

import json
import os
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial

import pytest
import trio
from click.testing import CliRunner
from structlog.testing import capture_logs
from werkzeug.wrappers import Response

from cli.main import main
from cli.operator.backup import located
from node.buckets.client import Bucket
from node.buckets.errors import BucketError
from node.buckets.signature import read_key
from node.operations.backups import bucket_lock
from node.operations.backups.backup_format import DestinationBusy
from node.operations.backups.bucket_access import Access, access_to, locate
from node.operations.backups.bucket_lock import BucketLock
from node.operations.backups.bucket_store import BucketStore
from node.operations.backups.locations import PIECE_BYTES, open_file
from node.operations.backups.parallel import in_threads
from node.runtime.settings_sources import load
from storage.directory import DataDirectory, DirectoryForeign
from storage.part_list import PART_BYTES
from tests.buckets import error, needs_garage, running_garage, running_moto
from tests.node.node_fixture import PARTITION_COUNT, large_picture, picture, running
from tests.node.operations.backups.test_backup import PASSPHRASE
from tests.node.operations.backups.test_schedule import flags, status_when


@pytest.fixture
def store(tmp_path, monkeypatch):
    monkeypatch.setattr("node.buckets.retries.FIRST_DELAY_S", 0)
    monkeypatch.setattr("node.buckets.retries.PATIENCE_S", 0)
    monkeypatch.setattr(bucket_lock, "DELAY_S_MAX", 0)
    with running_moto(tmp_path / "store") as store:
        yield store


def root_of(store):
    return locate(store.url, Access(read_key(store.key_file), store.region))


def names(store, prefix=""):
    return [listed.name for listed in store.bucket().list(prefix)]


def run(*words, status=0):
    done = CliRunner().invoke(main, [*map(str, words)], input=PASSPHRASE + "\n", catch_exceptions=False)
    assert done.exit_code == status, done.output
    return done


async def backup(store, command, *words, status=0):
    secret = () if command == "list" else ("--passphrase-file", "-")
    access = ("--key-file", store.key_file, "--region", store.region)
    call = partial(run, "backup", command, store.url, *access, *secret, *words, status=status)
    with capture_logs():  # a node's log would get into the command's output
        return await trio.to_thread.run_sync(call)


@pytest.mark.slow
def test_the_key_of_the_photos_is_only_for_their_host(store):
    settings = load(flags=store.flags, environment={})
    assert access_to(store.url + "-2", settings).key == read_key(store.key_file)
    assert access_to("http://127.0.0.1:1/other", settings) == Access()
    assert "--key-file" in run("backup", "list", store.url, status=1).output
    assert "hunter2" not in run("backup", "list", store.url.replace("//", "//id:hunter2@"), status=1).output


def test_ctrl_c_ends_the_waiting_of_a_command_s_threads(store, monkeypatch):
    monkeypatch.setattr("node.buckets.retries.PATIENCE_S", 30)
    requests = []

    def throttle(request):
        if not requests:
            time.sleep(0.05)  # until the command waits for its thread
            signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        requests.append(request)
        return Response(status=503, headers={"Retry-After": "20"})

    store.fault = throttle
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt), located(store.url, store.key_file, None, None, ()) as root:
            list(in_threads(lambda name: (root / name).read_bytes(), "a"))
    finally:
        signal.signal(signal.SIGINT, before)
    assert len(requests) == 1


@pytest.mark.parametrize("size", [0, 99, 100, 101, 750])
def test_files_are_cut_into_pieces(store, monkeypatch, size):
    for module in ("locations", "bucket_store"):
        monkeypatch.setattr(f"node.operations.backups.{module}.PIECE_BYTES", 100)
    data = os.urandom(size)
    with closing(BucketStore(root_of(store))) as target:
        file = target.new_file(target.root / "a", "b")
        file.write(data)
        assert not (target.root / "a/b").exists()
        file.finish()
    assert len(names(store)) == size // 100 + 1
    assert b"".join(iter(partial(open_file(target.root / "a/b").read, 64), b"")) == data


def test_a_lock_excludes_others_until_it_expires_and_then_stops_its_holder(store, monkeypatch):
    with closing(BucketStore(root_of(store))) as first:
        monkeypatch.setattr(bucket_lock, "_machine", lambda: "other")
        with pytest.raises(DestinationBusy):
            BucketLock(root_of(store))
        monkeypatch.setattr(bucket_lock, "EXPIRY_S", 0)
        BucketLock(root_of(store)).release()
        with pytest.raises(BucketError, match="lock on its backups was removed"):
            first.commit(first.root / "a", b"{}")
        monkeypatch.setattr(bucket_lock, "_now_s", lambda: float("inf"))
        with pytest.raises(BucketError, match="could not be renewed"):
            (first.root / "a").unlink()
    assert names(store) == []


def test_a_lock_that_has_lapsed_is_regained_if_nobody_else_has_had_it(store, monkeypatch):
    with closing(BucketStore(root_of(store))) as holder:
        (before,) = names(store)
        later_s = bucket_lock._now_s() + 2 * bucket_lock.EXPIRY_S
        monkeypatch.setattr(bucket_lock, "_now_s", lambda: later_s)
        (holder.root / "a").write_bytes(b"x")
        assert len(names(store, "backups/locks/")) == 1 and before not in names(store)
    assert names(store) == ["backups/a"]


def test_storage_check_names_failing_steps_and_warns_of_versioning(store):
    check = partial(run, "storage", "check", *(f"--set={flag}" for flag in store.flags))
    (result,) = json.loads(check("--json").stdout)
    assert [step["name"] for step in result["steps"] if step["ok"]] == ["write", "read", "list", "delete"]
    assert (result["versioning"], result["warnings"], names(store)) == ("off", [], [])
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    store.bucket().request("PUT", None, {"versioning": ""}, body=enabled)
    assert "versioning is enabled" in check().output
    store.fault = lambda request: Response(b"x") if request.method == "GET" and not request.args else None
    assert f"read: bucket {store.url}: it returns wrong bytes" in check(status=1).output


@pytest.mark.parametrize(
    ("prefix", "action", "harms"),
    [
        (
            "",
            "<Expiration><Days>90</Days></Expiration>",
            ["deletes photos after 90", "deletes backups after"],
        ),
        ("pages/", "<Expiration><Days>90</Days></Expiration>", ["deletes photos"]),
        ("logs/", "<Expiration><Days>90</Days></Expiration>", []),
        ("back", "<Transition><Days>9</Days><StorageClass>GLACIER</StorageClass></Transition>", ["archive"]),
    ],
)
def test_storage_check_warns_of_rules_that_harm_photos_or_backups(store, prefix, action, harms):
    add_rule(store, prefix, action)
    settings = (*store.flags, f"backup.destination={store.url}", "backup.passphrase_file=unused")
    results = json.loads(run("storage", "check", *(f"--set={flag}" for flag in settings), "--json").stdout)
    warnings = [warning for result in results for warning in result["warnings"] if "'tidy'" in warning]
    assert all(harm in warning for harm, warning in zip(harms, warnings, strict=True))


async def test_doctor_finds_a_rule_that_deletes_photos(tmp_path, store):
    add_rule(store, "", "<Expiration><Days>90</Days></Expiration>")
    async with running(tmp_path / "node", *store.flags) as node:
        findings = (await node.admin.get("/v1/admin/diagnosis")).json()["findings"]
    assert [it["advice"] for it in findings if "deletes photos" in it["found"] and not it["ok"]] == [
        "remove it"
    ]


def add_rule(store, prefix, action):
    rule = f"<ID>tidy</ID><Filter><Prefix>{prefix}</Prefix></Filter><Status>Enabled</Status>{action}"
    body = f"<LifecycleConfiguration><Rule>{rule}</Rule></LifecycleConfiguration>".encode()
    store.bucket().request("PUT", None, {"lifecycle": ""}, body=body)


@pytest.mark.slow
async def test_a_bucket_that_lists_in_any_order_gets_nothing_twice_and_is_pruned_when_full(
    tmp_path, store, monkeypatch
):
    for module in ("locations", "bucket_store"):
        monkeypatch.setattr(f"node.operations.backups.{module}.PIECE_BYTES", 30_000)
    in_order = Bucket.list
    monkeypatch.setattr(
        Bucket, "list", lambda *given: iter(sorted(in_order(*given), key=lambda it: it.name[::-1]))
    )
    async with running(tmp_path / "node") as node:
        await (await node.sign_up("ada")).post_photo(large_picture(100_000))
        await backup(store, "create", "--data", node.data)
        assert ", 0 of them new" in (await backup(store, "create", "--data", node.data)).output
    store.bucket().put(f"backups/encrypted/00/00/{'0' * 64}", b"unused")
    full = error(403, "AccessDenied", "Cannot upload files, storage cap exceeded")
    prune = partial(backup, store, "prune", "--keep", 1, "--json")
    with closing(BucketStore(root_of(store))):
        store.fault = lambda request: full if request.method == "PUT" else None
        assert "--without-lock" in (await prune(status=1)).output
        assert "another backup is being made" in (await prune("--without-lock", status=1)).output
    pruned = json.loads((await prune("--without-lock")).stdout)
    assert (len(pruned["deleted"]), pruned["blobs"]) == (1, 1)
    await backup(store, "verify")


@pytest.mark.slow
async def test_an_interrupted_restore_continues_and_no_node_starts_on_it(tmp_path, store):
    async with running(tmp_path / "node") as node:
        post = await (await node.sign_up("ada")).post_photo()
        await backup(store, "create", "--data", node.data)
    last, data, read = names(store, "backups/encrypted/")[0], tmp_path / "volume", []
    (data / "lost+found").mkdir(parents=True)
    (data / "picture-search/model").mkdir(parents=True)
    store.fault = lambda request: error(503, "SlowDown") if request.path.endswith(last) else None
    assert "repeat the command" in (await backup(store, "restore", "--data", data, status=1)).output
    with pytest.raises(DirectoryForeign, match="has not finished"):
        DataDirectory.open(data, now=0)
    kept = len(list(data.glob("*/*/blobs/*/*/*")))
    store.fault = lambda request: read.append(request.path)
    await backup(store, "restore", "--data", data)
    assert (data / "picture-search/model").exists()
    assert not any("shards" in path for path in read) and not (data / "unfinished-restore").exists()
    assert sum("encrypted/" in path for path in read) == len(names(store, "backups/encrypted/")) - kept
    async with running(data) as node:
        assert (await node.http.get(post["photo_url"])).status_code == 200


@pytest.mark.slow
async def test_faults_are_named_and_leave_no_backup_and_damage_is_found(tmp_path, store):
    async with running(tmp_path / "node") as node:
        await (await node.sign_up("ada")).post_photo()
        create = partial(backup, store, "create", "--data", node.data)
        for part, answer, words in (
            ("locks", error(403, "InvalidAccessKeyId", store.key[0]), "refuses the key"),
            ("shards", error(503, "SlowDown"), "limits the rate"),
            ("encrypted", error(507, "Full"), "it is full"),
            ("manifest", error(200, "InternalError"), "internal error"),
        ):
            store.fault = lambda it, part=part, answer=answer: answer if part in it.path else None
            output = (await create(status=1)).output
            assert store.url in output and words in output and store.key[0] not in output
            assert not any("manifest" in name or "locks" in name for name in names(store))
        store.fault = lambda _: None
        assert ", 0 of them new" in (await create()).output
        lost, changed, *_ = names(store, "backups/encrypted/")
        bucket = store.bucket()
        bucket.delete(lost)
        bucket.put(changed, bucket.get(changed, PIECE_BYTES)[:-4] + b"evil")
        assert (
            f"2 files or blobs are missing or damaged in {store.url}"
            in (await backup(store, "verify", status=1)).output
        )
        manifests = [name for name in names(store) if name.endswith("manifest.json")]
        assert len(manifests) == 2  # also of the backup that lacked nothing else
        bucket.delete(manifests[0])
        assert ", 1 of them new" in (await create()).output
        assert names(store, manifests[0])
    bucket.delete(manifests[1])
    for left_over in ("20200101T000000Z-00000000/shards/00.mdb.1", f"encrypted/00/00/{'0' * 64}.1", "mine"):
        bucket.put(f"backups/{left_over}", b"x")
    pruned = json.loads((await backup(store, "prune", "--keep", 1, "--json")).stdout)
    assert (len(pruned["deleted"]), pruned["blobs"]) == (2, 1) and names(store, "backups/mine")
    assert {name.split("/")[1] for name in names(store, "backups/2")} == set(pruned["kept"])


def test_setup_keeps_the_key_of_the_bucket(tmp_path, store):
    words = ("--root", tmp_path, "--domain", "none", "--backups", store.url, "--yes", "--dry-run")
    assert "--backup-key-file" in run("setup", *words, status=2).output
    output = run("setup", *words, "--backup-key-file", store.key_file).output
    assert f'destination = "{store.url}"' in output and "backup-bucket_key" in output
    assert store.key[1] not in output


@pytest.mark.slow
async def test_the_schedule_does_not_write_below_a_disk_that_is_not_mounted(tmp_path):
    settings = flags(tmp_path, "backup.every_hours=0.0001", "backup.trial_restore_days=0")
    async with running(tmp_path / "node", *settings) as node:
        await status_when(node, lambda it: it["last_backup"])
    (tmp_path / "backups").rename(tmp_path / "unmounted")
    async with running(tmp_path / "node", *settings) as node:
        await status_when(node, lambda it: "mounted?" in (it["problem"] or ""))
    assert not (tmp_path / "backups").exists()


@pytest.mark.proof
@needs_garage
def test_one_contender_at_a_time_has_the_lock_and_a_killed_one_frees_it(tmp_path):
    def contend(_):
        try:
            return BucketLock(root_of(store))
        except DestinationBusy:
            return None

    with running_garage(tmp_path) as store, ThreadPoolExecutor(4) as threads:
        for _ in range(3):
            holders = list(filter(None, threads.map(contend, range(4))))
            assert len(holders) <= 1
            for holder in holders:
                holder.release()
        code = (
            "import os, sys; from node.operations.backups import bucket_access as a, bucket_lock as b; "
            "b.BucketLock(a.locate(sys.argv[1], a.Access(a.read_key(sys.argv[2]), 'garage'))); os._exit(0)"
        )
        subprocess.run([sys.executable, "-c", code, store.url, store.key_file], check=True)
        assert len(names(store)) == 1
        BucketLock(root_of(store)).release()
        assert names(store) == []


@pytest.mark.proof
@needs_garage
async def test_a_site_is_restored_from_nothing_but_a_bucket_and_a_passphrase(tmp_path, monkeypatch):
    open_process, checks = trio.lowlevel.open_process, []

    async def open_and_hang_up(command, **options):
        """The first check gets SIGHUP while it starts, and the second one while it works."""
        if "backup_check" not in command[-1]:
            return await open_process(command, **options)
        if not checks:  # a signal from here could arrive after the start
            command = ["sh", "-c", 'kill -HUP $$; exec "$@"', "sh", *command]
        # Under `nohup`, the process would inherit that the signal is ignored.
        process = await open_process(["env", "--default-signal=HUP", *command], **options)
        if checks:
            nursery.start_soon(hang_up_when_working, process)
        checks.append(process)
        return process

    async def hang_up_when_working(process):
        while process.poll() is None and os.getpriority(os.PRIO_PROCESS, process.pid) < 19:
            await trio.sleep(0.02)
        while process.poll() is None:
            process.send_signal(signal.SIGHUP)
            await trio.sleep(0.02)

    monkeypatch.setattr(trio.lowlevel, "open_process", open_and_hang_up)
    with running_garage(tmp_path / "garage") as store:
        async with running(tmp_path / "node", partitions=PARTITION_COUNT) as node:
            ada = await node.sign_up("ada")
            posts = [await ada.post_photo(photo) for photo in (picture(), large_picture(PART_BYTES))]
            photos = {it["photo_url"]: (await node.http.get(it["photo_url"])).content for it in posts}
            await backup(store, "create", "--data", node.data)
        settings = (
            *(flags(tmp_path)[1], f"backup.destination={store.url}", "backup.keep=1"),
            *(f"backup.bucket_key_file={store.key_file}", "backup.bucket_region=garage"),
        )
        async with (
            trio.open_nursery() as nursery,
            running(tmp_path / "node", *settings, partitions=PARTITION_COUNT) as node,
        ):
            status = await status_when(node, lambda it: it["last_backup"] or it["problem"])
            assert status["last_trial_restore_at"] and not status["problem"]
            assert [check.returncode for check in checks] == [-signal.SIGHUP, 0]
            checked = await trio.to_thread.run_sync(run, "storage", "check", "--data", node.data, "--json")
            assert '"off"' in checked.stdout
        paths = [it["path"] for it in json.loads((await backup(store, "list", "--json")).stdout)]
        assert len(paths) == 2 and status["last_backup"] in paths  # the other one was made by hand
        assert max(listed.size for listed in store.bucket().list()) == PIECE_BYTES
        access = ("--key-file", store.key_file, "--region", "garage")
        (tmp_path / "node/keys/cluster.secret").unlink()
        run(
            "keys",
            "restore",
            "--data",
            tmp_path / "node",
            "--from",
            store.url,
            *access,
            "--passphrase-file",
            "-",
        )
        await backup(store, "passphrase", "--new-passphrase-file", store.key_file, "--add")
        run("backup", "verify", status["last_backup"], *access)
        for data, options in ((tmp_path / "whole", ()), (tmp_path / "rows", ("--without-photos",))):
            await backup(store, "restore", "--data", data, *options)
            async with running(data, partitions=PARTITION_COUNT) as node:
                if options:
                    await backup(store, "restore-photos", "--data", data)
                await node.sign_in("ada")
                assert {url: (await node.http.get(url)).content for url in photos} == photos
