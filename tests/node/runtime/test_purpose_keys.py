"""Each purpose has its own key. An edge node's files determine none of them that opens an account, an old key
forges nothing new, and what it signed works until an admin ends it."""

import time

import msgspec
import pytest
import trio

from node.features.guests import links as guest_links
from node.features.sign_in import totp
from node.runtime import account_links
from node.runtime import api_key_format as api_keys
from node.runtime.purpose_keys import EDGE_KEYS, PURPOSES, STORED_ON_EDGES
from node.runtime.tokens import Signer, derive
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.features.sign_in.test_second_factors_api import add_app, first_step, second_step
from tests.node.levels import unreached
from tests.node.node_fixture import running
from tests.node.operations.maintenance.test_keys import heliograph


class Issued:
    """An API key, a guest link and a password link of one user."""

    @classmethod
    async def by(cls, node, user):
        self = cls()
        self.user = int(user.id)
        self.key = await user.call("POST", "/v1/api-keys", json={"name": "bot", "scope": "all"})
        self.guest = await user.call("POST", "/v1/guest-links", json={})
        link = await node.admin.post(f"/v1/admin/accounts/{user.id}/recovery", json={})
        self.texts = self.key["key"], *(made["url"].rpartition("/")[2] for made in (self.guest, link.json()))
        return self

    def forged(self, signer):
        """The same three, as somebody would compute them who has this key."""
        return (
            api_keys.key_text(signer, self.user, int(self.key["id"])),
            guest_links.token_of(signer, self.user, int(self.guest["id"])),
            account_links.make_token(signer, "recovery", self.user, int(self.texts[2][16:32], 16)),
        )


async def accepted(node, texts):
    key, guest, password = texts
    answers = (
        await node.http.get("/v1/users/me", headers={"Authorization": f"Bearer {key}"}),
        await node.http.get(f"{guest_links.LINK_PATH}/{guest}"),
        await node.http.post("/v1/sessions/new-password", json={"link": password, "password": "a" * 12}),
    )
    assert all(answer.status_code < 500 for answer in answers)
    is_weak = answers[2].json()["code"] == "invalid_password"  # the link was accepted, and is not used up
    return [answers[0].status_code == 200, answers[1].status_code == 200, is_weak]


async def command(node, *words):
    return await trio.to_thread.run_sync(lambda: heliograph("keys", *words, "--data", node.data))


@pytest.mark.slow
async def test_the_files_of_an_edge_node_open_no_account(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        issued = await Issued.by(a.node, ada)
        app, _ = await add_app(ada)
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)
            assert await accepted(edge, issued.texts) == [True] * 3
            step = await first_step(edge)
            assert (await second_step(edge, step["token"], code=app.code())).status_code == 201
        stored = msgspec.msgpack.decode((edge.data / "keys" / EDGE_KEYS).read_bytes())
        assert {purpose for purpose, _, _ in stored} == set(STORED_ON_EDGES)
        first = derive((edge.data / "keys" / "cluster.secret").read_bytes(), "urls")
        for key in (first, *(key for _, _, key in stored)):
            assert await accepted(a.node, issued.forged(Signer(key))) == [False] * 3
            secret = totp.secret_of(Signer(key), issued.user, bytes.fromhex(app.setup))
            code = totp.code_at(secret, int(time.time()) // totp.STEP_S + 1)
            step = await first_step(a.node)
            assert (await second_step(a.node, step["token"], code=code)).status_code == 401


@pytest.mark.slow
async def test_an_old_key_forges_nothing_new_and_works_until_it_is_ended(tmp_path, monkeypatch):
    with monkeypatch.context() as patch:  # a site from before there were separate keys
        patch.setattr("node.runtime.key_service.Level", unreached("STRICT"))
        async with running(tmp_path / "node") as node:
            old = await Issued.by(node, await node.sign_up("old"))
    first = Signer(derive((node.data / "keys" / "cluster.secret").read_bytes(), "urls"))
    assert old.forged(first) == old.texts
    async with running(tmp_path / "node") as node:
        upgraded = await Issued.by(node, await node.sign_up("upgraded"))
        assert await accepted(node, upgraded.forged(first)) == [False] * 3
        assert ", ".join(PURPOSES) in " ".join((await command(node, "rotate")).split())
        new = await Issued.by(node, await node.sign_up("new"))
        for issued in (old, upgraded, new):
            assert await accepted(node, issued.texts) == [True] * 3
        await command(node, "end", "api-keys", "password-links", "--yes")
        for issued in (old, upgraded):
            assert await accepted(node, issued.texts) == [False, True, False]
        assert (await (await node.sign_in("old")).call("GET", "/v1/api-keys"))["api_keys"] == []
        await command(node, "end", "guest-links", "--yes")
        assert await accepted(node, old.texts) == [False] * 3
        assert await accepted(node, new.texts) == [True] * 3
        again = await node.admin.post("/v1/admin/keys/end", json={"purposes": ["guest-links"]})
        assert again.status_code == 409 and "keys rotate" in again.json()["detail"]


@pytest.mark.parametrize("path", ["rotate?purposes=everything", "end"])
async def test_an_unknown_purpose_is_refused_with_the_choices(tmp_path, path):
    async with running(tmp_path / "node") as node:
        answer = await node.admin.post(f"/v1/admin/keys/{path}", json={"purposes": ["everything"]})
        assert answer.status_code == 422 and "guest-links" in answer.json()["detail"]
