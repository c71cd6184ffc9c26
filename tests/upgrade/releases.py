"""The source trees of released versions, unpacked from this repository's history."""

import io
import subprocess
import tarfile

import pytest

from tests.crash.node_process import ROOT

FIRST_RELEASE = "0eb86d6"  # feature level 1, data format 1
SECOND_RELEASE = "310c4d2"  # feature level 8, data format 1 with more tables


def unpacked(release, folder):
    """Write the source tree of `release` to `folder` and return it. Skips where there is no history of it."""
    archive = subprocess.run(["git", "archive", release], cwd=ROOT, capture_output=True)
    if archive.returncode:
        pytest.skip(f"the history of this checkout does not reach back to {release}")
    with tarfile.open(fileobj=io.BytesIO(archive.stdout)) as tree:
        tree.extractall(folder, filter="data")
    return folder
