"""The threads of a node share one heap, unless its operator asks for more."""

import platform
import re
from pathlib import Path

import pytest

from tests.crash.node_process import NodeProcess

HEAP_BYTES = 64 << 20  # glibc reserves this much for each further heap, at a multiple of it


def further_heaps(pid):
    """Count the aligned mappings whose rest is reserved and cannot be accessed."""
    maps = Path(f"/proc/{pid}/maps").read_text()
    found = re.findall(r"^(\w+)-(\w+) rw-p \w+ 00:00 0 *\n\2-(\w+) ---p", maps, re.MULTILINE)
    spans = [(int(start, 16), int(end, 16)) for start, _, end in found]
    return sum(start % HEAP_BYTES == 0 and end - start >= HEAP_BYTES for start, end in spans)


@pytest.mark.slow
@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc has these heaps")
@pytest.mark.parametrize(("env", "has_further"), [({}, False), ({"MALLOC_ARENA_MAX": "4"}, True)])
def test_a_node_has_further_heaps_only_on_request(tmp_path, monkeypatch, env, has_further):
    monkeypatch.delenv("MALLOC_ARENA_MAX", raising=False)
    with NodeProcess(tmp_path / "node", env=env) as node:
        assert bool(further_heaps(node.process.pid)) == has_further
