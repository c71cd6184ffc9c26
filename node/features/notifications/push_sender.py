"""Sends push messages, on the node that leads the recipient's partition.

Every node sees all changes. The leader of a user's partition remembers that there may be something new for
the user, and looks a moment later. A new leader looks at all devices of the partition once. So nothing is
lost with a node, and no command or row is needed per event. Before it sends, the node claims the device
(`node/features/accounts/push_subscription_commands.py`), and then reads again what the user may see.
"""

import re
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final
from urllib.parse import urlsplit

import msgspec
import trio
from blake3 import blake3

from cluster.clock import now_ms
from cluster.partition.change_stream import StreamRecord
from node.features.accounts import push_subscription_commands
from node.features.accounts.push_subscription_commands import (
    ClaimPush,
    ReportPush,
    SetPushKey,
)
from node.features.jobs.runner import POSTPONED, Jobs
from node.features.notifications import setting_commands
from node.features.notifications.push_encryption import encrypt, encrypt_draft
from node.features.notifications.push_news import News, due_ms, find_news, sent_messages
from node.features.notifications.push_texts import URGENCY, Content, make_content
from node.features.notifications.quiet_hours import quiet_until
from node.features.notifications.vapid import Vapid, to_text
from node.runtime import supervision
from node.runtime.backoff import Backoff
from node.runtime.guarded_client import GuardedClient, RequestFailed, UrlNotAllowed
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.social import changes
from node.social.conversation_rows import CONVERSATIONS, ConversationKey, MembershipKey
from node.social.keys import SITE_PARTITION
from node.social.people import check_session
from node.social.session_details import PushSubscription, PushSubscriptionKey
from node.web.i18n import Catalogue
from storage.ids import partition_of
from storage.rows import Reader

_FAMILY_AT, _KIND_AT = 2, 11  # in the key of a row of a user
_MEMBERSHIP: Final = bytes([MembershipKey.KIND])
TICK_S: Final = 0.5
PARALLEL_MAX: Final = 16  # requests to push services at the same time, and users who are looked at
PER_SERVICE_MAX: Final = 12  # of them at one push service, so that a slow one leaves room for others
FULL_MS: Final = 1000  # before another attempt if that many are under way
TIMEOUT_S: Final = 8.0  # of a request: all those of a claim fit into CLAIM_MS
CLAIM_MS: Final = 60_000
RETRY: Final = Backoff(first_ms=30_000, max_ms=2 * 3_600_000)
REFUSALS_MAX: Final = 10  # in a row, after which a push service will not change its mind
TTL_S: Final = 24 * 3600  # how long a push service keeps a message for a device that is off
GONE: Final = (404, 410)
TOO_LARGE: Final = 413

log = get_logger("push")

# (rows, user, token, device, news, its texts) → the JSON for an app; None if the app does not want it
AppPayload = Callable[[Reader, int, int, PushSubscription, News, Content], bytes | None]


class Statistics(msgspec.Struct, frozen=True):
    """Since the start."""

    sent: int
    postponed: int  # attempts that will be repeated
    ended: int  # subscriptions that their push service does not know any more


class Refusal(Exception):
    """The push service did not accept a message."""

    def __init__(self, reason: str, *, is_gone: bool = False, status: int = 0, retry_s: int = 0) -> None:
        super().__init__(reason)
        self.is_gone = is_gone
        self.status = status
        self.retry_s = retry_s


