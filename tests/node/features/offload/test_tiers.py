"""Storage classes, restores, and what operators see of the bucket."""

import json

import pytest
import trio
from werkzeug.wrappers import Response

from cli.operator.storage import storage
from cluster.status import BucketReport
from node.blobs import restores
from node.features.offload.tiers import Tiers, transitions
from node.operations.admin.bucket_status import check_bucket
from storage.part_list import PART_BYTES
from tests.buckets import error, running_moto
from tests.cli.beside_node import invoke
from tests.node.features.offload.test_offload import AT_ONCE, files, names, path_of, until
from tests.node.node_fixture import large_picture, running
from tests.node.operations.backups.test_backup import back_up

OTHER_RULE = (
    b"<LifecycleConfiguration><Rule><ID>logs</ID><Filter><Prefix>logs/</Prefix></Filter>"
    b"<Status>Enabled</Status><Expiration><Days>3</Days></Expiration></Rule></LifecycleConfiguration>"
)


class Glacier:
    """Withholds all originals until `is_ready`; moto would end a restore at once."""

    def __init__(self):
        self.requested, self.is_ready = [], False

    def __call__(self, request):
        if "/originals/" not in request.path or request.method in ("PUT", "DELETE"):
            return None
        if request.method == "POST":
            self.requested.append(request.path)
            return Response(status=202)
        is_requested = request.path in self.requested
        if request.method == "HEAD":
            state = f'ongoing-request="{str(not self.is_ready).lower()}"'
            return Response(headers={"x-amz-restore": state} if is_requested else {})
        return None if is_requested and self.is_ready else error(403, "InvalidObjectState")


def test_days_count_from_the_age_of_the_photo_and_pages_need_no_restore():
    def steps(after_days, is_original=True, **tiers):
        return [step[1:] for step in transitions(Tiers(**tiers), after_days, is_original=is_original)]

    assert steps(0) == [("STANDARD_IA", 30), ("GLACIER_IR", 365)]
    assert steps(30) == [("STANDARD_IA", 30), ("GLACIER_IR", 335)]
    assert steps(400) == [("GLACIER_IR", 0)]
    assert steps(0, False, archive_class="DEEP_ARCHIVE") == [("STANDARD_IA", 30)]
    assert steps(0, False, warm_class="GLACIER", archive_class="none") == []


def test_the_doctor_names_each_trouble():
    assert check_bucket({"a": BucketReport()}, 0) == []
    assert check_bucket({"a": BucketReport("u", last_error="old")}, 10**9)[0].ok
    troubled = BucketReport("u", is_failing=True, missing=2, is_backlog_growing=True)
    assert [found.ok for found in check_bucket({"a": troubled, "b": BucketReport()}, 0)] == [False] * 4


@pytest.mark.slow
async def test_an_archived_original_is_restored_once_across_a_restart(tmp_path, monkeypatch):
    monkeypatch.setattr(restores, "PER_USER_MAX", 1)
    photo, glacier = large_picture(PART_BYTES + 1000), Glacier()
    with running_moto(tmp_path / "store") as store:
        async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
            ada = await node.sign_up("ada")
            posts = [await ada.post_photo(photo), await ada.post_photo()]
            url, other = (path_of(post["media"][0]["urls"]["original"]) for post in posts)
            await until(lambda: not files(node))
            store.fault = glacier
            for _ in range(3):
                answer = await node.http.get(url)
                assert (answer.status_code, answer.headers["Retry-After"]) == (503, "10800")
                assert "cold storage" in answer.json()["detail"]
            assert (await node.http.get(other)).status_code == 429
            page = await node.http.get(url, headers={"Accept": "text/html"})
            assert "cold storage" in page.text
            assert (await node.http.get(posts[0]["photo_url"])).status_code == 200
            await until(lambda: len(glacier.requested) == 2)
            assert (await back_up(node, tmp_path / "backups"))[-1]["awaits_restores"]
            await until(lambda: len(glacier.requested) == 3)
            assert (await node.admin.get("/v1/admin/storage")).json()["errors"] == {}
        glacier.is_ready = True
        async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
            ada = await node.sign_in("ada")
            with trio.fail_after(10):
                while "original_ready" not in str(await ada.call("GET", "/v1/notifications")):
                    await trio.sleep(0.05)
            assert (await node.http.get(url)).content == photo
            assert (await back_up(node, tmp_path / "backups"))[-1]["missing_count"] == 0
        assert len(glacier.requested) == len(names(store, "originals/"))


@pytest.mark.slow
async def test_lifecycle_keeps_other_rules_and_status_and_plan_count_the_files(tmp_path):
    with running_moto(tmp_path / "store") as store:
        store.bucket().request("PUT", None, {"lifecycle": ""}, body=OTHER_RULE)
        async with running(tmp_path / "node", *store.flags, *AT_ONCE) as node:
            await (await node.sign_up("ada")).post_photo()
            await until(lambda: not files(node))
            for applies, rules in ((False, 1), (True, 3), (True, 3)):
                answer = await node.admin.post("/v1/admin/storage/lifecycle", json={"apply": applies})
                assert answer.json()["other_rules"] == 1, answer.text
                assert store.bucket().request("GET", None, {"lifecycle": ""}).body.count(b"<Rule>") == rules
            status = (await node.admin.get("/v1/admin/storage?classes=true")).json()
            plan = (await node.admin.post("/v1/admin/storage/plan", json={})).json()
            assert status["tiers"][-1]["objects"] == plan["tiers"]["bucket"]["files"] == len(names(store))
            assert 'heliograph_bucket_requests_total{method="PUT"}' in (await node.admin.get("/metrics")).text
            target = ("--data", str(node.data), "--json")
            for words in (("status",), ("lifecycle",), ("plan", "--bucket-price", "1e9")):
                result = await invoke(storage, (*words, *target))
                text = await invoke(storage, (*words, *target[:2]))
                assert (result.exit_code, text.exit_code) == (0, 0), result.output + text.output
            cost = json.loads(result.stdout)["cost"]
            assert cost["monthly"] == pytest.approx(plan["tiers"]["bucket"]["bytes"] / 1000)
            findings = (await node.admin.get("/v1/admin/diagnosis")).json()["findings"]
            assert [found["ok"] for found in findings if found["check"] == "bucket"] == [True]
