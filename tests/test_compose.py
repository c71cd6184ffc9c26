"""The compose files, as docker-compose reads them. No image runs: each service is a process with the image's
and the file's command and environment, folders in place of volumes, and a loopback address of its own."""

import json
import os
import re
import shutil
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.cli.live import environment

ROOT = Path(__file__).parents[1]
DOCKERFILE = (ROOT / "Dockerfile").read_text()
TIMEOUT_S = 120
pytestmark = [
    pytest.mark.proof,
    pytest.mark.skipif(not shutil.which("docker-compose"), reason="needs docker-compose"),
]


def of_image(instruction):
    return json.loads(re.search(rf"^{instruction} (.*)$", DOCKERFILE, re.MULTILINE)[1])


class Project:
    def __init__(self, file, folder, dot_env=os.devnull, **variables):
        command = ["docker-compose", "--env-file", dot_env, "-f", file, "config", "--format", "json"]
        read = subprocess.run(command, cwd=ROOT, env=environment(**variables), capture_output=True, text=True)
        assert read.returncode == 0, read.stderr
        self.config = json.loads(read.stdout)
        self.services = self.config["services"]
        self.folder = folder
        network = f"127.{os.getpid() % 250 + 1}.{len(self.services)}"
        self.addresses = {name: f"{network}.{number}" for number, name in enumerate(self.services, 1)}

    def start(self, name, words=None, **options):
        service = self.services[name]
        address = self.addresses[service.get("network_mode", name).removeprefix("service:")]
        volumes = {volume["target"]: self.folder / volume["source"] for volume in service["volumes"]}
        for target, source in volumes.items():
            assert re.search(rf"install -d -o heliograph .* {target}\b", DOCKERFILE), "it would be root's"
            source.mkdir(exist_ok=True)

        def placed(text):
            text = re.sub("|".join(volumes), lambda target: str(volumes[target[0]]), text.replace("$$", "$"))
            return re.sub(rf"0\.0\.0\.0|127\.0\.0\.1|^{name}(?=:)", address, text)

        variables = dict(re.findall(r"(HELIOGRAPH_\w+)=(\S+)", DOCKERFILE)) | service.get("environment", {})
        variables = {key: placed(value) for key, value in variables.items()}
        variables["HELIOGRAPH_HTTP_HOST"] = variables["HELIOGRAPH_HTTP_HOST"] or address
        variables |= {"HELIOGRAPH_ADMIN_HOST": address, "PYTHONPATH": str(ROOT)}
        variables["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        if words is None and service.get("entrypoint"):
            words = [*service["entrypoint"], *(service.get("command") or ())]
        words = words or [*of_image("ENTRYPOINT"), *of_image("CMD")]
        return subprocess.Popen(list(map(placed, words)), env=environment(**variables), **options)

    def output(self, name, *words):
        """Repeat a command in a service until it succeeds, and return its output."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            process = self.start(name, words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            output, errors = process.communicate(timeout=TIMEOUT_S)
            if process.returncode == 0:
                return output
            assert time.monotonic() < deadline, output + errors
            time.sleep(1)

    def settings(self, name):
        rows = json.loads(self.output(name, "heliograph", "config", "show", "--json"))
        return {row["key"]: row["value"] for row in rows}

    @contextmanager
    def up(self):
        processes = {}

        def start_in_order(name):
            for other, dependency in self.services[name].get("depends_on", {}).items():
                start_in_order(other)
                assert dependency["condition"] != "service_healthy", "a node alone has no majority"
                if dependency["condition"] == "service_completed_successfully":
                    assert processes[other].wait(TIMEOUT_S) == 0
            if name not in processes:
                processes[name] = self.start(name)

        try:
            for name in self.services:
                start_in_order(name)
            for name, service in self.services.items():
                if check := service["healthcheck"].get("test"):
                    self.output(name, *check[1:])
            yield
            for process in processes.values():
                process.terminate()
            assert {process.wait(TIMEOUT_S) for process in processes.values()} == {0}
        finally:
            for process in processes.values():
                process.kill()
                process.wait()


def test_one_node_becomes_healthy_and_keeps_its_data(tmp_path):
    project = Project("compose.yaml", tmp_path, DOMAIN="")
    with project.up():
        project.output("node", "heliograph", "site", "set", "--name", "Club")
    with project.up():
        assert "Club" in project.output("node", "heliograph", "site", "show")


def test_a_domain_moves_the_node_to_the_published_ports(tmp_path):
    project = Project("compose.yaml", tmp_path, DOMAIN="photos.example.org", AGREE_TERMS="true")
    settings = project.settings("node")
    published = {port["target"] for port in project.services["node"]["ports"] if "host_ip" not in port}
    assert {settings["http.port"], settings["acme.http_port"]} == published
    assert settings["acme.agree_terms"] and settings["http.public_url"] == "https://photos.example.org"


def test_ipv6_visitors_reach_the_node_without_a_relay(tmp_path):
    project = Project("compose.yaml", tmp_path)
    assert project.config["networks"]["default"]["enable_ipv6"]
    assert project.services["node"]["environment"]["HELIOGRAPH_HTTP_HOST"] == ""
    assert not Project("compose.yaml", tmp_path, IPV6="false").config["networks"]["default"]["enable_ipv6"]


@pytest.mark.parametrize("file", ["compose.yaml", "compose.cluster.yaml"])
def test_every_service_keeps_its_extras_and_limits_its_log(file, tmp_path):
    (tmp_path / ".env").write_text("EXTRAS=[video,jxl]\n")
    for service in Project(file, tmp_path, tmp_path / ".env").services.values():
        assert service["build"]["args"] == {"EXTRAS": "[video,jxl]"}
        assert set(service["logging"]["options"]) == {"max-size", "max-file"}


def test_a_public_url_prepares_the_cluster_for_a_proxy(tmp_path):
    url = "https://photos.example.org"
    project = Project("compose.cluster.yaml", tmp_path, PUBLIC_URL=url, READY_DELAY_S="4")
    settings = project.settings("b")
    assert (settings["http.public_url"], settings["http.ready_delay_s"]) == (url, 4)
    (network,) = project.config["networks"]["default"]["ipam"]["config"]
    assert settings["http.trusted_proxies"] == [network["gateway"]]
    for variables, proxies in ({}, ""), ({"PUBLIC_URL": url, "TRUSTED_PROXIES": "10.0.0.9"}, "10.0.0.9"):
        services = Project("compose.cluster.yaml", tmp_path, **variables).services
        for name in "abc":
            assert services[name]["environment"]["HELIOGRAPH_HTTP_TRUSTED_PROXIES"] == proxies
            assert [port["host_ip"] for port in services[name]["ports"]] == ["127.0.0.1"]


@pytest.mark.release
def test_three_nodes_form_a_cluster_that_survives_down_and_up(tmp_path):
    project = Project("compose.cluster.yaml", tmp_path)
    for name in ("First", "Second"):
        with project.up():
            status = json.loads(project.output("a", "heliograph", "cluster", "status", "--json"))
            assert (status["nodes"], status["heard"]) == (3, 3)
            if name == "Second":
                assert "First" in project.output("c", "heliograph", "site", "show")
            project.output("b", "heliograph", "site", "set", "--name", name)
