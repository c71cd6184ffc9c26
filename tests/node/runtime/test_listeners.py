"""The host that links have in place of a wildcard."""

import pytest

from node.runtime.listeners import reachable_host
from node.runtime.settings_sources import load


@pytest.mark.parametrize(
    ("advertised", "is_container", "expected"),
    [
        ("a:8002", False, "a"),
        ("a:8002", True, "localhost"),
        ("", True, "localhost"),
        ("a.test:8002", True, "a.test"),
        ("10.0.0.1:8002", True, "10.0.0.1"),
        ("[fd00::1]:8002", True, "fd00::1"),
    ],
)
def test_links_use_the_advertised_host_unless_only_containers_know_it(advertised, is_container, expected):
    settings = load(flags=[f"cluster.advertise={advertised}"], environment={})
    assert reachable_host("", settings, is_container=is_container) == expected
