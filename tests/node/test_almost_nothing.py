"""The HTTP tests pass on a node that holds only partition 0 (`tests/almost_nothing.py`)."""

import os
import subprocess
import sys

import pytest

from tests import proof_scale
from tests.test_layering import ROOT

EVERY_ROUTE = [f"tests/node/features/test_{name}.py" for name in ("every_route", "access_matrix")]
ALL = ["tests/node/features", "tests/node/http", "tests/node/web"]


@pytest.mark.proof
@pytest.mark.release
def test_every_route_works_on_a_node_that_holds_almost_nothing(tmp_path):
    chosen = [*(EVERY_ROUTE if proof_scale.IS_SMALL else ALL), "-m", "not proof"]
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *chosen, "--tb=short", f"--basetemp={tmp_path / 'inner'}"],
        cwd=ROOT, env={**environment, "ALMOST_NOTHING": "1"}, capture_output=True, text=True,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-6000:]
