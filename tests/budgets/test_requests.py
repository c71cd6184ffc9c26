"""The commonest requests stay cheap. Time varies between machines, but counts do not."""

import threading
from queue import SimpleQueue

import pytest

from storage.ids import partition_of
from storage.shard import Shard
from tests import late
from tests.budgets.common_requests import load_budgets, measure_each
from tests.budgets.counter import Counter, Counts

TOLERANCE = 1.1
# Timers and the work of earlier requests can only add to a count, and do so more often on a busy machine. So
# a few requests within the budget prove it, and a request that has become dearer never has them.
PROOFS_NEEDED = 3
SAMPLES_MAX = 100


@pytest.mark.slow
@pytest.mark.budget
async def test_the_commonest_requests_stay_within_their_budgets(tmp_path):
    late.switch(False)
    budgets = load_budgets()

    async def sample(name, count):
        samples = []
        while exceeds(samples, budgets[name]) and len(samples) < SAMPLES_MAX:
            samples.append(await count())
        return samples

    found = await measure_each(tmp_path, sample)
    assert list(found) == list(budgets)
    exceeded = [
        f"{name}: {lowest(samples)}, but the budget is {budgets[name]}"
        for name, samples in found.items()
        if exceeds(samples, budgets[name])
    ]
    assert not exceeded, "make them cheaper, or raise the budgets as CONTRIBUTING.md says"


def lowest(samples):
    """Return the lowest counts that PROOFS_NEEDED of the samples reach."""
    return Counts(*(sorted(counts)[PROOFS_NEEDED - 1] for counts in zip(*samples, strict=True)))


def exceeds(samples, budget):
    if len(samples) < PROOFS_NEEDED:
        return True
    return any(count > allowed * TOLERANCE for count, allowed in zip(lowest(samples), budget, strict=True))


def test_a_count_above_the_tolerance_exceeds_its_budget():
    assert not exceeds([Counts(110, 0, 0)] * 3 + [Counts(900, 9, 9)], Counts(100, 0, 0))
    assert exceeds([Counts(111, 0, 0)] * 9 + [Counts(100, 0, 0)] * 2, Counts(100, 0, 0))
    assert exceeds([Counts(100, 0, 1)] * 9, Counts(100, 0, 0))


def test_the_counter_sees_calls_reads_and_wake_ups_in_all_threads(tmp_path):
    shard = Shard(tmp_path / "shard")
    with Counter() as counter, shard.reading() as rows:
        thread = threading.Thread(target=partition_of, args=(1,))
        thread.start()
        thread.join()
        assert counter.take().calls == 1
        with counter.here():
            rows.get(b"key")
            SimpleQueue().put(None)
            threading.Event().set()
        assert counter.take()[1:] == (1, 2)
    shard.close()
