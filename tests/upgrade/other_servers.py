"""The bucket, remote server and identity provider of the stored site. Its node reaches them by name
(`surroundings.py`)."""

import time
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from queue import SimpleQueue
from threading import Thread
from typing import NamedTuple
from urllib.parse import urlsplit

import trio

from node.buckets.client import Bucket
from node.buckets.signature import read_key
from tests.buckets import running_moto
from tests.node.features.federation.peers import Peer
from tests.node.features.oidc.fake_provider import FakeProvider
from tests.node.features.oidc.sites import provider_flags

SITE_URL = "http://photos.test"
PEER_HOST, PROVIDER_HOST = "far.test", "id.test"
BUCKET_HOST, BUCKET_NAME = "objects", "stored-site"  # moto takes a host with dots for the name of a bucket
SITE_FLAGS = (f"http.public_url={SITE_URL}", f"outgoing.allowed_hosts={PEER_HOST}")
TIMEOUT_S = 30.0


class NamedPeer(Peer):
    host = PEER_HOST


class OtherServers(NamedTuple):
    bucket: Bucket
    peer: NamedPeer
    ports: dict[str, int]  # by host name
    flags: tuple[str, ...]  # for the node
    provider: FakeProvider
    provider_flags: tuple[str, ...]  # from level 12


@contextmanager
def other_servers(folder):
    """Run an empty bucket, a peer without accounts, and a provider."""
    with ExitStack() as stack:
        store, peer = stack.enter_context(running_moto(folder)), stack.enter_context(_running_peer())
        port = urlsplit(store.url).port
        bucket = Bucket(f"http://127.0.0.1:{port}/{BUCKET_NAME}", store.region, read_key(store.key_file))
        stack.enter_context(closing(bucket)).request("PUT", None)
        for listed in list(bucket.list()):  # all servers of moto in a process share their buckets
            bucket.delete(listed.name)
        flags = (*SITE_FLAGS, *store.flags, f"storage.bucket_url=http://{BUCKET_HOST}/{BUCKET_NAME}")
        provider = stack.enter_context(FakeProvider(issuer=f"http://{PROVIDER_HOST}"))
        ports = {BUCKET_HOST: port, PEER_HOST: peer.port, PROVIDER_HOST: provider.server_port}
        sign_in_flags = (*provider_flags(provider, folder), "oidc.member_groups=7a")
        yield OtherServers(bucket, peer, ports, flags, provider, sign_in_flags)


@contextmanager
def _running_peer():
    peer, started = NamedPeer(), SimpleQueue()

    async def serve():
        async with trio.open_nursery() as nursery:
            (listener,) = await nursery.start(partial(trio.serve_tcp, peer.serve, 0, host="127.0.0.1"))
            peer.port = listener.socket.getsockname()[1]
            token = trio.lowlevel.current_trio_token()
            started.put(lambda: token.run_sync_soon(nursery.cancel_scope.cancel))

    thread = Thread(target=trio.run, args=(serve,), daemon=True)
    thread.start()
    stop = started.get(timeout=TIMEOUT_S)
    try:
        yield peer
    finally:
        stop()
        thread.join()


def eventually(result):
    """Call `result` until it returns something true, and return that."""
    deadline = time.monotonic() + TIMEOUT_S
    while not (value := result()):
        assert time.monotonic() < deadline, f"nothing happened within {TIMEOUT_S} s"
        time.sleep(0.02)
    return value
