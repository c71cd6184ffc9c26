"""The state machine and the people of the features' tests."""

from tests.node.conftest import ann, bob, network

__all__ = ["ann", "bob", "network"]
