"""The load client and its test photos: correct requests and counts. Speed is measured in `bench/`."""

import mmap
import os
import shutil
from contextlib import suppress
from functools import partial
from io import BytesIO
from itertools import cycle

import pytest
import trio
from PIL import Image

from bench.clients import h2load, impatient
from bench.clients.impatient import ImpatientLoad
from bench.clients.load import Load, request, run
from bench.clients.open_load import CYCLE, path_of
from bench.content.pictures import multipart, photograph_of, unlike
from bench.measure import percentile, resident_bytes, written_bytes
from bench.servers import cli_node
from bench.servers.certificate import tls_flags, write_certificate


async def run_load(port_of, status, bodies, headers=b"", client=run):
    """Run a load against a server that responds with each of `bodies` in turn. Return the result and the
    requested paths."""
    requested_paths = set()

    async def connection(stream):
        with suppress(trio.BrokenResourceError):  # The client disconnects during its last responses.
            for body in cycle(bodies):
                data = b""
                while b"\r\n\r\n" not in data:
                    more = await stream.receive_some(65536)
                    if not more:
                        return
                    data += more
                requested_paths.add(data.split(b" ")[1])
                head = b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n%b\r\n" % (status, len(body), headers)
                await stream.send_all(head + body)
                if b"close" in headers:
                    return

    async with trio.open_nursery() as nursery:
        listeners = await nursery.start(partial(trio.serve_tcp, connection, 0, host="127.0.0.1"))
        load = port_of(listeners[0].socket.getsockname()[1])
        result = await trio.to_thread.run_sync(client, load)
        nursery.cancel_scope.cancel()
    return result, requested_paths


async def test_the_load_client_counts_responses_and_their_bytes():
    requests = [request("GET", f"/{number}") for number in range(5)]
    for seconds in (0.3, 3, 30):  # until one of the two connections must have sent five requests
        load = partial(Load, requests=requests, connections=2, seconds=seconds, warm_s=0.0)
        result, requested_paths = await run_load(load, 200, [b"x" * 100_000, b""])
        if sum(result.statuses.values()) >= 2 * len(requests):
            break
    assert requested_paths == {b"/0", b"/1", b"/2", b"/3", b"/4"}
    assert set(result.require().statuses) == {200}
    assert 0 < result.body_bytes <= 100_000
    assert result.latencies_ms == sorted(result.latencies_ms)


async def test_a_result_with_error_statuses_is_rejected():
    result, _ = await run_load(
        lambda port: Load(port, [request("GET", "/")], connections=1, seconds=0.1, warm_s=0.0), 404, [b"no"]
    )
    with pytest.raises(RuntimeError, match="404"):
        result.require()


async def test_the_load_client_connects_again_if_the_server_asks_for_it():
    requests = [request("GET", "/")]
    result, _ = await run_load(
        lambda port: Load(port, requests, connections=2, seconds=0.01), 200, [b"x"], b"Connection: close\r\n"
    )
    assert result.require().statuses[200] >= 2  # after the warm-up, which has used the first connections


@pytest.mark.parametrize("bodies", [[b"busy"], []], ids=["rejects", "closes"])
async def test_impatient_clients_count_rejections_and_missing_answers(bodies):
    def load(port):
        return ImpatientLoad(port, "http", request("GET", "/"), 400, 0.01, 20, 4, streams=1, keeps=False)

    result, _ = await run_load(load, 503, bodies, b"Retry-After: 2\r\n", impatient.run)
    expected = (4, 4, 0) if bodies else (0, 0, 4)
    assert (result.statuses.get(503, 0), result.with_retry_after, result.unanswered) == expected


def test_a_request_with_a_body_has_its_content_length():
    assert request("POST", "/x", [("a", "b")], b"body") == (
        b"POST /x HTTP/1.1\r\nhost: 127.0.0.1\r\na: b\r\ncontent-length: 4\r\n\r\nbody"
    )


def test_the_mix_is_a_hundred_reads_five_likes_and_a_photo():
    counts = {kind: CYCLE.count(kind) for kind in set(CYCLE)}
    assert counts == {"feed": 90, "variant": 10, "like": 5, "photo": 1}
    # The load client reads the cycle in steps of 37, which visit each place once.
    assert len({number * 37 % len(CYCLE) for number in range(len(CYCLE))}) == len(CYCLE)


def test_the_form_contains_the_photo_unchanged():
    photo = bytes(range(256))
    form = multipart(photo, "a caption")
    assert form.count(photo) == 1
    assert b'name="caption"\r\n\r\na caption\r\n' in form


@pytest.mark.parametrize("url", ["/media/a.webp?x=1", "http://127.0.0.1:8000/media/a.webp?x=1"])
def test_the_path_of_a_url_has_no_host_and_no_query(url):
    assert path_of(url) == "/media/a.webp?x=1"


@pytest.mark.slow
@pytest.mark.parametrize("size", [60_000, 60_001, 200_000])
def test_a_test_photo_has_exactly_the_requested_size_and_can_be_decoded(size):
    photo = photograph_of(size, (320, 240))
    other = unlike(photo)
    assert len(photo) == len(other) == size
    assert photo != other
    for data in (photo, other):
        with Image.open(BytesIO(data)) as picture:
            picture.load()
            assert picture.size == (320, 240)


def test_a_percentile_is_one_of_the_values():
    assert percentile([], 99) == 0
    assert percentile([5.0], 50) == 5.0
    values = [float(number) for number in range(100)]
    assert (percentile(values, 50), percentile(values, 99), percentile(values, 100)) == (50, 99, 99)


def test_written_bytes_are_counted(tmp_path):
    before = written_bytes()
    (tmp_path / "file").write_bytes(bytes(100_000))
    assert written_bytes() - before >= 100_000


def test_resident_memory_excludes_files_mapped_from_the_given_folder(tmp_path):
    size = 32 << 20  # much more than the measurement itself needs
    (tmp_path / "mapped").write_bytes(bytes(size))
    with (
        (tmp_path / "mapped").open("rb") as file,
        mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped,
    ):
        assert mapped[::4096].count(0) == size // 4096  # every page is resident now
        # loads what the measurement needs, so that both measurements below include it
        resident_bytes(os.getpid(), tmp_path)
        everything = resident_bytes(os.getpid(), tmp_path / "elsewhere")
        apart = resident_bytes(os.getpid(), tmp_path)
    assert everything - apart > size / 2


@pytest.mark.proof
@pytest.mark.release
@pytest.mark.skipif(not shutil.which(h2load.PROGRAM), reason="h2load is not installed")
def test_a_round_of_h2load_ends_even_if_it_is_shorter_than_the_handshakes(tmp_path, monkeypatch):
    monkeypatch.setattr(h2load, "OVERRUN_S_MAX", 1.0)
    flags = tls_flags(write_certificate(tmp_path))
    with cli_node.running(cli_node.ROOT, tmp_path / "node", flags=flags) as node:
        rate, _ = h2load.run(node, "h2", "/healthz", [], connections=64, seconds=0.02)
    assert rate > 0
