"""A node that cannot tell whether it has the newest rows never says for good that something is missing."""

import pytest
import trio

from cluster.routing.read_index import ReadIndexes
from tests import late
from tests.node.cluster_fixture import READY_S, invited, ready, running_cluster
from tests.node.node_fixture import picture, running


async def test_a_node_without_a_leader_asks_clients_to_try_again(tmp_path):
    async with running_cluster(tmp_path, "a") as (a,):
        ada, photo = await a.node.sign_up("ada"), picture()
        promised = {"content_type": "image/jpeg", "size": len(photo)}
        promise = await ada.call("POST", "/v1/media/upload", json=promised)
        post = await ada.call("POST", "/v1/posts", json={"media_ids": [promise["media_id"]]})
        await ada.call("DELETE", f"/v1/posts/{post['id']}")
        await a.node.settled()
        unknown = str(int(ada.id) + 1)

        async def statuses():
            answers = (
                await a.node.http.put(promise["upload_url"], content=photo),
                await a.node.http.get("/v1/topics/unknown/records"),
                await a.node.http.get(f"/media/{'ab' * 32}.jpg"),
                await ada.ask("POST", "/v1/conversations", json={"user_ids": [unknown]}),
                await ada.ask("POST", f"/v1/users/{unknown}/block"),
            )
            return [answer.status_code for answer in answers]

        assert await statuses() == [404] * 5
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("node.runtime.database.CURRENT_TIMEOUT_S", 0.1)
            patch.setattr(ReadIndexes, "confirmed", no_leader_answers)
            assert await statuses() == [503] * 5


async def no_leader_answers(*_):
    return None


@pytest.mark.slow
async def test_a_new_photo_is_not_denied_while_another_node_publishes_it(tmp_path, monkeypatch):
    async with running_cluster(tmp_path, "a") as (a,):
        ada = await a.node.sign_up("ada")
        async with running(tmp_path / "e", "cluster.edge=true", token=await invited(a)) as edge:
            await ready(edge)  # it leads nothing, so it has no messages to deliver
            medium = await ada.upload(picture())
            await a.node.settled()
            monkeypatch.setenv(late.IN_FORCE, "700")
            post = await ada.call("POST", "/v1/posts", json={"media_ids": [medium]})
            with trio.fail_after(READY_S):
                while not (shown := await edge.http.get(f"/v1/posts/{post['id']}")).is_success:
                    await trio.sleep(0.02)
            assert (await edge.http.get(shown.json()["photo_url"])).status_code == 200
