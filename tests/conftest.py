"""Configuration of all tests: where they keep their data, which are long proofs, and what the summary says.

Hypothesis tries the same examples in each run, so a failure is caused by the change under test. `make fuzz`
tries new examples.
"""

import compileall
import gc
import os
import re
import shutil
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

import pytest
import structlog
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from node.runtime import supervision
from tests import almost_nothing, forks, hangs, late, proof_scale, quick, syncs, wheels
from tests.landing import outcome, stages
from tests.node.node_fixture import PARTITIONS, spread_blobs

COUNTED = "counted"
UNTIMED = settings(deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("steady", UNTIMED, derandomize=True, max_examples=30)
settings.register_profile("random", UNTIMED, print_blob=True)
settings.load_profile("steady")

ROOT = Path(__file__).parent.parent
SOURCES = ("storage", "cluster", "node", "cli", "bench", "tests")
# All temporary files are below this directory of the clone. Only the data of the last failed tests stays.
TEST_DATA = ROOT / ".test-data"
# These test limits that are set before any import, or find workers by their command line.
OF_NEW_PROCESSES = (
    "test_pool.py",
    "test_worker.py",
    "test_failures.py",
    "test_playback.py",
    "test_cluster_encoding.py",
)
MARKS_OF_TERM = {"proof": "proof", "slow": "slow", "(slow or release)": "slow|release"}
NEW_MODULES_MIN = 100  # fewer are compiled sooner than pytest starts
PROOFS_LEFT_OUT = pytest.StashKey[int]()
TEMPORARY = pytest.StashKey[str]()
TERMINAL = pytest.StashKey[int]()  # standard error as it is without capturing


def is_worker(config):
    return hasattr(config, "workerinput")


def compile_once():
    """In a new clone, each worker would compile all tests and rewrite their assertions, for ten seconds."""
    for name in SOURCES:
        compileall.compile_dir(ROOT / name, quiet=2, workers=0, rx=re.compile(r"/test_\w+\.py$"))
    modules = [path for path in (ROOT / "tests").rglob("test_*.py") if "browser" not in path.parts]
    new = [path for path in modules if not any(path.parent.glob(f"__pycache__/{path.stem}.*pytest*"))]
    if len(new) > NEW_MODULES_MIN:
        collect = [sys.executable, "-m", "pytest", "--collect-only"]
        halves = [subprocess.Popen([*collect, *new[half::2]], stdout=subprocess.DEVNULL) for half in (0, 1)]
        for half in halves:
            half.wait()


def pytest_configure(config):
    outcome.pytest_configure(config)
    config.stash[PROOFS_LEFT_OUT] = 0
    config.stash[TERMINAL] = os.dup(sys.__stderr__.fileno())
    gc.set_threshold(10_000, 100, 400)  # seldom, but unlike a node's process, this one leaves old garbage
    # With Rich, structlog would print all local variables of a traceback, which can take minutes.
    renderer = structlog.dev.ConsoleRenderer(colors=False, exception_formatter=structlog.dev.plain_traceback)
    structlog.configure(processors=[*structlog.get_config()["processors"][:-1], renderer])
    quick.install()
    late.install()
    forks.install()
    if almost_nothing.IS_ON:
        almost_nothing.install()
    if config.getoption("hypothesis_profile") is None:
        # Hypothesis would parse all sources for constants, which also changes its examples with each edit.
        providers._get_local_constants = lambda: providers._local_constants
    if is_worker(config):
        return  # workers and the programs that tests start inherit the environment
    # Programs that tests start would otherwise compile what they import, each anew.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    if config.getoption("numprocesses"):
        compile_once()
    TEST_DATA.mkdir(exist_ok=True)
    config.stash[TEMPORARY] = tempfile.mkdtemp(prefix="run-", dir=TEST_DATA)
    os.environ["PYTEST_DEBUG_TEMPROOT"] = os.fspath(TEST_DATA)
    os.environ["TMPDIR"] = tempfile.tempdir = config.stash[TEMPORARY]
    os.environ[quick.TEMPLATES_VARIABLE] = tempfile.mkdtemp(prefix="templates-")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    timeout_s = hangs.TEST_TIMEOUT_S
    if item.get_closest_marker("proof"):
        is_simulation = item.nodeid.startswith(stages.SIMULATIONS)
        small_s = hangs.SIMULATION_TIMEOUT_S if is_simulation else hangs.LONG_TEST_TIMEOUT_S
        timeout_s = small_s if proof_scale.IS_SMALL else 0
    elif item.config.getoption("hypothesis_profile") or item.config.getoption("usepdb"):
        timeout_s = 0
    elif item.get_closest_marker("slow") or "browser" in item.path.parts or almost_nothing.IS_ON:
        timeout_s = hangs.LONG_TEST_TIMEOUT_S
    turn = proof_scale.turn_of(item) if item.get_closest_marker("proof") else nullcontext()
    with turn, hangs.limited(item.nodeid, timeout_s, item.config.stash[TERMINAL]):
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    # Searching the middle generation can take seconds. During a test, its nodes would miss their timeouts.
    if gc.get_count()[1] >= gc.get_threshold()[1] // 4:
        gc.collect(1)
    is_quick = not item.get_closest_marker("proof") and "browser" not in item.path.parts
    late.switch(is_quick)
    syncs.switch(bool(item.get_closest_marker("proof")))
    quick.begin_test()
    is_full_proof = item.get_closest_marker("proof") and not proof_scale.IS_SMALL
    forks.is_on = not is_full_proof and item.path.name not in OF_NEW_PROCESSES
    spread_blobs()


def pytest_unconfigure(config):
    if TEMPORARY in config.stash:
        shutil.rmtree(config.stash[TEMPORARY], ignore_errors=True)


def has_only_proofs(config):
    return config.option.markexpr.partition(" and ")[0] == "proof"


def pytest_ignore_collect(collection_path, config):
    """If only proofs or slow tests run, import only their modules, because importing all takes seconds."""
    marks = MARKS_OF_TERM.get(config.option.markexpr.partition(" and ")[0])
    is_tests = collection_path.suffix == ".py" and collection_path.name.startswith("test_")
    if marks and is_tests and not re.search(rf"mark\.({marks})", collection_path.read_text()):
        return True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    return wheels.skip_without_onnxruntime((yield))


def pytest_collection_modifyitems(config, items):
    if has_only_proofs(config):
        items[:] = proof_scale.in_order(items)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Modules and tests stay until the end, so searches for cycles need not visit them."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_deselected(items):
    for item in items:
        item.config.stash[PROOFS_LEFT_OUT] += item.get_closest_marker("proof") is not None


def pytest_sessionfinish(session):
    gc.freeze()  # pytest would search for cycles five more times
    if is_worker(session.config):
        session.config.workeroutput["proofs_left_out"] = session.config.stash[PROOFS_LEFT_OUT]


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node):
    left_out = getattr(node, "workeroutput", {}).get("proofs_left_out", 0)
    node.config.stash[PROOFS_LEFT_OUT] = max(left_out, node.config.stash[PROOFS_LEFT_OUT])


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call():
    """A node survives errors in its background tasks, but they are bugs. A test that expects one clears the
    counter."""
    supervision.failures.clear()
    result = yield
    assert not supervision.failures, "background tasks failed; see `task_failed` in the log"
    return result


@pytest.fixture
def fewer_partitions(monkeypatch):
    """In the small form of a proof, nodes that run as processes have few partitions."""
    if proof_scale.IS_SMALL:
        monkeypatch.setenv("FEW_PARTITIONS", str(PARTITIONS))


@pytest.fixture
def tell(record_property):
    """Prints a line after the last test: `tell("50 kills, 8,545 deeds acknowledged")`."""

    def told(what):
        record_property(COUNTED, str(what))  # a text can be sent from one process to another

    return told


def pytest_terminal_summary(terminalreporter, config):
    for report in terminalreporter.getreports("passed") + terminalreporter.getreports("failed"):
        for name, text in report.user_properties if report.when == "call" else ():
            if name == COUNTED:
                terminalreporter.write_line(f"{report.nodeid.partition('::')[2]}: {text}")
    if (left_out := config.stash[PROOFS_LEFT_OUT]) and not has_only_proofs(config):
        terminalreporter.write_line(
            f"Not run: {left_out} long proofs, such as kills, power cuts and simulated histories "
            "(`make proofs`), the slow tests (`make test-slow`), the browser tests (`make test-web`), and "
            "the release set (`make test-release`)."
        )
