"""The workloads that `heliograph simulate` can run, by name. Each history has one of them."""

from collections.abc import Callable
from typing import Final

from cluster.simulation.build import Build
from cluster.simulation.partial_nodes import WITH_PARTIAL_NODES
from cluster.simulation.traffic import Application
from node.simulation.booking_workload import BookingApplication
from node.simulation.offloading import WITH_BUCKETS
from node.simulation.topic_workload import TopicApplication
from node.simulation.workload import PhotoApplication, SocialApplication, TrashApplication

WORKLOADS: Final[dict[str, Callable[[], Application]]] = {
    "social": SocialApplication,
    "topics": TopicApplication,
    "booking": BookingApplication,
    "buckets": PhotoApplication,
    "rows": SocialApplication,
    "trash": TrashApplication,
}
# Of the workloads whose nodes have other parts.
BUILDS: Final[dict[str, Build]] = {"buckets": WITH_BUCKETS, "rows": WITH_PARTIAL_NODES}
