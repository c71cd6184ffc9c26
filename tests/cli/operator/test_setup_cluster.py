"""The options of `heliograph setup` for clusters. `tests/hosts/test_setup.py` runs them on three hosts."""

import tomllib
from functools import partial

import pytest
import trio

from cli.client.installed_service import CONFIG, USUAL_DATA
from tests.cli.operator.test_setup import no_systemd as no_systemd
from tests.cli.operator.test_setup import typed
from tests.node.cluster_fixture import invited, ready, running_cluster
from tests.node.node_fixture import running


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


@pytest.mark.parametrize(
    ("listening", "address", "is_noted"),
    [("10.0.0.1", "10.0.0.1", False), ("10.0.0.1", "10.1.0.1", True), ("", "10.1.0.1", False)],
)
def test_another_run_opens_the_port_on_no_more_addresses(tmp_path, no_systemd, listening, address, is_noted):
    typed(no_systemd, "setup", "--yes", "--cluster", "10.0.0.1", f"--set=cluster.host={listening}")
    result = typed(no_systemd, "setup", "--yes", "--cluster", address)
    assert ("still listens" in result.stderr) == is_noted
    cluster = tomllib.loads((tmp_path / CONFIG).read_text())["cluster"]
    assert (cluster["advertise"], cluster["host"]) == (f"{address}:8002", listening)


async def set_up(variables, *words, **options):
    """Run setup in a thread, so that the nodes of the test can respond."""
    command = partial(typed, variables, "setup", "--yes", "--cluster", "127.0.0.1", *words, **options)
    return await trio.to_thread.run_sync(command)


@pytest.mark.slow
async def test_the_node_joins_at_its_first_start(tmp_path, no_systemd):
    async with running_cluster(tmp_path, "a") as (a,):
        await set_up(no_systemd, "--join-file", "-", stdin=await invited(a))
        assert "has begun to join" in (await set_up(no_systemd, "--found", code=2)).stderr
        async with running(tmp_path / USUAL_DATA) as b:
            await ready(b)
            assert (await a.node.admin.get("/v1/admin/cluster/status")).json()["nodes"] == 2


@pytest.mark.slow
async def test_nothing_changes_if_the_cluster_is_unreachable(tmp_path, no_systemd):
    async with running_cluster(tmp_path, "a") as (a,):
        token = await invited(a)
    result = await set_up(no_systemd, "--join-file", "-", stdin=token, code=1)
    assert "no node in the invitation can be reached" in result.stderr
    assert not (tmp_path / CONFIG).exists() and not (tmp_path / USUAL_DATA).exists()
