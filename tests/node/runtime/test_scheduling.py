"""A thread's policy changes without its priority."""

import os
from concurrent.futures import ThreadPoolExecutor

import pytest

from node.runtime import scheduling


@pytest.mark.parametrize("is_known_machine", [True, False])
def test_a_thread_changes_its_policy_and_keeps_its_niceness(monkeypatch, is_known_machine):
    if not is_known_machine:
        monkeypatch.setattr(scheduling, "SCHED_SETATTR", {})

    def change():
        nice = os.nice(1)
        for policy in (os.SCHED_BATCH, os.SCHED_OTHER):
            scheduling.set_policy(policy)
            assert (os.sched_getscheduler(0), os.nice(0)) == (policy, nice)

    with ThreadPoolExecutor(1) as thread:
        thread.submit(change).result()
