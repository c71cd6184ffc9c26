"""A federating node, and other servers on loopback that sign, serve and record what a test tells them to.

async with federating(tmp_path) as (node, peer):
    sam = peer.actor("sam")
    await sam.send(node, "Follow", actor_of(node, ada))
"""

import json
import socket
import time
from contextlib import AsyncExitStack, asynccontextmanager, closing
from datetime import UTC, datetime
from functools import cache, partial
from itertools import count

import trio
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from node.features.federation import signatures
from node.features.federation.addresses import PUBLIC
from tests.node.node_fixture import SETTLED_TIMEOUT_S, picture, running

ACTIVITY = {"Content-Type": "application/activity+json"}
_numbers = count(1)


@cache
def rsa_key(number=0):
    return rsa.generate_private_key(65537, 2048)


def pem_of(key):
    return key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()


def now(later_s=0):
    return datetime.fromtimestamp(time.time() + later_s, UTC).isoformat()


class Peer:
    """`pages`: path with query → (status, headers, body); a body of None never arrives."""

    def __init__(self):
        self.port = 0
        self.pages = {}
        self.requests = []  # (method, path, headers, body)
        self.inbox_status = 202  # None: it hangs
        self._changed = trio.Event()

    @property
    def host(self):
        return f"127.0.0.1:{self.port}"

    @property
    def url(self):
        return f"http://{self.host}"

    def publish(self, document, url=None):
        self.pages[(url or document["id"]).removeprefix(self.url)] = (
            200,
            ACTIVITY,
            json.dumps(document).encode(),
        )
        return document

    def photo(self, data=None, **fields):
        path = f"/files/{next(_numbers)}.jpg"
        self.pages[path] = 200, {"Content-Type": "image/jpeg"}, data or picture()
        return {"type": "Document", "mediaType": "image/jpeg", "url": self.url + path, **fields}

    def actor(self, name, /, **fields):
        return Actor(self, name, fields)

    def fetched(self):
        return [path for method, path, _, _ in self.requests if method == "GET"]

    def activities(self, kind=None):
        delivered = [json.loads(body) for method, _, _, body in self.requests if method == "POST"]
        return [activity for activity in delivered if kind in (None, activity["type"])]

    async def received(self, kind, number=1):
        """Wait for the activity of this type with this number, and return it."""
        with trio.fail_after(SETTLED_TIMEOUT_S):
            while len(self.activities(kind)) < number:
                await self._changed.wait()
        return self.activities(kind)[number - 1]

    async def serve(self, stream):
        data = b""
        try:
            while True:
                while b"\r\n\r\n" not in data:
                    data += await stream.receive_some() or _end()
                head, _, data = data.partition(b"\r\n\r\n")
                line, *fields = head.decode().split("\r\n")
                headers = {name.lower(): value for name, value in (field.split(": ", 1) for field in fields)}
                size = int(headers.get("content-length", 0))
                while len(data) < size:
                    data += await stream.receive_some() or _end()
                method, path, _ = line.split(" ")
                self.requests.append((method, path, headers, data[:size]))
                data = data[size:]
                self._changed.set()
                self._changed = trio.Event()
                inbox = self.inbox_status, {}, b"" if self.inbox_status else None
                status, more, body = self.pages.get(path, inbox if method == "POST" else (404, {}, b""))
                if body is None:
                    await trio.sleep_forever()
                lines = [
                    f"HTTP/1.1 {status} X",
                    *(f"{k}: {v}" for k, v in {"Content-Length": len(body), **more}.items()),
                ]
                await stream.send_all("\r\n".join([*lines, "", ""]).encode() + body)
        except trio.BrokenResourceError:
            return


def _end():
    raise trio.BrokenResourceError


