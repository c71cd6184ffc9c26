"""Public files have the CDN's address, and are purged when they stop being public."""

import json
import threading
from contextlib import asynccontextmanager
from urllib.parse import urlsplit

import pytest
import trio
from werkzeug.serving import make_server
from werkzeug.wrappers import Request, Response

from node.features.cdn import commands, purger
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import PARTITIONS, running


class Cdn:
    def __init__(self):
        self.purged, self.refused, self.is_down = set(), 0, False
        self.noting = set()  # partitions

    def __call__(self, environ, start):
        request = Request(environ)
        if self.is_down or request.headers.get("AccessKey") != "secret":
            self.refused += 1
            return Response('{"success": false}')(environ, start)
        if request.method == "PURGE":
            self.purged.add(request.url)
        else:
            self.purged.update(request.args.getlist("url") or json.loads(request.data)["files"])
        return Response('{"success": true}')(environ, start)


@pytest.fixture
def cdn(tmp_path, monkeypatch):
    monkeypatch.setattr(purger, "RETRY", purger.RETRY._replace(first_ms=10))
    monkeypatch.setattr(purger, "INTERVAL_S", 0.01)
    cdn, due = Cdn(), commands.renewal_ms

    def renewal_ms(rows, partition):
        if (at_ms := due(rows, partition)) > 0:
            cdn.noting.add(partition)
        return at_ms

    monkeypatch.setattr("node.features.cdn.feature.renewal_ms", renewal_ms)
    server = make_server("127.0.0.1", 0, cdn)
    cdn.url = f"http://127.0.0.1:{server.server_port}"
    (tmp_path / "header").write_text("AccessKey: secret\r\n", encoding="utf-8-sig")
    cdn.flags = f"http.media_url={cdn.url}/", f"http.purge_header_file={tmp_path / 'header'}"
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    yield cdn
    server.shutdown()


async def until(condition):
    with trio.fail_after(20):
        while not condition():
            await trio.sleep(0.01)


async def findings(node):
    diagnosis = (await node.admin.get("/v1/admin/diagnosis")).json()
    return {finding["check"]: finding for finding in diagnosis["findings"]}


@asynccontextmanager
async def with_post(tmp_path, cdn, *flags):
    async with running(tmp_path / "node", *cdn.flags, *flags) as node:
        ada = await node.sign_up("ada")
        post = await ada.post_photo()
        await node.settled()
        await until(lambda: len(cdn.noting) == PARTITIONS)
        yield node, ada, post


@pytest.mark.slow
@pytest.mark.parametrize("api", ["", "/purge?url={url}", "/purge_cache"])
async def test_a_private_account_leaves_the_cdn(tmp_path, cdn, api):
    async with with_post(tmp_path, cdn, f"http.purge_url={api and cdn.url + api}") as (node, ada, post):
        url = post["photo_url"]
        assert url.startswith(cdn.url + "/media/")
        at_origin = await node.http.get(urlsplit(url).path)
        assert at_origin.headers["access-control-allow-origin"] == "*"
        assert cdn.url in (await node.http.get("/")).headers["content-security-policy"]
        assert not cdn.purged

        await ada.call("PATCH", "/v1/users/me", json={"private": True})
        await until(lambda: {url, url.replace(".jpeg", ".jpg")} <= cdn.purged)
        assert (await node.http.get(urlsplit(url).path)).status_code == 404
        assert (await ada.call("GET", f"/v1/posts/{post['id']}"))["photo_url"].startswith("/media/")


@pytest.mark.slow
async def test_the_purge_of_a_deleted_post_survives_an_outage_and_a_restart(tmp_path, cdn):
    cdn.is_down = True
    async with with_post(tmp_path, cdn) as (node, ada, post):
        assert (await findings(node))["cdn"]["ok"]
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        await until(lambda: cdn.refused > 1)
        assert "127.0.0.1 purged no file" in (await findings(node))["cdn"]["found"]
    cdn.is_down = False
    async with running(tmp_path / "node", *cdn.flags) as node:
        await until(lambda: post["photo_url"] in cdn.purged)
        assert (await findings(node))["cdn"]["ok"]
        (tmp_path / "header").unlink()
        after = await findings(node)
        assert not after["cdn"]["ok"] and "http.purge_header_file" in after["files"]["found"]


@pytest.mark.slow
async def test_a_member_of_a_cluster_reports_no_failure_once_no_purge_waits(tmp_path, cdn, monkeypatch):
    monkeypatch.setattr(purger, "CLUSTER_DELAY_MS", 0)
    cdn.is_down = True
    async with running_cluster(tmp_path, "ab", *cdn.flags) as (a, _):
        ada = await a.node.sign_up("ada")
        post = await ada.post_photo()
        await a.node.settled()
        await until(lambda: len(cdn.noting) == PARTITIONS)
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        await until(lambda: cdn.refused > 1)
        assert "purges fail" in str(await findings(a.node))
        monkeypatch.setattr(commands, "DAY_MS", 0)  # the CDN's copies have expired
        with trio.fail_after(20):
            while "purges fail" in str(await findings(a.node)):
                await trio.sleep(0.05)
