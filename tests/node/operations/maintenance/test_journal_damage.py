"""Journals that are damaged or truncated after the shards have applied their records."""

import random

import pytest

from storage.directory import JOURNAL_STATE
from storage.journal import JournalDamaged
from storage.segments import HEADER_BYTES, Scan, read_header
from tests.node.cluster_fixture import ready, running_cluster
from tests.node.node_fixture import running
from tests.node.test_cluster import ends_with, stopped, well
from tests.storage.test_journal_state import damage

PEOPLE = 6


async def populated(node):
    for number in range(PEOPLE):
        await node.sign_up(f"person{number}")


def fullest_segment(data):
    """Return the segment with the most records, and the end of its records. Files are larger than their
    records."""
    found = []
    for path in (data / "journal").glob("*.log"):
        with open(path, "rb") as file:
            scan = Scan(file.fileno(), read_header(file.fileno(), str(path)).seed, end=path.stat().st_size)
            found.append((sum(1 for _ in scan), scan.position, path))
    _, end, path = max(found)
    return path, end


def damage_records(data):
    """Change some bytes in several places."""
    path, end = fullest_segment(data)
    damage(path, random.Random(5), 4, end=end)


def cut_in_half(data):
    path, end = fullest_segment(data)
    with open(path, "r+b") as file:
        file.truncate((HEADER_BYTES + end) // 2)


@pytest.mark.slow
@pytest.mark.parametrize("harm", [damage_records, cut_in_half])
async def test_a_single_node_with_a_damaged_journal_starts_with_all_its_data(tmp_path, harm):
    data = tmp_path / "node"
    async with running(data) as node:
        await populated(node)
    harm(data)
    async with running(data) as node:
        for number in range(PEOPLE):
            await node.sign_in(f"person{number}")
        assert "heliograph_journal_damage 0.0" not in (await node.admin.get("/metrics")).text
        found = (await node.admin.get("/v1/admin/cluster/status")).json()
        assert found["healthy"] and "in its journal at its start" in found["warnings"][0]
        await node.sign_up("later")
    async with running(data) as node:
        await node.sign_in("later")
        assert not (await node.admin.get("/v1/admin/cluster/status")).json()["warnings"]


async def test_without_a_saved_state_a_damaged_journal_prevents_the_start(tmp_path):
    data = tmp_path / "node"
    async with running(data) as node:
        await populated(node)
    damage_records(data)
    (data / JOURNAL_STATE).unlink()
    assert "was synced" in await ends_with(JournalDamaged, data)


@pytest.mark.proof
@pytest.mark.release
async def test_a_member_with_a_damaged_journal_stays_in_its_cluster(tmp_path):
    async with running_cluster(tmp_path, "abc") as (a, _, c):
        await populated(a.node)
        await well(a, 3)
        await stopped(c)
        damage_records(c.data)
        async with running(c.data) as again:
            await ready(again)
            await again.sign_up("later")
            found = await well(a, 3)
            assert any("in its journal at its start" in warning for warning in found["warnings"])
            compared = (await a.node.admin.post("/v1/admin/cluster/digest", json={}, timeout=60)).json()
            assert (compared["different"], compared["unheard"]) == ([], [])
