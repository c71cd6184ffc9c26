"""Serves the cluster's certificate for `acme.domain`, and orders a new one when it is due.

Every node with that domain runs a keeper. The one that gets the lease orders; all answer the challenge.
"""

import math
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING, Final

import trio
from blake3 import blake3
from cryptography import x509
from nacl.exceptions import CryptoError
from nacl.secret import SecretBox
from outcome import capture

from cluster.clock import now_ms
from cluster.late_imports import LateModule
from cluster.partition.commands import Refused
from cluster.replication.waiters import Postponed
from node.features.certificates.commands import (
    CERTIFICATES,
    LEASE_MS,
    EndOrder,
    HoldOrder,
    SiteCertificate,
    SiteCertificateKey,
    is_held_by_other,
)
from node.features.certificates.schedule import (
    WAIT_S_MAX,
    Advice,
    Validity,
    advice_delay_s,
    advice_retry_s,
    allowed_s,
    renewal_s,
    retry_delay_s,
    with_wait,
)
from node.features.notifications.admin_alerts import AdminAlerts
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.tokens import derive
from node.server.certificate import Certificate, reload_requests
from node.social.keys import SITE_PARTITION
from node.social.people import rfc3339

if TYPE_CHECKING:
    from node.features.certificates import authority
else:
    authority = LateModule("node.features.certificates.authority")

IDLE_S_MAX: Final = 60.0  # due times follow the wall clock, which may jump
POSTPONED_S: Final = 1.0  # after the cluster could not take a command
HOLD_INTERVAL_S: Final = LEASE_MS / 4000
TROUBLE_LENGTH_MAX: Final = 1000
UNREACHED_QUIETLY_MAX: Final = 8  # attempts, or 20 minutes; a shorter outage of the CA is no news
UNREACHED_QUIETLY_S_MAX: Final = 1200.0

log = get_logger("tls")


