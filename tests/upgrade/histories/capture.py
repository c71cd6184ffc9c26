"""A pytest plugin that keeps the log of every partition to which tests apply commands.

It watches `Partition.apply`, so it sees partitions in memory, nodes and clusters alike, but no node in
another process. `record` loads it, and reads the files that it writes into the folder `--captured-logs`.
"""

import os
from pathlib import Path

import msgspec
import pytest

from cluster.members.meta import MetaMachine
from cluster.partition.apply import Partition
from node.features.state_machine import MODULES
from node.social import blob_references
from node.social.state_machine import SocialMachine
from tests.upgrade.histories.replay import BLOB_PARTITIONS, NO_OP, Log

# Longer logs are cut, and larger entries left out, because they would not fit into the fixtures.
ENTRIES_MAX = 6000
ENTRY_BYTES_MAX = 128 << 10


def pytest_addoption(parser):
    parser.addoption("--captured-logs", type=Path, required=True, help="the folder for the captured logs")


def pytest_configure(config):
    config.pluginmanager.register(Capture(config.getoption("captured_logs")))


class Capture:
    def __init__(self, folder):
        self._folder = folder
        self._logs = []
        self._test = ""
        self._constants = [
            (module, name, value)
            for module in MODULES
            for name, value in vars(module).items()
            if name.isupper() and type(value) is int and f"{module.__name__}.{name}" != BLOB_PARTITIONS
        ]
        self._apply = apply = Partition.apply

        def apply_and_keep(replica, rows, index, term, data):
            if index <= ENTRIES_MAX and isinstance(replica._machine, SocialMachine | MetaMachine):
                self._keep(replica, index, data)
            return apply(replica, rows, index, term, data)

        Partition.apply = apply_and_keep

    def _keep(self, replica, index, data):
        if not hasattr(replica, "captured"):
            replica.captured = Log(self._test, replica.number, 0, self._before_restart(replica.number, index))
            self._logs.append(replica.captured)
        log = replica.captured
        log.blob_partitions = blob_references.BLOB_PARTITIONS
        for module, name, usual in self._constants:
            if (value := getattr(module, name)) != usual:
                log.limits.setdefault(f"{module.__name__}.{name}", int(value))
        log.entries += [NO_OP] * (index - 1 - len(log.entries))
        log.entries[index - 1 :] = [bytes(data) if len(data) <= ENTRY_BYTES_MAX else NO_OP]

    def _before_restart(self, partition, index):
        """Return the entries before `index` that an earlier replica of the partition applied in this test."""
        for log in reversed(self._logs):
            if log.source != self._test:
                break
            if log.partition == partition:
                return log.entries[: index - 1]
        return []

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item):
        self._test = item.nodeid

    def pytest_unconfigure(self):
        Partition.apply = self._apply
        self._folder.mkdir(parents=True, exist_ok=True)
        (self._folder / f"{os.getpid()}.msgpack").write_bytes(msgspec.msgpack.encode(self._logs))
