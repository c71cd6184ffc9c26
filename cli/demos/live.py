"""`heliograph demo --live`: a tournament with 64 matches, written to a cluster that may lose a node.

Each match has one writer. It sends its events in batches with an `Idempotency-Key`, and repeats a batch at
another node until there is a response. A reader follows all matches, and tells at the end what it got.
"""

import itertools
import secrets
import signal
import sys
from collections.abc import Sequence
from typing import Any, Final

import httpx
import trio

from cli.client.admin_client import failure
from cli.client.output import Failure, note, print_json, print_table
from cli.demos.cluster import DemoCluster
from cli.demos.matches import SPORTS, Check, Match, Sport

MATCHES: Final = 64  # in all topics together
PARTITIONS: Final = 4  # of each topic
WRITERS: Final = 2  # of each topic
EVENTS_PER_S: Final = 50  # of each match
BATCH_S: Final = 0.25  # between two batches of a writer
CATCH_UP_S: Final = 2.0  # after a longer pause, writers do not make up for all events at once
REQUEST_TIMEOUT_S: Final = 15.0
RETRY_DELAY_S: Final = 0.2
WAIT_S: Final = 5  # of a reader for new records
PAGE_RECORDS: Final = 10_000
REPORT_EVERY_S: Final = 10.0
ONCE_S: Final = 30.0  # with --once
LAST_EVENTS_S: Final = 30.0  # until the reader has all events after the end
ORGANISER: Final = "ada"
BUSY: Final = (409, 425, 429, 500, 502, 503, 504)  # statuses after which the same request is repeated
KEEP: Final = {"keep_s": 3600, "keep_bytes": 64 << 20}


class Site:
    """The nodes as clients see them. If one does not answer, the same request goes to the next."""

    def __init__(self, urls: Sequence[str], first: int = 0) -> None:
        self._urls = urls
        self._at = first
        self._client = httpx.AsyncClient(timeout=REQUEST_TIMEOUT_S, trust_env=False)
        self.moves = 0

    async def call(self, method: str, path: str, **request: Any) -> dict[str, Any]:
        """Raises Failure if the site refuses the request."""
        while True:
            url = self._urls[self._at % len(self._urls)]
            try:
                answer = await self._client.request(method, url + path, **request)
            except httpx.TransportError:
                self._at += 1
                self.moves += 1
            else:
                if answer.is_success:
                    body: dict[str, Any] = answer.json()
                    return body
                if answer.status_code not in BUSY:
                    raise failure(answer.status_code, answer.content)
                self._at += answer.status_code != 409  # the first attempt may still be running
            await trio.sleep(RETRY_DELAY_S)


class Tournament:
    def __init__(self, urls: Sequence[str], key: str) -> None:
        self._urls = urls
        self._headers = {"Authorization": f"Bearer {key}"}
        each = MATCHES // len(SPORTS)
        self._matches = {
            sport: [Match(sport, number, 100 * at + number) for number in range(1, each + 1)]
            for at, sport in enumerate(SPORTS)
        }
        self.checks = {sport: Check() for sport in SPORTS}
        self.longest_pause_s = 0.0  # of a writer between two successful batches
        self._is_over = trio.Event()
        self._writing = WRITERS * len(SPORTS)

    async def create_topics(self) -> None:
        site = Site(self._urls)
        for sport in SPORTS:
            topic = {"name": sport.topic, "partitions": PARTITIONS, "readers": "everyone", **KEEP}
            await site.call("POST", "/v1/topics", json=topic, headers=self._headers)

    async def run(self) -> None:
        """Play until `end`, and until all events have been read."""
        async with trio.open_nursery() as nursery:
            numbers = itertools.count()
            for sport in SPORTS:
                for writer in range(WRITERS):
                    nursery.start_soon(
                        self._write, sport, self._matches[sport][writer::WRITERS], next(numbers)
                    )
            nursery.start_soon(self._report)
            async with trio.open_nursery() as readers:
                for sport in SPORTS:
                    readers.start_soon(self._read, sport, next(numbers))
            nursery.cancel_scope.cancel()

    def end(self) -> None:
        self._is_over.set()

    @property
    def is_over(self) -> bool:
        return self._is_over.is_set()

    async def _write(self, sport: Sport, matches: Sequence[Match], number: int) -> None:
        site, path = Site(self._urls, number), f"/v1/topics/{sport.topic}/records"
        last = trio.current_time()
        try:
            while not self._is_over.is_set():
                with trio.move_on_at(last + BATCH_S):
                    await self._is_over.wait()
                now = trio.current_time()
                passed, last = min(now - last, CATCH_UP_S), now
                count = max(1, round(EVENTS_PER_S * passed))
                records = [record for match in matches for record in match.play(count, passed)]
                headers = {**self._headers, "Idempotency-Key": secrets.token_hex(16)}
                await site.call("POST", path, json={"records": records}, headers=headers)
                self.longest_pause_s = max(self.longest_pause_s, trio.current_time() - now)
        finally:
            self._writing -= 1

    async def _read(self, sport: Sport, number: int) -> None:
        site, path, check = Site(self._urls, number), f"/v1/topics/{sport.topic}/records", self.checks[sport]
        position, deadline = "first", None
        while True:
            query = {"from": position, "wait": WAIT_S, "limit": PAGE_RECORDS}
            page = await site.call("GET", path, params=query)
            position = page["next"]
            for record in page["records"]:
                check.take(record["key"], record["value"]["n"])
            if self._writing:
                continue
            deadline = deadline or trio.current_time() + LAST_EVENTS_S
            if not self._lost(sport) or trio.current_time() > deadline:
                return

    def _lost(self, sport: Sport) -> int:
        return self.checks[sport].lost({match.key: match.written for match in self._matches[sport]})

    async def _report(self) -> None:
        before = 0
        while True:
            await trio.sleep(REPORT_EVERY_S)
            read = sum(check.read for check in self.checks.values())
            note(f"{(read - before) / REPORT_EVERY_S:,.0f} events per second; {read:,} in all")
            before = read

    def result(self) -> dict[str, Any]:
        checks = self.checks.values()
        return {
            "matches": MATCHES,
            "events": sum(match.written for matches in self._matches.values() for match in matches),
            "lost": sum(map(self._lost, SPORTS)),
            "repeated": sum(check.repeated for check in checks),
            "out_of_order": sum(check.disordered for check in checks),
            "longest_write_s": round(self.longest_pause_s, 2),
        }


