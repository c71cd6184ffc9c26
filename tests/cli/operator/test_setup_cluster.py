"""The options of `heliograph setup` for clusters. `tests/hosts/test_setup.py` runs them on three hosts."""

import tomllib

import pytest

from cli.client.installed_service import CONFIG, USUAL_DATA
from tests.cli.operator.test_setup import no_systemd as no_systemd
from tests.cli.operator.test_setup import typed


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (("10.0.0.1",), {"advertise": "10.0.0.1:8002", "host": "", "port": 8002}),
        (("[fd00::1]:9000",), {"advertise": "[fd00::1]:9000", "host": "", "port": 9000}),
        (("127.0.0.1:9000",), {"advertise": "127.0.0.1:9000", "host": "127.0.0.1", "port": 9000}),
        (
            ("a.test:9000", "--set", "cluster.host=10.0.0.1", "--set", "cluster.port=8002"),
            {"advertise": "a.test:9000", "host": "10.0.0.1", "port": 8002},
        ),
    ],
)
def test_founding_without_systemd_writes_the_address_and_prints_the_command(
    tmp_path, no_systemd, words, expected
):
    first = typed(no_systemd, "setup", "--yes", "--found", "--cluster", *words)
    assert f"cluster init --data {tmp_path / USUAL_DATA}" in first.stderr
    assert tomllib.loads((tmp_path / CONFIG).read_text())["cluster"] == expected
    assert "Nothing to change" in typed(no_systemd, "setup", "--yes", "--found").stderr


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (("--found",), "--cluster: give the address"),
        (("--found", "--cluster", "0.0.0.0"), "--cluster: give the address"),
        (("--found", "--cluster", "fd00::1"), "--cluster: give the address"),
        (("--found", "--cluster", "a.test:70000"), "cluster.port"),
        (("--found", "--join", "--cluster", "a.test"), "only on the others"),
        (("--join", "--cluster", "a.test"), "use --join-file"),
        (("--join-file", "-", "--cluster", "a.test"), "the token for joining is wrong"),
    ],
)
def test_wrong_answers_change_nothing(tmp_path, no_systemd, words, cause):
    result = typed(no_systemd, "setup", "--yes", *words, stdin="sesame\n", code=2)
    assert cause in result.stderr and "sesame" not in result.output
    assert list(tmp_path.iterdir()) == []


def test_a_node_with_a_site_of_its_own_does_not_join(tmp_path, no_systemd):
    (tmp_path / USUAL_DATA).mkdir(parents=True)
    (tmp_path / USUAL_DATA / "node.json").write_text("{}")
    result = typed(no_systemd, "setup", "--yes", "--join", "--cluster", "b.test", code=2)
    assert "use --found" in result.stderr and not (tmp_path / CONFIG).exists()
