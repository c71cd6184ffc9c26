"""A node that lacks the key of a token never tells its client to sign in again, unless the key is unknown to
the whole cluster."""

import pytest

from tests.node.cluster_fixture import running_cluster
from tests.node.features.oauth.apps import bearer
from tests.node.node_fixture import running
from tests.node.test_cluster import stopped

pytestmark = pytest.mark.slow
ME = "/v1/users/me"


async def rotate(member, **query):
    assert (await member.node.admin.post("/v1/admin/keys/rotate", params=query)).is_success


async def test_a_node_that_missed_new_keys_asks_clients_to_try_again(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, b, c):
        await a.node.sign_up("ada")
        await stopped(c)
        await rotate(a)
        ada = await a.node.sign_in("ada")
        api_key = (await ada.call("POST", "/v1/api-keys", json={"name": "bot", "scope": "all"}))["key"]
        await stopped(a)
        await stopped(b)
        async with running(c.data) as alone:
            answers = [await alone.http.get(ME, headers=bearer(key)) for key in (ada.access_token, api_key)]
            body = {"refresh_token": ada.refresh_token}
            answers.append(await alone.http.post("/v1/sessions/refresh", json=body))
            assert [(answer.status_code, "Retry-After" in answer.headers) for answer in answers] == [
                (503, True)
            ] * 3
            assert (await alone.http.get(ME, headers=bearer("nonsense"))).status_code == 401


async def test_tokens_of_another_site_do_not_keep_a_node_from_learning_a_key(tmp_path, monkeypatch):
    monkeypatch.setattr("node.runtime.tokens.REFRESHES_PER_S_MAX", 0)  # as if they had used them up
    async with running_cluster(tmp_path, "ab") as (a, b), running(tmp_path / "other") as other:
        ada, eve = await a.node.sign_up("ada"), await other.sign_up("eve")
        assert (await b.node.http.get(ME, headers=bearer(eve.access_token))).status_code == 401
        assert (await b.node.http.get(ME, headers=bearer(ada.access_token))).status_code == 200