async def run(cluster: DemoCluster, count: int, password: str, once: bool, as_json: bool) -> None:
    """Start the nodes, play until a signal or for ONCE_S, and print the result. Raises Failure if an event
    was lost, repeated or out of order."""
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        try:
            async with trio.open_nursery() as nursery:
                tournament: Tournament | None = None

                async def end_on_signal() -> None:
                    async for _ in signals:
                        if tournament is None or tournament.is_over:
                            nursery.cancel_scope.cancel()  # at the second signal, or before the beginning
                            return
                        note("The matches end; reading the last events …")
                        tournament.end()

                nursery.start_soon(end_on_signal)
                await trio.to_thread.run_sync(cluster.grow, count, abandon_on_cancel=True)
                urls = [node.url for node in cluster.nodes]
                key = await _make_organiser(urls[0], password)
                await trio.to_thread.run_sync(cluster.make_admin, ORGANISER)
                cluster.show_accounts((ORGANISER,), password)
                tournament = Tournament(urls, key)
                await tournament.create_topics()
                _print_places(cluster, password, as_json)
                if once:
                    nursery.start_soon(_end_later, tournament)
                await tournament.run()
                _print_result(tournament.result(), as_json)
                nursery.cancel_scope.cancel()
        finally:
            with trio.CancelScope(shield=True):
                await trio.to_thread.run_sync(cluster.close)


async def _end_later(tournament: Tournament) -> None:
    await trio.sleep(ONCE_S)
    tournament.end()


async def _make_organiser(url: str, password: str) -> str:
    """Sign up the account that has the topics, and return an API key."""
    site = Site([url])
    account = {"username": ORGANISER, "password": password, "display_name": ORGANISER.capitalize()}
    signed = await site.call("POST", "/v1/users", json=account)
    headers = {"Authorization": f"Bearer {signed['access_token']}"}
    api_key = await site.call("POST", "/v1/api-keys", json={"name": "Tournament"}, headers=headers)
    key: str = api_key["key"]
    return key


def _print_places(cluster: DemoCluster, password: str, as_json: bool) -> None:
    pages = [f"{cluster.nodes[0].url}/live?topic={sport.topic}" for sport in SPORTS]
    if as_json:
        print_json({"pages": pages, "nodes": cluster.facts()})
        sys.stdout.flush()
        return
    rows = [(node.number, node.url, node.process.pid, node.data) for node in cluster.nodes]
    print_table(("node", "address", "process", "data"), rows)
    sys.stdout.flush()
    first, topic = cluster.nodes[0], SPORTS[0].topic
    note(
        f"""
  {MATCHES} matches have begun. Watch them in a browser:
    {pages[0]}
    {pages[1]}
  Their organiser signs in as {ORGANISER} with the password {password}.

  Or in another terminal:
    curl -N -H 'Accept: text/event-stream' '{first.url}/v1/topics/{topic}/records?from=now&key=match-01'

  Kill the node that you are watching. Writers, readers and the page continue at another one:
    kill -9 {first.process.pid}
  Start it again:
    {first.start}

Press Ctrl-C to end the matches. Then you learn whether all events arrived, once and in order."""
    )


def _print_result(result: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(result)
    else:
        note(
            f"{result['matches']} matches with {result['events']:,} events: {result['lost']} lost, "
            f"{result['repeated']} repeated, {result['out_of_order']} out of order. "
            f"The longest write took {result['longest_write_s']} s."
        )
    if result["lost"] or result["repeated"] or result["out_of_order"]:
        raise Failure("not all events arrived once and in order")
