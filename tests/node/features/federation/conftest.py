import pytest

from tests.node.features.federation.peers import federating


@pytest.fixture
async def site(tmp_path):
    """A node with open federation, and two other servers."""
    async with federating(tmp_path, peers=2) as (node, peer, other):
        yield node, peer, other