class Keeper:
    def __init__(self, node: Node, secret: bytes) -> None:
        self.certificate = Certificate()
        self.validity: Validity | None = None  # of the certificate that is served
        self.advice: Advice | None = None  # of the CA, for that certificate
        self._settings = acme = node.settings.acme
        self._database = node.database
        self._me = node.directory.identity.node_id
        self._alerts = node.get(AdminAlerts)
        self._box = SecretBox(derive(derive(secret, "cursors"), "certificates"))  # edge nodes have that one
        name = blake3(f"{acme.domain} {acme.directory_url}".encode()).digest(16)
        self._key = SiteCertificateKey(SITE_PARTITION, name)
        self._row: SiteCertificate | None = None
        self._served = b""  # as it is stored
        self._woken = trio.Event()
        self._running: authority.Order | None = None
        self._advice_failures = 0  # in a row
        self._ask_s = 0.0  # when to ask for advice
        self._is_hurried = (
            True  # after a start or SIGHUP, the operator may have removed the cause of a failure
        )
        self._unwanted = b""  # a stored certificate that an admin wants replaced
        self._ordered_s = -math.inf  # when this node last got a certificate
        self._hasty = 0  # certificates in a row that were due at once
        self._postponed = ""
        node.engine.on_rows(self._rows_changed, SiteCertificateKey.KIND)
        node.engine.on_installed(lambda _partition: self._rows_changed(()))
        self._rows_changed(())

    @property
    def trouble(self) -> str:
        """Why the present order is failing, why the last one failed, or why none can begin; empty
        otherwise."""
        failing = self._running.trouble if self._running else ""
        return failing or self._postponed or (self._row.trouble if self._row else "")

    @property
    def is_ordering(self) -> bool:
        """Whether an order is under way that has met no error yet."""
        if self._postponed or (self._running and self._running.trouble):
            return False
        return self._row is not None and is_held_by_other(self._row, "", now_ms())

    @property
    def is_put_off(self) -> bool:
        """Whether the CA has asked for a pause, which nothing shortens."""
        row = self._row
        return row is not None and _now_s() < min(allowed_s(row.trouble), row.retry_ms / 1000)

    def renew_now(self) -> None:
        """Replace the certificate and its key."""
        self._unwanted, self._is_hurried = self._served, True
        self._woken.set()

    async def challenge(self, token: str) -> str | None:
        """Return the answer that the CA expects for this token. Raises Behind."""
        if self._answer(token) is None:
            await self._database.require_current(SITE_PARTITION)
        return self._answer(token)

    def _answer(self, token: str) -> str | None:
        challenge = self._row.challenge if self._row else ""
        return challenge if challenge.startswith(token + ".") else None

    # --- serving ---------------------------------------------------------------------------------------
    def _rows_changed(self, _keys: Iterable[bytes]) -> None:
        with self._database.read() as rows:
            stored = dict(CERTIFICATES.scan(rows, SITE_PARTITION))
        self._row = stored.get(self._key)
        # After a change of the CA, the certificate of the last one serves until the new one has answered.
        usable = [row for row in stored.values() if row.pem and row.domain == self._settings.domain]
        best = max(usable, key=lambda row: (row is self._row, row.changed_ms), default=None)
        if best is not None and best.pem != self._served:
            self._served = best.pem
            try:
                self._serve(self._box.decrypt(best.pem))
            except (CryptoError, OSError, ValueError) as error:
                log.error("certificate_unusable", reason=str(error))
                self._unwanted = best.pem
        self._woken.set()

    def _serve(self, pem: bytes) -> None:
        issued = x509.load_pem_x509_certificate(pem)
        self.certificate.replace(pem)
        until = issued.not_valid_after_utc
        self.validity = Validity(issued.not_valid_before_utc.timestamp(), until.timestamp())
        self.advice, self._ask_s, self._advice_failures = None, 0.0, 0
        log.info("certificate_in_use", domain=self._settings.domain, until=until.isoformat())

    # --- ordering --------------------------------------------------------------------------------------
    async def run(self) -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._hurry_on_request)
            while True:
                self._woken = trio.Event()
                try:
                    delay_s = await self._step()
                    self._postponed = ""
                except (Refused, Postponed) as error:
                    log.debug("certificate_postponed", reason=str(error))
                    self._postponed, delay_s = str(error), POSTPONED_S
                with trio.move_on_after(min(max(delay_s, 0), IDLE_S_MAX)):
                    await self._woken.wait()

    async def _hurry_on_request(self) -> None:
        while True:
            await reload_requests.park()
            self._is_hurried, self._ask_s = True, 0.0
            self._woken.set()

    async def _step(self) -> float:
        """Do what is due, and return the seconds until something else may be."""
        row, now = self._row, _now_s()
        if row is not None and is_held_by_other(row, self._me, now_ms()):
            self._is_hurried = False
            return (row.changed_ms + LEASE_MS) / 1000 - now
        if row is not None and row.pem not in (b"", self._unwanted) and self.validity is not None:
            if self._ask_s <= now < self.validity.until_s:
                await self._ask_for_advice()
                return 0
            if now < (due_s := renewal_s(self.validity, self.advice.renewal_s if self.advice else None)):
                self._hasty = 0
                return min(due_s, self._ask_s) - now
            # A wrong clock or wrong advice must not cause one order after another.
            if now < (due_s := self._ordered_s + retry_delay_s(self._hasty, is_refused=False, left_s=0)):
                return due_s - now
        if row is not None and row.failures:
            due_s = row.retry_ms / 1000
            if now < (due_s := min(due_s, allowed_s(row.trouble)) if self._is_hurried else due_s):
                return due_s - now
        await self._order(row)
        return 0

    async def _ask_for_advice(self) -> None:
        pem, advice, failures = self.certificate.pem, self.advice, 0
        try:
            advice, wait_s = await _in_thread(lambda: authority.advice(self._settings, pem))
            delay_s = advice_delay_s(wait_s)
        except authority.OrderFailed as error:
            failures = self._advice_failures + 1
            delay_s = advice_retry_s(failures - 1, is_temporary=error.is_temporary, wait_s=error.wait_s)
            log.info("renewal_advice_unavailable", reason=str(error), retry_in_s=round(delay_s))
        if pem is not self.certificate.pem:
            return
        if advice is not None and advice != self.advice:
            at = rfc3339(int(advice.renewal_s * 1000))
            log.info("renewal_advised", at=at, explanation_url=advice.explanation_url)
        self.advice, self._advice_failures, self._ask_s = advice, failures, _now_s() + delay_s

    async def _order(self, row: SiteCertificate | None) -> None:
        account = row.account if row else self._sealed(await _in_thread(lambda: authority.new_key()))
        command = partial(
            HoldOrder, self._key.name, self._settings.domain, self._me, row.attempts if row else 0, account
        )
        await self._send(command())
        self._is_hurried = False
        assert self._row is not None
        account_key, failures = self._box.decrypt(self._row.account), self._row.failures
        replaced = self.certificate.pem if self._row.pem == self._served else b""  # not that of another CA
        log.info("certificate_ordered", domain=self._settings.domain, ca=self._settings.directory_url)
        try:
            begin = partial(authority.Order, self._settings, account_key, replaced)
            order = self._running = await self._holding(command(), begin)
            await self._send(command(order.challenge))
            pem = await self._holding(command(order.challenge), order.finish)
        except authority.OrderFailed as error:
            left_s = self.validity.until_s - _now_s() if self.validity else 0
            delay_s = retry_delay_s(failures, is_refused=error.is_refused, left_s=left_s)
            trouble = reason = str(error)[:TROUBLE_LENGTH_MAX]
            if wait_s := min(error.wait_s, WAIT_S_MAX):
                trouble, delay_s = with_wait(reason, _now_s() + wait_s), max(delay_s, wait_s)
            log.error("certificate_not_issued", reason=trouble, retry_in_s=round(delay_s))
            await self._send(EndOrder(self._key.name, self._me, b"", trouble, int(delay_s * 1000)))
            if error.is_refused or failures >= UNREACHED_QUIETLY_MAX or wait_s > UNREACHED_QUIETLY_S_MAX:
                cause = f"{reason.partition('(')[0]} {self.validity}"
                await self._alerts.tell("certificate", trouble, cause=cause)
        else:
            self._ordered_s, self._hasty = _now_s(), self._hasty + 1
            await self._store(EndOrder(self._key.name, self._me, self._sealed(pem)))
        finally:
            self._running = None

    async def _holding[T](self, hold: HoldOrder, work: Callable[[], T]) -> T:
        """Run `work` in a thread, and extend the lease meanwhile."""

        async def extend() -> None:
            while True:
                await trio.sleep(HOLD_INTERVAL_S)
                try:
                    await self._send(hold)
                except (Refused, Postponed) as error:
                    log.info("certificate_lease_not_extended", reason=str(error))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(extend)
            result = await _in_thread(partial(capture, work))
            nursery.cancel_scope.cancel()
        return result.unwrap()  # outside of the nursery, which would wrap an error in a group

    async def _store(self, command: EndOrder) -> None:
        """Store a certificate as soon as the cluster can, because CAs limit how many they issue."""
        while True:
            try:
                return await self._send(command)
            except Postponed as error:
                log.info("certificate_not_stored_yet", reason=str(error))
                await trio.sleep(POSTPONED_S)

    def _sealed(self, pem: bytes) -> bytes:
        return bytes(self._box.encrypt(pem))

    async def _send(self, command: HoldOrder | EndOrder) -> None:
        await self._database.do(SITE_PARTITION, command, grows=False)  # a full disk must not end HTTPS
        await self._database.require_visible(SITE_PARTITION)


def _now_s() -> float:
    return now_ms() / 1000


async def _in_thread[T](work: Callable[[], T]) -> T:
    """The library is imported there too, which takes a fifth of a second."""
    return await trio.to_thread.run_sync(work, abandon_on_cancel=True)