class Actor:
    def __init__(self, peer, name, fields):
        self.peer, self.key = peer, rsa_key()
        self.id, self.handle = f"{peer.url}/users/{name}", f"{name}@{peer.host}"
        self.key_id, self.followers = f"{self.id}#main-key", f"{self.id}/followers"
        self.document = peer.publish(
            {
                "id": self.id, "type": "Person", "preferredUsername": name, "inbox": f"{self.id}/inbox",
                "outbox": f"{self.id}/outbox", "followers": self.followers,
                "endpoints": {"sharedInbox": f"{peer.url}/inbox"},
                "publicKey": {"id": self.key_id, "owner": self.id, "publicKeyPem": pem_of(self.key)},
                **fields,
            }
        )  # fmt: skip
        links = [{"rel": "self", "type": "application/activity+json", "href": self.id}]
        peer.publish({"links": links}, f"/.well-known/webfinger?resource=acct:{self.handle}")

    def note(self, content="<p>A bridge</p>", **fields):
        """Return a public note, which the peer also serves."""
        url = f"{self.peer.url}/notes/{next(_numbers)}"
        note = {"id": url, "type": "Note", "attributedTo": self.id, "content": content, "published": now()}
        return self.peer.publish({**note, "to": [PUBLIC], "cc": [self.followers], **fields})

    def photo_note(self, content="<p>A bridge</p>", **fields):
        return self.note(content, **{"attachment": [self.peer.photo()], **fields})

    def activity(self, kind, subject, **fields):
        url = f"{self.peer.url}/activities/{next(_numbers)}"
        return {"id": url, "type": kind, "actor": self.id, "object": subject, **fields}

    def headers(self, url, body=None):
        return signatures.sign(self.key_id, self.key, url, body, time.time())

    async def post(self, node, activity):
        """Deliver an activity, and return the response."""
        body = activity if isinstance(activity, bytes) else json.dumps(activity).encode()
        headers = self.headers(f"{base_of(node)}/ap/inbox", body)
        return await node.http.post("/ap/inbox", content=body, headers={**headers, **ACTIVITY})

    async def send(self, node, kind, subject, **fields):
        """Deliver an activity, and return it when it has taken effect."""
        activity = self.activity(kind, subject, **fields)
        response = await self.post(node, activity)
        assert response.status_code == 202, response.text
        await node.settled()
        return activity

    async def get(self, node, url):
        headers = {**self.headers(url), "Accept": ACTIVITY["Content-Type"]}
        return await node.http.get(url.removeprefix(base_of(node)), headers=headers)

    async def local(self, user):
        """Return this actor's account as a user of the node sees it, or None."""
        response = await user.ask("GET", f"/v1/users/by-name/{self.handle}")
        return response.json() if response.status_code == 200 else None

    async def followed_by(self, user):
        """Let a user of the node follow this actor, which accepts. Returns its id there."""
        await self.send(user.node, "Update", self.document)
        identifier = (await self.local(user))["id"]
        await user.call("POST", "/v1/follows", json={"followed_id": identifier})
        follow = {"type": "Follow", "actor": actor_of(user.node, user), "object": self.id}
        await self.send(user.node, "Accept", follow)
        return identifier


def base_of(node):
    return node.settings.http.public_url


def actor_of(node, user):
    return f"{base_of(node)}/ap/users/{user.id}"


def note_of(node, post):
    return f"{base_of(node)}/ap/posts/{post['id']}"


@asynccontextmanager
async def peer_server():
    peer = Peer()
    async with trio.open_nursery() as nursery:
        (listener,) = await nursery.start(partial(trio.serve_tcp, peer.serve, 0, host="127.0.0.1"))
        peer.port = listener.socket.getsockname()[1]
        yield peer
        nursery.cancel_scope.cancel()


def reserved_port():
    """Return a socket that keeps a port from being given to others, while a listener can still bind it."""
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return closing(holder)


def site_flags(port, *others):
    """Return the settings of a node on this port that may call these other ports."""
    hosts = ",".join(f"127.0.0.1:{other}" for other in others)
    return f"http.port={port}", f"http.public_url=http://127.0.0.1:{port}", f"outgoing.allowed_hosts={hosts}"


async def set_mode(node, mode):
    response = await node.admin.post("/v1/admin/site", json={"federation": mode})
    assert response.status_code == 200, response.text


@asynccontextmanager
async def federating(path, *flags, peers=1, mode="open"):
    """Yield a node and its peers."""
    async with AsyncExitStack() as stack:
        others = [await stack.enter_async_context(peer_server()) for _ in range(peers)]
        port = stack.enter_context(reserved_port()).getsockname()[1]
        own = site_flags(port, port, *(peer.port for peer in others))
        node = await stack.enter_async_context(running(path / "node", *own, *flags))
        await set_mode(node, mode)
        yield node, *others
