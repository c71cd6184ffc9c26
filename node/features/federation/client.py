"""Fetches documents from other servers: signed, bounded, and only from servers that the site federates
with."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from typing import Final, NamedTuple
from urllib.parse import quote, unquote, urldefrag, urljoin

import trio

from cluster.clock import now_s
from node.features.federation import parsing, policy
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import host_of, origin_of, registered_domain, typed_handle
from node.features.federation.parsing import DOCUMENT_BYTES_MAX, Json, Malformed
from node.features.federation.remote_text import declared_links
from node.features.federation.rows import SITE_ACTOR, RemoteAccount, ServerRule
from node.features.federation.signatures import sign
from node.runtime.guarded_client import (
    REDIRECTS,
    REDIRECTS_MAX,
    Answer,
    GuardedClient,
    RequestFailed,
    ResponseTooLarge,
    UrlNotAllowed,
)
from node.runtime.node import Node
from node.runtime.rate_limits import Limit
from node.runtime.version import VERSION

ACTIVITY_JSON: Final = "application/activity+json"
ACCEPT: Final = f'{ACTIVITY_JSON}, application/ld+json; profile="https://www.w3.org/ns/activitystreams"'
FETCHES_PER_ACTIVITY: Final = 12  # with redirects: a key, an object, its author, and some parents
TIMEOUT_S: Final = 8.0  # of one request; Mastodon waits 10 s for our answer
CONNECTIONS_MAX: Final = 64
AT_ONCE: Final = 4  # requests to one registered domain, so that a slow one delays only itself
WAITING_MAX: Final = 64  # for one of those
FETCHES_PER_MINUTE: Final = 3000  # from one registered domain
SERVERS_MAX: Final = 10_000  # for which a limit keeps a count
_ACTIVITY_TYPES: Final = (ACTIVITY_JSON, "application/ld+json")
_JRD: Final = "application/jrd+json, application/json"
_TEMPORARY: Final = (408, 425, 429)


class Unreachable(Exception):
    """The server gave no answer, or a temporary error. A later attempt may succeed."""


class Missing(Malformed):
    """The server says that the document does not exist, or hides it from us."""


class Gone(Missing):
    """The server says that the document was deleted."""


@dataclass
class Budget:
    """The requests that one activity or one lookup may still cause."""

    fetches: int = FETCHES_PER_ACTIVITY


class Finger(NamedTuple):
    """An answer of WebFinger."""

    actor: str
    handle: str  # the one that the server prefers, or empty


def user_agent(node: Node) -> str:
    """Return the name of this program and site, by which the operators of other servers recognise it."""
    return f"Heliograph/{VERSION} (+{node.site.view().federation_url})"


class Client:
    """Its methods raise Malformed and Unreachable."""

    def __init__(self, node: Node, keys: ActorKeys) -> None:
        self._node = node
        self._keys = keys
        self._guarded = GuardedClient(node.settings.outgoing.allowed_hosts, connections_max=CONNECTIONS_MAX)
        self._turns: dict[str, trio.CapacityLimiter] = {}
        self._rate = Limit(FETCHES_PER_MINUTE, 60, SERVERS_MAX)

    async def aclose(self) -> None:
        await self._guarded.aclose()

    def rule_for(self, url: str) -> ServerRule:
        with self._node.database.read() as rows:
            return policy.rule_for(rows, self._node.site.view(), url)

    def rule_for_account(self, account: RemoteAccount) -> ServerRule:
        with self._node.database.read() as rows:
            return policy.rule_for_account(rows, self._node.site.view(), account)

    def require_allowed(self, url: str) -> ServerRule:
        rule = self.rule_for(url)
        if rule.level == policy.BLOCK:
            raise Malformed(f"this site does not federate with {host_of(url) or 'that address'}")
        return rule

    async def fetch(self, url: str, budget: Budget) -> Json:
        """Return a document that has come from the address which it names as its id."""
        for _ in range(2):
            final, document = await self.fetch_any(url, budget)
            url = parsing.id_of(document)
            if urldefrag(url).url == final:
                return document
        raise Malformed("the id of the document is not the address from which it came")

    async def fetch_any(self, url: str, budget: Budget) -> tuple[str, Json]:
        """Return the final URL and the document, whose id proves nothing. Its type shows that it is no
        upload."""
        url, answer = await self._follow(url, ACCEPT, budget)
        return url, _document(answer)

    async def discover(self, url: str, budget: Budget) -> Json:
        """Like `fetch`, but the address may also be that of a web page which names its document."""
        url, answer = await self._follow(url, ACCEPT, budget)
        try:
            document = _document(answer)
        except Malformed:
            for link in declared_links(answer.headers.get("link", ""), answer.body):
                if "alternate" in link.get("rel", "") and link.get("type", "").startswith(_ACTIVITY_TYPES):
                    return await self.fetch(_joined(url, link.get("href", "")), budget)
            raise
        identifier = parsing.id_of(document)
        return document if urldefrag(identifier).url == url else await self.fetch(identifier, budget)

    async def webfinger(self, handle: str, budget: Budget, host: str = "") -> Finger:
        """Ask the handle's domain, or another host. A domain may name its service in host-meta (RFC 6415)."""
        scheme = self._node.site.view().federation_url.partition(":")[0]
        folder = f"{scheme}://{host or handle.rpartition('@')[2]}/.well-known"
        usual = f"{folder}/webfinger?resource={{uri}}"
        try:
            return await self._finger(usual, handle, budget)
        except Malformed:
            if not host:
                with suppress(Malformed):
                    _, answer = await self._follow(f"{folder}/host-meta", "application/xrd+xml", budget)
                    for link in declared_links("", answer.body):
                        if link.get("rel") == "lrdd" and link.get("template", usual) != usual:
                            return await self._finger(link["template"], handle, budget)
            raise

    async def _finger(self, template: str, handle: str, budget: Budget) -> Finger:
        try:
            _, answer = await self._follow(
                template.replace("{uri}", f"acct:{quote(handle, '@:')}"), _JRD, budget
            )
        except Missing:
            if handle == handle.lower():
                raise
            return await self._finger(template, handle.lower(), budget)  # not all servers ignore case
        document = parsing.decode(answer.body)
        for link in parsing.objects(document.get("links")):
            is_actor = parsing.string(link.get("type")).startswith(_ACTIVITY_TYPES)
            if link.get("rel") == "self" and is_actor and (actor := parsing.id_of(link.get("href"))):
                return Finger(actor, typed_handle(unquote(parsing.string(document.get("subject")))))
        raise Malformed("WebFinger names no actor")

    async def _follow(self, url: str, accept: str, budget: Budget) -> tuple[str, Answer]:
        for _ in range(REDIRECTS_MAX + 1):
            self.require_allowed(url)
            url = url.partition("#")[0]
            answer = await self._get(url, accept, budget, with_query=True)
            if answer.status == 401 and "?" in url:  # older servers sign and verify without the query
                answer = await self._get(url, accept, budget, with_query=False)
            if answer.status == 200:
                return url, answer
            reason = f"{origin_of(url)} answered with status {answer.status}"
            if answer.status in (404, 410):
                raise (Gone if answer.status == 410 else Missing)(reason)
            if answer.status not in REDIRECTS:
                raise (Unreachable if answer.status >= 500 or answer.status in _TEMPORARY else Malformed)(
                    reason
                )
            url = _joined(url, answer.headers.get("location", ""))
        raise Malformed(f"more than {REDIRECTS_MAX} redirects")

    async def _get(self, url: str, accept: str, budget: Budget, *, with_query: bool) -> Answer:
        budget.fetches -= 1
        if budget.fetches < 0:
            raise Malformed("this needs too many fetches")
        key_id = policy.addresses_of(self._node.site.view()).key(SITE_ACTOR)
        key, url = await self._keys.private_key(SITE_ACTOR), quote(url, safe="%/:?=&@!$'()*+,;[]~")
        try:
            with trio.fail_after(TIMEOUT_S):
                async with self._turn(registered_domain(host_of(url))):
                    headers = {
                        "Accept": accept,
                        "User-Agent": user_agent(self._node),
                        **sign(key_id, key, url, None, now_s(), with_query=with_query),
                    }
                    return await self._guarded.call("GET", url, headers=headers, bytes_max=DOCUMENT_BYTES_MAX)
        except (UrlNotAllowed, ResponseTooLarge) as error:
            raise Malformed(str(error)) from None
        except (RequestFailed, trio.TooSlowError) as error:
            raise Unreachable(f"{origin_of(url)}: {str(error) or 'no answer in time'}") from None

    @asynccontextmanager
    async def _turn(self, domain: str) -> AsyncIterator[None]:
        limiter = self._turns.get(domain) or trio.CapacityLimiter(AT_ONCE)
        if limiter.statistics().tasks_waiting >= WAITING_MAX or not self._rate.take(domain, now_s()).allowed:
            raise Unreachable(f"too many requests to {domain} at once")
        self._turns[domain] = limiter
        try:
            async with limiter:
                yield
        finally:
            if not limiter.borrowed_tokens:
                self._turns.pop(domain, None)


def _document(answer: Answer) -> Json:
    mime, _, parameters = answer.headers.get("content-type", "").lower().partition(";")
    is_linked_data = mime.strip() == "application/ld+json" and "www.w3.org/ns/activitystreams" in parameters
    if mime.strip() != ACTIVITY_JSON and not is_linked_data:
        raise Malformed(f"the answer has the type {mime[:60]!r}, not {ACTIVITY_JSON}")
    return parsing.decode(answer.body)


def _joined(url: str, reference: str) -> str:
    try:
        return urljoin(url, reference)
    except ValueError:
        raise Malformed("a redirect or a link to something that is not a URL") from None
