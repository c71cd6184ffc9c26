"""How commands find the node that they are for."""

import pytest

from cli.client.admin_client import Target, admin
from cli.client.output import Failure
from tests.node.node_fixture import make_directory


def why_not(data):
    with pytest.raises(Failure) as failure, admin(Target(data, None, None)):
        pass
    return str(failure.value)


def test_a_node_that_is_starting_is_not_taken_for_a_missing_one(tmp_path):
    assert "no node has used" in why_not(tmp_path / "node")
    make_directory(tmp_path / "node", 2, 16)
    assert "has not started yet" in why_not(tmp_path / "node")
