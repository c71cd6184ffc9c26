"""A transfer may wait while others fill the link, but not forever."""

import pytest
import trio

from node.server.http2.frames import DATA, END_STREAM, FRAME_BYTES, STREAM_WINDOW_BYTES, WINDOW_UPDATE, Code
from tests.node.server.http2.raw_client import WIDE, RawClient, frame, tls_server

STALL_S = 0.04
both_routes = pytest.mark.parametrize("path", ["/upload", "/%75pload"], ids=["direct", "ASGI"])


async def fill_link(client, number, steps=16, step_s=STALL_S / 4):
    for _ in range(steps):
        await client.send(frame(DATA, 0, number, bytes(10_000)))
        await trio.sleep(step_s)
    await client.round_trip()


@both_routes
async def test_an_upload_waits_for_another_one_and_ends_when_the_link_is_silent(
    tmp_path, monkeypatch, path, idle_clock
):
    monkeypatch.setattr("node.server.request_body.DRAIN_S", 0.01)
    async with tls_server(tmp_path, body_stall_s=STALL_S) as running:
        client = await RawClient.connect(running)
        await client.get("/nowhere")  # loads the framework
        first, second, dead = [await client.request(path, "PUT") for _ in range(3)]
        await fill_link(client, first)
        await client.send(frame(DATA, END_STREAM, first) + frame(DATA, END_STREAM, second, b"photo"))
        assert await client.response(second) == (200, b"5")
        status, body = await client.response(dead)
        assert status == 408 and b"too_slow" in body


@pytest.mark.parametrize("trusted", [(), ("127.0.0.1",)])
async def test_dead_streams_end_on_a_link_that_stays_busy(tmp_path, trusted, idle_clock):
    async with tls_server(
        tmp_path, body_stall_s=0.006, send_stall_s=0.006, trusted_proxies=trusted
    ) as running:
        client = await RawClient.connect(running, window=1000)
        first, dead = [await client.request("/upload", "PUT") for _ in range(2)]
        paused = await client.request("/file")
        while dead not in client.ended or paused not in client.resets:
            await fill_link(client, first, 4, 0.002)
        assert client.headers[dead][":status"] == "408" and client.resets[paused] == Code.CANCEL
        assert first not in client.headers


async def test_a_part_of_a_frame_is_progress(tmp_path, idle_clock):
    async with tls_server(tmp_path, body_stall_s=STALL_S, body_stall_bytes=1000) as running:
        client = await RawClient.connect(running)
        data = frame(DATA, END_STREAM, await client.request("/upload", "PUT"), bytes(16_000))
        for at in range(0, len(data), 1000):
            await client.send(data[at : at + 1000])
            await trio.sleep(STALL_S / 4)
        assert await client.response(1) == (200, b"16000")


async def test_an_upload_waits_while_unread_ones_hold_the_window(tmp_path, idle_clock):
    async with tls_server(tmp_path, body_stall_s=STALL_S) as running:
        client = await RawClient.connect(running)
        for _ in range(2):
            number = await client.request("/count", "PUT")
            await client.send(
                frame(DATA, 0, number, bytes(FRAME_BYTES)) * (STREAM_WINDOW_BYTES // FRAME_BYTES)
            )
        number = await client.request("/upload", "PUT")
        await trio.sleep(4 * STALL_S)
        await client.send(frame(DATA, END_STREAM, number))
        assert await client.response(number) == (200, b"0")


async def test_a_download_waits_for_a_window_that_is_queued_behind_an_upload(tmp_path, idle_clock):
    async with tls_server(tmp_path, send_stall_s=STALL_S) as running:
        client = await RawClient.connect(running, window=1000)
        download = await client.request("/bytes/5000")
        await fill_link(client, await client.request("/upload", "PUT"))
        assert not client.resets
        await client.send(frame(WINDOW_UPDATE, 0, download, WIDE.to_bytes(4)))
        assert await client.response(download) == (200, b"x" * 5000)


async def test_downloads_with_small_windows_share_the_minimum_rate(tmp_path, idle_clock):
    async with tls_server(tmp_path, send_stall_s=STALL_S) as running:
        client = await RawClient.connect(running, window=4000)
        numbers = [await client.request("/bytes/60000") for _ in range(12)]
        while len(client.ended) < len(numbers):
            await trio.sleep(STALL_S / 4)
            await client.send(b"".join(frame(WINDOW_UPDATE, 0, n, (4000).to_bytes(4)) for n in numbers))
            await client.round_trip()
            assert not client.resets
