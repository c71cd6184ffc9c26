"""Runs simulated histories until enough has happened in them to prove something.

Every change of a workload gives each seed another history. So the totals of a fixed, small number of seeds
would miss their minimums by chance.
"""

from contextlib import closing
from operator import attrgetter

from cluster.simulation.history import History
from cluster.simulation.runner import run_many

FURTHER_SEEDS_MAX = 60


def run_histories(seeds, least, application, options, check=attrgetter("detail"), **how):
    """Run the first `seeds` seeds, and further ones while a total is below that in `least`. Return the
    totals. `check` gets each result and returns its fault, if any; `how` goes to `run_many`."""
    total, failed = History(), []
    with closing(run_many(range(seeds + FURTHER_SEEDS_MAX), application, options, **how)) as results:
        for count, result in enumerate(results, 1):
            total.add(result.history)
            if fault := check(result):
                failed.append(f"seed {result.seed}, {result.nodes} nodes: {fault}")
            both = {name: (getattr(total, name), getattr(least, name)) for name in least.__struct_fields__}
            lacking = {name: pair for name, pair in both.items() if pair[0] < pair[1]}
            if count >= seeds and (failed or not lacking):
                break
    assert not failed, "\n" + "\n".join(failed)
    assert not lacking, f"too little happened in {count} histories: {lacking}"
    return total
