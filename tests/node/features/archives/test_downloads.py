"""How much is read for ZIP downloads: each file once for all requests, and little for clients that request
only their ends."""

from datetime import datetime

import pytest
import trio

from node.features.archives import bundle_checksums
from node.features.archives.bundle import Bundle, BundledFile, Made
from storage.part_list import Part
from tests.node.features.answers import problem
from tests.node.node_fixture import picture, running

END = {"Range": "bytes=-22"}  # with the checksums of all files


def test_which_checksums_a_range_contains():
    sizes = (0, 5, 1000, 1)
    files = [
        BundledFile(
            f"{number}.jpg", datetime(2020, 1, 1), b"%d" % number, size, (Part(b"%d" % number, size),)
        )
        for number, size in enumerate(sizes)
    ]
    bundle = Bundle(files)
    for start in range(bundle.size):
        for length in (1, 30, 100, 1100):
            made = {one.number for one in bundle.pieces(start, length) if isinstance(one, Made)}
            expected = files if len(files) in made else [files[number] for number in sorted(made)]
            assert list(bundle.checksummed(start, length)) == expected, (start, length)


@pytest.mark.slow
async def test_each_file_is_read_once_for_all_requests(node, monkeypatch):
    reads = []
    crc32 = bundle_checksums.file_crc32
    monkeypatch.setattr(bundle_checksums, "file_crc32", lambda *given: reads.append(1) or crc32(*given))
    ada = await node.sign_up("ada")
    for number in range(3):
        await ada.post_photo(picture((number * 80, 0, 0)))
    answers = []

    async def request():
        answers.append(await ada.ask("GET", f"/v1/users/{ada.id}/download", headers=END))

    async with trio.open_nursery() as nursery:
        for _ in range(8):
            nursery.start_soon(request)
    assert {(answer.status_code, answer.content[:4]) for answer in answers} == {(206, b"PK\x05\x06")}
    assert len(reads) == 3


async def test_requests_that_read_much_more_than_they_send_are_limited(tmp_path, monkeypatch):
    monkeypatch.setattr(bundle_checksums, "UNSENT_BYTES_MAX", 0)
    monkeypatch.setattr(bundle_checksums, "UNSENT_COUNT", 1)
    async with running(tmp_path / "node") as node:
        ada = await node.sign_up("ada")
        first, second = [
            f"/v1/posts/{(await ada.post_photo(picture((number, 9, 9))))['id']}/download"
            for number in range(2)
        ]
        for _ in range(3):  # its checksum is known after the first time
            assert (await ada.ask("GET", first, headers=END)).status_code == 206
        answer = await ada.ask("GET", second, headers=END)
        problem(answer, 429, "rate_limited")
        assert int(answer.headers["Retry-After"]) > 0
        assert (await ada.ask("GET", second)).status_code == 200
        assert (await ada.ask("GET", second, headers=END)).status_code == 206
