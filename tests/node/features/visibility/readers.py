"""The readers of a `MarkedSite`, and the marks that each of them gets."""

from collections import defaultdict

import h11
import httpx
import trio

from node.http.request_checks import WEB
from tests.node.features.federation.peers import ACTIVITY
from tests.node.features.visibility.crawl import crawl, secrets_in
from tests.node.features.visibility.route_paths import HANDLERS, NOT_REQUESTED, template_of

VISITOR, GUEST, MEMBER, SERVER = READERS = "visitor", "guest", "member", "server"


class Connection:
    """Sends GET requests. A crawl with httpx would spend as much time in the client as in the node."""

    def __init__(self, url):
        self._url, self._stream, self._http = httpx.URL(url), None, None

    async def get(self, path, headers):
        if self._stream is None:
            self._stream = await trio.open_tcp_stream(self._url.host, self._url.port)
            self._http = h11.Connection(h11.CLIENT)
        http, headers = self._http, {"Host": self._url.netloc.decode(), **headers}
        request = h11.Request(method="GET", target=path, headers=list(headers.items()))
        await self._stream.send_all(http.send(request) + http.send(h11.EndOfMessage()))
        head, body = None, b""
        while not isinstance(event := http.next_event(), h11.EndOfMessage):
            if event is h11.NEED_DATA:
                http.receive_data(await self._stream.receive_some())
            elif isinstance(event, h11.Data):
                body += event.data
            else:
                head = event
        if http.their_state is h11.DONE:
            http.start_next_cycle()
        else:
            await self.aclose()
        return httpx.Response(head.status_code, headers=list(head.headers), content=body)

    async def aclose(self):
        if stream := self._stream:
            self._stream = None
            await stream.aclose()


class Reader:
    """The member is Mia. The server is another one, which signs its requests and follows nobody."""

    def __init__(self, site, name):
        self.site, self.name = site, name
        self.private_marks = {}  # a path for each route and private mark that the reader has ever got

    def _headers(self, path):
        if self.name == SERVER:
            return {**self.site.remote.headers(self.site.base + path), "Accept": ACTIVITY["Content-Type"]}
        route, token = HANDLERS.get(template_of(path), [None])[0], self.site.mia.access_token
        if route is not None and route.tag == WEB:
            session = {"Cookie": f"heliograph-session={token}~"} if self.name == MEMBER else {}
            return {"Accept": "text/html", **session}
        return {"Authorization": f"Bearer {token}"} if self.name == MEMBER else {}

    def requests(self, path):
        """Return whether the reader requests this path. A guest has nothing but the tokens of links, so the
        guest's other requests are those of the visitor."""
        template = template_of(path)
        if not template or template in NOT_REQUESTED:
            return False
        if any(token in path for token in self.site.links.values()):
            return self.name == GUEST
        if self.name == SERVER:
            return path.startswith(("/ap/", "/.well-known/")) or template in (
                "/@<username>",
                "/p/<id:post_id>",
            )
        if self.name == MEMBER:  # the other routes do not read the session
            return HANDLERS[template][0].sign_in != "ignored"
        return self.name == VISITOR

    async def crawl(self, paths, follows=lambda link: True):
        """Return the responses by path. `follows` limits the links that are followed."""
        connection = Connection(self.site.base)
        try:
            return await crawl(
                lambda path: connection.get(path, self._headers(path)), self.site.base, paths,
                lambda link: follows(link) and (link.startswith("/media/") or self.requests(link)),
            )  # fmt: skip
        finally:
            await connection.aclose()

    def sightings(self, responses):
        """Return the marks by thing and path, and note the private ones."""
        owners = {mark: name for name, thing in self.site.things.items() for mark in thing.marks}
        seen = defaultdict(lambda: defaultdict(list))
        for path, response in responses.items():
            for mark in secrets_in(path, response, [*owners, *self.site.private.marks]):
                if mark in owners:
                    seen[owners[mark]][path].append(mark)
                else:
                    self.private_marks[template_of(path), mark] = path
        return seen
