"""A site loses its region, and its standby takes over. Each direction between them takes 80 ms.

The clock only orders events here. `bench/cases/standby.py` measures the loss and the speed of writes.
"""

import json
import time
from contextlib import suppress

import httpx
import pytest
import trio

from tests.chaos.load_clients import PASSWORD
from tests.chaos.small_site import files_of, small_site
from tests.crash.node_process import NodeEnded

pytestmark = [pytest.mark.proof, pytest.mark.usefixtures("fewer_partitions")]

ONE_WAY_S = 0.08
WRITES = 40


async def write(site, node, user, number):
    answer = await site.http.patch(f"{node.url}/v1/users/me", json={"bio": str(number)}, headers=user)
    assert answer.status_code == 200, answer.text


async def copied(site, node, moment):
    """Return whether the node reports that the standby has the rows, and the photos, of that moment."""
    age_s = time.monotonic() - moment
    (standby,) = (await site.status(node))["standbys"]
    return [standby[name] is not None and standby[name] < age_s for name in ("entry_age_s", "blob_age_s")]


async def connect(site, standby):
    """Restore the line, and wait until the standby has caught up."""
    site.cluster.proxy.heal()
    site.cluster.proxy.delay(ONE_WAY_S, *site.cluster.pairs(standby))
    now = time.monotonic()
    while not all(await copied(site, site.nodes[0], now)):
        await trio.sleep(0.2)


async def are_all_alive(site):
    name = 'heliograph_gossip_members{state="alive"}'
    return await trio.to_thread.run_sync(site.nodes[0].process.metric, name) == len(site.cluster.nodes)


@pytest.mark.release
@pytest.mark.parametrize("size", [1, 3])
async def test_a_distant_standby_loses_little_and_takes_over(tmp_path, size):
    passphrase = tmp_path / "passphrase"
    passphrase.write_text("a passphrase for the standby\n")
    promote = ("cluster", "promote", "--passphrase-file", passphrase, "--yes")
    async with small_site(tmp_path, size) as site:
        core, cluster, http = site.nodes[0], site.cluster, site.http
        answer = await http.post(f"{core.url}/v1/users", json={"username": "ada", "password": PASSWORD})
        session = answer.json()
        ada = {"Authorization": f"Bearer {session['access_token']}"}
        posts = [await site.post(core, ada)]
        await cluster.commanded(core, "backup", "create", tmp_path / "b", "--passphrase-file", passphrase)
        standby = await cluster.join(core, settings=("cluster.standby=true",))
        await cluster.commanded(core, "backup", "create", tmp_path / "b", "--passphrase-file", passphrase)
        line = cluster.pairs(standby)
        while True:  # until a write has needed neither the standby nor the detection of its failure
            await connect(site, standby)
            cluster.proxy.hold(*line)
            await write(site, core, ada, 0)
            if await are_all_alive(site):
                break

        posts.append(await site.post(core, ada))
        posted_at = time.monotonic()
        for number in range(WRITES):
            await write(site, core, ada, number)
        await site.until(core, lambda status: status["healthy"] and status["heard"] == size)
        for node in (core, standby):
            assert not any(await copied(site, node, posted_at))
        await connect(site, standby)

        posts.append(await site.post(core, ada))
        with trio.fail_after(60):
            while not files_of(*site.nodes) <= files_of(standby):
                await trio.sleep(0.05)
        acknowledged = WRITES

        async def keep_writing():
            nonlocal acknowledged
            while True:
                await write(site, core, ada, acknowledged + 1)
                acknowledged += 1

        async with trio.open_nursery() as nursery:  # the standby must follow without a pause in the writes
            nursery.start_soon(keep_writing)
            while acknowledged < 2 * WRITES:
                await trio.sleep(0.05)
            safe, safe_at = acknowledged, time.monotonic()
            while not all(await copied(site, standby, safe_at)):
                await trio.sleep(0.05)
            cluster.proxy.cut(*line)
            nursery.cancel_scope.cancel()
        for node in (*site.nodes, standby):
            node.kill()

        done = json.loads(await trio.to_thread.run_sync(standby.command, *promote, "--json"))
        assert done["sessions_ended"] == 1 and not done["loss"]["photos"]
        await cluster.start(standby)
        refresh = {"refresh_token": session["refresh_token"]}
        assert (await http.post(f"{standby.url}/v1/sessions/refresh", json=refresh)).status_code == 401
        assert (await http.get(f"{standby.url}/v1/users/me", headers=ada)).status_code == 401
        ada = await site.sign_in(standby, "ada")
        assert int((await http.get(f"{standby.url}/v1/users/me", headers=ada)).json()["bio"]) >= safe
        for post in posts:
            assert (await http.get(standby.url + httpx.URL(post["photo_url"]).path)).status_code == 200

        cluster.proxy.heal()
        with suppress(NodeEnded):  # the new site refuses it, perhaps before it serves
            await cluster.start(core)
        while core.pid is not None:
            await trio.sleep(0.1)
        assert "was revoked" in core.data.with_suffix(".log").read_text()
        new = await cluster.join(standby)
        await cluster.healthy()
        await site.post(new, await site.sign_in(new, "ada"))
