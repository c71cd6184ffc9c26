"""Downloads the files of remote accounts, which may lie on other hosts than the accounts."""

from pathlib import Path
from typing import Final
from urllib.parse import quote, urljoin

import trio
from msgspec.structs import replace

from cluster.clock import now_s
from node.features.federation import policy
from node.features.federation.actor_keys import ActorKeys
from node.features.federation.addresses import mark_of, origin_of, same_origin
from node.features.federation.client import Unreachable, user_agent
from node.features.federation.parsing import Malformed
from node.features.federation.rows import SITE_ACTOR, known, remote_account
from node.features.federation.signatures import sign
from node.runtime.guarded_client import (
    REDIRECTS,
    REDIRECTS_MAX,
    GuardedClient,
    RequestFailed,
    ResponseTooLarge,
    UrlNotAllowed,
)
from node.runtime.node import Node

DOWNLOAD_TIMEOUT_S: Final = 90.0  # for 100 MB at 10 Mbit/s; a server that sends nothing fails much earlier
_TEMPORARY: Final = (408, 425, 429)


class Downloads:
    def __init__(self, node: Node, keys: ActorKeys, connections_max: int) -> None:
        self._node = node
        self._keys = keys
        self._guarded = GuardedClient(node.settings.outgoing.allowed_hosts, connections_max=connections_max)

    async def aclose(self) -> None:
        await self._guarded.aclose()

    def allows(self, actor: str, url: str) -> bool:
        """Return whether this file of an account may be shown. An allow list need not name the file's
        host."""
        site = self._node.site.view()
        with self._node.database.read() as rows:
            entry = known(rows, mark_of(actor, self._node.name_key, self._node.partitions))
            account = remote_account(rows, entry.author) if entry else None
            rules = (
                policy.rule_for_account(rows, site, account)
                if account
                else policy.rule_for(rows, site, actor),
                policy.rule_for(rows, replace(site, federation="open"), url),
            )
        return not any(rule.level == policy.BLOCK or rule.rejects_media for rule in rules)

    async def save(self, actor: str, url: str, target: Path, bytes_max: int) -> None:
        """Raises Malformed, Unreachable, OSError."""
        try:
            with trio.fail_after(DOWNLOAD_TIMEOUT_S):
                for _ in range(REDIRECTS_MAX + 1):
                    if not self.allows(actor, url):
                        raise Malformed(f"this site shows no files of {origin_of(url) or 'that address'}")
                    if (location := await self._get(actor, url, target, bytes_max)) is None:
                        return
                    url = urljoin(url, location)
        except (UrlNotAllowed, ResponseTooLarge, ValueError) as error:
            raise Malformed(str(error)) from None
        except (RequestFailed, trio.TooSlowError) as error:
            raise Unreachable(f"{origin_of(url)}: {str(error) or 'no answer in time'}") from None
        raise Malformed(f"more than {REDIRECTS_MAX} redirects")

    async def _get(self, actor: str, url: str, target: Path, bytes_max: int) -> str | None:
        """Return the location of a redirect, or None if the file was saved."""
        url = quote(url.partition("#")[0], safe="%/:?=&@!$'()*+,;[]~")
        headers = {"User-Agent": user_agent(self._node)}
        if same_origin(actor, url):
            key_id = policy.addresses_of(self._node.site.view()).key(SITE_ACTOR)
            headers |= sign(key_id, await self._keys.private_key(SITE_ACTOR), url, None, now_s())
        async with self._guarded.get(url, headers, bytes_max, DOWNLOAD_TIMEOUT_S) as reply:
            status = reply.status
            if status in REDIRECTS:
                return reply.headers.get("location", "")
            if status != 200:
                failure = Unreachable if status >= 500 or status in _TEMPORARY else Malformed
                raise failure(f"{origin_of(url)} answered with status {status}")
            with target.open("wb") as file:
                async for chunk in reply.chunks:
                    await trio.to_thread.run_sync(file.write, chunk)
        return None
