"""A node that cannot tell whether it has the newest rows never says for good that something is missing."""

import pytest

from cluster.routing.read_index import ReadIndexes
from tests.node.cluster_fixture import running_cluster
from tests.node.node_fixture import picture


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
            patch.setattr(ReadIndexes, "confirmed", no_leader_answers)
            assert await statuses() == [503] * 5


async def no_leader_answers(*_):
    return None
