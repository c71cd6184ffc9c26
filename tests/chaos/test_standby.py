"""A site loses its region, and its standby takes over. Each direction between them takes 80 ms."""

import json
import time

import httpx
import pytest
import trio

from tests.chaos.load_clients import PASSWORD
from tests.chaos.small_site import files_of, small_site

pytestmark = [pytest.mark.proof, pytest.mark.usefixtures("fewer_partitions")]

ONE_WAY_S = 0.08
WRITES = 40


async def write_s(site, node, user):
    """Return the lower quartile of the times of writes, which a busy machine changes little."""
    times = []
    for number in range(WRITES):
        began = time.monotonic()
        answer = await site.http.patch(f"{node.url}/v1/users/me", json={"bio": str(number)}, headers=user)
        assert answer.status_code == 200, answer.text
        times.append(time.monotonic() - began)
    return sorted(times)[WRITES // 4]


def ages(status):
    (standby,) = status["standbys"]
    return [
        float("inf") if standby[name] is None else standby[name] for name in ("entry_age_s", "blob_age_s")
    ]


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
        alone_s = await write_s(site, core, ada)
        await cluster.commanded(core, "backup", "create", tmp_path / "b", "--passphrase-file", passphrase)
        standby = await cluster.join(core, settings=("cluster.standby=true",))
        await cluster.commanded(core, "backup", "create", tmp_path / "b", "--passphrase-file", passphrase)
        line = cluster.pairs(standby)
        cluster.proxy.delay(ONE_WAY_S, *line)
        await site.until(core, lambda status: max(ages(status)) < 3)
        with_s = await write_s(site, core, ada)
        assert with_s < alone_s + ONE_WAY_S  # waiting for the standby would add twice as much

        cluster.proxy.hold(*line)
        held_at = time.monotonic()
        posts.append(await site.post(core, ada))
        assert await write_s(site, core, ada) < alone_s + ONE_WAY_S
        for node in (core, standby):
            cut_off_s = time.monotonic() - held_at
            assert min(ages(await site.status(node))) >= cut_off_s
        await site.until(core, lambda status: status["healthy"] and status["heard"] == size)
        cluster.proxy.heal()
        cluster.proxy.delay(ONE_WAY_S, *line)
        await site.until(core, lambda status: max(ages(status)) < 3)

        posts.append(await site.post(core, ada))
        posted_at = time.monotonic()
        with trio.fail_after(60):
            while not files_of(*site.nodes) <= files_of(standby):
                await trio.sleep(0.05)
        photos_s = time.monotonic() - posted_at
        acknowledged = []
        while not acknowledged or acknowledged[-1] < acknowledged[0] + 2:
            bio = {"bio": str(len(acknowledged))}
            assert (await http.patch(f"{core.url}/v1/users/me", json=bio, headers=ada)).status_code == 200
            acknowledged.append(time.monotonic())
        cluster.proxy.cut(*line)
        lost_at = time.monotonic()
        for node in (*site.nodes, standby):
            node.kill()

        done = json.loads(await trio.to_thread.run_sync(standby.command, *promote, "--json"))
        assert done["sessions_ended"] == 1 and not done["loss"]["photos"]
        await cluster.start(standby)
        refresh = {"refresh_token": session["refresh_token"]}
        assert (await http.post(f"{standby.url}/v1/sessions/refresh", json=refresh)).status_code == 401
        assert (await http.get(f"{standby.url}/v1/users/me", headers=ada)).status_code == 401
        ada = await site.sign_in(standby, "ada")
        serving_s = time.monotonic() - lost_at
        last = int((await http.get(f"{standby.url}/v1/users/me", headers=ada)).json()["bio"])
        rows_s = acknowledged[-1] - acknowledged[last]
        print(f"{rows_s=:.2f} {photos_s=:.2f} {serving_s=:.1f} {alone_s=:.4f} {with_s=:.4f}")
        assert rows_s <= 1 and serving_s <= 300
        for post in posts:
            assert (await http.get(standby.url + httpx.URL(post["photo_url"]).path)).status_code == 200

        cluster.proxy.heal()
        await cluster.start(core)
        while core.pid is not None:  # the new site refuses it
            await trio.sleep(0.1)
        new = await cluster.join(standby)
        await cluster.healthy()
        await site.post(new, await site.sign_in(new, "ada"))
