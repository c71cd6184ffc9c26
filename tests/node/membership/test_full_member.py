"""A cluster in which one of three disks is full: its node gives up its leaderships, and all nodes accept
writes."""

import pytest
import trio

from tests.crash.disks import MIB, fill, tmpfs
from tests.node.cluster_fixture import running_cluster
from tests.node.membership.test_leaving import are_spread, until
from tests.node.node_fixture import GROUPS, picture

FLAGS = (f"storage.reserve_bytes={32 * MIB}", "storage.segment_bytes=4194304")
WRITES = 20


@pytest.mark.proof
async def test_a_cluster_accepts_all_writes_while_one_disk_is_full(tmp_path):
    with tmpfs(tmp_path / "b", 256 * MIB):
        async with running_cluster(tmp_path, "abc", *FLAGS) as (a, b, c):
            leads = await until(a, are_spread)
            people = [await (a, b, c)[number % 3].node.sign_up(f"user{number}") for number in range(12)]
            await trio.to_thread.run_sync(fill, tmp_path / "b" / "ballast", 16 * MIB)
            refused = []

            async def write(person, number):
                answer = await person.ask("PATCH", "/v1/users/me", json={"bio": f"number {number}"})
                if answer.status_code != 200:
                    refused.append((person.name, answer.status_code, answer.text))

            for number in range(WRITES):
                for person in people:
                    await write(person, number)
            assert refused == []
            (on_b,) = [person for person in people if person.name == "user1"]
            posts = [await on_b.post_photo(picture((number, 99, 99))) for number in range(3)]
            for node in (a, c):  # these nodes store the photos that were sent to the full node
                for post in posts:
                    digest = post["media"][0]["urls"]["original"].rpartition("/")[2].partition(".")[0]
                    await node.until(lambda node=node, digest=digest: node.files_of(digest))
            full = b.node
            me = (await full.admin.get("/v1/admin/status")).json()["node_id"]
            leads = await until(a, lambda leads: leads[me] == 0 and sum(leads.values()) == GROUPS)
            assert leads[me] == 0
