"""A running node; and a state machine with photos, and three people in different partitions."""

import pytest

from node.features.discovery import feature
from tests.node.idle_clock import IdleClock
from tests.node.node_fixture import running
from tests.node.social.media_fixture import MediaNetwork


@pytest.fixture
def idle_clock():
    return IdleClock()


@pytest.fixture
def network():
    return MediaNetwork()


@pytest.fixture
def ann(network):
    return network.sign_up("ann", partition=3)


@pytest.fixture
def bob(network):
    return network.sign_up("bob", partition=200)


@pytest.fixture
def cat(network):
    return network.sign_up("cat", partition=40)


@pytest.fixture
async def node(tmp_path):
    async with running(tmp_path / "node") as node:
        yield node


@pytest.fixture
def started_nodes(monkeypatch):
    """The services of all nodes that the test starts, in that order."""
    nodes, install = [], feature.install
    monkeypatch.setattr(feature, "install", lambda app: (nodes.append(app.node), install(app)))
    return nodes
