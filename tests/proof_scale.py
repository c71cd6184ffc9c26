"""How many kills, cuts and seeds the proofs try, and in which order they start.

`make proofs` runs them in full. With `PROOFS=small`, as in `.ci/run` and `make test-release`, they try less,
and upgrade only from the latest release.
"""

import fcntl
import os
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

IS_SMALL = os.environ.get("PROOFS") == "small"
# The proofs that take longest, most of them with several nodes under load.
LONGEST = (
    "test_a_version_is_compared_with_itself",
    "test_six_partial_nodes_keep_all_promises",
    "test_no_acknowledged_write_is_lost_in_two_thousand_power_failures",
    "test_the_guide_leads_to_a_public_site",
    "test_distributed_rows_survive_growing_and_shrinking_with_kills",
    "test_a_cluster_with_distributed_rows_is_upgraded_node_by_node_under_load",
    "test_layouts_change_under_load_while_nodes_fail",
    "test_a_cluster_is_upgraded_node_by_node_under_load",
    "test_a_cluster_switches_over_and_back_while_nodes_write_restart_and_join",
)
# These keep two cores busy and accept no timeout of any request, so no other proof runs meanwhile.
ALONE = ("test_six_partial_nodes_keep_all_promises",)


@contextmanager
def turn_of(test):
    """Wait until the other processes of this run have no test that conflicts with this one."""
    with Path(tempfile.gettempdir(), "turn").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if test.name in ALONE else fcntl.LOCK_SH)
        try:
            yield
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # a forked child may still have the file open


def share(count):
    """Return how many of `count` kills, cuts or seeds this run tries."""
    return -(-count // 10) if IS_SMALL else count


def share_of_landing(count):
    """Return half of what the small form tries."""
    return -(-count // 20)


# For a proof with many seeds, which takes `share` as an argument. A landing runs the first half of the
# seeds. The release set runs all, because the minimum totals of the proof apply to all together.
in_both_sets = pytest.mark.parametrize(
    "share",
    [
        pytest.param(share, id=pytest.HIDDEN_PARAM, marks=pytest.mark.release),
        pytest.param(share_of_landing, id="landing"),
    ],
)


def in_order(tests):
    """Spread the longest over the run, because two of them together overload their nodes. Benchmarks come
    after all others: each has a session of its own, for which Linux takes processor time from other nodes."""
    ranks = {name: rank for rank, name in enumerate(LONGEST)}

    def place(numbered):
        number, test = numbered
        rank = ranks.get(test.originalname)
        position = number / len(tests) if rank is None else rank / len(ranks) - 0.1
        return test.path.parent.name == "bench", position

    return [test for _, test in sorted(enumerate(tests), key=place)]
