"""The files used to install Heliograph: the systemd unit, the container image, the requirements."""

import re
import sys
from importlib.metadata import packages_distributions
from pathlib import Path

from cli.client.output import DENIED, USAGE
from node.operations.maintenance.deployment import EXTRAS, IMAGE_MARKER
from node.runtime.listeners import files_needed
from node.runtime.settings import Acme, Kafka, Settings
from tests.lowest import pins
from tests.test_layering import SOURCES, imports, source
from tests.wheels import needs_wheels

ROOT = Path(__file__).parents[1]
UNIT = ROOT / "cli/operator/setup/heliograph.service"
OURS = ("storage", "cluster", "node", "cli", "bench")


def settings_of(unit):
    return dict(re.findall(r"^(\w+)=(.*)$", unit.read_text(), re.MULTILINE))


def test_systemd_does_not_restart_a_node_after_errors_that_a_restart_cannot_fix():
    unit = settings_of(UNIT)
    assert unit["Restart"] == "on-failure"
    assert {int(code) for code in unit["RestartPreventExitStatus"].split()} == {USAGE, DENIED}


def test_systemd_starts_a_node_after_the_clock_was_set():
    unit = settings_of(UNIT)
    assert "time-sync.target" in unit["After"].split() and "time-sync.target" in unit["Wants"].split()


def test_the_systemd_unit_lets_the_metrics_read_proc_stat():
    """prometheus-client needs /proc/stat for its process_* metrics, and ProcSubset=pid would hide it."""
    assert settings_of(UNIT).get("ProcSubset", "all") == "all"


def test_the_unit_and_the_containers_allow_the_open_files_of_a_public_site():
    needed = files_needed(Settings(acme=Acme(domain="a.test"), kafka=Kafka(enabled=True)))
    for file in (UNIT, ROOT / "compose.yaml", ROOT / "compose.cluster.yaml", ROOT / "Dockerfile"):
        assert int(re.search(r"(?i)nofile(?:=|: )(\d+)", file.read_text())[1]) >= needed > 30_000


def test_advice_names_the_packages_of_extras_because_heliograph_is_not_on_pypi():
    for extra, packages in EXTRAS.items():
        listed = re.search(rf"^{extra} =\n((?: +.*\n)+)", (ROOT / "setup.cfg").read_text(), re.MULTILINE)
        assert tuple(re.sub(";.*", "", listed[1]).split()) == packages
    texts = {path: source(path) for path in SOURCES} | {
        doc: doc.read_text() for doc in ROOT.glob("docs/**/*.md")
    }
    assert [name for name, text in texts.items() if "heliograph[" in text] == []
    assert f"touch /opt/heliograph/{IMAGE_MARKER.name}" in (ROOT / "Dockerfile").read_text()


def test_the_image_contains_exactly_the_files_that_the_dockerfile_copies():
    allowed = {line[1:] for line in (ROOT / ".dockerignore").read_text().splitlines() if line.startswith("!")}
    copies = re.findall(r"^COPY (?!--from)(.*) \S+$", (ROOT / "Dockerfile").read_text(), re.MULTILINE)
    assert allowed == {name for line in copies for name in line.split()}
    assert all((ROOT / name).exists() for name in allowed)


@needs_wheels
def test_every_imported_package_is_required_with_a_lower_bound():
    required = {
        pin.partition("==")[0].lower().replace("_", "-")
        for pin in pins(("video", "jxl", "classifier", "picture-search"))
    }
    distributions = packages_distributions()
    for folder in OURS[:-1]:
        for file in (ROOT / folder).rglob("*.py"):
            names = {module.partition(".")[0] for module, _ in imports(file.relative_to(ROOT).as_posix())}
            for name in names - set(OURS) - sys.stdlib_module_names:
                found = {one.lower().replace("_", "-") for one in distributions[name]}
                assert found & required, f"{file.relative_to(ROOT)} imports {name}"


def test_the_lock_file_pins_each_package_once():
    lines = [
        line for line in (ROOT / "requirements.lock").read_text().splitlines() if not line.startswith("#")
    ]
    assert all(re.fullmatch(r"[\w.-]+==[\w.]+( *;.*)?", line) for line in lines)
    assert len({line.partition("==")[0].lower() for line in lines}) == len(lines)
