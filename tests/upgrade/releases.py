"""The released versions, and their source trees from this repository's history."""

import io
import subprocess
import tarfile
from pathlib import Path

import pytest

from cluster.partition.commands import FEATURE_LEVEL
from node.server.client_socket import TCP_NOTSENT_LOWAT
from tests.crash.node_process import ROOT

FIRST_RELEASE = "0eb86d6"  # data format 1
SECOND_RELEASE = "310c4d2"  # data format 1 with more tables
THIRD_RELEASE = "31237fda"  # version 1.0: distributed rows, buckets, federation
FOURTH_RELEASE = "56f4824c"  # consent in albums, bound mentions, marks of a bucket's owner
FIFTH_RELEASE = "37b35c35"  # version 1.1
SIXTH_RELEASE = "4092cb2d"  # version 1.2
SEVENTH_RELEASE = "2152089d"  # version 1.3
# The feature level of each release, oldest first.
LEVELS = {
    FIRST_RELEASE: 1,
    SECOND_RELEASE: 8,
    THIRD_RELEASE: 9,
    FOURTH_RELEASE: 10,
    FIFTH_RELEASE: 11,
    SIXTH_RELEASE: 12,
    SEVENTH_RELEASE: 13,
}
# The latest release from which an upgrade raises the level.
*_, PREVIOUS_RELEASE = (release for release, level in LEVELS.items() if level < FEATURE_LEVEL)
# These use private names of Quart, or functions that some builds of Python lack.
NEED_INSTALLATION = (FIRST_RELEASE, SECOND_RELEASE)
OLD_PYTHON = Path("/usr/bin/python3.11")


def unpacked(release, folder):
    """Write the source tree of `release` to `folder` and return it. Skips where there is no history of it."""
    archive = subprocess.run(["git", "archive", release], cwd=ROOT, capture_output=True)
    if archive.returncode:
        pytest.skip(f"the history of this checkout does not reach back to {release}")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as tree:
        tree.extractall(folder, filter="fully_trusted")
    # Some builds of Python lack this name, and releases up to 1.2 end at their first connection there.
    for path in folder.glob("node/server/*.py"):
        path.write_text(path.read_text().replace("socket.TCP_NOTSENT_LOWAT", str(TCP_NOTSENT_LOWAT)))
    return folder.resolve()


def install(root):
    """Give a release's tree the Python and the libraries of its time. Skips without that Python."""
    if not OLD_PYTHON.exists():
        pytest.skip(f"this release needs {OLD_PYTHON}")
    subprocess.run(["make", "install", f"PYTHON={OLD_PYTHON}"], cwd=root, check=True)


def require_tree(node, root):
    """Fail unless the node, its workers and its readers search `root` before the installed version."""
    tasks = Path(f"/proc/{node.process.pid}/task")
    children = [pid for task in tasks.iterdir() for pid in _of_process(task / "children").split()]
    for pid in (node.process.pid, *children):
        if variables := _of_process(Path(f"/proc/{pid}/environ")):
            assert f"PYTHONPATH={root}" in variables.split("\0"), _of_process(Path(f"/proc/{pid}/cmdline"))


def _of_process(path):
    """Read a file of /proc. It is empty if its thread or process has just ended."""
    try:
        return path.read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return ""
