"""Nodes stay within a provider's limits, and lose no mail at them."""

import asyncio

import pytest
import trio
import trio.testing

from node.features.mail import sender
from node.features.mail.queue_commands import Letter, QueueMail
from node.features.mail.sender import Sender
from storage.ids import partition_of
from tests.node.cluster_fixture import running_cluster
from tests.node.features.mail.test_api import node as node
from tests.node.features.mail.test_api import server as server
from tests.node.mail_server import ARRIVAL_TIMEOUT_S

BUSY = "432 4.3.2 Concurrent connections limit exceeded"

pytestmark = pytest.mark.slow


@pytest.fixture
def senders(monkeypatch):
    senders, initialise = [], Sender.__init__
    monkeypatch.setattr(Sender, "__init__", lambda *given: senders.append(given[0]) or initialise(*given))
    return senders


async def queue(node, mails, count):
    user = int((await node.sign_up("ada")).id)
    for number in range(count):
        command = QueueMail(user, "ada@example.org", Letter(f"Mail {number}", "Hello"), 10**9)
        await mails._database.do(partition_of(user), command)


async def until(condition):
    with trio.fail_after(ARRIVAL_TIMEOUT_S):
        while not condition():
            await trio.sleep(0.02)


async def free_connections(mails):
    """Return how many mails the node would send at once."""
    entered = []

    async def hold():
        async with mails.connection():
            entered.append(True)
            await trio.sleep_forever()

    async with trio.open_nursery() as nursery:
        for _ in range(5):
            nursery.start_soon(hold)
        await trio.testing.wait_all_tasks_blocked()
        nursery.cancel_scope.cancel()
    return len(entered)


async def test_a_mail_waits_at_the_daily_limit(senders, node, server):
    [mails] = senders
    server.answer = "554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; Failed"
    await queue(node, mails, 1)
    await until(lambda: mails.trouble)
    assert (mails.statistics().postponed, mails.statistics().failed) == (1, 0)
    assert "daily limit" in mails.trouble


async def test_many_mails_share_two_connections(senders, node, server):
    sessions, counts = set(), []

    async def accept_slowly(_server, session, _envelope):
        sessions.add(session)
        counts.append(len(sessions))
        await asyncio.sleep(0.1)
        sessions.remove(session)
        return "250 OK"

    server.handle_DATA = accept_slowly
    await queue(node, senders[0], 10)
    await until(lambda: senders[0].statistics().sent == 10)
    assert max(counts) <= 2


@pytest.mark.parametrize("refusal", [BUSY, "421 Too many connections from your host"])
async def test_a_busy_server_costs_no_attempt(senders, node, server, monkeypatch, refusal):
    [mails] = senders
    monkeypatch.setattr(sender, "BUSY_PAUSES_S", (0.01,) * 4)
    answers = [refusal] * 3

    async def refuse(_server, _session, envelope, address, _options):
        if answers:
            return answers.pop()
        envelope.mail_from = address
        return "250 OK"

    server.handle_MAIL = refuse
    assert await free_connections(mails) == 2
    await queue(node, mails, 3)
    await until(lambda: mails.statistics().sent == 3)
    assert len(server.mails) == 3 and mails.statistics().postponed == 0
    assert await free_connections(mails) == 1


async def test_each_node_of_a_cluster_has_one_connection(senders, tmp_path, server):
    async with running_cluster(tmp_path, "ab", *server.settings):
        assert [await free_connections(mails) for mails in senders] == [1, 1]
