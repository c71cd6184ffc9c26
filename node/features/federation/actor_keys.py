"""The RSA keys of local actors. A key is made when it is first needed, and stored encrypted, because rows are
in every log and backup."""

import os
from collections import OrderedDict
from typing import Final

import trio
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from node.features.federation.actor_commands import StoreKey
from node.features.federation.rows import LocalActor, local_actor
from node.runtime.node import Node
from storage.ids import partition_of

KEY_BITS: Final = 2048  # all servers accept these
KEYS_KEPT: Final = 1000  # in memory
NONCE_BYTES: Final = 12


class ActorKeys:
    """Its methods take a user's id or SITE_ACTOR, and raise the errors of `Database.do`."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._loaded: OrderedDict[int, rsa.RSAPrivateKey] = OrderedDict()
        self._making = trio.Lock()  # a key takes 80 ms of a core

    async def public_key(self, user: int) -> str:
        return (await self._stored(user)).public_key

    async def private_key(self, user: int) -> rsa.RSAPrivateKey:
        if (key := self._loaded.get(user)) is None:
            sealed = (await self._stored(user)).sealed_key
            plain = self._cipher(user).decrypt(sealed[:NONCE_BYTES], sealed[NONCE_BYTES:], None)
            # We have made the key, and validating it takes 50 ms.
            loaded = serialization.load_der_private_key(plain, None, unsafe_skip_rsa_key_validation=True)
            assert isinstance(loaded, rsa.RSAPrivateKey)
            key = self._loaded[user] = loaded
            if len(self._loaded) > KEYS_KEPT:
                self._loaded.popitem(last=False)
        return key

    async def _stored(self, user: int) -> LocalActor:
        if not self._read(user).public_key:
            async with self._making:
                if not self._read(user).public_key:
                    await self._make(user)
        return self._read(user)

    def _read(self, user: int) -> LocalActor:
        with self._node.database.read() as rows:
            return local_actor(rows, user)

    async def _make(self, user: int) -> None:
        key = await trio.to_thread.run_sync(rsa.generate_private_key, 65537, KEY_BITS)
        public = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
        plain, nonce = (
            key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption()),
            os.urandom(NONCE_BYTES),
        )
        sealed = nonce + self._cipher(user).encrypt(nonce, plain, None)
        await self._node.database.do(partition_of(user), StoreKey(user, public, sealed))
        await self._node.database.require_visible(partition_of(user))

    def _cipher(self, user: int) -> AESGCM:
        return AESGCM(self._node.signer.secret("actor key", str(user)))
