"""A consumer group goes on while its members crash, hang and return, and the node that leads it is killed."""

from itertools import cycle

import pytest
import trio

from storage.ids import partition_of
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.features.notifications.test_killed_leader import transfer
from tests.node.node_fixture import running
from tests.node.test_any_node import session_at

LEASE_S = 5
RECORDS = 300
TIMEOUT_S = 90.0


class Worker:
    """A member that sends its requests to some nodes in turn. Notes the records of each commit that was
    acknowledged, and of those that may have taken effect."""

    def __init__(self, users, name, confirmed, sent):
        self.users, self.name, self.confirmed, self.sent = users, name, confirmed, sent
        self.group = "/v1/topics/matches/groups/scores"
        self.pause = trio.Event()
        self.pause.set()
        self.refused = 0

    async def ask(self, method, path, **request):
        return await next(self.users).ask(method, path, **request)

    async def run(self):
        while True:
            body = {"name": self.name, "lease_s": LEASE_S}
            joined = await self.ask("POST", f"{self.group}/members", json=body)
            if joined.status_code != 201:
                await trio.sleep(0.2)
                continue
            member = f"{self.group}/members/{joined.json()['member']}"
            query = {"wait": 1, "limit": 10}
            while (page := await self.ask("GET", f"{member}/records", params=query)).status_code == 200:
                await self.pause.wait()  # hangs in the middle of its work
                records = [(one["partition"], one["offset"]) for one in page.json()["records"]]
                self.sent.update(records)
                answer = await self.ask("POST", f"{member}/commit", json={"next": page.json()["next"]})
                if answer.status_code == 204:
                    self.confirmed += records
                self.refused += answer.status_code == 409


@pytest.mark.proof
async def test_members_crash_hang_and_return_while_the_leader_is_killed(tmp_path):
    life, started, confirmed, sent = trio.CancelScope(), [], [], set()

    async def lead(token):
        with life:
            async with running(tmp_path / "c", token=token) as node:
                started.append(node)
                await trio.sleep_forever()

    async with running_cluster(tmp_path, "ab") as (a, b), trio.open_nursery() as nursery:
        nursery.start_soon(lead, await invited(a))
        await a.until(lambda: started)
        await ready(started[0])
        ada = await a.node.sign_up("ada")
        await ada.call("POST", "/v1/topics", json={"name": "matches", "partitions": 6})
        leader = (await started[0].admin.get("/v1/admin/cluster/status")).json()["node_id"]
        await transfer(a.node, partition_of(int(ada.id)), leader)

        users = ada, session_at(b.node, ada)
        workers = [Worker(cycle(users), f"w{number}", confirmed, sent) for number in range(3)]
        lives = [trio.CancelScope() for _ in workers]

        async def work(number):
            with lives[number]:
                await workers[number].run()

        async def until_done():
            """Return when the group has confirmed all records."""
            with trio.fail_after(TIMEOUT_S):
                while (await ada.call("GET", workers[0].group))["lag"]:
                    await trio.sleep(0.1)

        async def write(first):
            for number in range(first, first + RECORDS // 3, 50):
                records = [{"key": str(one), "value": one} for one in range(number, number + 50)]
                while True:
                    answer = await ada.ask(
                        "POST", "/v1/topics/matches/records", json={"records": records},
                        headers={"Idempotency-Key": str(number)},
                    )  # fmt: skip
                    if answer.status_code == 201:
                        break
                    await trio.sleep(0.2)

        for number in range(3):
            nursery.start_soon(work, number)
        await write(0)
        await a.until(lambda: len(confirmed) > RECORDS // 6)
        workers[0].pause = trio.Event()  # hangs
        lives[1].cancel()  # crashes
        life.cancel()  # the leader ends without a word
        await write(RECORDS // 3)
        await until_done()  # the third one has all partitions
        workers[0].pause.set()  # returns
        lives[1] = trio.CancelScope()
        nursery.start_soon(work, 1)
        await write(RECORDS * 2 // 3)
        await until_done()
        assert len(sent) == RECORDS, "records were skipped"
        assert len(confirmed) == len(set(confirmed)), "records were confirmed twice"
        assert workers[0].refused, "a member confirmed records after it had lost its partitions"
        assert len((await ada.call("GET", workers[0].group))["members"]) == 3
        nursery.cancel_scope.cancel()
