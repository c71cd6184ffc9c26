"""Sends one message to the address of a webhook, and says how that went."""

import re
from collections import Counter
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms
from node.features.webhooks.signing import sign
from node.runtime.guarded_client import GuardedClient, RequestFailed, UrlNotAllowed
from node.runtime.tokens import Signer
from node.social.webhook_rows import Webhook

TIMEOUT_S: Final = 15.0  # as Standard Webhooks recommends
CONNECTIONS_MAX: Final = 64  # of this node, for all webhooks; further ones wait
PER_ACCOUNT_MAX: Final = 8  # of them, so that slow receivers delay only the other webhooks of their account
HTTP_GONE: Final = 410


class Outcome(NamedTuple):
    status: int  # of the response; 0: there was none
    reason: str  # why it failed; empty: the receiver has accepted the message
    took_ms: int
    wait_ms: int = 0  # before the next attempt, if the receiver asked for it

    @property
    def is_delivered(self) -> bool:
        return not self.reason


class MessageSender:
    def __init__(self, client: GuardedClient, signer: Signer, key: bytes) -> None:
        """`client`: one of its own, with room for CONNECTIONS_MAX. `key`: for the ids of messages."""
        self.key = key
        self._signer = signer
        self.counts: Counter[str] = Counter()  # outcomes, as in `webhooks.Result`
        self._client = client
        self._limiter = trio.CapacityLimiter(CONNECTIONS_MAX)
        self._of_owners: dict[int, trio.CapacityLimiter] = {}  # of accounts with messages under way

    def check_url(self, url: str) -> None:
        """Raise UrlNotAllowed for an address that can never be called."""
        self._client.check(url)

    async def send(self, owner: int, webhook: Webhook, message_id: str, body: bytes) -> Outcome:
        own = self._of_owners.setdefault(owner, trio.CapacityLimiter(PER_ACCOUNT_MAX))
        try:
            async with own:
                return await self._send(webhook, message_id, body)
        finally:
            if not own.borrowed_tokens:
                self._of_owners.pop(owner, None)

    async def _send(self, webhook: Webhook, message_id: str, body: bytes) -> Outcome:
        async with self._limiter:
            at_ms, began = now_ms(), trio.current_time()
            signed = sign(self._signer, webhook, message_id, at_ms, body)
            headers = {"Content-Type": "application/json", **signed}
            status, reason, retry_after = 0, "", ""
            try:
                answer = await self._client.notify(
                    webhook.url, headers=headers, content=body, timeout_s=TIMEOUT_S
                )
                status, reason = answer.status, _problem(answer.status)
                retry_after = answer.headers.get("retry-after", "")
            except (RequestFailed, UrlNotAllowed) as error:
                reason = str(error)
            wait_s = int(retry_after) if re.fullmatch("[0-9]{1,6}", retry_after) else 0
            return Outcome(status, reason, round(1000 * (trio.current_time() - began)), 1000 * wait_s)

    async def aclose(self) -> None:
        await self._client.aclose()


def _problem(status: int) -> str:
    if 200 <= status < 300:
        return ""
    return f"status {status}" + (": redirects are not followed" if 300 <= status < 400 else "")
