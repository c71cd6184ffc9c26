"""A wrong clock is reported, but ends no sessions."""

import time

import pytest

from node.membership.clock_check import compare_with_cluster, compare_with_data
from tests.node.node_fixture import running

DAY_S = 86_400


def test_a_clock_is_wrong_if_it_differs_from_the_cluster_or_is_older_than_the_data():
    assert compare_with_cluster(59) is None and compare_with_cluster(-60) is None
    assert "behind" in compare_with_cluster(-61) and "ahead" in compare_with_cluster(3 * DAY_S)
    assert compare_with_data(1_800_000_000, 1_800_000_030) is None
    assert compare_with_data(1_800_000_000, 1_700_000_000) is None
    assert "2027-01-18" in compare_with_data(1_800_000_000, 1_800_000_000 + 3 * DAY_S)


@pytest.mark.slow
async def test_a_node_whose_clock_was_set_back_ends_no_session(tmp_path, monkeypatch):
    async with running(tmp_path / "node", "accounts.argon2_memory_kib=64") as node:
        ada = await node.sign_up("ada")
        right = time.time
        monkeypatch.setattr(time, "time", lambda: right() - 3 * DAY_S)
        ready = await node.http.get("/readyz")
        assert ready.status_code == 503 and "clock" in ready.json()["detail"]
        mine = await ada.ask("GET", "/v1/users/me")
        assert mine.status_code == 503 and "clock" in mine.json()["detail"]
        assert (await node.http.get("/healthz")).status_code == 200
        monkeypatch.setattr(time, "time", right)
        assert (await node.http.get("/readyz")).status_code == 200
        assert (await ada.ask("GET", "/v1/users/me")).status_code == 200
