"""ZIP files as other programs read them, also above 4 GiB, and any range of an archive from its plan."""

import random
import zipfile
import zlib
from datetime import datetime
from itertools import accumulate

import pytest
from blake3 import blake3

from node.features.archives.plan import Plan, PlanTable
from node.features.archives.zip_format import ZipWriter
from node.features.finding import modules_named
from node.social.sections import EXCLUDED, EXPORTED
from storage.part_list import Part, PartList
from tests.storage.declared import TABLES

AT = datetime(2026, 12, 24, 18, 30, 4)


def test_files_above_4_gib_and_after_them_can_be_read(tmp_path):
    path, large, small = tmp_path / "large.zip", 5 << 30, b"small"
    writer = ZipWriter()
    with path.open("wb") as file:  # most of it is a hole, which takes no space
        file.write(writer.header("large.bin", AT, 0, large))
        file.seek(large, 1)
        deflated = zlib.compress(small, wbits=-15)
        file.write(writer.header("Größe.txt", AT, zlib.crc32(small), len(small), len(deflated)) + deflated)
        file.write(writer.end())
    assert path.stat().st_size == writer.offset
    with zipfile.ZipFile(path) as archive:
        first, second = archive.infolist()
        assert (first.filename, first.file_size, first.compress_type) == ("large.bin", large, 0)
        assert second.date_time == (2026, 12, 24, 18, 30, 4)
        assert archive.read("Größe.txt") == small
        with archive.open(first) as member:
            assert member.read(100) == bytes(100)


def test_checksums_can_follow_the_contents_of_files(tmp_path):
    path, large, small = tmp_path / "large.zip", 5 << 30, b"small"
    writer = ZipWriter()
    with path.open("wb") as file:
        file.write(writer.begin("large.bin", AT, large))
        file.seek(large, 1)
        file.write(writer.finish(0))
        for name in ("Größe.txt", "again.txt"):
            file.write(writer.begin(name, AT, len(small)) + small + writer.finish(zlib.crc32(small)))
        file.write(writer.end())
    assert path.stat().st_size == writer.offset
    with zipfile.ZipFile(path) as archive:
        assert [one.file_size for one in archive.infolist()] == [large, 5, 5]
        assert archive.read("Größe.txt") == archive.read("again.txt") == small


@pytest.mark.slow
def test_more_files_than_16_bits_count(tmp_path):
    path, writer = tmp_path / "many.zip", ZipWriter()
    with path.open("wb") as file:
        for number in range(70_000):
            file.write(writer.header(str(number), AT, 0, 0))
        file.write(writer.end())
    with zipfile.ZipFile(path) as archive:
        assert len(archive.infolist()) == 70_000


@pytest.mark.parametrize("is_large", [False, True])
def test_any_range_of_an_archive_comes_from_its_plan_and_the_originals(is_large):
    rng = random.Random(1)
    heads = [rng.randbytes(rng.randrange(1, 30)) for _ in range(8)]
    files = [rng.randbytes(rng.randrange(1, 40)) for _ in range(7)]
    whole = b"".join(head + file for head, file in zip(heads, [*files, b""], strict=True))
    blobs, table, plan = {}, PlanTable(), b"".join(heads)
    for position, file in zip(accumulate(map(len, heads)), files, strict=False):
        for part in (file[:5], file[5:]):  # as if it was stored as parts
            if part:
                blobs[blake3(part).digest()] = part
                table.add(position, blake3(part).digest(), len(part))
    stored = plan + table.encode()
    parts = None
    if is_large:
        pieces = [stored[at : at + 11] for at in range(0, len(stored), 11)]
        blobs |= {blake3(piece).digest(): piece for piece in pieces}
        parts = PartList(Part(blake3(piece).digest(), len(piece)) for piece in pieces)
    blobs[b"plan"] = stored
    found = Plan(b"plan", len(plan), parts, table.encode())
    assert found.size == len(whole)
    for start in range(len(whole)):
        for length in (1, 7, 60, len(whole)):
            spans = found.spans(start, min(length, len(whole) - start))
            data = b"".join(blobs[digest][begin : begin + size] for digest, begin, size in spans)
            assert data == whole[start : start + length]


def test_all_stored_data_is_in_a_section_or_left_out_for_a_reason():
    """A request for a person's data must be answered completely. If this fails for a new table, name it in
    the `export.py` of its feature."""
    modules_named("export")
    ours = {name: table for name, table in TABLES.items() if name.startswith("node.")}
    assert [name for name, table in ours.items() if (table in EXPORTED) == (table in EXCLUDED)] == []
    assert all(EXCLUDED.values())