class PushSender:
    def __init__(self, node: Node, client: GuardedClient, vapid: Vapid) -> None:
        self.app_payload: AppPayload = lambda *_: None  # the feature that serves apps sets it
        self.catalogue = node.get(Catalogue)
        self._database = node.database
        self._client = client
        self._vapid = vapid
        self._site = node.site
        self._avatar_url = node.avatar_url
        self._partitions = range(node.partitions)
        self._subscribers: set[int] = set()  # users who may have a device; others' news cost no job
        self.users = Jobs(
            node, "push", due=self._all_due, work=self._push_to_user, parallel=PARALLEL_MAX, interval_s=TICK_S
        )
        # Every node reads a conversation with new messages, because its members have other leaders.
        self.conversations = Jobs(
            node, "push_conversation", work=self._wake_members, take_over_ms=0, interval_s=TICK_S
        )
        self.key = Jobs(node, "push_key", due=self._key_due, work=self._store_key, interval_s=TICK_S)
        self._node: Counter[str] = Counter()  # requests under way by push service
        self._counts: Counter[str] = Counter()

    def statistics(self) -> Statistics:
        return Statistics(self._counts["sent"], self._counts["retry"], self._counts["gone"])

    def check_endpoint(self, url: str) -> None:
        """Raise UrlNotAllowed for an address that can never be called."""
        self._client.check(url)

    def can_send(self, rows: Reader) -> bool:
        """Return whether this node has the site's key. Edge nodes do not: push services would refuse them."""
        return push_subscription_commands.public_key(rows) in (b"", self._vapid.public_key)

    async def aclose(self) -> None:
        await self._client.aclose()

    # --- who may have news -----------------------------------------------------------------------------
    def changed(self, records: list[StreamRecord]) -> None:
        """To be called with all new records of the change streams."""
        for change in changes.decode_all(records) if self._subscribers else ():
            match change:
                case changes.Liked() | changes.Commented() | changes.Followed():
                    self._wake(change.author)
                case changes.Notified() | changes.ConversationArranged():  # a long list has moved
                    self._wake(change.user)
                case changes.MessageSent():
                    self.conversations.add(partition_of(change.conversation), change.conversation)

    def rows_changed(self, keys: Iterable[bytes]) -> None:
        """A conversation reaches the list of a new member later than its first message is announced."""
        for key in keys:
            if key[_FAMILY_AT] == PushSubscriptionKey.KIND:
                self._subscribers.add(PushSubscriptionKey.decode(key).user)
            elif key[_KIND_AT : _KIND_AT + 1] == _MEMBERSHIP:
                self._wake(MembershipKey.decode(key).user)

    def missed(self, _partition: int) -> None:
        """Changes of a partition on other nodes were missed, so all devices are looked at again."""
        self.users.read_again(*self._partitions)

    async def _wake_members(self, id: int) -> None:
        with self._database.read() as rows:
            conversation = CONVERSATIONS.get(rows, ConversationKey(id))
        for member in conversation.members if conversation else ():
            self._wake(member.user)

    def _wake(self, user: int, at_ms: int = 0) -> None:
        if user in self._subscribers:
            self.users.add(partition_of(user), user, at_ms)

    def _all_due(self, rows: Reader, partition: int) -> dict[int, int]:
        """Nobody knows what the previous leader has sent, so all devices are looked at."""
        users = dict.fromkeys(push_subscription_commands.subscribers(rows, partition), 0)
        self._subscribers.update(users)
        return users

    # --- the site's key --------------------------------------------------------------------------------
    def _key_due(self, rows: Reader, partition: int) -> dict[bytes, int]:
        if (
            partition != SITE_PARTITION
            or push_subscription_commands.public_key(rows) == self._vapid.public_key
        ):
            return {}
        return {self._vapid.public_key: 0}

    async def _store_key(self, key: bytes) -> None:
        """Edge nodes and reader processes cannot derive the public key."""
        await self._database.do(SITE_PARTITION, SetPushKey(key), grows=False)

    # --- sending ---------------------------------------------------------------------------------------
    async def _push_to_user(self, user: int) -> None:
        with self._database.read() as rows:
            subscriptions = push_subscription_commands.subscriptions_of(rows, user)
        if not subscriptions:
            self._subscribers.discard(user)
        async with trio.open_nursery() as devices:
            for key, _ in subscriptions:
                devices.start_soon(self._push_to_device, user, key.session)

    async def _push_to_device(self, user: int, session: int) -> None:
        try:
            await self._push_news(user, session)
        except POSTPONED as error:
            log.info("push_postponed", reason=str(error))
            self._wake(user, now_ms() + RETRY.first_ms)
        except Exception as error:  # noqa: BLE001  # the other devices go on
            supervision.report("push", error)

    async def _push_news(self, user: int, session: int) -> None:
        with self._database.read() as rows:
            device = push_subscription_commands.find(rows, user, session)
            at_ms = self._when(rows, user, session, device) if device else 0
        if device is None or not at_ms:
            return
        service = urlsplit(device.endpoint).netloc
        if at_ms > now_ms():
            self._wake(user, at_ms)
            return
        if self._node[service] >= PER_SERVICE_MAX or self._node.total() >= PARALLEL_MAX:
            self._wake(user, now_ms() + FULL_MS)
            return
        home, claims = partition_of(user), device.claims
        self._node[service] += 1
        try:
            claim = ClaimPush(user, session, claims, now_ms() + CLAIM_MS)
            if not (await self._database.do(home, claim, bool, grows=False)).result:
                self._wake(user, now_ms() + CLAIM_MS)  # another node sends; look whether it did
                return
            await self._database.visible(home)
            report = await self._send_news(user, session, device)
            await self._database.do(home, report, grows=False)
            self._counts[report.outcome] += 1
            await self._database.visible(home)
            if report.due_ms:
                self._wake(user, report.due_ms)
        finally:
            self._node[service] -= 1
            if not self._node[service]:
                del self._node[service]

    def _when(self, rows: Reader, user: int, session: int, device: PushSubscription) -> int:
        """Return when the device gets its next message; 0 if there is nothing new."""
        now = now_ms()
        if check_session(rows, user, session, now) is None:
            return 0
        settings = setting_commands.read(rows, user)
        news = find_news(rows, user, device, settings, now)
        return max(due_ms(device, news), quiet_until(settings, now)) if news else 0

    async def _send_news(self, user: int, session: int, device: PushSubscription) -> ReportPush:
        """Send what is new now, and return the report."""
        words = self.catalogue.choose(device.language, None).named(self._site.view().name)
        with self._database.read() as rows:
            settings = setting_commands.read(rows, user)
            news = find_news(rows, user, device, settings, now_ms())
            contents = [make_content(rows, user, item, words, self._avatar_url) for item in news]
            payloads = [
                self._payload(rows, user, session, device, item, content) if content else None
                for item, content in zip(news, contents, strict=True)
            ]
        sent: list[News] = []
        outcome, due = "sent" if news else "nothing", 0
        for news_item, content, payload in zip(news, contents, payloads, strict=True):
            try:
                if content and payload:
                    urgency = URGENCY.get(news_item.kind) or URGENCY.get(news_item.topic, "normal")
                    await self._post(device, payload, content.tag, urgency, news_item.until_ms)
            except Refusal as refusal:
                is_hopeless = refusal.status in range(400, 429) and device.failures + 1 >= REFUSALS_MAX
                outcome = "gone" if refusal.is_gone or is_hopeless else "retry"
                due = now_ms() + RETRY.delay_ms(device.failures + 1, refusal.retry_s * 1000)
                service = urlsplit(device.endpoint).netloc  # the rest of the address is a secret
                log.info("push_not_sent", service=service, outcome=outcome, reason=str(refusal))
                break
            sent.append(news_item)
        with self._database.read() as rows:
            messages = sent_messages(rows, user, device, sent)
        up_to = max((item.place for item in sent if not item.conversation), default=0)
        return ReportPush(user, session, device.claims + 1, outcome, up_to, messages, due)

    async def send(self, device: PushSubscription, content: Content, urgency: str) -> None:
        """Send one message. Raises Refusal."""
        await self._post(device, msgspec.json.encode(content), content.tag, urgency)

    def _payload(
        self, rows: Reader, user: int, session: int, device: PushSubscription, news: News, content: Content
    ) -> bytes | None:
        if device.app is None:
            return msgspec.json.encode(content)
        return self.app_payload(rows, user, session, device, news, content)

    def _encrypt(self, device: PushSubscription, payload: bytes) -> tuple[bytes, dict[str, str]]:
        """Return the body, and the headers that belong to its content coding."""
        now_s = now_ms() // 1000
        if device.app is None or device.app.is_standard:
            authorization = self._vapid.authorization(device.endpoint, now_s)
            body = encrypt(payload, device.key, device.auth)
            return body, {"Authorization": authorization, "Content-Encoding": "aes128gcm"}
        body, salt, sender_key = encrypt_draft(payload, device.key, device.auth)
        return body, {
            "Authorization": f"WebPush {self._vapid.token(device.endpoint, now_s)}",
            "Content-Encoding": "aesgcm",
            "Encryption": f"salt={to_text(salt)}",
            "Crypto-Key": f"dh={to_text(sender_key)};p256ecdsa={to_text(self._vapid.public_key)}",
        }

    async def _post(
        self, device: PushSubscription, payload: bytes, tag: str, urgency: str, until_ms: int = 0
    ) -> None:
        body, coding = self._encrypt(device, payload)
        headers = {
            **coding,
            "Content-Type": "application/octet-stream",
            "TTL": str(max(0, until_ms - now_ms()) // 1000 if until_ms else TTL_S),
            "Urgency": urgency,
            # A newer message about the same thing replaces one that the device has not got yet.
            "Topic": to_text(blake3(tag.encode(), key=_topic_key(device)).digest(length=24)),
        }
        try:
            answer = await self._client.call(
                "POST", device.endpoint, headers=headers, content=body, timeout_s=TIMEOUT_S
            )
        except UrlNotAllowed as error:
            raise Refusal(str(error), is_gone=True) from error
        except RequestFailed as error:
            raise Refusal(str(error)) from error
        if answer.status >= 300 and answer.status != TOO_LARGE:
            retry = answer.headers.get("retry-after", "")
            raise Refusal(
                f"status {answer.status}",
                is_gone=answer.status in GONE,
                status=answer.status,
                retry_s=int(retry) if re.fullmatch("[0-9]{1,6}", retry) else 0,
            )


def _topic_key(device: PushSubscription) -> bytes:
    """So that the push service cannot tell from a topic what the message is about."""
    return blake3(device.auth).digest()
