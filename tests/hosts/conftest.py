import os
import shutil
import subprocess

import pytest

from tests.hosts.network import Network

PROGRAMS = ("unshare", "nsenter", "ip", "tc", "nft", "dnsmasq")


@pytest.fixture
def network(tmp_path, fewer_partitions):
    if os.geteuid():
        pytest.skip("network namespaces need root")
    if missing := [program for program in PROGRAMS if not shutil.which(program)]:
        pytest.skip(f"not installed: {', '.join(missing)}")
    if subprocess.run(["unshare", "--net", "--uts", "--mount", "true"], capture_output=True).returncode:
        pytest.skip("this machine allows no network namespaces")
    network = Network(tmp_path)
    try:
        network.open()
        yield network
    finally:
        network.close()
