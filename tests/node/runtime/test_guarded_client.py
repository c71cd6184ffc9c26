"""The client for URLs of users. Names and addresses are made up: each connection goes to a test's server."""

import pytest
import trio

from node.runtime.guarded_client import GuardedClient, RequestFailed, UrlNotAllowed, is_public
from tests.node.web_server import FakeInternet, certified, web_server

PUBLIC = "93.184.215.14"
PAGES = {
    "/1.jpg": (200, {"Content-Type": "image/jpeg"}, b"photo" * 1000),
    "/moved": (302, {"Location": "/1.jpg"}, b""),
    "/inside": (302, {"Location": "https://intranet.example/1.jpg"}, b""),
    "/plain": (302, {"Location": "http://photos.example/1.jpg"}, b""),
    "/circle": (301, {"Location": "/circle"}, b"x"),
    "/silent": (200, {}, None),
}
PUBLIC_ADDRESSES = (PUBLIC, "2606:2800:21f:cb07::1", "64:ff9b::5db8:d70e", "::ffff:93.184.215.14")
OTHER_ADDRESSES = (
    *("127.0.0.1", "10.1.2.3", "172.16.0.1", "192.168.1.1", "169.254.169.254", "0.0.0.0", "100.64.0.1"),
    *("224.0.0.1", "240.0.0.1", "255.255.255.255", "::", "::1", "fe80::1", "fe80::1%eth0", "fd00::1"),
    *("fec0::1", "ff02::1", "::ffff:10.0.0.1", "64:ff9b::a00:1", "2002:a00:1::1", "::7f00:1", "2001:db8::1"),
)
INVALID = (
    *("https://intranet.example/1.jpg", "http://photos.example/1.jpg", "ftp://photos.example/", "https://"),
    *("https://me:secret@photos.example/", "//photos.example/", "https://[x"),
    "https://photos.example/" + "x" * 3000,
)
NAMES = {
    "photos.example": [PUBLIC],
    "intranet.example": ["10.0.0.7", "fd00::7"],
    "both.example": ["::1", PUBLIC],
}


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        *((one, True) for one in PUBLIC_ADDRESSES),
        *((one, False) for one in OTHER_ADDRESSES),
        ("photos.example", False),
    ],
)  # fmt: skip
def test_public_addresses(address, expected):
    assert is_public(address) is expected


@pytest.mark.slow
async def test_only_public_addresses_are_connected(tmp_path):
    server_tls, client_tls = certified(tmp_path, *NAMES)
    async with web_server(PAGES, server_tls) as server:
        internet = FakeInternet(server, NAMES)
        client = GuardedClient(
            resolve=internet.resolve, connect=internet.connect, create_tls=lambda: client_tls
        )

        async def size_of(url, bytes_max=10_000, timeout_s=30):
            async with client.download(url, bytes_max=bytes_max, timeout_s=timeout_s) as reply:
                return reply.status, sum([len(chunk) async for chunk in reply.chunks])

        assert await size_of("https://photos.example/1.jpg") == (200, 5000)
        assert await size_of("https://photos.example/moved") == (200, 5000)
        assert await size_of("https://both.example/none") == (404, 0)
        assert {address for address, _ in internet.connected} == {PUBLIC}
        answer = await client.call(
            "POST", "https://photos.example/moved", headers={"TTL": "60"}, content=b"x"
        )
        assert answer.status == 302
        assert server.requests[-1][0] == "POST" and server.requests[-1][2]["ttl"] == "60"

        count = len(internet.connected)
        for path in ("/inside", "/plain"):
            with pytest.raises(UrlNotAllowed):
                await size_of(f"https://photos.example{path}")
        for url in INVALID:
            with pytest.raises(UrlNotAllowed):
                await size_of(url)
        assert {address for address, _ in internet.connected[count:]} <= {PUBLIC}

        with pytest.raises(RequestFailed, match="redirects"):
            await size_of("https://photos.example/circle")
        with pytest.raises(RequestFailed, match="4999 bytes"):
            await size_of("https://photos.example/1.jpg", 4999)
        with pytest.raises(RequestFailed, match="within 1 s"):
            await size_of("https://photos.example/silent", timeout_s=1)
        await client.aclose()


async def test_a_name_that_changes_its_address_is_checked_again(tmp_path):
    """The address that was checked is the one that is connected, for every connection."""
    server_tls, client_tls = certified(tmp_path, "photos.example")
    async with web_server({"/": (200, {"Connection": "close"}, b"x")}, server_tls) as server:
        internet = FakeInternet(server, {"photos.example": [[PUBLIC], ["127.0.0.1"]]})
        client = GuardedClient(
            resolve=internet.resolve, connect=internet.connect, create_tls=lambda: client_tls
        )
        assert (await client.call("GET", "https://photos.example/")).body == b"x"
        with pytest.raises(UrlNotAllowed, match="no public address"):
            await client.call("GET", "https://photos.example/")
        assert internet.connected == [(PUBLIC, 443)]


async def test_operators_can_allow_a_host(tmp_path):
    async with web_server(PAGES) as server:
        client = GuardedClient([f"127.0.0.1:{server.port}"])
        answer = await client.call("GET", f"http://127.0.0.1:{server.port}/1.jpg")
        assert answer.status == 200 and len(answer.body) == 5000
        with pytest.raises(UrlNotAllowed):
            await GuardedClient(["127.0.0.1"]).call("GET", f"http://127.0.0.1:{server.port}/1.jpg")
        await client.aclose()


async def test_ipv4_is_tried_while_ipv6_does_not_answer(tmp_path):
    server_tls, client_tls = certified(tmp_path, "photos.example")
    dead = [f"2606:4700::{number}" for number in range(1, 6)]
    async with web_server({"/": (200, {}, b"x")}, server_tls) as server:
        internet = FakeInternet(server, {"photos.example": [[*dead, PUBLIC]]})

        async def connect(address, port):
            if address in dead:
                await trio.sleep_forever()
            return await internet.connect(address, port)

        client = GuardedClient(resolve=internet.resolve, connect=connect, create_tls=lambda: client_tls)
        assert (await client.call("GET", "https://photos.example/")).body == b"x"
        await client.aclose()
