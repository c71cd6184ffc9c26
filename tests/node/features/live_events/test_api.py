"""`GET /v1/events` over HTTP/1.1 and HTTP/2."""

import httpx
import trio

from tests.node.features.answers import problem
from tests.node.server.servers import H2


async def test_events_arrive_over_http1_and_http2(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    path, signed = f"/v1/events?user_id={ada.id}", {"Authorization": f"Bearer {ada.access_token}"}
    problem(await bob.ask("GET", path), 403, "forbidden")
    problem(await node.http.get("/v1/events"), 401, "unauthenticated")
    assert (await ada.ask("HEAD", path)).headers["Content-Type"] == "text/event-stream"
    address = httpx.URL(node.url)
    with trio.fail_after(20):
        async with node.http.stream("GET", path, headers=signed) as first:
            second = H2(await trio.open_tcp_stream(address.host, address.port))
            number = second.h2.get_next_available_stream_id()
            headers = [(":method", "GET"), (":path", path), (":scheme", "http"), (":authority", "x")]
            headers.append(("authorization", signed["Authorization"]))
            second.h2.send_headers(number, headers, end_stream=True)
            await second.flush()
            lines = first.aiter_lines()
            while not (await anext(lines)).startswith("id: "):
                pass
            got = await received(second, b"id: ")
            await bob.follow(ada)
            while await anext(lines) != "event: follow":
                pass
            assert ada.name not in await anext(lines)
            await received(second, b"event: follow\ndata: ", got)
            assert first.headers["X-Accel-Buffering"] == "no"
            metrics = (await node.admin.get("/metrics")).text
            assert "heliograph_event_streams 2.0" in metrics
            await second.stream.aclose()
        while "heliograph_event_streams 0.0" not in (await node.admin.get("/metrics")).text:
            await trio.sleep(0.05)


async def received(client, wanted, got=b""):
    """Read from an HTTP/2 connection until the body contains these bytes."""
    while wanted not in got:
        for event in client.h2.receive_data(await client.stream.receive_some(65536)):
            got += getattr(event, "data", b"") or b""
        await client.flush()
    return got
