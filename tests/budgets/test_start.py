"""A start imports few modules of libraries. They decide much of its time and of the memory of an idle node,
and unlike those their number is the same on every machine. A commit that raises the budget gives the reason.

Our own modules do not count, so that splitting a file costs nothing, and neither do those of Python, which
differ between its versions."""

import subprocess
import sys

import pytest

from tests.cli.operator.test_operator import FREE, SMALL, environment

MODULES_BUDGET = 275
TOLERANCE = 1.1
UNCOUNTED = {"node", "storage", "cluster", "cli", *sys.stdlib_module_names}
# Libraries and packages that are imported when they are first used, or only by other processes.
UNLOADED = (
    *("httpx", "httpcore", "anyio", "rich", "pygments", "jwt", "nacl", "fido2", "segno", "smtplib", "quart"),
    *("werkzeug", "cryptography.x509", "cryptography.hazmat.primitives.serialization"),
    *("PIL", "pillow_heif", "av", "numpy", "onnxruntime", "cramjam", "crc32c", "tifffile", "imagecodecs"),
    *("onnx", "sentencepiece", "safetensors", "huggingface_hub"),
    *("node.features.kafka.connection", "node.simulation", "cluster.simulation", "cli.admin", "cli.user"),
)
PROGRAM = """
import os, signal, sys
from cli.main import main

class Log:
    def write(self, text):
        sys.__stderr__.write(text)
        if '"serving"' in text:
            print(*(name for name, module in sys.modules.copy().items() if module is not None))
            os.kill(os.getpid(), signal.SIGTERM)

    flush = isatty = lambda self: False

sys.stderr = Log()
main()
"""


@pytest.mark.slow
@pytest.mark.budget
def test_a_starting_node_imports_few_modules_and_no_heavy_libraries(tmp_path):
    command = [sys.executable, "-c", PROGRAM, "node", "run", "--data", tmp_path / "node", *FREE, *SMALL]
    done = subprocess.run(command, capture_output=True, text=True, env=environment(), timeout=60)
    modules = set(done.stdout.split())
    assert done.returncode == 0 and "node.app" in modules, done.stderr
    assert [name for name in UNLOADED if name in modules] == []
    of_libraries = [name for name in modules if name.partition(".")[0] not in UNCOUNTED]
    assert len(of_libraries) <= MODULES_BUDGET * TOLERANCE
