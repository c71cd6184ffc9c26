"""The options of a simulated history."""

import msgspec

from cluster.members.meta_rows import REPLICATION_FACTOR_DEFAULT


class Options(msgspec.Struct, frozen=True):
    nodes: int = 5  # 0: determined by the seed, for `cluster.simulation.runner`
    seconds: int = 60  # with faults and traffic
    settle_seconds: int = 60  # maximum time after the last fault until everything is idle
    factor: int = REPLICATION_FACTOR_DEFAULT  # the cluster's setting `replication_factor`
    partitions: int = 16
    clients: int = 7
    pause_ms: int = 800  # of a client between two requests, on average
    operations_ms: int = 0  # between two operations of admins, on average; 0: none, except those of `faults`
    eager_beats: bool = True  # on every other start of a node, because so few clients seldom start a beat
    faults: str = ""  # a key of `cluster.simulation.faults.PROFILES`; empty: determined by the seed
