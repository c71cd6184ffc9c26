"""Measures how many messages one node stores durably in a second, and how long each takes.

Each of 256 people sends one message after the other, in a conversation with somebody else. First they call
the node's database in this process, which costs what a message itself costs: the command, its sync in the
journal, and its rows. Then they use HTTP, with the node on one core and the load client on the other;
requests, sign-in checks and JSON are most of that time.
"""

import shutil
import time
from pathlib import Path
from typing import Final

import trio

from bench.clients.load import Load, request
from bench.clients.load import run as run_load
from bench.content.bench_data import Member
from bench.machine import SERVER_CORE
from bench.measure import percentile
from bench.registry import Run
from bench.results import Row, at_least, at_most
from bench.servers import single_node
from bench.servers.in_process import services_of
from cluster.clock import now_ms
from node.features.accounts.commands import SignedUp, SignUp
from node.features.messages.commands import OpenConversation, SendMessage, Sent
from node.runtime.database import ALL_DESTINATIONS
from node.runtime.node import Node
from storage.ids import partition_of

PEOPLE: Final = 256
PER_SECOND_MIN: Final = 3000
P99_MS_MAX: Final = 200
TEXT: Final = "See you at the lighthouse at six?"
CONNECTIONS: Final = 32  # over HTTP
WARM_S: Final = 1.0
SESSION_MS: Final = 24 * 3600 * 1000


def measure(run: Run) -> list[Row]:
    data = run.folder / "messages"
    try:
        return trio.run(_measure, run, data)
    finally:
        shutil.rmtree(data, ignore_errors=True)


async def _measure(run: Run, data: Path) -> list[Row]:
    seconds = run.size(15, quick=3)
    async with services_of(data, ["moderation.flood_accounts=0"]) as services:
        members: dict[int, Member] = {}
        async with trio.open_nursery() as nursery:
            for number in range(PEOPLE):
                nursery.start_soon(_sign_up, services, number, members)
        talks: dict[int, int] = {}
        async with trio.open_nursery() as nursery:
            for number in range(PEOPLE):
                nursery.start_soon(_open, services, members, number, talks)
        await _send(services, talks, WARM_S)
        began = time.process_time()
        rate, latencies = await _send(services, talks, seconds)
        cpu_ms = 1000 * (time.process_time() - began) / len(latencies)
        statistics = services.engine.statistics()
    batch = statistics.journal_entries / max(1, statistics.journal_batches)
    return [
        Row(
            run.benchmark,
            f"durable messages, {PEOPLE} people at once",
            "/s",
            rate,
            at_least(PER_SECOND_MIN),
            f"{cpu_ms:.2f} ms of CPU each, {batch:.0f} commands per sync",
        ),
        Row(run.benchmark, "… p99", "ms", percentile(latencies, 99), at_most(P99_MS_MAX)),
        *await trio.to_thread.run_sync(_over_http, run, data, members, talks),
    ]


async def _sign_up(services: Node, number: int, members: dict[int, Member]) -> None:
    name = f"person{number}"
    command = SignUp(name, name, "", number.to_bytes(32, "big"), now_ms() + SESSION_MS)
    done = await services.database.do(services.partition_of_name(name), command, SignedUp)
    members[number] = Member(done.result.user, done.result.session, name, 0)


async def _open(services: Node, members: dict[int, Member], number: int, talks: dict[int, int]) -> None:
    """Let a person write to the next one, who answers."""
    first, other = members[number].user, members[(number + 1) % PEOPLE].user
    command = OpenConversation(first, other, 0)
    done = await services.database.do(partition_of(first), command, int, delivered_to=ALL_DESTINATIONS)
    for sender in (first, other):
        await services.database.do(partition_of(done.result), SendMessage(sender, done.result, TEXT), Sent)
    talks[first] = done.result


async def _send(services: Node, talks: dict[int, int], seconds: float) -> tuple[float, list[float]]:
    """Return the messages per second, and the time that each took, in ms. `talks`: the conversation of each
    sender."""
    latencies: list[float] = []

    async def write(sender: int, conversation: int) -> None:
        while (began := time.perf_counter()) < end:
            command = SendMessage(sender, conversation, TEXT)
            await services.database.do(partition_of(conversation), command, Sent)
            latencies.append(1000 * (time.perf_counter() - began))

    started = time.perf_counter()
    end = started + seconds
    async with trio.open_nursery() as nursery:
        for sender, conversation in talks.items():
            nursery.start_soon(write, sender, conversation)
    return len(latencies) / (time.perf_counter() - started), latencies


def _over_http(run: Run, data: Path, members: dict[int, Member], talks: dict[int, int]) -> list[Row]:
    body = b'{"text":"%b"}' % TEXT.encode()
    people = list(members.values())
    requests = [
        request(
            "POST",
            f"/v1/conversations/{talks[person.user]}/messages",
            [("authorization", f"Bearer {token}"), ("content-type", "application/json")],
            body,
        )
        for person, token in zip(people, single_node.tokens(data, people), strict=True)
    ]
    with single_node.running(data, SERVER_CORE) as server:
        result = run_load(Load(server.port, requests, CONNECTIONS, run.size(10, quick=3)))
    stored = result.statuses.get(201, 0) / sum(result.statuses.values())
    details = (
        f"p99 {result.latencies_ms[-1]:.0f} ms; the node on one core; {1 - stored:.0%} rejected (overload)"
    )
    return [Row(run.benchmark, "… over HTTP", "/s", stored * result.rate, details=details)]
