"""How clients sign in: with the username of an account, and one of its API keys as the password.

SCRAM-SHA-256 does not send the key, so it also works without TLS. PLAIN sends it, and needs TLS.
"""

from collections.abc import Mapping
from functools import partial
from os import urandom
from typing import Final, NamedTuple

import trio

from cluster.clock import now_ms, now_s
from node.features.kafka import scram
from node.features.kafka.errors import Code
from node.features.kafka.messages import (
    SaslAuthenticateRequest,
    SaslAuthenticateResponse,
    SaslHandshakeRequest,
    SaslHandshakeResponse,
)
from node.features.kafka.scram import BadExchange, Started, Verifier
from node.runtime import api_key_format
from node.runtime.current_keys import with_current_keys
from node.runtime.logs import get_logger
from node.runtime.node import Node
from node.runtime.problems import Problem
from node.runtime.rate_limits import address_key
from node.runtime.tokens import TokenError
from node.social.api_keys import keys_of
from node.social.people import Signed, check_session
from storage.ids import partition_of

PLAIN: Final = "PLAIN"
VERIFIERS_KEPT_MAX: Final = 10_000  # about 2 MB; making one takes 2 ms
FAILURES: Final = "sign_in_wide"  # the limit of failed attempts from an address
PACE_S: Final = 0.2  # until an address with too many is looked at again
_SALT: Final = "kafka salt"
_SALT_BYTES: Final = 16
_NONCE_BYTES: Final = 18

log = get_logger("kafka")


class Account(NamedTuple):
    user: int
    key: int


class Undecided(Exception):
    """This node does not know the key, and no leader says whether it exists. So the connection ends without
    an answer: clients then try again, but give up after a refusal."""


class Verifiers:
    """What follows from API keys and checks them, for all connections."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._made: dict[tuple[int, bytes], Verifier] = {}  # by the id of the key, and the salt

    def salt(self, username: str) -> bytes:
        """Return a salt that is the same on all nodes, and also for names that do not exist."""
        return self._node.signer.secret(_SALT, username.lower())[:_SALT_BYTES]

    async def of(self, username: str) -> tuple[int, Mapping[int, Verifier], bool]:
        """Return the account with this name, the verifiers of its keys, and whether these are all of them."""
        node = self._node
        is_current = await node.database.catch_up(None, (node.partition_of_name(username),))
        with node.database.read() as rows:
            user = node.find_user(rows, username) or 0
            keys = list(keys_of(rows, user)) if user else []
        verifiers, salt = {}, self.salt(username)
        await _receive_keys(node)
        for key in keys:
            if (key, salt) not in self._made:
                text = api_key_format.key_text(node.signer, user, key)
                verifier = await trio.to_thread.run_sync(scram.make_verifier, text, salt)
                if len(self._made) >= VERIFIERS_KEPT_MAX:
                    del self._made[next(iter(self._made))]
                self._made[key, salt] = verifier
            verifiers[key] = self._made[key, salt]
        return user, verifiers, is_current


async def _receive_keys(node: Node) -> None:
    """Raises Undecided on an edge node that cannot check API keys now."""
    await node.keys.receive()
    if node.keys.signer.lacks_keys():
        raise Undecided("this edge node has not received its keys")


class SignIn:
    """The sign-in of one connection."""

    def __init__(self, node: Node, verifiers: Verifiers, *, has_tls: bool, host: str) -> None:
        self.account: Account | None = None
        self.signed: Signed | None = None  # the key, as `is_valid` last read it
        self._node = node
        self._verifiers = verifiers
        self._mechanisms = (scram.MECHANISM, PLAIN) if has_tls else (scram.MECHANISM,)
        self._host = host
        self._source = f"kafka:{address_key(host)}"  # does not keep people from signing in with a browser
        self._mechanism = ""
        self._started: Started | None = None
        self._version: int | None = None  # of the account's partition, when the key was last read

    def handshake(self, request: SaslHandshakeRequest) -> SaslHandshakeResponse:
        if request.mechanism not in self._mechanisms:
            return SaslHandshakeResponse(Code.UNSUPPORTED_SASL_MECHANISM, self._mechanisms)
        self._mechanism, self._started = request.mechanism, None
        return SaslHandshakeResponse(Code.NONE, self._mechanisms)

    async def authenticate(self, request: SaslAuthenticateRequest) -> SaslAuthenticateResponse:
        message = bytes(request.auth_bytes)
        if not self._mechanism:
            return SaslAuthenticateResponse(Code.ILLEGAL_SASL_STATE, "choose a mechanism first")
        await self._slow_down()
        try:
            if self._mechanism == PLAIN:
                answer: bytes | None = await self._check_plain(message)
            elif self._started is None:
                salt = self._verifiers.salt(scram.username_of(message))
                self._started, answer = scram.start(message, urandom(_NONCE_BYTES).hex(), salt)
            else:
                answer = await self._check_proof(self._started, message)
        except BadExchange as error:
            return SaslAuthenticateResponse(Code.SIGN_IN_FAILED, str(error))
        if answer is None:
            self._node.limits.count(FAILURES, self._source, now_s())
            log.info("kafka_sign_in_failed", address=self._host, mechanism=self._mechanism)
            detail = "wrong username or API key; the password is a key of `heliograph keys create`"
            return SaslAuthenticateResponse(Code.SIGN_IN_FAILED, detail)
        return SaslAuthenticateResponse(auth_bytes=answer)

    async def _slow_down(self) -> None:
        """Wait while there are too many failed attempts from this address. Keys cannot be guessed, but each
        attempt costs a millisecond."""
        while True:
            try:
                self._node.limits.check(FAILURES, [self._source], now_s())
                return
            except Problem:
                await trio.sleep(PACE_S)

    async def _check_proof(self, started: Started, message: bytes) -> bytes | None:
        user, verifiers, is_current = await self._verifiers.of(started.username)
        proven = scram.finish(started, message, verifiers)
        if proven is None and not is_current:
            raise Undecided("a key that is not known here, while there is no leader")
        if proven is None or not self._accept(Account(user, proven[0])):
            return None
        return proven[1]

    async def _check_plain(self, message: bytes) -> bytes | None:
        await _receive_keys(self._node)
        try:
            _, username, password = message.decode().split("\0")
            parse = partial(api_key_format.parse, self._node.signer, password)
            account = Account(*await with_current_keys(self._node, parse))
        except Problem as problem:
            raise Undecided(problem.detail) from None
        except (ValueError, TokenError):
            return None
        user, _, is_current = await self._verifiers.of(username)
        is_accepted = user == account.user and self._accept(account)
        if not is_accepted and not is_current:
            raise Undecided("a key that is not known here, while there is no leader")
        return b"" if is_accepted else None

    def _accept(self, account: Account) -> bool:
        self.account, self._version = account, None
        return self.is_valid()

    def is_valid(self) -> bool:
        """Return whether the client has signed in, and its key still exists."""
        if self.account is None:
            return False
        version = self._node.database.version(partition_of(self.account.user))
        if version != self._version:
            with self._node.database.read() as rows:
                signed = check_session(rows, self.account.user, self.account.key, now_ms())
            if signed is None or signed.is_app:
                self.account = None
                return False
            self._version, self.signed = version, signed
        return True

    def may_publish(self) -> bool:
        """Return whether the user has accepted the site's present texts."""
        return (
            self.signed is not None
            and self.signed.accepted_texts >= self._node.site.view().accepted_version_min
        )
