"""The `heliograph` command for tests: `python -m tests.crash.heliograph …`.

It is the normal command, unless `FEW_PARTITIONS` is set (`tests/few_partitions.py`), or `CRASH_PLANTED` names
a file with Python source, which is executed first. Tests use this to inject bugs that they must detect.
"""

import os
from pathlib import Path

from tests import few_partitions

if __name__ == "__main__":
    few_partitions.install()
    injected = os.environ.get("CRASH_PLANTED")
    if injected:
        exec(compile(Path(injected).read_text(), injected, "exec"), {"__name__": "injected"})
    from cli.main import main

    main()
