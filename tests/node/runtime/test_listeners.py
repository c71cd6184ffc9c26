"""The host that links have in place of a wildcard, and limits that fit the open files."""

import pytest

from node.runtime.listeners import files_needed, fitted_to_files, reachable_host
from node.runtime.settings_sources import load

WITH_HTTPS = ["acme.domain=photos.example.org", "acme.directory_url=https://127.0.0.1:1/directory"]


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


@pytest.mark.parametrize("allowed", [1024, 4096, 20_000])
@pytest.mark.parametrize("flags", [[], WITH_HTTPS, ["kafka.enabled=true"]])
def test_default_limits_fit_the_open_files(flags, allowed):
    fitted = fitted_to_files(load(flags=flags, environment={}), allowed)
    assert allowed - 32 < files_needed(fitted) <= allowed


def test_limits_that_the_operator_has_set_stay():
    settings = load(flags=["http.connections_max=10000"], environment={})
    assert fitted_to_files(settings, 65_536) == fitted_to_files(settings, 4096) == settings
    fitted = fitted_to_files(settings, 20_000).http
    assert (fitted.connections_max, fitted.event_streams_max) == (10_000, 9480)
