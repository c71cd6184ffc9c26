"""How many kills, cuts and seeds the proofs try, and in which order they start.

`make proofs` runs them in full. With `PROOFS=small`, as in `.ci/run`, every proof runs too, but tries less.
"""

import os

IS_SMALL = os.environ.get("PROOFS") == "small"
# The proofs that take longest. They start first, so that no core waits for them at the end.
LONGEST = (
    "test_a_version_is_compared_with_itself",
    "test_six_partial_nodes_keep_all_promises",
    "test_all_invariants_hold_in_simulated_histories",
    "test_no_acknowledged_write_is_lost_in_two_thousand_power_failures",
    "test_operations_leave_enough_copies_in_many_histories",
    "test_the_guide_leads_to_a_public_site_within_five_minutes",
    "test_distributed_rows_survive_growing_and_shrinking_with_kills",
    "test_a_cluster_with_distributed_rows_is_upgraded_node_by_node_under_load",
    "test_layouts_change_under_load_while_nodes_fail",
    "test_a_cluster_is_upgraded_node_by_node_under_load",
)


def share(count):
    """Return how many of `count` kills, cuts or seeds this run tries."""
    return -(-count // 10) if IS_SMALL else count


def in_order(tests):
    """Return the longest first. Benchmarks come after all others: each has a session of its own, for which
    Linux takes processor time from the nodes of other proofs."""
    ranks = {name: rank for rank, name in enumerate(LONGEST)}

    def place(test):
        return test.path.parent.name == "bench", ranks.get(test.originalname, len(ranks))

    return sorted(tests, key=place)
