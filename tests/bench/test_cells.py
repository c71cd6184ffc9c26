"""The plan for cells pays for the work between them, and what is not measured is marked."""

from math import ceil

import pytest

from bench import capacity, cells
from bench.results import PUBLISHED, Report

DEMAND = cells.Demand(writes=200_000, pages=400_000, photos=3000)
COSTS = cells.Costs(like_ms=6, page_ms=20, lone_like_ms=1, photo_ms=250, usable_ms=600)


def test_people_reach_no_more_cells_than_exist_or_than_they_follow_authors():
    assert cells.reached_cells(1) == 0
    assert cells.reached_cells(3) == pytest.approx(2)
    assert cells.reached_cells(10**7) == pytest.approx(cells.FOLLOWS, rel=1e-3)


def test_the_cells_carry_their_own_work_and_their_traffic():
    count = cells.count_cells(DEMAND, COSTS)
    messages = cells.traffic(DEMAND, count)
    own_ms = 200_000 * 6 + 400_000 * 20
    crossing_ms = sum(messages) * cells.HOPS * cells.HOP_MS + messages.feeds * cells.PLACE_LIKES * 6
    assert count == ceil((own_ms + crossing_ms) / 600 / cells.CELL_NODES)
    assert count < cells.count_cells(DEMAND, COSTS._replace(hop_ms=2))
    assert count < cells.count_cells(DEMAND, COSTS, pushes=False)


def test_the_published_plan_fits_into_ids():
    table = capacity.passages(Report.read(PUBLISHED))["cell-machines"]
    count = table.splitlines()[2].split("|")[2]
    assert int(count.replace(",", "")) < cells.CELLS_MAX == 1 + 31 * 128


def test_sizes_beyond_the_measured_ones_are_extrapolated():
    report, largest = Report.read(PUBLISHED), capacity.CLUSTERS[-1]
    doubled = capacity.per_s(report, "likes", 2 * largest)
    assert doubled == pytest.approx(2 * capacity.per_s(report, "likes", largest))
    for row in capacity.passages(report)["rates"].splitlines()[2:]:
        assert ("extrapolated" in row) == (int(row.split()[1]) > largest)
