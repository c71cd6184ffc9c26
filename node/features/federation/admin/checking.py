"""Tests the site's own setup, or a remote account, step by step until one fails."""

from collections.abc import AsyncIterator
from typing import Final
from urllib.parse import quote

import trio

from node.features.federation import parsing, policy, signatures
from node.features.federation.actor_commands import is_suspended_by_server
from node.features.federation.addresses import host_of, origin_of, typed_handle, typed_url
from node.features.federation.admin.actions import servers
from node.features.federation.admin.views import Check, Step
from node.features.federation.client import ACTIVITY_JSON, Budget, Unreachable, user_agent
from node.features.federation.parsing import Json, Malformed
from node.features.federation.rows import SITE_ACTOR
from node.features.federation.service import Federation
from node.runtime.guarded_client import Answer, RequestFailed, UrlNotAllowed
from node.runtime.site_settings import OFF

TIMEOUT_S: Final = 25.0  # for all steps
Steps = AsyncIterator[tuple[str, str]]  # what comes next, and what the step before it has found


async def check(federation: Federation, subject: str) -> Check:
    """`subject` is empty, a username, a handle, or the URL of an actor."""
    site = federation.node.site.view()
    subject = subject.strip().removeprefix("@").removesuffix(f"@{host_of(site.federation_url)}")
    if site.federation == OFF:
        return Check(
            False, (Step("mode", False, "federation is off; `heliograph site set --federation` turns it on"),)
        )
    is_remote = "@" in subject or "/" in subject
    steps, name = [Step("mode", True, site.federation)], ""
    try:
        with trio.fail_after(TIMEOUT_S):
            async for following, result in (
                _remote(federation, subject) if is_remote else _own(federation, subject)
            ):
                steps += [Step(name, True, result)] if name else []
                name = following
    except (Malformed, Unreachable, RequestFailed, UrlNotAllowed, trio.TooSlowError) as error:
        steps.append(Step(name, False, str(error) or f"no result within {TIMEOUT_S:g} s"))
    return Check(steps[-1].ok, tuple(steps))


async def _own(federation: Federation, username: str) -> Steps:
    """Requests go to the public address, as those of other servers do."""
    node, site = federation.node, federation.node.site.view()
    addresses, user = policy.addresses_of(site), SITE_ACTOR
    agent = {"User-Agent": user_agent(node)}
    yield "address", ""
    if addresses.base != node.settings.http.public_url.rstrip("/") and node.database.is_single_node:
        raise Malformed(
            f"other servers know the site as {addresses.base}, which is no longer http.public_url"
        )
    result = addresses.base + (
        "" if addresses.base.startswith("https:") else "; most servers refuse plain HTTP"
    )
    if username:
        yield "account", result
        with node.database.read() as rows:
            user = node.find_user(rows, username) or 0
            if not user or policy.federating(rows, site, user) is None:
                raise Malformed(
                    f"{username} is not an active account, or has not turned on federation in its settings"
                )
        result = "has turned on federation"
    yield "webfinger", result
    handle = f"{username or addresses.host.partition(':')[0]}@{addresses.host}"
    url = f"{origin_of(addresses.base)}/.well-known/webfinger?resource=acct:{quote(handle, '@:')}"
    links = _json(await node.guarded_client.call("GET", url, headers=agent), url).get("links")
    if addresses.actor(user) not in parsing.ids(links):
        raise Malformed(f"{url} does not name {addresses.actor(user)}; let the proxy pass on this path")
    yield "actor", f"@{handle}"
    answer = await node.guarded_client.call(
        "GET", addresses.actor(user), headers={**agent, "Accept": ACTIVITY_JSON}
    )
    key = parsing.first_object(_json(answer, addresses.actor(user)).get("publicKey")).get("publicKeyPem")
    if key != await federation.keys.public_key(user):
        raise Malformed(f"{addresses.actor(user)} has another key; another site or a cache answers there")
    yield "inbox", addresses.actor(user)
    headers = {**agent, "Content-Type": ACTIVITY_JSON}
    answer = await node.guarded_client.call("POST", addresses.shared_inbox, headers=headers, content=b"{}")
    if answer.status != 401 or b"not signed" not in answer.body:
        raise Malformed(
            f"an unsigned request got status {answer.status}; let the proxy pass on POST requests"
        )
    yield "", "is reachable, and refuses unsigned activities"


def _json(answer: Answer, url: str) -> Json:
    if answer.status != 200:
        raise Malformed(f"{url} answered with status {answer.status}")
    return parsing.decode(answer.body)


async def _remote(federation: Federation, subject: str) -> Steps:
    client, budget, is_handle = federation.client, Budget(), bool(typed_handle(subject))
    subject = typed_handle(subject) or typed_url(subject)
    yield "rule", ""
    if not subject:
        raise Malformed("want a handle such as @name@photos.example, or the address of a profile")
    result = client.require_allowed(f"https://{subject.partition('@')[2]}" if is_handle else subject).level
    if is_handle:
        yield "webfinger", result
        result = subject = (await client.webfinger(subject, budget)).actor
    yield "actor", result
    actor = parsing.parse_actor(
        await client.discover(subject, budget), host_of(federation.node.site.view().federation_url)
    )
    account = actor.account
    yield "key", f"@{actor.handle}" + (f", has moved to {account.moved_to}" if account.moved_to else "")
    if not (usable := [key.id for key in account.keys if signatures.load_key(key.pem)]):
        raise Malformed("the actor embeds no key of its own with Ed25519, or with RSA and 2,048 bits or more")
    yield "outbox", ", ".join(usable)
    outbox = (await client.fetch_any(account.outbox, budget))[1] if account.outbox else {}
    yield (
        "account",
        f"{total} posts" if isinstance(total := outbox.get("totalItems"), int) else "has no count",
    )
    if is_suspended_by_server(account):
        raise Malformed("its server has suspended this account")
    stored = await federation.actors.stored(account.actor)
    if stored is not None and not stored.is_active:
        raise Malformed("this account is suspended, blocked or deleted here")
    yield "deliveries", "is known here" if stored else "is not known here yet"
    client.require_allowed(account.inbox)
    known = (await servers(federation, host_of(account.inbox))).servers
    if failing := next((server for server in known if server.lag_s and server.last_error), None):
        raise Unreachable(f"{failing.lag_s:.0f} s behind: {failing.last_error}")
    yield (
        "",
        next(
            (f"last success at {one.last_success_at}" for one in known if one.last_success_at), "none so far"
        ),
    )
