"""The parts of a simulated node. Tests replace one of them to inject a bug."""

from collections.abc import Callable

from cluster.partition.apply import StateMachine
from cluster.simulation.blob_invariants import BlobInvariants
from cluster.simulation.blobs import SimulatedBlobs
from cluster.simulation.convergence import Convergence
from cluster.simulation.forwarded_command import ForwardedCommand
from cluster.simulation.interfaces import NodeParts, NodeView
from cluster.simulation.invariants import Invariants
from cluster.simulation.layout_operations import LayoutOperations
from cluster.simulation.membership import SimulatedMembership
from cluster.simulation.node import Node
from cluster.simulation.service import Service


def same_machine(_: NodeView, machine: StateMachine) -> StateMachine:
    return machine


class Build(NodeParts, frozen=True, kw_only=True):
    node: type[Node] = Node
    service: type[Service] = Service
    membership: type[SimulatedMembership] = SimulatedMembership
    forwarded_command: type[ForwardedCommand] = ForwardedCommand
    blobs: type[SimulatedBlobs] = SimulatedBlobs
    blob_invariants: type[BlobInvariants] = BlobInvariants
    machine: Callable[[NodeView, StateMachine], StateMachine] = same_machine
    invariants: type[Invariants] = Invariants
    convergence: type[Convergence] = Convergence
    layout_operations: type[LayoutOperations] = LayoutOperations


PRODUCTION = Build()
