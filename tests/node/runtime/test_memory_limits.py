"""The operators' table of memory has the limits of the code, and its settings are valid."""

import re
from pathlib import Path

from msgspec.structs import replace

from bench.cases.writes.steady_state import SMALL_MACHINE
from cluster.replication import multiraft, recent_outcomes
from cluster.row_cache import history
from node.features.discovery import index, index_file
from node.features.feeds import merge
from node.features.posts import compact, views
from node.features.video import plain_files
from node.runtime import hot_rows
from node.runtime.cycle_collector import GROWTH_BYTES_MAX
from node.runtime.rate_limits import Limits
from node.runtime.settings_sources import load
from node.social.blob_references import BLOB_PARTITIONS
from node.web import rendering

PAGE = (Path(__file__).parents[3] / "docs/operators/running.md").read_text()
SECTION = PAGE.partition("\n## Memory\n")[2].partition("\n## ")[0]
TOKEN_BYTES, RATE_BYTES = 700, 125  # of an entry, according to tracemalloc


def column_mib(settings):
    """Return the table's figures for these settings, from top to bottom."""
    everywhere = (
        settings.feed.cache_bytes,
        settings.feed.rows_bytes,
        hot_rows.FOR_APPS_BYTES_MAX,
        views.POSTS_BYTES_MAX + views.AUTHORS_BYTES_MAX + compact.KEPT_BYTES_MAX,
        rendering.KEPT_BYTES_MAX + rendering.FRAMES_BYTES_MAX + rendering.HEADERS_BYTES_MAX,
        merge.TAILS_BYTES_MAX + merge.KEYS_BYTES_MAX,
        plain_files.KEPT_BYTES_MAX,
        (index_file.CACHE_KIB + index.READS_MAX * index.READ_CACHE_KIB) << 10,
        multiraft.SETTINGS.window_bytes * BLOB_PARTITIONS,
        settings.accounts.token_cache_entries * TOKEN_BYTES,
        settings.limits.entries_max * RATE_BYTES * len(Limits(settings.limits)._limits),
    )
    distributed = settings.cluster.row_cache_bytes, history.KEPT_BYTES_MAX + recent_outcomes.BYTES_MAX
    first, second = ([round(size / 2**20) for size in sizes] for sizes in (everywhere, distributed))
    return [*first, sum(first), *second, sum(first + second)]


def test_the_caches_of_a_small_machine_cause_no_full_search_as_they_fill():
    smaller_caches_mib = 100
    assert (
        column_mib(load(flags=SMALL_MACHINE, environment={}))[-1] + smaller_caches_mib
        < GROWTH_BYTES_MAX >> 20
    )


def test_the_table_has_the_limits_of_the_defaults_and_of_a_small_machine(tmp_path):
    small = tmp_path / "small.toml"
    small.write_text(SECTION.partition("```toml\n")[2].partition("```")[0])
    rows = re.findall(r"\| \**(\d+)\** \| \**(\d+)\** \|$", SECTION, re.MULTILINE)
    documented = [[int(figure) for figure in column] for column in zip(*rows, strict=True)]
    assert documented == [column_mib(load(config=file, environment={})) for file in (None, small)]
    assert replace(load(flags=SMALL_MACHINE, environment={}), sources={}) == replace(
        load(config=small, environment={}), sources={}
    )
